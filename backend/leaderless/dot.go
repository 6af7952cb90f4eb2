package leaderless

import (
	"maps"
	"slices"

	"chasqui/node/msgpack"
)

// Boot identifies a sequence of operations of one host, like an epoch. The host begins a new boot when it starts, and
// when the operation numbers run out. It is chosen at random, from 1 to bootMax.
type Boot uint32

// Dot identifies an operation by its boot and its number in that boot, from 1 upwards. A message has the dot of the
// operation that sent it, so hosts need not coordinate their numbers. Clients see it as the message's sequence number.
//
//	0 | boot (27 bits) | number (36 bits)
type Dot uint64

const (
	numberBits = 36
	numberMax  = 1<<numberBits - 1
	bootMax    = 1<<(63-numberBits) - 1
)

func dotOf(b Boot, number uint64) Dot { return Dot(b)<<numberBits | Dot(number) }

func (d Dot) boot() Boot     { return Boot(d >> numberBits) }
func (d Dot) number() uint64 { return uint64(d) & numberMax }

// vector is a version vector. For each boot it has an operation number, which stands for that operation and all earlier
// ones.
type vector map[Boot]uint64

// covers reports whether the vector includes an operation.
func (v vector) covers(d Dot) bool { return v[d.boot()] >= d.number() }

// raise sets v to the element-wise maximum of both vectors.
func (v vector) raise(other vector) {
	for b, n := range other {
		v[b] = max(v[b], n)
	}
}

// has reports whether v includes every operation that other includes.
func (v vector) has(other vector) bool {
	for b, n := range other {
		if v[b] < n {
			return false
		}
	}
	return true
}

// boots returns the boots in order, so that nothing depends on the order of a map.
func (v vector) boots() []Boot { return slices.Sorted(maps.Keys(v)) }

// vectorMax limits the size of a decoded vector. Boots are forgotten after bootKept.
const vectorMax = 1 << 16

func (v vector) encode(w *msgpack.Writer) {
	w.ArrayLen(2 * len(v))
	for _, b := range v.boots() {
		w.Uint64(uint64(b))
		w.Uint64(v[b])
	}
}

func decodeVector(r *msgpack.Reader) vector {
	n := r.ArrayLen(2*vectorMax) / 2
	v := make(vector, n)
	for range n {
		b := Boot(r.UintMax(bootMax))
		v[b] = r.UintMax(numberMax)
	}
	return v
}
