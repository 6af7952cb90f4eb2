package server

import (
	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/rpc"
)

// A deleted queue can be restored for some time, and must then have what its topics published meanwhile. So topics keep
// sending to it (backend/queue/drop.go). Most deleted queues are never restored, so they get only space that live
// queues do not need.

// defaultDeletedBytesMax is the size up to which a partition of a deleted queue accepts the messages of topics.
const defaultDeletedBytesMax = 1 << 30

// sendToDeleted serves MethodSendToDeleted. Beyond the limits it responds with QueueDropped, so that the topic gives
// the messages up. An ordinary rejection would make them wait in the subscription, which in the end stops publishers.
func (s *Server) sendToDeleted(call *rpc.Call) {
	request, err := backend.DecodeExecute(call.Body())
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	// A retry may have been executed already, and its client must then get that result.
	if stored := s.storedFor(&request); stored.Deleted && !request.Retry {
		if stored.Bytes >= s.deletedBytesMax || !s.budget.Plan().HasSpare() {
			call.Reply((&queue.Result{Code: queue.QueueDropped}).Encode())
			return
		}
	}
	s.execute(call)
}

// storedFor returns what the partition of a request stores. The result is zero if this host cannot execute the request,
// in which case Server.execute says why.
func (s *Server) storedFor(request *backend.Execute) queue.Stored {
	c, err := request.Decode()
	if err != nil {
		return queue.Stored{}
	}
	var target storedReporter
	if request.Leaderless {
		target, err = s.placedMember(request.Slot)
	} else {
		target, err = s.slot(request.Slot)
	}
	if err != nil {
		return queue.Stored{}
	}
	return target.Stored(c.Partition)
}
