package catalog

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// queueTable has the records of all queues, sorted by account and name.
//
// It keeps them encoded, because frontends cache the records that they use, so most records are rarely read. An encoded
// record takes a quarter of the memory, the garbage collector does not look into it, and a snapshot only copies it.
type queueTable struct {
	tree *btree.BTreeG[encodedQueue]
}

// encodedQueue is the record of one queue. It is immutable.
type encodedQueue struct {
	// data has the account, the name and the encoded Queue, in one allocation. A key for a search has no Queue.
	data                []byte
	accountEnd, nameEnd int32
}

func newEncodedQueue(account, name string, record []byte) encodedQueue {
	return encodedQueue{
		data:       slices.Concat([]byte(account), []byte(name), record),
		accountEnd: int32(len(account)),
		nameEnd:    int32(len(account) + len(name)),
	}
}

func (e encodedQueue) account() []byte { return e.data[:e.accountEnd] }
func (e encodedQueue) name() []byte    { return e.data[e.accountEnd:e.nameEnd] }
func (e encodedQueue) record() []byte  { return e.data[e.nameEnd:] }

// is reports whether e is the record of the queue with this account and name.
func (e encodedQueue) is(account, name string) bool {
	return string(e.account()) == account && string(e.name()) == name
}

func (e encodedQueue) decode() *Queue {
	q := new(Queue)
	mustDecode(e.record(), q)
	return q
}

// mustDecode decodes a record that this process has encoded.
func mustDecode(encoded []byte, record msgpack.Record) {
	if err := msgpack.Decode(encoded, record); err != nil {
		panic("catalog: a record of its own cannot be read: " + err.Error())
	}
}

func newQueueTable() queueTable {
	return queueTable{tree: btree.NewG(treeDegree, func(a, b encodedQueue) bool {
		return cmp.Or(bytes.Compare(a.account(), b.account()), bytes.Compare(a.name(), b.name())) < 0
	})}
}

// clone returns a copy in constant time.
func (t queueTable) clone() queueTable { return queueTable{tree: t.tree.Clone()} }

func (t queueTable) len() int { return t.tree.Len() }

func (t queueTable) get(account, name string) (*Queue, bool) {
	e, ok := t.tree.Get(newEncodedQueue(account, name, nil))
	if !ok {
		return nil, false
	}
	return e.decode(), true
}

func (t queueTable) put(q *Queue) {
	t.tree.ReplaceOrInsert(newEncodedQueue(q.Account, q.Name, msgpack.Encode(q)))
}

func (t queueTable) delete(q *Queue) { t.tree.Delete(newEncodedQueue(q.Account, q.Name, nil)) }

// encodedFrom iterates over the records from this account and name on. It is for scans that skip most records.
func (t queueTable) encodedFrom(account, name string) iter.Seq[encodedQueue] {
	return ascendingFrom(t.tree, newEncodedQueue(account, name, nil))
}

// from iterates over the queues from this account and name on.
func (t queueTable) from(account, name string) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		t.encodedFrom(account, name)(func(e encodedQueue) bool { return yield(e.decode()) })
	}
}

// all iterates over all queues.
func (t queueTable) all() iter.Seq[*Queue] { return t.from("", "") }
