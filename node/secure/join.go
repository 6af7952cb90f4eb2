package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// An unknown host joins over a dedicated connection, which carries one request and one response:
//
//	host -> metadata host:  | length (4 bytes) | Applicant |
//	metadata host -> host:  | length (4 bytes) | Admission |
//
// The connection is marked by the ALPN protocol joinProtocol. Only then does a metadata host accept an unknown key.
const (
	joinProtocol = "chasqui-join"
	// joinTimeout bounds the time that a metadata host has to respond, and joinPause is the delay between two attempts.
	joinTimeout = 5 * time.Second
	joinPause   = 500 * time.Millisecond

	applicantBytesMax = 1 << 10
	lengthBytes       = 4
)

// Applicant is a host that wants to join.
type Applicant struct {
	rpc.Peer
	Address string
	// Secret is a token's secret. The connection proves that the host has the key with the Fingerprint.
	Secret []byte
	// Fingerprint is sent by a host that has no token but a certificate. It is the key that the host will use, and the
	// connection proves that it has the certificate's key.
	Fingerprint string

	// From is the IP address of the host, and Certificates is the chain that it presented, leaf first. They are not
	// sent.
	From         string
	Certificates []*x509.Certificate
}

// Fields implements msgpack.Record.
func (a *Applicant) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.String(&a.ID, textBytesMax)
	f.String(&a.Role, textBytesMax)
	f.String(&a.Address, textBytesMax)
	f.Bytes(&a.Secret, secretBytesMax)
	f.String(&a.Fingerprint, textBytesMax)
}

// Verdict is the decision on a request to join.
type Verdict uint8

const (
	// Admitted means that the cluster knows the host now.
	Admitted Verdict = 1
	// Undecided means that this metadata host cannot decide. Try another one, or retry later.
	Undecided Verdict = 2
	// Declined means that the token is not valid for this host.
	Declined Verdict = 3
	// NeedsNewKey means that the key of the host was revoked. The token is still valid with a new key.
	NeedsNewKey Verdict = 4
)

// Admission is the response to an Applicant.
type Admission struct {
	Verdict Verdict
	Reason  string
	// Known has all keys if the host is admitted. If the verdict is Undecided, it has at most the pins of the leader.
	Known Known
	// Removed may come with NeedsNewKey. It is the number of the data directory with which the host was removed from
	// the cluster, or 0. The cluster never accepts that directory again.
	Removed uint64
}

// Fields implements msgpack.Record.
func (a *Admission) Fields(f *msgpack.Fields) {
	later := f.Begin(3, a.Removed != 0)
	f.Number(&a.Verdict, uint64(NeedsNewKey))
	f.Cut(&a.Reason, textBytesMax)
	f.Record(&a.Known)
	if later > 0 {
		f.Uint64(&a.Removed)
	}
}

// Admit lets unknown hosts ask this host to join the cluster. decide may be called concurrently, and its context
// expires after joinTimeout.
func (n *Network) Admit(decide func(ctx context.Context, a Applicant) *Admission) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.admit = decide
}

// answer serves the single request of a joinProtocol or foundProtocol connection.
func (n *Network) answer(ctx context.Context, conn *tls.Conn) error {
	if err := conn.SetDeadline(n.host.Clock.Now().Add(joinTimeout)); err != nil {
		return err
	}
	if conn.ConnectionState().NegotiatedProtocol == foundProtocol {
		return n.answerFounder(conn)
	}
	n.mu.Lock()
	decide := n.admit
	n.mu.Unlock()
	if decide == nil {
		return errors.New("hosts cannot join here")
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	a := new(Applicant)
	if err := readRecord(conn, applicantBytesMax, a); err != nil {
		return err
	}
	a.Certificates = conn.ConnectionState().PeerCertificates
	if a.Fingerprint == "" {
		a.Fingerprint, a.Certificates = fingerprint(a.Certificates[0]), nil
	}
	a.From, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	return writeRecord(conn, decide(ctx, *a))
}

// ErrKeyRevoked means that a host needs another key to join.
var ErrKeyRevoked = errors.New("the key of this host was revoked")

// RevokedError is the ErrKeyRevoked of Join. The token was not used.
type RevokedError struct {
	Reason string
	// Removed is Admission.Removed.
	Removed uint64
}

// Error gives the reason of the metadata host.
func (e *RevokedError) Error() string { return ErrKeyRevoked.Error() + ": " + e.Reason }

// Unwrap returns ErrKeyRevoked.
func (e *RevokedError) Unwrap() error { return ErrKeyRevoked }

// Join asks the token's metadata hosts to accept key, until one has decided or ctx is done. It returns the keys that
// the cluster accepts. Join is idempotent for the same host and key, because the response may have been lost.
//
// Only the leader decides, and it may be newer than the token. So Join also asks a leader at another address, if a
// majority of the token's hosts name it. A single host may have missed a revocation, and follow a compromised leader.
func Join(ctx context.Context, host node.Host, key *Key, token *Token) (*Known, error) {
	network, a := New(host, key, token.Metadata), &Applicant{Peer: token.Peer, Address: token.Address,
		Secret: token.Secret}
	if token.Certificate != nil {
		network.config.Certificates, a.Fingerprint = []tls.Certificate{*token.Certificate}, key.Fingerprint
	}
	reason := errors.New("the token names no metadata hosts")
	for first := true; ; first = false {
		hosts, namedBy := slices.Clone(token.Metadata), namedLeaders{}
		for i := 0; i < len(hosts); i++ {
			m := hosts[i]
			if m.Address == token.Address { // the host that this one replaces; its silence would hide the real reason
				continue
			}
			network.SetPins(hosts)
			admission, err := network.apply(ctx, m.Address, a)
			switch {
			case err != nil && ctx.Err() != nil && !first: // cancelled: the previous error is more informative
			case err != nil:
				reason = err
			case admission.Verdict == Admitted:
				admission.Known.Joined = token.Fingerprint()
				return &admission.Known, nil
			case admission.Verdict == Declined:
				return nil, errors.New(admission.Reason)
			case admission.Verdict == NeedsNewKey:
				return nil, &RevokedError{Reason: admission.Reason, Removed: admission.Removed}
			default:
				reason = fmt.Errorf("%s: %s", m.Address, admission.Reason)
				hosts = append(hosts, namedBy.add(m, atOtherAddresses(admission.Known.Pins, hosts), token.Metadata)...)
			}
		}
		if len(namedBy) > 0 && len(hosts) == len(token.Metadata) {
			reason = fmt.Errorf("%w; too few of the given metadata hosts confirm a newer leader: start the others, "+
				"or use a new token or new pins", reason)
		}
		if node.Wait(ctx, host.Clock, joinPause) != nil {
			return nil, fmt.Errorf("no metadata host could say whether %s may join: %w%s", token.ID, reason,
				exitcause.JoinUndecided.Tag())
		}
	}
}

// namedLeaders has, for each leader, the hosts that have named it.
type namedLeaders map[Pin][]Pin

// add notes the leaders that a host names, and returns those that a majority of the trusted hosts have named by now.
func (n namedLeaders) add(host Pin, leaders, trusted []Pin) (confirmed []Pin) {
	if !slices.Contains(trusted, host) {
		return nil
	}
	for _, leader := range leaders {
		if n[leader] = append(n[leader], host); countHosts(n[leader]) > countHosts(trusted)/2 {
			confirmed = append(confirmed, leader)
		}
	}
	return confirmed
}

// atOtherAddresses removes the pins whose addresses are known, and returns the others.
func atOtherAddresses(pins, known []Pin) []Pin {
	return slices.DeleteFunc(pins, func(p Pin) bool {
		return slices.ContainsFunc(known, func(k Pin) bool { return k.Address == p.Address })
	})
}

// countHosts counts pins with the same ID or address as one host.
func countHosts(pins []Pin) (count int) {
	for i, p := range pins {
		if !slices.ContainsFunc(pins[:i], func(k Pin) bool { return k.ID == p.ID || k.Address == p.Address }) {
			count++
		}
	}
	return count
}

func (n *Network) apply(ctx context.Context, address string, a *Applicant) (*Admission, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	c, err := n.dial(ctx, address, joinProtocol)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.SetDeadline(n.host.Clock.Now().Add(joinTimeout)); err != nil {
		return nil, err
	}
	if err := writeRecord(c, a); err != nil {
		return nil, err
	}
	admission := new(Admission)
	return admission, readRecord(c, knownBytesMax, admission)
}

func writeRecord(w io.Writer, record msgpack.Record) error {
	b := msgpack.Encode(record)
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

func readRecord(r io.Reader, bytesMax uint32, record msgpack.Record) error {
	var head [lengthBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	length := binary.BigEndian.Uint32(head[:])
	if length > bytesMax {
		return fmt.Errorf("a record of %d bytes, at most %d are allowed", length, bytesMax)
	}
	b := make([]byte, length)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	return msgpack.Decode(b, record)
}
