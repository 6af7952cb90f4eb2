package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// This file stores caps, which are the storage quotas of an account. They are part of the account's Identity record.
// The catalog only stores them, and package backend/caps enforces them.

// Caps bounds the bytes that an account may store. 0 means no cap.
type Caps struct {
	// Bytes is the cap for all queues and topics together. QueueBytes is the cap for each queue that is not in Queues.
	Bytes, QueueBytes int64
	// Queues has the caps of individual queues. The key is the name, so a cap remains if its queue is deleted and created
	// again.
	Queues map[string]int64
}

const (
	// QueueCapsMax bounds Caps.Queues.
	QueueCapsMax = 100
	// capQueueNameBytesMax is the longest name of a queue (SQS).
	capQueueNameBytesMax = 80
)

// Any reports whether a cap is set.
func (c *Caps) Any() bool { return c.Bytes != 0 || c.QueueBytes != 0 || len(c.Queues) > 0 }

// OfQueue returns the cap of the queue with this name, or 0. The internal queues that implement SNS topics have none.
func (c *Caps) OfQueue(name string) int64 {
	if bytes, ok := c.Queues[name]; ok {
		return bytes
	}
	if BelongsToTopic(name) {
		return 0
	}
	return c.QueueBytes
}

func (c *Caps) validate() error {
	if c.Bytes < 0 || c.QueueBytes < 0 {
		return fmt.Errorf("caps of %d and %d bytes: must not be negative", c.Bytes, c.QueueBytes)
	}
	if len(c.Queues) > QueueCapsMax {
		return fmt.Errorf("%d queues have their own caps, at most %d", len(c.Queues), QueueCapsMax)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Queues)) {
		stem := strings.TrimSuffix(name, ".fifo")
		if stem == "" || len(name) > capQueueNameBytesMax || !consistsOf(stem, "_-", capQueueNameBytesMax) {
			return fmt.Errorf("%q is not the name of a queue", name)
		}
		if c.Queues[name] < 1 {
			return fmt.Errorf("the cap of queue %s must be positive", name)
		}
	}
	return nil
}

// Fields encodes or decodes the caps. Queues is encoded as a list of (name, bytes), sorted by name.
func (c *Caps) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Int64(&c.Bytes)
	f.Int64(&c.QueueBytes)
	names := slices.Sorted(maps.Keys(c.Queues))
	f.List(&names, QueueCapsMax, func(f *msgpack.Fields, name *string) {
		f.Begin(2)
		f.String(name, capQueueNameBytesMax)
		// When encoding, this is the value to write. When decoding, f overwrites it, and it is then stored in the map.
		bytes := c.Queues[*name]
		f.Int64(&bytes)
		if f.Reads() {
			if c.Queues == nil {
				c.Queues = map[string]int64{}
			}
			c.Queues[*name] = bytes
		}
	})
}

// CappedAccounts returns the accounts that have a cap.
func (c *Catalog) CappedAccounts() []*Identity { return slices.Collect(ascending(c.identities.capped)) }

// setCaps adds each cap that has changed to an audit event. next has the new caps, and before the old ones.
func (e *Event) setCaps(next, before *Caps) {
	setIfChanged := func(name string, next, before int64) {
		if next != before {
			e.set(name, formatLimit(uint64(next)))
		}
	}
	setIfChanged("bytes", next.Bytes, before.Bytes)
	setIfChanged("queueBytes", next.QueueBytes, before.QueueBytes)
	names := append(slices.Sorted(maps.Keys(next.Queues)), slices.Sorted(maps.Keys(before.Queues))...)
	for _, name := range names {
		setIfChanged("queueBytes."+name, next.Queues[name], before.Queues[name])
	}
}
