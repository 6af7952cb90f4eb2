package backend

import "chasqui/node/rpc"

// Admission says how a leader applies caps and shares to a send. Topics need the unusual ways, so that a publish
// reaches all subscriptions or none (feature.FullSubscriptions). Queues without a leader do not have them.
type Admission uint8

const (
	// WithinLimits refuses the messages for a full queue.
	WithinLimits Admission = iota
	// Overdraw stores them while the host's overdraft lasts.
	Overdraw
	// CheckOnly refuses like WithinLimits, but never stores anything. Its result is empty.
	CheckOnly
)

// These methods have the request and the response of MethodExecute.
const (
	MethodOverdraw  rpc.Method = 96
	MethodCheckRoom rpc.Method = 97
)

func (a Admission) method() rpc.Method {
	return [...]rpc.Method{WithinLimits: MethodExecute, Overdraw: MethodOverdraw, CheckOnly: MethodCheckRoom}[a]
}
