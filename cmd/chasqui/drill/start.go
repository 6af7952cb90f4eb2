package drill

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/node/nodetest/ports"
)

// refusalTimeout is long enough to find out what is wrong on a busy machine.
const refusalTimeout = time.Minute

// Refused carries out a command line that must end with an error before anything is served.
func Refused(t *testing.T, args ...string) error {
	t.Helper()
	if slices.Contains([]string{"metadata", "backend", "frontend", "balancer", "tls"}, args[0]) {
		args = append(slices.Clone(args), "--plain-cluster")
	}
	ended := make(chan error, 1)
	go func() {
		exit := func(code int) { t.Errorf("exit with code %d", code) }
		ended <- app.Run(args, io.Discard, io.Discard, exit, OnlyCommandOf(args))
	}()
	select {
	case err := <-ended:
		require.Error(t, err, "%q", args)
		return err
	case <-time.After(refusalTimeout):
		require.FailNow(t, "it has started", "%q", args)
		return nil
	}
}

// FreeAddress returns an address that is reserved until the test ends.
func FreeAddress(t *testing.T) string {
	t.Helper()
	return ports.ForTest(t)
}
