package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/rates"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/level"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
)

const limitedAccount = "111122223333"

// fixedLimit is the limit of every account.
type fixedLimit uint64

func (f fixedLimit) Limits(string) catalog.Limits { return catalog.Limits{Rate: uint64(f)} }

// limitAccount makes an account with a limit.
func (c *cluster) limitAccount(perSecond uint64) {
	c.t.Helper()
	require.NoError(c.t, c.client().SetIdentity(context.Background(), &catalog.Identity{
		IdentityID: catalog.IdentityID{Account: limitedAccount}, Limits: catalog.Limits{Rate: perSecond},
	}, 0))
}

// tell sends a frontend's heartbeat to one metadata host.
func (c *cluster) tell(host int, info metadata.EdgeInfo) *metadata.EdgeResponse {
	c.t.Helper()
	info.Vitals.Level = level.Newest
	body, err := c.Call(context.Background(), metaAddress(host), metadata.MethodAnnounce, msgpack.Encode(&info))
	require.NoError(c.t, err)
	answer := new(metadata.EdgeResponse)
	require.NoError(c.t, msgpack.Decode(body, answer))
	return answer
}

func TestFrontendsAreListedUntilTheyAreSilentForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		defer func() {
			for _, s := range c.servers {
				s.Close()
			}
		}()
		listed := func() (ids []string) {
			for _, f := range c.servers[1].ownCellTopology().Edge {
				ids = append(ids, fmt.Sprintf("%s %s %d", f.ID, f.Address, f.AgeMs))
			}
			return ids
		}
		c.tell(1, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "b", Address: "b:1"})
		time.Sleep(metadata.EdgeKeep / 2)
		c.tell(1, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a", Address: "a:1"})
		require.Equal(t, []string{"a a:1 0", "b b:1 150000"}, listed())
		require.Empty(t, c.servers[0].ownCellTopology().Edge, "each host knows what it has heard")
		time.Sleep(metadata.EdgeKeep / 2)
		require.Equal(t, []string{"a a:1 150000"}, listed())
		for i := range metadata.EdgeMax - 1 {
			c.tell(1, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: fmt.Sprint(i)})
		}
		one := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "too many"}
		one.Vitals.Level = level.Newest
		_, err := c.Call(context.Background(), metaAddress(1), metadata.MethodAnnounce, msgpack.Encode(&one))
		require.ErrorContains(t, err, "256 frontends and balancers")
	})
}

// The topology is encoded in the same way for every reader, including commands of earlier releases.
func TestOnlyTheStatusHasBootIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		defer c.servers[0].Close()
		info := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a"}
		info.Vitals.BootID = "kernel"
		c.tell(0, info)
		require.Equal(t, "kernel", c.servers[0].status().Edge[0].Vitals.BootID)
		require.Empty(t, c.servers[0].ownCellTopology().Edge[0].Vitals.BootID)
	})
}

func TestOfASilentFrontendOnlyLossesAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		defer c.servers[0].Close()
		problems := []health.Problem{{Code: health.DeliveryWaits}, {Code: health.TopicLost}}
		c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a", Problems: problems})
		require.EqualValues(t, problems, c.servers[0].status().Edge[0].Problems)
		time.Sleep(DeadAfter)
		require.EqualValues(t, problems[1:], c.servers[0].status().Edge[0].Problems)
	})
}

// TestALimitHoldsOverAllFrontends lets clients that try again at once ask several frontends for several times the
// limit. Most of them use one frontend, and then another one.
func TestALimitHoldsOverAllFrontends(t *testing.T) {
	for _, frontends := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(frontends), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const limit, minute = 200, time.Minute
				c := newCluster(t, 3, nil)
				defer func() {
					for _, s := range c.servers {
						s.Close()
					}
				}()
				c.limitAccount(limit)
				time.Sleep(warmUpTime)
				host := nodetest.RealHost(t)
				all := make([]*rates.Rates, frontends)
				for i := range all {
					all[i] = rates.New(host.Clock, fixedLimit(limit))
				}
				random := rand.New(rand.NewPCG(1, 2))
				served, began := 0, time.Now()
				for tick := 0; time.Since(began) < minute; tick++ {
					if tick%1000 == 0 { // once a second
						for i, r := range all {
							info := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: fmt.Sprint(i), Demands: r.Demands()}
							c.tell(1, info)
							r.Take(c.tell(0, info))
						}
					}
					favourite := int(time.Since(began)/(minute/3)) % frontends
					for _, i := range []int{favourite, random.IntN(frontends)} {
						if all[i].Allow(rates.Payer{Account: limitedAccount}, 1) {
							served++
						}
					}
					time.Sleep(time.Millisecond)
				}
				require.InEpsilon(t, limit*minute.Seconds(), served, 0.1)
			})
		})
	}
}

func TestOnlyALeaderThatKnowsAllFrontendsDividesLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		defer func() {
			for _, s := range c.servers {
				s.Close()
			}
		}()
		c.limitAccount(100)
		info := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a",
			Demands: metadata.AccountAmounts{{Account: limitedAccount, Amount: 30}, {Account: "unknown", Amount: 5}}}
		require.Equal(t, &metadata.EdgeResponse{}, c.tell(0, info), "it has just started")
		time.Sleep(warmUpTime)
		require.False(t, c.tell(1, info).FromLeader)
		require.Equal(t, &metadata.EdgeResponse{FromLeader: true, Frontends: 1,
			Shares: metadata.AccountAmounts{{Account: limitedAccount, Amount: 1}}}, c.tell(0, info))
		info.ID, info.Demands[0].Amount = "b", 170
		require.Equal(t, 0.85, c.tell(0, info).Shares[0].Amount, "170 of 200")
	})
}

func TestEachFrontendLearnsOfALogoutWhateverTheClockOfTheLeaderSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		defer c.servers[0].Close()
		time.Sleep(time.Minute)
		ended := metadata.Logins{metadata.NewLogin(time.Now().Add(time.Minute), 7)}
		c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a", Logouts: ended})
		require.Empty(t, c.servers[0].ownCellTopology().Edge[0].Logouts)
		c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "a"}) // after a restart
		require.Equal(t, ended, c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "b"}).Logouts)
		time.Sleep(time.Minute + time.Second)
		require.Equal(t, ended, c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "b"}).Logouts,
			"the login may still be valid by the clock of b")
	})
}
