package peek

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// A replay sends kept messages back. It first selects all of them with a scan, so that the user sees what will happen,
// and so that the messages of a FIFO queue can be put into their original order. Then it takes them in batches.

const (
	// ReplayMax bounds the messages that one replay selects. Each takes about 150 bytes of memory.
	ReplayMax = 5_000_000
	// sampleMax bounds Selection.Sample.
	sampleMax = 5
)

// Scanner reads the pages of a scan of one queue. It advances the request's cursor.
type Scanner interface {
	Scan(ctx context.Context, request *Scan) (*Page, error)
}

// Replay says which kept messages to send back.
type Replay struct {
	// Filter selects among the kept messages, whatever its State is. Its Text may also be a message ID.
	Filter Filter
	// Again includes the messages that an earlier replay has sent back, and that were then deleted again. It needs a
	// Filter.DeletedUntil in the past. Otherwise a repeated replay would select what it has just sent.
	Again bool
}

// Selection has the messages of a replay.
type Selection struct {
	// Addresses are in the order in which the messages must be taken.
	Addresses []Address
	// Sample has the first few messages, without their bodies.
	Sample []Message
	// FirstDeleted and LastDeleted are the earliest and the latest of the deletes.
	FirstDeleted, LastDeleted time.Time
	// ReplayedBefore counts the messages that are left out because Replay.Again is false.
	ReplayedBefore int
	// MayLackErased is true if messages from the selected time have been erased for lack of space.
	MayLackErased bool
	// Progress says what the scan could not examine.
	Progress Progress
}

// selected is a message with its place in its message group.
type selected struct {
	address Address
	// group is a checksum of the message group. Groups with equal checksums are simply ordered as one.
	group uint32
	// The order of a group is that of firstMs, then arrivedMs, and then seq.
	firstMs, arrivedMs int64
	seq                uint64
}

// selectedOf gives a kept message the place that it first had in its queue.
//
// A restore and a replay both enqueue a message anew, after later ones that are kept or were left out. So only the time
// of its send tells that place. A dead letter is the exception: it was sent to another queue, and a restore does not
// keep that time.
func selectedOf(m *Message) selected {
	arrivedMs := m.Arrived.UnixMilli()
	s := selected{
		address: m.Address, group: crc32.ChecksumIEEE([]byte(m.Group)), firstMs: arrivedMs, arrivedMs: arrivedMs, seq: m.Seq,
	}
	// A backup from a cluster whose clock was ahead has sends that are later than their arrival.
	if m.Source == "" && m.Sent.Before(m.Arrived) {
		s.firstMs = m.Sent.UnixMilli()
		if m.Replayed { // within a millisecond it comes first, because a replay begins at the front
			s.arrivedMs += math.MinInt64
		}
	}
	return s
}

// inGroupOrder returns the addresses of messages with each message group in its original order. Each group keeps the
// places that it has in the scan, so that consecutive messages mostly stay in the same segment.
func inGroupOrder(found []selected) []Address {
	places := make([]int, len(found))
	for i := range places {
		places[i] = i
	}
	slices.SortStableFunc(places, func(a, b int) int { return cmp.Compare(found[a].group, found[b].group) })
	slices.SortStableFunc(found, func(a, b selected) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.firstMs, b.firstMs),
			cmp.Compare(a.arrivedMs, b.arrivedMs), cmp.Compare(a.seq, b.seq))
	})
	addresses := make([]Address, len(found))
	for i, place := range places {
		addresses[place] = found[i].address
	}
	return addresses
}

// inTurns returns the addresses of messages in batches of one partition each, for which a take is fastest. All
// partitions advance at the same pace. The copies spread evenly over the partitions, so each host then frees the space
// of kept messages as fast as it gets new ones.
func inTurns(found []selected) []Address {
	byPartition := map[int][]Address{}
	for i := range found {
		address := found[i].address
		byPartition[address.Partition] = append(byPartition[address.Partition], address)
	}
	type batch struct {
		addresses []Address
		// progress is the fraction of its partition that comes before it.
		progress float64
	}
	var batches []batch
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		all := byPartition[partition]
		for from := 0; from < len(all); from += TakeMax {
			until := min(len(all), from+TakeMax)
			batches = append(batches, batch{addresses: all[from:until], progress: float64(from) / float64(len(all))})
		}
	}
	slices.SortStableFunc(batches, func(a, b batch) int { return cmp.Compare(a.progress, b.progress) })
	addresses := make([]Address, 0, len(found))
	for _, b := range batches {
		addresses = append(addresses, b.addresses...)
	}
	return addresses
}

// Select finds the messages of a replay in the named queue. It calls show after each page, and ends at its error.
func (r *Replay) Select(ctx context.Context, queue Scanner, name string,
	show func(*Progress) error) (*Selection, error) {
	selection := &Selection{}
	var found []selected
	add := func(page *Page) error {
		for i := range page.Messages {
			if m := &page.Messages[i]; m.Replayed && !r.Again {
				selection.ReplayedBefore++
			} else {
				selection.note(m)
				found = append(found, selectedOf(m))
			}
		}
		if len(found) > ReplayMax {
			return Refusal(fmt.Sprintf("more than %d messages match: replay a shorter time at once", ReplayMax))
		}
		selection.Progress.Add(page.Progress)
		return show(&selection.Progress)
	}
	if err := r.scanMatches(ctx, queue, add); err != nil {
		return nil, err
	}
	erasedUntil := selection.Progress.ErasedUntil
	selection.MayLackErased = !erasedUntil.IsZero() && !erasedUntil.Before(r.Filter.DeletedSince)

	if strings.HasSuffix(name, ".fifo") {
		selection.Addresses = inGroupOrder(found)
	} else {
		selection.Addresses = inTurns(found)
	}
	return selection, nil
}

// scanMatches calls visit with each page of the messages that match the filter. A text that is a UUID may be the ID of
// a message, or an order number in its body, so it takes two scans.
func (r *Replay) scanMatches(ctx context.Context, queue Scanner, visit func(*Page) error) error {
	id, isID := ParseID(r.Filter.Text)
	if !isID {
		return scanKept(ctx, queue, r.Filter, visit)
	}
	byID := r.Filter
	byID.IDs = []string{r.Filter.Text}
	byID.Text = ""
	if err := scanKept(ctx, queue, byID, visit); err != nil {
		return err
	}
	return scanKept(ctx, queue, r.Filter, func(page *Page) error {
		page.Messages = slices.DeleteFunc(page.Messages, func(m Message) bool { return m.Address.ID == id })
		return visit(page)
	})
}

// scanKept calls visit with each page of a scan of kept messages, without their bodies.
func scanKept(ctx context.Context, queue Scanner, filter Filter, visit func(*Page) error) error {
	request := Scan{Filter: filter, Limit: ScanMax, Brief: true}
	request.State = Deleted
	for {
		page, err := queue.Scan(ctx, &request)
		if err != nil {
			return err
		}
		if err := visit(page); err != nil || page.Done {
			return err
		}
	}
}

// Check returns a Refusal if the replay could send a message twice when it is repeated.
func (r *Replay) Check(now time.Time) error {
	if until := r.Filter.DeletedUntil; r.Again && (until.IsZero() || until.After(now)) {
		return Refusal("to replay messages a second time, give a time in the past before which they were deleted")
	}
	return nil
}

func (s *Selection) note(m *Message) {
	if len(s.Sample) < sampleMax {
		s.Sample = append(s.Sample, *m)
	}
	if s.FirstDeleted.IsZero() || m.Deleted.Before(s.FirstDeleted) {
		s.FirstDeleted = m.Deleted
	}
	if m.Deleted.After(s.LastDeleted) {
		s.LastDeleted = m.Deleted
	}
}

// ReadSample adds the bodies and attributes to the sample.
func (s *Selection) ReadSample(ctx context.Context, queue Scanner) error {
	for i := range s.Sample {
		request := Scan{Filter: Filter{State: Deleted, Address: s.Sample[i].Address}, Limit: 1}
		page, err := queue.Scan(ctx, &request)
		if err != nil {
			return err
		}
		if len(page.Messages) > 0 { // otherwise another replay has just taken it
			s.Sample[i] = page.Messages[0]
		}
	}
	return nil
}
