package cli

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/identity"
)

func TestOnlyAFullDiskRestartsAProcess(t *testing.T) {
	for name, c := range map[string]struct {
		err               error
		before            string
		stopped, restarts bool
	}{
		"a full disk":               {err: node.ErrDiskFull, restarts: true},
		"no error":                  {},
		"an empty folder":           {err: identity.ErrNoRoomToBegin},
		"damage":                    {err: errors.Join(node.ErrDiskFull, node.ErrDamaged)},
		"a write after SIGTERM":     {err: node.ErrDiskFull, stopped: true},
		"a failure before the wait": {err: node.ErrDiskFull, before: "disk full"},
	} {
		t.Setenv(causeVariable, "")
		passed := ""
		r := &Restarter{Log: t.Output(), cause: c.before, exec: func() error {
			passed = os.Getenv(causeVariable)
			return errors.ErrUnsupported
		}}
		if c.stopped {
			r.Cancel()
		}
		r.IfDiskFull(c.err)
		require.Equal(t, c.restarts, passed != "", name)
	}
}
