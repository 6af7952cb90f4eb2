package sim

import (
	"context"
	"crypto/sha256"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/bugs"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/lessons"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// build builds the product for wasip1 from a folder and returns the binary.
func build(t *testing.T, source string) []byte {
	t.Helper()
	out := filepath.Join(t.TempDir(), "chasqui.wasm")
	require.NoError(t, bugs.Build(source, t.TempDir(), out))
	wasm, err := os.ReadFile(out)
	require.NoError(t, err)
	return wasm
}

// compile compiles a binary; its code is kept where all runs of the tests find it.
func compile(t *testing.T, wasm []byte) *wasi.Program {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = t.TempDir() // a machine without a home compiles anew
	}
	engine, err := wasi.NewEngine(t.Context(), filepath.Join(cache, "chasqui-sim"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, engine.Close(context.Background())) })
	program, err := engine.Compile(wasm)
	require.NoError(t, err)
	return program
}

var built struct {
	once sync.Once
	wasm []byte
}

// product is the product of this tree.
func product(t *testing.T) *wasi.Program {
	t.Helper()
	if testing.Short() {
		t.Skip("builds the product and runs clusters")
	}
	built.once.Do(func() { built.wasm = build(t, "..") })
	require.NotEmpty(t, built.wasm)
	return compile(t, built.wasm)
}

// short is a run of a few virtual seconds with some of everything.
func short() *scenario.Scenario {
	s := scenario.Steady()
	s.FaultyPhase = 9 * time.Second
	s.Network.ShortReads, s.Network.ShortWrites = 50, 50
	s.Yields = true
	s.Workload.Logged = []workload.Logged{{Queue: "log", EveryMs: 200, Groups: 1, BodyBytesMax: 100}}
	s.Faults = []scenario.Fault{
		{At: 4 * time.Second, For: time.Second, Kind: scenario.Power, On: []string{"backend-1"}},
		{At: 6 * time.Second, For: time.Second, Kind: scenario.Cut, On: []string{"backend-3"}},
		{At: 7 * time.Second, For: time.Second, Kind: scenario.Lag, On: []string{"frontend-1"}, Arg: 20},
	}
	return s
}

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	program := product(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	logged, progress := 0, 0
	plain := Options{Record: true}
	first, err := Run(short(), program, plain)
	require.NoError(t, err)
	require.Empty(t, first.Violations)
	require.Equal(t, outcome.Pass, first.Verdict())

	runtime.GOMAXPROCS(2)
	watched := Options{
		Expect:   first.Records,
		RaftLogs: true,
		Log:      func(time.Duration, string, []byte) { logged++ },
		Stuck:    func(uint64, string) {},
		Progress: func(time.Duration) { progress++ },
	}
	watched.Live = &Live{Pace: func(at time.Duration) {
		if at%(50*time.Millisecond) == 0 {
			watched.Live.Look("")
		}
	}}
	for _, option := range reflect.VisibleFields(reflect.TypeFor[Options]()) {
		set := func(o Options) bool { return !reflect.ValueOf(o).FieldByIndex(option.Index).IsZero() }
		changes := option.Name == "Guest"
		compared := !option.IsExported() || changes || set(plain) != set(watched)
		require.True(t, compared, "no run shows that %s changes nothing", option.Name)
	}
	second, err := Run(short(), compile(t, built.wasm), watched)
	require.NoError(t, err)
	require.Nil(t, second.Difference)
	require.Equal(t, first.Hash, second.Hash)
	require.Equal(t, first.Events, second.Events)
	require.Equal(t, first.History, second.History)
	require.Equal(t, first.Story, second.Story)
	require.Positive(t, logged)
	require.Positive(t, progress)

	// The run was worth it: each fault happened, and every kind of rule had something to judge.
	for _, kind := range []scenario.FaultKind{scenario.Power, scenario.Cut, scenario.Lag} {
		require.True(t, slices.ContainsFunc(first.Happened, func(c outcome.FaultCount) bool { return c.Kind == kind }),
			"%s did not happen", kind)
	}
	for _, rule := range []string{
		"one-leader-per-term", "equal-state", "journal-verifies", "impossible-answer", outcome.RuleDrains,
		outcome.RuleSendsAgain, string(linearizability.Lost), string(linearizability.FIFOOrder),
		string(linearizability.Invented), cluster.RuleIndexes,
	} {
		require.True(t, slices.ContainsFunc(first.Checked, func(c outcome.RuleCount) bool {
			return c.Rule == rule && c.Number > 0
		}), "%s judged nothing", rule)
	}

	other := short()
	other.Seed++
	third, err := Run(other, program, Options{})
	require.NoError(t, err)
	require.NotEqual(t, first.Hash, third.Hash)
}

// TestRestoredQueues runs the scenario in which queues are deleted and restored all the time, twice.
func TestRestoredQueues(t *testing.T) {
	program := product(t)
	s, err := scenario.Named("restored-queue")
	require.NoError(t, err)
	first, err := Run(s, program, Options{Record: true})
	require.NoError(t, err)
	require.Empty(t, first.Violations)
	outcomes := map[string]int{}
	for _, op := range first.History {
		if op.Kind == linearizability.RestoreQueue {
			outcomes[string(op.Outcome)+op.Error]++
		}
	}
	require.Positive(t, outcomes[string(linearizability.OK)], "%v", outcomes)
	require.Positive(t, outcomes[string(linearizability.Failed)+linearizability.NameTaken], "%v", outcomes)
	for _, rule := range []linearizability.Rule{linearizability.DeletedServes, linearizability.RestoredMissing,
		linearizability.PorcupineMetadata} {
		require.True(t, slices.ContainsFunc(first.Checked, func(c outcome.RuleCount) bool {
			return c.Rule == string(rule) && c.Number > 0
		}), "%s judged nothing", rule)
	}
	second, err := Run(s, program, Options{Expect: first.Records})
	require.NoError(t, err)
	require.Nil(t, second.Difference)
}

func TestNondeterminismIsCaught(t *testing.T) {
	program := product(t)
	s := scenario.Steady()
	s.FaultyPhase, s.Recovery = 5*time.Second, time.Second
	s.Workload.Queues, s.Workload.Producers, s.Workload.Consumers = s.Workload.Queues[:1], s.Workload.Producers[:1],
		s.Workload.Consumers[:1]
	for name, disturb := range map[string]func(w *world.World){
		"the host's clock": func(w *world.World) {
			lag := time.Duration(time.Now().UnixNano() % 1_000_000)
			for _, h := range w.Hosts() {
				w.Lag(w.Hosts()[0], h, lag)
			}
		},
		"the order of a map": func(w *world.World) {
			byName := map[string]*world.Host{}
			for _, h := range w.Hosts() {
				byName[h.Name()] = h
			}
			lag := time.Microsecond
			for _, h := range byName {
				w.Lag(w.Hosts()[0], h, lag)
				lag *= 2
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			interfere := func(w *world.World) { w.At(3*time.Second, func() { disturb(w) }) }
			first, err := Run(s, program, Options{Record: true, interfere: interfere})
			require.NoError(t, err)
			second, err := Run(s, program, Options{Expect: first.Records, interfere: interfere})
			require.NoError(t, err)
			require.Equal(t, outcome.Nondeterminism, second.Verdict())
			require.NotEqual(t, second.Difference.Earlier, second.Difference.Repeated)
			require.GreaterOrEqual(t, second.Difference.Earlier.At, int64(3*time.Second))
		})
	}
}

func TestTheBinaryDoesNotDependOnItsFolder(t *testing.T) {
	product(t)
	elsewhere := t.TempDir()
	for _, folder := range []string{"backend", "cmd", "frontend", "metadata", "node", "sim/selfcheck", "sim/knobs",
		"sim/onecommand", "sim/spills"} {
		require.NoError(t, os.CopyFS(filepath.Join(elsewhere, folder), os.DirFS(filepath.Join("..", folder))))
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join("..", name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(elsewhere, name), text, 0o600))
	}
	require.Equal(t, sha256.Sum256(built.wasm), sha256.Sum256(build(t, elsewhere)))
}

// TestLessonsShowTheirMistakes runs some of the lessons: the mistake breaks the promise, and without it the same run
// passes. "make lessons" runs all.
func TestLessonsShowTheirMistakes(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the product and runs clusters")
	}
	for _, number := range []int{5, 10, 11} {
		lesson, err := lessons.Number(number)
		require.NoError(t, err)
		t.Run(lesson.Bug, func(t *testing.T) {
			out := filepath.Join(t.TempDir(), "chasqui.wasm")
			require.NoError(t, bugs.Build("..", t.TempDir(), out, lesson.Bug))
			wasm, err := os.ReadFile(out)
			require.NoError(t, err)
			draw, err := scenario.NamedDraw(lesson.Scenario)
			require.NoError(t, err)
			hunt := Hunt{Rules: []string{lesson.Rule}, Draw: draw, First: 1, SeedsMax: 3, Workers: 1}
			catch, err := hunt.Run(compile(t, wasm))
			require.NoError(t, err)
			require.NotNil(t, catch.Found, "%d seeds broke only %v", catch.Seeds, catch.Other)
			result, err := Run(catch.Found.Scenario, product(t), Options{})
			require.NoError(t, err)
			require.Equal(t, outcome.Pass, result.Verdict(), "without the mistake: %v", result.Violations)
		})
	}
}
