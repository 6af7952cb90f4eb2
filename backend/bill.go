package backend

import (
	"context"
	"fmt"
	"time"

	"chasqui/backend/queue"
)

const (
	// billSearch is how long Bill looks for a leader that it may ask.
	billSearch = 5 * time.Second
	// billTimeout is how long Bill asks again if it does not know the outcome. After queue.SessionIdleMs the slot might
	// not recognise the command any more.
	billTimeout = 10 * time.Minute
)

// Bill adds requests that a frontend has counted to those of a slot. After ErrUnavailable they are not added, and can
// go to another slot. After any other error they may be added.
func (c *Client) Bill(ctx context.Context, slot uint16, bill *queue.Bill) error {
	ctx, cancel := context.WithTimeout(ctx, billTimeout)
	defer cancel()
	call := Call{LeaderDeadline: c.host.Clock.Now().Add(billSearch)}
	result, err := c.Do(ctx, call, slot, &queue.Command{Kind: queue.KindBill, Bill: bill})
	if err == nil && result.Code != queue.OK {
		err = fmt.Errorf("%w: slot %d answers %v", ErrUnavailable, slot, result.Code)
	}
	return err
}
