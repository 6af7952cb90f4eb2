package scenario

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// Scenario is everything that decides a run, together with the program's binary. It is a value: written as JSON and
// read back it gives the same run.
type Scenario struct {
	// Name says what it is about, for people.
	Name string `json:"name,omitempty"`
	// Seed feeds every random stream of the run.
	Seed     uint64        `json:"seed"`
	Topology Topology      `json:"topology"`
	Network  Network       `json:"network"`
	Workload workload.Plan `json:"workload"`
	// Distances replace Network.Near and Network.Far between some hosts. The last that names a pair counts.
	Distances []Distance `json:"distances,omitempty"`
	// FaultyPhase is when the faults end: everything is lifted then, but for what stays.
	FaultyPhase time.Duration `json:"faulty_phase"`
	// Recovery bounds the time after FaultyPhase within which all acknowledged messages must have drained.
	Recovery time.Duration `json:"recovery"`
	Faults   []Fault       `json:"faults,omitempty"`
	// Messages are sent in addition to those of the workload's producers.
	Messages []Message `json:"messages,omitempty"`
	// Live says that scheduling a fault draws no random number. Then it makes no difference whether a fault was in the
	// scenario from the start, or was added during the run. All scenarios in the text format are live.
	Live bool `json:"live,omitempty"`
	// NoSelfChecks saves the CPU time of package selfcheck, for a run that a person watches in real time.
	NoSelfChecks bool `json:"no_self_checks,omitempty"`
	// BeyondModel says that the faults include some that the product does not promise to survive: violations are shown
	// but not failures.
	BeyondModel bool `json:"beyond_model,omitempty"`
	// Yields lets raft's main loops give way to other goroutines, mostly for a moment and seldom for up to a second and a
	// half: what a scheduler may do at any time, and that of wasm never does by itself.
	Yields bool `json:"yields,omitempty"`
	// Versions says which other version of the program takes part: VersionPrevious, VersionNext, or the name of a
	// Release. Hosts change to it, and back, by faults of the kind Exchange.
	Versions string `json:"versions,omitempty"`
	// Failpoints are GO_FAILPOINTS of hosts' programs, by host, during the faulty phase: what happens at marked places of
	// the product's code. The binary must be built with them.
	Failpoints map[string]string `json:"failpoints,omitempty"`
	// BackupEvery is the time between two backups that an operator makes while there are faults; 0 is none. The last one
	// is restored in the end.
	BackupEvery time.Duration `json:"backup_every,omitempty"`
	// BackupSchedule, if not nil, lets the machines make backups by themselves.
	BackupSchedule *BackupSchedule `json:"backup_schedule,omitempty"`
	// Incidents are what happens to the backups, their restoration, the keyring and ports, such as IncidentDamage.
	Incidents []string `json:"incidents,omitempty"`
	// Sleeps is how often all hosts sleep at the end of the run, each time for minutes or months. Unless it is 0, one
	// more sleep follows that outlasts all deadlines.
	Sleeps int `json:"sleeps,omitempty"`
	// Losses say what is lost permanently when all else is over, such as LossHosts, one after the other.
	Losses []string `json:"losses,omitempty"`
	// Mistakes has operators interrupt and repeat the commands that change something.
	Mistakes bool `json:"mistakes,omitempty"`
	// AdminTask names some commands that an operator types, such as TaskUser; empty is none.
	AdminTask string `json:"admin_task,omitempty"`
	// Views has an operator peek at queues, trace messages, and read metrics of queues and the web console.
	Views bool `json:"views,omitempty"`
	// Restarts is RoleBackend or RoleMetadata if an operator stops such hosts in the end, as far as they may stop.
	Restarts string `json:"restarts,omitempty"`
	// SmallLimits lets the metadata hosts keep only a few audit records and heartbeats. Slots soon discard the
	// copies that migrations leave.
	SmallLimits bool `json:"small_limits,omitempty"`
	// Haste has an operator let two damaged hosts rejoin on empty folders, and only then repair one of them.
	Haste bool `json:"haste,omitempty"`
	// ExportAt is when an operator copies the data folders, and exports their messages; 0 is never.
	ExportAt time.Duration `json:"export_at,omitempty"`
	// Liveness, if not nil, is an ending with faults that do not heal.
	Liveness *Liveness `json:"liveness,omitempty"`
	// CutPusher is a fault between a frontend and the application during this ending: Cut, SmallOnly or none.
	CutPusher FaultKind `json:"cut_pusher,omitempty"`
	// Relapse, if not nil, is an ending in which the same host has the same fault twice.
	Relapse *Relapse `json:"relapse,omitempty"`
	// Shortage, if not nil, is an ending with backlogs that do not fit into memory.
	Shortage *Shortage `json:"shortage,omitempty"`
	// Workloads names further workloads, which need no settings. "sim explain" lists them among the features.
	Workloads []string `json:"workloads,omitempty"`
}

// The other versions of the program that a run can have.
const (
	// VersionPrevious is the last one that was released.
	VersionPrevious = "previous"
	// VersionNext is this one with a level more, and with a result that changes with the level.
	VersionNext = "next"
)

// Network is how the network behaves all along.
type Network struct {
	Near   time.Duration `json:"near"`
	Far    time.Duration `json:"far"`
	Jitter time.Duration `json:"jitter"`
	// ShortReads and ShortWrites are chances of 1000.
	ShortReads  int `json:"short_reads,omitempty"`
	ShortWrites int `json:"short_writes,omitempty"`
}

// Bounds of a scenario: PhaseMax limits each of its phases.
const (
	PhaseMax  = time.Hour
	faultsMax = 10_000
)

// Validate returns what is wrong with a scenario that was written by hand.
func (s *Scenario) Validate() error {
	if err := s.validateFields(); err != nil {
		return err
	}
	groups := s.raftGroups()
	for i, f := range s.Faults {
		if err := f.validateLeaders(groups); err != nil {
			return fmt.Errorf("scenario: fault %d: %w", i, err)
		}
	}
	for i, m := range s.Messages {
		if err := m.validate(&s.Workload); err != nil {
			return fmt.Errorf("scenario: message %d: %w", i, err)
		}
	}
	return nil
}

func (f *Fault) validateLeaders(groups []string) error {
	for _, name := range slices.Concat(f.On, f.And) {
		if group, ok := strings.CutPrefix(name, LeaderPrefix); ok && !slices.Contains(groups, group) {
			return fmt.Errorf("this cluster never has a %s; it has leaders of: %s", name, strings.Join(groups, ", "))
		}
	}
	return nil
}

// raftGroups returns the names of all groups that can have a leader during the run.
func (s *Scenario) raftGroups() []string {
	groups := []string{witness.CatalogGroup}
	for shard := range s.Topology.Shards {
		groups = append(groups, witness.ShardGroup(shard+1))
	}
	for cell := 1; cell < s.Topology.Cells; cell++ { // the catalog manages the first cell
		groups = append(groups, CellName(cell))
	}
	for slot := range min(s.SlotCount(), math.MaxUint16) {
		groups = append(groups, witness.SlotGroup(slot))
	}
	return groups
}

// validateFields is Validate for a scenario that was just read. An Organisation may still add cells and shards to it.
func (s *Scenario) validateFields() error {
	for _, field := range []struct {
		name            string
		value, min, max int
	}{
		{"topology.balancers", s.Topology.Balancers, 1, 4}, {"topology.frontends", s.Topology.Frontends, 1, 16},
		{"topology.metadata", s.Topology.Metadata, 1, 7}, {"topology.backends", s.Topology.Backends, 1, 16},
		{"topology.spares", s.Topology.Spares, 0, 8}, {"topology.replacements", s.Topology.Replacements, 0, 8},
		{"topology.spare_metadata", s.Topology.SpareMetadata, 0, 4}, {"topology.vips", s.Topology.VIPs, 0, 4},
		{"topology.applications", s.Topology.Applications, s.applications(), 1},
		{"topology.clients", s.Topology.Clients, 1, 16}, {"topology.consoles", s.Topology.Consoles, s.consoles(), 16},
		{"topology.zones", s.Topology.Zones, 1, 8}, {"topology.slots", s.Topology.Slots, 1, 64},
		{"topology.cells", s.Topology.Cells, 0, 4}, {"topology.snapshot_entries", s.Topology.SnapshotEntries, 0, 1 << 20},
		{"topology.open_messages", s.Topology.OpenMessages, 0, 1 << 20},
		{"topology.run_messages", s.Topology.RunMessages, 0, 512}, {"topology.max_memory", s.Topology.MaxMemory, 0, 64},
		{"topology.busy_receives", s.Topology.BusyReceives, 0, 1 << 20},
		{"topology.spill_divisor", s.Topology.SpillDivisor, 0, 1 << 20},
		{"topology.trailing_bytes", int(s.Topology.TrailingBytes), 0, 1 << 30},
		{"topology.cooldown_seconds", s.Topology.CooldownSeconds, 0, 60}, {"sleeps", s.Sleeps, 0, 20},
	} {
		if field.value < field.min || field.value > field.max {
			return fmt.Errorf("scenario: %s is %d: must be from %d to %d", field.name, field.value, field.min, field.max)
		}
	}
	if s.Topology.Balancers > 2 && s.Topology.VIPs == 0 {
		return fmt.Errorf("scenario: topology.balancers is %d: only two can share one virtual IP; topology.vips "+
			"gives them more", s.Topology.Balancers)
	}
	if len(s.Workload.Administrators) > 0 && s.Topology.CooldownSeconds > 0 {
		return fmt.Errorf("scenario: topology.cooldown_seconds is %d: with administrators it must be 0, or somebody might "+
			"use the name of a queue that is to be restored",
			s.Topology.CooldownSeconds)
	}
	if s.Workload.Network.NeedsKey() && !s.Topology.Protected {
		return errors.New("scenario: a node of the network has a key, and that needs topology.protected")
	}
	if slices.Contains(s.Kinds(), Growth) && !s.canGrow() {
		return errors.New("scenario: the fault growth needs one machine, and a topology.spare_metadata of 2")
	}
	if err := errors.Join(s.validateFeatures(), s.validateDestinationFaults()); err != nil {
		return err
	}
	if s.FaultyPhase <= 0 || s.FaultyPhase > PhaseMax || s.Recovery <= 0 || s.Recovery > PhaseMax {
		return fmt.Errorf("scenario: phases of %v and %v: each must be at most %v", s.FaultyPhase, s.Recovery, PhaseMax)
	}
	if len(s.Faults) > faultsMax {
		return fmt.Errorf("scenario: %d faults: the limit is %d", len(s.Faults), faultsMax)
	}
	if _, released := ReleaseOf(s.Versions); !released && s.Versions != "" && s.Versions != VersionNext {
		return fmt.Errorf("scenario: versions is %q: must be %s, %s or a released version",
			s.Versions, VersionPrevious, VersionNext)
	}
	names := s.Topology.names()
	if err := s.validatePlaces(names); err != nil {
		return fmt.Errorf("scenario: %w", err)
	}
	for name := range s.Failpoints {
		if !names[name] {
			return fmt.Errorf("scenario: failpoints: unknown host %q", name)
		}
	}
	for i, f := range s.Faults {
		if err := f.validate(names); err != nil {
			return fmt.Errorf("scenario: fault %d: %w", i, err)
		}
	}
	return nil
}

// Offers returns the features that the cluster has for clients.
func (s *Scenario) Offers() workload.Offers {
	return workload.Offers{Logs: s.Topology.Shards == 0, Keys: s.Topology.Protected}
}

// MovesHosts reports whether an operator adds, drains or removes backend hosts or cells, adds slots, or replaces
// metadata hosts.
func (s *Scenario) MovesHosts() bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Kind.is(movesHosts) })
}

// SlotCount returns the number of slots of all cells in the end.
func (s *Scenario) SlotCount() int {
	added := 0
	for i := range s.Faults {
		if s.Faults[i].Kind == SlotsAdded {
			added = max(added, int(s.Faults[i].Arg))
		}
	}
	return s.Topology.SlotCount() + added*max(1, s.Topology.Cells)
}

// consoles returns how many consoles the scenario needs.
func (s *Scenario) consoles() int {
	consoles := len(s.Workload.Administrators)
	if s.Topology.Secured {
		consoles++ // the thief's
	}
	if s.MovesHosts() {
		consoles++ // that of their operator
	}
	if s.Workload.Network.NeedsMover() {
		consoles++ // that of who moves a queue
	}
	if s.BackupEvery > 0 {
		consoles++ // that of who makes backups
	}
	if s.Topology.HasAdministrator() {
		consoles++ // the last one, which must not be the thief's
	}
	return consoles
}

// applications returns how many applications the scenario needs.
func (s *Scenario) applications() int {
	if s.Workload.NeedsApplication() {
		return 1
	}
	return 0
}

// Kinds returns the kinds of faults that the scenario has.
func (s *Scenario) Kinds() []FaultKind {
	var kinds []FaultKind
	for _, f := range slices.Concat(s.Faults, s.Liveness.Faults()) {
		kinds = append(kinds, f.Kind)
	}
	if len(s.Failpoints) > 0 {
		kinds = append(kinds, Failpoint)
	}
	return kinds
}

// Read reads one written by Write. Unknown fields are errors.
func Read(r io.Reader) (*Scenario, error) {
	var text strings.Builder
	d := json.NewDecoder(io.TeeReader(r, &text))
	d.DisallowUnknownFields()
	var s Scenario
	if err := d.Decode(&s); err != nil {
		return nil, fmt.Errorf("read scenario: line %d: %w", lineOf(text.String(), err), err)
	}
	if d.More() {
		return nil, errors.New("read scenario: unexpected data after the JSON value")
	}
	return &s, s.validateFields()
}

// lineOf returns the line of a JSON text that an error of its decoder is about.
func lineOf(text string, err error) int {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		text = text[:min(len(text), int(syntax.Offset))]
	} else if value, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		text = text[:min(len(text), int(value.Offset))]
	} else if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		text, _, _ = strings.Cut(text, name)
	}
	return 1 + strings.Count(text, "\n")
}

// Write writes the scenario as JSON.
func (s *Scenario) Write(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(s)
}

// HistoryOptions is what the rules for histories must know of a scenario's run: how far clocks were from true time, and
// whether everything had drained in the end.
func (s *Scenario) HistoryOptions(clockBound time.Duration, drained bool) linearizability.Options {
	options := linearizability.Options{
		ClockBound: clockBound,
		Drained:    drained,
		// chasqui promises more than SQS does.
		StrictStandard: true,
		StrictMetadata: true,
		Queues:         s.Workload.Described(),
	}
	options.Migrates = s.Topology.Migrates()
	for name, q := range options.Queues {
		// Queues get more partitions when these migrate. And if little of a backlog is open, a message of a free group may be
		// far behind others.
		if search := s.Topology.SpillsEarly() && strings.HasSuffix(name, ".fifo"); options.Migrates || search {
			q.Partitions = max(2, q.Partitions)
			options.Queues[name] = q
		}
	}
	if len(s.Faults) > 0 {
		options.Disturbed = []linearizability.Span{{To: int64(s.FaultyPhase + disturbedAfter)}}
	}
	return options
}

// disturbedAfter is how long after the faults a long poll may still miss a message: a request that was held back by a
// cut may arrive that late.
const disturbedAfter = 10 * time.Second

// wildClockBound is how far one clock of a group may bring the service from true time, however wrong it is: twice the
// tolerance of package replication, and what time loses while it runs slower.
const wildClockBound = 3 * time.Second

// ClockBound is how far from true time the service's clocks can be.
func (s *Scenario) ClockBound() time.Duration {
	var bound time.Duration
	for _, f := range s.Faults {
		switch f.Kind {
		case WallJump:
			bound += min((time.Duration(f.Arg) * time.Millisecond).Abs(), wildClockBound)
		case ClockDrift:
			bound += max(time.Duration(f.Arg), -time.Duration(f.Arg)) * f.For / 1_000_000
		}
	}
	return bound
}

// FrontendClockLeaps reports whether the clock of a frontend may be wrong by more than a minute.
func (s *Scenario) FrontendClockLeaps() bool {
	return s.clockLeaps(func(name string) bool { return s.Topology.Together || strings.HasPrefix(name, RoleFrontend) })
}

// ClockLeapsOn reports whether the clock of one machine may be wrong by more than a minute.
func (s *Scenario) ClockLeapsOn(machine string) bool {
	return s.clockLeaps(func(name string) bool { return name == machine })
}

func (s *Scenario) clockLeaps(on func(name string) bool) bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool {
		return f.Kind == WallJump && max(f.Arg, -f.Arg) > time.Minute.Milliseconds() && slices.ContainsFunc(f.On, on)
	})
}
