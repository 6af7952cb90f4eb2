package backup

import (
	"context"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"net/url"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// records is the content of a backup other than messages.
type records struct {
	queues     []*catalog.Queue
	keys       []*catalog.DataKey
	identities []*catalog.Identity       // owners before what belongs to them
	fetched    []queue.CapturedPartition // with Fetched
	onlyPublic bool                      // the queues were read without their key

	byID   map[uint64]*catalog.Queue
	byName map[queue.Target]*catalog.Queue
}

// index makes byID and byName.
func (r *records) index() {
	r.byID, r.byName = map[uint64]*catalog.Queue{}, map[queue.Target]*catalog.Queue{}
	for _, q := range r.queues {
		r.byID[q.ID], r.byName[nameOf(q)] = q, q
	}
}

func nameOf(q *catalog.Queue) queue.Target { return queue.Target{Account: q.Account, Name: q.Name} }

// shown returns the display name of a queue, with its account.
func shown(q *catalog.Queue) string { return q.Account + "/" + catalog.DisplayName(q.Name) }

// parent returns the log of a consumer group, or the topic of a subscription. needs is false for other queues.
func (r *records) parent(q *catalog.Queue) (parent *catalog.Queue, needs bool) {
	if q.IsGroup() {
		return r.byID[q.LogID], true
	}
	topic, id := catalog.ParseTopicRecord(q.Name)
	if id == "" {
		return nil, false
	}
	return r.byName[queue.Target{Account: q.Account, Name: catalog.TopicRecord(topic)}], true
}

// isOrphan reports whether a queue's parent is missing. The catalog is read page by page, so the parent was created
// after the backup began, or deleted before it ended. The same is then true of the queue.
func (r *records) isOrphan(q *catalog.Queue) bool {
	parent, needs := r.parent(q)
	return needs && parent == nil
}

// isFeed reports whether a record is a subscription that delivers to a queue.
func isFeed(q *catalog.Queue) bool {
	_, id := catalog.ParseTopicRecord(q.Name)
	return id != "" && !catalog.IsHTTPSubscription(q.Name)
}

// subscriber returns the queue that a subscription feeds, or nil.
func (r *records) subscriber(q *catalog.Queue) *catalog.Queue {
	if target, ok := queue.ParseARN(q.Attributes.PushUrl); ok && isFeed(q) {
		return r.byName[target]
	}
	return nil
}

// catalogRecord is a record of the file that has no messages: [kind, record], or [kind, public part, encrypted queue].
type catalogRecord struct {
	kind      uint64
	queue     *catalog.Queue
	key       *catalog.DataKey
	identity  *catalog.Identity
	fetched   *queue.CapturedPartition
	encrypted []byte
}

// The kinds of records.
const (
	kindQueue = iota + 1
	kindDataKey
	kindIdentity
	kindFetched
)

// Fields implements msgpack.Record.
func (c *catalogRecord) Fields(f *msgpack.Fields) {
	later := f.Begin(2, c.encrypted != nil)
	switch f.Uint64(&c.kind); c.kind {
	case kindQueue:
		f.Pointer(&c.queue)
	case kindDataKey:
		f.Pointer(&c.key)
	case kindIdentity:
		f.Pointer(&c.identity)
	case kindFetched:
		f.Pointer(&c.fetched)
	default:
		f.Fail(fmt.Errorf("a record of the kind %d", c.kind))
	}
	if later > 0 {
		f.Bytes(&c.encrypted, recordBytesMax)
	}
}

// public returns what readers without the keyring see of a queue. The id of a subscription is a secret too, and so is
// the path of an address.
func public(q catalog.Queue) *catalog.Queue {
	a := &q.Attributes
	a.Topic, a.Policy, q.Tags, q.SuspendedURLs = "", "", nil, catalog.ExternalURLs{}
	for _, setting := range catalog.Settings() {
		if secret := setting.Secret(a); secret != nil {
			*secret = ""
		}
	}
	if !isFeed(&q) {
		a.PushUrl, a.SourceUrl = server(a.PushUrl), server(a.SourceUrl)
	}
	if topic, id := catalog.ParseTopicRecord(q.Name); id != "" {
		q.Name = catalog.SubscriptionRecord(topic, fmt.Sprintf("%d-%s", q.ID, id[len(id)-1:]))
	}
	return &q
}

// server returns the scheme and the host of an address, or "" if it has none.
func server(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

func nonceOf(q *catalog.Queue) []byte { return binary.BigEndian.AppendUint64(make([]byte, 4), q.ID) }

// write writes all records.
func (r *records) write(w *fileWriter, k key) (err error) {
	var secrets cipher.AEAD
	if k != nil {
		secrets, err = k.cipher()
	}
	add := func(c catalogRecord) {
		if err == nil {
			err = w.add(msgpack.Encode(&c))
		}
	}
	for _, key := range r.keys {
		add(catalogRecord{kind: kindDataKey, key: key})
	}
	for _, identity := range r.identities {
		add(catalogRecord{kind: kindIdentity, identity: identity})
	}
	for _, q := range r.queues {
		saved := *q
		saved.ReceiptKey = [32]byte{} // a restored queue has another one
		c := catalogRecord{kind: kindQueue, queue: &saved}
		if secrets != nil {
			c.queue, c.encrypted = public(saved), secrets.Seal(nil, nonceOf(q), msgpack.Encode(&saved), nil)
		}
		add(c)
	}
	for i := range r.fetched {
		add(catalogRecord{kind: kindFetched, fetched: &r.fetched[i]})
	}
	return err
}

// read reads all records. Without a key it gets only the public parts of encrypted ones.
func (r *records) read(ctx context.Context, store Store, file *File, k key) error {
	var all [][]byte // none is trusted until the checksum is verified
	if err := file.each(ctx, store, func(record []byte) error {
		all = append(all, record)
		return nil
	}); err != nil {
		return err
	}
	secrets, err := k.cipher()
	for i := 0; i < len(all) && err == nil; i++ {
		var c catalogRecord
		if err = msgpack.Decode(all[i], &c); err == nil && c.kind == kindQueue && c.encrypted != nil && k != nil {
			err = c.decrypt(secrets)
		}
		switch c.kind {
		case kindQueue:
			r.queues = append(r.queues, c.queue)
		case kindDataKey:
			r.keys = append(r.keys, c.key)
		case kindIdentity:
			r.identities = append(r.identities, c.identity)
		case kindFetched:
			r.fetched = append(r.fetched, *c.fetched)
		}
		r.onlyPublic = r.onlyPublic || c.encrypted != nil && k == nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", file.Name, err)
	}
	r.index()
	return nil
}

func (c *catalogRecord) decrypt(secrets cipher.AEAD) error {
	text, err := secrets.Open(nil, nonceOf(c.queue), c.encrypted, nil)
	if err != nil {
		return err
	}
	c.queue = new(catalog.Queue)
	return msgpack.Decode(text, c.queue)
}
