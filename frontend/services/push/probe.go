package push

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
)

// If a request gets no answer, the fault may be with the message, the server, or the way from this frontend. A probe
// has no message, and other frontends make the same probe. So the results tell the three apart. A frontend does not
// probe if no other frontend could take the duty, now or soon (claim.awaitsNext).

const (
	// unansweredMax is how long requests may go without any answer before a probe. It exceeds a long poll.
	unansweredMax = 25 * time.Second
	// A probe that has failed is repeated after reprobeSoon during a handover, and otherwise after reprobeLater.
	reprobeSoon, reprobeLater = 2 * time.Second, 20 * time.Second
	// paddingBytes exceeds a jumbo frame.
	paddingBytes = 10_000
	// verdictMax bounds how long messages wait for the probes of the frontends, and verdictPause is the time between
	// two checks. Their visibility timeout is extended by verdictHold when a third of that is left.
	verdictMax   = time.Minute
	verdictPause = 100 * time.Millisecond
	verdictHold  = 9 * time.Second
)

// errCutOff marks a failed request for which neither the server nor the message is to blame.
var errCutOff = errors.New("this frontend cannot reach the server")

// probes is the part of a Duty that is about the way to its server.
type probes struct {
	probing   bool
	probedAt  time.Time // when the last completed probe began
	unreached error     // its result
	// doubts counts the reasons for a probe, and resolved those from before the last completed probe.
	doubts, resolved uint64
	// askedAt is when the first request began since a request has last ended, or zero.
	askedAt time.Time
}

func (p *probes) doubted() bool { return p.resolved < p.doubts }

// doubt asks for a probe, and returns the value that resolved will then reach.
func (d *Duty) doubt() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.doubts++
	return d.doubts
}

// RoundTrip implements http.RoundTripper for the requests of the duty.
func (d *Duty) RoundTrip(request *http.Request) (*http.Response, error) {
	d.mu.Lock()
	d.askedAt = cmp.Or(d.askedAt, d.pusher.host.Clock.Now())
	d.mu.Unlock()
	response, err := d.pusher.client.Transport.RoundTrip(request)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.askedAt = time.Time{}
	if err != nil {
		d.doubts++
	} else if d.unreached != nil && !d.stateLocked().mustWait { // no frontend reached the server, and now it is back
		d.unreached, d.resolved = nil, d.doubts
	}
	return response, err
}

// tend runs in each round. It follows the handover, and starts a probe if one is due.
func (d *Duty) tend() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trackOffer()
	now, s := d.pusher.host.Clock.Now(), d.stateLocked()
	if !d.askedAt.IsZero() && now.Sub(d.askedAt) >= unansweredMax {
		d.doubts, d.askedAt = d.doubts+1, now
	}
	interval := pause
	switch {
	case d.next == "" && !d.awaitsNext:
		d.unreached, d.resolved = nil, d.doubts
		return
	case d.unreached != nil && d.nextFitness == fit && !s.moved:
		interval = reprobeSoon
	case d.unreached != nil:
		interval = reprobeLater
	case !d.doubted() && !d.untested():
		return
	}
	if d.probing || now.Sub(d.probedAt) < interval {
		return
	}
	doubts := d.doubts
	d.probing = d.pusher.loops.Go("probe a server", func(context.Context) {
		err := d.probe()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.probing, d.probedAt, d.unreached, d.resolved = false, now, err, max(d.resolved, doubts)
		d.trackOffer()
	})
}

// probe tests the way to the duty's server, if it has one.
func (d *Duty) probe() error {
	ctx, cancel := context.WithTimeout(d.ctx, reachTimeout)
	defer cancel()
	record, err := d.pusher.records.Queue(ctx, d.key.Account, d.key.Name)
	if err != nil {
		return err
	}
	address := record.Attributes.PushUrl
	if d.key.fetches {
		address = record.Attributes.SourceUrl
	}
	if address == "" || isFeed(record.Name) {
		return nil
	}
	u, err := url.Parse(address)
	if err != nil {
		return WithoutURL(err)
	}
	conn, err := d.pusher.dial(ctx, hostPort(u))
	if err == nil {
		err = testConnection(ctx, conn, u)
	}
	return unreachable(address, err)
}

// testConnection finds out whether TLS works and large packets arrive, and closes the connection. It sends only empty
// lines, which reach no handler (RFC 9112, section 2.2). Any reaction to them or to their end is a success.
func testConnection(ctx context.Context, raw net.Conn, u *url.URL) error {
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })() // ends the calls below
	conn := raw
	if u.Scheme == "https" {
		secured := tls.Client(raw, &tls.Config{ServerName: u.Hostname()})
		if err := secured.Handshake(); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		conn = secured
	}
	_, err := conn.Write(bytes.Repeat([]byte("\r\n"), paddingBytes/2))
	if half, ok := conn.(interface{ CloseWrite() error }); ok && err == nil && half.CloseWrite() == nil {
		_, _ = conn.Read(make([]byte, 1)) // a reset is a reaction too
	}
	if ctx.Err() != nil {
		return errors.New("it accepts the connection but then does not respond, as if large packets were dropped")
	}
	return nil
}

// verdict reports whether only this frontend fails to reach the server, once the probe for a doubt has shown it.
func (d *Duty) verdict(doubt uint64) (cutOff, known bool) {
	d.tend()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch s := d.stateLocked(); {
	case d.unreached == nil && d.resolved >= doubt:
		return false, true
	case d.ctx.Err() != nil:
		return true, true
	case d.unreached == nil:
		return false, false
	default:
		return s.moved, s.moved || d.nextFitness != fit
	}
}

// Diagnose takes the error of an attempt that got no response, and holds the messages until it is known who is at
// fault. If the attempt must not count against them, IsFrontendFault is true for the result.
func (r *Request) Diagnose(ctx context.Context, err error) error {
	if IsFrontendFault(err) || !r.isCutOff(ctx) {
		return err
	}
	return fmt.Errorf("%w: %w", errCutOff, err)
}

// isCutOff waits for the verdict of the probes. Without one, this frontend takes the blame.
func (r *Request) isCutOff(ctx context.Context) bool {
	clock := r.queue.host.Clock
	doubt := r.Duty.doubt()
	for began := clock.Now(); node.Since(clock, began) < verdictMax; {
		if cutOff, known := r.Duty.verdict(doubt); known {
			return cutOff
		}
		if r.until.Sub(clock.Now()) < verdictHold/3 && !r.extend(ctx, verdictHold) {
			break
		}
		if node.Wait(ctx, clock, verdictPause) != nil {
			break
		}
	}
	return true
}

// probationReceives is how many receives with messages a frontend rehearses after it has taken a duty back.
const probationReceives = 20

// rehearse reads some messages, and returns an error if they do not arrive. A frontend that still loses large packets
// then declines the duty again without hiding a message. The receive reports other errors if they concern it.
func (q *queue) rehearse(ctx context.Context, record *catalog.Queue) error {
	if s := q.duty.state(); q.rehearsals == 0 || s.next == "" || s.nextFitness != fit {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.OutageLogDelay)
	defer cancel()
	if _, err := q.frontend.Partitions.Oldest(ctx, record, batchMax); ctx.Err() != nil {
		return err
	}
	return nil
}
