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

func (p *pretended) Connect(string, int, int, int) (load.Client, error) { return p, nil }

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
		require.Equal(t, `| messages a second                          |  fast | slow |               ratio |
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

func TestOneSystemHasOneTable(t *testing.T) {
	sent := []figures{
		{rate: 22_411, median: 0.0061, tail: 0.0321, processor: 58.4e-6, failures: 0.0312, memory: 812e6},
		{rate: 25_000, median: 0.005, tail: 1.2, processor: 60e-6, failures: 0.04, memory: 900e6},
		{rate: 900, median: 0.1, tail: 0.1, processor: 58e-6},
	}
	phases := []phase{{"send", [][]figures{sent}}, {"idle", [][]figures{{{processor: 0.1271}}}}}
	var out strings.Builder
	require.NoError(t, write(&out, make([]System, 1), phases))
	require.Equal(t,
		`|      | messages a second | median time | 99th percentile | 99.9th percentile | slowest | processor time of a message | failed requests | memory of the servers |
|---|--:|--:|--:|--:|--:|--:|--:|--:|
| send |            22,400 |      6.1 ms |          100 ms |                   |         |                     58.4 µs |          3.12 % |                812 MB |
| idle |                   |             |                 |                   |         |                      127 ms |                 |                       |

`, out.String())
}
