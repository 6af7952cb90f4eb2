package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/linearizability"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// A restored FIFO queue must deliver each message group in its old order. For a queue of the history, that is the order
// of the sends. Workloads that move or replay messages know the order of their queues themselves (kernel.Sequence).

// keepsOrder is false if the operator opens queues without a damaged file, and adds its messages later.
func (w *Backups) keepsOrder() bool { return !w.Scenario.Has(scenario.IncidentLoss) }

// checkSendOrder checks the groups of a restored queue of the history, if all its messages were sent to it.
func (w *Backups) checkSendOrder(queue string, groups map[string][]string) {
	fetches := func(p workload.Producer) bool { return p.Queue == queue && p.Source != nil }
	if !w.keepsOrder() || !strings.HasSuffix(queue, ".fifo") || receivesMoves(w.Run, queue) ||
		slices.ContainsFunc(w.Scenario.Workload.Producers, fetches) {
		return
	}
	sends := sendTimes(w.PeekHistory(), queue)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		w.Checked[kernel.RuleBackup]++
		if early, late, found := findOvertaken(groups[group], sends); found {
			w.Violate(kernel.RuleBackup, fmt.Sprintf("after the restore of %s, group %s of %s delivers message %s before %s, "+
				"which was sent earlier", w.backup.name, group, queue, late, early))
		}
	}
}

// interval is the time in which a message was stored.
type interval struct{ call, ret int64 }

// sendTimes returns when the messages of a queue were stored, by their IDs. It leaves out a message whose first send
// may be one without a response, because deduplication gives a later send the same ID.
func sendTimes(history []linearizability.Operation, queue string) map[string]interval {
	firstCall := map[string]int64{} // by deduplication ID
	for i := range history {
		if op := &history[i]; op.Kind == linearizability.Send && op.Queue == queue {
			if call, known := firstCall[op.DeduplicationID]; !known || op.Call < call {
				firstCall[op.DeduplicationID] = op.Call
			}
		}
	}
	times := map[string]interval{}
	for i := range history {
		op := &history[i]
		if op.Kind != linearizability.Send || op.Queue != queue || op.Outcome != linearizability.OK {
			continue
		}
		if op.DeduplicationID == "" || op.Call == firstCall[op.DeduplicationID] {
			times[op.MessageID] = interval{op.Call, op.Return}
		}
	}
	return times
}

// findOvertaken returns two messages of a group of which late is delivered first, although early was acknowledged
// before late was sent.
func findOvertaken(delivered []string, sends map[string]interval) (early, late string, found bool) {
	for _, id := range delivered {
		send, known := sends[id]
		switch {
		case !known:
		case late != "" && send.ret < sends[late].call:
			return id, late, true
		case late == "" || send.call > sends[late].call:
			late = id
		}
	}
	return "", "", false
}

// checkSequence checks the groups of a restored queue of a workload.
func (w *Backups) checkSequence(s *kernel.Sequence, groups map[string][]string) {
	if !w.keepsOrder() {
		return
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		w.Checked[kernel.RuleBackup]++
		if id, found := findMisplaced(groups[group], s.Entered); found {
			w.Violate(kernel.RuleBackup, fmt.Sprintf("after the restore of %s, group %s of %s delivers message %s after a "+
				"message that entered the queue later", w.backup.name, group, s.Queue, id))
		}
	}
}

// findMisplaced returns the first message with which delivered is no subsequence of entered. It ignores messages that
// entered lacks, because their sends were not acknowledged.
func findMisplaced(delivered, entered []string) (id string, found bool) {
	rest := entered
	for _, id := range delivered {
		if at := slices.Index(rest, id); at >= 0 {
			rest = rest[at+1:]
		} else if slices.Contains(entered, id) {
			return id, true
		}
	}
	return "", false
}
