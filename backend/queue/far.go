package queue

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Messages with long delays (later.go) can be many, and wait for years. So the slot's leader folds those that are due
// last into runs of their own, which the slot stores like others (line.go), and opens a run shortly before its first
// message is due:
//
//	open: due today, tomorrow      far: [run: in two weeks][run: in six to eight months][run: in five years]
//	                          <- KindUnfold                                           KindFold with a DueMs ->
//
// They come back as they were. If that happens too late, because the slot had no leader, they are due at that moment.

const (
	// farParts is into how many parts the time until the last message of a run is due is divided. All messages of the
	// run are due in the last part. So the rest of a run that opens is due soon, and messages fold and open at most
	// some ten times in ten years.
	farParts = 4
	// farPlaces is a bit in the places of these runs, so that they are behind the line. The others are the second at
	// which the first message is due, and the last farNumberBits of the run's number.
	farPlaces     = 1 << 42
	farNumberBits = 10
	// Folded has the bits that the numbers have which Peek gives to messages in these runs. The others are the place of
	// the run, and the message's own in the run.
	Folded     = Unopened | laterSeqs
	foldedBits = 9
	// inRun is a bit in the receive of a Handle that Peek gives to such a message. The others are the number of the
	// run, which has to open before the message can be deleted.
	inRun = 1 << 31
)

// Delayed reports whether the messages of the run have long delays. Its times are then those at which they are due.
func (r *Run) Delayed() bool { return r.Place >= farPlaces }

// numbered returns the closed run with a number.
func (l *line) numbered(number uint64) (found run, ok bool) {
	if l == nil {
		return run{}, false
	}
	l.runs.Ascend(func(r run) bool {
		if ok = r.number == number; ok {
			found = r
		}
		return !ok
	})
	return found, ok
}

// foldFar makes a run of the open messages that are due last, at most so many, unless they are due before dueMs.
func (p *partition) foldFar(most int, dueMs int64) *Result {
	folded := p.dueLast(most, dueMs)
	if len(folded) == 0 {
		return &Result{}
	}
	var r run
	for i := range folded {
		r.add(&folded[i], p.bornMs(&folded[i]))
		p.remove(folded[i])
	}
	p.lastRun++
	r.close(p.lastRun)
	r = p.addFar(r)
	p.closedRuns = append(p.closedRuns, r.of(p.id))
	return &Result{Folded: seqsOf(folded)}
}

// dueLast returns the messages for a far run, in order of their numbers.
func (p *partition) dueLast(most int, dueMs int64) (found []message) {
	if p.settings.FIFO { // they are behind a source, and may be next at any time
		return nil
	}
	looked, bytes := 0, 0
	p.hidden.Descend(func(at timeKey) bool {
		if looked++; at.visibleAtMs < dueMs || looked > foldLookMax {
			return false
		}
		if at.seq < laterSeqs || scheduleOf(p.schedules, at.seq) >= 0 {
			return true
		}
		m := p.mustGet(at.seq)
		if bytes += m.content.size(); len(found) > 0 && bytes > runBytesMax {
			return false
		}
		if len(found) == 0 {
			dueMs = max(dueMs, at.visibleAtMs-(at.visibleAtMs-p.advancedMs)/farParts)
		}
		found = append(found, m)
		return len(found) < most
	})
	slices.SortFunc(found, func(a, b message) int { return cmp.Compare(a.seq, b.seq) })
	return found
}

// addFar adds a closed run, and returns it with its place.
func (p *partition) addFar(r run) run {
	if p.far == nil {
		p.far = newLine(RunMessagesMax, 0)
	}
	r.place = farPlaces | r.oldestMs/1000<<farNumberBits | int64(r.number)&(1<<farNumberBits-1)
	for p.far.runs.Has(r) {
		r.place++
	}
	p.far.insert(r)
	return r
}

// openFar opens a far run.
func (p *partition) openFar(r run, records []byte) *Result {
	opened, err := p.decode(records)
	if err != nil || r.sum != xxhash.Sum64(records) {
		return &Result{Code: BadCommand}
	}
	p.far.runs.Delete(r)
	p.far.count(&r, -1)
	p.endLines()
	for i := range opened {
		m := &opened[i]
		m.visibleAtMs = max(m.visibleAtMs, p.advancedMs+1)
		p.add(m)
	}
	return &Result{Folded: seqsOf(opened)}
}

// foldedExpired reports whether the retention of a message in a run is over at nowMs. In a far run it has not begun.
func (p *partition) foldedExpired(l *line, m *message, nowMs int64) bool {
	return !m.later() && (p.bornMs(m) <= l.horizonMs || p.expired(m, nowMs))
}

// FoldableLater returns the partition with the most open messages that have long delays, and by how many they are more
// than may stay. folds says which partitions are asked. n is 0 if there is none, or none that is due at dueMs or later.
func (m *State) FoldableLater(stay int, dueMs int64, folds func(PartitionID) bool) (id PartitionID, n int) {
	for candidate, p := range m.partitions {
		more := p.delayed - len(p.schedules) - stay
		if more <= 0 || more < n || more == n && candidate.Compare(id) > 0 || !folds(candidate) ||
			len(p.dueLast(1, dueMs)) == 0 {
			continue
		}
		id, n = candidate, more
	}
	return id, n
}

// DueRuns returns the far runs with messages that are due by a time, at most so many. Partitions take turns.
func (m *State) DueRuns(byMs int64, most int) (due []Opening) {
	var waiting []PartitionID
	for id, p := range m.partitions {
		if p.far != nil {
			waiting = append(waiting, id)
		}
	}
	slices.SortFunc(waiting, PartitionID.Compare)
	var turns [][]Opening // the first run of each partition, the second ones, and so on
	for _, id := range waiting {
		turn := 0
		m.partitions[id].far.runs.Ascend(func(r run) bool {
			if r.oldestMs/1000 > byMs/1000 || turn == most {
				return false
			}
			if turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], Opening{Partition: id, Run: r.of(id)})
			turn++
			return true
		})
	}
	due = slices.Concat(turns...)
	return due[:min(len(due), most)]
}

// RunsToDelete returns the far runs that have messages which a command deletes, as Peek has named these.
func (m *State) RunsToDelete(c *Command) (runs []Opening) {
	p := m.partition(c.Partition)
	for _, handle := range c.Deletes {
		if p == nil || handle.Receive < inRun {
			continue
		}
		number := uint64(handle.Receive &^ inRun)
		if r, ok := p.far.numbered(number); ok && !slices.ContainsFunc(
			runs, func(o Opening) bool { return o.Run.ID.Number == number },
		) {
			runs = append(runs, Opening{Partition: p.id, Run: r.of(p.id)})
		}
	}
	return runs
}

// foldedSeq returns the number that Peek gives to a message of a far run.
func foldedSeq(place int64, at int) uint64 {
	return Folded | uint64(place&^farPlaces)<<foldedBits | uint64(at)
}

// peekFar calls add with the messages of far runs behind a number that Peek gave one, until add returns false. It comes
// to an end at a run that is neither in memory nor the one that was read, and returns that.
func (p *partition) peekFar(after uint64, read *Run, add func(m *message, handle Handle) bool) (missing *Run) {
	next, more := max(after+1, Folded), true
	if read != nil { // those before it had nothing
		next = max(next, foldedSeq(read.Place, 0))
	}
	p.far.runs.AscendGreaterOrEqual(run{place: farPlaces | int64(next&^Folded>>foldedBits)}, func(r run) bool {
		if foldedSeq(r.place, r.messages-1) < next {
			return true
		}
		var stored []message
		stored, missing = p.peekRun(&r, read)
		for i := range stored {
			m := stored[i]
			handle := Handle{Seq: m.seq, Receive: inRun | uint32(r.number)}
			m.seq = foldedSeq(r.place, i)
			if more = m.seq < next || add(&m, handle); !more {
				break
			}
		}
		return more && stored != nil
	})
	return missing
}
