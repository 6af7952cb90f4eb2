package metadata

import (
	"context"
	"math"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
)

const (
	// ReportInterval is how often the managers of a cell tell the metadata hosts about it.
	ReportInterval = time.Second
	// LatestUnknown is the value of Topology.Latest from a manager that reaches its cell, but has not reached the
	// metadata hosts for a while.
	LatestUnknown uint64 = math.MaxUint64
)

// CellReport describes a cell. The manager that leads sends it to every metadata host.
type CellReport struct {
	// Cell names the cell, its managers and the number of its slots. Founded says that backend hosts hold them.
	Cell catalog.Cell
	// Manager is the sender, and Term the one in which it leads.
	Manager string
	Term    uint64
	// Level is the common feature level (package level) of the cell and all its slots, or 0 if their levels differ.
	// Supports is the highest level that the cell could have now. Obstacle says what limits Supports, if at least one
	// host supports a higher level.
	Level, Supports int
	Obstacle        string
	// Topology covers only this cell.
	Topology Topology
	Use      CellUtilization
}

// CellUtilization is the utilization of a cell.
type CellUtilization struct {
	// Percent is the utilization of the most used resource.
	Percent int
	// What names the resource and its host, for people.
	What string
}

// CellResponse is a metadata host's answer to a CellReport.
type CellResponse struct {
	// Cell is the record of the cell. It is nil if this host does not know the cell. It is also nil if the sender knows of
	// no slots and this host cannot be sure that its record is the latest one.
	Cell *catalog.Cell
	// Partitions is how many partitions of queues each slot of the cell has, in order.
	Partitions []int
	// Level is the cluster's feature level, and Latest has the same meaning as in Topology.
	Level  int
	Latest uint64
}

// CellView is a cell as a metadata host sees it.
type CellView struct {
	catalog.Cell
	// Version is the version of the cell's own topology. It is 0 if this host has had no report since its start.
	Version uint64
	// AgeMs is the time since the last report of the cell in milliseconds. It is -1 if there was none, and 0 for the first
	// cell.
	AgeMs int64
}

// CellStatus is a cell for operators.
type CellStatus struct {
	CellView
	Use CellUtilization
	// Partitions is how many partitions of queues are in the cell. Deleted is how many deleted queues need it as long as
	// they can be restored, if the cell is to be removed.
	Partitions, Deleted int
	// Hosts is how many backend hosts it has, and Alive how many of them answer.
	Hosts, Alive int
	// Members are the managers, in the order of Managers. Client.Status fills them in, if they answer. A removed cell has
	// neither.
	Members []MemberStatus
}

// StartCellReports periodically sends the result of report to the metadata hosts, unless the result is nil, and calls
// take with each response. Both functions may be called concurrently. The reports end with host.Tasks.
func StartCellReports(host node.Host, caller Caller, hosts Hosts, report func() *CellReport, take func(*CellResponse)) {
	info := func() msgpack.Record {
		if report := report(); report != nil {
			return report
		}
		return nil
	}
	startHeartbeats(heartbeat{
		host: host, tasks: host.Tasks, caller: caller, hosts: hosts, method: MethodReport,
		interval: ReportInterval, info: info,
	}, func(_ string, answer *CellResponse, err error) time.Duration {
		if err == nil {
			take(answer)
		}
		return 0
	})
}

// CellTopology returns the topology of a cell that one of its managers knows. Error: ErrUnavailable.
func (c *Client) CellTopology(ctx context.Context, cell *catalog.Cell) (*Topology, error) {
	return c.Managers(cell).Topology(ctx)
}

// Managers returns a client of the managers of a cell. It can ask for their status and topology, and decide about the
// cell's backend hosts.
func (c *Client) Managers(cell *catalog.Cell) *Client {
	var addresses []string
	for _, m := range cell.Managers {
		addresses = append(addresses, m.Address)
	}
	if len(addresses) == 0 {
		return c
	}
	managers := NewClient(c.host, c.caller, At(addresses...))
	managers.Operator = c.Operator
	return managers
}

// ChangeCell decides whether a cell gets queues, keeps them, or is removed. Errors: ErrNoSuchIdentity, ErrInUse,
// ErrConflict, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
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
	f.Int(&c.Supports)
	f.Cut(&c.Obstacle, messageBytesMax)
	f.Record(&c.Topology)
	f.Record(&c.Use)
}

// Fields implements msgpack.Record.
func (u *CellUtilization) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int(&u.Percent)
	f.String(&u.What, messageBytesMax)
}

// Fields implements msgpack.Record.
func (a *CellResponse) Fields(f *msgpack.Fields) {
	f.Begin(4)
	msgpack.Optional(f, &a.Cell)
	msgpack.List(f, &a.Partitions, catalog.SlotsMax, (*msgpack.Fields).Int)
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
	f.Record(&c.Use)
	f.Int(&c.Partitions)
	f.Int(&c.Deleted)
	f.Int(&c.Hosts)
	f.Int(&c.Alive)
}
