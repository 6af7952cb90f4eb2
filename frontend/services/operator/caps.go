package operator

import (
	"context"
	"fmt"

	"chasqui/backend"
	"chasqui/frontend/peek"
	"chasqui/node/bytesize"
)

// This file is the part of a take (take.go) that respects the storage cap of a destination. A move cannot be
// taken back, so a message would wait between the two queues for as long as the destination is full, and could expire
// there. So a take begins only those moves for which the destination has space.

// Caps knows the storage caps of queues. *identities.Set implements it.
type Caps interface {
	// QueueCap returns the bytes that a queue may store, or 0 if it has no cap.
	QueueCap(account, name string) int64
}

// measureDestination sets the cap of a destination, and what it stores.
func (t *taker) measureDestination(ctx context.Context, d *destination) error {
	if t.config.Caps == nil || d.copies { // a copy is a send, which the backend hosts reject at the cap
		return nil
	}
	d.capBytes = t.config.Caps.QueueCap(d.record.Account, d.record.Name)
	if d.capBytes == 0 {
		return nil
	}
	stats, err := t.frontend.Partitions.OneQueue(ctx, d.record)
	d.storedBytes = stats.Bytes
	return err
}

// reserveSpace returns the first items of a batch for which their destinations have space, and a backend.CapError if
// these are not all. As with sends, the last message may exceed the cap.
func reserveSpace(batch []takeItem) ([]takeItem, error) {
	for i := range batch {
		d := batch[i].destination
		if d == nil || d.capBytes == 0 {
			continue
		}
		if d.storedBytes >= d.capBytes {
			name := peek.OriginName(d.target())
			reason := fmt.Sprintf("the destination, %s, has reached its cap of %v", name, bytesize.Size(d.capBytes))
			return batch[:i], backend.CapError(reason)
		}
		d.storedBytes += int64(batch[i].Bytes)
	}
	return batch, nil
}
