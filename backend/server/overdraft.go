package server

import (
	"errors"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// A frontend learns that a subscription is full when other subscribers already have the message. It stores this message
// on overdraft, and refuses further publishes until the subscription has room (frontend/services/topics/full.go).

const (
	// overdraftBytes is what all full subscriptions of a host may store beyond their limits. It fits on a low disk.
	overdraftBytes = lowDiskBytes
	// debtBytesMin is the least that a send counts, which bounds the number of debts.
	debtBytesMin = 2 << 10
	// debtKeep ends the debts of subscriptions that were deleted, or have another leader.
	debtKeep = time.Hour
)

// overdraft has what each subscription has stored since it last had room. It is safe for concurrent use.
type overdraft struct {
	mu    sync.Mutex // guards the fields below
	debts map[queue.PartitionID]debt
	total int64
}

type debt struct {
	bytes int64
	at    time.Time
}

// take reports whether the overdraft has so many bytes left, and takes them.
func (o *overdraft) take(id queue.PartitionID, bytes int64, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if bytes = max(bytes, debtBytesMin); o.total+bytes > overdraftBytes {
		for other, d := range o.debts {
			if now.Sub(d.at) > debtKeep {
				o.total -= d.bytes
				delete(o.debts, other)
			}
		}
	}
	if o.total+bytes > overdraftBytes {
		return false
	}
	o.debts[id], o.total = debt{o.debts[id].bytes + bytes, now}, o.total+bytes
	return true
}

func (o *overdraft) repay(id queue.PartitionID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.total -= o.debts[id].bytes
	delete(o.debts, id)
}

// overdraw handles MethodOverdraw. A full disk, and memory far above its limit, allow no overdraft.
func (s *Server) overdraw(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	now := s.host.Clock.Now()
	if !request.Retry {
		if err := s.lackOfRoom(target, request); err != nil && (target.Replica().CheckDiskSpace() != nil ||
			s.budget.Overdrawn(budget.Send) || !s.overdraft.take(id, int64(len(request.Command)), now)) {
			call.Fail(err)
			return
		}
	}
	s.replicate(call, target, request, now)
}

// checkRoom handles MethodCheckRoom.
func (s *Server) checkRoom(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	if err := s.lackOfRoom(target, request); err != nil {
		call.Fail(err)
		return
	}
	s.overdraft.repay(id)
	call.Reply((&queue.Result{}).Encode())
}

// lackOfRoom returns the error with which execute would refuse a send, or nil.
func (s *Server) lackOfRoom(target *slot.Slot, request *backend.Execute) error {
	if err := s.capError(target, request); err != nil {
		return err
	}
	if reason := s.overloadReason(target, request); reason != "" {
		return &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason}
	}
	return nil
}

// forLedSend returns a handler that accepts only sends to slots which this host leads.
func (s *Server) forLedSend(handle func(*rpc.Call, *slot.Slot, *backend.Execute, queue.PartitionID)) func(*rpc.Call) {
	return func(call *rpc.Call) {
		var c *queue.Command
		request, err := backend.DecodeExecute(call.Body())
		if err == nil {
			c, err = request.Decode()
		}
		if err == nil && (c.Kind != queue.KindSend || request.Kind != c.Kind || request.Leaderless) {
			err = errors.New("the command is no send to a queue with a leader")
		}
		if err != nil {
			call.Fail(badRequest(err))
			return
		}
		switch target, err := s.slot(request.Slot); {
		case err != nil:
			call.Fail(err)
		case !target.Replica().IsLeader():
			call.Fail(remoteError(target, replication.ErrNotLeader))
		default:
			handle(call, target, &request, c.Partition)
		}
	}
}
