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
	// ID names the host. If two hosts have the same id, the metadata service knows only one of them at a time.
	ID string
	// Address is, for a frontend, the address at which balancers reach it, or "" if they cannot discover it. For a
	// balancer it is the virtual IP from its command line, or "" if the balancer uses the catalog's virtual IPs.
	Address string
	// Control is where other hosts reach its RPC server.
	Control string
	// Zone is the data center of the host according to its configuration. It may be empty.
	Zone string
	// Connections is the number of its clients' connections.
	Connections int
	// Draining says that the host is about to stop and wants no new connections.
	Draining bool
	// Pushes is true if the frontend runs the push service, which posts messages to HTTP endpoints.
	Pushes bool
	// Holds are the virtual IPs that a balancer has at the moment.
	Holds []string
	// PID and StartedMs (ms since 1970) describe its process, for operators.
	PID       int
	StartedMs int64
	// Problems are the present problems of the host.
	Problems hoststatus.Problems
	Vitals   hoststatus.Vitals
	// Demands has the request rate, in units per second (see meter.Cost), of each rate-limited account at this
	// frontend.
	Demands Demands
	// Served has the frontend's recent request counts. Frontends send it from the level feature.ServedReports.
	Served Served
	// Logouts has the console logouts that the frontend knows. Frontends send it from the level feature.Logouts.
	Logouts Logins
	// Declines is sent from the level feature.DeclinedDuties. Views omit it, so earlier commands can read them.
	Declines Declines
}

// EdgeResponse is a metadata host's answer to such a heartbeat.
type EdgeResponse struct {
	// Decliners tells a frontend which other frontends decline duties.
	Decliners []Decliner
	// Leads is false if the host does not lead, or has led for too short a time to know all frontends. Then the fields
	// below are empty.
	Leads bool
	// Frontends is the number of frontends that send heartbeats.
	Frontends int
	// Shares has the part of its limit, from 0 to 1, that each account of the Demands gets at this frontend.
	Shares Demands
	// Logouts is the union of the logouts of all frontends.
	Logouts Logins
	// Gap says why the machine of this frontend shall fail /readyz?whole, or is "".
	Gap string
}

// DemandsMax is the largest number of accounts in a heartbeat.
const DemandsMax = 1000

// Demands has an amount for each of some accounts.
type Demands []Demand

// Demand is the amount of one account.
type Demand struct {
	Account string
	Amount  float64 // to the millionth on the wire
}

// EdgeView is a frontend or a balancer as one metadata host sees it.
type EdgeView struct {
	EdgeInfo
	// AgeMs is the time since its last heartbeat in milliseconds.
	AgeMs int64
}

// EdgeViews is a list of frontends and balancers in order of id.
type EdgeViews []EdgeView

// Fields implements msgpack.Record.
func (e *EdgeInfo) Fields(f *msgpack.Fields) {
	later := f.Begin(13, e.Pushes, e.Served != Served{}, len(e.Logouts) > 0, e.Declines.Any())
	f.String(&e.Role, roleBytesMax)
	f.String(&e.ID, catalog.HostIDBytesMax)
	f.String(&e.Address, catalog.AddressBytesMax)
	f.Int(&e.PID)
	f.Int64(&e.StartedMs)
	f.Record(&e.Problems)
	f.Record(&e.Demands)
	f.String(&e.Control, catalog.AddressBytesMax)
	f.String(&e.Zone, catalog.ZoneBytesMax)
	msgpack.Number(f, &e.Connections, connectionsMax)
	f.Bool(&e.Draining)
	msgpack.Strings(f, &e.Holds, catalog.VIPsMax, catalog.AddressBytesMax)
	f.Record(&e.Vitals)
	if later > 0 {
		f.Bool(&e.Pushes)
	}
	if later > 1 {
		f.Record(&e.Served)
	}
	if later > 2 {
		f.Record(&e.Logouts)
	}
	if later > 3 {
		f.Record(&e.Declines)
	}
}

// Fields implements msgpack.Record.
func (a *EdgeResponse) Fields(f *msgpack.Fields) {
	later := f.Begin(3, len(a.Logouts) > 0, len(a.Decliners) > 0, a.Gap != "")
	f.Bool(&a.Leads)
	msgpack.Number(f, &a.Frontends, EdgeMax)
	f.Record(&a.Shares)
	if later > 0 {
		f.Record(&a.Logouts)
	}
	if later > 1 {
		msgpack.Records(f, &a.Decliners, EdgeMax)
	}
	if later > 2 {
		f.Cut(&a.Gap, messageBytesMax)
	}
}

// amountParts is the fixed-point scale of an amount on the wire.
const amountParts = 1_000_000

// Fields encodes or decodes the list.
func (l *Demands) Fields(f *msgpack.Fields) {
	msgpack.List(f, l, DemandsMax, func(f *msgpack.Fields, demand *Demand) {
		f.Begin(2)
		f.String(&demand.Account, catalog.AccountBytesMax)
		amount := uint64(demand.Amount * amountParts)
		if f.Uint64(&amount); f.Reads() {
			demand.Amount = float64(amount) / amountParts
		}
	})
}

// Fields encodes or decodes the list.
func (v *EdgeViews) Fields(f *msgpack.Fields) {
	msgpack.List(f, v, EdgeMax, func(f *msgpack.Fields, view *EdgeView) {
		f.Begin(2)
		f.Record(&view.EdgeInfo)
		f.Int64(&view.AgeMs)
	})
}

// Announcer sends the heartbeats of a frontend or a balancer, so that others find it. The metadata hosts keep
// them in memory only. A host that has just started knows all of them after EdgeInterval.
type Announcer struct{ tasks *node.Tasks }

// NewAnnouncer returns an Announcer that sends the result of info to the metadata hosts until Close. It
// calls onAnswer with each answer that is not empty. It calls onRefusal with an ErrRefused if this host must not serve,
// because its program is too old. All three functions may be called concurrently.
func NewAnnouncer(host node.Host, caller Caller, hosts Hosts, info func() EdgeInfo, onAnswer func(*EdgeResponse),
	onRefusal func(error)) *Announcer {
	a := &Announcer{host.Tasks.Group()}
	record := func() msgpack.Record {
		info := info()
		return &info
	}
	startHeartbeats(heartbeat{
		host: host, tasks: a.tasks, caller: caller, hosts: hosts, method: MethodAnnounce,
		interval: EdgeInterval, info: record,
	}, func(address string, answer *EdgeResponse, err error) time.Duration {
		var refusal *rpc.RemoteError
		switch {
		case errors.As(err, &refusal) && refusal.Code == rpc.CodeConflict:
			onRefusal(fmt.Errorf("%w: %s: %s", ErrRefused, address, refusal.Message))
		case err == nil && (answer.Leads || len(answer.Decliners) > 0):
			onAnswer(answer)
		}
		return 0
	})
	return a
}

// Close stops the heartbeats and waits for the calls in flight.
func (a *Announcer) Close() { a.tasks.Stop() }
