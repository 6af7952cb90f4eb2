package queue

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// When consumers are down, most messages of a queue wait for hours. An open message takes some 300 bytes of memory
// besides its own, for its places in the indexes. So the slot's leader can fold a backlog into runs:
//
//	open messages                       line: [run 7][run 8][run 9] ... [growing run]
//	        | KindFold: the newest ones        ^                              ^
//	        +----------------------------------+                              | sends
//	        ^ KindUnfold: the first run        |
//	        +----------------------------------+
//
// While a partition has a line, new messages join its end. Receives only see open messages, so the leader must unfold
// runs before the consumers get to them. As soon as the line is empty, new messages are open again. A short queue never
// has a line.
//
// Only messages that nobody has received are folded. So receipt handles, sessions and attempt IDs always name open
// messages. Of a message group of a FIFO queue only the end is folded, and what is sent later joins behind it. So the
// order stays.
//
// Messages of tenants stay open (fair.go), because one tenant's backlog in the line would make the others wait. So do
// the delayed messages of a standard queue.
//
// A slot with a disk (State.Stored) stores the closed runs there. Then neither the state nor its snapshots have their
// messages, and KindUnfold brings them back.

// Fold is a command to fold messages.
type Fold struct {
	// Most is how many messages this run and the later ones of the line may have, 1 to RunMessagesMax.
	Most int
	// DueMs folds messages with long delays instead, which are due then or later; see far.go. It is 0 for all others.
	DueMs int64
}

// Unfold is a command to open the first run of a line, or any far run.
type Unfold struct {
	// Run is the number of the run, 0 if it still grows.
	Run uint64
	// Records are those of the run. There are none if the run still grows, because all replicas have them in memory.
	Records []byte
}

// line is the folded part of a partition's backlog. It is never empty. The number of messages in it is that of its
// runs, also if some of them have expired.
type line struct {
	runs *sorted.Set[run]
	// growing gets the new messages. It is the last run, and has no number yet. It may be empty.
	growing run
	// most is how many messages a run may have, as the latest fold said.
	most int
	// horizonMs is a time: the retention of all messages born up to it has ended. It never goes back, so a message that
	// was expired for a moment does not return when the queue gets a longer retention.
	horizonMs int64
	// messages, bytes and recordBytes are sums over all runs. digest is the sum of the hashes of the closed ones. held is
	// how many bytes of records are in memory, which is no part of the state.
	messages                 int
	bytes, recordBytes, held int64
	digest                   uint64
}

func newLine(most int, horizonMs int64) *line {
	return &line{runs: sorted.New(compareRuns), most: most, horizonMs: horizonMs}
}

// clone returns a copy that does not change. It copies no message.
func (l *line) clone() *line {
	if l == nil {
		return nil
	}
	copied := *l
	copied.runs = l.runs.Clone()
	return &copied
}

// count adds a run to the sums, or takes it off with a sign of -1.
func (l *line) count(r *run, sign int) {
	l.messages += sign * r.messages
	l.bytes += int64(sign) * r.bytes
	l.recordBytes += int64(sign * r.size)
	l.held += int64(sign * len(r.records))
	if r.number != 0 {
		l.digest += uint64(sign) * mix(r.number, r.sum)
	}
}

// add adds a closed run before the others, or else behind them, and returns it with its place.
func (l *line) add(r run, first bool) run {
	if next, ok := l.runs.Min(); ok && first {
		r.place = next.place - 1
	} else if last, ok := l.runs.Max(); ok {
		r.place = last.place + 1
	}
	l.insert(r)
	return r
}

// insert adds a closed run in its place.
func (l *line) insert(r run) {
	l.count(&r, 1)
	l.runs.ReplaceOrInsert(r)
}

// first returns the first run, which may be the growing one.
func (l *line) first() run {
	if first, ok := l.runs.Min(); ok {
		return first
	}
	return l.growing
}

// ascend calls visit with the runs in order until it returns false. The growing one is the last, unless it is empty.
func (l *line) ascend(visit func(run) bool) {
	more := true
	l.runs.Ascend(func(r run) bool {
		more = visit(r)
		return more
	})
	if more && l.growing.messages > 0 {
		visit(l.growing)
	}
}

// removeFirst removes the first run.
func (l *line) removeFirst() {
	first, ok := l.runs.DeleteMin()
	if !ok {
		first, l.growing = l.growing, run{}
	}
	l.count(&first, -1)
}

// hash returns a hash of the line.
func (l *line) hash() uint64 { return mix(l.digest+uint64(l.growing.messages), uint64(l.recordBytes)) }

// folds reports whether m may be in a run.
func (p *partition) folds(m *message) bool {
	return m.receives == 0 && m.move == 0 && (p.settings.FIFO || m.content.group == "" && !m.hidden(p.advancedMs))
}

// grow adds a new message to the end of the line.
func (p *partition) grow(m *message) {
	l := p.line
	if !l.growing.takes(m, l.most) {
		p.closeGrowing()
	}
	l.count(&l.growing, -1)
	l.growing.add(m, p.bornMs(m))
	l.count(&l.growing, 1)
}

// closeGrowing gives the growing run a number, and begins another one.
func (p *partition) closeGrowing() {
	r := p.line.growing
	p.line.count(&r, -1)
	p.line.growing = run{}
	p.closeRun(r, false)
}

// closeRun gives a run its number, and adds it to the line, before the other runs or else behind them.
func (p *partition) closeRun(r run, first bool) {
	p.lastRun++
	r.close(p.lastRun)
	r = p.line.add(r, first)
	p.closedRuns = append(p.closedRuns, r.of(p.id))
}

// foldLookMax bounds the messages that one fold looks at, because commands wait meanwhile.
const foldLookMax = 8 * RunMessagesMax

// executeFold is the effect of KindFold.
func (*State) executeFold(p *partition, c *Command) *Result {
	if c.Fold.DueMs > 0 {
		return p.foldFar(c.Fold.Most, c.Fold.DueMs)
	}
	return p.fold(c.Fold.Most)
}

// fold makes a run of the newest open messages, at most so many, and puts it before the line. The result names them.
func (p *partition) fold(most int) *Result {
	if p.line != nil && p.line.growing.messages > 0 {
		p.closeGrowing()
	}
	folded := p.newest(most)
	if len(folded) == 0 {
		return &Result{}
	}
	if p.line == nil {
		p.line = newLine(most, p.advancedMs-p.settings.RetentionMs)
	}
	p.line.most = most
	var r run
	for i := range folded {
		r.add(&folded[i], p.bornMs(&folded[i]))
	}
	for _, m := range slices.Backward(folded) { // each is then the last of its group
		p.remove(m)
	}
	p.closeRun(r, true)
	return &Result{Folded: seqsOf(folded)}
}

func seqsOf(messages []message) []uint64 {
	seqs := make([]uint64, len(messages))
	for i := range messages {
		seqs[i] = messages[i].seq
	}
	return seqs
}

// newest returns the newest messages that fold, in order. A message of a FIFO queue stays if a later one of its group
// does.
func (p *partition) newest(most int) []message {
	var found []message
	looked, bytes, stays := 0, 0, map[string]bool{}
	p.messages.DescendLessThan(message{seq: laterSeqs}, func(m message) bool {
		looked++
		switch size := m.content.size(); {
		case !p.folds(&m) || stays[m.content.group]:
			if p.settings.FIFO {
				stays[m.content.group] = true
			}
		case len(found) > 0 && bytes+size > runBytesMax:
			return false
		default:
			found = append(found, m)
			bytes += size
		}
		return len(found) < most && looked < foldLookMax
	})
	slices.Reverse(found)
	return found
}

// unfold opens the first run. It changes nothing if that is another one, because a command may come late or twice. The
// growing run has number 0, and needs no records.
func (p *partition) unfold(u *Unfold, level int) *Result {
	if far, ok := p.far.numbered(u.Run); ok {
		return p.openFar(far, u.Records)
	}
	if p.line == nil {
		return &Result{}
	}
	first := p.line.first()
	switch {
	case u.Run != first.number:
		return &Result{}
	case u.Run == 0:
		u = &Unfold{Records: first.records}
	case first.sum != xxhash.Sum64(u.Records):
		return &Result{Code: BadCommand}
	}
	opened, err := p.decode(u.Records)
	if err != nil {
		return &Result{Code: BadCommand}
	}
	horizonMs := p.line.horizonMs
	p.line.removeFirst()
	p.endLines()
	for _, m := range opened {
		if p.bornMs(&m) <= horizonMs {
			p.lapse(1)
			continue
		}
		if m.hidden(p.advancedMs) && p.settings.delays(&m, level) {
			m.visibleAtMs = m.sentMs + p.settings.DelayMs
		}
		p.put(&m)
	}
	return &Result{Folded: seqsOf(opened)}
}

// expireRuns removes the runs at the front of the line of which all messages have expired.
func (p *partition) expireRuns() {
	l := p.line
	l.horizonMs = max(l.horizonMs, p.advancedMs-p.settings.RetentionMs)
	for l.messages > 0 && l.first().newestMs <= l.horizonMs {
		p.lapse(l.first().messages)
		l.removeFirst()
	}
	p.endLines()
}

// lineStats returns about how the messages of the line count at nowMs. All count as visible, also those that a FIFO
// queue still delays.
func (p *partition) lineStats(nowMs int64) Stats {
	if p.line == nil {
		return Stats{}
	}
	stats := Stats{Visible: p.line.messages, Bytes: p.line.bytes}
	horizonMs := max(p.line.horizonMs, nowMs-p.settings.RetentionMs)
	p.line.ascend(func(r run) bool {
		gone := r.bornBy(horizonMs)
		stats.Visible -= gone
		stats.Bytes -= r.bytes * int64(gone) / int64(r.messages)
		if gone < r.messages {
			stats.OldestSentMs = max(r.oldestMs, horizonMs+1)
		} else {
			stats.Missed += uint64(gone)
		}
		return gone == r.messages
	})
	return stats
}

// write adds the run to a snapshot, or only names it.
func (r *run) write(out *chunkWriter, named bool) {
	out.encode(recordRun, runRecordValues-countOf(named), func(w *msgpack.Writer) {
		w.Uint64(r.number)
		w.Uint64(uint64(r.messages))
		w.Int64(r.bytes)
		w.Int64(r.oldestMs)
		w.Int64(r.newestMs)
		w.Uint64(r.sum)
		w.Uint64(uint64(r.size))
		if !named {
			w.Bytes(r.records)
		}
	})
}

// write adds the records of the line to a snapshot. If the slot stores closed runs, the snapshot only names them.
func (l *line) write(out *chunkWriter, stored bool) {
	l.ascend(func(r run) bool {
		r.write(out, stored && r.number != 0)
		return true
	})
	out.encode(recordLine, 2, func(w *msgpack.Writer) {
		w.Uint64(uint64(l.most))
		w.Int64(l.horizonMs)
	})
}
