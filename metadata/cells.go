package metadata

import (
	"context"
	"math"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// A large installation has several cells. A cell is a group of backend hosts with its own slots (Raft groups that store
// partitions of queues). The metadata hosts manage the first cell. Each further cell has its own managers, which
// receive the heartbeats of its hosts and place its replicas. This file has the messages with which the managers report
// to the metadata hosts, and the requests about cells.

const (
	// ReportInterval is how often the managers of a cell send a CellReport.
	ReportInterval = time.Second
	// LatestUnknown is a special value of Topology.Latest, which is normally the catalog's latest version. A manager sends
	// it if it is in contact with its cell, but has not reached the metadata hosts for a while.
	LatestUnknown uint64 = math.MaxUint64
)

// CellReport describes a cell. The leader of the cell's managers sends it to every metadata host.
type CellReport struct {
	// Cell has the cell's ID, managers and number of slots. Cell.Bootstrapped says that the slots are assigned to backend
	// hosts.
	Cell catalog.Cell
	// Manager is the sender, and Term is the Raft term in which it leads.
	Manager string
	Term    uint64
	// Level is the feature level that the cell's managers and all its slots have reached. It is 0 if that is not known for
	// some slot. SupportedLevel is the highest level to which the cell could rise now. If the cell cannot rise above the
	// current level, Obstacle says why.
	Level, SupportedLevel int
	Obstacle              string
	// Topology covers only this cell.
	Topology    Topology
	Utilization CellUtilization
}

// CellUtilization is the utilization of a cell.
type CellUtilization struct {
	// Percent is the utilization of the most used resource.
	Percent int
	// Resource names that resource and its host, for operators.
	Resource string
}

// CellResponse is a metadata host's response to a CellReport.
type CellResponse struct {
	// Cell is the catalog's record of the cell, or nil if this host does not know the cell. It is also nil if the sender
	// has no slots yet, and this host cannot be sure that its record is up to date.
	Cell *catalog.Cell
	// Partitions has the number of partitions in each slot of the cell, in the order of the slots.
	Partitions []int
	// Level is the cluster's feature level, and Latest is the version of the catalog's latest change, or 0 if this host
	// knows no leader.
	Level  int
	Latest uint64
}

// CellView is a cell as a metadata host sees it.
type CellView struct {
	catalog.Cell
	// Version is the version of the cell's own topology. It is 0 if this host has received no report since it started.
	Version uint64
	// AgeMs is the time since the cell's last report in milliseconds, or -1 if there was none. It is 0 for the first cell,
	// which sends no reports.
	AgeMs int64
}

// CellStatus describes a cell for operators.
type CellStatus struct {
	CellView
	Utilization CellUtilization
	// Partitions is the number of partitions in the cell. Deleted is set only while the cell is being evacuated for its
	// removal: it counts the deleted queues there that can still be restored.
	Partitions, Deleted int
	// Hosts is the number of the cell's backend hosts, and Alive is how many of them send heartbeats.
	Hosts, Alive int
	// Members has the status of each manager, in the order of Managers. Client.Status fills it in if the managers respond.
	// For a removed cell, both Members and Managers are empty.
	Members []MemberStatus
}

// StartCellReports calls report once per ReportInterval for each metadata host, and sends the result unless it is nil.
// It calls onResponse with each response. Both functions may be called concurrently. The reports end when host.Tasks is
// stopped.
func StartCellReports(host node.Host, caller Caller, hosts Hosts, report func() *CellReport,
	onResponse func(*CellResponse)) {
	config := heartbeatConfig{
		host: host, tasks: host.Tasks, caller: caller, hosts: hosts, method: MethodReport, interval: ReportInterval,
	}
	startReports(config, report, onResponse)
}

// CellTopology asks any manager of a cell for the cell's topology. Error: ErrUnavailable.
func (c *Client) CellTopology(ctx context.Context, cell *catalog.Cell) (*Topology, error) {
	return c.Managers(cell).Topology(ctx)
}

// Managers returns a client that talks to the managers of a cell. It can fetch their status and topology, and change
// the state of the cell's backend hosts. For the first cell, Managers returns c itself.
func (c *Client) Managers(cell *catalog.Cell) *Client {
	var addresses []string
	for _, m := range cell.Managers {
		addresses = append(addresses, m.Address)
	}
	if len(addresses) == 0 { // the first cell, which the metadata hosts manage
		return c
	}
	managers := NewClient(c.host, c.caller, At(addresses...))
	managers.Operator = c.Operator
	return managers
}

// ChangeCell opens, closes, evacuates, removes or grows a cell. Errors: ErrNoSuchIdentity if there is no such cell,
// ErrInUse, ErrConflict, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) ChangeCell(ctx context.Context, change catalog.CellChange) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindChangeCell, CellChange: change})
}

// Fields implements msgpack.Record.
func (c *CellReport) Fields(f *msgpack.Fields) {
	f.Begin(8)
	f.Record(&c.Cell)
	f.String(&c.Manager, catalog.HostIDBytesMax)
	f.Uint64(&c.Term)
	f.Int(&c.Level)
	f.Int(&c.SupportedLevel)
	f.Cut(&c.Obstacle, messageBytesMax)
	f.Record(&c.Topology)
	f.Record(&c.Utilization)
}

// Fields implements msgpack.Record.
func (u *CellUtilization) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int(&u.Percent)
	f.String(&u.Resource, messageBytesMax)
}

// Fields implements msgpack.Record.
func (a *CellResponse) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Optional(&a.Cell)
	f.List(&a.Partitions, catalog.SlotsMax, (*msgpack.Fields).Int)
	f.Int(&a.Level)
	f.Uint64(&a.Latest)
}

// Fields implements msgpack.Record.
func (c *CellView) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Record(&c.Cell)
	f.Uint64(&c.Version)
	f.Int64(&c.AgeMs)
}

// Fields implements msgpack.Record.
func (c *CellStatus) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Record(&c.CellView)
	f.Record(&c.Utilization)
	f.Int(&c.Partitions)
	f.Int(&c.Deleted)
	f.Int(&c.Hosts)
	f.Int(&c.Alive)
}
