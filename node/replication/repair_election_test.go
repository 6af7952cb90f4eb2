package replication

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/wal"
)

// These tests write journals by hand, to put damage exactly where the leader has changed.

const handWrittenGroup = 7

// operationAt returns the operation of the entry with this index and term.
func operationAt(index, term uint64) string { return fmt.Sprintf("entry %d of term %d", index, term) }

// handWritten returns a stopped host whose log has a configuration with voters at index 1, and then the given entries.
// Each entry is a frame of its own. An entry that does not continue the log first truncates it, in a further frame.
func handWritten(t *testing.T, id string, voters []string, entries ...logEnd) *testHost {
	h := &testHost{t: t, id: id, disk: memdisk.New()}
	journal, err := wal.Open(hostOn(t, h.disk), "journal", wal.DefaultConfig())
	require.NoError(t, err)
	log := journal.Group(handWrittenGroup)

	var members raft.Configuration
	for _, voter := range voters {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(voter), Suffrage: raft.Voter})
	}
	first := wal.Entry{Index: 1, Term: 1, Kind: uint8(raft.LogConfiguration), Data: raft.EncodeConfiguration(members)}
	require.NoError(t, log.Append([]wal.Entry{first}))
	for _, entry := range entries {
		if entry.index <= log.LastIndex() {
			require.NoError(t, log.TruncateAfter(entry.index-1))
		}
		data := appendOperation(appendEntryHeader(nil, 1, 1), []byte(operationAt(entry.index, entry.term)))
		require.NoError(t, log.Append([]wal.Entry{{Index: entry.index, Term: entry.term, Data: data}}))
	}
	require.NoError(t, journal.Close())
	return h
}

// inTerm returns the entries from first to last.
func inTerm(term, first, last uint64) (entries []logEnd) {
	for index := first; index <= last; index++ {
		entries = append(entries, logEnd{term: term, index: index})
	}
	return entries
}

// loseFrames overwrites the frame that holds an operation, and as many frames before it, with zeros.
func (h *testHost) loseFrames(operation string, before int) {
	h.t.Helper()
	disk := h.disk.(*memdisk.Disk)
	const name = "journal/seg-000001.wal"
	content, err := disk.Contents(name)
	require.NoError(h.t, err)
	at := bytes.Index(content, []byte(operation))
	require.Positive(h.t, at)
	start := (at/wholeFrame - before) * wholeFrame
	require.NoError(h.t, disk.Corrupt(name, int64(start), make([]byte, (before+1)*wholeFrame)))
}

// sourceDir opens the host's directory for a repair, until the test ends.
func (h *testHost) sourceDir() SourceDir {
	stopped, err := OpenStopped(hostOn(h.t, h.disk), "journal", "snapshots")
	require.NoError(h.t, err)
	h.t.Cleanup(func() { require.NoError(h.t, stopped.Close()) })
	return SourceDir{Stopped: stopped, HostID: h.id}
}

// termsOf returns the terms of the entries in a repaired directory, after the configuration.
func termsOf(t *testing.T, disk node.Disk) (all terms) {
	journal, err := wal.Open(hostOn(t, disk), "journal", wal.DefaultConfig())
	require.NoError(t, err)
	log := journal.Group(handWrittenGroup)
	for index := uint64(2); index <= log.LastIndex(); index++ {
		entry, err := log.Get(index)
		require.NoError(t, err)
		all = append(all, entry.Term)
	}
	require.NoError(t, journal.Close())
	return all
}

var threeVoters = []string{"a", "b", "c"}

// Only one host has entries of the new term, and its last entry of the old term is damaged.
func TestADamagedEntryBeforeAnElectionIsTakenFromAnotherHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := handWritten(t, "a", threeVoters, slices.Concat(inTerm(2, 2, 3), inTerm(4, 4, 5))...)
		a.damageEntry(operationAt(3, 2), 1)

		b := handWritten(t, "b", threeVoters, inTerm(2, 2, 3)...)
		disk, replica := b.repair(false, a)
		require.NoError(t, replica.SkipReason)
		require.Equal(t, terms{2, 2, 4, 4}, termsOf(t, disk))

		deposed := handWritten(t, "b", threeVoters, slices.Concat(inTerm(2, 2, 2), inTerm(3, 3, 3))...)
		_, replica = deposed.repair(false, a)
		require.ErrorContains(t, replica.SkipReason, "entry 3 is in none of the directories")
	})
}

func TestADamagedEntryThatWasReplacedProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := handWritten(t, "a", threeVoters, slices.Concat(inTerm(2, 2, 3), inTerm(3, 3, 5))...)
		a.damageEntry(operationAt(3, 2), 1)
		a.loseFrames(operationAt(3, 3), 0)
		b := handWritten(t, "b", threeVoters, inTerm(2, 2, 3)...)
		_, replica := a.repair(false, b)
		require.ErrorContains(t, replica.SkipReason, "entry 3 is in none of the directories")
	})
}

// The hosts a and c have committed entry 3 of term 3. Then a has lost that entry and the truncation before it, so it
// seems to have entry 3 of term 2.
func TestARepairDoesNotRestoreAnEntryOfADeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := handWritten(t, "a", threeVoters, slices.Concat(inTerm(2, 2, 3), inTerm(3, 3, 5))...)
		a.loseFrames(operationAt(3, 3), 1)
		b := handWritten(t, "b", threeVoters, inTerm(2, 2, 3)...)
		_, replica := a.repair(false, b)
		require.ErrorIs(t, replica.SkipReason, ErrPossibleLoss)
		require.Equal(t, []string{"c"}, replica.Unseen)

		c := handWritten(t, "c", threeVoters, slices.Concat(inTerm(2, 2, 2), inTerm(3, 3, 5))...)
		disk, replica := a.repair(false, b, c)
		require.NoError(t, replica.SkipReason)
		require.Equal(t, terms{2, 3, 3, 3}, termsOf(t, disk))

		disk, replica = a.repair(true, b)
		require.NoError(t, replica.SkipReason)
		require.Equal(t, terms{2, 2, 3, 3}, termsOf(t, disk), "an accepted loss must not cost the later entries too")
	})
}

// As above, but the replaced entry is the last one, and the checkpoint of a later segment confirms its index.
func TestARepairDoesNotEndWithAnEntryOfADeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := handWritten(t, "a", threeVoters, slices.Concat(inTerm(2, 2, 3), inTerm(3, 3, 3))...)
		journal, err := wal.Open(hostOn(t, a.disk), "journal", wal.DefaultConfig())
		require.NoError(t, err)
		require.NoError(t, journal.Group(handWrittenGroup).SetHardState(wal.HardState{Term: 3, Committed: 3}))
		filler := journal.Group(handWrittenGroup + 1)
		for index := uint64(1); index <= 6; index++ {
			require.NoError(t, filler.Append([]wal.Entry{{Index: index, Term: 1, Data: make([]byte, 1<<20)}}))
		}
		require.NoError(t, journal.Close())
		a.loseFrames(operationAt(3, 3), 1)

		b := handWritten(t, "b", threeVoters, inTerm(2, 2, 3)...)
		repair := Repair{Damaged: a.sourceDir(), Others: []SourceDir{b.sourceDir()}}
		require.ErrorIs(t, repair.Plan()[0].SkipReason, ErrPossibleLoss)

		c := handWritten(t, "c", threeVoters, slices.Concat(inTerm(2, 2, 2), inTerm(3, 3, 3))...)
		repair.Others = append(repair.Others, c.sourceDir())
		planned := repair.Plan()[0]
		require.NoError(t, planned.SkipReason)
		require.Equal(t, logEnd{term: 3, index: 3}, planned.plan.last)
	})
}

func TestALostFrameCastsNoDoubtOnOtherElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entries := slices.Concat(inTerm(2, 2, 4), inTerm(3, 5, 7), inTerm(4, 8, 9))
		a := handWritten(t, "a", threeVoters, entries...)
		a.loseFrames(operationAt(6, 3), 0)
		b := handWritten(t, "b", threeVoters, entries[:5]...)
		b.loseFrames(operationAt(4, 2), 0)
		disk, replica := a.repair(false, b)
		require.NoError(t, replica.SkipReason)
		require.Equal(t, terms{2, 2, 2, 3, 3, 3, 4, 4}, termsOf(t, disk))
	})
}

func TestARepairNamesOtherHostsThatCannotRejoin(t *testing.T) {
	for name, c := range map[string]struct {
		voters  []string
		damaged []string // these hosts are given to the repair of x, and so is an intact host i
		want    []string
	}{
		"one of two voters":          {[]string{"b", "c"}, []string{"b"}, []string{"b"}},
		"two of three voters":        {[]string{"b", "c", "i"}, []string{"b", "c"}, []string{"b", "c"}},
		"one of three voters":        {[]string{"b", "c", "i"}, []string{"b"}, nil},
		"the repaired host is voter": {[]string{"b", "x", "i"}, []string{"b"}, nil},
	} {
		runVirtual(t, name, func(t *testing.T) {
			source := func(id string, isDamaged bool) SourceDir {
				h := handWritten(t, id, c.voters, inTerm(2, 2, 4)...)
				if isDamaged {
					h.damageEntry(operationAt(3, 2), 1)
				}
				return h.sourceDir()
			}
			repair := Repair{Damaged: source("x", true), Others: []SourceDir{source("i", false)}}
			for _, id := range c.damaged {
				repair.Others = append(repair.Others, source(id, true))
			}
			require.Equal(t, c.want, repair.OthersInNeed())
		})
	}
}

func TestARepairNamesAHostThatHasLostItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := func(id string) *testHost { return handWritten(t, id, []string{"b", "c"}, inTerm(2, 2, 4)...) }
		b := host("b")
		b.loseFrames(operationAt(2, 2), 1) // the frame before this entry has the configuration
		repair := Repair{Damaged: host("x").sourceDir(), Others: []SourceDir{b.sourceDir(), host("c").sourceDir()}}
		require.Equal(t, []string{"b"}, repair.OthersInNeed())
	})
}
