package balancer

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"chasqui/frontend/proxyheader"
	"chasqui/frontend/reach"
	"chasqui/node"
)

// This file is the HTTP client of health checks. It is written by hand, because a connection must begin with a PROXY
// header, and because the balancer decides when a connection is reused. A check returns nil if the frontend responds
// with status 200.

const (
	// healthBytesMax bounds the bytes that are read from a frontend over one connection for health checks.
	healthBytesMax = 64 << 10
	// healthBufferBytes is the size of the read buffer.
	healthBufferBytes = 512
)

// drainingText is the body with which a frontend responds, with status 503, during a graceful shutdown.
const drainingText = "draining"

// The ways in which a health check can fail.
var (
	// errDraining means that a frontend takes no new connections but finishes its requests.
	errDraining = errors.New("the frontend is draining")
	// errUnhealthy means that a frontend has responded with a status other than 200.
	errUnhealthy = errors.New("the frontend is unhealthy")
	// errCheckTimeout means that a frontend has not responded in time, because it is busy or dead.
	errCheckTimeout = errors.New("timed out")
	// errSettings is a hint for operators. It is added to errors that suggest a configuration mismatch between the
	// balancer and the frontend.
	errSettings = errors.New("check that the frontend lists this balancer in --trusted-proxies, " +
		"and that both hosts or neither use TLS for clients (--certificate)")
)

// check runs one health check, within Config.CheckTimeout. It normally reuses the connection of the previous check. It
// dials a new connection if there is no old one, or if the check on the old one fails in any way.
//
// It also dials if the balancer has failed to connect a client to this frontend since the previous check
// (u.dialFailed). Only a new connection then proves that new clients can reach the frontend.
func (b *Balancer) check(ctx context.Context, u *upstream, conn *checkConn) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.CheckTimeout)
	defer cancel()
	dialFailed := u.dialFailed.Swap(false)
	mayReuse := conn.isOpen() && !dialFailed
	if mayReuse && conn.roundTrip(ctx, u.address, keepAlive) == nil {
		return nil
	}

	conn.close()
	err := b.checkOnNewConn(ctx, u.address, conn)
	if err != nil && (ctx.Err() != nil || isTimeout(err)) {
		return errCheckTimeout // without the hint errSettings: a configuration mismatch would have failed quickly
	}
	return err
}

// isTimeout reports whether err means that a call took too long.
func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// Probe runs one health check against address, usually a virtual IP, on the same path that a client on this host would
// use. It returns nil if a frontend responds that it is healthy. ctx bounds the whole check. encrypted is true if
// clients use TLS. trusted lists the addresses from which the server expects a PROXY header. If Probe connects from one
// of these, it sends such a header.
func Probe(ctx context.Context, network node.Network, address string, encrypted bool,
	trusted proxyheader.Trusted) error {
	conn, err := network.Dial(ctx, address)
	if err != nil {
		return fmt.Errorf("connect to %s for a health check: %w", address, err)
	}
	if trusted.Includes(conn.LocalAddr()) {
		if _, err := conn.Write(proxyheader.ForCheck); err != nil {
			closeConn(conn)
			return fmt.Errorf("health check of %s: send: %w", address, err)
		}
	}
	var config *tls.Config
	if encrypted {
		config = newCheckTLS()
	}
	c := checkConn{conn: conn}
	defer c.close()
	return c.firstCheck(ctx, address, config, closeAfter)
}

// newCheckTLS returns the TLS configuration of health checks. It accepts any certificate: a check sends no secret, and
// an attacker who could forge its response could disturb the balancer by other means too. Clients verify the
// certificate themselves. Session resumption and the cheapest curve save both sides most of the CPU time.
func newCheckTLS() *tls.Config {
	return &tls.Config{
		InsecureSkipVerify: true,
		ClientSessionCache: tls.NewLRUClientSessionCache(FrontendsMax),
		CurvePreferences:   []tls.CurveID{tls.X25519},
	}
}

// checksPerConn is how many health checks one connection serves before it is replaced. At the default interval, that
// takes three seconds. Replacing it every second would be too costly: the handshakes would be an eighth of the work of
// an idle cluster.
const checksPerConn = 15

// connUse says what happens to a connection after a health check.
type connUse uint8

const (
	keepAlive  connUse = iota // it stays open for the next check
	closeAfter                // the frontend closes it
)

// checkConn is a connection for health checks. The zero value is not connected.
type checkConn struct {
	conn   net.Conn
	stream net.Conn // conn itself, or a TLS client on top of it
	reader *bufio.Reader
	checks int         // how many checks it has served
	date   string      // the Date header of the latest successful check
	reach  reach.Reach // from the same response: whether the frontend reaches the backend hosts
}

// clockOffset returns how far the frontend's clock is ahead of the given clock, according to the Date header. It must
// be called just after a check. It returns nil if that check has failed, because close has then cleared c.date.
func (c *checkConn) clockOffset(clock node.Clock) *time.Duration {
	date, err := http.ParseTime(c.date)
	if err != nil {
		return nil
	}
	return new(date.Sub(clock.Now()))
}

func (c *checkConn) isOpen() bool { return c.conn != nil }

func (c *checkConn) close() {
	if c.isOpen() {
		closeConn(c.conn)
	}
	*c = checkConn{}
}

// checkOnNewConn dials a frontend and checks its health. After a success, c keeps the connection for the next check.
func (b *Balancer) checkOnNewConn(ctx context.Context, address string, c *checkConn) error {
	conn, err := dialWithHeader(ctx, b.host.Network, address, proxyheader.ForCheck)
	if err != nil {
		return fmt.Errorf("connect to %s for a health check: %w", address, err)
	}
	*c = checkConn{conn: conn}
	if err := c.firstCheck(ctx, address, b.checkTLS, keepAlive); err != nil {
		c.close()
		return err
	}
	return nil
}

// firstCheck runs the first check on a new connection, after a TLS handshake unless tlsConfig is nil.
func (c *checkConn) firstCheck(ctx context.Context, address string, tlsConfig *tls.Config, use connUse) error {
	c.stream = c.conn
	if tlsConfig != nil {
		secured := tls.Client(c.conn, tlsConfig)
		if err := secured.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("health check of %s: TLS: %w; %w", address, err, errSettings)
		}
		c.stream = secured
	}
	c.reader = bufio.NewReaderSize(io.LimitReader(c.stream, healthBytesMax), healthBufferBytes)
	return c.roundTrip(ctx, address, use)
}

// roundTrip sends one GET /healthz and reads the response. It returns nil for status 200. address is only for error
// texts.
func (c *checkConn) roundTrip(ctx context.Context, address string, use connUse) error {
	conn := c.conn
	stop := context.AfterFunc(ctx, func() { closeConn(conn) }) // interrupts the reads and writes below
	defer stop()

	c.checks++
	request := "GET /healthz HTTP/1.1\r\nHost: localhost\r\nUser-Agent: chasqui\r\n\r\n"
	if use == closeAfter {
		request = strings.Replace(request, "\r\n\r\n", "\r\nConnection: close\r\n\r\n", 1)
	}
	if _, err := io.WriteString(c.stream, request); err != nil {
		return fmt.Errorf("health check of %s: send: %w", address, err)
	}

	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		// If the first plaintext check fails without a timeout, the other side may expect TLS, or no PROXY header.
		isPlaintext := c.stream == c.conn
		if isPlaintext && c.checks == 1 && !isTimeout(err) {
			return fmt.Errorf("health check of %s: read response: %w; %w", address, err, errSettings)
		}
		return fmt.Errorf("health check of %s: read response: %w", address, err)
	}
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return fmt.Errorf("health check of %s: read response: %w", address, err)
	case response.StatusCode == http.StatusOK:
		c.date = response.Header.Get("Date")
		c.reach = reach.Parse(response.Header.Get(reach.Header))
		return nil
	case response.StatusCode == http.StatusBadRequest: // the frontend has mistaken the PROXY header for a request
		return fmt.Errorf("health check of %s: %w: %q; %w", address, errUnhealthy, response.Status, errSettings)
	case response.StatusCode == http.StatusServiceUnavailable && strings.TrimSpace(string(body)) == drainingText:
		return fmt.Errorf("health check of %s: %w", address, errDraining)
	}
	return fmt.Errorf("health check of %s: %w: %q", address, errUnhealthy, response.Status)
}
