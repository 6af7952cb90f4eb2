package hoststatus

import (
	"context"
	"encoding/hex"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/real"
	"chasqui/node/rpc"
)

func TestAProcessAnswersWhoItIs(t *testing.T) {
	host, err := real.New(real.Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	want := Status{
		Role: "backend", ID: "backend-2", Address: "127.0.0.1:7", PID: 42, StartedMs: 1_700_000_000_000, Healthy: true,
		Detail: "2 slots", Problems: Problems{{Code: health.DiskFull, Subject: "journal", Text: "no room", Age: time.Minute},
			{Code: "c"}},
		Admin: "127.0.0.1:9",
	}
	server := rpc.NewServer(host, rpc.DefaultConfig())
	defer server.Close()
	Serve(server, func(context.Context) Status { return want })
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })

	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	got, err := Ask(ctx, client, listener.Addr().String())
	require.NoError(t, err)
	require.Equal(t, want, got)

	earlier, err := client.Call(ctx, listener.Addr().String(), Method, nil)
	require.NoError(t, err)
	want.Admin, got = "", Status{}
	require.Equal(t, msgpack.Encode(&want), earlier, "an earlier program gets what it can read")
}

func TestTheFormatIsPinned(t *testing.T) {
	status := Status{Role: "r", ID: "i", Address: "a", PID: 1, StartedMs: 2, Healthy: true, Detail: "d",
		Problems: Problems{{Code: "c", Subject: "s", Text: "t", Age: 3 * time.Millisecond}}}
	golden, err := hex.DecodeString("9902a172a169a1610102c3a1649194a163a173a17403")
	require.NoError(t, err)
	require.Equal(t, golden, msgpack.Encode(&status))
	var got Status
	require.NoError(t, msgpack.Decode(golden, &got))
	require.Equal(t, status, got)

	status.Admin = "m"
	golden, err = hex.DecodeString("9a03a172a169a1610102c3a1649194a163a173a17403a16d")
	require.NoError(t, err)
	require.Equal(t, golden, msgpack.Encode(&status))
	got = Status{}
	require.NoError(t, msgpack.Decode(golden, &got))
	require.Equal(t, status, got)
}

func TestHostileBytesAreRefused(t *testing.T) {
	for _, text := range []string{
		"", "97", "9901a172a169a1610102c3a16490", "9902dbffffffff", "9902a172a169a1610102c3",
		"9902a172a169a1610102c3a1649000", "9902a172a169a1610102c3a164ddffffffff",
		"9902a172a169a1610102c3a1649193a163a173a174",
	} {
		b, err := hex.DecodeString(text)
		require.NoError(t, err)
		var status Status
		require.Error(t, msgpack.Decode(b, &status), "%q", text)
	}
}

func TestLongTextsAreCut(t *testing.T) {
	status := Status{Role: "r", Detail: strings.Repeat("x", 3*detailMax)}
	var got Status
	require.NoError(t, msgpack.Decode(msgpack.Encode(&status), &got))
	require.Len(t, got.Detail, detailMax)
}
