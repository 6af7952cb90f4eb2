package partitions

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file scans a whole queue: it merges the scans of its partitions (backend/queue/inspect_scan.go) by the time at
// which their messages have arrived. It also has the take, which acts on messages that a scan has found.

// Peeked is a stored message, with its partition.
type Peeked struct {
	Partition int
	queue.Scanned
}

// Cursor says where the scan of a queue continues. It stays valid when partitions migrate or are split. The zero value
// is the beginning.
type Cursor struct {
	// queue is the ID of the queue, and places has the partitions that the scan knows so far, in order.
	queue  uint64
	places []place
}

// place is where a scan continues in one partition.
type place struct {
	partition uint16
	// splits is how many of the queue's splits the scan has followed in this partition.
	splits   uint16
	position queue.ScanPosition
}

// ErrBadCursor means that a text is not a cursor of the queue, which may have been deleted and created again.
var ErrBadCursor = errors.New("the cursor does not belong to this queue")

// PartitionCursor returns the beginning of a scan of one partition, and of those that have been split from it.
func PartitionCursor(record *catalog.Queue, partition int) Cursor {
	return Cursor{queue: record.ID, places: []place{{partition: uint16(partition)}}}
}

// CursorAfter is like PartitionCursor, but begins after the message with a sequence number; see queue.PositionAfter.
func CursorAfter(record *catalog.Queue, partition int, seq uint64) Cursor {
	cursor := PartitionCursor(record, partition)
	cursor.places[0].position = queue.PositionAfter(seq)
	return cursor
}

// String returns the cursor as a text that is safe in a URL.
func (c Cursor) String() string { return base64.RawURLEncoding.EncodeToString(msgpack.Encode(&c)) }

// ParseCursor reads the result of Cursor.String. The empty text is the beginning.
func ParseCursor(text string) (cursor Cursor, err error) {
	if text == "" {
		return cursor, nil
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || msgpack.Decode(data, &cursor) != nil {
		return Cursor{}, ErrBadCursor
	}
	return cursor, nil
}

// Fields implements msgpack.Record.
func (c *Cursor) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&c.queue)
	f.List(&c.places, catalog.PartitionsMax, func(f *msgpack.Fields, p *place) {
		f.Begin(3)
		f.Number(&p.partition, catalog.PartitionsMax-1)
		f.Number(&p.splits, math.MaxUint16)
		f.Record(&p.position)
	})
}

// Page is one page of the scan of a queue. It may be empty although the scan is not done.
type Page struct {
	Messages []Peeked
	// Incomplete is true if messages may be missing because no reachable host can read them.
	Incomplete bool
	// ErasedUntilMs is the latest queue.ScanPage.ErasedUntilMs of the partitions.
	ErasedUntilMs int64

	// parts has the page of each place of the cursor.
	cursor Cursor
	parts  []*queue.ScanPage
}

// After returns where the scan continues if the caller has used the first n messages of the page. done is true if no
// message is left. examined is about how many messages the scan has passed, whether the query selects them or not.
func (p *Page) After(n int) (next Cursor, examined int, done bool) {
	used := map[int]int{}
	for i := range n {
		used[p.Messages[i].Partition]++
	}
	next = Cursor{queue: p.cursor.queue, places: slices.Clone(p.cursor.places)}
	done = true
	for i, part := range p.parts {
		position := &next.places[i].position
		n := used[int(next.places[i].partition)]
		switch {
		case n == len(part.Messages):
			*position = part.Next
			examined += part.Examined
			done = done && part.Done
			continue
		case n > 0:
			*position = part.Messages[n-1].Position
		default:
			position.StartedMs = part.Next.StartedMs
		}
		examined += n
		done = false
	}
	return next, examined, done
}

// partMessagesMin is the least that a scan asks of each partition, unless it wants fewer messages in all.
const partMessagesMin = 20

// Scan returns the next page of the messages of a queue, without receiving them. Encrypted messages stay encrypted.
// query.After is ignored. The page may have more than query.Limit messages, or fewer.
func (c *Client) Scan(ctx context.Context, record *catalog.Queue, cursor Cursor, query queue.ScanQuery) (*Page, error) {
	if err := query.Check(); err != nil {
		return nil, err
	}
	query.Limit = min(query.Limit, max(2*query.Limit/len(record.Slots), partMessagesMin))
	page, err := c.scanParts(ctx, record, cursor, &query)
	if err != nil {
		return nil, err
	}

	// The merge stops when a partition that has more messages runs out, because its next one might come first.
	heads := make([][]queue.Scanned, len(page.parts))
	for i, part := range page.parts {
		heads[i] = part.Messages
		page.Incomplete = page.Incomplete || part.Incomplete
		page.ErasedUntilMs = max(page.ErasedUntilMs, part.ErasedUntilMs)
	}
	comesFirst := func(a, b *queue.Scanned) bool {
		if query.Newest {
			return a.ArrivedMs > b.ArrivedMs
		}
		return a.ArrivedMs < b.ArrivedMs
	}
	for {
		first := -1
		for i := range heads {
			if len(heads[i]) > 0 && (first < 0 || comesFirst(&heads[i][0], &heads[first][0])) {
				first = i
			}
		}
		if first < 0 {
			return page, nil
		}
		partition := int(page.cursor.places[first].partition)
		page.Messages = append(page.Messages, Peeked{Partition: partition, Scanned: heads[first][0]})
		heads[first] = heads[first][1:]
		if len(heads[first]) == 0 && !page.parts[first].Done {
			return page, nil
		}
	}
}

// scanParts returns a Page that has only the cursor and the parts.
//
// A split of a FIFO queue takes messages to a new partition. So the scan does not begin in such a partition. It learns
// from the parent that the split has happened, and continues in both from where it was in the parent.
func (c *Client) scanParts(ctx context.Context, record *catalog.Queue, cursor Cursor,
	query *queue.ScanQuery) (*Page, error) {
	if len(cursor.places) == 0 {
		cursor.queue = record.ID
		for partition := range initialPartitions(record) {
			cursor.places = append(cursor.places, place{partition: uint16(partition)})
		}
	}
	if cursor.queue != record.ID {
		return nil, ErrBadCursor
	}

	places := map[int]place{}
	for _, p := range cursor.places {
		places[int(p.partition)] = p
	}
	parts := make([]*queue.ScanPage, catalog.PartitionsMax)
	for pending := slices.Sorted(maps.Keys(places)); len(pending) > 0; {
		var err error
		record, err = c.recordWith(ctx, record, slices.Max(pending))
		if err != nil {
			return nil, err
		}
		err = c.fanOut(pending, func(partition int) (err error) {
			parts[partition], err = c.scanPartition(ctx, record, partition, places[partition].position, *query)
			return err
		})
		if err != nil {
			return nil, err
		}

		var children []int
		for _, partition := range pending {
			parent := places[partition]
			splits := int(parts[partition].Splits)
			if splits == queue.AllSplits {
				splits = len(record.Grown)
			}
			record, err = c.recordWith(ctx, record, initialPartitions(record)+splits-1)
			if err != nil {
				return nil, err
			}
			for ; int(parent.splits) < splits; parent.splits++ {
				child := initialPartitions(record) + int(parent.splits)
				if _, known := places[child]; known || int(record.Grown[parent.splits]) != partition {
					continue
				}
				added := place{partition: uint16(child), splits: parent.splits + 1}
				if record.FIFO && query.States != queue.OnlyDeleted { // all other messages stay where they are
					added.position = parent.position
				}
				places[child] = added
				children = append(children, child)
			}
			places[partition] = parent
		}
		pending = children
	}

	page := &Page{cursor: Cursor{queue: record.ID}}
	for _, partition := range slices.Sorted(maps.Keys(places)) {
		page.cursor.places = append(page.cursor.places, places[partition])
		page.parts = append(page.parts, parts[partition])
	}
	return page, nil
}

// recordWith returns a record of the queue that has the given partition, which may be newer than record.
func (c *Client) recordWith(ctx context.Context, record *catalog.Queue, partition int) (*catalog.Queue, error) {
	if partition < len(record.Slots) {
		return record, nil
	}
	found, err := c.records.Renew(ctx, record.Account, record.Name)
	newer, err := c.checkAuthorized(record, found, err)
	if err == nil && partition >= len(newer.Slots) {
		return nil, ErrBadCursor
	}
	return newer, err
}

// scanPartition returns the page of one partition, wherever it has migrated.
func (c *Client) scanPartition(ctx context.Context, record *catalog.Queue, partition int, after queue.ScanPosition,
	query queue.ScanQuery) (page *queue.ScanPage, err error) {
	query.After = after
	_, err = readAndFollow(ctx, c, record, partition, func(slot uint16, id queue.PartitionID) ([]*queue.ScanPage, error) {
		var err error
		page, err = c.backendOf(record).Scan(ctx, slot, id, &query)
		if err != nil || page.Absent {
			return nil, err
		}
		return []*queue.ScanPage{page}, nil
	})
	if err != nil {
		return nil, fmt.Errorf("scan partition %d: %w", partition, err)
	}
	return page, nil
}

// ScanEnd returns the cursor from which a scan with Follow gets only the messages that are enqueued from now on.
func (c *Client) ScanEnd(ctx context.Context, record *catalog.Queue) (Cursor, error) {
	query := &queue.ScanQuery{Limit: 1, Newest: true, Follow: true, NoBodies: true, Class: queue.Enqueued}
	var cursor Cursor
	for {
		page, err := c.scanParts(ctx, record, cursor, query)
		if err != nil {
			return Cursor{}, err
		}
		cursor, _, _ = page.After(0) // only the partitions without a message advance
		if slices.ContainsFunc(page.parts, func(p *queue.ScanPage) bool { return len(p.Messages) == 0 && !p.Done }) {
			continue
		}
		for i, part := range page.parts {
			cursor.places[i].position = queue.ScanPosition{}
			if len(part.Messages) > 0 {
				cursor.places[i].position = part.Messages[0].Position
			}
		}
		return cursor, nil
	}
}

// Time returns the present time by the clocks that date a queue's messages. If those of its partitions differ, it
// returns the earliest.
func (c *Client) Time(ctx context.Context, record *catalog.Queue) (time.Time, error) {
	page, err := c.scanParts(ctx, record, Cursor{}, &queue.ScanQuery{Limit: 1, Newest: true, NoBodies: true})
	if err != nil {
		return time.Time{}, err
	}
	nowMs := int64(math.MaxInt64)
	for _, part := range page.parts {
		nowMs = min(nowMs, part.Next.StartedMs)
	}
	return time.UnixMilli(nowMs), nil
}

// First returns the first query.Limit messages of a scan that begins at cursor, or all if there are fewer.
func (c *Client) First(ctx context.Context, record *catalog.Queue, cursor Cursor,
	query queue.ScanQuery) (found []Peeked, err error) {
	for done := false; !done && len(found) < query.Limit; {
		page, err := c.Scan(ctx, record, cursor, query)
		if err != nil {
			return nil, err
		}
		found = append(found, page.Messages[:min(len(page.Messages), query.Limit-len(found))]...)
		cursor, _, done = page.After(len(page.Messages))
	}
	return found, nil
}

// Oldest returns up to limit of the oldest messages of a queue.
func (c *Client) Oldest(ctx context.Context, record *catalog.Queue, limit int) ([]Peeked, error) {
	return c.First(ctx, record, Cursor{}, queue.ScanQuery{Limit: limit})
}

// Take deletes or moves messages of one partition of a queue that has a leader. It returns a code for each message:
// queue.OK, queue.NotInFlight or queue.HandleExpired; see queue.Take. It returns the same errors as Delete.
func (c *Client) Take(ctx context.Context, record *catalog.Queue, partition int,
	take *queue.Take) ([]queue.Code, error) {
	return c.executeByPartition(ctx, record, len(take.Messages), func(int) int { return partition },
		func(command *queue.Command, i int) {
			command.Kind = queue.KindTake
			command.Take = cmp.Or(command.Take, &queue.Take{Action: take.Action, States: take.States})
			command.Take.Messages = append(command.Take.Messages, take.Messages[i])
		})
}
