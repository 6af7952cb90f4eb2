package linearizability

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Hand-written histories for porcupine alone. Each case is a common beginning and one ending. Times are milliseconds.

// ending is the last part of a history, and whether the history is then linearizable.
type ending struct {
	name       string
	want       decision
	operations []Operation
}

func allowed(name string, operations ...Operation) ending   { return ending{name, legal, operations} }
func forbidden(name string, operations ...Operation) ending { return ending{name, illegal, operations} }

// runEndings also requires that porcupine has checked every operation with an effect.
func runEndings(t *testing.T, queues map[string]Queue, beginning []Operation, endings ...ending) {
	t.Helper()
	for _, e := range endings {
		t.Run(e.name, func(t *testing.T) {
			options := Options{StrictStandard: true, StrictMetadata: true, Queues: queues}
			verdict := modelsAlone(numbered(beginning, e.operations), options)
			rejected := verdict.Found[PorcupineStandard]+verdict.Found[PorcupineFIFO] > 0
			require.Equal(t, e.want == illegal, rejected, "%v", verdict.Violations)
			require.Equal(t, verdict.OperationsWithEffect, verdict.PorcupineOperations)
		})
	}
}

// lostReceive is a receive without a response.
func lostReceive(queue string, call int64) Operation {
	return with(receive(queue, call, call+1), unanswered)
}

// sentAt gives a delivery a SentTimestamp, and a receipt handle that no other stay has.
func sentAt(sentMs int64, m Message) Message {
	m.SentMs = sentMs
	if sentMs > 1 {
		m.Handle += " after a redrive"
	}
	return m
}

func TestModelOfDeadLetters(t *testing.T) {
	queues := map[string]Queue{plain: {DeadLetter: "dead", MaxReceives: 2}}
	beginning := []Operation{send(plain, 0, 5, "a", ""), receive(plain, 10, 20, got("a", 1, ""))}
	last := receive(plain, 40_000, 40_010, got("a", 2, ""))
	deadLetter := func(at int64, count int) Operation { return receive("dead", at, at+10, dead("a", count, "")) }
	runEndings(t, queues, beginning,
		allowed("after the last receive", last, deadLetter(80_000, 3)),
		forbidden("while it is in flight", last, deadLetter(60_000, 3)),
		forbidden("before the last receive", deadLetter(80_000, 3)),
		allowed("after a receive that nobody saw", lostReceive(plain, 40_000), deadLetter(80_000, 3)),
		forbidden("with a count that shows no such receive", lostReceive(plain, 40_000), deadLetter(80_000, 2)),
		forbidden("before that receive", deadLetter(80_000, 3), lostReceive(plain, 90_000)),
		forbidden("one receive too many", last, receive(plain, 80_000, 80_010, got("a", 3, ""))),
		forbidden("after a delete", last, remove(plain, 50_000, 50_010, "a", 2), deadLetter(80_000, 3)),
		allowed("before a late delete", last, remove(plain, 75_000, 75_010, "a", 2), deadLetter(80_000, 3)),
		forbidden("after a purge", last, operation(PurgeQueue, plain, 50_000, 50_010, nil), deadLetter(80_000, 3)),
		allowed("before a purge", last, operation(PurgeQueue, plain, 75_000, 75_010, nil), deadLetter(80_000, 3)),
		forbidden("never sent", receive("dead", 80_000, 80_010, dead("b", 3, ""))),
	)
}

func TestADeadLetterUnblocksItsGroup(t *testing.T) {
	beginning := []Operation{
		send(fifo, 0, 5, "a", "1"), send(fifo, 6, 9, "b", "2"), receive(fifo, 10, 20, got("a", 1, "1")),
	}
	next := func(at int64) Operation { return receive(fifo, at, at+10, got("b", 1, "2")) }
	runEndings(t, map[string]Queue{fifo: {DeadLetter: "dead.fifo", MaxReceives: 1}}, beginning,
		allowed("after its last timeout", next(40_000)),
		forbidden("during its last timeout", next(20_000)),
	)
	runEndings(t, map[string]Queue{fifo: {DeadLetter: "dead.fifo", MaxReceives: 2}}, beginning,
		forbidden("with a receive left", next(40_000)),
	)
}

func TestModelOfRedrives(t *testing.T) {
	queues := map[string]Queue{plain: {DeadLetter: "dead", MaxReceives: 1}, "dead": {MovesTo: []string{plain}}}
	beginning := []Operation{
		send(plain, 0, 5, "a", ""), receive(plain, 10, 20, sentAt(1, got("a", 1, ""))),
		receive("dead", 40_000, 40_010, sentAt(1, dead("a", 2, ""))), operation(ListMoveTasks, "dead", 41_000, 41_010, nil),
	}
	task := func(at int64) Operation { return operation(StartMoveTask, "dead", at, at+10, nil) }
	back := func(call, returned int64) Operation {
		return receive(plain, call, returned, sentAt(returned, got("a", 1, "")))
	}
	runEndings(t, queues, beginning,
		allowed("by a task", task(45_000), back(80_000, 80_010)),
		forbidden("without a task", back(80_000, 80_010)),
		forbidden("before the task", back(80_000, 80_010), task(90_000)),
		forbidden("while it is in flight", task(45_000), back(50_000, 50_010)),
		forbidden("while it is in flight, to an early long poll", task(45_000), back(35_000, 50_010)),
		forbidden("after a delete", remove("dead", 42_000, 42_010, "a", 2), task(45_000), back(80_000, 80_010)),
		forbidden("and stays", task(45_000), back(80_000, 80_010),
			receive("dead", 90_000, 90_010, sentAt(1, dead("a", 3, "")))),
	)
	// No client saw the first stay, and the purge came while the message was in the dead-letter queue.
	runEndings(t, queues, beginning[:1],
		allowed("after a purge of its queue", lostReceive(plain, 10), operation(PurgeQueue, plain, 40_000, 40_010, nil),
			task(45_000), back(80_000, 80_010)),
	)
}

func TestModelOfRetryDelays(t *testing.T) {
	queues := map[string]Queue{plain: {RetryDelay: 40 * time.Second, MaximumRetryDelay: 100 * time.Second}}
	beginning := []Operation{send(plain, 0, 5, "a", ""), receive(plain, 10, 20, got("a", 1, ""))}
	retry := func(at int64, count int) Operation { return receive(plain, at, at+10, got("a", count, "")) }
	runEndings(t, queues, beginning,
		forbidden("after the visibility timeout", retry(35_000, 2)),
		allowed("after the delay", retry(41_000, 2)),
		forbidden("at once after a release", change(plain, 30, 40, "a", 1, 0), retry(1000, 2)),
		forbidden("without doubling", retry(41_000, 2), retry(120_000, 3)),
		allowed("doubled up to the limit", retry(41_000, 2), retry(122_000, 3), retry(223_000, 4)),
	)
}

func TestModelOfPauses(t *testing.T) {
	set := func(at int64, paused string, edits ...edit) Operation {
		op := operation(SetAttributes, plain, at, at+10, edits)
		op.Attributes = map[string]string{pausedAttribute: paused}
		return op
	}
	delivery := func(at int64) Operation { return receive(plain, at, at+10, got("a", 1, "")) }
	runEndings(t, nil, []Operation{send(plain, 0, 5, "a", ""), set(100, "true")},
		allowed("while the pause begins", delivery(105)),
		forbidden("during the pause", delivery(200), set(300, "false")),
		allowed("after the pause", set(300, "false"), delivery(400)),
		allowed("after a resume without a response", set(300, "false", unanswered), delivery(400)),
		forbidden("during the next pause", set(300, "false"), set(400, "true"), delivery(500)),
		allowed("after a late resume", set(300, "false", unanswered), set(400, "true"), delivery(500)),
	)
}

func TestModelOfAtMostOnce(t *testing.T) {
	queues := map[string]Queue{fifo: {Delivery: DeliveredAtMostOnce}}
	first := receive(fifo, 10, 20, got("a", 1, "1"))
	next := receive(fifo, 100, 110, got("b", 1, "2"))
	runEndings(t, queues, []Operation{send(fifo, 0, 5, "a", "1"), send(fifo, 6, 9, "b", "2")},
		allowed("the next message needs no delete", first, next),
		forbidden("a second delivery", first, receive(fifo, 40_000, 40_010, got("a", 2, "1"))),
		forbidden("a message is skipped", next),
		allowed("a receive without a response took it", lostReceive(fifo, 10), next),
	)
}

func TestModelOfExactlyOnce(t *testing.T) {
	queues := map[string]Queue{plain: {Delivery: DeliveredExactlyOnce}}
	beginning := []Operation{send(plain, 0, 5, "a", "", deduplicated("d")), receive(plain, 10, 20, got("a", 1, ""))}
	runEndings(t, queues, beginning,
		allowed("a duplicate is recognised", send(plain, 30, 35, "b", "", deduplicated("d"), answered("ma", ""))),
		forbidden("a duplicate is stored", send(plain, 30, 35, "b", "", deduplicated("d"))),
		allowed("the ID is free again", send(plain, 301_000, 301_005, "b", "", deduplicated("d"))),
		allowed("a delete in time", remove(plain, 29_000, 29_010, "a", 1)),
		forbidden("a late delete", remove(plain, 31_000, 31_010, "a", 1)),
	)
}

func TestModelOfRetention(t *testing.T) {
	next := func(at int64) Operation { return receive(fifo, at, at+10, got("b", 1, "2")) }
	beginning := []Operation{send(fifo, 0, 5, "a", "1"), send(fifo, 30_000, 30_005, "b", "2")}
	runEndings(t, map[string]Queue{fifo: {Retention: time.Minute}}, beginning,
		forbidden("skipped before it expires", next(59_000)),
		allowed("skipped after it expires", next(61_000)),
	)
}

// The messages of one receive have one deadline, wherever the clocks put it.
func TestTheHoldsOfAReceiveEndTogether(t *testing.T) {
	beginning := []Operation{
		send(fifo, 0, 1, "a", "1"), send(fifo, 2, 3, "b", "2"),
		receive(fifo, 10, 5000, got("a", 1, "1"), got("b", 1, "2")),
	}
	runEndings(t, nil, beginning,
		allowed("deleted first", remove(fifo, 31_000, 31_010, "b", 1), receive(fifo, 32_000, 32_010, got("a", 2, "1"))),
		forbidden("deleted later", receive(fifo, 31_000, 31_010, got("a", 2, "1")), remove(fifo, 32_000, 32_010, "b", 1)),
	)
}

// An optional step that never happened waits for the removal of its message, so the window needs that purge.
func TestALostRequestBeforeAPurge(t *testing.T) {
	beginning := []Operation{
		send(fifo, 0, 5, "a", "1"), receive(fifo, 10, 20, got("a", 1, "1")),
		operation(PurgeQueue, fifo, 50_000, 50_010, nil),
	}
	runEndings(t, nil, beginning,
		allowed("a delete that came too late", remove(fifo, 40_000, 40_010, "a", 1, unanswered)),
	)
}

func TestModelAfterADeletionWithoutAResponse(t *testing.T) {
	beginning := []Operation{
		send(fifo, 0, 5, "a", "7"), receive(fifo, 10, 20, got("a", 1, "7")),
		operation(DeleteQueue, fifo, 100, 110, []edit{unanswered}),
	}
	sends := func(first, second string) []Operation {
		return append([]Operation{send(fifo, 200, 205, "b", first), send(fifo, 210, 215, "c", second)}, beginning...)
	}
	runEndings(t, nil, sends("8", "9"),
		allowed("the queue stays", remove(fifo, 220, 230, "a", 1), receive(fifo, 300, 310, got("b", 1, "8"))),
		forbidden("the queue stays, and a message overtakes", receive(fifo, 300, 310, got("c", 1, "9")),
			receive(fifo, 400, 410, got("b", 1, "8"))),
	)
	runEndings(t, nil, sends("1", "2"),
		allowed("the numbers start again", receive(fifo, 300, 310, got("b", 1, "1"))),
		forbidden("the numbers start again, and a message overtakes", receive(fifo, 300, 310, got("c", 1, "2")),
			receive(fifo, 400, 410, got("b", 1, "1"))),
		forbidden("the numbers start again, but the old queue still delivers",
			receive(fifo, 40_000, 40_010, got("a", 2, "7"))),
	)
}

// The deletion may happen anywhere while the backlog grows, but each such order fails only much later.
func TestALongGroupIsDecidedAfterADeletionWithoutAResponse(t *testing.T) {
	const messages = 1000
	h := []Operation{operation(DeleteQueue, fifo, 0, 1, []edit{unanswered})}
	for i := range int64(messages) {
		number := strconv.FormatInt(i+1, 10)
		received := 100_000 + 10*i
		h = append(h, send(fifo, 10*i, 10*i+5, number, number), receive(fifo, received, received+1, got(number, 1, number)),
			remove(fifo, received+2, received+3, number, 1))
	}
	runEndings(t, nil, h, allowed("the deletion never happens"))
}

func TestWhatCountsAsChecked(t *testing.T) {
	h := numbered([]Operation{
		send(plain, 0, 5, "a", ""), receive(plain, 10, 20, got("a", 1, "")), remove(plain, 30, 40, "a", 1),
		// These have no effect.
		receive(plain, 50, 60), send(plain, 50, 60, "b", "", unknown), send(plain, 50, 60, "c", "", refused),
		// The second message has no sequence number. So its send is not checked, and neither is the receive.
		send(fifo, 0, 5, "d", "1"), send(fifo, 6, 9, "e", ""), receive(fifo, 10, 20, got("d", 1, "1"), got("e", 1, "")),
		// These count apart, also in the dead-letter queue.
		send("leaderless", 0, 5, "f", ""), receive("leaderless", 10, 20, got("f", 1, "")),
		receive("dead", 40_000, 40_010, got("f", 2, "")),
	})
	options := Options{StrictStandard: true, Queues: map[string]Queue{
		"leaderless": {Leaderless: true, DeadLetter: "dead", MaxReceives: 1},
	}}
	verdict := Judge(h, options)
	require.Equal(t, 6, verdict.OperationsWithEffect)
	require.Equal(t, 4, verdict.PorcupineOperations)
	require.Equal(t, 3, verdict.LeaderlessOperations)

	verdict = weakJudge(func(w *window) {
		if w.title == "message ma of plain" {
			w.specification = undecidable{}
		}
	})(h, options)
	require.Equal(t, 1, verdict.PorcupineOperations, "an undecided window checks nothing")
}
