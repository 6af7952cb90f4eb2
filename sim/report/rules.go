package report

import (
	"maps"
	"slices"
)

// ruleWords say in plain words what a rule demands.
var ruleWords = map[string]string{
	"unrecorded": "An acknowledged change of a queue must have one record in the audit trail, with the " +
		"one who made it.",
	"invented-record":   "The audit trail must have no record of a change that nobody made.",
	"malformed-history": "A history must not contradict itself. This is a fault of the recording, not of the queue.",
	"lost":              "A message that was acknowledged must be delivered and stay there until it is deleted.",
	"invented":          "Only what was sent to a queue may be received from it.",
	"corrupted":         "A message must come out as it went in: body, group, time of sending.",
	"response":          "An answer must be complete, hold no more than was asked for, and nothing twice.",
	"handle-reuse":      "Every receipt handle must be given out only once.",
	"message-id":        "Two messages must never have the same MessageID.",
	"purged-returns":    "What a purge or the deletion of a queue removed must not come back.",
	"delay":             "A message must not be received before its delay is over.",
	"receive-count": "The receive count of a message must grow with every receive, and by no more " +
		"than there were.",
	"dead-letter": "A message moves to the dead-letter queue after as many receives as its queue allows, and " +
		"is then gone from its source.",
	"moved-altered":   "A dead letter must be what it was in the queue that it comes from, and say which that is.",
	"moved-twice":     "A message that moves between queues must stay one message.",
	"moved-order":     "The messages of a group must come to the dead-letter queue in their order.",
	"move-rate":       "A message move task must not be faster than it was asked to be.",
	"move-task":       "A message move task that was started must go on until it ends, and then never again.",
	"at-most-once":    "A queue that delivers at most once must not deliver a message twice.",
	"empty-long-poll": "A long poll must not come back empty while a message is there to be received.",
	"paused-delivers": "A queue must not deliver messages after its pause was acknowledged, until " +
		"somebody ends the pause.",
	"deleted-serves": "What is asked of a queue after its deletion was acknowledged must not succeed until " +
		"somebody makes or restores it.",
	"restored-missing": "Nobody may be told that a queue does not exist after its creation or restoration was " +
		"acknowledged, until somebody deletes it.",
	"duplicate-send":      "One request must store one message.",
	"hold-overlap":        "A message in flight must not be handed out again before its visibility timeout ends.",
	"deleted-returns":     "A message whose delete was acknowledged must not come back.",
	"duplicate-send-fifo": "A send to a FIFO queue, repeated or not, must be stored at most once.",
	"dedup": "Sends with one deduplication id must be one message for five minutes, and new " +
		"ones after that.",
	"sequence": "A message of a FIFO queue must have one sequence number that no other message " +
		"of its group has.",
	"sequence-order": "A send that began after another had returned must have the higher sequence number.",
	"fifo-order": "A group's messages must come out in order: none while an earlier one of " +
		"the group is there.",
	"fifo-hold-overlap": "A message of a FIFO queue in flight must not be handed out again before its " +
		"visibility timeout ends.",
	"deleted-returns-fifo":   "A message of a FIFO queue whose delete was acknowledged must not come back.",
	"expired-handle-deletes": "A receipt handle whose time is over must delete nothing.",
	"porcupine-fifo": "The operations on a message group must be explained by one order, in which each happened " +
		"at a moment between its call and its answer.",
	"porcupine-standard": "The operations on a message must be explained by one order, in which each happened at a " +
		"moment between its call and its answer.",
	"porcupine-metadata": "Creating, deleting, changing and reading a queue must be explained by one order, the " +
		"same for all clients.",
	"undecided-windows": "Porcupine must find an answer for nearly all windows of a history. A run that it cannot " +
		"judge has shown nothing.",
	"layers-disagree": "What the rules accept, porcupine must find an order for. If it finds none, the rules or " +
		"the model are wrong, or both.",
	"applied-result": "Each command that a replica applied must be answered as a queue in that state must answer.",
	"served-once":    "A partition that migrates is served by one raft group at a time.",
	"applied-answer": "What a client is told must be what a replica applied while the client waited.",
	"applied-alike": "All replicas must apply the same commands at the same place of their log, and " +
		"answer them alike.",
	"drains": "When the faults are over, every acknowledged message must be delivered and the queues " +
		"run empty, in time.",
	"sends-again": "When the faults are over, sends to every queue must succeed again, and those " +
		"of every producer.",
	"calm-log": "A program must not log an ERROR unless its disk gave it a reason. The troubles of " +
		"others are none.",
	"unexpected-exit":     "A program must not end itself unless its disk gave it a reason.",
	"metrics-true":        "The metrics of the hosts must say what clients have seen.",
	"valid-refused":       "A valid request must be carried out.",
	"status-true":         "The status must say so while clients fail or messages stand still, and not afterwards.",
	"command-repeats":     "A command that has succeeded must do so again, or say that its work is done.",
	"command-works":       "An operator's command must succeed in the end, and have its effect.",
	"deadlines-kept":      "Delays, timeouts, retention and keys must end on time, however long the hosts have slept.",
	"loss-bounded":        "Only what an operator has given up may be lost or come again.",
	"loss-overcome":       "After a permanent loss, the commands of the manual must make the cluster healthy again.",
	"sessions-trusted":    "Only a valid token or a trusted user gets a session, and gets it when nothing fails.",
	"memory-released":     "When all deadlines have passed, the hosts must not hold old messages.",
	"consumers-true":      "The consumers that the service shows must have done what clients did.",
	"views-true":          "Peeks, traces, the console and the metrics of queues must show what clients did.",
	"may-stop-true":       "The cluster must work without a host that it has allowed to stop.",
	"repair-works":        "A repair must make a new folder if each log entry is whole on one of the hosts.",
	"export-true":         "An export must have each message that was acknowledged and not deleted, as it was sent.",
	"past-true":           "What hosts remember of their queues must be what clients did.",
	"impossible-answer":   "An answer must be one that a correct service can give.",
	"one-leader-per-term": "The hosts that keep the same data must have at most one leader in a term.",
	"equal-state":         "All replicas must be in the same state at the same place of their log.",
	"hosts-ready":         "When the faults are over, each host must become ready again.",
	"duties-move":         "A frontend that cannot push must leave its queues to another frontend within a minute.",
	"majority-serves":     "Frontends that reach a healthy majority must serve within 10 seconds, and keep serving.",
	"leaders-settle": "A host that reaches the others and whose disk keeps up must lead, and leaders must not flap. " +
		"A tiebreaker must hand over as soon as another machine can lead.",
	"replicas-catch-up": "When the faults are over, each replica must catch up, also without load.",
	"level-rises":       "When all hosts have the later version, they must begin to use it.",
	"earlier-refused": "When the hosts use what only the later version knows, the earlier one must not " +
		"take part any more.",
	"old-folder-refused": "A backend with a data folder that another has replaced must not serve.",
	"stops-in-order":     "A process that is asked to stop must end in order and in time.",
	"journal-verifies":   "A journal on a disk that nothing was done to must be readable to its end.",
	"indexes-true":       "The indexes and counts of a host must be those that follow from its data.",
	"one-vip-holder":     "Two balancers that can see each other must not both hold the virtual IP.",
	"vip-held":           "Somebody must hold each virtual IP as long as a balancer is there.",
	"own-zone": "A balancer must send clients to a frontend of its own zone if that is well and " +
		"has little to do.",
	"drained-gets-nothing": "A frontend that has said that it is about to stop must get no new connections.",
	"replicas-placed": "When backend hosts have come and gone, each slot must have all its replicas in as many " +
		"zones as possible, and none may move. A removed host must have none. No automatic change may give a zone " +
		"a majority that it did not have.",
	"stopped-host-leads": "A backend host must lead no slot when an operator learns that it can be stopped.",
	"miscounted": "A bill must have everything that clients know to be done, and nothing that they " +
		"cannot have caused.",
	"backed-up-once": "After a restoration each message must be there once that was acknowledged before the " +
		"backup began and not deleted before it ended, and none that was deleted before.",
	"backup-remains": "Once scheduled backups have left a restorable backup in their destination, that backup or a " +
		"newer one must be restorable at every moment.",
	"backups-resume": "When the faults are over, the destination must get a new scheduled backup, and keep no more " +
		"backups than it should.",
	"backup-restorable": "The check of a restore must accept the newest scheduled backup.",
	"canary": "Nothing that a producer puts into a message may be readable behind a frontend " +
		"that seals messages, and a tiebreaker must not get the keyring.",
	"schedule-once": "A schedule must send one message for each time, and go on whatever happens to hosts.",
	"no-storm":      "Hosts must not answer faults with a storm of attempts.",

	"growth-ends":       "A single machine must grow to three, or go on alone if the new machines are lost early.",
	"metadata-replaced": "Lost metadata hosts must be replaced in time, and the other hosts must find the new hosts.",
	"founded-together":  "A host must not take part in the catalog before all founders have confirmed their keys.",
	"stolen-key":        "The key of a host must not authorize actions that are reserved for operators.",
	"used-token":        "A token must let only one host join.",
	"revoked-key":       "The cluster must refuse a host key soon after its revocation.",
	"queues-listed":     "When the faults are over, ListQueues must name each queue that no client has deleted.",

	"memory-bounded":    "No backlog may take a host far above its limit of memory.",
	"small-queues-work": "Small queues must accept and deliver messages beside any backlog.",
	"backlog-flows":     "A queue with a leader must accept and deliver bodies that do not fit into memory.",
	"caps-hold":         "A cap must refuse sends soon after it is reached, and only until messages are deleted.",
	"writes-bounded":    "Without faults and migrations, a host may write six times the bytes that enter its queues.",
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
	return "The rule " + rule + " was broken."
}
