package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/server"
	"chasqui/node/hoststatus"
	"chasqui/node/localcluster"
)

// Report is the output of the command. Its JSON form is a released interface.
type Report struct {
	// Healthy is true if there are no problems but notices and lost messages.
	Healthy bool `json:"healthy"`
	// Verdict is the headline of the diagnosis.
	Verdict  string              `json:"verdict"`
	Problems []diagnosis.Finding `json:"problems"`
	Hosts    []hostReport        `json:"hosts"`
	// Metadata and Slots are missing if no metadata host answers.
	Metadata []metadataReport `json:"metadata,omitempty"`
	Slots    []slotReport     `json:"slots,omitempty"`
	Queues   int              `json:"queues"`
	// Level is the cluster's feature level, or 0 if no metadata host answers. LevelNote says when the level will rise, or
	// what blocks the rise.
	Level     int    `json:"level"`
	LevelNote string `json:"level_note,omitempty"`
	// Survives says which further loss the cluster would survive. It is nil if no metadata host answers.
	Survives *metadata.Survival `json:"survives,omitempty"`
	// Backup is nil if no backup is known to be restorable. Its age does not affect Healthy.
	Backup *Backup `json:"backup,omitempty"`
	// BackupDestinations has what machines have last found in the destinations of dated backups.
	BackupDestinations []BackupDestination `json:"backup_destinations,omitempty"`
	// Placement says what moves between hosts, and what stands in the way.
	Placement []string `json:"placement,omitempty"`
	// Cells is empty unless the cluster has several cells.
	Cells []cellReport `json:"cells,omitempty"`
	// Attention lists the queues with concerns. They do not affect Healthy.
	Attention []attentionReport `json:"attention,omitempty"`
	// AttentionNote says why the queues were not checked.
	AttentionNote string `json:"attention_note,omitempty"`
	// Outdated names stored settings that would be refused today. They still work, and make no host unhealthy.
	// OutdatedNote says why the list may be incomplete.
	Outdated     []outdatedReport `json:"outdated,omitempty"`
	OutdatedNote string           `json:"outdated_note,omitempty"`

	// Served says how many requests of clients were carried out in the last seconds, and how many were not: of sends, and
	// of receives.
	Served metadata.Served `json:"served"`

	now       time.Time
	status    *metadata.Status // nil if no metadata host answers
	diagnosis *diagnosis.Diagnosis
	concerns  []diagnosis.Concern
	// queuesChecked is false if the queues were not queried, or the query failed.
	queuesChecked bool
	// frontendIDs maps the client addresses of frontends to host IDs. For a host with all roles, Hosts has only the RPC
	// address.
	frontendIDs map[string]string
}

func newReport(now time.Time, hosts []hostReport) *Report {
	r := &Report{Hosts: hosts, now: now}
	r.diagnosis = diagnosis.New(now, r.hostID)
	return r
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

	// level is the newest level of the host's program, or 0 if it is unknown.
	bootID string
	// stopped is true for a silent host that was drained first. That is no problem, but nothing is known of its health.
	stopped bool
}

type metadataReport struct {
	ID      string `json:"id"` // "" if the host does not answer and is not on this machine
	Address string `json:"address"`
	// Answers and Reason have the same meaning as in hostReport.
	Answers      bool   `json:"answers"`
	Reason       string `json:"reason,omitempty"`
	Role         string `json:"role"`
	Leader       string `json:"leader"`
	Term         uint64 `json:"term"`
	LastIndex    uint64 `json:"last_index"`
	CommitIndex  uint64 `json:"commit_index"`
	AppliedIndex uint64 `json:"applied_index"`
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

func (r *Report) addHosts(status *metadata.Status) {
	for _, m := range status.Members {
		r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Metadata, ID: m.ID, Address: m.Address, RPC: m.Address})
	}
	for i := range status.Cells {
		for _, m := range status.Cells[i].Managers {
			r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Manager, ID: m.ID, Address: m.Address, RPC: m.Address})
		}
	}
	for _, b := range status.Backends {
		if r.mergeRole(b.Host.ID, localcluster.Backend, b.Host.Address) {
			continue
		}
		r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Backend, ID: b.Host.ID, Address: b.Host.Address,
			RPC: b.Host.Address, PID: b.PID})
	}
}

// mergeRole reports whether the report already lists the host. If the host is listed with another role, mergeRole marks
// it as running all roles in one process. A metadata host that does not answer may be listed by its address only.
func (r *Report) mergeRole(id, role, address string) bool {
	at := slices.IndexFunc(r.Hosts, func(h hostReport) bool { return h.ID == id || h.ID == "" && h.RPC == address })
	if at >= 0 && r.Hosts[at].Role != role {
		r.Hosts[at].ID, r.Hosts[at].Role = id, localcluster.AllRoles
	}
	return at >= 0
}

// addEdge adds the frontends and balancers that are known by their heartbeats only. Their control addresses may be out
// of reach, so they are not asked.
func (r *Report) addEdge(hosts metadata.EdgeViews) {
	r.frontendIDs = map[string]string{}
	for _, f := range hosts {
		if f.Role == metadata.RoleFrontend && f.Address != "" {
			r.frontendIDs[f.Address] = f.ID
		}
		if r.mergeRole(f.ID, f.Role, f.Control) {
			continue
		}
		silent := time.Duration(f.AgeMs) * time.Millisecond
		r.Hosts = append(r.Hosts, hostReport{
			Role: f.Role, ID: f.ID, Address: f.Address, PID: f.PID, Healthy: silent < server.DeadAfter || f.Draining,
			Detail: describeEdge(&f, silent), stopped: silent >= server.DeadAfter && f.Draining,
		})
	}
}

// describeEdge summarizes the last heartbeat of a frontend or a balancer.
func describeEdge(f *metadata.EdgeView, silent time.Duration) string {
	var parts []string
	if f.Zone != "" {
		parts = append(parts, "in "+f.Zone)
	}
	if f.Draining {
		parts = append(parts, "out of service (chasqui host undrain "+f.ID+" returns it to service)")
	}
	if len(f.HeldVIPs) > 0 {
		parts = append(parts, "holds "+strings.Join(f.HeldVIPs, " and "))
	}
	return strings.Join(append(parts, cli.Count(f.Connections, "connection"),
		fmt.Sprintf("last heartbeat %v ago", silent)), "; ")
}

// addVitals adds the vitals from the heartbeats of the hosts.
func (r *Report) addVitals(status *metadata.Status) {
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
		if b := &status.Backends[i]; b.Registration == metadata.RegistrationAccepted {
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
		h.bootID = v.BootID
	}
}

func (r *Report) addMembers(members []metadata.MemberStatus) {
	for _, m := range members {
		r.Metadata = append(r.Metadata, metadataReport{
			ID: cmp.Or(m.ID, r.hostID(m.Address)), Address: m.Address, Answers: m.Reachable, Reason: m.Error,
			Role: m.Group.Role, Leader: m.Group.Leader, Term: m.Group.Term,
			LastIndex: m.Group.LastIndex, CommitIndex: m.Group.CommitIndex, AppliedIndex: m.Group.AppliedIndex,
		})
	}
}

func (r *Report) addSlots(slots []metadata.SlotStatus) {
	for _, s := range slots {
		line := slotReport{Slot: s.Slot, Leader: s.Leader, Term: s.Term, Partitions: s.Partitions, Moving: s.Changing}
		for _, replica := range s.Replicas {
			line.Replicas = append(line.Replicas, replicaReport{ID: replica.HostID, Heard: replica.Reported,
				Role: replica.Group.Role, Lag: replica.Lag})
		}
		r.Slots = append(r.Slots, line)
	}
}
