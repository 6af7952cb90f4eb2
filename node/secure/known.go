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
	// knownInterval is the time between two questions about who is known.
	knownInterval = 2 * time.Second
	// unknownPeerPause is the least time between two lookups of an unknown peer.
	unknownPeerPause = time.Second

	textBytesMax   = 256
	secretBytesMax = 32
)

// Known is what the metadata service says of the keys of a cluster. A host accepts the pins in its own file and these,
// but no revoked key.
type Known struct {
	// Version grows with every change. It is 0 if there was none: then the files of pins say everything.
	Version uint64
	Pins    []Pin
	// Revoked has the fingerprints of keys that must not be accepted any more.
	Revoked []string
	// Joined identifies the token with which the host itself has joined; see Token.Fingerprint. Only the host's own file
	// has it.
	Joined []byte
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
	msgpack.List(f, &k.Pins, KnownMax, pin)
	msgpack.Strings(f, &k.Revoked, KnownMax, textBytesMax)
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

// Store is the file in which a host keeps what it knows, so that it can start while no metadata host answers. It lies
// beside the host's key.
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
	known := new(Known)
	return known, msgpack.Decode(content, known)
}

// Save writes the file. It is durable on return. Calls must not overlap.
func (s Store) Save(known *Known) error {
	return identity.WriteFile(s.Disk, s.Name, msgpack.Encode(known))
}

// PersistTo makes the network begin with what a host knew when it ended, and keep in the same file what it learns.
func (n *Network) PersistTo(store Store, known *Known) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store = store
	if known != nil {
		n.known = *known
		n.mergeLocked()
	}
}

// SetKeySource tells the network how to find out who is known: ask returns what is newer than a version, nil if nothing
// is. The network asks when it meets an address or a key that it does not know, and Follow asks again and again.
func (n *Network) SetKeySource(ask func(ctx context.Context, after uint64) (*Known, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ask = ask
}

// Follow keeps up with who is known, until ctx ends.
func (n *Network) Follow(ctx context.Context) {
	for {
		n.RefreshKeys(ctx)
		if node.WaitAligned(ctx, n.host.Clock, knownInterval) != nil {
			return
		}
	}
}

// refreshForUnknownPeer refreshes the known keys because the host has met an unknown peer, which may have joined a
// moment ago. Strangers must not keep the metadata hosts busy, so it does nothing if it has asked for this reason
// within the last unknownPeerPause.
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

// RefreshKeys asks who is known, now. The connections that are no longer allowed end at once.
func (n *Network) RefreshKeys(ctx context.Context) {
	n.mu.Lock()
	ask, after := n.ask, n.known.Version
	n.mu.Unlock()
	if ask == nil {
		return
	}
	known, err := ask(ctx, after)
	if err != nil {
		n.host.Log.Debug("no answer about the keys of the cluster; those that are known stay in use", "error", err)
		return
	}
	switch {
	case known != nil:
		n.take(known)
	case n.unsaved.Load():
		n.save()
	}
}

// take replaces what was known before, unless that is as new, and keeps it in the file. If that fails, the host goes
// on; should it start again while no metadata host answers, it knows less.
func (n *Network) take(known *Known) {
	n.mu.Lock()
	news := known.Version > n.known.Version
	if news {
		known.Joined = n.known.Joined
		n.known = *known
		n.mergeLocked()
	}
	n.mu.Unlock()
	if news {
		n.host.Problems.Clear(health.KeyRefused, "") // the host may have joined; if not, it comes again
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
