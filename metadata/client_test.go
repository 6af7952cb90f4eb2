package metadata

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// TestResultErrors gives every code of the catalog a meaning.
func TestResultErrors(t *testing.T) {
	want := map[catalog.Code]error{
		catalog.QueueExists: ErrQueueExists, catalog.NoSuchQueue: ErrNoSuchQueue, catalog.DeletedRecently: ErrDeletedRecently,
		catalog.PurgeInProgress: ErrPurgeInProgress, catalog.InvalidAttribute: ErrInvalidAttribute,
		catalog.TooManyTags: ErrTooManyTags, catalog.NotReady: ErrUnavailable, catalog.LimitReached: ErrLimitReached,
	}
	require.NoError(t, ResultError(&catalog.Result{}))
	for code := catalog.QueueExists; code <= catalog.BadCommand; code++ {
		err := ResultError(&catalog.Result{Code: code, Detail: "why", Attribute: "A"})
		if want[code] == nil {
			require.ErrorIs(t, err, ErrInvalidRequest, code)
		} else {
			require.ErrorIs(t, err, want[code], code)
		}
		require.False(t, strings.HasPrefix(code.String(), "code "), "code %d has no name", code)
	}
}

// hostsOf answers as metadata hosts do of which the first one is silent, and the last one leads.
type hostsOf []string

func (h hostsOf) Call(ctx context.Context, address string, _ rpc.Method, _ []byte) ([]byte, error) {
	switch address {
	case h[0]:
		<-ctx.Done()
		return nil, ctx.Err()
	case h[len(h)-1]:
		return []byte("answer"), nil
	}
	return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
}

// TestASilentHostIsNotAlwaysAskedFirst has requests that end soon after the time for one attempt. The hosts of a shard
// must still be found.
func TestASilentHostIsNotAlwaysAskedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []replicas.Member{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}
		ring := catalog.NewRing(members, nil, 1)
		var hosts hostsOf
		for _, m := range ring.Shards[0] {
			hosts = append(hosts, m.Address)
		}
		client := NewClient(nodetest.RealHost(t), hosts, At("a", "b", "c"))
		client.SetRing(ring)
		get := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout+time.Millisecond)
			defer cancel()
			_, err := client.callLeader(ctx, MethodGetQueue, msgpack.Encode(&QueueKey{Account: "1", Name: "q"}))
			return err
		}
		require.Error(t, get(), "the first host is silent")
		require.NoError(t, get())
		require.NoError(t, get(), "the leader is known")
	})
}

// slowLeader is a metadata service in which "a" leads and takes its time, and the host silent never answers.
type slowLeader struct {
	takes  time.Duration
	silent string
	calls  atomic.Int64
}

func (l *slowLeader) Call(ctx context.Context, address string, _ rpc.Method, _ []byte) ([]byte, error) {
	var answers <-chan time.Time
	if address == "a" {
		l.calls.Add(1)
		answers = time.After(l.takes)
	} else if address != l.silent {
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	select {
	case <-answers:
		return []byte("answer"), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Clients try the forwarding hosts in turn, so the first request through each host must succeed.
func TestAForwardingHostWaitsForASlowLeaderAndPassesASilentHost(t *testing.T) {
	forward := func(takes time.Duration, silent string, hosts Hosts) {
		synctest.Test(t, func(t *testing.T) {
			service := &slowLeader{takes: takes, silent: silent}
			client := NewForwardingClient(nodetest.RealHost(t), service, hosts)
			for request := range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
				_, err := client.Forward(ctx, &Routed{Method: MethodGetQueue})
				cancel()
				require.NoError(t, err, "the leader takes %v, and %q is silent", takes, silent)
				require.EqualValues(t, request+1, service.calls.Load())
			}
		})
	}
	for takes := time.Duration(0); takes <= attemptTimeout*9/10; takes += attemptTimeout / 20 {
		forward(takes, "", At("a", "b", "c"))
		forward(takes, "b", At("a", "b", "c"))
		forward(takes/2, "b", At("b", "a", "c"))
	}
}

// answering is a metadata service of a level that always gives the same answer.
type answering struct {
	level int
	err   error
}

func (a answering) NewestLevel() int { return a.level }

func (a answering) Call(context.Context, string, rpc.Method, []byte) ([]byte, error) {
	return []byte("of another form"), a.err
}

func TestAProgramThatIsTooOldSaysSo(t *testing.T) {
	for level, tooOld := range map[int]bool{1: false, 200: true} {
		client := NewClient(nodetest.RealHost(t), answering{level: level}, At("a"))
		_, ofStatus := client.Status(t.Context())
		_, ofQueue := client.GetQueue(t.Context(), "1", "q")
		for _, err := range []error{ofStatus, ofQueue} {
			require.Equal(t, tooOld, errors.Is(err, rpc.ErrTooOld), err)
			require.Equal(t, !tooOld, errors.Is(err, msgpack.ErrMalformed), err)
		}
	}
}

func TestAChangeThatWaitsForALevelSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := answering{err: &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "any text", NeededLevel: 9}}
		began := time.Now()
		err := NewClient(nodetest.RealHost(t), hosts, At("a")).SetIdentity(t.Context(),
			&catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333"}}, 0)
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorContains(t, err, "level 9 first, and the cluster must have reached")
		require.Less(t, time.Since(began), 2*levelWaitMax)
	})
}

func TestAClientWhoseLastHostIsRemovedIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := []string{"removed:1"}
		client := NewClient(nodetest.RealHost(t), hostsOf(hosts), func() []string { return hosts })
		hosts = nil
		_, err := client.KnownKeys(t.Context(), 0)
		require.ErrorIs(t, err, ErrUnavailable)
		_, err = client.Status(t.Context())
		require.ErrorIs(t, err, ErrUnavailable)
	})
}
