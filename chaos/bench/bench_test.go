package bench

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/load"
)

// pretended is a service that needs a fixed time for each request.
type pretended struct {
	name    string
	request time.Duration
	failed  error
	turns   *[]string // the names of the services that got work
	waiting int
}

func (p *pretended) CreateQueue(string) error { *p.turns = append(*p.turns, p.name); return nil }
func (p *pretended) PIDs() []int              { return nil }
func (p *pretended) Internal() []string       { return nil }
func (p *pretended) Stop()                    {}

func (p *pretended) Connect(string, int, int, load.Bodies) (load.Client, error) { return p, nil }

func (p *pretended) Send(time.Time) (int, error) {
	time.Sleep(p.request)
	if p.failed == nil {
		p.waiting++
	}
	return 1, p.failed
}

func (p *pretended) ReceiveDelete(func(time.Time)) (int, error) {
	time.Sleep(p.request)
	if p.waiting == 0 {
		return 0, errors.New("the queue has been emptied")
	}
	p.waiting--
	return 1, nil
}

func (p *pretended) Close() {}

func (p *pretended) system() System {
	return System{Name: p.name, Start: func(string) (Service, error) { return p, nil }}
}

func TestSystemsAreComparedInTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns []string
		var out strings.Builder
		fast := &pretended{name: "fast", request: time.Millisecond, turns: &turns}
		slow := &pretended{name: "slow", request: 4 * time.Millisecond, turns: &turns}
		systems := []System{fast.system(), slow.system()}
		require.NoError(t, Run(t.Context(), Options{Rounds: 2, Only: "one client|nothing"}, systems, &out, io.Discard))
		require.Equal(t, []string{"fast", "slow", "slow", "fast"}, turns)
		before, _, _ := strings.Cut(out.String(), "| 99.9th percentile")
		require.Equal(t, `| messages per second                        |  fast | slow |               ratio |
|---|--:|--:|--:|
| send, one by one, one client               | 1,000 |  250 | 4.00 (4.00 to 4.00) |
| receive and delete, one by one, one client | 1,000 |  250 | 4.00 (4.00 to 4.00) |

| median time                                | fast | slow |               ratio |
|---|--:|--:|--:|
| send, one by one, one client               | 1 ms | 4 ms | 0.25 (0.25 to 0.25) |
| receive and delete, one by one, one client | 1 ms | 4 ms | 0.25 (0.25 to 0.25) |

| 99th percentile                            | fast | slow |               ratio |
|---|--:|--:|--:|
| send, one by one, one client               | 1 ms | 4 ms | 0.25 (0.25 to 0.25) |
| receive and delete, one by one, one client | 1 ms | 4 ms | 0.25 (0.25 to 0.25) |

`, before)
	})
}

func TestAPhaseWithoutMessagesIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		closed := &pretended{name: "closed", request: time.Second, failed: refused, turns: new([]string)}
		o := Options{Rounds: 1, Only: "one client"}
		require.ErrorIs(t, Run(t.Context(), o, []System{closed.system()}, io.Discard, io.Discard), refused)
	})
}

func TestARunNeedsWork(t *testing.T) {
	err := Run(t.Context(), Options{Rounds: 1, Only: "nothing"}, nil, io.Discard, io.Discard)
	require.ErrorContains(t, err, `--only "nothing"`)
	require.ErrorContains(t, Run(t.Context(), Options{}, nil, io.Discard, io.Discard), "--rounds 0")
	_, err = Chasqui("GOMAXPROCS=1")
	require.ErrorContains(t, err, "names no binary")
}

func TestTwoRoundsDoNotReportTheBetterOne(t *testing.T) {
	require.Equal(t, "2.50 (2.00 to 3.00)", ratio([]float64{30, 20}, []float64{10, 10}))
}

func TestTheLeadIsOverTheBetterPeerOfEachRound(t *testing.T) {
	rates := func(first, second float64) []figures { return []figures{{rate: first}, {rate: second}} }
	systems := []System{{}, {IsPeer: true}, {IsPeer: true}, {Name: "an emulator"}}
	phases := []phase{
		{"send", [][]figures{rates(80, 80), rates(10, 5), rates(5, 10), rates(900, 900)}},
		{"drain", [][]figures{rates(10, 30), rates(40, 40), rates(1, 1), rates(900, 900)}},
		{"idle", [][]figures{rates(0, 0), rates(0, 0), rates(0, 0), rates(0, 0)}},
	}
	var out strings.Builder
	require.NoError(t, writeLead(&out, systems, phases))
	require.Equal(t, `| messages per second | ratio to the better peer |
|---|--:|
| send                |      8.00 (8.00 to 8.00) |
| drain               |      0.50 (0.25 to 0.75) |
| geometric mean      |                     2.00 |

`, out.String())
}

func TestOneSystemHasOneTable(t *testing.T) {
	sent := []figures{
		{rate: 22_411, processor: 58.4e-6, failures: 0.0312, memory: 812e6},
		{rate: 25_000, processor: 58.4e-6, failures: 0.04, memory: 812e6},
		{rate: 900, processor: 58.4e-6, memory: 812e6},
	}
	phases := []phase{{"send", [][]figures{sent}}, {"idle", [][]figures{{{processor: 0.1271}}}}}
	var out strings.Builder
	require.NoError(t, write(&out, make([]System, 1), phases))
	require.Equal(t,
		`|      |    messages per second | CPU time per message |   failed requests | memory of the servers |
|---|--:|--:|--:|--:|
| send | 22,400 (900 to 25,000) |              58.4 µs | 3.12 % (0 to 4 %) |                812 MB |
| idle |                        |               127 ms |                   |                       |

`, out.String())
}

func TestAFixedLoadIsTheSameForAllSystems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast, slow := &pretended{request: time.Millisecond}, &pretended{request: time.Second}
		clients := [][]load.Client{{fast, fast, fast}, {slow, slow, slow}}
		send := fixedLoad{clients: 1, requests: 5}.inTurns("send", load.Send)
		done, err := send.do(t.Context(), clients)
		require.NoError(t, err)
		require.Equal(t, []served{{5 * turns, 5 * turns * fast.request}, {5 * turns, 5 * turns * slow.request}}, done)
		slow.failed = errors.New("refused")
		_, err = send.do(t.Context(), clients)
		require.ErrorIs(t, err, slow.failed)
	})
}

func TestTheCountsOfPerfAreRead(t *testing.T) {
	counts, err := parsePerf("29,,raw_syscalls:sys_enter,1,100.00,,\n2,,syscalls:sys_enter_fsync,1,100.00,,\n" +
		"3,,syscalls:sys_enter_fdatasync,1,100.00,,\n900,,instructions:u,1,100.00,,\n")
	require.NoError(t, err)
	require.Equal(t, figures{systemCalls: 29, syncs: 5, instructions: 900}, counts)
	_, err = parsePerf("<not counted>,,instructions,0,0,,\n")
	require.Error(t, err)
}

func TestAStallIsListedOnceWithWhatTheProbesSaw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		senders := []load.Client{&pretended{request: 30 * time.Millisecond}}
		synced, err := withProbes(t.Context(), time.Second, senders, &out, func(senders []load.Client) {
			load.Steady(t.Context(), 20*time.Millisecond, 60*time.Millisecond, senders, nil)
		})
		require.NoError(t, err)
		require.Equal(t, 100, synced.Requests)
		require.Regexp(t, `^  stall 1 of 1 after 0.02 s, .*: a send took 50 ms, a sync 0 ms, a wake-up 0 ms\n$`, out.String())
	})
}
