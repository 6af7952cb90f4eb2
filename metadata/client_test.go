package metadata

import (
	"context"
	"errors"
	"strings"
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
	require.NoError(t, resultError(&catalog.Result{}))
	for code := catalog.QueueExists; code <= catalog.BadCommand; code++ {
		err := resultError(&catalog.Result{Code: code, Detail: "why", Attribute: "A"})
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

// slowLeader is a metadata service whose first host leads, and takes its time.
type slowLeader time.Duration

func (d slowLeader) Call(ctx context.Context, address string, _ rpc.Method, _ []byte) ([]byte, error) {
	if address != "a" {
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	select {
	case <-time.After(time.Duration(d)):
		return []byte("answer"), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A host that passes a request on gives each attempt less time than a client does. A leader with a slow disk must still
// be able to answer.
func TestASlowLeaderIsWaitedForTheSecondTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := NewForwardingClient(nodetest.RealHost(t), slowLeader(forwardTimeout+100*time.Millisecond),
			At("a", "b", "c"))
		ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
		defer cancel()
		_, err := client.callGroup(ctx, client.group, MethodGetQueue, nil, false)
		require.NoError(t, err)
	})
}

func TestAForwardingHostLearnsThatALeaderIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := NewForwardingClient(nodetest.RealHost(t), slowLeader(2*forwardTimeout), At("a", "b", "c"))
		for i := range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
			_, err := client.callGroup(ctx, client.group, MethodGetQueue, nil, false)
			cancel()
			require.Equal(t, i > 0, err == nil, "request %d: %v", i, err)
		}
	})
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
	for _, text := range []string{"all hosts must run a version of level 9 first", (&LevelError{9}).Error()} {
		synctest.Test(t, func(t *testing.T) {
			hosts, began := answering{err: &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: text}}, time.Now()
			err := NewClient(nodetest.RealHost(t), hosts, At("a")).SetIdentity(t.Context(),
				&catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333"}}, 0)
			require.ErrorIs(t, err, ErrUnavailable)
			require.ErrorContains(t, err, "level 9 first, and the cluster must have risen")
			require.Less(t, time.Since(began), 2*levelWaitMax)
		})
	}
}
