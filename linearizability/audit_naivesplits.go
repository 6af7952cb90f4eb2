package linearizability

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This part of the audit's reference model covers splits. A queue that deduplicates, for which exactlyOnce is true,
// assigns messages to partitions by the hash of a key: the message group in a FIFO queue, and otherwise the
// deduplication ID. To add a partition, it splits an existing one, the parent. The new partition, the child, takes over
// half of the parent's keys. A partition's name is "queue/number".
//
// The queue's settings list all its splits, and each partition gets new settings in a command of its own. The parent
// splits when it gets settings that list a new split of it (naiveSlot.split), unless it has to wait. The child may get
// those settings first, when it does not exist yet. The model then gives them to the parent (applyToParent).
//
// The word move is reserved for messages that go to another queue (audit_naivemoves.go). A transfer is the command that
// stores them there, and a move task redrives the messages of a dead-letter queue.

// naiveSplits is what a partition knows about the splits of its queue.
type naiveSplits struct {
	// partitionCount is how many partitions the queue has, including those that splits have added.
	partitionCount int
	// parents has one entry for each split of the queue, in order: the number of the partition that was split.
	parents []int
	// splitsDone is how many entries of parents this partition has processed.
	splitsDone int
	// Messages with sequence numbers up to lastSeqAtSplit may have gone to a partition that was split off from this one.
	lastSeqAtSplit uint64
}

// childNumber returns the number of the partition that the queue's split with the given index creates. Added partitions
// follow the original ones.
func (n *naiveSplits) childNumber(split int) int { return n.partitionCount - len(n.parents) + split }

// partitionOf returns the number of the partition that a key belongs to after the queue's first splitCount splits.
func (n *naiveSplits) partitionOf(key string, splitCount int) int {
	// The key's hash selects one of the original partitions, which the queue had before any split.
	original := n.partitionCount - len(n.parents)
	h := fnv.New64a()
	h.Write([]byte(key)) // a hash never returns an error
	partition := int(h.Sum64() % uint64(original))

	// Each split of the key's partition uses one more bit of the hash. If the bit is 1, the key goes to the new partition.
	bits := h.Sum64() / uint64(original)
	for i, parent := range n.parents[:splitCount] {
		if parent == partition {
			if bits%2 == 1 {
				partition = n.childNumber(i)
			}
			bits /= 2
		}
	}
	return partition
}

// siblingOf returns the name of the partition with the given number in the same queue as partition.
func siblingOf(partition string, number int) string {
	queue, _, _ := strings.Cut(partition, "/")
	return fmt.Sprintf("%s/%d", queue, number)
}

// numberOf returns the number in a partition's name.
func numberOf(partition string) int {
	_, number, _ := strings.Cut(partition, "/")
	n, _ := strconv.Atoi(number)
	return n
}

// parentToSplit returns the parent of c's partition, if that partition is a child that does not exist yet. Only the
// settings in c can show that, so ok is also false if c has none.
func (s *naiveSlot) parentToSplit(c *appliedCommand) (parent string, ok bool) {
	if !c.hasSettings() || s.partitions[c.partition] != nil || !c.settings.exactlyOnce() {
		return "", false
	}
	// Added partitions are numbered after the original ones, so this is the partition's index in c.settings.parents.
	original := c.settings.partitionCount - len(c.settings.parents)
	index := numberOf(c.partition) - original
	if index < 0 || index >= len(c.settings.parents) {
		return "", false
	}
	return siblingOf(c.partition, c.settings.parents[index]), true
}

// exactlyOnce is naivePartition.exactlyOnce for a partition that has these settings.
func (s *appliedSettings) exactlyOnce() bool { return s.fifo || s.delivery == deliveredExactlyOnce }

// applyToParent gives the parent the settings in c, a command for a child that does not exist yet. The parent then
// splits, which creates the child, unless the split has to wait. No message is stored in the wrong partition, because
// only "configure" and "drop" commands have settings.
func (s *naiveSlot) applyToParent(c *appliedCommand, parent string) {
	forParent := *c
	forParent.partition = parent
	// execute compares the model's result with the logged one, c.code. The log has no result for the parent, so pass
	// "ok", which has no side effect, and ignore a mismatch.
	forParent.code = "ok"
	_ = s.execute(&forParent)
}

// splitPending reports whether the partition's settings have a split that it has not processed yet.
func (p *naivePartition) splitPending() bool { return p.exactlyOnce() && p.splitsDone < len(p.parents) }

// findAcrossSplits returns the message with the sequence number seq, or nil. It searches the partition p, and the
// partitions that were split off from p. name is the name of p.
func (s *naiveSlot) findAcrossSplits(name string, p *naivePartition, seq uint64) *naiveMsg {
	m := p.find(seq)
	for i, parent := range p.parents {
		if m != nil || seq > p.lastSeqAtSplit { // found, or sent after the latest split
			break
		}
		childName := siblingOf(name, p.childNumber(i))
		child := s.partitions[childName]
		if parent == numberOf(name) && child != nil {
			child.advanceTime(s.nowMs)
			m = s.findAcrossSplits(childName, child, seq)
		}
	}
	return m
}

// misrouted reports whether a send or a transfer has a message whose key belongs to another partition since a split.
func (p *naivePartition) misrouted(c *appliedCommand) bool {
	elsewhere := func(key string) bool {
		return p.exactlyOnce() && len(p.parents) > 0 && p.partitionOf(key, len(p.parents)) != numberOf(c.partition)
	}
	if slices.ContainsFunc(c.sends, func(m appliedMsg) bool { return elsewhere(p.keyOf(m.group, m.dedup)) }) {
		return true
	}
	return p.fifo && slices.ContainsFunc(c.transfer.moved, func(m appliedMoved) bool { return elsewhere(m.group) })
}

// keyOf returns the key that selects a message's partition.
func (p *naivePartition) keyOf(group, dedup string) string {
	if p.fifo {
		return group
	}
	return dedup
}

// split performs the pending splits of the partition p, which is called name. A split waits while messages are spilled
// to disk or are moving to another queue, and in a FIFO queue also while their bodies are on disk (evicted).
func (s *naiveSlot) split(name string, p *naivePartition) {
	mustWait := func(m *naiveMsg) bool { return m.isMoving() || (p.fifo && m.evicted) }
	for p.splitPending() {
		switch {
		case p.parents[p.splitsDone] != numberOf(name):
			p.splitsDone++ // this split divides another partition
		case p.backlogSpilled() || slices.ContainsFunc(p.messages, mustWait):
			return
		default:
			s.splitOnce(name, p)
		}
	}
}

// splitOnDisk executes the command "split", with which the leader ends a split's wait for messages on disk. The command
// may be rejected, because the model does not know whether the leader has read all these messages.
func (s *naiveSlot) splitOnDisk(p *naivePartition, c *appliedCommand) error {
	if c.code != "ok" || !p.splitPending() || slices.ContainsFunc(p.messages, (*naiveMsg).isMoving) {
		return want(c.code, "elsewhere")
	}
	s.splitOnce(c.partition, p)
	s.split(c.partition, p)
	return nil
}

// splitOnce performs the next pending split, whose parent is p.
func (s *naiveSlot) splitOnce(name string, p *naivePartition) {
	number := p.childNumber(p.splitsDone)
	p.splitsDone++
	childName := siblingOf(name, number)
	s.partitions[childName] = p.splitOff(number)
	s.shared.servingSlot[childName] = s
	s.shared.splitFrom[childName] = name
}

// splitOff returns the new partition with the given number, and hands it its share of p's state. p.splitsDone must
// already count this split.
func (p *naivePartition) splitOff(number int) *naivePartition {
	child := *p          // the child starts with the parent's settings and clock
	child.attempts = nil // splitAttempts gives it its share
	// The retry of a transfer that the parent has stored may now go to the child, which must recognize it too.
	child.lastMoveByOrigin = maps.Clone(p.lastMoveByOrigin)
	child.lastSeqAtSplit = 0 // nothing has been split off from the child yet
	child.lastMoveNumber = 0 // each partition numbers its own moves

	child.tasks = p.splitTasks()

	// Divide the messages between child and parent. They follow their key only in a FIFO queue, and otherwise all stay.
	goesToChild := func(m *naiveMsg) bool { return p.fifo && p.partitionOf(m.group, p.splitsDone) == number }
	child.messages = slices.DeleteFunc(slices.Clone(p.messages), func(m *naiveMsg) bool { return !goesToChild(m) })
	p.messages = slices.DeleteFunc(slices.Clone(p.messages), goesToChild)

	// Divide the deduplication IDs in the same way. They follow their key in every queue.
	idGoesToChild := func(a naiveSend) bool { return p.partitionOf(p.keyOf(a.group, a.dedup), p.splitsDone) == number }
	child.recentSends = slices.DeleteFunc(slices.Clone(p.recentSends), func(a naiveSend) bool { return !idGoesToChild(a) })
	p.recentSends = slices.DeleteFunc(slices.Clone(p.recentSends), idGoesToChild)

	p.splitAttempts(&child)

	// In a FIFO queue, any message that was sent up to now may have gone to the child. lastSeqAtSplit tells
	// findAcrossSplits to look for such messages there.
	if p.fifo {
		p.lastSeqAtSplit = p.lastSeq
	}

	// Sequence numbers are divided into ranges of 2^rangeBits numbers. After the queue's n-th split, the parent continues
	// in range 2n and the child in range 2n+1. No other partition uses these, so new numbers are unique and keep rising.
	const rangeBits = 40
	p.lastSeq = uint64(2*p.splitsDone) << rangeBits
	child.lastSeq = uint64(2*p.splitsDone+1) << rangeBits
	return &child
}

// splitTasks returns the move tasks for a partition that is split off from p. A task continues in both partitions, each
// at half the rate.
func (p *naivePartition) splitTasks() []naiveTask {
	const oneMessage = 1000 // rateMilli and credit are in thousandths of a message
	childTasks := slices.Clone(p.tasks)
	for i := range p.tasks {
		task := &p.tasks[i]
		// The rate changes, so the check of the rate (stepTask) begins again, with a new start and no moves.
		task.startedMs = p.timeMs
		task.movesStarted = 0
		// Both tasks may start with a full token bucket (credit). It holds one second of the old rate, and at least one
		// message.
		task.credit = max(task.rateMilli, oneMessage)
		childTask := &childTasks[i]
		*childTask = *task
		childTask.moved = 0 // the parent keeps the count that lists of tasks show

		if task.rateMilli > 1 { // half of 1 would be 0, which means no limit
			childTask.rateMilli = task.rateMilli / 2
			task.rateMilli -= childTask.rateMilli
		}
	}
	return childTasks
}

// splitAttempts divides the receive attempts: the remembered results of FIFO receives with an attempt ID. The messages
// must have been divided already. An attempt follows its messages, and is forgotten if the split has separated them.
func (p *naivePartition) splitAttempts(child *naivePartition) {
	for _, a := range slices.Clone(p.attempts) {
		inChild := 0
		for _, m := range a.got {
			if child.find(m.seq) != nil {
				inChild++
			}
		}
		if inChild > 0 {
			p.attempts = slices.DeleteFunc(p.attempts, func(other naiveAttempt) bool { return other.id == a.id })
		}
		if inChild == len(a.got) {
			child.attempts = append(child.attempts, a)
		}
	}
}
