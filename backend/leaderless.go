package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
)

// switchHostInterval is how long a client stays with a host that has no messages.
const switchHostInterval = 5 * time.Second

// doLeaderless is Do for a queue without a leader, which has no sessions. If it is unknown whether a message was
// stored, the message is not sent again.
func (c *Client) doLeaderless(ctx context.Context, call Call, slot uint16,
	command *queue.Command) (*queue.Result, error) {
	s := c.slot(slot)
	command.Session, command.Seq, command.LowWater = 0, 0, 0
	search := s.leaderless.Search()
	search.End = call.LeaderDeadline
	response, err := c.callWithRetry(ctx, &search, slot, MethodExecute, call.encode(slot, command), attemptTimeout)
	if err != nil {
		return nil, err
	}
	result, err := decodeResult(slot, response)
	if err == nil && command.Kind == queue.KindReceive && len(result.Messages) == 0 && c.shouldSwitchHost(s) {
		s.leaderless.Forget()
	}
	return result, err
}

// shouldSwitchHost reports, once in switchHostInterval, whether a client should look for messages at another host.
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
