package encryption

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/nodetest"
)

const shop = "111122223333"

// fakeStore is a catalog without replicas.
type fakeStore struct {
	clock node.Clock
	mu    sync.Mutex // guards the fields below
	// catalog has the keys. away makes every request fail, and lost every answer to a change.
	catalog    *catalog.Catalog
	away, lost bool
	reads      int
}

func newStore(host node.Host) *fakeStore {
	return &fakeStore{clock: host.Clock, catalog: catalog.New()}
}

func (s *fakeStore) DataKeys(_ context.Context, account string) ([]*catalog.DataKey, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.away {
		return nil, metadata.ErrUnavailable
	}
	return s.catalog.DataKeys(account), nil
}

func (s *fakeStore) AllDataKeys(_ context.Context, account, kms string) ([]*catalog.DataKey, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys, more := s.catalog.AllDataKeys(account, kms, metadata.DataKeysMax)
	return keys, more, nil
}

func (s *fakeStore) SetDataKey(_ context.Context, key *catalog.DataKey, ifVersion uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.away {
		return metadata.ErrUnavailable
	}
	command := catalog.Command{Kind: catalog.KindSetDataKey, DataKey: *key, IfVersion: ifVersion}
	if result := s.catalog.Apply(s.clock.Now().UnixMilli(),
		[][]byte{command.Encode()})[0].(*catalog.Result); result.Code != catalog.OK {
		return errors.New(result.Detail)
	}
	if s.lost {
		return metadata.ErrUnknownOutcome
	}
	return nil
}

// fakeKMS wraps keys with a keyring, and can refuse.
type fakeKMS struct {
	keyringKMS
	refusal error
	asked   int
}

func (k *fakeKMS) Wrap(ctx context.Context, record *catalog.DataKey, key []byte) ([]byte, error) {
	k.asked++
	if k.refusal != nil {
		return nil, k.refusal
	}
	return k.keyringKMS.Wrap(ctx, record, key)
}

func (k *fakeKMS) Unwrap(ctx context.Context, record *catalog.DataKey) ([]byte, error) {
	k.asked++
	if k.refusal != nil {
		return nil, k.refusal
	}
	key, err := k.keyringKMS.Unwrap(ctx, record)
	if err != nil {
		return nil, &KMSError{Kind: KeyInvalidState, Reason: err.Error()}
	}
	return key, nil
}

func newKeyringFor(t *testing.T, host node.Host) *Keyring {
	k, err := NewKeyring(host.Random)
	require.NoError(t, err)
	return k
}

func queueWith(kms string) *catalog.Queue {
	return &catalog.Queue{ID: 1, Account: shop, Name: "q", CreatedMs: time.Now().UnixMilli(),
		Attributes: catalog.Attributes{KmsMasterKeyId: kms, KmsDataKeyReusePeriodSeconds: 300}}
}

// TestFrontendsShareTheFirstDataKey has many callers of two frontends make it at the same time. The answers to changes
// are lost.
func TestFrontendsShareTheFirstDataKey(t *testing.T) {
	host := nodetest.RealHost(t)
	store, keyring := newStore(host), newKeyringFor(t, host)
	store.lost = true
	var frontends []*DataKeys
	var callers sync.WaitGroup
	for range 2 {
		d := NewDataKeys(host, store, keyring, nil)
		defer d.Close()
		frontends = append(frontends, d)
		for range 20 {
			callers.Go(func() { require.NoError(t, d.Prepare(t.Context(), shop)) })
		}
	}
	callers.Wait()
	require.LessOrEqual(t, store.reads, 4, "callers share a request")
	for i, d := range frontends {
		encrypter, err := d.Encrypter(t.Context(), queueWith(""))
		require.NoError(t, err)
		decrypter, err := frontends[1-i].Decrypter(t.Context(), queueWith(""))
		require.NoError(t, err)
		require.Equal(t, []uint64{encrypter.DataKey()}, decrypter.DataKeys(),
			"a new account has no messages that are not sealed")
		sealed, _ := encrypter.Encrypt(&Message{Body: []byte("m")})
		m, err := decrypter.Decrypt(encrypter.DataKey(), sealed)
		require.NoError(t, err)
		require.Equal(t, "m", string(m.Body))
	}
}

func TestConsecutiveRequestsShareADerivedKey(t *testing.T) {
	host := nodetest.RealHost(t)
	d := NewDataKeys(host, newStore(host), newKeyringFor(t, host), nil)
	defer d.Close()
	halves := map[string]int{}
	var sealed [][]byte
	for range 2 {
		encrypter, err := d.Encrypter(t.Context(), queueWith(""))
		require.NoError(t, err)
		for range 3 {
			text, _ := encrypter.Encrypt(&Message{Body: []byte("m")})
			sealed = append(sealed, text)
			halves[string(text[1:][:halfNonceBytes])]++
			halves[string(text[1+halfNonceBytes:headBytes])]++
		}
		require.Equal(t, 1.0, testing.AllocsPerRun(10, func() { encrypter.Encrypt(&Message{}) }))
	}
	require.Len(t, halves, 1+len(sealed), "one first half, and a second half for each message")
	decrypter, err := d.Decrypter(t.Context(), queueWith(""))
	require.NoError(t, err)
	for _, i := range []int{0, 3, 1, 2, 4, 5} {
		m, err := decrypter.Decrypt(decrypter.DataKeys()[0], sealed[i])
		require.NoError(t, err)
		require.Equal(t, "m", string(m.Body))
	}
}

func TestSendsFromBeforeAreRecognisedForATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		old := queueWith("")
		time.Sleep(time.Second)
		d := NewDataKeys(host, newStore(host), newKeyringFor(t, host), nil)
		defer d.Close()
		require.NoError(t, d.Prepare(t.Context(), shop))
		repeats := func(queue *catalog.Queue) bool {
			s, err := d.Encrypter(t.Context(), queue)
			require.NoError(t, err)
			_, earlier := s.DeduplicationID("id")
			return earlier == "id"
		}
		require.True(t, repeats(old))
		require.False(t, repeats(queueWith("")), "a queue that was made after the key has no earlier sends")
		time.Sleep(retryWindow)
		require.False(t, repeats(old))
	})
}

// TestALostKeyringIsReplaced has a frontend that only receives, and one that still runs with the keyring that was
// believed lost.
func TestALostKeyringIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		store, queue := newStore(host), queueWith("")
		old := NewDataKeys(host, store, newKeyringFor(t, host), nil)
		defer old.Close()
		before, err := old.Encrypter(t.Context(), queue)
		require.NoError(t, err)

		keyring := newKeyringFor(t, host)
		producer, consumer := NewDataKeys(host, store, keyring, nil), NewDataKeys(host, store, keyring, nil)
		defer producer.Close()
		defer consumer.Close()
		_, err = consumer.Decrypter(t.Context(), queue)
		require.NoError(t, err)
		_, err = producer.Encrypter(t.Context(), queue)
		require.ErrorIs(t, err, ErrUnavailable)
		record := *store.catalog.DataKeys(shop)[0]
		record.ID, record.Wrapped = 0, keyring.Replace(host.Random, &record)
		require.NoError(t, store.SetDataKey(t.Context(), &record, record.Version))

		time.Sleep(missingKeyTTL + time.Second)
		after, err := producer.Encrypter(t.Context(), queue)
		require.NoError(t, err)
		more, err := consumer.Unlock(t.Context(), queue, []uint64{after.DataKey()})
		require.NoError(t, err)
		require.True(t, more)
		o, err := consumer.Decrypter(t.Context(), queue)
		require.NoError(t, err)
		require.True(t, o.Accepts(after.DataKey()))
		require.False(t, o.Accepts(before.DataKey()), "nobody can open these messages")
	})
}

// TestAFrontendWithoutAKeyringServesNoSealedAccount needs no key for accounts whose messages are not encrypted.
func TestAFrontendWithoutAKeyringServesNoSealedAccount(t *testing.T) {
	host := nodetest.RealHost(t)
	store := newStore(host)
	plain, late, sealing := NewDataKeys(host, store, nil, nil), NewDataKeys(host, store, nil, nil),
		NewDataKeys(host, store, newKeyringFor(t, host), nil)
	for _, d := range []*DataKeys{plain, late, sealing} {
		defer d.Close()
	}
	s, err := plain.Encrypter(t.Context(), queueWith(""))
	require.NoError(t, err)
	require.Nil(t, s)
	o, err := plain.Decrypter(t.Context(), queueWith(""))
	require.NoError(t, err)
	require.Equal(t, []uint64{0}, o.DataKeys())
	require.NoError(t, sealing.Prepare(t.Context(), shop))
	_, err = late.Encrypter(t.Context(), queueWith(""))
	require.ErrorIs(t, err, ErrUnavailable)
	_, err = plain.Unlock(t.Context(), queueWith(""), []uint64{1})
	require.ErrorIs(t, err, ErrUnavailable)
}

// TestAKeyManagementServiceGoesAway is case 17 of the specification: known keys work until their period ends.
func TestAKeyManagementServiceGoesAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		service := &fakeKMS{keyringKMS: keyringKMS{newKeyringFor(t, host), host.Random}}
		d := NewDataKeys(host, newStore(host), newKeyringFor(t, host), map[string]KMS{"alias/shop": service})
		defer d.Close()
		queue := queueWith("alias/shop")
		s, err := d.Encrypter(t.Context(), queue)
		require.NoError(t, err)
		sealed, _ := s.Encrypt(&Message{Body: []byte("m")})
		asked := service.asked

		service.refusal = ErrUnavailable
		time.Sleep(299 * time.Second)
		_, err = d.Encrypter(t.Context(), queue)
		require.NoError(t, err)
		require.Equal(t, asked, service.asked)
		time.Sleep(time.Second)
		_, err = d.Encrypter(t.Context(), queue)
		require.ErrorIs(t, err, ErrUnavailable)
		o, err := d.Decrypter(t.Context(), queue)
		require.NoError(t, err)
		require.NotContains(t, o.DataKeys(), s.DataKey())
		_, err = d.Unlock(t.Context(), queue, []uint64{s.DataKey()})
		require.ErrorIs(t, err, ErrUnavailable)
		_, err = d.Encrypter(t.Context(), queueWith(""))
		require.NoError(t, err, "other queues go on")

		service.refusal = nil
		time.Sleep(failureTTL)
		more, err := d.Unlock(t.Context(), queue, []uint64{s.DataKey()})
		require.NoError(t, err)
		require.True(t, more)
		o, err = d.Decrypter(t.Context(), queue)
		require.NoError(t, err)
		m, err := o.Decrypt(s.DataKey(), sealed)
		require.NoError(t, err)
		require.Equal(t, "m", string(m.Body))

		var refused *KMSError
		_, err = d.Encrypter(t.Context(), queueWith("alias/other"))
		require.ErrorAs(t, err, &refused)
		require.Equal(t, KeyNotFound, refused.Kind)
		for _, own := range []string{ownAliases[0], "arn:aws:kms:us-east-1:" + shop + ":" + ownAliases[1]} {
			_, err = d.Encrypter(t.Context(), queueWith(own))
			require.NoError(t, err)
		}
	})
}

// TestANewDataKeyIsFound receives a message that another frontend has encrypted with a key that this one has not seen.
func TestANewDataKeyIsFound(t *testing.T) {
	host := nodetest.RealHost(t)
	store, keyring := newStore(host), newKeyringFor(t, host)
	services := map[string]KMS{"alias/shop": &fakeKMS{keyringKMS: keyringKMS{newKeyringFor(t, host), host.Random}}}
	one, other := NewDataKeys(host, store, keyring, services), NewDataKeys(host, store, keyring, services)
	defer one.Close()
	defer other.Close()
	require.NoError(t, other.Prepare(t.Context(), shop))
	s, err := one.Encrypter(t.Context(), queueWith("alias/shop"))
	require.NoError(t, err)
	more, err := other.Unlock(t.Context(), queueWith("alias/shop"), []uint64{s.DataKey()})
	require.NoError(t, err)
	require.True(t, more)
	more, err = other.Unlock(t.Context(), queueWith(""), []uint64{0})
	require.NoError(t, err)
	require.False(t, more, "a forged plain message")
	_, err = other.Unlock(t.Context(), queueWith(""), []uint64{99})
	require.ErrorIs(t, err, ErrUnavailable)
}

// mute is a key management service that never answers.
type mute struct{ asked atomic.Int32 }

func (m *mute) Wrap(ctx context.Context, _ *catalog.DataKey, _ []byte) ([]byte, error) {
	m.asked.Add(1)
	<-ctx.Done()
	return nil, ErrUnavailable
}

func (m *mute) Unwrap(ctx context.Context, _ *catalog.DataKey) ([]byte, error) {
	return m.Wrap(ctx, nil, nil)
}

// TestAMuteServiceKeepsFewRequests has 1000 requests that need a key, twice.
func TestAMuteServiceKeepsFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		service := &mute{}
		d := NewDataKeys(host, newStore(host), newKeyringFor(t, host), map[string]KMS{"alias/shop": service})
		defer d.Close()
		require.NoError(t, d.Prepare(t.Context(), shop))
		ask := func() (waited int32) {
			began, waits := time.Now(), atomic.Int32{}
			var callers sync.WaitGroup
			for range 1000 {
				callers.Go(func() {
					_, err := d.Encrypter(t.Context(), queueWith("alias/shop"))
					require.ErrorIs(t, err, ErrUnavailable)
					if time.Since(began) > 0 {
						waits.Add(1)
					}
				})
			}
			callers.Wait()
			return waits.Load()
		}
		require.EqualValues(t, waitersMax, ask())
		require.Zero(t, ask(), "the failure is remembered")
		require.EqualValues(t, 1, service.asked.Load())
		time.Sleep(failureTTL)
		require.EqualValues(t, waitersMax, ask())
	})
}

// TestAKeyOfAServiceIsRotated retires the version that has wrapped a data key. A frontend that has known this data key
// for long learns that another version has wrapped it since.
func TestAKeyOfAServiceIsRotated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		store, first := newStore(host), newKeyringFor(t, host)
		service := &fakeKMS{keyringKMS: keyringKMS{first, host.Random}}
		d := NewDataKeys(host, store, newKeyringFor(t, host), map[string]KMS{"alias/shop": service})
		defer d.Close()
		queue := queueWith("alias/shop")
		s, err := d.Encrypter(t.Context(), queue)
		require.NoError(t, err)
		sealed, _ := s.Encrypt(&Message{Body: []byte("m")})

		both, err := first.WithNext(host.Random)
		require.NoError(t, err)
		both, err = both.Promoted()
		require.NoError(t, err)
		service.keyring = both
		record := *store.catalog.DataKeys(shop)[1]
		record.Wrapped, err = d.rewrap(t.Context(), &record)
		require.NoError(t, err)
		require.NoError(t, store.SetDataKey(t.Context(), &record, record.Version))
		second, err := both.FirstOnly()
		require.NoError(t, err)
		service.keyring = second

		time.Sleep(reusePeriod(queue))
		_, err = d.Encrypter(t.Context(), queue)
		require.NoError(t, err)
		o, err := d.Decrypter(t.Context(), queue)
		require.NoError(t, err)
		m, err := o.Decrypt(s.DataKey(), sealed)
		require.NoError(t, err)
		require.Equal(t, "m", string(m.Body))
	})
}

// The restoration of an account with unencrypted messages brings its first key after its queues.
func TestAQueueThatIsBeingRestoredMakesNoFirstKey(t *testing.T) {
	host := nodetest.RealHost(t)
	store, keyring, queue := newStore(host), newKeyringFor(t, host), queueWith("")
	d, other := NewDataKeys(host, store, keyring, nil), NewDataKeys(host, store, keyring, nil)
	defer d.Close()
	defer other.Close()
	queue.Restoring = true
	_, err := d.Encrypter(t.Context(), queue)
	require.ErrorIs(t, err, ErrUnavailable)
	_, err = d.Decrypter(t.Context(), queue)
	require.ErrorIs(t, err, ErrUnavailable)
	queue.Attributes.WebhookSecret = queueSecretPrefix + "AAAA"
	_, err = d.DecryptSetting(t.Context(), queue, "WebhookSecret")
	require.ErrorIs(t, err, ErrUnavailable)
	require.Empty(t, store.catalog.DataKeys(shop))

	require.NoError(t, other.Prepare(t.Context(), shop))
	_, err = d.Encrypter(t.Context(), queue)
	require.NoError(t, err)
}

func TestADamagedKeyringMakesNoDataKey(t *testing.T) {
	host := nodetest.RealHost(t)
	store, keyring := newStore(host), newKeyringFor(t, host)
	key := keyring.keys[0]
	key[0] ^= 1
	whole := NewDataKeys(host, store, keyring, nil)
	defer whole.Close()
	damaged := NewDataKeys(host, store, newKeyring([][keyBytes]byte{key}), nil)
	defer damaged.Close()
	require.NoError(t, whole.Prepare(t.Context(), "444455556666"))

	_, err := damaged.Encrypter(t.Context(), queueWith(""))
	require.ErrorIs(t, err, ErrUnavailable)
	_, err = whole.Encrypter(t.Context(), queueWith(""))
	require.NoError(t, err)
}
