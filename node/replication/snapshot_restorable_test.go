package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/wal"
)

// changeFile flips a bit of a file.
func changeFile(t *testing.T, disk node.Disk, name string, at int64) {
	t.Helper()
	content := fileOf(t, disk, name)
	if at < 0 {
		at += int64(len(content))
	}
	content[at] ^= 1
	file, err := disk.Open(name)
	require.NoError(t, err)
	_, err = file.WriteAt(content, 0)
	require.NoError(t, err)
	require.NoError(t, file.Close())
}

// TestAReplicaStartsWithAllItsDataOrNotAtAll damages and removes the files of a replica that has compacted its log
// behind two snapshots. It starts with all that it has acknowledged, or says what is wrong.
func TestAReplicaStartsWithAllItsDataOrNotAtAll(t *testing.T) {
	const end, contents, version = -1, -40, int64(len(snapshotMagic))
	type files struct {
		disk         node.Disk
		older, newer string
	}
	remove := func(t *testing.T, f files, names ...string) {
		for _, name := range names {
			require.NoError(t, f.disk.Remove(name))
		}
	}
	whole := memdisk.New()
	var all []string
	synctest.Test(t, func(t *testing.T) { all = compactedReplica(t, whole) })
	for _, test := range []struct {
		name    string
		harm    func(t *testing.T, f files)
		emptied bool     // the log is empty, as after the installation of a snapshot
		says    []string // nil if the replica starts
		another bool     // not damage: another program can read the files
	}{
		{name: "nothing"},
		{name: "the newer is gone", harm: func(t *testing.T, f files) { remove(t, f, f.newer) }},
		{name: "the older is gone", harm: func(t *testing.T, f files) { remove(t, f, f.older) }},
		{name: "the newer has a bad end", harm: func(t *testing.T, f files) { changeFile(t, f.disk, f.newer, end) }},
		{name: "the newer has bad contents", harm: func(t *testing.T, f files) { changeFile(t, f.disk, f.newer, contents) }},
		{name: "both are gone", harm: func(t *testing.T, f files) { remove(t, f, f.newer, f.older) },
			says: []string{"snapshots/group-7", "up to log entry", "the file is missing"}},
		{name: "both have a bad end", harm: func(t *testing.T, f files) {
			changeFile(t, f.disk, f.newer, end)
			changeFile(t, f.disk, f.older, end)
		}, says: []string{"NEWER", "OLDER", "no end mark"}},
		{name: "both have bad contents", harm: func(t *testing.T, f files) {
			changeFile(t, f.disk, f.newer, contents)
			changeFile(t, f.disk, f.older, contents)
		}, says: []string{"snapshots/group-7", "checksum"}},
		{name: "of a later program", harm: func(t *testing.T, f files) {
			changeFile(t, f.disk, f.newer, version)
			changeFile(t, f.disk, f.older, version)
		}, says: []string{"this binary reads version 1"}, another: true},
		{name: "installed, nothing else", emptied: true},
		{name: "installed, and the older is gone", emptied: true, harm: func(t *testing.T, f files) {
			remove(t, f, f.older)
		}},
		{name: "installed, and both are gone", emptied: true, harm: func(t *testing.T, f files) {
			remove(t, f, f.newer, f.older)
		},
			says: []string{"snapshots/group-7", "the file is missing"}},
		{name: "installed, with a bad end", emptied: true, harm: func(t *testing.T, f files) {
			changeFile(t, f.disk, f.newer, end)
		},
			says: []string{"NEWER", "no end mark"}},
		{name: "installed, with bad contents", emptied: true, harm: func(t *testing.T, f files) {
			changeFile(t, f.disk, f.newer, contents)
		},
			says: []string{"snapshots/group-7", "checksum"}},
	} {
		runVirtual(t, test.name, func(t *testing.T) {
			disk, want := whole.CrashKeepingEverything(), all
			names, err := disk.List("snapshots/group-7")
			require.NoError(t, err)
			require.Len(t, names, 2)
			f := files{disk, "snapshots/group-7/" + names[0], "snapshots/group-7/" + names[1]}
			host := hostOn(t, disk)
			journal, err := wal.Open(host, "journal", wal.DefaultConfig())
			require.NoError(t, err)
			defer func() { require.NoError(t, journal.Close()) }()
			if test.emptied {
				require.NoError(t, journal.Group(7).Reset())
				want = want[:snapshots*operationsEach]
			}
			if test.harm != nil {
				test.harm(t, f)
			}
			n := newNodeWithoutNetwork(host, journal)
			defer n.Close()
			machine := &logMachine{}
			replica, err := n.Start(singleConfig(), machine)
			if test.says == nil {
				require.NoError(t, err)
				eventually(t, "a leader", func() bool { return replica.ReadBarrier(t.Context()) == nil })
				require.Equal(t, want, machine.list())
				return
			}
			require.Error(t, err)
			if test.another {
				require.NotErrorIs(t, err, node.ErrDamaged)
			} else {
				require.ErrorIs(t, err, node.ErrDamaged)
			}
			for _, text := range test.says {
				require.ErrorContains(t, err, strings.NewReplacer("NEWER", f.newer, "OLDER", f.older).Replace(text))
			}
		})
	}
}

// singleConfig is of a group of one host.
func singleConfig() Config {
	cfg := withLargeBatches(testConfig())
	cfg.HostID, cfg.Members, cfg.Preferred = "a", []Member{{ID: "a"}}, true
	return cfg
}

const (
	snapshots      = 3
	operationsEach = 10 // before a snapshot, and behind the last one
)

// compactedReplica leaves a replica on a disk that has taken snapshots, and returns its operations. The log has some
// behind the newest snapshot.
func compactedReplica(t *testing.T, disk node.Disk) []string {
	t.Helper()
	machine := &logMachine{}
	cfg := singleConfig()
	cfg.TrailingBytes = 0
	replica, stop := startAlone(t, disk, wal.DefaultConfig().SegmentBytes, cfg, machine)
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for round := range snapshots + 1 {
		for i := range operationsEach {
			_, err := replica.Propose(ctx, fmt.Appendf(nil, "%d-%d", round, i))
			require.NoError(t, err)
		}
		if round < snapshots {
			require.NoError(t, replica.Snapshot())
		}
	}
	require.Greater(t, replica.groups.journal.Group(7).FirstIndex(), uint64(1))
	return machine.list()
}

// TestAnInterruptedFormationIsCompleted starts with the first term on disk but without the configuration, which a crash
// can leave.
func TestAnInterruptedFormationIsCompleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := emptyHost(t)
		journal, err := wal.Open(host, "journal", wal.DefaultConfig())
		require.NoError(t, err)
		require.NoError(t, journal.Group(7).SetHardState(wal.HardState{Term: 1}))
		require.NoError(t, journal.Close())
		_, stop := startAlone(t, host.Disk, wal.DefaultConfig().SegmentBytes, singleConfig(), &logMachine{})
		stop()
	})
}

// Otherwise raft could get another list of snapshots than the one that was checked. It would panic, or start empty.
func TestAReadErrorAtTheStartIsNoDamageAndLosesNothing(t *testing.T) {
	whole := memdisk.New()
	var all []string
	synctest.Test(t, func(t *testing.T) { all = compactedReplica(t, whole) })
	for opens, started := int32(0), false; !started && !t.Failed(); opens++ {
		runVirtual(t, fmt.Sprint(opens), func(t *testing.T) {
			disk, opened := whole.CrashKeepingEverything(), new(atomic.Int32)
			disk.SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpOpen && strings.HasSuffix(op.Name, snapshotSuffix) && opened.Add(1) > opens {
					return errors.New("I/O error")
				}
				return nil
			})
			host := hostOn(t, disk)
			journal, err := wal.Open(host, "journal", wal.DefaultConfig())
			require.NoError(t, err)
			defer func() { require.NoError(t, journal.Close()) }()
			n := newNodeWithoutNetwork(host, journal)
			defer n.Close()
			machine := &logMachine{}
			replica, err := n.Start(singleConfig(), machine)
			if started = err == nil; !started {
				require.NotErrorIs(t, err, node.ErrDamaged)
				return
			}
			eventually(t, "a leader", func() bool { return replica.ReadBarrier(t.Context()) == nil })
			require.Equal(t, all, machine.list())
		})
	}
}
