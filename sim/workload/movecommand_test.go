package workload

import (
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// oneMachineOn accepts connections only at the address "on".
type oneMachineOn struct{ Env }

func (oneMachineOn) Dial(address string, _ time.Duration) (net.Conn, error) {
	if address != "on" {
		return nil, os.ErrDeadlineExceeded
	}
	near, far := net.Pipe()
	return near, far.Close()
}

func TestATypedCommandAvoidsMachinesThatAreOff(t *testing.T) {
	operator := &thread{env: oneMachineOn{}, random: rand.New(rand.NewPCG(1, 1))}
	for range 20 {
		require.Equal(t, "on", operator.reachable([]string{"off", "on", "lost"}))
	}
	require.Equal(t, "off", operator.reachable([]string{"off"}))
}
