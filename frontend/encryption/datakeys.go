package encryption

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

const (
	// loadTimeout bounds the requests for an account's data keys. It does not depend on how long the callers wait.
	loadTimeout = 3 * time.Second
	// missingKeyTTL is how long a data key that the keyring does not decrypt is not looked up again. An operator may
	// replace it.
	missingKeyTTL = 10 * time.Second
	// failureTTL is how long a request that has failed is not repeated, and waitersMax bounds the callers that wait for a
	// key management service. Otherwise one that does not answer would keep the frontend busy.
	failureTTL = time.Second
	waitersMax = 256
	// failuresMax bounds the failures that are remembered after failureTTL.
	failuresMax = 1000
	// retryWindow is how long after the first data key a producer may repeat a send from before. That is the deduplication
	// interval of SQS, and a minute for clocks that differ.
	retryWindow = 6 * time.Minute
)

// ErrUnavailable means that a key is needed and cannot be had now.
var ErrUnavailable = errors.New("the encryption key for the messages is not available")

// Store is where data keys are kept. *metadata.Client implements it.
type Store interface {
	DataKeys(ctx context.Context, account string) ([]*catalog.DataKey, error)
	AllDataKeys(ctx context.Context, account, kms string) (keys []*catalog.DataKey, more bool, err error)
	SetDataKey(ctx context.Context, key *catalog.DataKey, ifVersion uint64) error
}

var _ Store = (*metadata.Client)(nil)

// DataKeys encrypts and decrypts messages. It gets the data keys of an account from the catalog when they are first
// needed, and makes the first one. It keeps them, so known accounts are served while the metadata service is away. Its
// methods may be called concurrently. To prepare accounts and to encrypt, nil will do: no account has keys then.
type DataKeys struct {
	host    node.Host
	store   Store
	keyring KMS // nil if messages are not sealed
	kms     map[string]KMS
	tasks   *node.Tasks

	mu       sync.Mutex // guards the fields below
	accounts map[string]*account
	// shared has the requests in flight, and those that failed within failureTTL.
	shared map[string]*call
}

// account has the data keys of one account. It is immutable.
type account struct {
	// first is the key that the keyring wraps. It is made before all others, and before the account's first queue.
	first *catalog.DataKey
	// records has all keys, by their ids.
	records map[uint64]*catalog.DataKey
	// unwrapped has those that are unwrapped.
	unwrapped map[uint64]unwrappedKey
	// readAt is when the catalog was asked for them.
	readAt time.Time
}

// unwrappedKey is a data key, and when the KMS has unwrapped it.
type unwrappedKey struct {
	*dataKey
	at time.Time
}

// NewDataKeys returns a DataKeys without any keys. kms has the key management services by the names of their keys; it
// may be empty. If keyring is nil, messages are not encrypted, and accounts whose messages others encrypt are not
// served.
func NewDataKeys(host node.Host, store Store, keyring *Keyring, kms map[string]KMS) *DataKeys {
	d := &DataKeys{
		host: host.With("part", "data keys"), store: store, kms: kms, tasks: host.Tasks.Group(),
		accounts: map[string]*account{}, shared: map[string]*call{},
	}
	if keyring != nil {
		d.keyring = keyringKMS{keyring, host.Random}
	}
	return d
}

// Close ends the requests in flight and waits for them.
func (d *DataKeys) Close() { d.tasks.Stop() }

// Prepare makes sure that an account has a data key. It must be called before the account's first queue is created: the
// account's messages are then encrypted from the first one on. Error: ErrUnavailable.
func (d *DataKeys) Prepare(ctx context.Context, account string) error {
	_, err := d.account(ctx, account)
	return err
}

// Decrypter decrypts the messages of a queue.
type Decrypter struct {
	unwrapped map[uint64]unwrappedKey
	ids       []uint64
}

// Decrypter returns what decrypts the messages of a queue now, without asking a key management service. Error:
// ErrUnavailable.
func (d *DataKeys) Decrypter(ctx context.Context, queue *catalog.Queue) (*Decrypter, error) {
	if err := d.refuseIfRestoring(ctx, queue); err != nil {
		return nil, err
	}
	a, err := d.account(ctx, queue.Account)
	if err != nil {
		return nil, err
	}
	now := d.host.Clock.Now()
	o := &Decrypter{unwrapped: a.unwrapped, ids: make([]uint64, 0, 1+len(a.unwrapped))}
	if a.first == nil || a.first.CreatedAfterQueues {
		o.ids = append(o.ids, 0)
	}
	for id, key := range a.unwrapped {
		if a.records[id].KMS == "" || now.Sub(key.at) < reusePeriod(queue) {
			o.ids = append(o.ids, id)
		}
	}
	slices.Sort(o.ids)
	return o, nil
}

// DataKeys returns the ids of the data keys that the Decrypter has. 0 among them stands for messages that are not
// encrypted.
func (o *Decrypter) DataKeys() []uint64 { return o.ids }

// Accepts reports whether the Decrypter has a data key, or with 0 whether a message need not be encrypted. A host that
// was broken into may deliver messages that were not requested.
func (o *Decrypter) Accepts(dataKey uint64) bool { return slices.Contains(o.ids, dataKey) }

// Decrypt decrypts a message that is encrypted with a data key. It does so in the memory of sealed, which the message
// then uses.
func (o *Decrypter) Decrypt(dataKey uint64, sealed []byte) (Message, error) {
	return o.DecryptAs(PlainBody, dataKey, sealed)
}

// BodyForm says how a caller wants the body of a message.
type BodyForm uint8

const (
	// PlainBody always sets Message.Body.
	PlainBody BodyForm = iota
	// StoredBody sets Message.BodyJSON instead, if the body was stored in that form.
	StoredBody
)

// DecryptAs is Decrypt with a choice of the body's form.
func (o *Decrypter) DecryptAs(form BodyForm, dataKey uint64, sealed []byte) (Message, error) {
	key, ok := o.unwrapped[dataKey]
	if !ok || !o.Accepts(dataKey) {
		return Message{}, fmt.Errorf("%w: data key %d", ErrUnavailable, dataKey)
	}
	m, err := key.decrypt(sealed)
	if err == nil && m.BodyJSON != nil && form == PlainBody {
		m.Body, err = protocol.UnescapeBody(m.BodyJSON)
		m.BodyJSON = nil
	}
	return m, err
}

// Unlock tries to get data keys that an Decrypter of the queue lacked. It returns true if another Decrypter will have
// more keys. Errors: ErrUnavailable, *KMSError.
func (d *DataKeys) Unlock(ctx context.Context, queue *catalog.Queue, locked []uint64) (more bool, err error) {
	a, err := d.account(ctx, queue.Account)
	if err != nil {
		return false, err
	}
	unknown := func(id uint64) bool { return id != 0 && a.records[id] == nil }
	if slices.ContainsFunc(locked, unknown) { // another frontend may have made a key
		err = d.share(ctx, fmt.Sprint("find\n", queue.Account, locked), waitersMax, func(ctx context.Context) error {
			if err := d.read(ctx, queue.Account); err != nil {
				return fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
			if a := d.known(queue.Account); slices.ContainsFunc(locked, func(id uint64) bool {
				return id != 0 && a.records[id] == nil
			}) {
				return fmt.Errorf("%w: the catalog is missing one of the data keys %d", ErrUnavailable, locked)
			}
			return nil
		})
		a = d.known(queue.Account)
	}
	for _, id := range locked {
		record := a.records[id]
		switch _, opened := a.unwrapped[id]; {
		case id == 0:
			d.ReportUndecryptable(queue, "a message is not encrypted, although it was sent while encryption was enabled")
		case record == nil:
			d.ReportUndecryptable(queue, fmt.Sprintf("messages are encrypted with data key %d, which the catalog does not have",
				id))
		case record.KMS != "":
			if failed := d.unwrap(ctx, record); failed != nil {
				err = failed
			} else {
				more = true
			}
		case opened:
			more = true
		default:
			err = d.missingKeyError(record)
		}
	}
	if more {
		return true, nil
	}
	return false, err
}

// UnlockAsync is like Unlock, but does not wait. Messages under other keys may be at the front of a queue that is never
// empty.
func (d *DataKeys) UnlockAsync(queue *catalog.Queue, locked []uint64) {
	name := fmt.Sprint("soon\n", queue.Account, locked)
	if d.busy(name) {
		return
	}
	d.tasks.Go("unlock data keys", func(ctx context.Context) {
		// Unlock itself has reported what went wrong.
		_ = d.share(ctx, name, 1, func(ctx context.Context) error {
			_, err := d.Unlock(ctx, queue, locked)
			return err
		})
	})
}

// ReportUndecryptable reports messages of a queue that cannot be decrypted. why must not contain anything of a message.
func (d *DataKeys) ReportUndecryptable(queue *catalog.Queue, why string) {
	d.host.Problems.Note(health.MessagesLocked, queue.Account+"/"+queue.Name, why)
}

// missingKeyError returns the error for a data key that the keyring does not decrypt.
func (d *DataKeys) missingKeyError(record *catalog.DataKey) error {
	err := fmt.Errorf("%w: this frontend's keyring cannot decrypt %v", ErrUnavailable, record)
	d.host.Problems.Note(health.MessagesLocked, record.Account, err.Error())
	return err
}
