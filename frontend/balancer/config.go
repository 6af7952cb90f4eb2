package balancer

import (
	"errors"
	"fmt"
	"time"

	"chasqui/frontend/connlimit"
	"chasqui/frontend/proxyheader"
)

// Limits of a balancer.
const (
	// FrontendsMax bounds the frontends of one balancer, because each is checked five times a second.
	FrontendsMax = 256
	// connectionsMax bounds Config.MaxConnections, and thus the memory that connections take.
	connectionsMax = 100_000
)

// Config is the configuration of a Balancer. DefaultConfig has all defaults. ID has none, and there must be a VIP or a
// Directory, and Frontends or a Directory.
type Config struct {
	// ID names this balancer, for example "balancer-1". No two balancers have the same id.
	ID string
	// Zone is the data center of this balancer. Its frontends are preferred.
	Zone string
	// VIP is the one virtual IP of this balancer. If it is zero, the Directory knows the virtual IPs.
	VIP VIP
	// Frontends are the "host:port" addresses of the frontends, up to FrontendsMax of them.
	Frontends []string
	// Directory, if it is not nil, knows the frontends and virtual IPs that come and go while the balancer runs.
	Directory Directory
	// TLS says that the addresses belong to proxies that end TLS for the frontends.
	TLS bool
	// TrustedProxies are the addresses of balancers in front of this one. They must begin each connection with a PROXY
	// header.
	TrustedProxies proxyheader.Trusted

	// CheckInterval is the time between the starts of two health checks of a frontend (default 200 ms).
	CheckInterval time.Duration
	// CheckTimeout is how long a frontend may take to answer a check (default 500 ms).
	CheckTimeout time.Duration
	// UnhealthyAfter is the number of failures in a row that make a frontend unhealthy (default 2). One success makes
	// it healthy.
	UnhealthyAfter int
	// DialTimeout bounds one attempt to reach a frontend for a client (default 1 s).
	DialTimeout time.Duration
	// IdleTimeout is the time after which a connection is closed if no byte has moved in either direction (default 20
	// min). It may take up to a quarter longer. It is longer than the idle limit of frontends, because they know
	// whether a request is in flight.
	IdleTimeout time.Duration
	// MaxConnections bounds the client connections that are served at a time. One more is refused. The host's limit
	// on open files is a bound in any case. With the default, 0, it is the only one.
	MaxConnections int

	// PingInterval is the time between the starts of two pings to the peer (default 200 ms).
	PingInterval time.Duration
	// PingTimeout is how long the peer may take to answer a ping (default 300 ms).
	PingTimeout time.Duration
	// SilentAfter is the number of unanswered pings in a row after which the peer counts as dead (default 3).
	SilentAfter int
	// SecondaryWait is how long a secondary waits for its primary to take a VIP that neither holds (default 1 s).
	SecondaryWait time.Duration
}

// DefaultConfig returns the defaults that are given at Config's fields. With them a dead holder is replaced in 0.6 s
// if its machine refuses connections, and in 1.1 s if it does not answer.
func DefaultConfig() Config {
	return Config{
		CheckInterval:  200 * time.Millisecond,
		CheckTimeout:   500 * time.Millisecond,
		UnhealthyAfter: 2,
		DialTimeout:    time.Second,
		IdleTimeout:    20 * time.Minute,
		PingInterval:   200 * time.Millisecond,
		PingTimeout:    300 * time.Millisecond,
		SilentAfter:    3,
		SecondaryWait:  time.Second,
	}
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	if c.ID == "" {
		return errors.New("balancer: the id is empty")
	}
	if c.VIP == (VIP{}) && c.Directory == nil {
		return errors.New("balancer: neither a virtual IP nor metadata hosts are given")
	}
	if c.VIP != (VIP{}) && (c.VIP.Address == "" || c.VIP.Priority != Primary && c.VIP.Priority != Secondary) {
		return fmt.Errorf("balancer: virtual IP %q with priority %d: it needs an address, and to be primary or secondary",
			c.VIP.Address, c.VIP.Priority)
	}
	if len(c.Frontends) == 0 && c.Directory == nil {
		return errors.New("balancer: neither frontends nor metadata hosts are given")
	}
	if len(c.Frontends) > FrontendsMax {
		return fmt.Errorf("balancer: %d frontends given, at most %d are possible", len(c.Frontends), FrontendsMax)
	}
	seen := map[string]bool{}
	for _, address := range c.Frontends {
		if address == "" || seen[address] {
			return fmt.Errorf("balancer: frontend address %q is empty or given twice", address)
		}
		seen[address] = true
	}
	for _, field := range []struct {
		name  string
		value time.Duration
	}{
		{"check interval", c.CheckInterval}, {"check timeout", c.CheckTimeout}, {"dial timeout", c.DialTimeout},
		{"idle timeout", c.IdleTimeout}, {"ping interval", c.PingInterval}, {"ping timeout", c.PingTimeout},
		{"secondary wait", c.SecondaryWait},
	} {
		if field.value <= 0 {
			return fmt.Errorf("balancer: %s is %v and must be positive", field.name, field.value)
		}
	}
	if c.UnhealthyAfter < 1 || c.SilentAfter < 1 {
		return fmt.Errorf("balancer: unhealthy after %d and silent after %d failures: both must be at least 1",
			c.UnhealthyAfter, c.SilentAfter)
	}
	if c.MaxConnections < 0 || c.MaxConnections > connectionsMax {
		return fmt.Errorf("balancer: %d connections at most given, 1 to %d are possible", c.MaxConnections, connectionsMax)
	}
	return nil
}

// checksAtOnce is how many health checks a balancer with a Directory has file descriptors for. Checks that need more
// take from what is left for unexpected needs.
const checksAtOnce = 16

// ownFiles is how many file descriptors a balancer needs besides those for clients and health checks. Some 10 belong
// to its process, 32 are for its peer and for requests of its status, and the rest is for refusals.
const ownFiles = 48 + refusalsMax + 2*connlimit.ClosingMax

// connectionsFit returns how many client connections a balancer can serve if it may open only openMax files. Each
// connection needs two. A twentieth of the limit is left for unexpected needs.
func (c Config) connectionsFit(openMax int) (int, error) {
	most, checks := connectionsMax, len(c.Frontends)
	if c.Directory != nil {
		checks = max(checks, checksAtOnce)
	}
	if openMax > 0 {
		most = min(most, (openMax-openMax/20-ownFiles-2*checks)/2)
	}
	if most < 1 {
		return 0, fmt.Errorf("balancer: the limit of %d open files leaves none for clients: raise it (ulimit -n)", openMax)
	}
	if c.MaxConnections > 0 {
		most = min(most, c.MaxConnections)
	}
	return most, nil
}
