package ledger

// promises is a set of the ledger's three demands.
type promises uint8

const (
	arrives promises = 1 << iota
	once
	inOrder
	everything = arrives | once | inOrder
)

// Allowances is a set of reasons to demand less of a message. Clients report events, and only the ledger decides which
// messages an allowance covers.
type Allowances uint32

// The allowances. The exported ones are the reasons for BeginChange.
const (
	retriedSend Allowances = 1 << iota
	lostReceive
	deadLetter
	latePush
	topicRepeat
	topicAtMostOnce
	redriven
	forwardRepeat
	Purged
	DeletedQueue
	Resubscribed
	changedFilter
	replayed
	slept
	afterBackup
	unsavedEdge
	restoredRetry
	restoredTopic
	restoredAtMostOnce
	damagedBackup
	acceptedLoss
	lostKeyring
	allowancesEnd
)

// allowance is a row of the table. An allowance that waives nothing replaces a demand with a weaker demand.
type allowance struct {
	bit    Allowances
	name   string
	waives promises
	// manual is the section that tells users of the exception, and quote has its words.
	manual, quote string
}

// allowances has all exceptions. The comment of a row says which messages it covers.
var allowances = []allowance{
	// One more copy for each send without an answer, unless the entry deduplicates.
	{retriedSend, "retried-send", 0, "docs/queues.md#delivery-guarantees",
		"each retry of a send can store another copy"},
	// As many messages of an at-most-once queue as receives without an answer can have taken.
	{lostReceive, "lost-receive", arrives, "docs/queues.md#delivery-guarantees",
		"a receive removes the message, even if the response is lost"},
	// A message that a way out may have failed to process. It is owed to the dead-letter queue instead.
	{deadLetter, "dead-letter", inOrder, "docs/dead-letter-queues.md#dead-letter-queues",
		"takes such messages after a number of failed attempts"},
	// A push that a later message has overtaken. The message is then owed to the dead-letter queue.
	{latePush, "late-push", 0, "docs/push.md#responses-and-retries",
		"A request that has timed out can still reach the server"},
	// A topic's message for a queue that does not deduplicate, if it was slow, met a fault or became a dead letter.
	{topicRepeat, "topic-repeat", once, "docs/topics.md#differences-from-aws",
		"or a delivery times out or its frontend stops, they can get it twice"},
	// A message that a topic gives to an at-most-once queue.
	{topicAtMostOnce, "topic-at-most-once", arrives, "docs/topics.md#failed-deliveries",
		"an `atMostOnce` queue that may have got them"},
	// A message whose subscription gets its dead letters back. It can fail again, and only an envelope keeps its ID.
	{redriven, "redriven", once, "docs/topics.md#with-a-dead-letter-queue",
		"sends the dead letters to it"},
	// A message for a remote standard queue, if an answer was lost or the message has met a fault.
	{forwardRepeat, "forward-repeat", once, "docs/push.md#forward-to-a-remote-queue",
		"If the response is lost, chasqui sends the message again"},
	// A message that was sent before the end of a purge.
	{Purged, "purged", everything, "docs/sqs-behaviour.md#other-queue-actions",
		"deletes visible, delayed and in-flight messages, and forgets deduplication IDs"},
	// A message in a deleted queue, or on its way there without a dead-letter queue.
	{DeletedQueue, "deleted-queue", everything, "docs/topics.md#a-deleted-subscriber",
		"A standard topic counts its messages as lost"},
	// A message that is older than the present subscription.
	{Resubscribed, "resubscribed", everything, "DESIGN.md#guarantees",
		"each subscription that existed before the message"},
	// A message that was sent before the end of a change, if the old and the new filter disagree about it.
	{changedFilter, "changed-filter", everything, "docs/topics.md#filters",
		"the old or the new filter decides"},
	// A dead letter of a consumer group that has gone back since the send.
	{replayed, "replayed", once, "docs/logs.md#replay-messages",
		"Purge the group's dead-letter queue too"},
	// A message that a topic, a source or its producer may repeat after a sleep.
	{slept, "slept", once, "DESIGN.md#guarantees",
		"a send that is repeated within 5 minutes stores nothing new"},
	// A message that the cluster has stored after the start of the restored backup.
	{afterBackup, "after-backup", arrives | inOrder, "docs/backup.md#make-a-backup",
		"every message that was acknowledged before the backup began"},
	// A message on an edge that was made or changed after the start of the restored backup.
	{unsavedEdge, "unsaved-edge", everything, "docs/backup.md#make-a-backup",
		"The backup contains all queues, topics, subscriptions"},
	// A message that returns to its source after a restore, and that its producer has also sent here.
	{restoredRetry, "restored-retry", everything, "docs/backup.md#restore-a-backup",
		"a restored queue does not recognise retries of earlier sends"},
	// A message that a subscription may have had during the restored backup.
	{restoredTopic, "restored-topic", once, "docs/backup.md#what-changes-after-a-restore",
		"A message that a subscription had delivered and not yet deleted is delivered again"},
	// A message that was sent to an at-most-once queue before a restore.
	{restoredAtMostOnce, "restored-at-most-once", arrives, "docs/backup.md#what-changes-after-a-restore",
		"Only schedules and messages that are not due yet are restored"},
	// A message of a topic that was sent before the end of a restore with a damaged file.
	{damagedBackup, "damaged-backup", once, "docs/backup.md#if-a-restore-fails",
		"What a subscription was delivering during the backup can come twice"},
	// A message that was sent before the end of a restore whose queues have opened without a file.
	{acceptedLoss, "accepted-loss", once | inOrder, "docs/backup.md#if-a-restore-fails",
		"A good copy can still add the rest later, out of order"},
	// A message that was sent before the loss of the keyring.
	{lostKeyring, "lost-keyring", everything, "docs/security/encryption.md#if-the-keyring-is-lost",
		"are lost, unless a [key service]"},
}

// waiving returns the allowances of the set that waive a promise.
func (set Allowances) waiving(p promises) (found Allowances) {
	if set == 0 {
		return 0
	}
	for _, a := range allowances {
		if a.waives&p != 0 {
			found |= set & a.bit
		}
	}
	return found
}
