package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
)

// switchHostInterval is how long a client stays with a host whose receives are empty. Such a host may be partitioned
// from the hosts that have messages.
const switchHostInterval = 5 * time.Second

// doLeaderless is Do for a leaderless queue, which any host of the slot serves without Raft (package
// backend/leaderless). Such a queue has no sessions, and so cannot detect a retry. A send whose outcome is unknown is
// therefore not retried.
func (c *Client) doLeaderless(ctx context.Context, call Call, slot uint16,
	command *queue.Command) (*queue.Result, error) {
	s := c.slot(slot)
	command.Session = 0
	command.Seq = 0
	command.LowWater = 0
	search := s.hostFinder.Search()
	search.End = call.LeaderDeadline // when the search for a host gives up
	method := MethodExecute
	if command.Kind == queue.KindSend && call.Admission == ToDeleted {
		method = MethodSendToDeleted
	}
	response, err := c.callWithRetry(ctx, &search, slot, method, call.encode(slot, command), attemptTimeout)
	if err != nil {
		return nil, err
	}
	result, err := decodeResult(slot, response)
	if err != nil {
		return nil, err
	}
	isEmptyReceive := command.Kind == queue.KindReceive && len(result.Messages) == 0
	if isEmptyReceive && c.shouldSwitchHost(s) {
		s.hostFinder.Forget() // drops the cached host, so that the next command goes to the next host in turn
	}
	return result, nil
}

// shouldSwitchHost reports whether the client should try another host after an empty receive. It returns true at most
// once per switchHostInterval.
func (c *Client) shouldSwitchHost(s *slot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.host.Clock.Now()
	if now.Before(s.switchHostAt) {
		return false
	}
	s.switchHostAt = now.Add(switchHostInterval)
	return true
}
