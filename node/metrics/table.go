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
	Groups     Roles = "Metadata and backend hosts, for each raft group"
	Disks      Roles = "Metadata and backend hosts"
	Backends   Roles = "Backend hosts"
	Metadata   Roles = "Metadata hosts, if there are several cells"
	BackedUp   Roles = "Metadata hosts, once backups are in use"
)

// Table has every metric. No client may choose the values of a label.
var Table = []Metric{
	{"chasqui_build_info", Gauge, Everywhere, []string{"version", "revision", "role"},
		"Always 1; the labels say which program runs"},
	{"chasqui_log_records_total", Counter, Everywhere, []string{"level"}, "Lines that were logged"},
	{"chasqui_log_dropped_total", Counter, Everywhere, nil, "Lines that were dropped, because the log was not written"},
	{"chasqui_rpc_duration_seconds", Distribution, Everywhere, []string{"method"}, "Time of calls to other hosts, " +
		"also of those without an answer"},
	{"chasqui_rpc_failures_total", Counter, Everywhere, []string{"peer_role", "reason"},
		"Calls to other hosts that got no answer"},
	{"chasqui_certificate_start_timestamp_seconds", Gauge, Everywhere, []string{"use"},
		"When a certificate became valid, since 1970. Clients see the one with the use clients"},
	{"chasqui_certificate_expiry_timestamp_seconds", Gauge, Everywhere, []string{"use"},
		"When a certificate ends, since 1970"},
	{"go_gc_cpu_seconds_total", Counter, Everywhere, nil, "Processor time of the garbage collector"},
	{"go_gomaxprocs", Gauge, Everywhere, nil, "Processor cores that the process uses at most"},
	{"go_goroutines", Gauge, Everywhere, nil, "Goroutines"},
	{"go_info", Gauge, Everywhere, []string{"version"}, "Always 1; the label says which Go built the program"},
	{"go_memstats_alloc_bytes_total", Counter, Everywhere, nil, "Memory that was allocated, with what has been freed"},
	{"go_memstats_heap_inuse_bytes", Gauge, Everywhere, nil, "Heap that is in use"},
	{"go_memstats_next_gc_bytes", Gauge, Everywhere, nil, "Heap at which the next garbage collection begins"},
	{"go_memstats_sys_bytes", Gauge, Everywhere, nil, "Memory that Go has taken from the system"},
	{"process_cpu_seconds_total", Counter, Everywhere, nil, "Processor time of the process (Linux, macOS, Windows)"},
	{"process_max_fds", Gauge, Everywhere, nil, "Limit on open files and connections (Linux)"},
	{"process_open_fds", Gauge, Everywhere, nil, "Open files and connections (Linux)"},
	{"process_resident_memory_bytes", Gauge, Everywhere, nil, "Memory that is not swapped out (Linux, macOS, Windows)"},
	{"process_start_time_seconds", Gauge, Everywhere, nil, "When the process started, since 1970 (Linux, macOS, Windows)"},

	{"chasqui_requests_total", Counter, Frontends, []string{"action", "outcome"},
		"Answered requests; outcome is ok, client (the client's mistake), throttled, unavailable or fault"},
	{"chasqui_request_errors_total", Counter, Frontends, []string{"error"},
		"Errors that clients got, by the name that SQS gives them"},
	{"chasqui_request_duration_seconds", Distribution, Frontends, []string{"action"}, "Time from the end of a " +
		"request's body to its answer, without the wait of long polls"},
	{"chasqui_requests_in_flight", Gauge, Frontends, nil, "Requests that are being answered, without waiting long " +
		"polls"},
	{"chasqui_long_polls", Gauge, Frontends, nil, "Long polls that wait for messages"},
	{"chasqui_rate_limited_total", Counter, Frontends, []string{"scope"},
		"Requests above the limit of an account or of a queue"},
	{"chasqui_auth_failures_total", Counter, Frontends, []string{"reason"}, "Requests of unknown senders, or that a " +
		"policy does not allow (denied)"},
	{"chasqui_request_bytes_total", Counter, Frontends, []string{"direction"},
		"Bytes of the bodies of requests (in) and answers (out)"},
	{"chasqui_topic_undelivered_total", Counter, Frontends, []string{"outcome"}, "Messages of topics that a subscriber " +
		"did not take; outcome is dead_letter if a dead-letter queue has them, or lost"},
	{"chasqui_pushes_total", Counter, Frontends, []string{"outcome"}, "Requests that push messages to applications; " +
		"outcome is served, failed, or crowded if the application has too much to do"},
	{"chasqui_fetched_messages_total", Counter, Frontends, nil, "Messages that came from the sources of queues"},
	{"chasqui_source_requests_total", Counter, Frontends, []string{"action", "outcome"},
		"Requests to the sources of queues; outcome is served or failed"},
	{"chasqui_cache_lookups_total", Counter, Frontends, []string{"cache", "result"},
		"Lookups in a cache; result is hit, or miss if the metadata service was asked"},
	{"chasqui_breaker_state", Gauge, Frontends, []string{"target"}, "0 closed, 1 half open, 2 open: requests to a " +
		"slot that does not answer are refused"},
	{"chasqui_breaker_trips_total", Counter, Frontends, []string{"target"}, "How often a breaker has opened"},
	{"chasqui_bulkhead_used", Gauge, Frontends, []string{"target"},
		"Requests that wait for a slot or for the metadata service, without those that finish work"},
	{"chasqui_bulkhead_limit", Gauge, Frontends, []string{"target"}, "How many may wait at a time"},

	{"chasqui_vip_held", Gauge, Balancers, []string{"vip"}, "1 if the balancer holds the virtual IP, 0 if it stands by"},
	{"chasqui_vip_changes_total", Counter, Balancers, nil, "How often the balancer took or released a virtual IP"},
	{"chasqui_frontends", Gauge, Balancers, []string{"state"}, "Frontends that the balancer knows, healthy or unhealthy"},
	{"chasqui_connections", Gauge, Balancers, nil, "Connections of clients, also at proxies that end TLS"},
	{"chasqui_connections_total", Counter, Balancers, []string{"result"}, "Connections of clients: connected, refused " +
		"because there were too many, or unconnected because no frontend was reached"},

	{"chasqui_raft_is_leader", Gauge, Groups, []string{"group"}, "1 if this host leads the group"},
	{"chasqui_raft_has_leader", Gauge, Groups, []string{"group"}, "1 if this host knows a leader of the group"},
	{"chasqui_raft_term", Gauge, Groups, []string{"group"}, "Term"},
	{"chasqui_raft_last_index", Gauge, Groups, []string{"group"}, "Index of the last log entry"},
	{"chasqui_raft_commit_index", Gauge, Groups, []string{"group"},
		"Index of the last log entry that is known to be committed"},
	{"chasqui_raft_applied_index", Gauge, Groups, []string{"group"}, "Index of the last log entry that was applied"},
	{"chasqui_raft_follower_lag_entries", Gauge, Groups, []string{"group", "follower"},
		"Log entries that a follower lacks, as its leader knows"},
	{"chasqui_raft_leader_changes_total", Counter, Groups, []string{"group"},
		"How often the group got a leader that this host had not known before"},
	{"chasqui_link_broken", Gauge, Groups, []string{"peer"},
		"1 if this host cannot call another host of its groups, although that host runs"},
	{"chasqui_commit_duration_seconds", Distribution, Groups, []string{"group"}, "Time until a log entry of the " +
		"leader was committed and applied. A host with over 16 groups has one histogram for all"},
	{"chasqui_batch_commands", Distribution, Groups, []string{"group"}, "Commands in a log entry of the leader"},
	{"chasqui_snapshot_duration_seconds", Distribution, Groups, []string{"group"}, "Time to write a snapshot"},
	{"chasqui_snapshot_last_success_timestamp_seconds", Gauge, Groups, []string{"group"},
		"When the latest snapshot was written, since 1970; missing if there was none since the start"},
	{"chasqui_state_mismatch_total", Counter, Groups, []string{"group"}, "How often replicas that must be equal " +
		"differed. Metadata hosts show those of slots"},

	{"chasqui_spare_copies", Gauge, Metadata, []string{"group"},
		"Whole copies of a slot beyond a majority: how many more hosts it may lose"},
	{"chasqui_cell_used_ratio", Gauge, Metadata, []string{"cell"}, "Use of the cell's scarcest resource, from 0 to 1"},
	{"chasqui_cell_partitions", Gauge, Metadata, []string{"cell"}, "Partitions of queues in a cell"},
	{"chasqui_cell_silent_seconds", Gauge, Metadata, []string{"cell"}, "Time since the managers of a cell have reported"},

	{"chasqui_backup_age_seconds", Gauge, BackedUp, nil,
		"Time since the newest restorable backup began, or +Inf if the destination has none"},

	{"chasqui_clock_offset_seconds", Gauge, Disks, []string{"peer"}, "How far the clock of another host is ahead"},
	{"chasqui_journal_sync_duration_seconds", Distribution, Disks, nil, "Time to make a write durable"},
	{"chasqui_journal_written_bytes_total", Counter, Disks, nil, "Bytes written to the journal"},
	{"chasqui_journal_size_bytes", Gauge, Disks, nil, "Size of the journal on the disk"},
	{"chasqui_disk_free_bytes", Gauge, Disks, nil, "Free room on the disk of the data folder"},
	{"chasqui_disk_needed_bytes", Gauge, Disks, nil, "Free room that the host needs. With less it refuses sends"},
	{"chasqui_disk_large_queues", Gauge, Disks, nil, "Queues that are near their shares of the disk, or above them"},

	{"chasqui_message_memory_used_bytes", Gauge, Backends, nil, "Memory that messages take"},
	{"chasqui_message_memory_limit_bytes", Gauge, Backends, nil,
		"Memory above which sends are refused; 0 if there is no limit"},
	{"chasqui_sends_refused_total", Counter, Backends, []string{"reason"},
		"Sends that were refused for lack of memory or disk, or because of a cap"},
	{"chasqui_queues", Gauge, Backends, nil, "Queues whose first partition is in a slot that this host leads"},
	{"chasqui_messages", Gauge, Backends, []string{"state"},
		"Messages in the slots that this host leads: visible, in_flight or delayed"},
	{"chasqui_lost_messages", Gauge, Backends, nil, "Messages of long backlogs that are damaged or missing on all " +
		"hosts that answer, in the slots that the host leads. Consumers wait for them"},
	{"chasqui_unshipped_messages", Gauge, Backends, nil, "Messages of queues without a leader that are on no other " +
		"disk yet. An asynchronous queue loses them with this one"},
	{"chasqui_unshipped_seconds", Gauge, Backends, nil, "Age of the oldest of them"},
	{"chasqui_move_tasks", Gauge, Backends, []string{"state"}, "Move tasks in the slots that this host leads"},
	{"chasqui_dead_letters_total", Counter, Backends, nil, "Messages that this host has moved to dead-letter queues"},
}
