# docs/runbooks.md has a heading for each alert: what it means, what to check, and what to run. If you host a copy of that page,
# Alertmanager can link to it: https://docs.example.org/runbooks.html#{{ .CommonLabels.alertname | toLower }}
#
# severity  critical  clients are not served, or one more fault would stop the service
#           warning   the service works, but somebody should act to prevent an outage
#           customer  for the owners of the applications that send and receive the messages
groups:
  - name: chasqui-replicas
    rules:
      # Most other alerts need a running process that reports the problem.
      - alert: NobodyAnswers
        expr: max by (installation) (up{job="chasqui"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "All hosts of {{ $labels.installation }} are down or unreachable."}

      # Metadata hosts report every slot, so a slot without any host fires too.
      - alert: NoLeader
        expr: |
          count by (installation, group) (chasqui_raft_has_leader or chasqui_state_mismatch_total)
            unless on (installation, group) chasqui_raft_has_leader == 1
        for: 10s
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.group }} has no leader. Its data is unavailable."}

      # The series of a host may disappear with it, for example with service discovery. Its leaders still report it as a follower.
      - alert: HostDown
        expr: |
          up{job="chasqui"} == 0
            or
          count by (installation, host) (label_replace(chasqui_raft_follower_lag_entries, "host", "$1", "follower", "(.+)"))
            unless on (installation, host) up{job="chasqui"}
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.host }} is down or unreachable."}

      # A Raft group consists of its leader and the followers that the leader reports. It needs a majority of them.
      # A running replica may still be incomplete. A group without followers never had a spare replica.
      - alert: OneMoreLossStops
        expr: |
          count by (installation, group) (chasqui_raft_has_leader == 1)
            <= 1 + floor((1 + max by (installation, group) (count without (follower) (chasqui_raft_follower_lag_entries))) / 2)
            or
          max by (installation, group) (chasqui_spare_copies) == 0 and on (installation, group) chasqui_raft_follower_lag_entries
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.group }} is missing a complete replica. If it loses another one, it becomes unavailable."}

      - alert: LinkBroken
        expr: chasqui_link_broken == 1
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.host }} cannot reach {{ $labels.peer }}, although both are running."}

      # A rolling restart of three hosts causes up to 3 leader changes.
      - alert: LeaderChanges
        expr: max by (installation, group) (increase(chasqui_raft_leader_changes_total[15m])) >= 4
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.group }} got a new leader {{ $value | printf \"%.0f\" }} times in 15 minutes."}

      - alert: FollowerLags
        expr: max by (installation, group, follower) (chasqui_raft_follower_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.follower }} is {{ $value }} log entries behind the leader of {{ $labels.group }}."}

      - alert: StateMismatch
        expr: max by (installation, group) (chasqui_state_mismatch_total) > 0
        labels: {severity: critical}
        annotations: {summary: "Replicas of {{ $labels.group }} have diverged. Keep all their data directories."}

  - name: chasqui-hosts
    rules:
      - alert: SyncSlow
        expr: histogram_quantile(0.99, sum without (job) (rate(chasqui_journal_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The p99 fsync latency of {{ $labels.host }} is {{ $value | humanizeDuration }}."}
      - alert: SyncSlow
        expr: histogram_quantile(0.99, sum without (job) (rate(chasqui_journal_sync_duration_seconds_bucket[1m]))) > 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "The p99 fsync latency of {{ $labels.host }} is {{ $value | humanizeDuration }}."}

      # A host rejects sends when it has less free space than it needs, and its largest queues do so earlier.
      - alert: DiskLow
        expr: |
          chasqui_disk_free_bytes < 3 * chasqui_disk_needed_bytes
            or (chasqui_disk_free_bytes and on (installation, host) chasqui_disk_large_queues > 0)
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.host }} has {{ $value | humanize1024 }}B left. Sends will be rejected soon."}

      - alert: MemoryLow
        expr: chasqui_message_memory_used_bytes / (chasqui_message_memory_limit_bytes > 0) > 0.85
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Messages use {{ $value | humanizePercentage }} of the memory limit of {{ $labels.host }}. At 90 %, the largest queues start to reject sends."}

      # The leader of a slot counts these messages. It checks every 10 seconds, and asks the other hosts first.
      - alert: MessagesLost
        expr: sum by (installation) (chasqui_lost_messages) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} messages of long backlogs are damaged on all reachable hosts. They block consumers."}

      # Each host compares its clock with the other hosts' clocks. A clock is wrong if all other hosts report an offset.
      - alert: ClockOffset
        expr: min by (installation, peer) (abs(chasqui_clock_offset_seconds)) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The clock of {{ $labels.peer }} differs from the other hosts by {{ $value | humanizeDuration }}."}

      # Tools renew a certificate when a third of its lifetime is left. At 30 %, renewal has been failing for a while.
      - alert: CertificateExpires
        expr: |
          chasqui_certificate_expiry_timestamp_seconds - time()
            < 0.3 * (chasqui_certificate_expiry_timestamp_seconds - chasqui_certificate_start_timestamp_seconds)
        labels: {severity: warning}
        annotations: {summary: "The certificate that {{ $labels.host }} presents to {{ $labels.use }} expires in {{ $value | humanizeDuration }}."}

      - alert: VersionsDiffer
        expr: count by (installation) (count by (installation, version, revision) (chasqui_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} versions of chasqui have been running together for an hour."}

      # For daily backups. There is no series before the first backup. A partitioned host may not know of the latest backup.
      # The age is +Inf if the destination has no restorable backup, which such a host must not hide.
      - alert: BackupOld
        expr: |
          min by (installation) (chasqui_backup_age_seconds) > 36 * 3600
            or
          max by (installation) (chasqui_backup_age_seconds) == +Inf
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The age of the newest restorable backup of {{ $labels.installation }} is {{ $value | humanizeDuration }}."}

  - name: chasqui-clients
    rules:
      - alert: Faults
        expr: |
          sum by (installation) (rate(chasqui_requests_total{outcome=~"fault|unavailable"}[5m]))
            / sum by (installation) (rate(chasqui_requests_total[5m])) > 0.01
            or
          sum by (installation) (rate(chasqui_requests_total{outcome=~"fault|unavailable"}[1m]))
            / sum by (installation) (rate(chasqui_requests_total[1m])) > 0.2
        for: 20s
        labels: {severity: critical}
        annotations: {summary: "{{ $value | humanizePercentage }} of the requests fail with server errors."}

      - alert: Slow
        expr: histogram_quantile(0.99, sum by (installation, le) (rate(chasqui_request_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The p99 request latency is {{ $value | humanizeDuration }}."}

      # The circuit breaker of an idle slot stays half open, so the alert also requires rejected requests.
      - alert: BreakerOpen
        expr: |
          max by (installation, target) (chasqui_breaker_state) > 0
            and on (installation) sum by (installation) (rate(chasqui_requests_total{outcome="unavailable"}[1m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Frontends reject requests for {{ $labels.target }}, because it does not respond."}

      - alert: Throttled
        expr: sum by (installation, scope) (rate(chasqui_rate_limited_total[1m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Requests have been throttled for 10 minutes by the rate limit per {{ $labels.scope }}."}

      - alert: NoFrontend
        expr: max by (installation) (chasqui_frontends{state="healthy"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The balancers have no healthy frontend to send clients to."}

      # One failure and its recovery cause 2 changes at one balancer.
      - alert: VIPFlaps
        expr: max by (installation) (increase(chasqui_vip_changes_total[10m])) >= 3
        labels: {severity: warning}
        annotations: {summary: "A balancer took or released the virtual IP {{ $value | printf \"%.0f\" }} times in 10 minutes."}

      - alert: NoVIPHolder
        expr: sum by (installation, vip) (chasqui_vip_held) == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "No balancer holds the virtual IP {{ $labels.vip }}. Clients cannot use it."}

      - alert: TwoVIPHolders
        expr: sum by (installation, vip) (chasqui_vip_held) > 1
        for: 10s
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} balancers hold the same virtual IP. Client connections may break."}

  - name: chasqui-customers
    rules:
      - alert: OldestMessage
        expr: |
          queue:chasqui_queue_oldest_message_age_seconds:max
            > on (account, queue) group_left () queue:chasqui_queue_oldest_message_age_seconds:limit
        labels: {severity: customer}
        annotations: {summary: "A message has waited in {{ $labels.queue }} for {{ $value | humanizeDuration }}."}

      # A partition delivers no more messages when 120,000 are in flight.
      - alert: InFlightHigh
        expr: max by (installation, account, queue) (chasqui_queue_messages{state="in_flight"}) > 96000
        labels: {severity: customer}
        annotations: {summary: "{{ $labels.queue }} has {{ $value }} messages in flight. At 120,000, consumers receive no more."}

      # Every partition of an account repeats these two metrics.
      - alert: AccountNearCap
        expr: max by (installation, account) (chasqui_queue_account_stored_bytes / chasqui_queue_account_cap_bytes) >= 0.8
        labels: {severity: customer}
        annotations: {summary: "Account {{ $labels.account }} uses {{ $value | humanizePercentage }} of its cap. At the cap, sends are rejected."}

      - alert: QueueNearCap
        expr: |
          sum by (installation, account, queue) (max by (installation, account, queue, partition) (chasqui_queue_stored_bytes))
            / max by (installation, account, queue) (chasqui_queue_cap_bytes) >= 0.8
        labels: {severity: customer}
        annotations: {summary: "{{ $labels.queue }} uses {{ $value | humanizePercentage }} of its cap. At the cap, sends are rejected."}

      # For customers, who see only their own queues.
      - alert: DeadLetterQueueGrows
        expr: |
          delta(queue:chasqui_queue_messages:sum{state="visible"}[15m]) > 0
            and on (account, queue) queue:chasqui_queue_messages:dead
        labels: {severity: customer}
        annotations: {summary: "{{ $labels.queue }} got {{ $value | printf \"%.0f\" }} messages in 15 minutes."}

      # For operators. The age of dead letters is not useful: they stay until somebody handles them.
      # A queue's series begins with its first dead letter, which increase() would miss. So a series without a past counts in
      # full, but only if a host has moved dead letters: after a new Prometheus has started, no series has a past.
      # The last line fires without a name if no series names the queue in three minutes, as when the queue was deleted.
      - alert: DeadLettersGrow
        expr: |
          sum by (installation, account, queue) (
            (partition:chasqui_queue_dead_letters_total:max
              - last_over_time(partition:chasqui_queue_dead_letters_total:max[1h] offset 15m)) >= 0
              or
            (partition:chasqui_queue_dead_letters_total:max and on (installation) increase(chasqui_dead_letters_total[15m]) > 0)
          ) > 0
            or on (installation)
          sum by (installation) (increase(chasqui_dead_letters_total[12m] offset 3m)) > 0
        labels: {severity: customer}
        annotations:
          summary: >-
            Dead letters {{ with $labels.queue }}from {{ . }} {{ end }}in 15 minutes: {{ $value | printf "%.0f" }}.

      - alert: TopicMessagesLost
        expr: sum by (installation) (increase(chasqui_topic_undelivered_total{outcome="lost"}[15m])) > 0
        labels: {severity: customer}
        annotations: {summary: "{{ $value | printf \"%.0f\" }} topic messages were lost in 15 minutes, because subscribers did not accept them."}

      - alert: TopicDeliveriesFailed
        expr: sum by (installation) (increase(chasqui_topic_undelivered_total{outcome="kept"}[15m])) > 0
        labels: {severity: customer}
        annotations: {summary: "{{ $value | printf \"%.0f\" }} deliveries of topic messages failed in 15 minutes, and are kept for a replay."}
