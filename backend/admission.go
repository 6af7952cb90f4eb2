package backend

import "chasqui/node/rpc"

// Admission says how a leader treats a send to a full queue: one that has reached its cap, or its share of the memory
// or disk.
//
// Ordinary sends use WithinLimits. The other values serve topics. A topic must deliver a message to all its subscribed
// queues or to none. So it first asks each queue with CheckOnly. It then sends with Overdraw, which succeeds even if a
// queue has become full since the check. Leaderless queues support neither.
type Admission uint8

const (
	// WithinLimits rejects the messages if the queue is full.
	WithinLimits Admission = iota
	// Overdraw stores the messages even in a full queue, up to a bounded allowance of the host (its overdraft).
	Overdraw
	// CheckOnly rejects like WithinLimits, but never stores anything. Its result is empty.
	CheckOnly
	// ToDeleted is for a deleted queue that can still be restored, and has lower limits. Beyond them, the result is
	// queue.QueueDropped.
	ToDeleted
)

// The RPC methods for the admissions of topics. They have the same request and response as MethodExecute.
const (
	MethodOverdraw      rpc.Method = 96
	MethodCheckSpace    rpc.Method = 97
	MethodSendToDeleted rpc.Method = 99
)

// method returns the RPC method for a send with this admission.
func (a Admission) method() rpc.Method {
	switch a {
	case Overdraw:
		return MethodOverdraw
	case ToDeleted:
		return MethodSendToDeleted
	case CheckOnly:
		return MethodCheckSpace
	}
	return MethodExecute
}
