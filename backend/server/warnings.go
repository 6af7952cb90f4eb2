package server

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/backend/budget"
	"chasqui/backend/caps"
	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replication"
)

// This file reports shortages of memory and disk space as health problems, which "chasqui status" shows. Each problem
// names the largest queues. Package budget gives each queue a fair share of these resources, and limits only the queues
// above their shares.

// largestQueuesShown is how many of the largest queues a problem names.
const largestQueuesShown = 3

// The queues count as a cause of a full disk if they store at least causeBytesMin, and 1/causeParts of the used bytes.
// The part is small, because the snapshots and the other hosts of a machine store the same messages again.
const causeBytesMin, causeParts = 1 << 20, 10

func (s *Server) reportMemoryFull() {
	s.host.Problems.Clear(health.MemoryLow, "")
	s.host.Problems.Note(health.MemoryFull, "", s.describeMemory(", so the largest queues reject sends"))
}

// Memory returns the memory that messages use, and its limit, 0 if there is none.
func (s *Server) Memory() (used, limit int64) { return s.budget.Used(), s.cfg.MaxStateBytes }

// QueueCount returns how many queues have a partition on this host.
func (s *Server) QueueCount() int { return s.budget.QueueCount() }

// CheckMemory measures the messages of all slots, and reports or clears the memory problems. It must be called about
// every second. Otherwise a host may continue to reject sends after its queues have been emptied.
func (s *Server) CheckMemory() {
	reloadsWait := s.updateBudget()
	problems := s.host.Problems
	load := s.budget.Load()
	if !load.Full() {
		s.rejectedForMemory.Store(false)
		problems.Clear(health.MemoryFull, "")
	}
	// Spilled segments stay in memory until they are written to disk. load includes them, and Resident does not. If load
	// is high but Resident is small, the cause is a slow disk, which is reported as a problem of its own.
	residentIsSmall := s.budget.Resident() <= load.Limit/100*budget.LowPercent
	switch {
	case residentIsSmall && !s.rejectedForMemory.Load() && !reloadsWait:
		problems.Clear(health.MemoryLow, "")
	case s.rejectedForMemory.Load() || s.budget.Plan().AboveLimit():
		s.reportMemoryFull()
	case reloadsWait:
		problems.Note(health.MemoryLow, "",
			s.describeMemory(", so the largest queues cannot deliver messages from disk until others are deleted"))
	case load.Above(budget.LowPercent):
		problems.Note(health.MemoryLow, "", s.describeMemory(""))
	default:
		problems.Clear(health.MemoryLow, "")
	}
}

// updateBudget brings the budget up to date. It reports whether consumers wait because there is no memory to reload
// messages from disk.
func (s *Server) updateBudget() (reloadsWait bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, slot := range s.slots {
		slot.UpdateSize()
	}
	s.budget.Refresh()
	for _, slot := range s.slots {
		if slot.FollowBudget() { // adapts spilling and reloading to the new shares; true if reloads wait for memory
			reloadsWait = true
		}
	}
	s.divideHistory()
	return reloadsWait
}

// divideHistory gives each slot a fair share of the memory pages for message histories (package history). The caller
// holds mu.
func (s *Server) divideHistory() {
	var sizes []int64
	for _, slot := range s.slots {
		sizes = append(sizes, int64(slot.HistoryPages()))
	}
	share := budget.FairShare(sizes, history.PagesMax)
	for _, slot := range s.slots {
		slot.LimitHistory(int(share))
	}
}

// describeMemory returns the text of a memory problem. effect is a clause that says what the shortage causes.
func (s *Server) describeMemory(effect string) string {
	if s.budget.Limit() != s.cfg.MaxStateBytes { // the budget has adopted the lower limit of a peer that is short
		effect = " (the --max-memory of another host)" + effect
	}
	return fmt.Sprintf("messages use %d of %d MiB%s%s", s.budget.Used()>>20, s.budget.Limit()>>20, effect,
		s.describeLargestQueues(budget.InMemory))
}

// warnOfDiskShares warns about queues that are near their shares of the disk (report.Near). On a large disk, that
// happens long before the whole disk is low on space. Once the whole disk is low, package replication reports that, and
// warnOfDiskShares withdraws its own warning.
func (s *Server) warnOfDiskShares(report *budget.Report) {
	const subject = "the largest queues"
	s.queuesNearDiskShare.Store(int64(len(report.Near)))
	if s.replicas.Space().State != replication.SpaceFine || len(report.Near) == 0 {
		s.host.Problems.Clear(health.DiskLow, subject)
		return
	}
	percent := int64(0)
	for _, share := range report.Near {
		percent = max(percent, share.Held*100/max(1, share.Max))
	}
	s.host.Problems.Set(health.DiskLow, subject, fmt.Sprintf("the disk has space for %d MiB of messages, "+
		"and a queue uses %d %% of its share. Queues reject sends when their share is full%s",
		report.Headroom>>20, percent, s.describeLargestQueues(budget.OnDisk)))
}

// describeLargestQueues returns sentences that continue the text of a problem about the resource r. They name the
// largest queues, and give only one piece of advice, because the length of the text is limited.
func (s *Server) describeLargestQueues(r budget.Resource) string {
	var names []string
	largest := s.budget.Largest(r, largestQueuesShown)
	for _, h := range largest {
		size := roughSize(r.Of(&h))
		if h.Deleted {
			size += ", deleted"
		} else if r == budget.OnDisk && s.budget.Plan().FillsDiskShare(h.Queue) {
			size += ", its share is full"
		}
		name, _ := caps.DisplayName(h.Name)
		names = append(names, fmt.Sprintf("%s/%s (%s)", h.Account, name, size))
	}
	listed := ""
	if len(names) > 0 {
		listed = ". Largest queues: " + strings.Join(names, ", ")
	}
	stored := s.budget.Stored()
	if r == budget.OnDisk && !queuesFillDisk(stored, s.usedBesideJournal()) {
		return ". All queues together store only " + roughSize(stored) + ", so look for other files on this disk" + listed
	}
	if len(names) == 0 {
		return ""
	}
	const deleteFinally = `"chasqui queue delete NAME --admin --final", in the queue's account`
	advice := `To free a queue, run "chasqui queue purge NAME" or ` + deleteFinally
	_, ofTopic := caps.DisplayName(largest[0].Name) // whether the largest queue is an internal queue of a topic
	switch {
	case ofTopic:
		advice = `"chasqui topic show NAME" shows which subscriber is behind. Let it catch up, or unsubscribe it`
	case slices.ContainsFunc(largest, func(h queue.Holding) bool { return h.Deleted }):
		advice = `To free a deleted queue, run "chasqui queue restore NAME" and ` + deleteFinally
	case r == budget.OnDisk:
		advice += ". A log needs a lower ChasquiRetentionPeriod, not a purge"
	}
	return listed + ". " + advice
}

// queuesFillDisk reports whether the stored bytes of the queues are so large a part of the used bytes that an operator
// should consider deleting messages.
func queuesFillDisk(stored, used int64) bool { return stored >= max(causeBytesMin, used/causeParts) }

// usedBesideJournal returns the bytes of all files on the disk except the journal, or 0 if that is unknown.
func (s *Server) usedBesideJournal() int64 {
	if disk, ok := s.host.Disk.(node.SharedDisk); ok {
		if used, known := disk.Used(); known {
			return used - s.replicas.JournalStats().SizeBytes
		}
	}
	return 0
}

func roughSize(bytes int64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%d KiB", 1+bytes>>10) // rounded up, so never 0
	}
	return fmt.Sprintf("%d MiB", bytes>>20)
}
