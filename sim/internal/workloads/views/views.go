// Package views checks what peeks, traces, metrics of queues and the web console show.
package views

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// In some runs (Scenario.Views) an operator looks at queues that are in use. The rules about messages and the audit
// judge that reading changes nothing.

// ruleViews: "chasqui msg peek", "chasqui msg trace", the web console and the metrics of queues (pages.go) show what
// clients have done.
const ruleViews = "views-true"

const (
	// viewRounds is how often the operator peeks and traces, and peekedMax how many messages a peek asks for.
	viewRounds, peekedMax = 3, 100
	// viewPatience is how long a command may keep other operators from the console.
	viewPatience = 3 * time.Second
)

// view is one command about a queue.
type view struct {
	*Views
	queue string
	// began is on the recorder's clock, and history is from after the command.
	began   int64
	history []linearizability.Operation
	// stays says that the queue has a leader, and that messages neither move to it nor away. whole says that the
	// command cannot have missed anything.
	stays, whole bool
	// complete says that the response names no missing part.
	complete bool
	// exact says that all counts are from a single moment since began.
	exact bool
	// report gets each breach.
	report func(string)
}

// Views looks at queues that are in use, and compares what it sees with the history.
type Views struct{ harness.Base }

// Start has the operator look a few times during the faults.
func (w *Views) Start() {
	if !w.Scenario.Views || w.Cluster.LastOperator() == nil {
		return
	}
	random := w.World.Stream("views")
	w.Operator.Go("views", func() {
		for round := range viewRounds {
			w.Operator.Sleep(time.Duration(random.Int64N(int64(2 * w.Scenario.FaultyPhase / viewRounds))))
			if op := w.drawReceive(random); op != nil && !w.Healed {
				task := w.BeginTask(ruleViews, "views")
				w.peek(op.Queue)
				w.trace(op.Queue, &op.Messages[0])
				w.readPages(op, round, false, w.reportView)
				task.End()
			}
		}
	})
}

// drawReceive returns a receive that has brought messages, or nil if there is none yet.
func (w *Views) drawReceive(random *rand.Rand) *linearizability.Operation {
	receives := slices.DeleteFunc(w.Recorder.History(), func(op linearizability.Operation) bool {
		return len(op.Messages) == 0
	})
	if len(receives) == 0 {
		return nil
	}
	return &receives[random.IntN(len(receives))]
}

// look types a command, and decodes the JSON that begins with a line of its output. It returns nil if there is none.
func (w *Views) look(queue string, command []string, firstLine string, shown any) *view {
	began := w.Tick()
	end := w.Cluster.LastOperator().Run(w.Operator, append(command, "--output=json"), viewPatience)
	_, text, _ := strings.Cut("\n"+end.Said, "\n"+firstLine+"\n")
	if !end.Exited || json.NewDecoder(strings.NewReader(firstLine+text)).Decode(shown) != nil {
		return nil
	}
	return w.viewSince(queue, began, cluster.Succeeded(end))
}

// viewSince returns the view of an answer that has just come. complete says that the answer names no missing part.
func (w *Views) viewSince(queue string, began int64, complete bool) *view {
	w.Checked[ruleViews]++
	v := &view{Views: w, queue: queue, began: began, history: w.Recorder.History(), report: w.reportView,
		complete: complete}
	queues := w.Scenario.Workload.Described()
	q := queues[queue]
	v.stays = !q.Leaderless && q.DeadLetter == "" && q.Delivery != linearizability.DeliveredAtMostOnce
	for _, other := range queues {
		v.stays = v.stays && other.DeadLetter != queue && !slices.Contains(other.MovesTo, queue)
	}
	v.whole = v.stays && complete && !q.Undrained && !q.Restored && !w.Scenario.Topology.Migrates() && w.BeforeFaults()
	return v
}

func (w *Views) reportView(text string) { w.Violate(ruleViews, text) }

func (v *view) wrong(format string, values ...any) {
	v.report(v.queue + ": " + fmt.Sprintf(format, values...))
}

// before reports whether an operation on the queue had succeeded when the command began.
func (v *view) before(op *linearizability.Operation) bool {
	return op.Queue == v.queue && op.Outcome == linearizability.OK && op.Return < v.began
}

// deletes reports whether a client has asked for the delete of a message, and whether the delete had succeeded when the
// command began.
func (v *view) deletes(id string) (asked, done bool) {
	for i := range v.history {
		if op := &v.history[i]; op.Kind == linearizability.Delete && op.MessageID == id {
			asked, done = true, done || v.before(op)
		}
	}
	return asked, done
}

// fetches reports whether the queue has a source. It gets a message some time after the send, and perhaps twice.
func (v *view) fetches() bool {
	return slices.ContainsFunc(v.Scenario.Workload.Producers, func(p workload.Producer) bool {
		return p.Queue == v.queue && p.Source != nil
	})
}

// sends returns how many messages the queue had certainly got when the command began, and how many it can have got by
// now. Unless group is "", only the messages of this group count.
func (v *view) sends(group string) (least, most int) {
	if v.fetches() {
		return 0, math.MaxInt
	}
	stored := map[string]bool{}
	for i := range v.history {
		op := &v.history[i]
		if op.Kind != linearizability.Send || op.Queue != v.queue || group != "" && op.Group != group {
			continue
		}
		if most += max(op.Tries, 1); v.before(op) && op.MessageID != "" {
			stored[op.MessageID] = true
		}
	}
	return len(stored), most
}

// checkCount judges how many messages the queue is said to have.
func (v *view) checkCount(who string, count int) {
	least, most := v.sends("")
	asked, done := map[string]bool{}, map[string]bool{}
	for i := range v.history {
		if op := &v.history[i]; op.Kind == linearizability.Delete && op.Queue == v.queue {
			if asked[op.MessageID] = true; v.before(op) {
				done[op.MessageID] = true
			}
		}
	}
	if least, most = least-len(asked), most-len(done); count < least || count > most {
		v.wrong("%d messages are in the queue according to %s, but clients have left %d to %d", count, who, least, most)
	}
}

// peeked is what the rule reads of a message. Locked says that the frontend cannot decrypt it.
type peeked struct {
	ID, Body string
	Locked   bool
}

// peekCommand returns the command that peeks at a queue.
func (w *Views) peekCommand(queue string) []string {
	t := &w.Scenario.Topology
	service := "http://" + cluster.VIPAddress(cluster.VIPs(t)[0])
	if t.Together && t.VIPs == 0 {
		service = "http://" + t.Of(scenario.RoleFrontend)[0].HTTP()
	}
	return []string{"msg", "peek", service + "/000000000000/" + queue, fmt.Sprint("--count=", peekedMax),
		"--endpoint=" + service, "--timeout=1s", "--control=" + cluster.RPCs(t, scenario.RoleFrontend)}
}

func (w *Views) peek(queue string) {
	var shown struct{ Messages []peeked }
	v := w.look(queue, w.peekCommand(queue), "{", &shown)
	if v == nil {
		return
	}
	seen := map[string]bool{}
	for i := range shown.Messages {
		seen[shown.Messages[i].ID] = true
		v.checkPeeked(&shown.Messages[i])
	}
	// A message of a source may not have been fetched yet.
	plan := &w.Scenario.Workload
	if !v.whole || len(shown.Messages) == peekedMax ||
		slices.ContainsFunc(plan.Queues, func(q workload.Queue) bool { return q.Name == queue && q.LongDelays }) ||
		v.fetches() {
		return
	}
	for i := range v.history {
		if op := &v.history[i]; op.Kind == linearizability.Send && v.before(op) && !seen[op.MessageID] {
			if asked, _ := v.deletes(op.MessageID); !asked {
				v.wrong("a peek lacks message %s, which was sent before and not deleted", op.MessageID)
			}
		}
	}
}

func (v *view) checkPeeked(m *peeked) {
	token, intact := workload.TokenOf(m.Body)
	sent := slices.ContainsFunc(v.history, func(op linearizability.Operation) bool {
		return op.Kind == linearizability.Send && op.Body == token && (op.Queue == v.queue || !v.stays) &&
			(op.Outcome != linearizability.Failed || op.Tries > 1)
	})
	if !m.Locked && (!intact || !sent) {
		v.wrong("a peek shows message %s with the body %.60q, which was not sent", m.ID, m.Body)
	}
	if _, done := v.deletes(m.ID); done && v.stays {
		v.wrong("a peek shows message %s, which was deleted before", m.ID)
	}
}

// trace follows a message that was received.
func (w *Views) trace(queue string, m *linearizability.Message) {
	var events []struct{ Event string }
	v := w.look(queue, []string{"msg", "trace", queue, m.MessageID}, "[", &events)
	if v == nil {
		return
	}
	has := func(event string) bool { return slices.Contains(events, struct{ Event string }{event}) }
	asked, done := v.deletes(m.MessageID)
	if has("deleted") && !asked {
		v.wrong("the trace of message %s has a delete that no client has asked for", m.MessageID)
	}
	if v.whole && (done && !has("deleted") || !has(fmt.Sprint("received, receive count ", m.ReceiveCount))) {
		v.wrong("the trace of message %s lacks its receive number %d, or its delete: %v",
			m.MessageID, m.ReceiveCount, events)
	}
}
