package secure

import (
	"bytes"
	"context"
	"slices"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/msgpack"
)

const (
	// KnownMax is the largest number of pins in a Known, and of revoked keys.
	KnownMax = 4096
	// knownBytesMax bounds an encoded Known.
	knownBytesMax = 4 << 20
	// knownInterval is the interval at which the metadata service is polled for keys.
	knownInterval = 2 * time.Second
	// storeCheckRounds is the number of polls between two checks of the store's file.
	storeCheckRounds = 5
	// unknownPeerPause is the least time between two lookups of an unknown peer.
	unknownPeerPause = time.Second

	textBytesMax   = 256
	secretBytesMax = 32
)

// Known is the cluster's list of accepted and revoked keys, as the metadata service distributes it. A host accepts
// these pins and its configured ones, except for revoked keys.
type Known struct {
	// Version grows with every change. It is 0 if there was none: then only the configured pins apply.
	Version uint64
	Pins    []Pin
	// Revoked has the fingerprints of keys that must not be accepted any more.
	Revoked []string
	// Joined identifies the token with which the host itself has joined; see Token.Fingerprint. Only the host's own file
	// has it.
	Joined []byte

	unverified bool // it comes from a file without a checksum, so the metadata service must send this version again
}

// verifiedVersion is the latest version that the host need not fetch.
func (k *Known) verifiedVersion() uint64 {
	if k.unverified && k.Version > 0 {
		return k.Version - 1
	}
	return k.Version
}

// JoinedWith reports whether the host has joined with this token and this key.
func (k *Known) JoinedWith(token *Token, key *Key) bool {
	return bytes.Equal(k.Joined, token.Fingerprint()) && k.Has(key)
}

// Has reports whether a key is among those that are accepted.
func (k *Known) Has(key *Key) bool {
	return slices.ContainsFunc(k.Pins, func(p Pin) bool { return p.Fingerprint == key.Fingerprint })
}

// Fields implements msgpack.Record.
func (k *Known) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&k.Version)
	f.List(&k.Pins, KnownMax, pin)
	f.Strings(&k.Revoked, KnownMax, textBytesMax)
	f.Bytes(&k.Joined, secretBytesMax)
}

// pin has the fields of a pin.
func pin(f *msgpack.Fields, p *Pin) {
	f.Begin(4)
	f.String(&p.ID, textBytesMax)
	f.String(&p.Role, textBytesMax)
	f.String(&p.Address, textBytesMax)
	f.String(&p.Fingerprint, textBytesMax)
}

// Store is the file in which a host caches its Known, so that it can start while no metadata host is reachable. It is
// next to the host's key.
type Store struct {
	Disk node.Disk
	Name string
}

// Load reads the file; fs.ErrNotExist if there is none.
func (s Store) Load() (*Known, error) {
	content, err := identity.ReadFile(s.Disk, s.Name, knownBytesMax)
	if err != nil {
		return nil, err
	}
	return decodeKnown(content)
}

// Save writes the file. It is durable on return. Calls must not overlap.
func (s Store) Save(known *Known) error {
	return identity.WriteFile(s.Disk, s.Name, encodeKnown(*known))
}

// PersistTo initializes the network with known, if that is not nil, and saves all later updates to store.
func (n *Network) PersistTo(store Store, known *Known) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store = store
	if known != nil {
		n.known = *known
		n.mergeLocked()
	}
}

// SetKeySource sets the function that fetches the cluster's keys: ask returns a Known that is newer than the given
// version, or nil if there is none. The network calls it when it meets an unknown address or key, and Follow calls it
// periodically.
func (n *Network) SetKeySource(ask func(ctx context.Context, after uint64) (*Known, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ask = ask
}

// Follow polls the key source until ctx is done. It also writes the store's file again if that is lost.
func (n *Network) Follow(ctx context.Context) {
	for round := 1; ; round++ {
		n.RefreshKeys(ctx)
		if node.WaitAligned(ctx, n.host.Clock, knownInterval) != nil {
			return
		}
		if round%storeCheckRounds == 0 && n.storeIsLost() {
			n.host.Log.Warn("the file with the keys of the cluster is lost; rewriting it")
			n.save()
		}
	}
}

// storeIsLost reports whether the file lacks the keys that were saved to it.
func (n *Network) storeIsLost() bool {
	n.saving.Lock()
	defer n.saving.Unlock()
	n.mu.Lock()
	store, version := n.store, n.known.Version
	n.mu.Unlock()
	if store == (Store{}) || version == 0 || n.unsaved.Load() {
		return false
	}
	_, err := store.Load()
	return err != nil
}

// refreshForUnknownPeer refreshes the known keys because the host has met an unknown peer, which may have joined a
// moment ago. Unauthenticated peers must not be able to overload the metadata hosts, so it does nothing if it has asked
// for this reason within the last unknownPeerPause.
func (n *Network) refreshForUnknownPeer(ctx context.Context) {
	now := n.host.Clock.Now()
	n.mu.Lock()
	answered, recently := n.answered, now.Sub(n.unknownPeerAt) < unknownPeerPause
	if !recently {
		answered = make(chan struct{})
		n.unknownPeerAt, n.answered = now, answered
	}
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, unknownPeerPause)
	defer cancel()
	if !recently {
		n.RefreshKeys(ctx)
		close(answered)
		return
	}
	select { // another goroutine's lookup may serve both
	case <-answered:
	case <-ctx.Done():
	}
}

// RefreshKeys queries the key source now. Connections that are no longer allowed close at once.
func (n *Network) RefreshKeys(ctx context.Context) {
	n.mu.Lock()
	ask, after := n.ask, n.known.verifiedVersion()
	n.mu.Unlock()
	if ask == nil {
		return
	}
	known, err := ask(ctx, after)
	if err != nil {
		n.host.Log.Debug("cannot fetch the keys of the cluster; the known keys stay in use", "error", err)
		return
	}
	switch {
	case known != nil:
		n.take(known)
	case n.unsaved.Load():
		n.save()
	}
}

// take installs known if it is newer than the verified version, and saves it. A failed save is not fatal: the host only
// has stale keys if it restarts while no metadata host is reachable.
func (n *Network) take(known *Known) {
	n.mu.Lock()
	news := known.Version > n.known.verifiedVersion()
	if news {
		known.Joined = n.known.Joined
		n.known = *known
		n.mergeLocked()
	}
	n.mu.Unlock()
	if news {
		n.host.Problems.Clear(health.KeyRefused, "") // the host may have joined; if not, the problem recurs
		n.save()
	}
}

// save writes what is known to the file.
func (n *Network) save() {
	n.saving.Lock() // one writes at a time
	defer n.saving.Unlock()
	n.mu.Lock()
	store, known := n.store, n.known
	n.mu.Unlock()
	if store == (Store{}) {
		return
	}
	err := store.Save(&known)
	n.unsaved.Store(err != nil)
	if err != nil {
		n.host.Problems.Set(health.KnownUnsaved, store.Name, err.Error())
		return
	}
	n.host.Problems.Clear(health.KnownUnsaved, store.Name)
}
