package report

import (
	"maps"
	"slices"
)

// ruleWords say in plain words what a rule demands.
var ruleWords = map[string]string{
	"unrecorded": "An acknowledged change of a queue must have exactly one record in the audit trail, " +
		"which names the caller.",
	"invented-record":   "The audit trail must have no record of a change that nobody made.",
	"malformed-history": "A history must not contradict itself. This is a bug in the recording, not in the queue.",
	"lost":              "An acknowledged message must be delivered, and must stay in the queue until it is deleted.",
	"invented":          "A queue must deliver only messages that were sent to it.",
	"corrupted":         "A message must be delivered unchanged: body, message group and sent timestamp.",
	"response":          "A response must be complete, with no more messages than requested, and no message twice.",
	"handle-reuse":      "Every receipt handle must be unique.",
	"message-id":        "Two messages must never have the same MessageID.",
	"purged-returns":    "Messages that a purge or the deletion of their queue removed must not come back.",
	"delay":             "A message must not be received before its delay expires.",
	"receive-count": "The receive count of a message must grow with every receive, " +
		"and must not exceed the number of receives.",
	"dead-letter": "A message must move to the dead-letter queue after maxReceiveCount receives, " +
		"and then be gone from its source queue.",
	"moved-altered":   "A dead letter must be unchanged, and must name its source queue.",
	"moved-twice":     "A message that moves between queues must not be duplicated.",
	"moved-order":     "The messages of a message group must reach the dead-letter queue in order.",
	"move-rate":       "A message move task must not exceed its requested rate.",
	"move-task":       "A message move task must keep running until it ends, and must never run again after that.",
	"at-most-once":    "A queue that delivers at most once must not deliver a message twice.",
	"empty-long-poll": "A long poll must not return empty while a message is available.",
	"paused-delivers": "A queue must not deliver messages after its pause was acknowledged, until it is resumed.",
	"deleted-serves": "Requests to a queue must fail after its deletion was acknowledged, " +
		"until it is created again or restored.",
	"restored-missing": "A queue must not be reported as missing after its creation or restore was acknowledged, " +
		"until it is deleted.",
	"duplicate-send":      "One request must store only one message.",
	"hold-overlap":        "A message in flight must not be delivered again before its visibility timeout expires.",
	"deleted-returns":     "A message whose delete was acknowledged must not come back.",
	"duplicate-send-fifo": "A send to a FIFO queue must be stored at most once, even if it is retried.",
	"dedup": "Sends with the same deduplication ID must store one message within five minutes, " +
		"and a new message after that.",
	"sequence": "A message in a FIFO queue must have exactly one sequence number, " +
		"which is unique in its message group.",
	"sequence-order": "A send that began after another send had returned must get a higher sequence number.",
	"fifo-order": "The messages of a message group must be delivered in order: " +
		"none while an earlier one is still in the queue.",
	"fifo-hold-overlap": "A FIFO message in flight must not be delivered again before its visibility " +
		"timeout expires.",
	"deleted-returns-fifo":   "A FIFO message whose delete was acknowledged must not come back.",
	"expired-handle-deletes": "An expired receipt handle must not delete a message.",
	"porcupine-fifo": "The operations on a message group must be linearizable: " +
		"each takes effect at one moment between its request and its response.",
	"porcupine-standard": "The operations on a message must be linearizable: " +
		"each takes effect at one moment between its request and its response.",
	"porcupine-metadata": "Creating, deleting, changing and reading a queue must be linearizable: " +
		"all clients see the same order.",
	"undecided-windows": "Porcupine must reach a verdict on nearly all windows of a history. " +
		"Otherwise the run proves nothing.",
	"layers-disagree": "A history that the rules accept must be linearizable. If porcupine disagrees, " +
		"the rules or the model are wrong, or both.",
	"applied-result": "Each command that a replica applies must have the same result as in a naive " +
		"reference queue.",
	"served-once":           "A migrating partition must be served by only one Raft group at a time.",
	"applied-answer":        "A response must match a command applied, or a reservation valid, while the client waited.",
	"applied-alike":         "All replicas must apply the same command at each Raft log index, with the same result.",
	"reservations-released": "A leader must release its reservations. Only a failover may cost a message an attempt.",
	"drains": "After the faults end, every acknowledged message must be delivered, " +
		"and the queues must drain in time.",
	"sends-again": "After the faults end, sends must succeed again, for every queue and every producer.",
	"calm-log": "A process must not log an ERROR unless its own disk is faulty. " +
		"Failures of other hosts do not justify an ERROR.",
	"unexpected-exit": "A process must not crash or exit on its own unless its disk is faulty.",
	"metrics-true":    "The metrics of the hosts must match what the clients saw.",
	"valid-refused":   "A valid request must succeed.",
	"status-true": "The status must report failing clients and stuck messages while they last, " +
		"and not afterwards.",
	"command-repeats": "A command that succeeded must succeed again when it is repeated, " +
		"or say that its work is already done.",
	"command-works": "An operator's command must eventually succeed and take effect.",
	"deadlines-kept": "Delays, timeouts, retention and keys must expire on time, " +
		"however long the hosts were suspended.",
	"loss-bounded":  "Only the data that an operator has given up may be lost or redelivered.",
	"loss-overcome": "After a permanent loss, the commands in the manual must make the cluster healthy again.",
	"sessions-trusted": "Only a valid token or a trusted user may get a session, " +
		"and must get one when nothing fails.",
	"memory-released": "When all deadlines have passed, the hosts must not hold old messages.",
	"consumers-true":  "The consumer statistics of a queue must match what the clients did.",
	"views-true":      "Peeks, traces, the console and the queue metrics must match what the clients did.",
	"may-stop-true":   "The cluster must work without a host that it has allowed to stop.",
	"repair-works": "A repair must produce a new data directory if each Raft log entry is intact on at " +
		"least one host.",
	"export-true":         "An export must contain every message that was acknowledged and not deleted, unchanged.",
	"past-true":           "The history that hosts keep about their queues must match what the clients did.",
	"impossible-answer":   "A response must be one that a correct service could give.",
	"one-leader-per-term": "A Raft group must have at most one leader per term.",
	"equal-state":         "All replicas must have the same state at the same Raft log index.",
	"hosts-ready":         "After the faults end, every host must become ready again.",
	"duties-move":         "A frontend that cannot push must hand its queues over to another frontend within a minute.",
	"majority-serves":     "Frontends that reach a healthy majority must serve within 10 seconds, and keep serving.",
	"moves-independent":   "Messages must move between available queues while the target of another move is unavailable.",
	"leaders-settle": "The leader must be a host that reaches the others and whose disk keeps up, " +
		"and leadership must not flap. A tiebreaker must hand over as soon as another machine can lead.",
	"replicas-catch-up":  "After the faults end, every replica must catch up, even without load.",
	"level-rises":        "Once all hosts run the newer version, the cluster must raise its level.",
	"earlier-refused":    "Once the cluster has raised its level, a host with the older version must not take part.",
	"old-folder-refused": "A backend host must not serve from a data directory that has been replaced.",
	"stops-in-order":     "A process that is asked to stop must shut down gracefully and in time.",
	"journal-verifies":   "A journal on an undamaged disk must be readable to its end.",
	"indexes-true":       "The indexes and counters of a host must match its data.",
	"one-vip-holder":     "Two balancers that can reach each other must not both hold the virtual IP.",
	"vip-held":           "Each virtual IP must have a holder as long as a balancer is up.",
	"own-zone": "A balancer must send clients to a frontend in its own zone if that frontend is healthy " +
		"and lightly loaded.",
	"drained-gets-nothing": "A frontend that has announced its shutdown must get no new connections.",
	"replicas-placed": "After backend hosts have joined and left, each slot must have all its replicas, in as " +
		"many zones as possible, and no replica may still be moving. A removed host must have no replicas. " +
		"No automatic change may give a zone a majority that it did not have.",
	"stopped-host-leads": "A backend host must not lead any slot once an operator is told that it can be stopped.",
	"miscounted": "A bill must include all usage that clients saw succeed, " +
		"and nothing that they cannot have caused.",
	"backed-up-once": "After a restore, each message that was acknowledged before the backup began, and not " +
		"deleted before it ended, must exist exactly once. Messages that were deleted before the backup must not exist. " +
		"Each FIFO message group must keep its order.",
	"backup-remains": "Once scheduled backups have left a restorable backup in their destination, that backup or a " +
		"newer one must be restorable at every moment.",
	"backups-resume": "After the faults end, the destination must get a new scheduled backup, " +
		"and keep no more backups than configured.",
	"backup-restorable": "The restore check must accept the newest scheduled backup.",
	"canary": "No message content may be readable past a frontend that encrypts messages, " +
		"and a tiebreaker must not get the keyring.",
	"schedule-once": "A schedule must send one message for each scheduled time, and must survive host failures.",
	"no-storm":      "Hosts must not react to faults with a retry storm.",

	"growth-ends":       "A single machine must grow to three, or continue alone if the new machines are lost early.",
	"metadata-replaced": "Lost metadata hosts must be replaced in time, and the other hosts must find the new hosts.",
	"founded-together":  "A host must not take part in the catalog before all bootstrap hosts have confirmed their keys.",
	"stolen-key":        "The key of a host must not authorize actions that are reserved for operators.",
	"used-token":        "A join token must admit only one host.",
	"revoked-key":       "The cluster must reject a host key soon after it is revoked.",
	"clock-returns": "A single machine whose clock jumps ahead and returns must lose no message, " +
		"and must report a time that stays ahead.",
	"adoption-keeps": "The adoption of a data directory of chasqui dev must complete after any crash, " +
		"and must keep every acknowledged message.",
	"scanned-once": "A scan must list each message of its queue once, wherever it is stored, and none that was taken.",
	"taken-once": "A message that an operator takes must leave its queue, and arrive exactly once if it moves. " +
		"The other messages must stay as they are.",
	"kept-once": "A queue that keeps deleted messages must have each of them once, until it is replayed.",
	"kept-survive": "A shortage of disk space must erase only the kept messages whose space is needed, and none that a " +
		"replay has selected. Kept messages must get no send rejected.",
	"replayed-once": "A replayed message must return exactly once, in the order of its FIFO group, " +
		"even if the replay is repeated.",
	"declared-queues-exist": "A machine that says that it is ready must have its declared queues with their settings, " +
		"and a restart must lose none of their messages.",
	"old-copy-stops": "A machine with its disk from before the growth to three machines must exit when it meets " +
		"the other two, and must not start again.",
	"queues-listed": "After the faults end, ListQueues must return every queue that no client has deleted.",

	"memory-bounded":    "No backlog may push a host far above its memory limit.",
	"small-queues-work": "Small queues must accept and deliver messages, whatever backlog other queues have.",
	"backlog-flows":     "A queue with a leader must accept and deliver bodies that do not fit into memory.",
	"caps-hold":         "A cap must reject sends soon after it is reached, and only until messages are deleted.",
	"writes-bounded": "Without faults and migrations, a host may write at most six times the bytes that enter " +
		"its queues.",
}

// undrawnRules judge only real processes, or the example of the manual.
var undrawnRules = []string{"old-folder-refused", "stops-in-order", "valid-refused", "queues-listed"}

// RulesOfSeeds returns the rules that can judge a drawn seed, in order of names.
func RulesOfSeeds() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(ruleWords)),
		func(rule string) bool { return slices.Contains(undrawnRules, rule) })
}

// Promise says what a rule demands, or that it has no description.
func Promise(rule string) string {
	if words := ruleWords[rule]; words != "" {
		return words
	}
	return "The rule " + rule + " was violated."
}
