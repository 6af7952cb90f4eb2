package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/wal"
)

// A level is a protocol version: it fixes the formats and the rules of a state machine (package level). After a rolling
// upgrade, the leader raises the level of its group with a log entry, so that all replicas change their behaviour at
// the same log position. It does so only when all hosts support the new level. A host that is downgraded at that very
// moment terminates when it applies the entry.
//
// A level below the range of this binary is obsolete. The leader raises it before it proposes anything else, so old
// rules apply only to old entries. That needs no survey of the hosts, because only binaries that support the oldest
// level of the range can connect (package rpc). It also happens while disks are full, because consumers must be able to
// drain them.
//
// A host also records the highest level of its groups in its data directory, so that an older binary refuses to start
// there.

func (f *fsm) groupLevel() int { return int(f.level.Load()) }

// prepareLevel must be called before a level takes effect on this replica. It records the level in the data directory.
// It terminates the host if that fails, or if this binary does not support the level.
func (f *fsm) prepareLevel(level int) error {
	err := f.persistLevel(level)
	if err == nil {
		err = f.supports.Check(f.name, level)
	}
	if err != nil {
		f.fail(err)
	}
	return err
}

func (f *fsm) setLevel(level int) {
	f.level.Store(int64(level))
	f.machine.SetLevel(level)
}

// persistLevel records a level in the data directory, unless that level or a higher one is already recorded. So a
// restart, which replays old levels, needs no disk space, and works on a full disk.
func (g *Groups) persistLevel(level int) error {
	g.levelMu.Lock()
	defer g.levelMu.Unlock()
	if g.level == 0 { // the first call reads the level file
		recorded, err := identity.ReadLevel(g.host.Disk)
		if err == nil {
			// The file repeats the level on a second line. Add that line if a full disk has prevented it.
			err = identity.CompleteLevel(g.host.Disk, recorded)
		}
		if err != nil {
			return err
		}
		g.level = recorded
	}

	if level <= g.level {
		return nil
	}
	if err := identity.WriteLevel(g.host.Disk, level); err != nil {
		return fmt.Errorf("record the level of the data directory: %w", err)
	}
	g.level = level
	return nil
}

// levelIsObsolete reports whether the group's level, as applied on this replica, is below the range of this binary.
func (r *Replica) levelIsObsolete() bool { return r.fsm.groupLevel() < r.cfg.Supports.Oldest }

// raiseLevel raises the group's level to Config.Level, if this replica is the leader. While disks are full it raises
// only an obsolete level.
func (r *Replica) raiseLevel(ctx context.Context) {
	if !r.IsLeader() {
		return
	}
	hasOperations := r.clock.initialized()
	if r.levelIsObsolete() && hasOperations { // an idle group would otherwise keep its level
		if err := r.ensureLevel(); err != nil && ctx.Err() == nil {
			r.groups.host.Log.Warn("the obsolete level was not raised; retrying", "group", r.cfg.Name, "error", err)
		}
	}
	if r.cfg.Level == nil || r.CheckDiskSpace() != nil {
		return
	}
	from := r.fsm.groupLevel()
	to := min(r.cfg.Level(), r.cfg.Supports.Newest)
	if to <= from {
		return
	}
	r.groups.host.Log.Info("raises the level", "group", r.cfg.Name, "from", from, "to", to)
	if _, err := r.applyEntry(raft.Log{Data: levelEntry(to)}); err != nil && ctx.Err() == nil {
		r.groups.host.Log.Warn("the level was not raised; retrying", "group", r.cfg.Name, "to", to, "error", err)
	}
}

// awaitApplied waits until all entries that are now in the leader's log have been applied.
func (r *Replica) awaitApplied() error {
	r.applyMu.RLock()
	defer r.applyMu.RUnlock()
	return r.currentRaft().raft.Barrier(enqueueTimeout).Error()
}

// ensureLevel gives a new group its initial level, and raises an obsolete level. In these two cases, the leader must
// call it before it proposes an operation.
func (r *Replica) ensureLevel() error {
	if err := r.awaitApplied(); err != nil {
		return err
	}

	from, to := r.fsm.groupLevel(), r.cfg.Supports.Oldest
	isNew := !r.clock.initialized() // each applied operation sets the replicated time
	if isNew && r.cfg.InitialLevel != nil {
		to = min(max(to, r.cfg.InitialLevel()), r.cfg.Supports.Newest)
	}
	if from >= to {
		return nil
	}
	if isNew {
		from = 0
	} else {
		r.groups.host.Log.Warn("the level is obsolete, so it rises even if it is held, and the earlier release can no "+
			"longer open this data", "group", r.cfg.Name)
	}
	r.groups.host.Log.Info("raises the level", "group", r.cfg.Name, "from", from, "to", to)
	_, err := r.applyEntry(raft.Log{Data: levelEntry(to)})
	return err
}

// HasUnversionedData reports whether journal, or the snapshots under dir, hold unversioned data. That is data from a
// binary which is older than the introduction of levels. Such data counts as level 1. If the data directory has
// recorded a higher level, the result is false without further checks.
func HasUnversionedData(host node.Host, journal *wal.Journal, dir string) (bool, error) {
	recorded, err := identity.ReadLevel(host.Disk)
	if err != nil || recorded > 1 {
		return false, err
	}
	// No replica runs yet, so use the reader for stopped hosts.
	s := &Stopped{host: host, journal: journal, dir: dir}
	for _, number := range s.Numbers() {
		if unversioned, err := s.isUnversioned(number); err != nil || unversioned {
			return unversioned, err
		}
	}
	return false, nil
}

// isUnversioned reports whether the replica with this number has unversioned data. If the replica has a snapshot, that
// is the case if the snapshot has level 1. Otherwise the log decides. Binaries that know levels begin each group with a
// level entry, so the log is unversioned if it has operations before the first level entry.
func (s *Stopped) isUnversioned(number uint32) (bool, error) {
	snapshots := s.snapshots(number)
	group := s.journal.Group(number)
	metas, err := snapshots.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if len(metas) > 0 {
		_, content, err := snapshots.Open(metas[0].ID)
		if err != nil {
			return false, err
		}
		level, _, err := readHead(content) // a snapshot begins with its level
		return level == 1, errors.Join(err, content.Close())
	}

	for index := max(1, group.FirstIndex()); index <= group.LastIndex(); index++ { // both indexes are 0 for an empty log
		entry, err := group.Get(index)
		if err != nil {
			return false, err
		}
		if raft.LogType(entry.Kind) != raft.LogCommand {
			continue
		}
		if _, ok := decodeLevel(entry.Data); ok {
			return false, nil
		}
		_, operations, err := decodeEntry(entry.Data)
		if err != nil {
			return false, err
		}
		if len(operations) > 0 {
			return true, nil
		}
	}
	return false, nil
}
