package workload

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// lostMachines is a name whose addresses all refuse connections.
type lostMachines struct {
	Env
	addresses, dialled []string
}

func (l *lostMachines) Lookup(string) ([]string, error) { return l.addresses, nil }

func (l *lostMachines) Dial(address string, _ time.Duration) (net.Conn, error) {
	l.dialled = append(l.dialled, address)
	return nil, errRefused
}

func TestAClientTriesAllAddressesBeforeItRepeatsOne(t *testing.T) {
	env := &lostMachines{Env: newMachine(t, 1), addresses: []string{"a:1", "b:1", "c:1"}}
	c := &connection{env: env, random: env.Random("addresses")}
	for range 20 {
		env.dialled = nil
		for range env.addresses {
			_, err := c.open()
			require.ErrorIs(t, err, errRefused)
		}
		require.ElementsMatch(t, []string{"a:1", "b:1", "c:1"}, env.dialled)
	}
}
