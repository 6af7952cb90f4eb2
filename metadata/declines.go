package metadata

import (
	"math"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// DeclinesMax is the largest number of duties in a heartbeat. A full list stands for all duties.
const DeclinesMax = 1000

// Declines names the background duties that a frontend asks other frontends to take: pushes, deliveries to subscribers
// and fetches from sources. Metadata hosts only pass it on.
type Declines struct {
	// Isolated says that the frontend does not reach the leaders of slots or the catalog.
	Isolated bool
	// Duties has the hashes of single duties, in ascending order.
	Duties []uint32
}

// Any reports whether the frontend declines a duty.
func (d *Declines) Any() bool { return d.Isolated || len(d.Duties) > 0 }

// Fields implements msgpack.Record.
func (d *Declines) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Bool(&d.Isolated)
	msgpack.List(f, &d.Duties, DeclinesMax, func(f *msgpack.Fields, duty *uint32) {
		msgpack.Number(f, duty, math.MaxUint32)
	})
}

// Decliner is a frontend that declines duties.
type Decliner struct {
	ID       string
	Declines Declines
}

// Fields implements msgpack.Record.
func (d *Decliner) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&d.ID, catalog.HostIDBytesMax)
	f.Record(&d.Declines)
}
