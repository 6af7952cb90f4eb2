package metadata

import (
	"errors"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// This file has the heartbeats of the hosts at the edge of the cluster: frontends and load balancers. Balancers
// discover the frontends through them. Frontends also use them to exchange a little soft state, such as their shares of
// rate limits. The metadata hosts keep all this only in memory.

const (
	// EdgeMax is the largest number of frontends and balancers that the metadata service knows.
	EdgeMax = 256
	// EdgeInterval is how often each of them sends its heartbeat to every metadata host.
	EdgeInterval = time.Second
	// EdgeKeep is how long a frontend or balancer stays known after its last heartbeat.
	EdgeKeep = 5 * time.Minute

	connectionsMax = 1 << 31
)

// The roles of hosts at the edge.
const (
	RoleFrontend = "frontend"
	RoleBalancer = "balancer"
)

// EdgeInfo describes a frontend or a balancer. The host sends it to every metadata host once a second.
type EdgeInfo struct {
	// Role is RoleFrontend or RoleBalancer.
	Role string
	// ID names the host. If two hosts have the same ID, the metadata service knows only one of them at a time.
	ID string
	// Address depends on the role. For a frontend it is where balancers connect, or "" if they are not to discover it. For
	// a balancer it is the virtual IP from its command line, or "" if it uses the virtual IPs in the catalog.
	Address string
	// Control is the address of the host's RPC server.
	Control string
	// Zone is the data center of the host according to its configuration. It may be empty.
	Zone string
	// Connections is the number of open client connections.
	Connections int
	// Draining says that the host is about to stop and wants no new connections.
	Draining bool
	// Pushes is true if the frontend runs the push service, which posts messages to HTTP endpoints.
	Pushes bool
	// HeldVIPs lists the virtual IPs that a balancer holds at the moment.
	HeldVIPs []string
	// PID and StartedMs (ms since 1970) describe the host's process, for operators.
	PID       int
	StartedMs int64
	// Problems are the host's current health problems.
	Problems hoststatus.Problems
	Vitals   hoststatus.Vitals
	// Demands has the request rate at this frontend for each account with a rate limit, in requests per second. A large
	// request counts more than once (see meter.Cost).
	Demands AccountAmounts
	// Served has the frontend's recent request counts.
	Served Served
	// Logouts has the web console sessions that the frontend knows to be logged out.
	Logouts Logins
	// Declines has the background duties that the frontend asks others to take over. It is empty in an EdgeView.
	Declines Declines
}

// EdgeResponse is a metadata host's response to an EdgeInfo.
type EdgeResponse struct {
	// Decliners tells a frontend which other frontends decline background duties.
	Decliners []Decliner
	// FromLeader is false if the responding host is not the leader, or has run for too short a time to know all frontends.
	// The fields below are then empty.
	FromLeader bool
	// Frontends is the number of frontends that send heartbeats.
	Frontends int
	// Shares has, for each account in the heartbeat's Demands, the fraction (0 to 1) of its rate limit that this frontend
	// may admit.
	Shares AccountAmounts
	// Logouts is the union of the logouts of all frontends.
	Logouts Logins
	// Gap is normally "". It keeps Kubernetes from evicting pods while replicas are out of sync. The leader picks one
	// machine that has such a replica. In the response to that machine's frontend, Gap says why the replica is out of
	// sync. The frontend then fails the strict readiness check /readyz?whole, so Kubernetes evicts no other pods.
	Gap string
}

// DemandsMax is the largest number of accounts in a heartbeat.
const DemandsMax = 1000

// AccountAmounts has one amount per account: a request rate in a heartbeat, or a share of a rate limit in a response.
type AccountAmounts []AccountAmount

// AccountAmount is the amount of one account.
type AccountAmount struct {
	Account string
	Amount  float64 // encoded with six decimal places
}

// EdgeView is a frontend or a balancer as one metadata host sees it.
type EdgeView struct {
	EdgeInfo
	// AgeMs is the time since its last heartbeat in milliseconds.
	AgeMs int64
}

// EdgeViews is a list of frontends and balancers, sorted by ID.
type EdgeViews []EdgeView

// Fields implements msgpack.Record.
func (e *EdgeInfo) Fields(f *msgpack.Fields) {
	optional := f.Begin(13, e.Pushes, e.Served != Served{}, len(e.Logouts) > 0, e.Declines.Any())
	f.String(&e.Role, roleBytesMax)
	f.String(&e.ID, catalog.HostIDBytesMax)
	f.String(&e.Address, catalog.AddressBytesMax)
	f.Int(&e.PID)
	f.Int64(&e.StartedMs)
	f.Record(&e.Problems)
	f.Record(&e.Demands)
	f.String(&e.Control, catalog.AddressBytesMax)
	f.String(&e.Zone, catalog.ZoneBytesMax)
	f.Number(&e.Connections, connectionsMax)
	f.Bool(&e.Draining)
	f.Strings(&e.HeldVIPs, catalog.VIPsMax, catalog.AddressBytesMax)
	f.Record(&e.Vitals)
	if optional > 0 {
		f.Bool(&e.Pushes)
	}
	if optional > 1 {
		f.Record(&e.Served)
	}
	if optional > 2 {
		f.Record(&e.Logouts)
	}
	if optional > 3 {
		f.Record(&e.Declines)
	}
}

// Fields implements msgpack.Record.
func (a *EdgeResponse) Fields(f *msgpack.Fields) {
	optional := f.Begin(3, len(a.Logouts) > 0, len(a.Decliners) > 0, a.Gap != "")
	f.Bool(&a.FromLeader)
	f.Number(&a.Frontends, EdgeMax)
	f.Record(&a.Shares)
	if optional > 0 {
		f.Record(&a.Logouts)
	}
	if optional > 1 {
		f.Records(&a.Decliners, EdgeMax)
	}
	if optional > 2 {
		f.Cut(&a.Gap, messageBytesMax)
	}
}

// amountScale is the fixed-point scale of an amount on the wire.
const amountScale = 1_000_000

// Fields encodes or decodes the list.
func (l *AccountAmounts) Fields(f *msgpack.Fields) {
	f.List(l, DemandsMax, func(f *msgpack.Fields, a *AccountAmount) {
		f.Begin(2)
		f.String(&a.Account, catalog.AccountBytesMax)
		amount := uint64(a.Amount * amountScale)
		f.Uint64(&amount)
		if f.Reads() {
			a.Amount = float64(amount) / amountScale
		}
	})
}

// Fields encodes or decodes the list.
func (v *EdgeViews) Fields(f *msgpack.Fields) {
	f.List(v, EdgeMax, func(f *msgpack.Fields, view *EdgeView) {
		f.Begin(2)
		f.Record(&view.EdgeInfo)
		f.Int64(&view.AgeMs)
	})
}

// Announcer sends the heartbeats of a frontend or a balancer, so that other hosts can find it. A metadata host that has
// just started knows all frontends and balancers after one EdgeInterval.
type Announcer struct{ tasks *node.Tasks }

// NewAnnouncer starts to send the result of info to every metadata host, until Close. It calls onResponse with each
// response that has content. It calls onRejection with an ErrRefused if this host must not serve, because its binary is
// too old for the cluster. All three functions may be called concurrently.
func NewAnnouncer(host node.Host, caller Caller, hosts Hosts, info func() EdgeInfo, onResponse func(*EdgeResponse),
	onRejection func(error)) *Announcer {
	a := &Announcer{tasks: host.Tasks.Group()}
	message := func() msgpack.Record {
		current := info()
		return &current
	}
	config := heartbeatConfig{
		host: host, tasks: a.tasks, caller: caller, hosts: hosts, method: MethodAnnounce,
		interval: EdgeInterval, message: message,
	}
	startHeartbeats(config, func(address string, response *EdgeResponse, err error) (pause time.Duration) {
		var rejection *rpc.RemoteError
		switch {
		case errors.As(err, &rejection) && rejection.Code == rpc.CodeConflict: // this binary is too old
			onRejection(fmt.Errorf("%w: %s: %s", ErrRefused, address, rejection.Message))
		case err == nil && (response.FromLeader || len(response.Decliners) > 0):
			onResponse(response)
		}
		return regularInterval
	})
	return a
}

// Close stops the heartbeats and waits for the calls in flight.
func (a *Announcer) Close() { a.tasks.Stop() }
