package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// invitation makes a token for a host, to be shown to the host to.
func invitation(t *testing.T, to *party, address string) *Token {
	t.Helper()
	token, err := NewToken(to.host.Random, rpc.Peer{Role: "frontend", ID: "carol"}, "carol:1",
		[]Pin{to.pin(MetadataHost, address)})
	require.NoError(t, err)
	read, err := ParseToken(" " + token.String() + "\n")
	require.NoError(t, err)
	require.Equal(t, token, read)
	return read
}

// An unknown host can ask whether it may join, and nothing else.
func TestAHostJoins(t *testing.T) {
	t.Parallel()
	bob, carol := newParty(t, "bob"), newParty(t, "carol")
	listener, address := bob.listen(t)
	token := invitation(t, bob, address)
	known := Known{Version: 7, Pins: []Pin{carol.pin("frontend", "carol:1")}, Revoked: []string{}}
	answers := []Admission{{Verdict: Undecided, Reason: "no leader"}, {Verdict: Admitted, Known: known},
		{Verdict: Declined, Reason: "too late"}, {Verdict: NeedsNewKey}}
	bob.network.Admit(func(_ context.Context, a Applicant) *Admission {
		require.Equal(t, Applicant{Peer: token.Peer, Address: "carol:1", Secret: token.Secret,
			Fingerprint: carol.key.Fingerprint, From: "127.0.0.1"}, a)
		answer := answers[0]
		answers = answers[1:]
		return &answer
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	got, err := Join(ctx, carol.host, carol.key, token)
	require.NoError(t, err)
	require.Equal(t, known.Pins, got.Pins)
	require.True(t, got.JoinedWith(token, carol.key))
	require.False(t, got.JoinedWith(token, bob.key), "the key was replaced since")
	require.False(t, got.JoinedWith(invitation(t, bob, address), carol.key), "it was invited again")
	_, err = Join(ctx, carol.host, carol.key, token)
	require.EqualError(t, err, "too late")
	_, err = Join(ctx, carol.host, carol.key, token)
	require.ErrorIs(t, err, ErrKeyRevoked)

	carol.network.SetPins(token.Metadata)
	near, err := carol.network.Dial(ctx, address)
	require.NoError(t, err)
	_, err = read(t, near)
	require.ErrorContains(t, err, "does not accept the key")
	bob.network.SetPins(known.Pins)
	dial(t, carol, listener)
}

func TestAHostJoinsAtANewerLeaderIfMostHostsOfItsTokenNameIt(t *testing.T) {
	serve := func(p *party, decide func() *Admission) Pin {
		_, address := p.listen(t)
		p.network.Admit(func(context.Context, Applicant) *Admission { return decide() })
		return p.pin(MetadataHost, address)
	}
	follow := func(name string, leader ...Pin) Pin {
		return serve(newParty(t, name), func() *Admission {
			return &Admission{Verdict: Undecided, Reason: "it does not lead", Known: Known{Pins: leader}}
		})
	}
	leader := serve(newParty(t, "dave"), func() *Admission { return &Admission{Verdict: Admitted} })
	revoked := serve(newParty(t, "mallory"), func() *Admission {
		t.Error("a revoked host got the secret")
		return &Admission{Verdict: Admitted}
	})
	a, b, stale, alone := follow("a", leader), follow("b", leader), follow("c", revoked, revoked), follow("d")
	renamed, newKey := newParty(t, "e").pin(MetadataHost, stale.Address), newParty(t, "dave")
	const unconfirmed = "too few of the given metadata hosts"
	for name, c := range map[string]struct {
		hosts []Pin
		fails string
	}{
		"the only host":             {[]Pin{a}, ""},
		"two of three":              {[]Pin{stale, a, b}, ""},
		"one of two":                {[]Pin{stale, alone}, unconfirmed},
		"one of three":              {[]Pin{stale, a, alone}, unconfirmed},
		"a host with two addresses": {[]Pin{stale, follow("c", revoked), alone}, unconfirmed},
		"an address with two names": {[]Pin{stale, renamed, alone}, unconfirmed},
		"another key in the token":  {[]Pin{a, b, newKey.pin(MetadataHost, leader.Address)}, "no metadata host could"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			carol := newParty(t, "carol")
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if c.fails != "" {
				carol.host.Clock = cancelAtPause{Clock: carol.host.Clock, cancel: cancel}
			}
			_, err := Join(ctx, carol.host, carol.key, &Token{Metadata: c.hosts})
			if c.fails == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.fails)
			}
		})
	}
}

// cancelAtPause cancels a context when Join has asked all hosts once.
type cancelAtPause struct {
	node.Clock
	cancel context.CancelFunc
}

func (c cancelAtPause) NewTimer(d time.Duration) node.Timer {
	if d == joinPause {
		c.cancel()
	}
	return c.Clock.NewTimer(d)
}

// cancelAtRetry cancels a context when the second dial begins.
type cancelAtRetry struct {
	node.Network
	cancel context.CancelFunc
	dials  int
}

func (n *cancelAtRetry) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.dials++; n.dials > 1 {
		n.cancel()
	}
	return n.Network.Dial(ctx, address)
}

// A thief in the network must not get the secret.
func TestATokenIsShownToItsMetadataHostsOnly(t *testing.T) {
	t.Parallel()
	bob, mallory, carol := newParty(t, "bob"), newParty(t, "mallory"), newParty(t, "carol")
	_, address := mallory.listen(t)
	mallory.network.Admit(func(context.Context, Applicant) *Admission {
		t.Error("it was asked")
		return &Admission{Verdict: Admitted}
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	carol.host.Network = &cancelAtRetry{Network: carol.host.Network, cancel: cancel}
	_, err := Join(ctx, carol.host, carol.key, invitation(t, bob, address))
	require.ErrorContains(t, err, "which is not pinned for this address")
}

// A certificate of an authority takes the place of a token. It speaks for one host of one cluster, on the machine that
// it names.
func TestAnAuthorityVouches(t *testing.T) {
	bob, carol := newParty(t, "bob"), newParty(t, "carol")
	_, address := bob.listen(t)
	root, issue := nodetest.Authority(t)
	authority := &Authority{Domain: "shop", Read: func() ([]byte, error) { return root, nil }}
	bob.network.Admit(func(_ context.Context, a Applicant) *Admission {
		require.Equal(t, carol.key.Fingerprint, a.Fingerprint)
		if _, err := authority.Certify(&a, time.Now()); err != nil {
			return &Admission{Verdict: Declined, Reason: err.Error()}
		}
		return &Admission{Verdict: Admitted}
	})
	_, stranger := nodetest.Authority(t)
	for _, c := range []struct {
		issue         func(string) ([]byte, []byte)
		uri, at, says string
	}{
		{issue, "spiffe://shop/frontend/carol", "127.0.0.1:9", ""},
		{issue, "spiffe://shop/backend/carol", "127.0.0.1:9", "must have the URI"},
		{issue, "spiffe://other/frontend/carol", "127.0.0.1:9", "must have the URI"},
		{issue, "spiffe://shop/frontend/carol", "127.0.0.2:9", "does not cover the address"},
		{stranger, "spiffe://shop/frontend/carol", "127.0.0.1:9", "unknown authority"},
	} {
		pair, err := tls.X509KeyPair(c.issue(c.uri))
		require.NoError(t, err)
		_, err = Join(t.Context(), carol.host, carol.key, &Token{
			Peer: rpc.Peer{ID: "carol", Role: "frontend"}, Address: c.at, Metadata: []Pin{bob.pin(MetadataHost, address)},
			Certificate: &pair,
		})
		if c.says == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.says)
		}
	}
}

// Only metadata hosts let others join. A client that asks any other host, with a key that it knows, gets no answer, and
// does no harm.
func TestOtherHostsLetNobodyJoin(t *testing.T) {
	t.Parallel()
	bob, carol := newParty(t, "bob"), newParty(t, "carol")
	listener, address := bob.listen(t)
	bob.network.SetPins([]Pin{carol.pin("balancer", NoAddress)})
	ctx, cancel := context.WithTimeout(t.Context(), 2*joinPause)
	defer cancel()
	_, err := Join(ctx, carol.host, carol.key, invitation(t, bob, address))
	require.ErrorContains(t, err, "no metadata host could say")
	carol.network.SetPins([]Pin{bob.pin("backend", address)})
	dial(t, carol, listener)
}

func TestDamagedTokens(t *testing.T) {
	text := invitation(t, newParty(t, "bob"), "bob:1").String()
	for token, says := range map[string]string{"": "this is not a token", text[1:]: "this is not a token",
		text[:len(text)-1]: "copy all of it", tokenPrefix: "copy all of it"} {
		_, err := ParseToken(token)
		require.ErrorContains(t, err, says)
	}
}

// What the metadata service says counts beside the host's own file, but for revoked keys, and is there after a restart.
func TestAHostLearnsWhomToAccept(t *testing.T) {
	alice, bob := newParty(t, "alice"), newParty(t, "bob")
	store := Store{Disk: bob.host.Disk, Name: "host-key" + identity.KnownSuffix}
	_, err := store.Load()
	require.ErrorIs(t, err, fs.ErrNotExist)
	says := &Known{Version: 5, Pins: []Pin{alice.pin("frontend", NoAddress)}}
	bob.network.PersistTo(store, &Known{Version: 4, Joined: []byte("token")})
	bob.network.SetKeySource(func(_ context.Context, after uint64) (*Known, error) {
		if says == nil {
			return nil, errors.New("no metadata host answers")
		}
		return says, nil
	})
	listener, address := bob.listen(t)
	alice.network.SetPins([]Pin{bob.pin("backend", address)})
	_, far := dial(t, alice, listener) // bob wonders who that is

	says = &Known{Version: 4}
	bob.network.RefreshKeys(t.Context())
	kept, err := store.Load()
	require.NoError(t, err)
	require.EqualValues(t, 5, kept.Version, "an older answer does not count")
	require.Equal(t, "token", string(kept.Joined))

	bob.network.SetPins([]Pin{alice.pin("frontend", NoAddress)})
	says = &Known{Version: 6, Revoked: []string{alice.key.Fingerprint}}
	bob.network.RefreshKeys(t.Context())
	_, err = read(t, far)
	require.ErrorIs(t, err, net.ErrClosed)
	says = nil
	again := New(bob.host, bob.key, []Pin{alice.pin("frontend", NoAddress)})
	kept, err = store.Load()
	require.NoError(t, err)
	again.PersistTo(store, kept)
	require.Empty(t, again.Addresses(rpc.Peer{Role: "frontend", ID: "alice"}),
		"the file does not help against a revocation")
}

func FuzzParseToken(f *testing.F) {
	f.Add("chasqui-join.AAAA")
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			again, err := ParseToken(token.String())
			require.NoError(t, err)
			require.Equal(t, token, again)
		}
	})
}
