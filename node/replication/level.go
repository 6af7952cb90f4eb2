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

// The level of a group (package level) rises by a log entry, so that all replicas change their behaviour at the same
// log position. No leader proposes one before all hosts support the new level. If a host is downgraded at that very
// moment, it terminates when it applies the entry.

func (f *fsm) groupLevel() int { return int(f.level.Load()) }

// prepareLevel must be called before the group has a level on this host. It terminates the host if this program does
// not support the level.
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

// persistLevel records a group's level in the data folder, if no group had it before. A host that restarts needs no
// space, because its disk may be full.
func (n *Groups) persistLevel(level int) error {
	n.levelMu.Lock()
	defer n.levelMu.Unlock()
	if n.level == 0 {
		noted, err := identity.ReadLevel(n.host.Disk)
		if err == nil {
			err = identity.CompleteLevel(n.host.Disk, noted)
		}
		if err != nil {
			return err
		}
		n.level = noted
	}
	if level <= n.level {
		return nil
	}
	if err := identity.WriteLevel(n.host.Disk, level); err != nil {
		return fmt.Errorf("note the level of the data folder: %w", err)
	}
	n.level = level
	return nil
}

// raiseLevel raises the level of the group to that of Config.Level, if this host leads. It waits while disks are full,
// because a data folder that never had a level needs space to record one.
func (r *Replica) raiseLevel(ctx context.Context) {
	if r.cfg.Level == nil || !r.IsLeader() || r.CheckDiskSpace() != nil {
		return
	}
	from, to := r.fsm.groupLevel(), min(r.cfg.Level(), r.cfg.Supports.Newest)
	if to <= from {
		return
	}
	r.groups.host.Log.Info("raises the level", "group", r.cfg.Name, "from", from, "to", to)
	if _, err := r.applyEntry(raft.Log{Data: levelEntry(to)}); err != nil && ctx.Err() == nil {
		r.groups.host.Log.Warn("the level was not raised; trying again", "group", r.cfg.Name, "to", to, "error", err)
	}
}

// awaitApplied waits until the entries that the log has are applied.
func (r *Replica) awaitApplied() error {
	r.applyMu.RLock()
	defer r.applyMu.RUnlock()
	return r.currentRaft().raft.Barrier(enqueueTimeout).Error()
}

// setInitialLevel gives a group that has applied nothing its initial level. It must be called before the first
// operations are proposed.
func (r *Replica) setInitialLevel() error {
	if err := r.awaitApplied(); err != nil || r.clock.initialized() { // its log had operations
		return err
	}
	to := r.cfg.Supports.Oldest
	if r.cfg.InitialLevel != nil {
		to = min(max(to, r.cfg.InitialLevel()), r.cfg.Supports.Newest)
	}
	if r.fsm.groupLevel() >= to {
		return nil
	}
	r.groups.host.Log.Info("raises the level", "group", r.cfg.Name, "from", 0, "to", to)
	_, err := r.applyEntry(raft.Log{Data: levelEntry(to)})
	return err
}

// HasUnversionedData reports whether a journal and the snapshots under dir have data from before there were levels. It
// checks only until the folder has recorded a level. Later versions start each group with its level.
func HasUnversionedData(host node.Host, journal *wal.Journal, dir string) (bool, error) {
	noted, err := identity.ReadLevel(host.Disk)
	if err != nil || noted > 1 {
		return false, err
	}
	s := &Stopped{host: host, journal: journal, dir: dir}
	for _, number := range s.Numbers() {
		if earliest, err := s.isUnversioned(number); err != nil || earliest {
			return earliest, err
		}
	}
	return false, nil
}

func (s *Stopped) isUnversioned(number uint32) (bool, error) {
	snapshots, group := s.snapshots(number), s.journal.Group(number)
	metas, err := snapshots.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if len(metas) > 0 {
		_, content, err := snapshots.Open(metas[0].ID)
		if err != nil {
			return false, err
		}
		level, _, err := readHead(content)
		return level == 1, errors.Join(err, content.Close())
	}
	for index := max(1, group.FirstIndex()); index <= group.LastIndex(); index++ {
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
		if _, operations, err := decodeEntry(entry.Data); err != nil || len(operations) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}
