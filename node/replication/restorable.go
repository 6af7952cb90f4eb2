package replication

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// A replica starts from its newest snapshot and the log behind it. If that snapshot is damaged, an older one will do,
// but only if the log goes on from there and reaches as far as the newest snapshot did. Otherwise raft would panic
// because it misses an entry, or start with less than this host has acknowledged. restorable hides such snapshots from
// raft, and requireRestorable says what is wrong if none is left.
type restorable struct {
	*snapshotStore
	logs *logStore
}

// List returns the snapshots from which this host may start, newest first.
func (s restorable) List() ([]*raft.SnapshotMeta, error) {
	metas, err := s.snapshotStore.List()
	if err != nil {
		return nil, err
	}
	first, err := s.logs.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, latest := s.logs.lastIndex(), s.latestIndex()
	return slices.DeleteFunc(metas, func(m *raft.SnapshotMeta) bool {
		return first > m.Index+1 || m.Index < latest && last < latest
	}), nil
}

// snapshotIndex returns the log index in a snapshot's file name.
func snapshotIndex(name string) uint64 {
	digits, _, _ := strings.Cut(name, "-")
	index, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return 0 // no name that Create gives
	}
	return index
}

// requireRestorable returns an error if the state of this replica was in a snapshot that is missing or cannot be read.
func (r *Replica) requireRestorable() error {
	usable, err := r.restorable().List()
	if err != nil || len(usable) > 0 {
		return err
	}
	first, err := r.logs.FirstIndex()
	if err != nil {
		return err
	}
	lost := max(r.snapshots.latestIndex(), max(first, 1)-1)
	state := r.group.HardState()
	emptied := r.logs.lastIndex() == 0 && state.Term > 1 && r.recovery.Load() == stateIntact
	if r.cfg.Empty && state.Committed == 0 {
		emptied = false // the replica has heard of a term, and has not got anything yet
	}
	if lost == 0 && !emptied { // only the installation of a snapshot empties a log
		return nil
	}
	upTo := ""
	if lost > 0 {
		upTo = fmt.Sprintf(" up to log entry %d", lost)
	}
	return fmt.Errorf("this host's copy of %s%s was in a snapshot, and %s holds none to start from: %w",
		r.cfg.Name, upTo, r.snapshots.dir, r.snapshots.whyUnreadable())
}

func (r *Replica) restorable() restorable { return restorable{r.snapshots, r.logs} }

// whyUnreadable returns what is wrong with the snapshots. It is a node.ErrDamaged unless another program or another
// user could read them.
func (s *snapshotStore) whyUnreadable() error {
	names, err := s.host.Disk.List(s.dir)
	if err != nil {
		return err
	}
	var reasons []error
	for _, name := range names {
		if !strings.HasSuffix(name, snapshotSuffix) {
			continue
		}
		if _, err := s.readMeta(name); err != nil {
			err = fmt.Errorf("%s: %w", path.Join(s.dir, name), err)
			if !errors.Is(err, node.ErrDamaged) {
				return err
			}
			reasons = append(reasons, err)
		}
	}
	if len(reasons) == 0 {
		return fmt.Errorf("%w: the file is gone", node.ErrDamaged)
	}
	return errors.Join(reasons...)
}
