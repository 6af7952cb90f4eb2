package tlsproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/proxyheader"
	"chasqui/node"
	"chasqui/node/health"
)

// lookInterval is the time between two looks at the certificate's files.
const lookInterval = 30 * time.Second

// A certificate is reported in the last third of its time, but at most endsSoonMax before its end.
const endsSoonMax = 30 * 24 * time.Hour

// Files are the paths of the certificate, its key, and of the authorities whose certificates clients must show. All are
// in PEM format. ClientCA is empty if clients need no certificate.
type Files struct{ Certificate, Key, ClientCA string }

// certificates keeps the newest certificate that can be used.
type certificates struct {
	host    node.Host
	files   Files
	read    func(path string) ([]byte, error)
	current atomic.Pointer[certificate]

	mu     sync.Mutex // held during a look
	latest [][]byte   // what the files had at the last look; nil if they could not be read
}

// certificate is a certificate in use. It has its own configurations of TLS. So after a change no client resumes a
// session that began with another certificate, or was allowed by another authority.
type certificate struct {
	leaf *x509.Certificate
	// clients is for clients. checks is for health checks, which need no certificate.
	clients, checks *tls.Config
}

// configFor returns the configuration for a connection.
func (c *certificate) configFor(origin proxyheader.Origin) *tls.Config {
	if origin.HealthCheck {
		return c.checks
	}
	return c.clients
}

// openCertificates reads the certificate, which must be good enough to begin with.
func openCertificates(host node.Host, files Files, read func(path string) ([]byte, error)) (*certificates, error) {
	c := &certificates{host: host, files: files, read: read}
	contents, err := c.readAll()
	if err != nil {
		return nil, err
	}
	first, err := c.parse(contents)
	if err != nil {
		return nil, err
	}
	c.latest = contents
	c.current.Store(first)
	c.judge(first.leaf)
	return c, nil
}

// ServerConfig returns a TLS configuration for another server with the proxy's certificate. Like the proxy, it follows
// changes of the files, until the tasks of host stop.
func ServerConfig(host node.Host, files Files, read func(path string) ([]byte, error)) (*tls.Config, error) {
	c, err := openCertificates(host, files, read)
	if err != nil {
		return nil, err
	}
	host.Tasks.Go("watch the certificate", c.watch)
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current.Load().clients, nil }
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: current}, nil
}

// watch looks at the files until ctx ends.
func (c *certificates) watch(ctx context.Context) {
	for node.Wait(ctx, c.host.Clock, lookInterval) == nil {
		c.look()
	}
}

// look uses the certificate in the files if they have changed. If it cannot be used, the old one stays, and a problem
// says why.
func (c *certificates) look() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.current.Load()
	defer func() { c.judge(c.current.Load().leaf) }()
	contents, err := c.readAll()
	if err == nil && slices.EqualFunc(contents, c.latest, bytes.Equal) {
		return
	}
	c.latest = contents
	var next *certificate
	if err == nil {
		next, err = c.parse(contents)
	}
	if at := c.host.Clock.Now(); err == nil && !covers(next.leaf, at) && covers(now.leaf, at) {
		err = fmt.Errorf("%s is valid only from %v to %v", c.files.Certificate, next.leaf.NotBefore, next.leaf.NotAfter)
	}
	if err != nil {
		c.host.Problems.Set(
			health.CertificateRefused, "", fmt.Sprintf("The previous certificate stays in use: %v.", err),
		)
		return
	}
	c.host.Problems.Clear(health.CertificateRefused, "")
	c.current.Store(next)
	c.host.Log.Info("serving a new certificate to clients", "file", c.files.Certificate, "ends", next.leaf.NotAfter)
}

func covers(leaf *x509.Certificate, at time.Time) bool {
	return !at.Before(leaf.NotBefore) && !at.After(leaf.NotAfter)
}

// judge reports a certificate that ends soon, or has ended.
func (c *certificates) judge(leaf *x509.Certificate) {
	left := leaf.NotAfter.Sub(c.host.Clock.Now())
	for _, possible := range []struct {
		code health.Code
		is   bool
		text string
	}{
		{health.CertificateEnded, left <= 0, "The certificate %s expired at %v. Clients reject it."},
		{health.CertificateEnds, left > 0 && left < min(leaf.NotAfter.Sub(leaf.NotBefore)/3, endsSoonMax),
			"The certificate %s expires at %v."},
	} {
		if possible.is {
			c.host.Problems.Set(possible.code, "", fmt.Sprintf(possible.text, c.files.Certificate, leaf.NotAfter))
		} else {
			c.host.Problems.Clear(possible.code, "")
		}
	}
}

// readAll returns the contents of the files.
func (c *certificates) readAll() ([][]byte, error) {
	var contents [][]byte
	for _, file := range []string{c.files.Certificate, c.files.Key, c.files.ClientCA} {
		var content []byte
		if file != "" {
			var err error
			if content, err = c.read(file); err != nil {
				return nil, err
			}
		}
		contents = append(contents, content)
	}
	return contents, nil
}

// parse returns the certificate in the contents of the files.
func (c *certificates) parse(contents [][]byte) (*certificate, error) {
	pair, err := tls.X509KeyPair(contents[0], contents[1])
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a matching certificate and key: %w", c.files.Certificate, c.files.Key, err)
	}
	checks := &tls.Config{
		Certificates: []tls.Certificate{pair},
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"http/1.1"}, // frontends speak no other version, and all SDKs speak this one
		Time:         c.host.Clock.Now,
	}
	clients := checks
	if c.files.ClientCA != "" {
		clients = checks.Clone()
		clients.ClientAuth, clients.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		if !clients.ClientCAs.AppendCertsFromPEM(contents[2]) {
			return nil, fmt.Errorf("%s: %w", c.files.ClientCA, errNoAuthority)
		}
	}
	return &certificate{leaf: pair.Leaf, clients: clients, checks: checks}, nil
}

var errNoAuthority = errors.New("the file contains no CA certificate")
