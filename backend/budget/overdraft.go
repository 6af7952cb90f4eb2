package budget

import (
	"sync"
	"time"

	"chasqui/backend/queue"
)

const (
	// debtBytesMin is the least that a send counts, which bounds the number of debts.
	debtBytesMin = 2 << 10
	// debtKeep ends the debts of subscriptions that were deleted, or have another leader.
	debtKeep = time.Hour
)

// Overdraft has what each subscription has stored since it last had room. It is safe for concurrent use.
type Overdraft struct {
	mu    sync.Mutex // guards the fields below
	debts map[queue.PartitionID]debt
	total int64
}

type debt struct {
	bytes int64
	at    time.Time
}

// Take reports whether the overdraft has so many bytes left, and takes them.
func (o *Overdraft) Take(id queue.PartitionID, bytes int64, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if bytes = max(bytes, debtBytesMin); o.total+bytes > OverdraftBytes {
		for other, d := range o.debts {
			if now.Sub(d.at) > debtKeep {
				o.total -= d.bytes
				delete(o.debts, other)
			}
		}
	}
	if o.total+bytes > OverdraftBytes {
		return false
	}
	if o.debts == nil {
		o.debts = map[queue.PartitionID]debt{}
	}
	o.debts[id], o.total = debt{o.debts[id].bytes + bytes, now}, o.total+bytes
	return true
}

// Repay ends the debt of a subscription that has room again.
func (o *Overdraft) Repay(id queue.PartitionID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.total -= o.debts[id].bytes
	delete(o.debts, id)
}
