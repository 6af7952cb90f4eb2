package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// This file makes the rows of a scene: the state of things other than hosts, such as a queue or a shard.

// Details choose what pictures show besides the hosts.
type Details struct {
	// Message follows one message: where its copies are, and which consumers hold it.
	Message bool
	// Queues shows whether sends to each queue succeed, and Subscribers what has arrived in the queues of a topic.
	Queues, Subscribers bool
	// Shards shows the leader of each shard of the catalog, and how many of its queues wait.
	Shards bool
	// Votes and Entries show the Raft state on each backend host's disk. They need Result.RaftLogs.
	Votes, Entries bool
	// Clocks shows the hosts' clocks that jump, and the time in the Raft log.
	Clocks bool
	// LateDeletes counts the deletes after a visibility timeout, and Calls the system calls of the frontends.
	LateDeletes, Calls bool
	// Midway adds a scene in the middle of the first fault.
	Midway bool
	// Recovery adds a scene at the first moment after the first fault at which all queues accept sends.
	Recovery bool
}

// Row is the state of one thing in a scene. All scenes of a run have the same rows.
type Row struct {
	Name  string `json:"name"`
	Cells []Cell `json:"cells"`
}

// Cell is one fact of a row.
type Cell struct {
	Text string `json:"text"`
	Tone Tone   `json:"tone,omitempty"`
}

// Tone says how a cell is highlighted.
type Tone string

// The tones. Most cells have none.
const (
	Delayed Tone = "delayed"
	Wrong   Tone = "wrong"
)

// placementSample is the time before the first fault whose sends show in which cells a queue is.
const placementSample = 3 * time.Second

func cell(tone Tone, format string, args ...any) Cell {
	return Cell{fmt.Sprintf(format, args...), tone}
}

// tenths formats a duration as the sentences of a scene do.
func tenths(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// rows returns the rows that the details ask for. broken says that the scene has the violation.
func (p *pictured) rows(at time.Duration, broken bool) (rows []Row) {
	if p.details.Votes || p.details.Entries {
		rows = append(rows, p.raftRows(at)...)
	}
	if p.details.Clocks {
		rows = append(rows, p.clockRows(at)...)
	}
	if p.details.Message && len(p.about) == 1 {
		rows = append(rows, p.messageRow(p.about[0], at, broken))
	}
	if p.details.Queues {
		for _, queue := range p.queues {
			cells := append(p.placement(queue), p.sendState(queue, at))
			rows = append(rows, Row{"queue " + queue, cells})
		}
	}
	if p.details.Subscribers {
		rows = append(rows, p.subscriberRows(at)...)
	}
	if p.details.Shards {
		rows = append(rows, p.shardRows(at)...)
	}
	if p.details.LateDeletes {
		accepted, rejected := p.lateDeletes(at)
		cells := []Cell{cell("", "%d accepted", accepted), cell("", "%d rejected", rejected)}
		if accepted > 0 {
			cells[0].Tone = Wrong
		}
		rows = append(rows, Row{"late deletes", cells})
	}
	if p.details.Calls {
		rows = append(rows, Row{"system calls of frontends", []Cell{cell("", "%s per second", p.callsBefore(at))}})
	}
	return rows
}

// messageRow shows what the clients know of a message.
func (p *pictured) messageRow(message int, at time.Duration, broken bool) Row {
	sent := cell("", "not sent yet")
	var holders, deletes []Cell
	ids := map[string]bool{}
	for _, i := range p.messages.all[message].operations {
		op := &p.result.History[i]
		returned := time.Duration(op.Return)
		switch {
		case op.Kind == linearizability.Send && time.Duration(op.Call) <= at && at < returned:
			sent = cell(Delayed, "sent, no response yet")
		case op.Kind == linearizability.Send && at < returned:
			sent = p.unsent(op.Client, at)
		case returned > at:
		case op.Kind == linearizability.Send && op.Outcome != linearizability.OK:
			sent = cell(Delayed, "not acknowledged")
		case op.Kind == linearizability.Send:
			sent = cell("", "acknowledged")
			ids[op.MessageID] = true
		case op.Kind == linearizability.Delete && op.Outcome == linearizability.OK && len(deletes) == 0:
			deletes = append(deletes, cell("", "deleted by %s", op.Client))
		case op.Kind == linearizability.Receive:
			for _, id := range p.copies(op, []int{message}) {
				ids[id] = true
			}
			left := returned + time.Duration(op.VisibilitySeconds)*time.Second - at
			if left >= simultaneous && !slices.Contains(p.succeeded(linearizability.Delete, message, at), op.Client) {
				holders = append(holders, cell("", "%s holds it for %s more", op.Client, tenths(left)))
			}
		}
	}
	if len(holders) > 1 || len(deletes) > 0 {
		for i := range holders {
			holders[i].Tone = Wrong
		}
	}
	cells := slices.Concat([]Cell{sent}, holders, deletes)
	if len(ids) > 1 {
		cells = append(cells, cell(Wrong, "stored under %d IDs", len(ids)))
	}
	if (broken || at >= p.end) && !p.received(message) {
		cells = append(cells, cell(Wrong, "never delivered"))
	}
	return Row{"the message", cells}
}

// unsent describes a message that a producer has not sent yet. Its previous send may be the reason.
func (f *facts) unsent(producer string, at time.Duration) Cell {
	for i := range f.result.History {
		op := &f.result.History[i]
		waited := at - time.Duration(op.Call)
		if op.Client == producer && waited >= rivalry && at < time.Duration(op.Return) {
			return cell(Delayed, "not sent: the previous send has waited for %s", tenths(waited))
		}
	}
	return cell("", "not sent yet")
}

// sendState says how the sends to a queue fare at a moment. A send that waits outweighs those that succeed.
func (f *facts) sendState(queue string, at time.Duration) Cell {
	var waited time.Duration
	var latest *linearizability.Operation
	for i := range f.result.History {
		op := &f.result.History[i]
		if op.Kind != linearizability.Send || op.Queue != queue || time.Duration(op.Call) > at {
			continue
		}
		if time.Duration(op.Return) > at {
			waited = max(waited, at-time.Duration(op.Call))
		} else if latest == nil || op.Return > latest.Return {
			latest = op
		}
	}
	switch {
	case waited >= longWait:
		return cell(Delayed, "a send has waited for %s", tenths(waited))
	case latest == nil:
		return cell("", "no send has ended yet")
	case latest.Outcome != linearizability.OK:
		return cell(Delayed, "last send: failed")
	}
	return cell("", "last send: ok")
}

// cellOf returns the cell of a backend host or a manager, from 1 on.
func (f *facts) cellOf(h int) int {
	for _, host := range f.result.Scenario.Topology.Hosts() {
		if host.Name == f.hosts[h].name {
			return host.Cell + 1
		}
	}
	return 0
}

// placement names the cells that stored the messages of a queue just before the first fault, if there are several.
func (f *facts) placement(queue string) []Cell {
	if f.result.Scenario.Topology.Cells < 2 {
		return nil
	}
	var cells []string
	fault := f.firstFault()
	for i := range f.result.History {
		op := &f.result.History[i]
		age := fault - time.Duration(op.Return)
		if op.Kind != linearizability.Send || op.Queue != queue || age < 0 || age > placementSample {
			continue
		}
		if h := f.served(i); h >= 0 {
			cells = append(cells, fmt.Sprintf("cell %d", f.cellOf(h)))
		}
	}
	if len(cells) == 0 {
		return nil
	}
	slices.Sort(cells)
	return []Cell{cell("", "in %s", enumerate(slices.Compact(cells)))}
}

// arrivals counts, for each queue of a topic, the messages that were published before a moment, and those of them that
// no consumer had received although there was time for that.
func (f *facts) arrivals(at time.Duration) (queues []string, published, missing map[string]int) {
	type delivery struct{ queue, body string }
	arrived := map[delivery]bool{}
	for _, op := range f.result.Network {
		if op.Kind == linearizability.Receive && time.Duration(op.Return) <= at {
			arrived[delivery{op.Queue, op.Messages[0].Body}] = true
		}
	}
	published, missing = map[string]int{}, map[string]int{}
	for _, op := range f.result.Network {
		queues = append(queues, op.Queue)
		if age := at - time.Duration(op.Return); op.Kind == linearizability.Send && age >= 0 {
			published[op.Queue]++
			if age >= longWait && !arrived[delivery{op.Queue, op.Body}] {
				missing[op.Queue]++
			}
		}
	}
	slices.Sort(queues)
	return slices.Compact(queues), published, missing
}

func (f *facts) subscriberRows(at time.Duration) (rows []Row) {
	queues, published, missing := f.arrivals(at)
	for _, queue := range queues {
		state := cell("", "none missing")
		if missing[queue] > 0 {
			state = cell(Delayed, "missing: %d", missing[queue])
		}
		rows = append(rows, Row{"queue " + queue, []Cell{cell("", "%d published", published[queue]), state}})
	}
	return rows
}

// catalogGroup returns the Raft group that has the settings of a queue.
func (f *facts) catalogGroup(queue string) string {
	if shards := f.result.Scenario.Topology.Shards; shards > 0 {
		return witness.ShardGroup(workload.ShardOf(queue, shards))
	}
	return witness.CatalogGroup
}

// catalogPart is a Raft group that has settings of queues, with its name for a reader.
type catalogPart struct{ group, name string }

// catalogParts returns the shards, or the whole catalog if it has none.
func (f *facts) catalogParts() (parts []catalogPart) {
	for shard := 1; shard <= f.result.Scenario.Topology.Shards; shard++ {
		parts = append(parts, catalogPart{witness.ShardGroup(shard), fmt.Sprintf("shard %d", shard)})
	}
	if parts == nil {
		parts = []catalogPart{{witness.CatalogGroup, "catalog"}}
	}
	return parts
}

// shardsLed returns a note that names the shards that a host leads, or "" if it leads none.
func (f *facts) shardsLed(h int, at time.Duration) string {
	var numbers []string
	for shard := 1; shard <= f.result.Scenario.Topology.Shards; shard++ {
		if r := f.reignAt(witness.ShardGroup(shard), at); r != nil && r.host == h {
			numbers = append(numbers, fmt.Sprint(shard))
		}
	}
	switch len(numbers) {
	case 0:
		return ""
	case 1:
		return "leads shard " + numbers[0]
	}
	return "leads shards " + strings.Join(numbers, ", ")
}

func isAboutSettings(op *linearizability.Operation) bool {
	return op.Kind == linearizability.GetAttributes || op.Kind == linearizability.SetAttributes
}

// keptQueues returns the queues whose settings clients read and change throughout the run.
func (f *facts) keptQueues() (queues []string) {
	for _, keeper := range f.result.Scenario.Workload.Keepers {
		queues = append(queues, keeper.Queue)
	}
	slices.Sort(queues)
	return slices.Compact(queues)
}

func (f *facts) shardRows(at time.Duration) (rows []Row) {
	waits := map[string]bool{}
	for i := range f.result.History {
		op := &f.result.History[i]
		if isAboutSettings(op) && at-time.Duration(op.Call) >= longWait && time.Duration(op.Return) > at {
			waits[op.Queue] = true
		}
	}
	queues, waiting := map[string]int{}, map[string]int{}
	for _, queue := range f.keptQueues() {
		group := f.catalogGroup(queue)
		queues[group]++
		if waits[queue] {
			waiting[group]++
		}
	}
	for _, part := range f.catalogParts() {
		leader := cell(Delayed, "no leader")
		if r := f.reignAt(part.group, at); r != nil {
			leader = cell("", "led by %s", f.hosts[r.host].name)
		}
		state := cell("", "waiting: %d of %s", waiting[part.group], count(queues[part.group], "queue"))
		if waiting[part.group] > 0 {
			state.Tone = Delayed
		}
		rows = append(rows, Row{part.name, []Cell{leader, state}})
	}
	return rows
}

// clockRows show each clock that jumps in the run, and the timestamp of the latest entry in the story's Raft log.
func (f *facts) clockRows(at time.Duration) (rows []Row) {
	for _, s := range f.spans {
		if s.kind != scenario.WallJump {
			continue
		}
		var ahead time.Duration
		if s.from <= at {
			ahead = time.Duration(s.arg) * time.Millisecond
		}
		rows = append(rows, Row{"clock of " + f.names(s.on), []Cell{clockError(ahead)}})
	}
	return append(rows, Row{"time in the log", []Cell{clockError(f.logAhead(at))}})
}

// logAhead returns how much the timestamps of the story's Raft log have gained on the true time since its first entry.
func (f *facts) logAhead(at time.Duration) time.Duration {
	var offsets []time.Duration
	for _, entry := range f.result.Applied {
		if entry.Group == f.group && time.Duration(entry.Seen) <= at {
			offsets = append(offsets, time.Duration(entry.AtMs)*time.Millisecond-time.Duration(entry.Seen))
		}
	}
	if len(offsets) == 0 {
		return 0
	}
	return offsets[len(offsets)-1] - offsets[0]
}

func clockError(ahead time.Duration) Cell {
	switch whole := int(ahead.Round(time.Second).Seconds()); {
	case whole > 0:
		return cell(Delayed, "%d s ahead", whole)
	case whole < 0:
		return cell(Delayed, "%d s behind", -whole)
	}
	return cell("", "correct")
}

// lateDeletes counts the deletes until a moment that began after the visibility timeout of their receipt handle. It
// leaves out those that always succeed: in standard queues, and of a message that another delete may have removed.
func (f *facts) lateDeletes(at time.Duration) (accepted, rejected int) {
	expires := map[string]int64{}
	for i := range f.result.History {
		op := &f.result.History[i]
		for _, m := range op.Messages {
			expires[m.Handle] = op.Return + int64(op.VisibilitySeconds)*int64(time.Second)
		}
		if op.Kind == linearizability.ChangeVisibility {
			delete(expires, op.Handle)
		}
	}
	for i := range f.result.History {
		op := &f.result.History[i]
		expiry, known := expires[op.Handle]
		isLate := op.Kind == linearizability.Delete && known && op.Call > expiry
		if !isLate || !strings.HasSuffix(op.Queue, ".fifo") || time.Duration(op.Return) > at {
			continue
		}
		switch {
		case op.Outcome == linearizability.Failed:
			rejected++
		case op.Outcome == linearizability.OK && !f.deletedByAnother(i):
			accepted++
		}
	}
	return accepted, rejected
}

// deletedByAnother reports whether another delete may have removed the message of a delete before that one ended.
func (f *facts) deletedByAnother(i int) bool {
	for _, message := range f.messages.of[i] {
		for _, k := range f.messages.all[message].operations {
			other := &f.result.History[k]
			mayHaveWorked := other.Kind == linearizability.Delete && other.Outcome != linearizability.Failed
			if k != i && mayHaveWorked && other.Call < f.result.History[i].Return {
				return true
			}
		}
	}
	return false
}

// callsBefore returns the system calls of all frontends in the whole second that contains the instant before a moment.
func (f *facts) callsBefore(at time.Duration) string {
	if len(f.result.Calls) == 0 {
		return nothing
	}
	second := int((at - 2*time.Millisecond) / time.Second) // a violation is shown a millisecond after it was noticed
	return grouped(int(f.result.Calls[max(0, min(second, len(f.result.Calls)-1))]))
}
