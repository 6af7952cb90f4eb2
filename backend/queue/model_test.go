package queue

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// model is a naive partition: one list, which every operation searches from front to back.
type model struct {
	fifo, perGroup bool
	// fair says that a standard queue's messages have groups.
	fair        bool
	flights     []modelFlight
	since       map[string]int64 // when each group's load began; the empty group has that of all messages
	delivery    Delivery
	flow        Flow
	paced       []modelPace
	retentionMs int64
	messages    []modelMessage
	dedup       []modelDedup
	lastSeq     uint64
	lapses      uint64
}

type modelMessage struct {
	seq                          uint64
	sentMs, visibleMs, receiveMs int64
	receives                     uint32
	group                        string
	spilled                      bool // it is in a segment, where no receive finds it
}

// modelFlight is a message's time in flight, which may end in the future.
type modelFlight struct {
	group        string
	seq          uint64
	fromMs, toMs int64
}

// modelPace is when a message was delivered, and how long the next one had to wait then.
type modelPace struct{ atMs, everyUs int64 }

type modelDedup struct {
	group, id string
	sentMs    int64
	seq       uint64
}

func (m *model) expire(nowMs int64) {
	due := slices.DeleteFunc(
		slices.Clone(m.messages), func(x modelMessage) bool { return x.seq < deferredSeqBit || x.visibleMs > nowMs },
	)
	slices.SortFunc(due, func(a, b modelMessage) int {
		return cmp.Or(cmp.Compare(a.visibleMs, b.visibleMs), cmp.Compare(a.seq, b.seq))
	})
	m.messages = slices.DeleteFunc(
		m.messages, func(x modelMessage) bool { return x.seq >= deferredSeqBit && x.visibleMs <= nowMs },
	)
	for _, x := range due {
		m.lastSeq++
		x.seq, x.sentMs = m.lastSeq, x.visibleMs
		m.messages = append(m.messages, x)
	}
	m.messages = slices.DeleteFunc(m.messages, func(x modelMessage) bool {
		expired := x.seq < deferredSeqBit && x.sentMs+m.retentionMs <= nowMs
		m.lapses += uint64(boolToInt(expired && x.receives == 0))
		return expired
	})
	m.dedup = slices.DeleteFunc(m.dedup, func(x modelDedup) bool { return x.sentMs+DedupMs <= nowMs })
	m.forgetLoads(nowMs)
}

// fly ends x's flight, if it is in one, and begins another.
func (m *model) fly(nowMs int64, x *modelMessage) {
	m.land(nowMs, x.seq)
	if x.visibleMs > nowMs {
		m.flights = append(m.flights, modelFlight{group: x.group, seq: x.seq, fromMs: nowMs, toMs: x.visibleMs})
		for _, group := range []string{x.group, ""} {
			if _, ok := m.since[group]; !ok && x.group != "" {
				m.since[group] = nowMs
			}
		}
	}
}

func (m *model) land(nowMs int64, seq uint64) {
	for i := range m.flights {
		if f := &m.flights[i]; f.seq == seq {
			f.toMs = min(f.toMs, nowMs)
		}
	}
}

// forgetLoads ends the flights of messages that are gone. It also ends the loads of groups that have no message in
// flight or visible.
func (m *model) forgetLoads(nowMs int64) {
	there, active := map[uint64]bool{}, map[string]bool{}
	for _, x := range m.messages {
		there[x.seq] = true
		if x.receives > 0 || x.visibleMs <= nowMs {
			active[x.group] = true
		}
	}
	for _, f := range m.flights {
		if !there[f.seq] {
			m.land(nowMs, f.seq)
		}
	}
	maps.DeleteFunc(m.since, func(group string, _ int64) bool { return group != "" && !active[group] })
	if len(m.since) == 1 {
		clear(m.since) // only the load of all messages is left
	}
}

// spent returns how long the messages of a group were in flight in this window and the one before, and how many are
// in flight. The empty group stands for all messages.
func (m *model) spent(nowMs int64, group string) (ms, inFlight int64) {
	sinceMs, ok := m.since[group]
	if !ok {
		return 0, 0
	}
	sinceMs = max(sinceMs, nowMs-nowMs%loadWindowMs-loadWindowMs)
	for _, f := range m.flights {
		if group != "" && f.group != group {
			continue
		}
		ms += max(0, min(f.toMs, nowMs)-max(f.fromMs, sinceMs))
		if f.toMs > nowMs {
			inFlight++
		}
	}
	return ms, inFlight
}

// noisy returns how many messages each noisy group has in flight.
func (m *model) noisy(nowMs int64) map[string]int64 {
	noisy := map[string]int64{}
	allMs, all := m.spent(nowMs, "")
	for group := range m.since {
		ms, inFlight := m.spent(nowMs, group)
		if group != "" && (inFlight >= 30 && 10*inFlight > all || 10*ms > allMs) {
			noisy[group] = inFlight
		}
	}
	return noisy
}

// fairly reorders the positions of visible messages for a receive of a queue with noisy groups.
func (m *model) fairly(nowMs int64, positions []int) []int {
	noisy := m.noisy(nowMs)
	loud := func(at int) bool {
		_, ok := noisy[m.messages[at].group]
		return ok
	}
	ordered := slices.DeleteFunc(slices.Clone(positions), loud)
	waiting := slices.DeleteFunc(slices.Clone(positions), func(at int) bool { return !loud(at) })
	for len(waiting) > 0 {
		next := 0
		for i, at := range waiting {
			if noisy[m.messages[at].group] < noisy[m.messages[waiting[next]].group] {
				next = i
			}
		}
		noisy[m.messages[waiting[next]].group]++
		ordered = append(ordered, waiting[next])
		waiting = slices.Delete(waiting, next, next+1)
	}
	return ordered
}

func (m *model) send(nowMs int64, s *Send) (seq uint64, duplicate bool) {
	for _, x := range m.dedup {
		if x.id == s.DedupID && (!m.perGroup || x.group == s.Group) {
			return x.seq, true
		}
	}
	m.lastSeq++
	if m.exact() {
		m.dedup = append(m.dedup, modelDedup{group: s.Group, id: s.DedupID, sentMs: nowMs, seq: m.lastSeq})
	}
	seq = m.lastSeq
	if m.flow.MaxDelayMs > 0 && s.DelayMs > 0 {
		seq |= deferredSeqBit
	}
	m.messages = append(m.messages, modelMessage{seq: seq, sentMs: nowMs, visibleMs: nowMs + s.DelayMs, group: s.Group})
	return seq, false
}

// deliverable returns the positions of all visible messages that a receive may get, in order.
func (m *model) deliverable(nowMs int64) []int {
	type candidate struct{ first, at int }
	turnMs := func(at int) int64 {
		if x := m.messages[at]; !m.fifo && (x.receives == 1 || x.receives == 2) {
			return x.sentMs
		}
		return m.messages[at].visibleMs
	}
	var all []candidate
	first := map[string]int{} // the position of each group's first message
	locked := map[string]bool{}
	for at, x := range m.messages {
		if x.spilled {
			continue
		}
		visible := x.visibleMs <= nowMs
		if !m.fifo {
			if visible {
				all = append(all, candidate{at, at})
			}
			continue
		}
		if _, ok := first[x.group]; !ok {
			first[x.group] = at
		}
		locked[x.group] = locked[x.group] || !visible
		if !locked[x.group] {
			all = append(all, candidate{first[x.group], at})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(turnMs(a.first), turnMs(b.first)), cmp.Compare(a.first, b.first))
	})
	var positions []int
	for _, c := range all {
		positions = append(positions, c.at)
	}
	if m.fair {
		return m.fairly(nowMs, positions)
	}
	return positions
}

func (m *model) receive(nowMs int64, r *Receive) []Handle {
	var got []Handle
	rooms := map[string]int{}
	for _, at := range m.deliverable(nowMs) {
		if len(got) == r.Max || m.waits(nowMs) {
			break
		}
		x := &m.messages[at]
		if _, ok := rooms[x.group]; !ok {
			rooms[x.group] = m.groupRoom(nowMs, x.group)
		}
		if x.group != "" && rooms[x.group] <= 0 {
			continue
		}
		rooms[x.group]--
		m.paced = append(m.paced, modelPace{nowMs, m.flow.IntervalUs})
		x.receives++
		x.receiveMs, x.visibleMs = nowMs, nowMs+max(r.VisibilityMs, m.retryMs(x))
		if m.delivery != AtMostOnce { // otherwise nothing is ever in flight
			m.fly(nowMs, x)
		}
		got = append(got, Handle{Seq: x.seq, Receive: x.receives})
	}
	if m.delivery == AtMostOnce {
		m.messages = slices.DeleteFunc(m.messages, func(x modelMessage) bool { return x.receives > 0 })
	}
	return got
}

// waits reports whether the queue's settings allow no further delivery. Each delivery takes its time from the earlier
// ones, and a tenth of a second of that may be owed.
func (m *model) waits(nowMs int64) bool {
	busyUntilUs := int64(0)
	for _, x := range m.paced {
		busyUntilUs = max(busyUntilUs, x.atMs*1000) + x.everyUs
	}
	return m.flow.Paused || m.flow.IntervalUs > 0 && max(busyUntilUs, nowMs*1000)+m.flow.IntervalUs > nowMs*1000+
		max(m.flow.IntervalUs, 100_000)
}

// groupRoom returns how many more messages of a group may be in flight.
func (m *model) groupRoom(nowMs int64, group string) int {
	if m.flow.GroupInFlightMax == 0 {
		return len(m.messages)
	}
	room := int(m.flow.GroupInFlightMax)
	for _, x := range m.messages {
		if x.group == group && x.receives > 0 && x.visibleMs > nowMs {
			room--
		}
	}
	return room
}

// retryMs returns how long a message that was just received stays away at least.
func (m *model) retryMs(x *modelMessage) int64 {
	ms := m.flow.RetryMs
	for range x.receives - 1 {
		ms = min(2*ms, m.flow.RetryMaxMs)
	}
	return ms
}

func (m *model) exact() bool { return m.fifo || m.delivery == ExactlyOnce }

func (m *model) delete(nowMs int64, h Handle) Code {
	for at, x := range m.messages {
		switch {
		case x.seq != h.Seq:
		case m.exact() && (x.receives != h.Receive || x.visibleMs <= nowMs):
			return HandleExpired
		default:
			m.messages = slices.Delete(m.messages, at, at+1)
			m.forgetLoads(nowMs)
			return OK
		}
	}
	return OK
}

func (m *model) changeVisibility(nowMs int64, c *VisibilityChange) Code {
	for at := range m.messages {
		x := &m.messages[at]
		switch {
		case x.seq != c.Seq:
		case m.exact() && x.receives != c.Receive:
			return HandleExpired
		case c.VisibilityMs > 0 && (nowMs-x.receiveMs)/1000*1000+c.VisibilityMs > VisibilityMsMax:
			return VisibilityTooLong
		default:
			x.visibleMs = nowMs + max(c.VisibilityMs, m.retryMs(x))
			m.fly(nowMs, x)
			return OK
		}
	}
	return NotInFlight
}

func (m *model) stats(nowMs int64) (stats Stats) {
	stats.Missed = m.lapses
	for _, x := range m.messages {
		switch {
		case x.visibleMs <= nowMs:
			stats.Visible++
		case x.receives > 0:
			stats.InFlight++
		default:
			stats.Delayed++
		}
		stats.Bytes += 8
	}
	come := slices.DeleteFunc(slices.Clone(m.messages), func(x modelMessage) bool { return x.seq >= deferredSeqBit })
	if len(come) > 0 {
		oldest := max(0, slices.IndexFunc(come, func(x modelMessage) bool { return m.fifo || x.receives < 3 }))
		stats.OldestSentMs = come[oldest].sentMs
	}
	return stats
}

// TestModel gives random commands to the model, to a state, and to another state that is sometimes replaced by its
// own snapshot. All three must agree on every result, and reads must foretell the results. Some commands are repeated
// with their session number, which must change nothing.
func TestModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		run := newModelRun(t, drawModel(t))
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			run.step()
		}
	})
}

// drawModel returns a model with any settings that a queue may have.
func drawModel(t *rapid.T) model {
	m := model{fifo: rapid.Bool().Draw(t, "fifo")}
	m.perGroup = m.fifo && rapid.Bool().Draw(t, "deduplicates per group")
	m.fair = !m.fifo && rapid.Bool().Draw(t, "fair")
	m.delivery = rapid.SampledFrom([]Delivery{AtLeastOnce, AtLeastOnce, AtMostOnce, ExactlyOnce}).Draw(t, "delivery")
	m.flow = drawFlow(t, m.fifo)
	return m
}

// drawFlow draws each setting that holds messages back: often none, and sometimes all.
func drawFlow(t *rapid.T, fifo bool) (f Flow) {
	among := rapid.IntRange(0, 5).Draw(t, "one setting among")
	for _, value := range f.values() {
		if rapid.IntRange(0, among).Draw(t, value.name) > 0 {
			continue
		}
		n := min(value.max, 1<<rapid.IntRange(0, 30).Draw(t, "bits"))
		switch at := value.field.(type) {
		case *bool:
			*at = rapid.IntRange(0, 9).Draw(t, "switched on") == 9 // a paused queue shows nothing of the others
		case *int64:
			*at = n
		case *uint32:
			*at = uint32(n)
		}
	}
	if fifo {
		f.GroupInFlightMax, f.MaxDelayMs = 0, 0
	}
	if f.RetryMaxMs = max(f.RetryMs, f.RetryMaxMs); f.RetryMs == 0 {
		f.RetryMaxMs = 0
	}
	return f
}

type modelRun struct {
	*rapid.T
	model          model
	kept, restored *State
	nowMs          int64
	seq            uint64
	version        uint64 // of the queue's settings
	handles        []Handle
	past           []pastCommand
}

type pastCommand struct {
	operation []byte
	result    *Result
}

func newModelRun(t *rapid.T, kind model) *modelRun {
	r := &modelRun{T: t, kept: NewState(), restored: NewState(), nowMs: 1000}
	r.model = kind
	r.model.since = map[string]int64{}
	r.configure()
	return r
}

// configure gives the queue its settings, or changes those that can change.
func (r *modelRun) configure() {
	r.version++
	r.model.expire(r.nowMs)
	r.model.retentionMs = rapid.Int64Range(1, 400).Draw(r.T, "retention s") * 1000
	r.apply(Command{Kind: KindConfigure, Settings: &Settings{
		Name: "q", Version: r.version, FIFO: r.model.fifo, DedupPerGroup: r.model.perGroup, Delivery: r.model.delivery,
		RetentionMs: r.model.retentionMs, Flow: r.model.flow,
	}})
}

func (r *modelRun) step() {
	// Short steps let timeouts interleave, long ones pass retention and deduplication.
	r.noteSpilled()
	r.nowMs += rapid.SampledFrom([]int64{0, 0, 1, 999, 1000, 5000, 30_000, 150_000}).Draw(r.T, "pass ms")
	r.checkReads()
	switch rapid.IntRange(0, 11).Draw(r.T, "command") {
	case 10, 11:
		r.spill()
	case 0, 1, 2:
		r.send()
	case 3, 4, 5:
		r.receive()
	case 6:
		r.delete()
	case 7:
		r.changeVisibility()
	case 8:
		r.repeat()
	case 9:
		switch rapid.IntRange(0, 7).Draw(r.T, "rare command") {
		case 0:
			r.purge()
		case 1, 2:
			r.apply(Command{Kind: KindExpire})
		case 3, 4:
			everyUs := r.model.flow.IntervalUs
			if r.model.flow = drawFlow(r.T, r.model.fifo); r.model.flow.IntervalUs != everyUs {
				r.model.paced = nil // what was delivered before does not count against a new rate
			}
			r.configure()
		default:
			r.restored = restore(r.T, snapshotOf(r.T, r.restored))
		}
	}
}

// purge removes everything. Expired messages of a spilled segment count only once it is reloaded, or has expired
// as a whole. After a purge neither happens.
func (r *modelRun) purge() {
	r.apply(Command{Kind: KindExpire})
	if line := r.kept.partitions[PartitionID{Queue: 1}].spilledMain; line != nil {
		folded := 0
		for _, x := range r.model.messages {
			folded += boolToInt(x.spilled)
		}
		r.model.lapses -= uint64(line.messages - folded)
	}
	r.apply(Command{Kind: KindPurge})
	r.model.messages, r.model.dedup, r.model.flights = nil, nil, nil
	clear(r.model.since)
}

func (r *modelRun) send() {
	c := Command{Kind: KindSend, Sends: make([]Send, rapid.IntRange(1, 4).Draw(r.T, "sends"))}
	for i := range c.Sends {
		s := Send{Body: binary.BigEndian.AppendUint64(nil, r.seq),
			DelayMs: rapid.SampledFrom([]int64{0, 0, 0, 1, 5000}).Draw(r.T, "delay")}
		if r.model.fifo && r.kept.partitions[PartitionID{Queue: 1}].spilledMain != nil {
			s.DelayMs = 0 // a message that is still delayed when it is reloaded gets the delay of its queue
		}
		s.MessageID[0] = byte(r.seq)
		if r.model.fifo {
			s.Group = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r.T, "group")
		}
		if r.model.fair {
			s.Group = rapid.SampledFrom([]string{"", "a", "a", "a", "a", "b", "b", "c", "d"}).Draw(r.T, "group")
		}
		if r.model.exact() {
			s.DedupID = fmt.Sprint(rapid.IntRange(0, 40).Draw(r.T, "dedup id"))
		}
		c.Sends[i] = s
	}
	result := r.apply(c)
	require.Len(r.T, result.Sent, len(c.Sends))
	for i := range c.Sends {
		seq, duplicate := r.model.send(r.nowMs, &c.Sends[i])
		require.Equal(r.T, []any{seq, duplicate, OK}, []any{result.Sent[i].Seq, result.Sent[i].Duplicate,
			result.Sent[i].Code})
	}
}

func (r *modelRun) receive() {
	receive := Receive{
		Max:          rapid.IntRange(1, BatchMax).Draw(r.T, "max"),
		VisibilityMs: rapid.SampledFrom([]int64{0, 1, 1000, 5000, 60_000, VisibilityMsMax}).Draw(r.T, "visibility"),
	}
	r.noteSpilled()
	foretold := r.kept.Receivable(PartitionID{Queue: 1}, r.nowMs)
	result := r.apply(Command{Kind: KindReceive, Receive: &receive})
	var got []Handle
	for i := range result.Messages {
		got = append(got, result.Messages[i].Handle())
	}
	require.Equal(r.T, r.model.receive(r.nowMs, &receive), got)
	require.False(r.T, len(got) > 0 && !foretold, "Receivable")
	require.False(r.T, len(got) == 0 && foretold && r.model.flow.GroupInFlightMax == 0, "Receivable")
	r.handles = append(r.handles, got...)
}

// spill spills or reloads some messages.
func (r *modelRun) spill() {
	if r.model.fifo && slices.ContainsFunc(r.model.messages, func(x modelMessage) bool {
		return x.receives == 0 && x.visibleMs > r.nowMs
	}) {
		return
	}
	c := Command{Partition: PartitionID{Queue: 1}, Kind: KindSpill,
		Spill: &Spill{MaxMessages: rapid.IntRange(1, 6).Draw(r.T, "most")}}
	if first, ok := r.kept.FirstSegment(c.Partition); ok && rapid.Bool().Draw(r.T, "unfold") {
		c = first.ReloadCommand(first.Records)
	}
	r.model.expire(r.nowMs)
	require.Equal(r.T, OK, r.applyBoth(c.Encode()).Code)
}

// noteSpilled tells the model which messages are spilled, and checks that these are messages that may be.
func (r *modelRun) noteSpilled() {
	open := map[string]uint64{} // the latest resident message of each group
	p := r.kept.partitions[PartitionID{Queue: 1}]
	for i := range r.model.messages {
		x := &r.model.messages[i]
		if _, ok := p.get(x.seq); ok {
			x.spilled, open[x.group] = false, x.seq
			continue
		}
		x.spilled = true
		require.Zero(r.T, x.receives, "message %d was received and is folded", x.seq)
	}
	for _, x := range r.model.messages {
		require.False(r.T, r.model.fifo && x.spilled && x.seq < open[x.group],
			"message %d is behind a later one of its group",
			x.seq)
	}
}

func (r *modelRun) drawHandle() (Handle, bool) {
	if len(r.handles) == 0 {
		return Handle{}, false
	}
	return r.handles[max(0, len(r.handles)-1-rapid.IntRange(0, 12).Draw(r.T, "handle"))], true
}

func (r *modelRun) delete() {
	if handle, ok := r.drawHandle(); ok {
		result := r.apply(Command{Kind: KindDelete, Deletes: []Handle{handle}})
		require.Equal(r.T, []Code{r.model.delete(r.nowMs, handle)}, result.Codes)
	}
}

func (r *modelRun) changeVisibility() {
	if handle, ok := r.drawHandle(); ok {
		change := VisibilityChange{Handle: handle,
			VisibilityMs: rapid.SampledFrom([]int64{0, 1000, 40_000, VisibilityMsMax}).Draw(r.T, "timeout")}
		result := r.apply(Command{Kind: KindVisibility, Changes: []VisibilityChange{change}})
		require.Equal(r.T, []Code{r.model.changeVisibility(r.nowMs, &change)}, result.Codes)
	}
}

// repeat sends a command once more. It must change nothing, and be answered as before, without the messages that have
// moved on since.
func (r *modelRun) repeat() {
	past := rapid.SampledFrom(r.past).Draw(r.T, "repeated")
	r.model.expire(r.nowMs)
	r.applyBoth(mustEncode(Command{Kind: KindExpire, Partition: PartitionID{Queue: 1}}))
	before := r.kept.Digest()
	result := r.applyBoth(past.operation)
	require.Equal(r.T, before, r.kept.Digest())
	if result.Code == StaleSession {
		return
	}
	require.Equal(r.T, past.result.Sent, result.Sent)
	require.Equal(r.T, past.result.Codes, result.Codes)
	for i := range result.Messages {
		require.Contains(r.T, past.result.Messages, result.Messages[i])
	}
}

func mustEncode(c Command) []byte { return c.Encode() }

// checkReads compares the reads at nowMs with the model, before a command has brought the state to that time.
func (r *modelRun) checkReads() {
	id := PartitionID{Queue: 1}
	stats, ok := r.kept.Stats(id, r.nowMs)
	require.True(r.T, ok)
	later := r.model
	later.messages, later.dedup = slices.Clone(later.messages), slices.Clone(later.dedup)
	later.flights, later.since = slices.Clone(later.flights), maps.Clone(later.since)
	later.expire(r.nowMs)
	folded := 0 // messages in segments that still count
	for _, x := range later.messages {
		folded += boolToInt(x.spilled && x.visibleMs <= r.nowMs)
	}
	// Otherwise the counts are estimates.
	if line := r.kept.partitions[id].spilledMain; line == nil || line.messages == folded {
		want := later.stats(r.nowMs)
		if line != nil && !r.model.fifo {
			want.OldestSentMs = stats.OldestSentMs // a delayed message may have got before older ones
		}
		require.Equal(r.T, want, stats)
	}
	receivable := r.kept.Receivable(id, r.nowMs)
	if r.model.flow.GroupInFlightMax == 0 { // otherwise it may also say true in vain; receive checks the rest
		require.Equal(r.T, len(later.deliverable(r.nowMs)) > 0 && !later.waits(r.nowMs), receivable)
	}
	if receivable || r.model.flow.GroupInFlightMax > 0 {
		return
	}
	// Nothing may become receivable before NextEvent says so.
	quietMs := r.nowMs + VisibilityMsMax
	if nextMs, ok := r.kept.NextEvent(id, r.nowMs); ok {
		require.Greater(r.T, nextMs, r.nowMs)
		quietMs = nextMs - 1
	}
	require.False(r.T, r.kept.Receivable(id, quietMs))
}

// apply gives a new command to both states, and lets the model's time pass.
func (r *modelRun) apply(c Command) *Result {
	r.seq++
	c.Session, c.Seq, c.LowWater = 1, r.seq, max(r.seq, 10)-9
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1}, r.version
	operation := c.Encode()
	r.model.expire(r.nowMs)
	result := r.applyBoth(operation)
	require.Equal(r.T, OK, result.Code)
	r.past = append(r.past, pastCommand{operation: operation, result: result})
	return result
}

func (r *modelRun) applyBoth(operation []byte) *Result {
	result := r.kept.Apply(r.nowMs, [][]byte{bytes.Clone(operation)})[0].(*Result)
	other := r.restored.Apply(r.nowMs, [][]byte{bytes.Clone(operation)})[0].(*Result)
	require.Equal(r.T, result.Encode(), other.Encode())
	require.Equal(r.T, r.kept.Digest(), r.restored.Digest())
	checkIndexes(r.T, r.kept)
	return result
}

func boolToInt(given bool) int {
	if given {
		return 1
	}
	return 0
}

// seedsToTry returns how many seeds a randomized test tries: all, or with -short a fifth, as package rapid does.
func seedsToTry(all uint64) uint64 {
	if testing.Short() {
		return (all + 4) / 5
	}
	return all
}
