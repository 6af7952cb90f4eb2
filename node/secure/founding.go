package secure

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/msgpack"
)

// Hosts can found (bootstrap) a cluster knowing only each other's addresses and the secret of one token. Each polls all
// others over dedicated connections (foundProtocol), with one request and one response, both a foundingStatus:
//
//	| length (4 bytes) | request |  ->  | length (4 bytes) | response |
//
// Both sides prove that they know the secret, by a MAC over the fingerprints of both keys. So no man in the middle can
// take part, and the secret is never sent. A host goes through three states, and each has a file:
//
//	gathers      It looks who answers at the other addresses.
//	confirms     The file foundingName has the keys of all, as pins. From now on the host takes no other key for these
//	             hosts, not even from a peer that knows the secret.
//	has founded  The file is called foundersName. All hosts have confirmed the same keys, so the host may make promises
//	             to the others.
//
// A host that made promises (such as raft votes) earlier could lose its disk and come back under another key, as if it
// had promised nothing. While one host has not founded, it is therefore safe to wipe the disks of all and start over.
const (
	foundProtocol = "chasqui-found"
	foundingName  = identity.KeyName + identity.FoundingSuffix
	foundersName  = identity.KeyName + identity.FoundersSuffix
	// foundingPause is the time between two rounds of requests, and foundingTimeout bounds one request.
	foundingPause   = 250 * time.Millisecond
	foundingTimeout = 2 * time.Second

	// foundersMax bounds the hosts that found a cluster, and sharedBytesMax the file that the first one shares.
	foundersMax     = 7
	sharedBytesMax  = 16 << 10
	accountBytesMax = sharedBytesMax + 8<<10
)

// confirmedMessage is logged before others can hear that the host has confirmed their keys.
const confirmedMessage = "confirmed the keys of the founders"

// Founding is one host's state in the bootstrap of a cluster. After the bootstrap it keeps responding to founders that
// are late. All methods except Run may be called concurrently.
type Founding struct {
	// MakeShared, if not nil, makes the shared file unless it exists. The first host calls it only once it knows that
	// the cluster is new. A host that has lost its disk would otherwise keep another file than the cluster has.
	MakeShared func() error

	network *Network
	hosts   []Pin // in the same order everywhere; only this host has a fingerprint
	self    int
	secret  []byte
	shared  string

	mu        sync.Mutex // guards all below, which only Run changes
	confirmed []Pin      // nil while the host gathers
	agreed    []bool     // by host: whether it has confirmed the same keys
	over      bool
	obstacles []string // why the host must wait for each other one, "" if it need not
}

// Resume returns a network for the host whose data folder is host.Disk, with the key there and the peers that it knows.
// If there is no key, it makes one. A host that knows no peer accepts itself, with the identity in self, so that
// commands on its machine can ask it. The fingerprint of self need not be set.
func Resume(host node.Host, self Pin) (*Network, error) {
	key, err := LoadKey(host, identity.KeyName)
	if errors.Is(err, fs.ErrNotExist) {
		key, err = MakeKey(host, identity.KeyName)
	}
	if err != nil {
		return nil, fmt.Errorf("the key of this host: %w%s", err, exitcause.KeyDamaged.Tag())
	}
	pins, err := readFounders(host.Disk, foundersName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	store := Store{Disk: host.Disk, Name: identity.KeyName + identity.KnownSuffix}
	known, err := store.Load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, adviseCopy(fmt.Errorf("read the keys that this host knows: %w", err), store.Name)
	}
	if len(pins) == 0 && known == nil {
		self.Fingerprint = key.Fingerprint
		pins = []Pin{self}
	}
	network := New(host, key, pins)
	network.PersistTo(store, known)
	return network, nil
}

// Found makes the network take part in founding a cluster, and respond to the other founders. hosts are the founders
// without their fingerprints, and self is the index of this one. secret is the token's secret; it may be nil if the
// host has confirmed before. shared is a file that the first host has, and that all others but a tiebreaker get.
// The files are on the disk of the network's host. Only a tiebreaker itself needs to have its role in hosts.
func (n *Network) Found(hosts []Pin, self int, secret []byte, shared string) (*Founding, error) {
	if len(hosts) > foundersMax {
		return nil, fmt.Errorf("%d hosts cannot bootstrap a cluster together: the limit is %d", len(hosts), foundersMax)
	}
	f := &Founding{
		network: n, hosts: slices.Clone(hosts), self: self, secret: secret, shared: shared,
		agreed: make([]bool, len(hosts)), obstacles: make([]string, len(hosts)),
	}
	f.hosts[self].Fingerprint = n.key
	f.agreed[self] = true
	for _, name := range []string{foundersName, foundingName} {
		pins, err := readFounders(n.host.Disk, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if was := addressesOf(pins); was != addressesOf(hosts) {
			return nil, adviseCopy(fmt.Errorf("the cluster was bootstrapped by %s: keep these hosts in this order, not %s",
				was, addressesOf(hosts)), name)
		}
		for i := range pins { // the file of an earlier release has no checksum
			if pins[i].ID != hosts[i].ID {
				return nil, adviseCopy(fmt.Errorf("the initial host at %s is called %q in %s, and not %q", pins[i].Address,
					pins[i].ID, name, hosts[i].ID), name)
			}
		}
		f.confirmed, f.over = pins, name == foundersName
		n.SetPins(pins)
		if !f.over {
			n.host.Log.Info(confirmedMessage)
		}
		break
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.founding = f
	return f, nil
}

func addressesOf(hosts []Pin) string {
	var addresses []string
	for _, h := range hosts {
		addresses = append(addresses, h.Address)
	}
	return strings.Join(addresses, ",")
}

// Done reports whether the cluster is founded.
func (f *Founding) Done() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.over
}

// WaitingFor describes the peers for which the host waits, and why; "" if there are none.
func (f *Founding) WaitingFor() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []string
	for i, why := range f.obstacles {
		if why != "" {
			all = append(all, f.hosts[i].ID+" ("+why+")")
		}
	}
	return strings.Join(all, ", ")
}

// ErrNoToken means that a host cannot found a cluster without a token.
var ErrNoToken = errors.New("this host has no key for a cluster. If it has lost its disk, run \"chasqui host " +
	"revoke\" and \"chasqui host invite\" with its name on another host, and start it with the new token (--join). To " +
	"bootstrap a new cluster, create a token with \"chasqui host invite --found\", " +
	"and start the first three hosts with it" + exitcause.NeedsInvitation.Tag())

// Run returns nil when the cluster is founded. The keys of all founders and the shared file are then durable. The
// network accepts the founders as soon as this host has confirmed them. It waits for hosts that are late as long as ctx
// lasts. Errors other than ErrNoToken and ErrDataLost mean that the disk fails.
func (f *Founding) Run(ctx context.Context) error {
	if len(f.secret) == 0 && f.confirmed == nil {
		return ErrNoToken
	}
	log, waited := f.network.host.Log, ""
	for {
		if err := f.advance(f.askAll(ctx)); err != nil {
			return err
		}
		if f.over {
			log.Info("the cluster is bootstrapped", "hosts", addressesOf(f.hosts))
			return nil
		}
		if waits := f.WaitingFor(); waits != waited && waits != "" && ctx.Err() == nil {
			waited = waits
			log.Info("waiting for the other hosts to bootstrap the cluster", "missing", waits)
		}
		if err := node.Wait(ctx, f.network.host.Clock, foundingPause); err != nil {
			return err
		}
	}
}

// set runs change under f.mu, because other goroutines read the state.
func (f *Founding) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// foundingStatus is what a host says about the founding.
type foundingStatus struct {
	ID string
	// Proof shows that the host knows the secret; see proofOf.
	Proof []byte
	// Founders are the addresses of the hosts that this one wants to found a cluster with, itself included.
	Founders string
	// Confirmed are the keys of all founders, once the host has confirmed them. Over says that all others have too.
	Confirmed []Pin
	Over      bool
	// Shared is the content of the shared file. Only founders with a confirmed key get it, until the cluster is founded.
	Shared []byte
	// Tiebreaker says that the host has TiebreakerRoles. Earlier programs cannot found a cluster with such a host.
	Tiebreaker bool

	key string // the fingerprint of the host's key, which the connection has proved
}

// askAll queries all other founders and returns their statuses. The status of an unreachable or unauthenticated founder
// is nil.
func (f *Founding) askAll(ctx context.Context) []*foundingStatus {
	accounts := make([]*foundingStatus, len(f.hosts))
	for i := range f.hosts {
		if i == f.self {
			continue
		}
		a, err := f.ask(ctx, i)
		if err != nil {
			f.setWaitReason(i, err.Error())
			continue
		}
		f.setWaitReason(i, "")
		accounts[i] = a
	}
	return accounts
}

// setWaitReason notes why the host waits for another one.
func (f *Founding) setWaitReason(i int, why string) { f.set(func() { f.obstacles[i] = why }) }

// ask asks one founder. The response comes from any process at the founder's address, so it is trusted only with a
// proof, or from the key that was confirmed.
func (f *Founding) ask(ctx context.Context, i int) (*foundingStatus, error) {
	self, other := &f.hosts[f.self], &f.hosts[i]
	a, err := f.network.askFounder(ctx, other.Address, func(key string) *foundingStatus {
		return &foundingStatus{ID: self.ID, Proof: proofOf(f.secret, "asks", self.ID, self.Fingerprint, key),
			Tiebreaker: f.isTiebreaker()}
	})
	if err != nil {
		return nil, err
	}
	known := f.confirmed != nil && f.confirmed[i].Fingerprint == a.key
	switch {
	case !known && !f.proves(a.Proof, "answers", a.ID, a.key, self.Fingerprint):
		if a.Over {
			return nil, errors.New("it belongs to a cluster that does not know the key of this host. If this host " +
				"replaces a lost host of the cluster, " +
				"invite it there (chasqui host revoke, then chasqui host invite --role all), and start it with the new token" +
				exitcause.NeedsInvitation.Tag())
		}
		return nil, errors.New("it was started with a different token, or without one")
	case a.ID == "": // this host has confirmed and knows its key, but it does not know this one yet
		return nil, errors.New("it is waiting for this host's token: give both the same --join until the " +
			"cluster is bootstrapped")
	case a.ID != other.ID:
		return nil, fmt.Errorf("%s responds at its address %s", a.ID, other.Address)
	case a.Founders != addressesOf(f.hosts):
		return nil, fmt.Errorf("it was started with the hosts %s, and this one with %s: "+
			"both need the same hosts in the same order", a.Founders, addressesOf(f.hosts))
	}
	return a, nil
}

func (f *Founding) isTiebreaker() bool { return f.hosts[f.self].Role == TiebreakerRoles }

// addTiebreaker gives the tiebreaker its role in keys. It returns false if there are several.
func (f *Founding) addTiebreaker(accounts []*foundingStatus, keys []Pin) bool {
	for i, a := range accounts {
		if a == nil || !a.Tiebreaker {
			continue
		}
		if at := slices.IndexFunc(keys, func(p Pin) bool { return p.Role == TiebreakerRoles }); at >= 0 {
			f.setWaitReason(i, "it was started with --tiebreaker, and so was "+keys[at].ID+": start one of them without it")
			return false
		}
		keys[i].Role = TiebreakerRoles
	}
	return true
}

// errReplaced means that two hosts have seen different keys of the same host.
var errReplaced = errors.New("it and this host have different keys for one of the hosts: a data directory was " +
	"emptied while the cluster was being bootstrapped, or --tiebreaker was changed. Stop all hosts. " +
	"If none has a file " + foundersName +
	" in its data directory, empty all these directories and start over")

// advance moves to the next state if the founders' statuses allow it. The new state is durable before others see it.
func (f *Founding) advance(accounts []*foundingStatus) error {
	if f.confirmed == nil {
		return f.confirm(accounts)
	}
	f.agree(accounts, f.confirmed)
	over := false
	for i, a := range accounts {
		if a != nil && a.key == f.confirmed[i].Fingerprint && slices.Equal(a.Confirmed, f.confirmed) {
			f.agreed[i] = true
			over = over || a.Over
		}
	}
	if !over && slices.Contains(f.agreed, false) {
		return nil
	}
	disk := f.network.host.Disk
	err := disk.Rename(foundingName, foundersName)
	if err == nil {
		err = disk.SyncDir(".")
	}
	if err != nil {
		return fmt.Errorf("record that the cluster is bootstrapped: %w", err)
	}
	f.set(func() { f.over = true })
	return nil
}

// ErrDataLost means that a host has lost its data, but not its key.
var ErrDataLost = errors.New("this host helped to bootstrap the cluster, but its data directory lacks its earlier " +
	"data. Put the directory back. If it is lost, start the host on an empty directory with a new key: " +
	"see chasqui serve --help")

// agree reports whether no host has confirmed other keys than these.
func (f *Founding) agree(accounts []*foundingStatus, keys []Pin) bool {
	agree := true
	for i, a := range accounts {
		if a != nil && (a.key != keys[i].Fingerprint || len(a.Confirmed) > 0 && !slices.Equal(a.Confirmed, keys)) {
			f.setWaitReason(i, errReplaced.Error())
			agree = false
		}
	}
	return agree
}

// confirm makes the host accept the keys of the others forever, if all have answered. The first host does so first,
// and shares its file only then. So every host that has confirmed has the file, and it is not lost with the first host.
// A tiebreaker does not get the file.
func (f *Founding) confirm(accounts []*foundingStatus) error {
	keys := slices.Clone(f.hosts)
	for i, a := range accounts {
		switch {
		case a != nil:
			keys[i].Fingerprint = a.key
		case i != f.self:
			return nil
		}
	}
	if !f.addTiebreaker(accounts, keys) || !f.agree(accounts, keys) {
		return nil
	}
	if slices.ContainsFunc(accounts, func(a *foundingStatus) bool { return a != nil && a.Over }) {
		return ErrDataLost
	}
	disk := f.network.host.Disk
	if first := accounts[0]; first != nil && f.isTiebreaker() {
		if len(first.Confirmed) == 0 {
			f.setWaitReason(0, "it must confirm the keys first")
			return nil
		}
	} else if first != nil {
		if len(first.Shared) == 0 {
			f.setWaitReason(0, "it must confirm the keys first")
			return nil
		}
		if err := identity.WriteFile(disk, f.shared, first.Shared); err != nil {
			return fmt.Errorf("write the file %s of the first host: %w", f.shared, err)
		}
	} else if f.MakeShared != nil {
		if err := f.MakeShared(); err != nil {
			return err
		}
	}
	if err := identity.WriteFile(disk, foundingName, formatFounders(keys)); err != nil {
		return fmt.Errorf("write the keys of the initial hosts: %w", err)
	}
	f.network.host.Log.Info(confirmedMessage)
	f.network.SetPins(keys) // others may notice first that the cluster is founded
	f.set(func() { f.confirmed = keys })
	return nil
}

// proofOf returns a MAC that shows that its author knows the secret. It is for one direction between two keys.
func proofOf(secret []byte, does, id, own, other string) []byte {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%s\n%s\n%s\n%s\n%s", foundProtocol, does, id, own, other)
	return mac.Sum(nil)
}

func (f *Founding) proves(proof []byte, does, id, own, other string) bool {
	return len(f.secret) > 0 && hmac.Equal(proof, proofOf(f.secret, does, id, own, other))
}

// answer returns this host's status to a peer. An unauthenticated peer learns only whether the cluster is founded. Once
// it is founded, the secret no longer authenticates a peer.
func (f *Founding) answer(question *foundingStatus) *foundingStatus {
	f.mu.Lock()
	confirmed, over := f.confirmed, f.over
	f.mu.Unlock()
	at := slices.IndexFunc(confirmed, func(p Pin) bool { return p.Fingerprint == question.key })
	known := at >= 0
	if !known && (over || !f.proves(question.Proof, "asks", question.ID, question.key, f.network.key)) {
		return &foundingStatus{Over: over}
	}
	self := f.hosts[f.self]
	a := &foundingStatus{ID: self.ID, Founders: addressesOf(f.hosts), Confirmed: confirmed, Over: over}
	a.Proof = proofOf(f.secret, "answers", self.ID, self.Fingerprint, question.key)
	a.Tiebreaker = f.isTiebreaker()
	shares := known && confirmed[at].Role != TiebreakerRoles && !question.Tiebreaker && !a.Tiebreaker
	if shares && !over { // then all have the file, and a founder's key may have been revoked since
		var err error
		if a.Shared, err = identity.ReadFile(f.network.host.Disk, f.shared, sharedBytesMax); err != nil {
			f.network.host.Log.Error("the file for other hosts cannot be read", "file", f.shared, "error", err)
		}
	}
	return a
}

// askFounder queries the unverified peer at an address. question gets the fingerprint of the peer's key.
func (n *Network) askFounder(ctx context.Context, address string,
	question func(key string) *foundingStatus) (*foundingStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, foundingTimeout)
	defer cancel()
	raw, err := n.host.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = raw.Close() }() // the response is complete, so an error is harmless
	if err := raw.SetDeadline(n.host.Clock.Now().Add(foundingTimeout)); err != nil {
		return nil, err
	}
	config := n.config.Clone()
	config.NextProtos, config.VerifyConnection = []string{foundProtocol}, nil // the proof in the response authenticates it
	c := tls.Client(newWire(raw), config)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	key := fingerprint(c.ConnectionState().PeerCertificates[0])
	if err := writeRecord(c, question(key)); err != nil {
		return nil, err
	}
	a := new(foundingStatus)
	err = readRecord(c, accountBytesMax, a)
	a.key = key
	return a, err
}

// answerFounder serves one request of another founder.
func (n *Network) answerFounder(conn *tls.Conn) error {
	n.mu.Lock()
	f := n.founding
	n.mu.Unlock()
	if f == nil {
		return errors.New("this host is not bootstrapping a cluster")
	}
	question := new(foundingStatus)
	if err := readRecord(conn, accountBytesMax, question); err != nil {
		return err
	}
	question.key = fingerprint(conn.ConnectionState().PeerCertificates[0])
	return writeRecord(conn, f.answer(question))
}

// Fields implements msgpack.Record.
func (a *foundingStatus) Fields(f *msgpack.Fields) {
	later := f.Begin(6, a.Tiebreaker)
	f.String(&a.ID, textBytesMax)
	f.Bytes(&a.Proof, secretBytesMax)
	f.String(&a.Founders, foundersMax*textBytesMax)
	f.List(&a.Confirmed, KnownMax, pin)
	f.Bool(&a.Over)
	f.Bytes(&a.Shared, sharedBytesMax)
	if later > 0 {
		f.Bool(&a.Tiebreaker)
	}
}
