package daemon

import (
	"fmt"
	"strings"
	"time"

	"chasqui/backend/server"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

// replicaFlags are the flags that metadata hosts and backend hosts have in common.
type replicaFlags struct {
	Heartbeat      time.Duration `help:"How long followers wait without a heartbeat from the leader before they start an election." default:"500ms"`
	DigestInterval time.Duration `help:"Interval between comparisons of the replicas' state hashes; 0 disables them." default:"10m"`
	Rejoin         bool          `help:"Start on an empty data directory after the old one was lost. Stop the old process first."`
	SegmentBytes   int64         `help:"Size of one journal segment, a multiple of 4096. Below 4 MiB, the largest messages may be rejected." default:"67108864" type:"size"`
	// What these two trade is disk space and start-up time against the work of writing snapshots.
	SnapshotEntries uint64 `help:"Raft log entries between two snapshots. A large state is snapshotted less often." default:"65536"`
	TrailingBytes   int64  `help:"Bytes of Raft log to keep after taking a snapshot, so that replicas that were briefly down can catch up." default:"33554432" type:"size"`
	lossFlags       `embed:""`
}

// backlogFlags say what backend hosts keep in memory of long backlogs.
type backlogFlags struct {
	OpenMessages int `help:"Messages per partition that are kept in memory. Further messages are spilled to disk, as is everything above 16 MiB for all queues together." default:"65536"`
	RunMessages  int `help:"Messages of a backlog that are stored together." default:"512" hidden:""`
	// OpenAhead is slot.Backlog.Ahead.
	OpenAhead time.Duration `help:"Load delayed messages from the disk this long before they are due." default:"1m" hidden:""`
}

// Validate is called with the command line.
func (f *backlogFlags) Validate() error {
	if f.OpenMessages < 1 {
		return fmt.Errorf("--open-messages %d: must be at least 1", f.OpenMessages)
	}
	if f.OpenAhead <= 0 {
		return fmt.Errorf("--open-ahead %v: must be greater than 0", f.OpenAhead)
	}
	if most := server.DefaultConfig().Backlog.SegmentMessages; f.RunMessages < 1 || f.RunMessages > most {
		return fmt.Errorf("--run-messages %d: must be between 1 and %d", f.RunMessages, most)
	}
	return nil
}

// lossFlags are flags of the hosts that keep data, and of dev for those that it runs.
type lossFlags struct {
	AcceptLoss string `help:"Start with a data directory that lacks acknowledged data. Messages may be lost. A host that refuses to start prints the ID, which works only once." placeholder:"ID"`
}

const (
	// heartbeatMin is the least that package replication takes.
	heartbeatMin = 5 * time.Millisecond
	// heartbeatMax is longer than any operator wants to wait for a leader. It refuses a number that was meant as
	// milliseconds.
	heartbeatMax = time.Minute
)

// Validate is called with the command line. A backend host would notice only when it is given slots.
func (f *replicaFlags) Validate() error {
	if f.Heartbeat < heartbeatMin || f.Heartbeat > heartbeatMax {
		return fmt.Errorf("--heartbeat %s: must be between %s and %s", f.Heartbeat, heartbeatMin, heartbeatMax)
	}
	if f.DigestInterval < 0 {
		return fmt.Errorf("--digest-interval %s: must not be negative", f.DigestInterval)
	}
	if f.SnapshotEntries == 0 {
		return fmt.Errorf("--snapshot-entries 0: must be at least 1")
	}
	if f.TrailingBytes < 0 {
		return fmt.Errorf("--trailing-bytes %d: must not be negative", f.TrailingBytes)
	}
	return nil
}

// The journal makes its groups compact their logs when it exceeds journalBytes, because a start reads all of it. It
// needs journalSegmentsMin segments to recycle one while it writes others.
const journalBytes, journalSegmentsMin = 256 << 20, 4

// journalConfig returns the journal's configuration.
func (f *replicaFlags) journalConfig() wal.Config {
	cfg := wal.DefaultConfig()
	cfg.SegmentBytes = f.SegmentBytes
	if f.SegmentBytes > 0 { // the journal rejects other sizes
		cfg.MaxSegments = min(cfg.MaxSegments, max(journalSegmentsMin, int(journalBytes/f.SegmentBytes)))
	}
	return cfg
}

// spaceBytes is the room that a host needs to start: the segment being written, the spares, and datadir.ReserveBytes.
func (f *replicaFlags) spaceBytes() int64 {
	cfg := f.journalConfig()
	return int64(1+cfg.SpareSegments)*cfg.SegmentBytes + datadir.ReserveBytes
}

// group returns the replication settings that the flags change.
func (f *replicaFlags) group() replication.Config {
	cfg := replication.DefaultConfig()
	cfg.HeartbeatTimeout, cfg.DigestInterval = f.Heartbeat, f.DigestInterval
	cfg.SnapshotEntries, cfg.TrailingBytes = f.SnapshotEntries, f.TrailingBytes
	// A batch becomes one entry of the journal, which takes at most half a segment.
	cfg.BatchBytesMax = min(cfg.BatchBytesMax, int(f.SegmentBytes/4))
	return cfg
}

// openReplicas opens the journal and the node for the raft groups of a process. Roles of one process share them.
func openReplicas(
	p *role, cfg wal.Config, resolve func(hostID string) (address string, ok bool),
) (*replication.Groups, error) {
	if p.replicas != nil {
		return p.replicas, nil
	}
	if err := cfg.Validate(); err != nil {
		return nil, cli.Misconfigured("%w", err)
	}
	if err := datadir.KeepInPlace(p.host); err != nil {
		p.host.Log.Warn("cannot disable copy-on-write for the data files, so this host cannot work on a full disk",
			"error", err)
	}
	journal, err := datadir.OpenJournal(p.host, cfg)
	if err != nil {
		return nil, fmt.Errorf("open the journal: %w", err)
	}
	p.atStop(func() { p.close("journal", journal.Close) })
	earliest, err := replication.HasUnversionedData(p.host, journal, datadir.Snapshots)
	if err == nil && earliest {
		err = p.folder.FenceUnversionedPrograms()
	}
	if err == nil {
		err = p.folder.NextBoot()
	}
	if err != nil {
		return nil, err
	}
	p.replicas = replication.NewGroups(p.host, p.server, p.client, journal, datadir.Snapshots, resolve)
	p.replicas.OnDamage = p.fail
	if p.tiebreaker {
		p.replicas.BecomeTiebreaker()
	}
	p.atStop(p.replicas.Close)
	if p.clockFlags != nil {
		if err := p.clockFlags.limitTimeJumps(p.host, journal, p.replicas); err != nil {
			return nil, err
		}
	}
	p.setup.journal.Store(journal)
	p.shows(journal.Metrics, p.replicas.Metrics)
	return p.replicas, datadir.KeepFiles(p.folder, p.process.role, p.replicas)
}

// vitalsOf returns what reads the vitals of this process. replicas is nil if it has no data.
func vitalsOf(replicas *replication.Groups) func() hoststatus.Vitals {
	version, revision := cli.Version()
	if version == "(devel)" { // which says nothing
		version = strings.TrimSpace(version + " " + revision[:min(len(revision), 12)])
	}
	return func() hoststatus.Vitals {
		vitals := hoststatus.Vitals{Version: version, Level: level.Newest}
		if replicas != nil {
			journal := replicas.JournalStats()
			vitals.FreeBytes, vitals.JournalBytes, vitals.LastSync = replicas.Space().Free, journal.SizeBytes, journal.LastSync
		}
		return vitals
	}
}
