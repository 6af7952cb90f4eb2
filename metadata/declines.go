package metadata

import (
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// Frontends divide background duties among themselves: pushing messages to HTTP servers, delivering to the subscribers
// of topics, and fetching from external queues. A frontend that cannot do a duty, for example because of a network
// partition, declines it in its heartbeat. The metadata hosts only pass this on to the other frontends, one of which
// takes the duty over.

// DeclinesMax is the largest number of duties in a heartbeat. A list of this length means that the frontend declines
// all duties.
const DeclinesMax = 1000

// Declines says which duties a frontend asks the other frontends to take over.
type Declines struct {
	// Isolated is true if the frontend cannot reach the Raft leaders of the backend hosts or of the metadata hosts.
	Isolated bool
	// Duties identifies the individual duties that the frontend declines, each by a hash. It is in ascending order.
	Duties []uint32
}

// Any reports whether the frontend declines a duty.
func (d *Declines) Any() bool { return d.Isolated || len(d.Duties) > 0 }

// Fields implements msgpack.Record.
func (d *Declines) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Bool(&d.Isolated)
	f.List(&d.Duties, DeclinesMax, (*msgpack.Fields).Uint32)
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
