package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

func TestBackendHostsOnlyBringMessagesToOthers(t *testing.T) {
	for kind := queue.KindConfigure; kind <= queue.KindLoad; kind++ {
		needed := kind == queue.KindTransfer || kind == queue.KindConfigure
		require.Equal(t, needed, mayExecute(rpc.Peer{Role: "backend", ID: "b"}, kind), "kind %d", kind)
		// Followers cannot verify the headers in a reload.
		require.Equal(t, kind != queue.KindReload, mayExecute(rpc.Peer{Role: "frontend", ID: "f"}, kind))
	}
}

// Settings of a version that the catalog will not reach for a long time would make a queue unusable.
func TestSettingsMustBeThoseOfTheCatalog(t *testing.T) {
	frontend := rpc.Peer{Role: "frontend", ID: "f"}
	request := func(c *queue.Command) *backend.Execute {
		e, err := backend.DecodeExecute(backend.EncodeExecute(0, c))
		require.NoError(t, err)
		return &e
	}
	configure := func(version uint64) *queue.Command {
		return &queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: version,
			RetentionMs: 60_000}}
	}
	s := &Server{host: nodetest.RealHost(t)}
	require.NoError(t, s.authorize(frontend, request(configure(1<<60))), "nothing is known of the catalog")
	s.ObserveVersion(50, true)
	s.ObserveVersion(40, true)
	require.NoError(t, s.authorize(frontend, request(configure(50+settingsAheadMax))))
	require.Error(t, s.authorize(frontend, request(configure(51+settingsAheadMax))))
	deletion := &queue.Command{Kind: queue.KindDrop, SoftDelete: &queue.SoftDelete{Settings: queue.Settings{Name: "q",
		Version: 1 << 60, RetentionMs: 60_000}, KeepMs: 1}}
	require.Error(t, s.authorize(frontend, request(deletion)))

	disguised := request(configure(1 << 60))
	disguised.Kind = queue.KindSend
	require.Error(t, s.authorize(frontend, disguised))
}
