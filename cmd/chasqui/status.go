package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// exitUnhealthy is the exit code of status when a part of the cluster is not well.
const exitUnhealthy exitCode = 1

type statusCommand struct {
	cli.ClusterFlags `embed:""`
	Watch            bool          `help:"Refresh the output until Ctrl-C, on a terminal." short:"w"`
	Output           string        `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	Timeout          time.Duration `group:"connection" help:"How long to wait for each host." default:"2s"`
}

// Help is shown by chasqui status --help.
func (*statusCommand) Help() string {
	return `Shows each problem, how long it has lasted, and what to do. The exit code is 1 if the cluster is unhealthy.
Notices about clients and subscribers do not change it. With -o json each problem has a code for scripts and alerts.

Examples:

    chasqui status
    chasqui status --watch
    chasqui status --data /tmp/cluster -o json
    chasqui status --metadata 127.0.0.1:9351,127.0.0.1:9352,127.0.0.1:9353`
}

// report is what status shows.
type report struct {
	// Healthy is true if there are no problems but notices and lost messages.
	Healthy bool `json:"healthy"`
	// Verdict is what an operator must know first, in a few words.
	Verdict  string           `json:"verdict"`
	Problems []health.Finding `json:"problems"`
	Hosts    []hostReport     `json:"hosts"`
	// Metadata and Slots are missing if no metadata host answers.
	Metadata []metadataReport `json:"metadata,omitempty"`
	Slots    []slotReport     `json:"slots,omitempty"`
	Queues   int              `json:"queues"`
	// Level is that of the installation, 0 if no metadata host answers. LevelNote says when it rises, or what stands in
	// the way.
	Level     int    `json:"level"`
	LevelNote string `json:"level_note,omitempty"`
	// Backup is the latest complete one, if there is any. Its age makes no host unhealthy.
	Backup *backupReport `json:"backup,omitempty"`
	// Placement says what moves between hosts, and what stands in the way.
	Placement []string `json:"placement,omitempty"`
	// Cells are there if there are several.
	Cells []cellReport `json:"cells,omitempty"`
	// Attention names queues that a person should look at. They make no host unhealthy.
	Attention []attentionReport `json:"attention,omitempty"`
	// Outdated names stored settings that would be refused today. They still work, and make no host unhealthy.
	// OutdatedNote says why the list may be incomplete.
	Outdated     []outdatedReport `json:"outdated,omitempty"`
	OutdatedNote string           `json:"outdated_note,omitempty"`

	// Served says how many requests of clients were carried out in the last seconds, and how many were not: of sends, and
	// of receives.
	Served metadata.Served `json:"served"`

	counted  bool             // whether the queues were looked at
	worst    metadata.Verdict // on the queues
	status   metadata.Status  // as the metadata hosts tell it, empty if none answers
	findings health.Findings
	// owners has the ids of frontends by their addresses for clients. A host with all roles is shown with another one.
	owners map[string]string
}

type hostReport struct {
	Role     string `json:"role"`
	ID       string `json:"id"`
	Zone     string `json:"zone,omitempty"` // its data center, if that is known
	Address  string `json:"address"`
	RPC      string `json:"rpc"`
	Admin    string `json:"admin,omitempty"`
	PID      int    `json:"pid"`
	Restarts int    `json:"restarts"`
	Healthy  bool   `json:"healthy"`
	// Answers is false if the host did not answer. Reason then says why, in a few words, unless only its heartbeats are
	// known.
	Answers bool   `json:"answers"`
	Reason  string `json:"reason,omitempty"`
	Detail  string `json:"detail"`
	// The vitals are missing if no metadata host has heard of the host. A host without data has no FreeBytes.
	Version      string  `json:"version,omitempty"`
	FreeBytes    *int64  `json:"disk_free_bytes,omitempty"`
	JournalBytes int64   `json:"journal_bytes,omitempty"`
	LastSyncMs   float64 `json:"last_sync_ms,omitempty"`
	MemoryBytes  int64   `json:"message_memory_bytes,omitempty"`
	MemoryMax    int64   `json:"message_memory_limit_bytes,omitempty"`
}

type metadataReport struct {
	ID      string `json:"id"` // "" if the host does not answer and is not on this machine
	Address string `json:"address"`
	// Answers and Reason are as those of a host.
	Answers bool   `json:"answers"`
	Reason  string `json:"reason,omitempty"`
	// Error is the Reason under its earlier name, for scripts.
	Error        string `json:"error,omitempty"`
	Role         string `json:"role"`
	Leader       string `json:"leader"`
	Term         uint64 `json:"term"`
	LastIndex    uint64 `json:"last_index"`
	CommitIndex  uint64 `json:"commit_index"`
	AppliedIndex uint64 `json:"applied_index"`
}

type backupReport struct {
	Began      time.Time `json:"began"`
	AgeSeconds int64     `json:"age_seconds"`
}

type cellReport struct {
	ID         string `json:"id"`
	State      string `json:"state"`
	Partitions int    `json:"partitions"`
	Used       int    `json:"used_percent"`
	MostUsed   string `json:"most_used_resource,omitempty"`
}

type slotReport struct {
	Slot       uint16          `json:"slot"`
	Leader     string          `json:"leader"`
	Term       uint64          `json:"term"`
	Partitions int             `json:"partitions"`
	Moving     bool            `json:"moving"` // a replica joins or leaves
	Replicas   []replicaReport `json:"replicas"`
}

type replicaReport struct {
	ID    string `json:"id"`
	Heard bool   `json:"heard"`
	Role  string `json:"role"`
	Lag   uint64 `json:"lag"`
}

// Run asks every host of a cluster and shows the answers.
func (c *statusCommand) Run(g *cli.Global) error {
	r, err := c.look(g)
	if _, _, terminal := cli.TerminalSize(g.Stdout); err == nil && c.Watch && terminal && c.Output == "table" {
		r, err = c.watch(g, r)
	} else if err == nil {
		err = r.print(g.Stdout, c.Output)
	}
	if err == nil && !r.Healthy {
		return exitUnhealthy
	}
	return err
}

// look asks every host of a cluster.
func (c *statusCommand) look(g *cli.Global) (*report, error) {
	cluster, err := c.Connect(g, "status")
	if err != nil {
		return nil, err
	}
	host := cluster.Host
	defer host.Tasks.Stop()
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	var hosts []hostReport
	for _, p := range cluster.Processes {
		hosts = append(hosts, hostReport{Role: p.Role, ID: p.ID, Zone: p.Zone, Address: p.Address, RPC: p.RPC, Admin: p.Admin,
			PID: p.PID, Restarts: p.Restarts})
	}
	r := &report{Hosts: hosts}
	r.findings = health.Findings{Now: host.Clock.Now(), HostCalled: r.hostCalled}
	service := metadata.NewClient(host, client, cluster.Metadata)
	cluster.AskWhoIsKnown(service.Known)
	if err := c.askMetadata(service, cluster.Metadata(), r); err != nil {
		return nil, err
	}
	c.askHosts(host, client, r)
	if r.Level > 0 && !c.Watch { // nobody reads that each second
		questions := []func(){func() { c.askQueues(host, client, service, r) }, func() { c.askSettings(host, service, r) }}
		host.Tasks.Each("ask-cluster", len(questions), func(i int) { questions[i]() })
	}
	r.judge()
	return r, nil
}

// askMetadata fills in what the metadata hosts know. With --metadata the hosts come from there too. The error says
// that this program cannot judge the cluster.
func (c *statusCommand) askMetadata(service *metadata.Client, addresses []string, r *report) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	status, err := service.Status(ctx)
	if errors.Is(err, rpc.ErrTooOld) {
		return cli.Failed(err)
	}
	if err != nil {
		r.findings.Add("", []health.Problem{{Code: health.MetadataUnreachable, Text: "no metadata host answers: " +
			rpc.Reason(err), Age: health.UnknownAge}})
		if r.Hosts == nil {
			for _, address := range addresses {
				r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Metadata, Address: address, RPC: address})
			}
		}
		return nil
	}
	r.status, r.Served = *status, status.Served()
	r.Queues, r.Level, r.LevelNote = status.Queues, status.Level, status.LevelNote
	if status.BackupMs != 0 {
		began := time.UnixMilli(status.BackupMs).UTC()
		r.Backup = &backupReport{Began: began, AgeSeconds: int64(max(0, r.findings.Now.Sub(began)/time.Second))}
	}
	r.addMembers(status.Members)
	r.addSlots(status.Slots)
	r.Placement = status.Placement
	if r.Hosts == nil {
		r.addHosts(status)
	}
	r.addEdge(status.Edge)
	r.addVitals(status)
	status.Report(&r.findings)
	for i := range status.Cells {
		if cell := &status.Cells[i]; cell.State != catalog.CellRemoved {
			r.Cells = append(r.Cells, cellReport{ID: cell.ID, State: cell.State.String(), Partitions: cell.Partitions,
				Used: cell.Use.Percent, MostUsed: cell.Use.What})
		}
	}
	return nil
}

func (r *report) addHosts(status *metadata.Status) {
	for _, m := range status.Members {
		r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Metadata, ID: m.ID, Address: m.Address, RPC: m.Address})
	}
	for i := range status.Cells {
		for _, m := range status.Cells[i].Managers {
			r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Manager, ID: m.ID, Address: m.Address, RPC: m.Address})
		}
	}
	for _, b := range status.Backends {
		if r.runsAll(b.Host.ID, localcluster.Backend, b.Host.Address) {
			continue
		}
		r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Backend, ID: b.Host.ID, Address: b.Host.Address,
			RPC: b.Host.Address, PID: b.PID})
	}
}

// runsAll reports whether a host is in the report already. If it has another role there, it runs all of them in one
// process. Of a metadata host that does not answer, the report may have only the address.
func (r *report) runsAll(id, role, address string) bool {
	at := slices.IndexFunc(r.Hosts, func(h hostReport) bool { return h.ID == id || h.ID == "" && h.RPC == address })
	if at >= 0 && r.Hosts[at].Role != role {
		r.Hosts[at].ID, r.Hosts[at].Role = id, everyRole
	}
	return at >= 0
}

// addEdge adds the frontends and balancers that are known by their heartbeats only. Their control addresses may be out
// of reach, so they are not asked.
func (r *report) addEdge(hosts metadata.EdgeViews) {
	r.owners = map[string]string{}
	for _, f := range hosts {
		if f.Role == metadata.RoleFrontend && f.Address != "" {
			r.owners[f.Address] = f.ID
		}
		if r.runsAll(f.ID, f.Role, f.Control) {
			continue
		}
		silent := time.Duration(f.AgeMs) * time.Millisecond
		r.Hosts = append(r.Hosts, hostReport{
			Role: f.Role, ID: f.ID, Address: f.Address, PID: f.PID, Healthy: silent < server.DeadAfter || f.Draining,
			Detail: describeEdge(&f, silent),
		})
	}
}

// describeEdge says what a frontend or a balancer has told of itself.
func describeEdge(f *metadata.EdgeView, silent time.Duration) string {
	var parts []string
	if f.Zone != "" {
		parts = append(parts, "in "+f.Zone)
	}
	if f.Draining {
		parts = append(parts, "out of service (chasqui host undrain "+f.ID+" takes it back)")
	}
	if len(f.Holds) > 0 {
		parts = append(parts, "holds "+strings.Join(f.Holds, " and "))
	}
	return strings.Join(append(parts, fmt.Sprintf("%d connections", f.Connections),
		fmt.Sprintf("its last heartbeat came %v ago", silent)), "; ")
}

// addVitals adds what the hosts have told the metadata hosts. The web console shows the same.
func (r *report) addVitals(status *metadata.Status) {
	vitals, zones := map[string]hoststatus.Vitals{}, map[string]string{}
	note := func(id, zone string, v hoststatus.Vitals) {
		if v.JournalBytes > 0 || vitals[id].JournalBytes == 0 { // the frontend of a host with all roles reports no disk
			vitals[id] = v
		}
		zones[id] = cmp.Or(zone, zones[id])
	}
	members := status.Members
	for i := range status.Cells {
		members = append(members[:len(members):len(members)], status.Cells[i].Members...)
	}
	for i := range members {
		note(members[i].ID, "", members[i].Vitals)
	}
	for i := range status.Backends {
		if b := &status.Backends[i]; b.Standing == metadata.StandingAccepted {
			note(b.Host.ID, b.Host.Zone, b.Vitals)
		}
	}
	for i := range status.Edge {
		note(status.Edge[i].ID, status.Edge[i].Zone, status.Edge[i].Vitals)
	}
	for i := range r.Hosts {
		h := &r.Hosts[i]
		v := vitals[h.ID]
		h.Zone = cmp.Or(zones[h.ID], h.Zone)
		h.Version, h.JournalBytes, h.LastSyncMs = v.Version, v.JournalBytes, float64(v.LastSync.Microseconds())/1000
		if v.JournalBytes > 0 {
			h.FreeBytes = &v.FreeBytes // also if it is 0
		}
		h.MemoryBytes, h.MemoryMax = v.MemoryBytes, v.MemoryMax
	}
}

func (r *report) addMembers(members []metadata.MemberStatus) {
	for _, m := range members {
		r.Metadata = append(r.Metadata, metadataReport{
			ID: cmp.Or(m.ID, r.hostCalled(m.Address)), Address: m.Address, Answers: m.Reachable, Reason: m.Error, Error: m.Error,
			Role: m.Group.Role, Leader: m.Group.Leader, Term: m.Group.Term,
			LastIndex: m.Group.LastIndex, CommitIndex: m.Group.CommitIndex, AppliedIndex: m.Group.AppliedIndex,
		})
	}
}

func (r *report) addSlots(slots []metadata.SlotStatus) {
	for _, s := range slots {
		line := slotReport{Slot: s.Slot, Leader: s.Leader, Term: s.Term, Partitions: s.Partitions, Moving: s.Changing}
		for _, replica := range s.Replicas {
			line.Replicas = append(line.Replicas, replicaReport{ID: replica.HostID, Heard: replica.Heard,
				Role: replica.Group.Role, Lag: replica.Lag})
		}
		r.Slots = append(r.Slots, line)
	}
}

// askHosts asks every host for its own judgement, all at the same time.
func (c *statusCommand) askHosts(host node.Host, client *rpc.Client, r *report) {
	problems := make([][]health.Problem, len(r.Hosts))
	host.Tasks.Each("ask-host", len(r.Hosts), func(i int) {
		line := &r.Hosts[i]
		if line.RPC == "" {
			return // known by its heartbeats
		}
		ctx, cancel := context.WithTimeout(host.Tasks.Context(), c.Timeout)
		defer cancel()
		problems[i] = line.take(hoststatus.Ask(ctx, client, line.RPC))
	})
	for i, line := range r.Hosts {
		r.findings.Add(line.ID, problems[i])
	}
}

// take notes a host's answer and returns its problems. A host that answers under another name is not the one that was
// meant.
func (h *hostReport) take(status hoststatus.Status, err error) []health.Problem {
	problem := func(code health.Code) []health.Problem {
		return []health.Problem{{Code: code, Subject: cmp.Or(h.ID, h.RPC), Text: h.Detail, Age: health.UnknownAge}}
	}
	switch {
	case err != nil:
		h.Reason = rpc.Reason(err)
		h.Detail = "no answer: " + h.Reason
		return problem(health.HostDown)
	case h.ID != "" && status.ID != h.ID:
		h.Detail = fmt.Sprintf("another host answers: %s %q", status.Role, status.ID)
		return problem(health.HostDown)
	}
	h.Answers = true
	h.ID, h.PID, h.Healthy, h.Detail = status.ID, status.PID, status.Healthy, status.Detail
	h.Admin = cmp.Or(status.Admin, h.Admin)
	if !h.Healthy {
		return append(problem(health.NotReady), status.Problems...)
	}
	return status.Problems
}

func (r *report) print(w io.Writer, form string) error {
	if form == "json" {
		return cli.WriteJSON(w, r, "  ")
	}
	tables := r.tablesFor(w)
	if columns, _, ok := cli.TerminalSize(w); ok { // the problems say all that is cut off
		lines := strings.Split(tables, "\n")
		for i := range lines {
			lines[i] = cli.Cut(lines[i], columns)
		}
		tables = strings.Join(lines, "\n")
	}
	text := tables + r.outdated() + r.problems() + "\n" + r.verdict()
	_, err := io.WriteString(w, coloured(cli.Painter(w), text))
	return err
}

// verdict says in a few lines how the cluster is.
func (r *report) verdict() string {
	queues, level := "queues unknown", "level unknown"
	if r.Level > 0 {
		queues, level = fmt.Sprintf("%d queues", r.Queues), fmt.Sprintf("level %d", r.Level)
	}
	text := fmt.Sprintf("%s\n%s; %s; %s; the cluster is %s\n", r.Verdict, queues, r.versions(), level,
		healthy(r.Healthy))
	if r.LevelNote != "" {
		text += r.LevelNote + "\n"
	}
	if r.Backup != nil {
		age := time.Duration(r.Backup.AgeSeconds) * time.Second
		if age >= time.Hour {
			age = age.Truncate(time.Minute)
		}
		text += "the last good backup began " + cli.ShortDuration(age) + " ago\n"
	}
	return text
}

// tablesFor returns the tables, narrower ones if the terminal is too narrow for all.
func (r *report) tablesFor(w io.Writer) string {
	columns, _, ok := cli.TerminalSize(w)
	for _, size := range []tableSize{fullTables, narrowTables} {
		tables := r.tables(size)
		if !ok || !slices.ContainsFunc(strings.Split(tables, "\n"), func(line string) bool {
			return utf8.RuneCountInString(line) > columns
		}) {
			return tables
		}
	}
	return r.tables(leastTables)
}

// tableSize says which columns the table of hosts has.
type tableSize int

const (
	fullTables   tableSize = iota
	narrowTables           // without addresses and numbers of processes
	leastTables            // also without the disks
)

// tables returns what is known of hosts and slots.
func (r *report) tables(size tableSize) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	where, disk := "ADDRESS\tADMIN\tPID\t", "DISK FREE\tLAST SYNC\t"
	if size > fullTables {
		where = ""
	}
	if size > narrowTables {
		disk = ""
	}
	fmt.Fprintf(table, "ROLE\tID\t%sHEALTH\t%sDETAIL\n", where, disk)
	for _, h := range r.Hosts {
		if disk != "" {
			disk = "-\t-\t"
			if h.FreeBytes != nil {
				disk = fmt.Sprintf("%.1f GiB\t%.1f ms\t", float64(*h.FreeBytes)/(1<<30), h.LastSyncMs)
			}
		}
		if where != "" {
			where = fmt.Sprintf("%s\t%s\t%s\t", h.Address, cmp.Or(h.Admin, "-"), showPID(h.PID))
		}
		fmt.Fprintf(table, "%s\t%s\t%s%s\t%s%s\n", h.Role, h.ID, where, healthy(h.Healthy), disk, h.Detail)
	}
	if len(r.Metadata) > 0 {
		fmt.Fprintln(table, "\nMETADATA\tROLE\tTERM\tLAST\tCOMMIT\tAPPLIED")
		for _, m := range r.Metadata {
			if !m.Answers {
				fmt.Fprintf(table, "%s\tno answer: %s\n", cmp.Or(m.ID, m.Address), m.Reason)
				continue
			}
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\n", m.ID, m.Role, m.Term, m.LastIndex, m.CommitIndex, m.AppliedIndex)
		}
	}
	if len(r.Slots) > 0 {
		fmt.Fprintln(table, "\nSLOT\tLEADER\tTERM\tPARTITIONS\tFOLLOWERS (LAG IN ENTRIES)")
		for _, s := range r.Slots {
			fmt.Fprintf(table, "%d\t%s\t%d\t%d\t%s\n", s.Slot, orNone(s.Leader), s.Term, s.Partitions, s.followers())
		}
	}
	if len(r.Cells) > 0 {
		fmt.Fprintln(table, "\nCELL\tSTATE\tPARTITIONS\tUSED\tMOST USED")
		for _, cell := range r.Cells {
			fmt.Fprintf(table, "%s\t%s\t%d\t%d%%\t%s\n", cell.ID, cell.State, cell.Partitions, cell.Used, cell.MostUsed)
		}
	}
	if zones := r.zones(); len(zones) > 1 {
		fmt.Fprintln(table, "\nZONE\tHOSTS")
		for _, zone := range slices.Sorted(maps.Keys(zones)) {
			fmt.Fprintf(table, "%s\t%s\n", zone, strings.Join(zones[zone], ", "))
		}
	}
	_ = table.Flush() // a Builder takes everything
	if len(r.Placement) > 0 {
		fmt.Fprintf(&text, "\nPLACEMENT\n%s\n", strings.Join(r.Placement, "\n"))
	}
	text.WriteString(r.attention())
	return text.String()
}

// showPID returns the number of a process as tables have it. A missing one is not shown as 0, because "kill 0" ends the
// shell in which it is typed.
func showPID(pid int) string {
	if pid == 0 {
		return "-"
	}
	return strconv.Itoa(pid)
}

// zones returns the hosts of each data center, as far as that is known.
func (r *report) zones() map[string][]string {
	zones := map[string][]string{}
	for _, h := range r.Hosts {
		if h.Zone != "" {
			zones[h.Zone] = append(zones[h.Zone], h.ID)
		}
	}
	return zones
}

// versions says which programs the hosts run, and which host runs which if they differ.
func (r *report) versions() string {
	hosts := map[string][]string{}
	for _, h := range r.Hosts {
		if h.Version != "" {
			hosts[h.Version] = append(hosts[h.Version], h.ID)
		}
	}
	var texts []string
	for _, version := range slices.Sorted(maps.Keys(hosts)) {
		text := "version " + version
		if len(hosts) > 1 {
			text += " on " + strings.Join(hosts[version], ", ")
		}
		texts = append(texts, text)
	}
	return cmp.Or(strings.Join(texts, "; "), "version unknown")
}

func (s *slotReport) followers() string {
	var texts []string
	for _, replica := range s.Replicas {
		switch {
		case replica.Role == "leader" && replica.ID == s.Leader:
		case !replica.Heard:
			texts = append(texts, replica.ID+" (silent)")
		case replica.Role == replicas.RoleRejoining:
			texts = append(texts, replica.ID+" (rejoining)")
		default:
			texts = append(texts, fmt.Sprintf("%s (%d)", replica.ID, replica.Lag))
		}
	}
	return strings.Join(texts, ", ")
}

func healthy(yes bool) string {
	if yes {
		return "healthy"
	}
	return "UNHEALTHY"
}

func orNone(text string) string {
	if text == "" {
		return "none"
	}
	return text
}
