package reach

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

func TestAFrontendWithAWrongKeyringServesNothing(t *testing.T) {
	m := Monitor{WrongKeyring: func() bool { return true }}
	m.proven.Store(true)
	require.Equal(t, Nothing, m.Reach())
	serving, why := m.Serving()
	require.False(t, serving)
	require.Contains(t, why, "keyring")
	require.NotContains(t, Parse(m.Reach().String()).DescribeHeard(), "leader")
}

func TestAChangeIsNoticedInTenSecondsAndAnElectionIsNot(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var truth atomic.Uint32
			probe := func(needs Reach) Probe {
				return func(ctx context.Context) bool {
					answers := Reach(truth.Load()) <= needs
					if !answers && hangs {
						<-ctx.Done()
					}
					return answers
				}
			}
			host, m := nodetest.RealHost(t), new(Monitor)
			serving, _ := m.Serving()
			require.False(t, serving, "before the first probe")
			host.Tasks.Go("monitor", func(ctx context.Context) { m.Run(ctx, host, probe(Leaders), probe(Leaderless)) })
			for _, r := range []Reach{Leaders, Nothing, Leaderless, Nothing, Leaders, Leaderless, Leaders} {
				truth.Store(uint32(r))
				time.Sleep(10*time.Second + time.Millisecond)
				require.Equal(t, r, Parse(m.Reach().String()))
				serving, _ = m.Serving()
				require.Equal(t, r != Nothing, serving)
				require.Equal(t, r == Leaders, len(host.Problems.Problems()) == 0)
			}
			truth.Store(uint32(Nothing))
			time.AfterFunc(3*time.Second, func() { truth.Store(uint32(Leaders)) })
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				require.Equal(t, Leaders, m.Reach())
			}
		})
	}
}
