package history

import (
	"encoding/binary"
	"errors"
)

// EventsMax bounds the events of one message that are told. A message that is received again every second has more.
const EventsMax = 1000

// PrefixesMax bounds the argument of Pages.Forwarded, and ForwardedMax its result.
const (
	PrefixesMax  = 10_000
	ForwardedMax = 20
)

// eventBytes is the size of an event on the wire, with integers in little-endian order. A located event has the
// message's place too:
//
//	at ms (8) | request id (16) | number (4) | kind (1) | partition (2) | sequence number (8)
const eventBytes = 8 + 16 + 4 + 1 + 2 + 8

// Encode returns events as they travel between hosts. They do not name the message.
func Encode(events []Event) []byte {
	b := make([]byte, 0, len(events)*eventBytes)
	for i := range events {
		e := &events[i]
		b = binary.LittleEndian.AppendUint64(b, uint64(e.AtMs))
		b = append(b, e.Request[:]...)
		b = binary.LittleEndian.AppendUint32(b, e.Number)
		b = append(b, byte(e.Kind))
		b = binary.LittleEndian.AppendUint16(b, e.partition)
		b = binary.LittleEndian.AppendUint64(b, e.seq)
	}
	return b
}

// Decode reads what Encode wrote.
func Decode(b []byte) ([]Event, error) {
	if len(b)%eventBytes != 0 || len(b) > (EventsMax+1)*eventBytes { // one event may be of the kind Forgotten
		return nil, errors.New("events have a wrong length")
	}
	events := make([]Event, 0, len(b)/eventBytes)
	for ; len(b) > 0; b = b[eventBytes:] {
		e := Event{
			AtMs:      int64(binary.LittleEndian.Uint64(b)),
			Number:    binary.LittleEndian.Uint32(b[24:]),
			Kind:      Kind(b[28]),
			partition: binary.LittleEndian.Uint16(b[29:]),
			seq:       binary.LittleEndian.Uint64(b[31:]),
		}
		copy(e.Request[:], b[8:])
		events = append(events, e)
	}
	return events, nil
}
