// Package linearizability checks a recorded test run against the guarantees of a message queue.
//
// Its input is a history: every operation of every client, with the times of its invocation and its response, and its
// result ([Operation]). Record one with a [Recorder], or write the lines that [ReadJSONL] reads. Describe in [Options]
// what the history does not show, call [Judge], and look at [Verdict.OK] and [Verdict.Undecided]. [Picture] draws a
// part of the history that is not linearizable. The package imports nothing from chasqui, so the same checker serves
// the simulator and a cluster of real machines.
//
// There are three independent checkers:
//
//   - The rules each check one guarantee over the whole history, in O(n log n) time for n operations.
//   - The porcupine library searches for a linearization of each window, a small part of the history.
//   - The audit also reads the Raft logs, and replays them on a naive model of the queue.
//
// # The guarantees
//
//   - At most once: a message is in flight for one consumer at a time, and is not delivered after its delete was
//     acknowledged. SQS guarantees this only for FIFO queues, and chasqui also for standard queues
//     (Options.StrictStandard).
//   - At least once: an acknowledged message is delivered again and again, until it is deleted, its retention ends, or
//     its queue is purged or deleted. This holds for both kinds of queues.
//   - Exactly once: in a FIFO queue, all sends with one deduplication ID within five minutes store one message, and
//     only the consumer that currently holds a message can delete it. So a message is processed once, unless a consumer
//     exceeds the visibility timeout, and then its delete is rejected. A standard queue can have this guarantee too
//     (DeliveredExactlyOnce), and is then checked by the same rules.
//   - FIFO: the messages of one group are delivered in the order in which they were sent, as their sequence numbers
//     show. None is delivered while an earlier one of its group is still in the queue. There is no order between
//     groups, or in standard queues.
//
// The table shows which guarantee forbids each anomaly, and which rule and which porcupine model detect it:
//
//	anomaly                                     forbidden by    rule                      porcupine
//	an acknowledged message is never delivered  at least once   lost                      -
//	a message reappears after its delete        at most once    deleted-returns(-fifo)    standard, fifo
//	two consumers hold a message at once        at most once    (fifo-)hold-overlap       standard, fifo
//	a purged message reappears                  at most once    purged-returns            standard, fifo
//	a message was never sent, or has changed    all             invented, corrupted       standard, fifo (never sent)
//	one send stores two messages                exactly once    duplicate-send(-fifo)     standard, fifo
//	one deduplication ID stores two messages    exactly once    dedup                     standard, fifo
//	an ID is remembered for too long            exactly once    dedup                     standard, fifo
//	an outdated receipt handle deletes          exactly once    expired-handle-deletes    standard, fifo
//	a group is delivered out of order           FIFO            fifo-order                fifo
//	sequence numbers contradict the sends       FIFO            sequence-order            fifo
//	a message is delivered during its delay     both kinds      delay                     standard, fifo
//	a receive count is wrong                    both kinds      receive-count             standard, fifo (decreases)
//	a message is dead-lettered wrongly          both kinds      dead-letter               standard, fifo
//	a dead letter has changed                   both kinds      moved-altered             -
//	a move duplicates a message                 both kinds      moved-twice, dead-letter  standard, fifo
//	a move reorders a group                     FIFO            moved-order               -
//	a move task is too fast, lost or restarts   both kinds      move-rate, move-task      -
//	an at-most-once queue delivers twice        its setting     at-most-once              standard, fifo
//	a retry delay is cut short                  its setting     (fifo-)hold-overlap       standard, fifo
//	a long poll misses a message                both kinds      empty-long-poll           -
//	a paused queue delivers                     both kinds      paused-delivers           standard, fifo
//	stale attributes, two queues of one name    metadata        -                         metadata
//	a deleted queue serves requests             metadata        deleted-serves            metadata (attributes)
//	a restored queue is reported as missing     metadata        restored-missing          metadata (attributes)
//	a restored queue has lost state             all             the usual ones            the usual ones
//
// # What a history proves
//
// A client knows only when it sent a request and when it got the response. So the rules use only what is certain:
//
//   - An operation that succeeded at its first try took effect between its Call and its Return. It is called definite.
//   - An operation that got no response, or was retried (Tries), has an indeterminate result. One of its requests may
//     still be in the network, so it may take effect at any time after its Call, or never.
//   - An operation that was rejected (Failed) at its first try has no effect.
//
// Deadlines for visibility, delay, deduplication and retention run on the service's clocks. Those differ from the
// recorder's clock by at most Options.ClockBound, so a measured interval differs by at most twice that. The service's
// timestamps add one millisecond of rounding. The sum is called the slack, and every comparison grants it to the
// service. A reported violation is therefore certain. A history that is merely suspicious passes.
//
// # Terms in the code
//
// A message is one MessageID in one queue. If move tasks can bring it back to a queue (Queue.MovesTo), each stay there
// counts as a separate message. The acks of a message are the sends that were acknowledged with its ID, and its
// creators are the sends that may have stored it, between the times storedFrom and storedBy. A receipt is one delivery
// of a message. A hold is a period in which a delay or a visibility timeout hides it.
//
// The constant forever is later than every moment of a run, and stands for "never" or "no bound". The sources of a
// queue are the queues whose dead-letter queue it is, while an external source is a queue at another service from which
// it imports messages. A queue's clears are its purges and deletions. A leaderless queue is replicated without Raft,
// and has weaker guarantees during faults.
//
// # Rules for every queue
//
//   - lost: with Options.Drained, a message that was acknowledged or received has also been deleted, unless a purge,
//     the deletion of its queue, or its retention may have removed it. A delete with an unknown outcome counts.
//   - invented: a received message was sent before, by a send that was not rejected, to this queue or to one from which
//     messages move here.
//   - corrupted: a received message has the body, group and SentTimestamp that belong to its MessageID, and a correct
//     digest.
//   - response: a response has all required fields, no more messages than requested, and no message twice.
//   - handle-reuse: a receipt handle is returned only once, except to retries with the same receive attempt ID. Such a
//     retry gets the same handles as long as the messages are in flight.
//   - message-id: two messages never share a MessageID.
//   - purged-returns: a message that was acknowledged before a purge, or before the deletion of its queue, is not
//     received after that operation has returned.
//   - delay: a message is not received before its delay has ended.
//   - receive-count: the receive count of a message rises with every receive. It skips a number only if a receive can
//     have taken the message unseen: one with an unknown outcome, or one that outlasted its own visibility timeout
//     during a failover. The first number may also be skipped after a leader with a reservation has failed
//     (Options.Forfeits).
//   - dead-letter: a message is delivered at most as often as its queue's redrive policy allows. It appears in the
//     dead-letter queue only after that many receives, and then no longer in its source queue. An imported dead letter
//     (Queue.FetchesDeadLetters) had its receives at another service, and never was in the source queue.
//   - moved-altered: a dead letter names its source queue, and has the ID, body, group and SentTimestamp that it had
//     there. No other message names a source queue.
//   - moved-twice: a move does not duplicate a message. No two receives in the new queue have the same count, no queue
//     delivers the message after a valid delete, and it has left a queue before a move task brings it back.
//   - moved-order: the dead letters of one group keep the order that they had in their source queue.
//   - move-rate: move tasks do not exceed their rate limits.
//   - move-task: a started task is listed, its count of moved messages never decreases, and it does not run again after
//     it has ended.
//   - at-most-once: a queue with at-most-once delivery delivers no message twice. For such a queue, the rule lost only
//     requires that no more messages are missing than receives with unknown results can have taken.
//   - empty-long-poll: in a queue with one partition, a long poll does not return empty if a message was certainly
//     visible during the last second of its wait. A poll that returns early must not miss a message that was visible
//     the whole time.
//   - paused-delivers: a queue delivers nothing from the acknowledgement of a pause until a client asks to end it. Long
//     polls are not checked in queues that are ever paused.
//   - deleted-serves: no request to a queue succeeds from the acknowledgement of its deletion until a client asks to
//     create or restore it.
//   - restored-missing: no client is told that a queue does not exist from the acknowledgement of its creation or
//     restoration until a client asks to delete it.
//
// The last three need Options.StrictMetadata, because SQS allows itself a minute for such changes.
//
// If the deletions of a queue are undone (Queue.Restored), all other rules and the models ignore them. The queue must
// keep its messages, receipt handles, visibility timeouts, deduplication IDs and order, as if it had only been
// unavailable for a while.
//
// # Rules for standard queues
//
// SQS guarantees only at-least-once delivery: a message may be delivered again, a retried send may store it twice, and
// order is best effort. chasqui guarantees more, because a Raft log has every receive, or a reservation for it.
// Options.StrictStandard enables these rules:
//
//   - duplicate-send: one request stores one message. Only a retry of the request can store another.
//   - hold-overlap: a message in flight is not delivered again before its visibility timeout ends.
//   - deleted-returns: an acknowledged delete is final.
//
// A leaderless queue (Queue.Leaderless) guarantees the last two only for messages that were sent after the last fault.
//
// # Rules for FIFO queues
//
//   - duplicate-send-fifo: a send stores at most one message, even if it is retried. Retries within 5 minutes of the
//     first accepted request get the same MessageID and sequence number, even after the message was deleted.
//   - dedup: the same holds for different sends with the same deduplication ID, within the queue or the group, as the
//     queue is configured. After the 5 minutes, or after a purge, a send stores a new message.
//   - sequence: a message has one sequence number of up to 20 digits, which no other message of its group has.
//   - sequence-order: within a group, a send that returned before another was called has the lower number, and the
//     entries of a batch have ascending numbers. So sequence numbers agree with the order that clients can observe.
//   - fifo-order: a receive delivers a group's messages in order of their numbers. It never delivers a message while an
//     earlier one of the group is in the queue, visible or not, unless that one precedes it in the same response.
//   - fifo-hold-overlap: as hold-overlap.
//   - deleted-returns-fifo: as deleted-returns.
//   - expired-handle-deletes: a delete is rejected if its handle's visibility timeout has ended, or the message was
//     delivered again (fencing). Deleting a message that is already gone may succeed.
//
// One more rule, malformed-history, checks the recording itself. If a history contradicts itself, no other rule runs.
//
// # Linearizability
//
// Porcupine checks all guarantees at once. In each window it searches for an order of the operations, each at a moment
// between its Call and its Return, that a sequential model of the queue allows. That finds errors which fall between
// the rules, and reveals a rule that has stopped working.
//
//   - porcupine-fifo: the messages of one group are linearizable, with their sends, deduplication, receives, deletes,
//     visibility changes, purges, pauses and moves (model_message.go).
//   - porcupine-standard: the same for one message of a standard queue, with Options.StrictStandard. With exactly-once
//     delivery it needs no option, and the messages with one deduplication ID share a window.
//   - porcupine-metadata: with Options.StrictMetadata, the existence and the attributes of a queue are linearizable
//     registers (model_register.go). A restored queue has the attributes that it had when it was deleted.
//   - undecided-windows: a search is limited to a number of steps, not a time, so that the verdict is reproducible. A
//     window in which it hits the limit is undecided. More than two plus 5 % of the windows are a violation.
//   - layers-disagree: porcupine finds no linearization in a queue in which no rule finds a violation. Either the rules
//     have a gap, or the model is wrong.
//
// # The model of messages
//
// The state of the model has the status of each message: not stored yet, in the queue, or gone, with its latest hold
// and its latest receipt handle. Each operation is a step, which the model allows or rejects. An operation with an
// unknown outcome is an optional step, which may take effect at any time after its Call, or never.
//
// Much happens in a queue without a request: timeouts end, and messages move. If each such event were a step, porcupine
// would try it in every position. So the model is lazy, and an event happens inside the first step that needs it.
//
// Time is lazy too. The state has a clock, which shows the earliest moment at which the latest step can have taken
// effect. A hold ends at some moment of a period that the slack widens. A receive of a hidden message advances the
// clock to the start of that period, and is rejected if its own Return is earlier. A delete that needs a valid handle
// is rejected if the clock is past the end of the period. Deduplication intervals work in the same way.
//
// The features of a queue add these conditions:
//
//   - Retry delay: a hold lasts at least for the delay that belongs to the message's receive count.
//   - Pause: pausing and resuming are steps, and no receive is allowed between them (with Options.StrictMetadata).
//   - At most once: a receive also removes the message. A receive whose response was lost may have removed it unseen.
//   - Exactly once: a standard queue deduplicates sends and rejects outdated handles, as a FIFO queue does.
//   - Retention: a message may vanish once its retention can have ended.
//   - Dead letters and redrives: each stay of a message in a queue is a message of its own. It can arrive once it has
//     been sent to a queue upstream, and for a redrive once a move task has been started. It can leave while it is
//     visible, if it has used up its receives or a task has been started. Its receive count must not exceed the limit.
//
// A window has the messages of one queue only. The link between queues is a step that proves a move: the first receive
// of a later stay. By the Return of that receive, the message must have left this queue by a move, and not by a delete.
// For example, with MaxReceives 1 and a visibility timeout of 30 s:
//
//	time  operation                  step in the window of the source queue
//	0 s   send to the source         stores the message
//	1 s   receive from the source    hides it until 31 s; it has now used up its receives
//	40 s  receive of a dead letter   lets it leave at 31 s; at 20 s this step would be rejected
//
// A deleted FIFO queue that is created again restarts its sequence numbers. A DeleteQueue without a response may take
// effect at any time, so a group is divided where its numbers start again, provided that a deletion can explain that.
//
// For a message that was in a leaderless queue during a fault, the model only requires that it was sent before it was
// received.
//
// # What porcupine has checked
//
// [Verdict.OperationsWithEffect] counts the successful operations that changed a queue or its messages. Empty receives,
// rejected requests and requests without a response agree with almost every state, and do not count. Nor do requests
// about move tasks. Operations on the messages of leaderless queues are counted apart. [Verdict.PorcupineOperations]
// counts those that porcupine has checked, which excludes the operations on these messages:
//
//   - The messages of an undecided window.
//   - The messages of a window that is cut into pieces, because it has more than 4,096 of them or is large and
//     undecided. The pieces are still searched, but a violation can lie between them.
//   - A FIFO message whose group, sequence number or incarnation of the queue is not certain.
//   - The messages of a queue whose dead-letter queue Options.Queues does not name.
//   - The messages of a standard queue to which they can return, if the receives did not ask for their SentTimestamp.
//
// The rules cover these too. They also check what the model cannot: that nothing is lost, what a message contains, the
// order of a group across a move, and the progress of move tasks.
//
// # Audit
//
// The rules and porcupine need only the history. [Audit] also needs the log entries that the replicas applied, which
// the simulator records, and which real backends log with --apply-log. It finds a wrong result at the command that
// produced it, whether or not a client could have noticed.
//
//   - applied-result: a naive model of the queue replays all commands in log order, and must agree with every result.
//     Where SQS leaves a choice, such as the number of messages in a response, every choice is allowed. Messages of a
//     standard queue that have no group must be delivered in the order in which they began to wait. Moves are followed
//     through the logs of both queues: a dead letter has had all its receives, is transferred unchanged and stored
//     once, and is removed from its source only after that.
//   - applied-answer: every send, receive and delete that succeeded for a client matches a command that was applied
//     between its Call and its Return. For a message's first receive, a reservation that was valid meanwhile will do.
//   - served-once: while a partition migrates between Raft groups, only one of them serves it at a time.
//
// # Reading order
//
// The first word of a file's name says which part it belongs to:
//
//   - history: history.go defines a history. The others record, write and read one.
//   - check.go has the options and the verdict, and runs the rules. judge.go adds porcupine.
//   - index: index.go groups a history by queue and message for the rules. index_stays.go follows messages between
//     queues. index_lifetime.go and index_visibility.go bound when a message existed and when it was hidden.
//   - rule: one file for each group of rules.
//   - model: model_window.go runs porcupine on a window, and model_coverage.go counts what it has checked.
//     model_message.go is the model of messages, with model_messagestate.go and model_messagemoves.go. Its input is
//     prepared in three stages. model_messagequeues.go, model_messagetracks.go and model_messagestays.go collect the
//     facts about each message. model_messagegroups.go chooses the messages of each window. model_messagewindows.go,
//     model_messagesteps.go and model_messageholds.go build the window. model_register.go is the model of metadata, and
//     model_registerwindows.go builds its windows.
//   - audit: audit.go runs the audit. audit_applied.go and audit_reading.go define and parse the logged commands.
//     audit_naive.go is the core of the naive model, and the other files add its features, such as
//     audit_reservations.go.
//
// trail.go checks the service's audit trail, and usage.go its bill. visits.go matches operations with log entries.
package linearizability
