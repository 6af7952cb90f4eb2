package history

import (
	"encoding/binary"
	"errors"
)

// EventsMax bounds the events of one message that are told. A message that is received again every second has more.
const EventsMax = 1000

// eventBytes is the size of an event on the wire, with integers in little-endian order. A located event has the
// message's place too:
//
//	at ms (8) | request id (16) | number (4) | kind (1) [| partition (2) | sequence number (8)]
const (
	eventBytes   = 8 + 16 + 4 + 1
	locatedBytes = eventBytes + 2 + 8
)

// Encode returns events as they travel between hosts. They do not name the message.
func Encode(events []Event, located bool) []byte {
	b := make([]byte, 0, len(events)*locatedBytes)
	for i := range events {
		e := &events[i]
		b = binary.LittleEndian.AppendUint64(b, uint64(e.AtMs))
		b = append(b, e.Request[:]...)
		b = binary.LittleEndian.AppendUint32(b, e.Number)
		if b = append(b, byte(e.Kind)); located {
			b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint16(b, e.partition), e.seq)
		}
	}
	return b
}

// Decode reads what Encode wrote.
func Decode(b []byte, located bool) ([]Event, error) {
	size := eventBytes
	if located {
		size = locatedBytes
	}
	if len(b)%size != 0 || len(b) > EventsMax*size {
		return nil, errors.New("events have a wrong length")
	}
	events := make([]Event, 0, len(b)/size)
	for ; len(b) > 0; b = b[size:] {
		e := Event{AtMs: int64(binary.LittleEndian.Uint64(b)), Number: binary.LittleEndian.Uint32(b[24:]), Kind: Kind(b[28])}
		if copy(e.Request[:], b[8:]); located {
			e.partition, e.seq = binary.LittleEndian.Uint16(b[eventBytes:]), binary.LittleEndian.Uint64(b[eventBytes+2:])
		}
		events = append(events, e)
	}
	return events, nil
}
