package scenario

import (
	"fmt"
	"slices"

	"chasqui/sim/workload"
)

// Shortage is an ending in which two backlogs outgrow Topology.MaxMemory, beside small queues.
type Shortage struct {
	// Stored is the shape of a backlog whose bodies must wait on the disk. It gets Times the limit, in so many Messages.
	Stored   string `json:"stored"`
	Times    int    `json:"times"`
	Messages int    `json:"messages"`
	// Resident is the shape of a backlog that must stay in memory. It grows until its sends are refused.
	Resident string `json:"resident"`
	// Crashes is how often a backend host loses power meanwhile.
	Crashes int `json:"crashes,omitempty"`
	// Cap, unless it is empty, has an operator cap the bytes of a queue or an account first.
	Cap string `json:"cap,omitempty"`
}

// The values of Shortage.Cap.
const CapQueue, CapAccount = "queue", "account"

// The shapes of Shortage.Stored.
const (
	ShapePlain       = "plain"
	ShapeInFlight    = "in-flight"    // a consumer receives all messages, and deletes none
	ShapeFIFO        = "fifo"         // four message groups
	ShapeLockedGroup = "locked-group" // free groups wait behind the backlog of a locked group
	ShapeNoisyTenant = "noisy-tenant" // a quiet tenant sends after the backlog of another tenant
	ShapeDelayed     = "delayed"
	ShapeRetries     = "retries"      // all messages wait for a retry delay
	ShapeDeadLetters = "dead-letters" // all messages move to a dead-letter queue
	ShapeLog         = "log"          // a consumer group reads the backlog
)

// The shapes of Shortage.Resident.
const (
	ShapeSchedules     = "schedules"
	ShapeLeaderless    = "leaderless"
	ShapeDeduplication = "deduplication" // small messages with long deduplication IDs
)

// StoredShapes returns the shapes of Shortage.Stored that the cluster can have.
func (s *Scenario) StoredShapes() []string {
	shapes := []string{ShapePlain, ShapeInFlight, ShapeFIFO, ShapeLockedGroup, ShapeNoisyTenant, ShapeDelayed,
		ShapeRetries, ShapeDeadLetters}
	if s.Offers().Logs {
		shapes = append(shapes, ShapeLog)
	}
	return shapes
}

// ResidentShapes returns the shapes of Shortage.Resident that the cluster can have.
func (s *Scenario) ResidentShapes() []string {
	shapes := []string{ShapeSchedules}
	if !slices.Contains(s.Kinds(), CellRemoved) { // queues without a leader stay in their cell
		shapes = append(shapes, ShapeLeaderless)
	}
	// Each MiB takes thousands of messages. Their IDs stay for minutes, and a loss needs a status that does not change.
	if s.Topology.MaxMemory == 1 && len(s.Losses) == 0 {
		shapes = append(shapes, ShapeDeduplication)
	}
	return shapes
}

// largestMemory is the limit of a seed with the largest message, in MiB. The message must fit into its queue's share.
const largestMemory = 6

func (d *drawer) smallMemory() {
	d.Topology.MaxMemory = 1 + d.random.IntN(2)
	if slices.ContainsFunc(d.Workload.Network.Edges, func(e workload.Edge) bool { return e.Largest }) {
		d.Topology.MaxMemory = largestMemory
	}
}

func (d *drawer) shortage() {
	d.Shortage = &Shortage{Stored: oneOf(d, d.StoredShapes()), Times: 3 + d.random.IntN(2),
		Messages: 100 + d.random.IntN(100), Resident: oneOf(d, d.ResidentShapes()), Crashes: oneOf(d, []int{0, 0, 0, 1, 3}),
		Cap: oneOf(d, []string{"", CapQueue, CapAccount})}
	if d.Topology.MaxMemory == largestMemory { // each MiB costs processor time
		d.Shortage.Times = 2
	}
}

func (s *Scenario) validateShortage() error {
	switch p := s.Shortage; {
	case !slices.Contains(s.StoredShapes(), p.Stored):
		return fmt.Errorf("scenario: shortage.stored is %q: must be one of %q", p.Stored, s.StoredShapes())
	case !slices.Contains(s.ResidentShapes(), p.Resident):
		return fmt.Errorf("scenario: shortage.resident is %q: must be one of %q", p.Resident, s.ResidentShapes())
	case p.Cap != "" && p.Cap != CapQueue && p.Cap != CapAccount:
		return fmt.Errorf("scenario: shortage.cap is %q: must be %s or %s", p.Cap, CapQueue, CapAccount)
	case p.Times < 1 || p.Messages < 16*p.Times || p.Messages > 256*s.Topology.MaxMemory || p.Crashes < 0:
		return fmt.Errorf("scenario: shortage is %+v: times must be positive, and crashes not negative. The headers must "+
			"fit, so there may be 256 messages for each MiB. A body may have a sixteenth of the memory", *p)
	}
	return nil
}

// AmpleOpenMessages is OpenMessages, raised to the number of messages that consumers want ahead of them. With fewer,
// bodies are stored on disk, and early releases would spill and reload the same messages all the time.
func (t *Topology) AmpleOpenMessages() int {
	return max(t.OpenMessages, 10+t.RunMessages, 3*t.RunMessages)
}

func (s *Scenario) storesBodies() bool { return s.Topology.OpenMessages == 1 }

func (s *Scenario) removeStoredBodies() {
	if s.storesBodies() {
		s.Topology.OpenMessages = s.Topology.AmpleOpenMessages()
	}
}

const earlySpillName = "early-spill"

// earlySpill lets the product's default trigger move messages to disk, in segments of the default size unless the seed
// has the feature backlog too. The chance gives it to a third of all seeds.
func earlySpill() feature {
	return setting(func(s *Scenario) *int { return &s.Topology.SpillDivisor }, feature{
		name: earlySpillName, about: "the default thresholds for moving messages to disk are a few KiB",
		chance: 0.44, turnsKnobs: true, staysSmall: true, isCommon: true,
		when: func(s *Scenario) bool { return s.Shortage == nil && !s.HasSickBacklog() },
		// Of the 16 MiB for all waiting messages, 16, 4 or 1 KiB are left. A message takes at least 0.5 KiB.
		draw: func(d *drawer) { d.Topology.SpillDivisor = oneOf(d, []int{1 << 10, 1 << 12, 1 << 14}) },
	})
}

// SpillsEarly reports whether a backlog of a few messages may be on disk, although the hosts have free memory.
func (t *Topology) SpillsEarly() bool { return t.OpenMessages > 0 || t.SpillDivisor > 0 }
