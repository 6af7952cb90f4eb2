package leaderless

import (
	"fmt"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// RPC methods between the hosts of a slot. Bodies are msgpack, and begin with the slot.
const (
	// MethodBeat: slot, beat -> beat. It is the heartbeat, and never waits for a disk.
	MethodBeat rpc.Method = 80
	// MethodShip: slot, host, vector on disk, (dot, operation) ... -> vector seen, vector on disk.
	MethodShip rpc.Method = 81
	// MethodState: slot, host, number of the part from 0, last, part of a snapshot -> as MethodShip. The last part makes
	// the receiver merge.
	MethodState rpc.Method = 82
	// MethodForward: as backend.MethodExecute, for a command that only the host that delivers a message can execute.
	MethodForward rpc.Method = 83
)

// hostsMax bounds the hosts in a beat.
const hostsMax = 64

// beat is a heartbeat.
type beat struct {
	from   string
	boot   Boot // 0 before its first boot since it started
	nowMs  int64
	stored vector // what is on its disk
	hears  []string
	status map[string]status
	rows   map[string]row
}

func (b *beat) encode(slot uint16) []byte {
	w := msgpack.NewWriter()
	w.Uint64(uint64(slot))
	w.String(b.from)
	w.Uint64(uint64(b.boot))
	w.Int64(b.nowMs)
	b.stored.encode(w)
	w.ArrayLen(len(b.hears))
	for _, host := range b.hears {
		w.String(host)
	}
	w.ArrayLen(len(b.status))
	for _, host := range slices.Sorted(maps.Keys(b.status)) {
		w.String(host)
		w.Uint64(b.status[host].number)
		w.Bool(b.status[host].caughtUp)
	}
	w.ArrayLen(len(b.rows))
	for _, host := range slices.Sorted(maps.Keys(b.rows)) {
		r := b.rows[host]
		w.String(host)
		w.Uint64(r.at)
		r.seen.encode(w)
		w.ArrayLen(len(r.knows))
		for _, other := range slices.Sorted(maps.Keys(r.knows)) {
			w.String(other)
			w.Uint64(r.knows[other])
		}
	}
	return w.Finish()
}

// SenderOf returns the slot and the host that the body of a request begins with.
func SenderOf(body []byte) (slot uint16, host string, err error) {
	r := msgpack.NewReader(body)
	slot, host = r.Uint16(), r.String(queue.NameBytesMax)
	return slot, host, r.Err()
}

func decodeBeat(body []byte) (*beat, error) {
	r := msgpack.NewReader(body)
	r.Uint16() // slot
	b := &beat{
		from: r.String(queue.NameBytesMax), boot: Boot(r.UintMax(bootMax)), nowMs: r.Int64(), stored: decodeVector(&r),
		status: map[string]status{}, rows: map[string]row{},
	}
	for range r.ArrayLen(hostsMax) {
		b.hears = append(b.hears, r.String(queue.NameBytesMax))
	}
	for range r.ArrayLen(hostsMax) {
		host := r.String(queue.NameBytesMax)
		b.status[host] = status{r.Uint64(), r.Bool()}
	}
	for range r.ArrayLen(hostsMax) {
		host := r.String(queue.NameBytesMax)
		said := row{at: r.Uint64(), seen: decodeVector(&r), knows: map[string]uint64{}}
		for range r.ArrayLen(hostsMax) {
			other := r.String(queue.NameBytesMax)
			said.knows[other] = r.Uint64()
		}
		b.rows[host] = said
	}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a beat: %w", err)
	}
	return b, nil
}

// shipment is the body of a MethodShip request.
type shipment struct {
	from       string
	stored     vector
	operations []encoded
}

// encoded is an operation as it is shipped and stored.
type encoded struct {
	at   Dot
	data []byte
}

func (s *shipment) encode(slot uint16) []byte {
	w := msgpack.NewWriter()
	w.Uint64(uint64(slot))
	w.String(s.from)
	s.stored.encode(w)
	for i := range s.operations {
		w.Uint64(uint64(s.operations[i].at))
		w.Bytes(s.operations[i].data)
	}
	return w.Finish()
}

// operationBytesMax bounds one encoded operation: a message of the greatest size.
const operationBytesMax = queue.BodyBytesMax + queue.AttributesBytesMax + queue.SystemAttributesBytesMax + 4096

func decodeShipment(body []byte) (*shipment, error) {
	r := msgpack.NewReader(body)
	r.Uint16() // slot
	s := &shipment{from: r.String(queue.NameBytesMax), stored: decodeVector(&r)}
	for r.Len() > 0 && r.Err() == nil {
		s.operations = append(s.operations, encoded{Dot(r.Uint64()), r.Bytes(operationBytesMax)})
	}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a shipment: %w", err)
	}
	return s, nil
}

// part is the body of a MethodState request.
type part struct {
	from   string
	number uint64
	last   bool
	data   []byte
}

func (p *part) encode(slot uint16) []byte {
	w := msgpack.NewWriter()
	w.Uint64(uint64(slot))
	w.String(p.from)
	w.Uint64(p.number)
	w.Bool(p.last)
	w.Bytes(p.data)
	return w.Finish()
}

func decodePart(body []byte) (*part, error) {
	r := msgpack.NewReader(body)
	r.Uint16() // slot
	p := &part{from: r.String(queue.NameBytesMax), number: r.Uint64(), last: r.Bool(),
		data: r.Bytes(partBytes + operationBytesMax)}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a part of a state: %w", err)
	}
	return p, nil
}

// progress is the response to MethodShip and MethodState: what a host has applied, and what it has on its disk.
type progress struct{ seen, stored vector }

func (p *progress) encode() []byte {
	w := msgpack.NewWriter()
	p.seen.encode(w)
	p.stored.encode(w)
	return w.Finish()
}

func decodeProgress(body []byte) (progress, error) {
	r := msgpack.NewReader(body)
	p := progress{decodeVector(&r), decodeVector(&r)}
	if err := r.Finish(); err != nil {
		return p, fmt.Errorf("decoding what a host has: %w", err)
	}
	return p, nil
}
