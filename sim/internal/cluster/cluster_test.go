package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/exitcause"
	"chasqui/node/level"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// TestOnlyEndsWithAReasonAreExcused says of every way in which a program can end itself whether that is a violation.
func TestOnlyEndsWithAReasonAreExcused(t *testing.T) {
	for _, c := range []struct {
		name       string
		end        world.End
		asked      bool
		troubled   bool
		full       bool // the disk
		used       bool // the disk has data
		removing   bool
		release    bool // takes part in the run
		failpoints string
		violates   bool
		rejoins    bool
	}{
		{name: "in order, asked to", end: world.End{Code: ExitStopped}, asked: true},
		{name: "in order, though nobody asked", end: world.End{Code: ExitStopped}, violates: true},
		{name: "a broken promise", end: world.End{Code: ExitFailed}, violates: true},
		{name: "a broken promise on a bad disk", end: world.End{Code: ExitFailed}, troubled: true},
		{name: "an error", end: world.End{Code: ExitError, Detail: "port in use"}, violates: true},
		{name: "an error on a bad disk", end: world.End{Code: ExitError, Detail: "disk full"}, troubled: true},
		{name: "too little room to begin on an empty disk", end: world.End{Code: ExitError,
			Detail: "disk full [exit:no-space-to-begin]"}, full: true},
		{name: "the same on a disk with data", end: world.End{Code: ExitError,
			Detail: "disk full [exit:no-space-to-begin]"}, full: true, used: true, violates: true},
		{name: "too little room for the first segment", end: world.End{Code: ExitError,
			Detail: "disk full [exit:no-space-to-journal]"}, full: true, used: true},
		{name: "the same for a later segment", end: world.End{Code: ExitError,
			Detail: "make segment 11: disk full"}, full: true, used: true, violates: true},
		{name: "another error on a full disk", end: world.End{Code: ExitError, Detail: "port in use"}, full: true,
			violates: true},
		{name: "a request to rejoin", end: world.End{Code: ExitError, Detail: "lost [exit:needs-data]"}, violates: true},
		{name: "a request to rejoin from a bad disk", end: world.End{Code: ExitError, Detail: "lost [exit:needs-data]"},
			troubled: true, rejoins: true},
		{name: "a panic", end: world.End{Code: ExitPanic, Detail: "panic: index out of range"}, violates: true},
		{name: "a panic on a bad disk", end: world.End{Code: ExitPanic, Detail: "panic: index out of range"}, troubled: true,
			violates: true},
		{name: "a panic of a failpoint", end: world.End{Code: ExitPanic, Detail: "panic: failpoint panic"},
			failpoints: "x=panic"},
		{name: "that panic without a failpoint", end: world.End{Code: ExitPanic, Detail: "panic: failpoint panic"},
			violates: true},
		{name: "removed", end: world.End{Code: ExitError, Detail: "gone [exit:removed]"},
			violates: true},
		{name: "removed, as an operator has asked", end: world.End{Code: ExitError,
			Detail: "gone [exit:removed]"}, removing: true},
		{
			name: "removed, with the code of this version", removing: true,
			end: world.End{Code: ExitRefused, Detail: "gone [exit:removed]"},
		},
		{name: "removed, in the words of a release", release: true, removing: true,
			end: world.End{Code: ExitRefused, Detail: "host backend-1 was removed from the cluster"}},
		{name: "these words without a release", troubled: true,
			end: world.End{Code: ExitError, Detail: "start with --rejoin"}},
		{name: "killed", end: world.End{Crash: world.CrashKill}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := scenario.Steady()
			r := New(kernel.New(s, nil), Config{})
			r.Build()
			if c.release {
				r.Versions.Release.Level = 12
			}
			m := r.Member("backend-1")
			m.StopRequested, m.Removing = c.asked, c.removing
			if c.troubled {
				m.Harm = Troubled
			}
			if c.used {
				require.NoError(t, m.Disk.Put(identityName, nil))
			}
			if c.full {
				m.Disk.Full(scenario.RoomLeast)
			}
			if c.failpoints != "" {
				s.Failpoints = map[string]string{"backend-1": c.failpoints}
			}
			r.ended(m, c.end)
			require.Equal(t, c.violates, len(r.Result.Violations) == 1, "%+v", r.Result.Violations)
			require.Equal(t, c.rejoins, m.Rejoin)
			require.Equal(t, c.removing, m.booting == nil, "it is started again")
		})
	}
}

func TestADamagedDiskIsReplacedAfterARestoreToo(t *testing.T) {
	c := New(kernel.New(scenario.Steady(), nil), Config{})
	c.Build()
	m := c.Member("backend-1")
	c.OriginalGone, m.Harm = true, Damaged
	c.ended(m, world.End{Code: ExitDamaged})
	require.True(t, m.Rejoin)
}

func TestAHostThatWasGivenUpGetsNoNewDisk(t *testing.T) {
	c := New(kernel.New(scenario.Steady(), nil), Config{})
	c.Build()
	m := c.Member("backend-1")
	m.GivenUp, m.Harm = true, Damaged
	c.ended(m, world.End{Code: ExitDamaged})
	require.False(t, m.Rejoin)
	require.Nil(t, m.booting)
}

func TestTheOperatorRestoresEachSettingThatAnErrorNames(t *testing.T) {
	s := scenario.Steady()
	s.Topology.Together, s.Topology.Protected, s.Topology.Issuer = true, true, true
	c := New(kernel.New(s, nil), Config{})
	c.Build()
	m := c.Member("serve-3")
	files := c.Files.FrontendFiles(m.Spec)
	require.NotEmpty(t, files)
	for name, intact := range files {
		m.Harm = Damaged
		require.NoError(t, m.Disk.Put(name, []byte("damaged")))
		c.ended(m, world.End{Code: ExitError, Detail: "chasqui: --flag: /data/" + name + " is not valid"})
		now, err := m.Disk.Get(name)
		require.NoError(t, err)
		require.Equal(t, intact, now, name)
	}
}

func TestTheOperatorCannotLogInAtADamagedMachine(t *testing.T) {
	s := scenario.Steady()
	s.Topology.Together = true
	c := New(kernel.New(s, nil), Config{})
	c.Build()
	m := c.Member("serve-1")
	require.NoError(t, m.Disk.Put(foundersName, nil))
	require.NoError(t, m.Disk.Put(clusterName, nil))
	require.True(t, c.CanLogIn())
	m.Harm = Damaged
	require.False(t, c.CanLogIn())
}

// TestACommandMayFailButNotPanic says which ends of an administrator's command are violations.
func TestACommandMayFailButNotPanic(t *testing.T) {
	for code, violates := range map[uint32]bool{ExitStopped: false, ExitError: false, ExitNotFound: false,
		ExitUnavailable: false, ExitUnknown: false,
		ExitPanic: true, ExitFailed: true, ExitDamaged: true, 9: true} {
		s := scenario.Steady()
		s.Topology.Consoles = 1
		r := New(kernel.New(s, nil), Config{})
		r.Build()
		r.Consoles[0].ended(r.Consoles[0].Member.Host, world.End{Code: code})
		require.Equal(t, violates, len(r.Result.Violations) == 1, "code %d", code)
	}
}

// TestAProgramIsJudgedByItsOwnVersion: an operator had already given the host the later version when the earlier
// program, which was still ending, was refused.
func TestAProgramIsJudgedByItsOwnVersion(t *testing.T) {
	r := &Versions{Run: kernel.New(&scenario.Scenario{Versions: scenario.VersionNext}, nil), level: level.Newest + 1}
	m := &Member{RanOther: false, NextIsOther: true}
	require.True(t, r.refused(m, exitcause.Causes{exitcause.TooOld: ""}))
	m.RanOther = true
	require.False(t, r.refused(m, exitcause.Causes{exitcause.TooOld: ""}), "the later version must not be refused")
}
