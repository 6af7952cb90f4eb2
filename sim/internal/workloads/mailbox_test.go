package workloads

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAMailboxTellsARetriedSendFromADeletedMessageThatReturns(t *testing.T) {
	for _, c := range []struct {
		queue, secondID string
		fails           bool
	}{
		{"orders", "1", true},
		{"orders", "2", false},
		{"orders.fifo", "2", true},
	} {
		ids := []string{"1", c.secondID}
		b := &mailbox{queue: c.queue, owed: []string{"a"}}
		b.call = func(action string, _ any) ([]byte, error) {
			if action != "ReceiveMessage" || len(ids) == 0 {
				return []byte("{}"), nil
			}
			id := ids[0]
			ids = ids[1:]
			return fmt.Appendf(nil, `{"Messages":[{"MessageId":%q,"Body":"a","ReceiptHandle":"h"}]}`, id), nil
		}
		err := b.drain(func(time.Duration) {})
		if c.fails {
			assert.ErrorContains(t, err, "which was deleted", "%+v", c)
		} else {
			assert.NoError(t, err, "%+v", c)
		}
	}
}
