package workloads

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
)

// The rules of the workload "replays".
const (
	// ruleKept: a queue that keeps deleted messages has each of them once, until it is replayed.
	ruleKept = "kept-once"
	// ruleReplayed: a replayed message returns once, and in the order of its FIFO group, even if the take is repeated.
	ruleReplayed = "replayed-once"
)

const replaysName = "replays"

// replays uses a queue that keeps its deleted messages. While hosts fail, it consumes and removes messages, and replays
// some of them. It has the requests of the workload "takes", for a queue of its own.
type replays struct {
	*takes
	// waiting are the messages that must be in the queue, in order. kept are those that must be among the deleted ones.
	waiting, kept []*takenMessage
	// replayed are the messages that have been replayed. They are not replayed again.
	replayed map[string]bool
	// erased is true once the queue has reported that it has erased kept messages for lack of space.
	erased bool
}

func (named) Replays(b harness.Base) harness.Workload {
	w := &replays{takes: &takes{Base: b, random: b.World.Stream(replaysName)}, replayed: map[string]bool{}}
	w.from = cluster.TakesPrefix + "kept" + []string{"", ".fifo"}[w.random.IntN(2)]
	return w
}

// Start works in rounds for as long as hosts fail.
func (w *replays) Start() {
	w.working = true
	w.Go(ruleKept, replaysName, func() {
		defer func() { w.working = false }()
		w.createQueue(w.from, map[string]string{"ChasquiKeepDeleted": "86400"})
		w.trackOrder(w.from)
		for first := true; first || !w.Healed; first = false {
			sentBefore := len(w.messages)
			w.sendRound()
			for _, m := range w.messages[sentBefore:] {
				w.enter(m)
			}
			w.Operator.Sleep(time.Second) // the backlog may go to disk
			w.consumeBatch()
			w.removeSome()
			w.replay(w.scanKept())
			w.checkWaiting()
		}
	})
}

// enter notes that a message has been sent or replayed.
func (w *replays) enter(m *takenMessage) {
	w.waiting = append(w.waiting, m)
	w.order.Entered = append(w.order.Entered, m.id)
}

// noteDelete moves a message from waiting to kept. It ignores one whose send was not acknowledged.
func (w *replays) noteDelete(id string) {
	if at := slices.IndexFunc(w.waiting, func(m *takenMessage) bool { return m.id == id }); at >= 0 {
		w.kept = append(w.kept, w.waiting[at])
		w.waiting = slices.Delete(w.waiting, at, at+1)
	}
}

// consumeBatch receives messages, and deletes them last first. It repeats each delete until it knows the outcome.
func (w *replays) consumeBatch() {
	var response struct{ Messages []receipt }
	request := map[string]any{"MaxNumberOfMessages": 1 + w.random.IntN(10), "VisibilityTimeout": 5}
	if w.call("ReceiveMessage", w.from, request, &response) != nil {
		return
	}
	for _, r := range slices.Backward(response.Messages) {
		for isKnown := false; !isKnown; {
			var deleted struct {
				Successful []struct{}
				Failed     []struct{ SenderFault bool }
			}
			entries := []map[string]string{{"Id": "only", "ReceiptHandle": r.ReceiptHandle}}
			err := w.call("DeleteMessageBatch", w.from, map[string]any{"Entries": entries}, &deleted)
			isKnown = err == nil && (len(deleted.Successful) > 0 || deleted.Failed[0].SenderFault)
			if isKnown && len(deleted.Successful) > 0 {
				w.noteDelete(r.MessageID)
			}
		}
	}
}

// removeSome deletes a few messages wherever they are, as an operator does.
func (w *replays) removeSome() {
	chosen := slices.DeleteFunc(w.scan(w.from), func(scannedMessage) bool { return w.random.IntN(6) > 0 })
	w.takeAll(map[string]any{"action": "delete"}, chosen)
	for _, m := range chosen {
		w.noteDelete(m.ID)
	}
}

// takeAll repeats a take until none of its messages is left.
func (w *replays) takeAll(request map[string]any, chosen []scannedMessage) {
	w.takeUntil(request, chosen, func(_ *scannedMessage, status string, _ bool) bool {
		return status == "done" || status == "gone"
	})
}

// scanKept checks the kept messages, and returns them in the order in which they were in their queue.
func (w *replays) scanKept() []scannedMessage {
	found, erased := w.scanFor(w.from, map[string]any{"state": "deleted"})
	w.erased = w.erased || erased
	if w.erased {
		w.kept = onlyFound(w.kept, found)
	}
	slices.SortFunc(found, func(a, b scannedMessage) int {
		return cmp.Or(a.Arrived.Compare(b.Arrived), cmp.Compare(a.Seq, b.Seq))
	})
	// Only the set of the messages matters here. A wrong order shows after the replay.
	placeOf := func(m *takenMessage) int {
		return slices.IndexFunc(found, func(f scannedMessage) bool { return f.ID == m.id })
	}
	slices.SortStableFunc(w.kept, func(a, b *takenMessage) int { return cmp.Compare(placeOf(a), placeOf(b)) })
	w.Checked[ruleKept] += len(w.kept)
	if err := w.compare(found, w.kept); err != nil {
		w.Violate(ruleKept, fmt.Sprintf("the list of the deleted messages of %s %v", w.from, err))
		return nil
	}
	for _, m := range found {
		if m.Replayed != w.replayed[m.ID] {
			w.Violate(ruleReplayed, fmt.Sprintf("message %s says replayed=%t", m.ID, m.Replayed))
		}
	}
	return found
}

// onlyFound removes the messages that a scan has not found.
func onlyFound(messages []*takenMessage, found []scannedMessage) []*takenMessage {
	return slices.DeleteFunc(messages, func(m *takenMessage) bool {
		return !slices.ContainsFunc(found, func(f scannedMessage) bool { return f.ID == m.id })
	})
}

// replay sends about half of the kept messages back. Then it repeats the take, as after an interruption.
func (w *replays) replay(kept []scannedMessage) {
	chosen := slices.DeleteFunc(kept, func(m scannedMessage) bool { return m.Replayed || w.random.IntN(2) == 0 })
	for range 2 {
		w.takeAll(map[string]any{"action": "move", "state": "deleted"}, chosen)
	}
	// The messages must return in the order of their sends, whatever the scan has said about that.
	for _, m := range w.messages {
		if slices.ContainsFunc(chosen, func(c scannedMessage) bool { return c.ID == m.id }) {
			w.replayed[m.id] = true
			w.enter(m)
			w.kept = slices.DeleteFunc(w.kept, func(other *takenMessage) bool { return other == m })
			w.Checked[ruleReplayed]++
		}
	}
}

// checkWaiting waits until the replayed messages have arrived, and compares the queue with the expected messages.
func (w *replays) checkWaiting() {
	for {
		if moving, _ := w.scanFor(w.from, map[string]any{"state": "moving"}); len(moving) == 0 {
			break
		}
		w.Operator.Sleep(cluster.RetryPause)
	}
	found := w.scan(w.from)
	if w.compare(found, w.waiting) != nil {
		if _, erased := w.scanFor(w.from, map[string]any{"state": "deleted"}); erased { // perhaps just before the replay
			isErased := func(m *takenMessage) bool { return w.replayed[m.id] && len(onlyFound([]*takenMessage{m}, found)) == 0 }
			w.waiting = slices.DeleteFunc(w.waiting, isErased)
		}
	}
	if err := w.compare(found, w.waiting); err != nil {
		w.Violate(ruleReplayed, fmt.Sprintf("after a replay, %s %v", w.from, err))
	}
}

// Check purges the queue, which must keep all messages. It replays them, drains the queue, and turns keeping off, so
// that the finales find nothing.
func (w *replays) Check() error {
	if !w.Clients.Drained() {
		return nil
	}
	return w.Do(ruleKept, replaysName, 3*time.Minute, func() {
		for w.working {
			w.Operator.Sleep(time.Second)
		}
		if w.call("PurgeQueue", w.from, map[string]any{}, nil) == nil {
			w.kept = append(w.kept, w.waiting...)
			w.waiting = nil
			w.replay(w.scanKept())
			w.checkWaiting()
		}
		if err := w.drain(w.from); err != nil {
			w.Violate(ruleReplayed, fmt.Sprintf("%s %v", w.from, err))
		}
		w.kept = append(w.kept, w.waiting...)
		w.scanKept()
		off := map[string]any{"Attributes": map[string]string{"ChasquiKeepDeleted": "0"}}
		for w.call("SetQueueAttributes", w.from, off, nil) != nil {
		}
	}, func() string { return "the workload does not end; its latest request was " + w.latest })
}
