//go:build unix

package app_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
)

func TestTheConsoleIsThatOfAFrontendThatAnswers(t *testing.T) {
	data := t.TempDir()
	host := nodetest.RealHostIn(t, "up", data)
	frozen, err := host.Network.Listen("127.0.0.1:0") // the kernel accepts its connections
	require.NoError(t, err)
	defer frozen.Close()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	dead, alive := drill.FreeAddress(t), server.Listener.Addr().String()
	frontend := func(admin string) localcluster.Process {
		return localcluster.Process{Role: localcluster.Frontend, ID: admin, Admin: admin}
	}
	file := localcluster.New("127.0.0.1:1", 1, 0, []localcluster.Process{frontend(dead),
		frontend(frozen.Addr().String()), frontend(alive)})
	require.NoError(t, file.Save(host.Disk))
	require.Equal(t, alive, app.Answering(new(cli.Global), host, data, dead))
	require.Equal(t, dead, app.Answering(new(cli.Global), host, t.TempDir(), dead), "no other is known")
}
