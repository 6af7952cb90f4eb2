# Every alert fires once here and is quiet once: "promtool test rules alerts_test.yml". Each check lists all alerts that fire, so it
# also shows what stays quiet. A value with x60 is repeated 60 times, which is 10 minutes.
rule_files: [limits.yml, rules.yml, alerts.yml]
evaluation_interval: 10s

tests:
  # Faults of hosts, as operators see them.

  - name: a backend host dies, and two of its slot's three replicas continue
    interval: 10s
    input_series:
      - {series: 'up{job="chasqui",installation="shop",host="backend-1"}', values: '1x5 0x60'}
      - {series: 'up{job="chasqui",installation="shop",host="backend-2"}', values: '1x66'}
      - {series: 'up{job="chasqui",installation="shop",host="backend-3"}', values: '1x66'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-1",group="slot-0"}', values: '1x5 stale'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-2",group="slot-0"}', values: '1x66'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-3",group="slot-0"}', values: '1x66'}
      - {series: 'chasqui_raft_follower_lag_entries{installation="shop",host="backend-2",group="slot-0",follower="backend-1"}', values: '0x5 0+10x60'}
      - {series: 'chasqui_raft_follower_lag_entries{installation="shop",host="backend-2",group="slot-0",follower="backend-3"}', values: '0x66'}
    promql_expr_test:
      - eval_time: 2m50s
        expr: &firing count by (alertname, severity) (ALERTS{alertstate="firing"})
      - eval_time: 3m10s
        expr: *firing
        exp_samples: [{labels: '{alertname="HostDown",severity="warning"}', value: 1}]
      - eval_time: 6m10s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="HostDown",severity="warning"}', value: 1}
          - {labels: '{alertname="OneMoreLossStops",severity="critical"}', value: 1}

  - name: all hosts die at once
    interval: 10s
    input_series:
      - {series: 'up{job="chasqui",installation="shop",host="a"}', values: '1x5 0x20'}
      - {series: 'up{job="chasqui",installation="shop",host="b"}', values: '1x5 0x20'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="a",group="slot-0"}', values: '1x5 stale'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="b",group="slot-0"}', values: '1x5 stale'}
    promql_expr_test:
      - {eval_time: 1m20s, expr: *firing}
      - eval_time: 2m10s
        expr: *firing
        exp_samples: [{labels: '{alertname="NobodyAnswers",severity="critical"}', value: 1}]

  - name: a host dies, and Prometheus forgets it
    interval: 10s
    input_series:
      - {series: 'up{job="chasqui",installation="shop",host="metadata-1"}', values: '1x5 stale'}
      - {series: 'up{job="chasqui",installation="shop",host="metadata-2"}', values: '1x30'}
      - {series: 'chasqui_raft_follower_lag_entries{installation="shop",host="metadata-2",group="catalog",follower="metadata-1"}', values: '0x30'}
    promql_expr_test:
      - {eval_time: 2m50s, expr: *firing}
      - eval_time: 3m10s
        expr: *firing
        exp_samples: [{labels: '{alertname="HostDown",severity="warning"}', value: 1}]
      - eval_time: 3m10s
        expr: count by (host) (ALERTS{alertname="HostDown"})
        exp_samples: [{labels: '{host="metadata-1"}', value: 1}]

  - name: the network is partitioned, and no side has a majority of the replicas of the slot
    interval: 10s
    input_series:
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-1",group="slot-0"}', values: '1x5 0x20'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-2",group="slot-0"}', values: '1x5 0x20'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-3",group="slot-0"}', values: '1x5 0x20'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 1m20s
        expr: *firing
        exp_samples: [{labels: '{alertname="NoLeader",severity="critical"}', value: 1}]

  - name: all hosts of a slot are down, and only metadata hosts know it
    interval: 10s
    input_series:
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-1",group="slot-0"}', values: '1x5 stale'}
      - {series: 'chasqui_state_mismatch_total{installation="shop",host="metadata-1",group="slot-0"}', values: '0x20'}
    promql_expr_test:
      - {eval_time: 50s, expr: *firing}
      - eval_time: 1m20s
        expr: *firing
        exp_samples: [{labels: '{alertname="NoLeader",severity="critical"}', value: 1}]

  - name: a rolling restart changes the leader three times, and the virtual IP goes and comes back; a fourth change is one too many
    interval: 1m
    input_series:
      - {series: 'up{job="chasqui",installation="shop",host="backend-1"}', values: '1 1 0 1x20'}
      - {series: 'up{job="chasqui",installation="shop",host="backend-2"}', values: '1 1 1 1 0 1x18'}
      - {series: 'chasqui_raft_leader_changes_total{installation="shop",host="backend-3",group="slot-0"}', values: '1 1 2 2 3 3 4 4x3 5x10'}
      - {series: 'chasqui_vip_changes_total{installation="shop",host="balancer-2"}', values: '0 0 0 1 2x5 3x11'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-1"}', values: '1 1 1 0 1x20'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-2"}', values: '0 0 0 1 0x20'}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="LeaderChanges",severity="warning"}', value: 1}
          - {labels: '{alertname="VIPFlaps",severity="warning"}', value: 1}

  - name: both balancers hold the virtual IP; balancers of another virtual IP may hold theirs
    interval: 10s
    input_series:
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-1",vip="10.0.0.1:9324"}', values: '1x20'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-2",vip="10.0.0.1:9324"}', values: '0x5 1x14'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-3",vip="10.0.0.2:9324"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 1m20s
        expr: *firing
        exp_samples: [{labels: '{alertname="TwoVIPHolders",severity="critical"}', value: 1}]

  - name: neither balancer can have the virtual IP; that of others goes to the neighbour
    interval: 10s
    input_series:
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-1",vip="10.0.0.1:9324"}', values: '1x5 0x14'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-2",vip="10.0.0.1:9324"}', values: '0x20'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-2",vip="10.0.0.2:9324"}', values: '1x5 0x14'}
      - {series: 'chasqui_vip_held{installation="shop",host="balancer-3",vip="10.0.0.2:9324"}', values: '0x6 1x13'}
    promql_expr_test:
      - {eval_time: 1m20s, expr: *firing}
      - eval_time: 1m40s
        expr: *firing
        exp_samples: [{labels: '{alertname="NoVIPHolder",severity="critical"}', value: 1}]

  - name: no frontend is left
    interval: 10s
    input_series:
      - {series: 'chasqui_frontends{installation="shop",host="balancer-1",state="healthy"}', values: '2x5 1x5 0x10'}
      - {series: 'chasqui_frontends{installation="shop",host="balancer-1",state="unhealthy"}', values: '0x5 1x5 2x10'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing}
      - eval_time: 2m40s
        expr: *firing
        exp_samples: [{labels: '{alertname="NoFrontend",severity="critical"}', value: 1}]

  # Metrics that cross their thresholds.

  - name: a follower lags more and more
    interval: 1m
    input_series:
      - {series: 'chasqui_raft_follower_lag_entries{installation="shop",host="backend-1",group="slot-0",follower="backend-2"}', values: '9000x8 11000x8'}
      - {series: 'up{job="chasqui",installation="shop",host="backend-2"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 13m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="FollowerLags",severity="warning"}', value: 1}]

  - name: all replicas run, and one is incomplete
    interval: 1m
    input_series:
      - {series: 'chasqui_spare_copies{installation="shop",host="metadata-1",group="slot-0"}', values: '1x4 0x9'}
      - {series: 'chasqui_raft_follower_lag_entries{installation="shop",host="backend-1",group="slot-0",follower="backend-2"}', values: '0x14'}
      - {series: 'up{installation="shop",job="chasqui",host="backend-2"}', values: '1x14'}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 11m
        expr: *firing
        exp_samples: [{labels: '{alertname="OneMoreLossStops",severity="critical"}', value: 1}]

  - name: replicas differ
    interval: 1m
    input_series:
      - {series: 'chasqui_state_mismatch_total{installation="shop",host="metadata-1",group="slot-0"}', values: '0x4 1x5'}
      - {series: 'chasqui_raft_has_leader{installation="shop",host="backend-1",group="slot-0"}', values: '1x10'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="StateMismatch",severity="critical"}', value: 1}]

  - name: writes to the disk take 10 ms, then 0.2 s, then over 1 s
    interval: 10s
    input_series:
      - {series: 'chasqui_journal_sync_duration_seconds_bucket{installation="shop",host="backend-1",le="0.016"}', values: '0+100x60 6000x180'}
      - {series: 'chasqui_journal_sync_duration_seconds_bucket{installation="shop",host="backend-1",le="0.256"}', values: '0+100x180 18000x60'}
      - {series: 'chasqui_journal_sync_duration_seconds_bucket{installation="shop",host="backend-1",le="1.024"}', values: '0+100x180 18000x60'}
      - {series: 'chasqui_journal_sync_duration_seconds_bucket{installation="shop",host="backend-1",le="2.048"}', values: '0+100x240'}
      - {series: 'chasqui_journal_sync_duration_seconds_bucket{installation="shop",host="backend-1",le="+Inf"}', values: '0+100x240'}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing}
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="SyncSlow",severity="warning"}', value: 1}]
      - eval_time: 40m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="SyncSlow",severity="critical"}', value: 1}
          - {labels: '{alertname="SyncSlow",severity="warning"}', value: 1}

  - name: disk and memory fill up; a host without a memory limit stays quiet
    interval: 1m
    input_series:
      - {series: 'chasqui_disk_free_bytes{installation="shop",host="backend-1"}', values: '3100x5 2900x10'}
      - {series: 'chasqui_disk_needed_bytes{installation="shop",host="backend-1"}', values: '1000x15'}
      - {series: 'chasqui_message_memory_used_bytes{installation="shop",host="backend-1"}', values: '840x5 860x10'}
      - {series: 'chasqui_message_memory_limit_bytes{installation="shop",host="backend-1"}', values: '1000x15'}
      - {series: 'chasqui_message_memory_used_bytes{installation="shop",host="backend-2"}', values: '860x15'}
      - {series: 'chasqui_message_memory_limit_bytes{installation="shop",host="backend-2"}', values: '0x15'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="DiskLow",severity="warning"}', value: 1}
          - {labels: '{alertname="MemoryLow",severity="warning"}', value: 1}

  - name: messages are damaged on all hosts; the leader of their slot counts them, and the new one after it
    interval: 1m
    input_series:
      - {series: 'chasqui_lost_messages{installation="shop",host="backend-1"}', values: '0x5 512x4 0x6'}
      - {series: 'chasqui_lost_messages{installation="shop",host="backend-2"}', values: '0x9 512x5'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 8m
        expr: *firing
        exp_samples: [{labels: '{alertname="MessagesLost",severity="critical"}', value: 1}]

  - name: a link breaks for a moment, and then permanently
    interval: 1m
    input_series:
      - {series: 'chasqui_link_broken{installation="shop",host="backend-2",peer="backend-1"}', values: '0 1 0x3 1x10'}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing}
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="LinkBroken",severity="critical"}', value: 1}]

  - name: a clock drifts from the others; only its host is named
    interval: 1m
    input_series:
      - {series: 'chasqui_clock_offset_seconds{installation="shop",host="backend-2",peer="backend-1"}', values: '-0.2x5 -0.3x10'}
      - {series: 'chasqui_clock_offset_seconds{installation="shop",host="backend-3",peer="backend-1"}', values: '-0.2x5 -0.3x10'}
      - {series: 'chasqui_clock_offset_seconds{installation="shop",host="backend-1",peer="backend-2"}', values: '0.2x5 0.3x10'}
      - {series: 'chasqui_clock_offset_seconds{installation="shop",host="backend-3",peer="backend-2"}', values: '0x15'}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing}
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="ClockOffset",severity="warning"}', value: 1}]

  - name: a certificate of 10 minutes is not renewed
    interval: 1m
    input_series:
      - {series: 'chasqui_certificate_start_timestamp_seconds{installation="shop",host="tls-1",use="clients"}', values: '0x10'}
      - {series: 'chasqui_certificate_expiry_timestamp_seconds{installation="shop",host="tls-1",use="clients"}', values: '600x10'}
    promql_expr_test:
      - {eval_time: 6m50s, expr: *firing}
      - eval_time: 7m10s
        expr: *firing
        exp_samples: [{labels: '{alertname="CertificateExpires",severity="warning"}', value: 1}]

  - name: an upgrade stops halfway
    interval: 5m
    input_series:
      - {series: 'chasqui_build_info{installation="shop",host="backend-1",version="1.1",revision="b",role="backend"}', values: '1x20'}
      - {series: 'chasqui_build_info{installation="shop",host="backend-2",version="1.0",revision="a",role="backend"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 55m, expr: *firing}
      - eval_time: 65m
        expr: *firing
        exp_samples: [{labels: '{alertname="VersionsDiffer",severity="warning"}', value: 1}]

  - name: a backup comes late, and one metadata host does not hear of it
    interval: 1m
    input_series:
      - {series: 'chasqui_backup_age_seconds{installation="shop",host="metadata-1"}', values: '129330+60x14 600+60x5'}
      - {series: 'chasqui_backup_age_seconds{installation="shop",host="metadata-2"}', values: '129330+60x20'}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 11m
        expr: *firing
        exp_samples: [{labels: '{alertname="BackupOld",severity="warning"}', value: 1}]
      - {eval_time: 16m, expr: *firing}

  - name: the destination has no restorable backup, and one metadata host does not hear of it
    interval: 1m
    input_series:
      - {series: 'chasqui_backup_age_seconds{installation="shop",host="metadata-1"}', values: '600 Inf Inf Inf Inf Inf Inf Inf 10'}
      - {series: 'chasqui_backup_age_seconds{installation="shop",host="metadata-2"}', values: '600+60x8'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="BackupOld",severity="warning"}', value: 1}]
      - {eval_time: 8m, expr: *firing}

  - name: 0.5 % of the requests fail, then 5 %
    interval: 10s
    input_series:
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="ok"}', values: '0+1000x120'}
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="fault"}', values: '0+5x60 300+50x60'}
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="client"}', values: '0+500x120'}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing}
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="Faults",severity="critical"}', value: 1}]

  - name: every third request fails
    interval: 10s
    input_series:
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="ok"}', values: '0+1000x12'}
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="unavailable"}', values: '0x6 500+500x6'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 2m
        expr: *firing
        exp_samples: [{labels: '{alertname="Faults",severity="critical"}', value: 1}]

  - name: requests take 20 ms, then 0.4 s
    interval: 1m
    input_series:
      - {series: 'chasqui_request_duration_seconds_bucket{installation="shop",host="frontend-1",action="SendMessage",le="0.032"}', values: '0+600x10 6000x20'}
      - {series: 'chasqui_request_duration_seconds_bucket{installation="shop",host="frontend-1",action="SendMessage",le="0.512"}', values: '0+600x30'}
      - {series: 'chasqui_request_duration_seconds_bucket{installation="shop",host="frontend-1",action="SendMessage",le="+Inf"}', values: '0+600x30'}
    promql_expr_test:
      - {eval_time: 19m, expr: *firing}
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="Slow",severity="warning"}', value: 1}]

  - name: a breaker stays half open without requests; then requests are rejected
    interval: 10s
    input_series:
      - {series: 'chasqui_breaker_state{installation="shop",host="frontend-1",target="slot-0"}', values: '1x60'}
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="ok"}', values: '0+1000x60'}
      - {series: 'chasqui_requests_total{installation="shop",host="frontend-1",action="SendMessage",outcome="unavailable"}', values: '0x30 0+1x30'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="BreakerOpen",severity="warning"}', value: 1}]

  - name: an account exceeds its rate limit
    interval: 10s
    input_series:
      - {series: 'chasqui_rate_limited_total{installation="shop",host="frontend-1",scope="account"}', values: '0x30 0+10x120'}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 18m
        expr: *firing
        exp_samples: [{labels: '{alertname="Throttled",severity="warning"}', value: 1}]

  # Queues. Two hosts show a partition while its slot changes its leader.

  - name: an account approaches its cap
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_account_stored_bytes{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '0+100x10'}
      - {series: 'chasqui_queue_account_cap_bytes{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '1000x10'}
      - {series: 'chasqui_queue_account_stored_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '0+100x10'}
      - {series: 'chasqui_queue_account_cap_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '1000x10'}
    promql_expr_test:
      - {eval_time: 7m, expr: *firing}
      - eval_time: 9m
        expr: *firing
        exp_samples: [{labels: '{alertname="AccountNearCap",severity="customer"}', value: 1}]

  - name: the partitions of a queue together approach its cap
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_stored_bytes{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '0+50x10'}
      - {series: 'chasqui_queue_cap_bytes{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '1000x10'}
      - {series: 'chasqui_queue_stored_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '0+50x10'}
      - {series: 'chasqui_queue_cap_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '1000x10'}
      - {series: 'chasqui_queue_stored_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="1"}', values: '0+50x10'}
      - {series: 'chasqui_queue_cap_bytes{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="1"}', values: '1000x10'}
    promql_expr_test:
      - {eval_time: 7m, expr: *firing}
      - eval_time: 9m
        expr: *firing
        exp_samples: [{labels: '{alertname="QueueNearCap",severity="customer"}', value: 1}]

  - name: messages wait too long in a queue with a limit; another queue has none
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_oldest_message_age_seconds{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '0+60x20'}
      - {series: 'chasqui_queue_oldest_message_age_seconds{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '0+60x20'}
      - {series: 'chasqui_queue_oldest_message_age_seconds{installation="shop",host="backend-1",account="000000000000",queue="orders-dead",partition="0"}', values: '90000x20'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="OldestMessage",severity="customer"}', value: 1}]

  - name: consumers receive and do not delete
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0",state="in_flight"}', values: '95000x5 97000x10'}
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0",state="visible"}', values: '900000x15'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="InFlightHigh",severity="customer"}', value: 1}]

  - name: a dead-letter queue that is monitored gets messages; another queue does too
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-1",account="000000000000",queue="orders-dead",partition="0",state="visible"}', values: '7x20 12x40'}
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0",state="visible"}', values: '0+5x60'}
    promql_expr_test:
      - {eval_time: 19m, expr: *firing}
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="DeadLetterQueueGrows",severity="customer"}', value: 1}]
      - {eval_time: 45m, expr: *firing}

  - name: payments gets its first dead letter, orders two more, and bills none
    interval: 1m
    input_series:
      - {series: 'chasqui_dead_letters_total{installation="shop",host="backend-1"}', values: '12x19 15x30'}
      - {series: 'chasqui_queue_dead_letters_total{installation="shop",host="backend-1",account="000000000000",queue="payments",partition="0"}', values: '_x21 1x28'}
      - {series: 'chasqui_queue_dead_letters_total{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '5x10 stale'}
      - {series: 'chasqui_queue_dead_letters_total{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '_x12 5x7 7x30'}
      - {series: 'chasqui_queue_dead_letters_total{installation="shop",host="backend-1",account="000000000000",queue="bills",partition="0"}', values: '7x50'}
    alert_rule_test:
      - {eval_time: 5m, alertname: DeadLettersGrow}
      - {eval_time: 19m, alertname: DeadLettersGrow}
      - eval_time: 26m30s
        alertname: DeadLettersGrow
        exp_alerts:
          - exp_labels: {severity: customer, installation: shop, account: "000000000000", queue: payments}
            exp_annotations: {summary: "Dead letters from payments in 15 minutes: 1."}
          - exp_labels: {severity: customer, installation: shop, account: "000000000000", queue: orders}
            exp_annotations: {summary: "Dead letters from orders in 15 minutes: 2."}
      - {eval_time: 37m, alertname: DeadLettersGrow}

  - name: a message goes to a dead-letter queue, and no series names its queue; later nothing does
    interval: 1m
    input_series:
      - {series: 'chasqui_dead_letters_total{installation="shop",host="backend-1"}', values: '7x5 8x30'}
    promql_expr_test:
      - {eval_time: 8m, expr: *firing}
      - eval_time: 10m
        expr: *firing
        exp_samples: [{labels: '{alertname="DeadLettersGrow",severity="customer"}', value: 1}]
      - {eval_time: 25m, expr: *firing}

  - name: a subscriber of a topic does not accept a message, and another one has a dead-letter queue
    interval: 1m
    input_series:
      - {series: 'chasqui_topic_undelivered_total{installation="shop",host="frontend-1",outcome="lost"}', values: '0x5 1x30'}
      - {series: 'chasqui_topic_undelivered_total{installation="shop",host="frontend-1",outcome="dead_letter"}', values: '0+1x35'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="TopicMessagesLost",severity="customer"}', value: 1}]
      - {eval_time: 25m, expr: *firing}

  - name: a subscription keeps a failed delivery
    interval: 1m
    input_series:
      - {series: 'chasqui_topic_undelivered_total{installation="shop",host="frontend-1",outcome="kept"}', values: '0x5 1x30'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="TopicDeliveriesFailed",severity="customer"}', value: 1}]
      - {eval_time: 25m, expr: *firing}

  - name: two hosts show a partition, and it counts once
    interval: 1m
    input_series:
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0",state="visible"}', values: '10x5'}
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0",state="visible"}', values: '12x5'}
      - {series: 'chasqui_queue_messages{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="1",state="visible"}', values: '5x5'}
      - {series: 'chasqui_queue_messages_sent_total{installation="shop",host="backend-1",account="000000000000",queue="orders",partition="0"}', values: '100x2 stale'}
      - {series: 'chasqui_queue_messages_sent_total{installation="shop",host="backend-2",account="000000000000",queue="orders",partition="0"}', values: '_x2 160x2'}
    promql_expr_test:
      - eval_time: 2m
        expr: queue:chasqui_queue_messages:sum
        exp_samples: [{labels: 'queue:chasqui_queue_messages:sum{installation="shop",account="000000000000",queue="orders",state="visible"}', value: 17}]
      - eval_time: 5m
        expr: changes(partition:chasqui_queue_messages_sent_total:max[5m]) + resets(partition:chasqui_queue_messages_sent_total:max[5m])
        exp_samples: [{labels: '{installation="shop",account="000000000000",queue="orders",partition="0"}', value: 1}]
