package linearizability

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// How the naive queue gets more partitions: each new one takes a part of the message groups, or of the deduplication
// IDs, of an old one.

// naiveSplits is what a partition knows of the splits of its queue.
type naiveSplits struct {
	partitions int   // how many the queue has
	grown      []int // from which partitions the last of them were split
	splits     int   // how many of grown are done
	splitSeq   uint64
}

// home returns the partition of a key when so many partitions had been added.
func (n *naiveSplits) home(key string, added int) int {
	first := n.partitions - len(n.grown)
	h := fnv.New64a()
	h.Write([]byte(key)) // a hash never returns an error
	at, rest := int(h.Sum64()%uint64(first)), h.Sum64()/uint64(first)
	for i, of := range n.grown[:added] {
		if of == at {
			if rest%2 == 1 {
				at = first + i
			}
			rest /= 2
		}
	}
	return at
}

func siblingOf(partition string, number int) string {
	queue, _, _ := strings.Cut(partition, "/")
	return fmt.Sprintf("%s/%d", queue, number)
}

func numberOf(partition string) int {
	_, number, _ := strings.Cut(partition, "/")
	n, _ := strconv.Atoi(number)
	return n
}

// splitFor makes the partition of a command with settings by a split, if it comes from one. It returns false if that
// has to wait.
func (s *naiveSlot) splitFor(c *appliedCommand) bool {
	at := numberOf(c.partition) - c.settings.partitions + len(c.settings.grown)
	hashed := c.settings.fifo || c.settings.delivery == deliveredExactlyOnce
	if c.settings.version == 0 || s.partitions[c.partition] != nil || at < 0 || at >= len(c.settings.grown) || !hashed {
		return true
	}
	told := *c
	told.partition, told.code = siblingOf(c.partition, c.settings.grown[at]), "ok"
	_ = s.execute(&told) // its result is in no log
	return s.partitions[c.partition] != nil
}

// unsplit reports whether the partition waits for a split.
func (p *naivePartition) unsplit() bool { return p.exact() && p.splits < len(p.grown) }

// follow returns a message of a partition, also if it has gone to one that was split from it.
func (s *naiveSlot) follow(name string, p *naivePartition, seq uint64) *naiveMsg {
	m := p.find(seq)
	for i, of := range p.grown {
		sibling := siblingOf(name, p.partitions-len(p.grown)+i)
		if next := s.partitions[sibling]; m == nil && seq <= p.splitSeq && of == numberOf(name) && next != nil {
			next.pass(s.nowMs)
			m = s.follow(sibling, next, seq)
		}
	}
	return m
}

// misplaced reports whether a command brings a message that belongs to another partition since a split.
func (p *naivePartition) misplaced(c *appliedCommand) bool {
	elsewhere := func(key string) bool {
		return p.exact() && len(p.grown) > 0 && p.home(key, len(p.grown)) != numberOf(c.partition)
	}
	return slices.ContainsFunc(c.sends, func(m appliedMsg) bool { return elsewhere(p.keyOf(m.group, m.dedup)) }) ||
		p.fifo && slices.ContainsFunc(c.transfer.moved, func(m appliedMoved) bool { return elsewhere(m.group) })
}

// keyOf returns by which key the queue chooses the partition of a message.
func (p *naivePartition) keyOf(group, dedup string) string {
	if p.fifo {
		return group
	}
	return dedup
}

// split carries out the splits that a partition's settings ask for, unless a message is folded or set aside.
func (s *naiveSlot) split(name string, p *naivePartition) {
	busy := p.anyFolded() || slices.ContainsFunc(p.messages, func(m *naiveMsg) bool {
		return m.move > 0 || p.fifo && m.evicted
	})
	for p.unsplit() {
		if p.grown[p.splits] != numberOf(name) {
			p.splits++
			continue
		}
		if busy {
			return
		}
		p.splits++
		last := p.partitions - len(p.grown) + p.splits - 1
		next := *p
		next.attempts, next.arrivals, next.tasks = nil, maps.Clone(p.arrivals), slices.Clone(p.tasks)
		for i := range next.tasks {
			t, own := &next.tasks[i], &p.tasks[i]
			own.startedMs, own.asides, own.credit = p.timeMs, 0, max(own.rateMilli, 1000) // of the faster rate
			t.startedMs, t.asides, t.credit = own.startedMs, own.asides, own.credit
			if t.moved = 0; t.rateMilli > 1 {
				t.rateMilli, own.rateMilli = t.rateMilli/2, own.rateMilli-own.rateMilli/2
			}
		}
		goes := func(m *naiveMsg) bool { return p.fifo && p.home(m.group, p.splits) == last }
		next.messages = slices.DeleteFunc(slices.Clone(p.messages), func(m *naiveMsg) bool { return !goes(m) })
		p.messages = slices.DeleteFunc(slices.Clone(p.messages), goes)
		repeats := func(a naiveSend) bool {
			return p.home(p.keyOf(a.group, a.dedup), p.splits) == last
		}
		next.accepted = slices.DeleteFunc(slices.Clone(p.accepted), func(a naiveSend) bool { return !repeats(a) })
		p.accepted = slices.DeleteFunc(slices.Clone(p.accepted), repeats)
		next.splitSeq, next.lastMove = 0, 0
		for _, a := range slices.Clone(p.attempts) {
			gone := 0
			for _, m := range a.got {
				if next.find(m.seq) != nil {
					gone++
				}
			}
			if gone > 0 {
				p.attempts = slices.DeleteFunc(p.attempts, func(other naiveAttempt) bool { return other.id == a.id })
			}
			if gone == len(a.got) {
				next.attempts = append(next.attempts, a)
			}
		}
		if p.fifo {
			p.splitSeq = p.lastSeq
		}
		p.lastSeq, next.lastSeq = uint64(2*p.splits)<<40, uint64(2*p.splits+1)<<40
		s.partitions[siblingOf(name, last)] = &next
		s.moves.home[siblingOf(name, last)], s.moves.splitFrom[siblingOf(name, last)] = s, name
	}
}
