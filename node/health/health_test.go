package health

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/level"
)

// testList is a list whose clock the test moves.
type testList struct {
	*List
	clock time.Time
}

func newTestList() *testList {
	l := &testList{clock: time.Unix(1_700_000_000, 0)}
	l.List = NewList(func() time.Time { return l.clock })
	return l
}

func (l *testList) pass(d time.Duration) { l.clock = l.clock.Add(d) }

func TestASetProblemLastsUntilItIsCleared(t *testing.T) {
	l := newTestList()
	l.Set(DiskFull, "journal", "4 MiB are free")
	l.pass(time.Hour)
	l.Set(DiskFull, "journal", "3 MiB are free")
	require.Equal(t, []Problem{aged(DiskFull, "journal", "3 MiB are free", time.Hour)}, l.Problems())
	l.Clear(DiskFull, "another")
	require.Len(t, l.Problems(), 1)
	l.Clear(DiskFull, "journal")
	l.Clear(DiskFull, "journal")
	require.Empty(t, l.Problems())
}

func TestANotedProblemEndsByItself(t *testing.T) {
	l := newTestList()
	for range 3 {
		l.Note(MemoryFull, "", "sends are refused")
		l.pass(noteKeep)
	}
	require.Equal(t, []Problem{aged(MemoryFull, "", "sends are refused", 3*noteKeep)}, l.Problems())
	l.pass(1)
	require.Empty(t, l.Problems())
	l.Note(MemoryFull, "", "sends are refused")
	require.Zero(t, l.Problems()[0].Age, "it began anew")
}

func TestAnOperatorIsWarnedBeforeClientsAreRefused(t *testing.T) {
	for used, want := range map[int]Code{79: "", 80: ConnectionsLow, 100: ConnectionsLow, 101: ConnectionsFull} {
		l := newTestList()
		l.NoteConnectionUsage(used, 100, "long polls")
		problems := l.Problems()
		if want == "" {
			require.Empty(t, problems)
			continue
		}
		require.Len(t, problems, 1)
		require.Equal(t, want, problems[0].Code)
		require.Contains(t, problems[0].Text, "100")
		require.Contains(t, want.Remedy(), "LimitNOFILE")
	}
}

func TestOneSlowWriteIsNoProblem(t *testing.T) {
	l := newTestList()
	l.Note(SyncSlow, "journal", "a sync took 700 ms")
	l.pass(noteKeep)
	require.Empty(t, l.Problems())
	l.Note(SyncSlow, "journal", "a sync took 800 ms")
	require.Equal(t, []Problem{aged(SyncSlow, "journal", "a sync took 800 ms", noteKeep)}, l.Problems())
}

func TestReplaceKeepsTheBeginningOfWhatWasThere(t *testing.T) {
	l := newTestList()
	l.Replace([]Problem{aged(HostDown, "backend-1", "silent for 3 s", 3*time.Second), aged(NoLeader, "slot 1", "", 0)})
	l.pass(time.Second)
	l.Replace([]Problem{aged(HostDown, "backend-1", "silent for 4 s", 0),
		aged(HostDown, "backend-2", "silent for 3 s", 3*time.Second)})
	require.Equal(t, []Problem{
		aged(HostDown, "backend-1", "silent for 4 s", 4*time.Second),
		aged(HostDown, "backend-2", "silent for 3 s", 3*time.Second),
	}, l.Problems())
}

func TestCriticalProblemsComeFirst(t *testing.T) {
	l := newTestList()
	for _, code := range []Code{DiskLow, NoLeader, HostDown, MemoryFull} {
		l.Set(code, "", "")
	}
	var codes []Code
	for _, p := range l.Problems() {
		codes = append(codes, p.Code)
	}
	require.Equal(t, []Code{MemoryFull, NoLeader, DiskLow, HostDown}, codes)
}

func TestAListIsBounded(t *testing.T) {
	l := newTestList()
	for i := range 2 * ProblemsMax {
		l.Set(NoLeader, fmt.Sprint("slot ", i), strings.Repeat("x", 2*TextMax))
	}
	problems := l.Problems()
	require.Len(t, problems, ProblemsMax)
	require.Len(t, problems[0].Text, TextMax)
	l.Clear(NoLeader, "slot 0")
	l.Set(DiskFull, strings.Repeat("y", 2*SubjectMax), "")
	require.Len(t, l.Problems()[0].Subject, SubjectMax)
}

func TestANilListStaysEmpty(t *testing.T) {
	var l *List
	l.Set(DiskFull, "", "")
	l.Note(DiskFull, "", "")
	l.Replace(nil)
	l.Clear(DiskFull, "")
	require.Empty(t, l.Problems())
}

func TestEveryKindIsComplete(t *testing.T) {
	for code, k := range kinds {
		require.Contains(t, []Severity{Critical, Warning, Notice}, k.severity, code)
		require.NotEmpty(t, k.remedy, code)
		require.Equal(t, k.severity == Notice, k.category != CategoryNone, code)
		require.Equal(t, strings.ToLower(string(code)), string(code))
	}
	require.Equal(t, Critical, Code("of-a-later-version").Severity())
}

func TestNoticesWaitUntilAllProgramsKnowThem(t *testing.T) {
	l, at := newTestList(), level.Supported().Oldest
	l.FollowLevel(func() int { return at })
	l.Set(TopicKept, "", "a \x1b[2Jqueue")
	l.Set(DiskLow, "", "")
	require.Len(t, l.Problems(), 1)
	at++
	require.Equal(t, []Problem{{Code: DiskLow}, {Code: TopicKept, Text: "a  [2Jqueue"}}, l.Problems())
}

func TestUnreleasedCodesAreThoseThatTheLastReleaseLacks(t *testing.T) {
	released, err := os.ReadFile("../../cmd/chasqui/releases/testdata/released.txt")
	require.NoError(t, err)
	lines := strings.Split(string(released), "\n")
	lacking := slices.DeleteFunc(Codes(), func(code Code) bool { return slices.Contains(lines, "problem "+string(code)) })
	require.ElementsMatch(t, lacking, unreleasedCodes)
}

// The health check of the Compose files is a plain "chasqui status".
func TestProblemsWithTheSetupLeaveTheClusterHealthy(t *testing.T) {
	require.True(t, BackupSameDisk.IsAboutSetup())
	for _, code := range Codes() {
		if code.IsAboutSetup() {
			require.False(t, code.Unhealthy(), code)
			require.Equal(t, slices.Contains(unreleasedCodes, code), code.waitsAt(level.Supported().Oldest),
				"the last release would take %s for critical if it did not know it", code)
		}
	}
}

func aged(code Code, subject, text string, age time.Duration) Problem {
	return Problem{Code: code, Subject: subject, Text: text, Age: age}
}
