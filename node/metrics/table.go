package metrics

// Kind is what a number does over time.
type Kind string

const (
	// Counter only rises, and begins anew with the process.
	Counter Kind = "counter"
	// Gauge rises and falls.
	Gauge Kind = "gauge"
	// Distribution is a Histogram.
	Distribution Kind = "histogram"
)

// Metric is a row of Table.
type Metric struct {
	// Name ends in the unit: _seconds, _bytes, or a word for what is counted. Names of counters end in _total.
	Name string
	Kind Kind
	// Shown says which roles have it.
	Shown Roles
	// Labels are the names of the labels, without host.
	Labels []string
	// Help is a sentence for people, without a full stop.
	Help string
}

// Roles names the processes that show a metric.
type Roles string

// The groups of roles.
const (
	Everywhere Roles = "Every process"
	Frontends  Roles = "Frontends"
	Balancers  Roles = "Balancers"
	Groups     Roles = "Metadata and backend hosts, for each Raft group"
	Disks      Roles = "Metadata and backend hosts"
	Backends   Roles = "Backend hosts"
	Metadata   Roles = "Metadata hosts, if there are several cells"
	BackedUp   Roles = "Metadata hosts, once backups are in use"
)

// Table has every metric. No client may choose the values of a label.
var Table = []Metric{
	{"chasqui_build_info", Gauge, Everywhere, []string{"version", "revision", "role"},
		"Always 1; the labels identify the build and the role"},
	{"chasqui_log_records_total", Counter, Everywhere, []string{"level"}, "Log lines written"},
	{"chasqui_log_dropped_total", Counter, Everywhere, nil, "Log lines dropped because the log could not be written"},
	{"chasqui_rpc_duration_seconds", Distribution, Everywhere, []string{"method"},
		"Latency of RPCs to other hosts, including those that got no response"},
	{"chasqui_rpc_failures_total", Counter, Everywhere, []string{"peer_role", "reason"},
		"RPCs to other hosts that got no response"},
	{"chasqui_certificate_start_timestamp_seconds", Gauge, Everywhere, []string{"use"},
		"Unix time at which a certificate became valid. The certificate for clients has the label use=clients"},
	{"chasqui_certificate_expiry_timestamp_seconds", Gauge, Everywhere, []string{"use"},
		"Unix time at which a certificate expires"},
	{"go_gc_cpu_seconds_total", Counter, Everywhere, nil, "CPU time of the garbage collector"},
	{"go_gomaxprocs", Gauge, Everywhere, nil, "Maximum number of CPU cores that the process uses"},
	{"go_goroutines", Gauge, Everywhere, nil, "Goroutines"},
	{"go_info", Gauge, Everywhere, []string{"version"}, "Always 1; the label is the Go version that built the binary"},
	{"go_memstats_alloc_bytes_total", Counter, Everywhere, nil, "Memory allocated, including memory that has been freed"},
	{"go_memstats_heap_inuse_bytes", Gauge, Everywhere, nil, "Heap memory in use"},
	{"go_memstats_next_gc_bytes", Gauge, Everywhere, nil, "Heap size at which the next garbage collection starts"},
	{"go_memstats_sys_bytes", Gauge, Everywhere, nil, "Memory that Go has obtained from the operating system"},
	{"process_cpu_seconds_total", Counter, Everywhere, nil, "CPU time of the process (Linux, macOS, Windows)"},
	{"process_max_fds", Gauge, Everywhere, nil, "Limit on open files and connections (Linux)"},
	{"process_open_fds", Gauge, Everywhere, nil, "Open files and connections (Linux)"},
	{"process_resident_memory_bytes", Gauge, Everywhere, nil, "Resident memory (Linux, macOS, Windows)"},
	{"process_start_time_seconds", Gauge, Everywhere, nil,
		"Unix time at which the process started (Linux, macOS, Windows)"},

	{"chasqui_requests_total", Counter, Frontends, []string{"action", "outcome"},
		"Completed requests; outcome is ok, client (a client error), throttled, unavailable or fault"},
	{"chasqui_request_errors_total", Counter, Frontends, []string{"error"},
		"Errors returned to clients, by SQS error code"},
	{"chasqui_request_duration_seconds", Distribution, Frontends, []string{"action"},
		"Request latency from the end of the body to the response, excluding the wait of long polls"},
	{"chasqui_requests_in_flight", Gauge, Frontends, nil, "Requests in progress, excluding waiting long polls"},
	{"chasqui_long_polls", Gauge, Frontends, nil, "Long polls that are waiting for messages"},
	{"chasqui_rate_limited_total", Counter, Frontends, []string{"scope"},
		"Requests throttled by the rate limit of an account or a queue"},
	{"chasqui_auth_failures_total", Counter, Frontends, []string{"reason"},
		"Requests that failed authentication, or that a policy does not allow (denied)"},
	{"chasqui_request_bytes_total", Counter, Frontends, []string{"direction"},
		"Bytes in the bodies of requests (in) and responses (out)"},
	{"chasqui_topic_undelivered_total", Counter, Frontends, []string{"outcome"},
		"Topic messages that could not be delivered to a subscriber; " +
			"outcome is dead_letter if they went to a dead-letter queue, kept if the subscription keeps them, or lost"},
	{"chasqui_pushes_total", Counter, Frontends, []string{"outcome"},
		"Requests that push messages to applications; outcome is served, failed, " +
			"or crowded if the application is overloaded"},
	{"chasqui_fetched_messages_total", Counter, Frontends, nil, "Messages imported from source queues"},
	{"chasqui_source_requests_total", Counter, Frontends, []string{"action", "outcome"},
		"Requests to source queues; outcome is served or failed"},
	{"chasqui_cache_lookups_total", Counter, Frontends, []string{"cache", "result"},
		"Cache lookups; result is hit, or miss if the metadata service was queried"},
	{"chasqui_breaker_state", Gauge, Frontends, []string{"target"},
		"Circuit breaker state: 0 closed, 1 half open, 2 open (requests to an unresponsive slot are rejected)"},
	{"chasqui_breaker_trips_total", Counter, Frontends, []string{"target"}, "Times that a circuit breaker has opened"},
	{"chasqui_bulkhead_used", Gauge, Frontends, []string{"target"},
		"Requests that are waiting for a slot or for the metadata service, excluding deletes and visibility changes"},
	{"chasqui_bulkhead_limit", Gauge, Frontends, []string{"target"},
		"Maximum number of requests that may wait concurrently"},

	{"chasqui_vip_held", Gauge, Balancers, []string{"vip"},
		"1 if the balancer holds the virtual IP, 0 if it is on standby"},
	{"chasqui_vip_changes_total", Counter, Balancers, nil, "Times that the balancer took or released a virtual IP"},
	{"chasqui_frontends", Gauge, Balancers, []string{"state"}, "Frontends that the balancer knows, healthy or unhealthy"},
	{"chasqui_connections", Gauge, Balancers, nil, "Open client connections, also at TLS proxies"},
	{"chasqui_connections_total", Counter, Balancers, []string{"result"},
		"Client connections by result: connected, refused (too many connections), " +
			"or unconnected (no frontend was reachable)"},

	{"chasqui_raft_is_leader", Gauge, Groups, []string{"group"}, "1 if this host leads the group"},
	{"chasqui_raft_has_leader", Gauge, Groups, []string{"group"}, "1 if this host knows a leader of the group"},
	{"chasqui_raft_term", Gauge, Groups, []string{"group"}, "Term"},
	{"chasqui_raft_last_index", Gauge, Groups, []string{"group"}, "Index of the last log entry"},
	{"chasqui_raft_commit_index", Gauge, Groups, []string{"group"},
		"Index of the last log entry that is known to be committed"},
	{"chasqui_raft_applied_index", Gauge, Groups, []string{"group"}, "Index of the last log entry that was applied"},
	{"chasqui_raft_follower_lag_entries", Gauge, Groups, []string{"group", "follower"},
		"Log entries by which a follower lags, as seen by its leader"},
	{"chasqui_raft_leader_changes_total", Counter, Groups, []string{"group"},
		"Leader changes of the group that this host has seen"},
	{"chasqui_link_broken", Gauge, Groups, []string{"peer"},
		"1 if this host cannot reach another host of its groups, although that host is running"},
	{"chasqui_commit_duration_seconds", Distribution, Groups, []string{"group"},
		"Time for the leader to commit and apply a log entry. A host with over 16 groups has one histogram for all of them"},
	{"chasqui_batch_commands", Distribution, Groups, []string{"group"}, "Commands per log entry, on the leader"},
	{"chasqui_snapshot_duration_seconds", Distribution, Groups, []string{"group"}, "Time to write a snapshot"},
	{"chasqui_snapshot_last_success_timestamp_seconds", Gauge, Groups, []string{"group"},
		"Unix time of the latest snapshot; absent if none was written since the process started"},
	{"chasqui_state_mismatch_total", Counter, Groups, []string{"group"},
		"Times that replicas were found to have diverged. Metadata hosts report this for slots"},

	{"chasqui_spare_copies", Gauge, Metadata, []string{"group"},
		"Complete replicas of a slot beyond a majority: how many more hosts it can lose"},
	{"chasqui_cell_used_ratio", Gauge, Metadata, []string{"cell"},
		"Utilization of the cell's scarcest resource, from 0 to 1"},
	{"chasqui_cell_partitions", Gauge, Metadata, []string{"cell"}, "Partitions of queues in a cell"},
	{"chasqui_cell_silent_seconds", Gauge, Metadata, []string{"cell"}, "Time since the managers of a cell last reported"},

	{"chasqui_backup_age_seconds", Gauge, BackedUp, nil,
		"Time since the newest restorable backup began, or +Inf if the destination has none"},

	{"chasqui_clock_offset_seconds", Gauge, Disks, []string{"peer"}, "How far the clock of another host is ahead"},
	{"chasqui_journal_sync_duration_seconds", Distribution, Disks, nil, "Time to make a write durable (fsync latency)"},
	{"chasqui_journal_written_bytes_total", Counter, Disks, nil, "Bytes written to the journal"},
	{"chasqui_journal_size_bytes", Gauge, Disks, nil, "Size of the journal on the disk"},
	{"chasqui_disk_free_bytes", Gauge, Disks, nil, "Free space on the disk of the data directory"},
	{"chasqui_disk_needed_bytes", Gauge, Disks, nil, "Free space that the host needs. With less, it rejects sends"},
	{"chasqui_disk_large_queues", Gauge, Disks, nil, "Queues that are near or above their share of the disk"},

	{"chasqui_message_memory_used_bytes", Gauge, Backends, nil, "Memory used by messages"},
	{"chasqui_message_memory_limit_bytes", Gauge, Backends, nil,
		"Memory use above which sends are rejected; 0 if there is no limit"},
	{"chasqui_sends_refused_total", Counter, Backends, []string{"reason"},
		"Sends rejected for lack of memory or disk space, or because of a cap"},
	{"chasqui_queues", Gauge, Backends, nil, "Queues whose first partition is in a slot that this host leads"},
	{"chasqui_messages", Gauge, Backends, []string{"state"},
		"Messages in the slots that this host leads: visible, in_flight or delayed"},
	{"chasqui_lost_messages", Gauge, Backends, nil,
		"Messages of long backlogs that are damaged or missing on all reachable hosts, in the slots that this host leads. " +
			"They block consumers"},
	{"chasqui_unshipped_messages", Gauge, Backends, nil,
		"Messages of leaderless queues that are not yet replicated to another disk. " +
			"An asynchronous queue loses them if this disk is lost"},
	{"chasqui_unshipped_seconds", Gauge, Backends, nil,
		"Age of the oldest message that is not yet replicated to another disk"},
	{"chasqui_move_tasks", Gauge, Backends, []string{"state"}, "Move tasks in the slots that this host leads"},
	{"chasqui_dead_letters_total", Counter, Backends, nil, "Messages that this host has moved to dead-letter queues"},
}
