package node_test

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/node"
	"chasqui/node/nodetest"

	"github.com/stretchr/testify/require"
)

// A host that starts a moment later than others is no news, and one that stays away is told once.
func TestOnlyLongOutagesAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		host := nodetest.RealHost(t)
		host.Log = slog.New(slog.NewTextHandler(&log, nil))
		var outage node.Outage
		try := func(seconds int, err error) {
			for range seconds {
				outage.Record(host, err, "it is away", "it is back", "address", "m-1")
				time.Sleep(time.Second)
			}
		}
		away := errors.New("connection refused")
		try(5, away)
		try(2, nil)
		require.Empty(t, log.String())
		try(30, away)
		require.Equal(t, 1, strings.Count(log.String(), `level=WARN msg="it is away" address=m-1 error="connection refused"`))
		try(3, nil)
		require.Equal(t, 1, strings.Count(log.String(), `level=INFO msg="it is back" address=m-1`))
		require.Equal(t, 2, strings.Count(log.String(), "\n"))
	})
}
