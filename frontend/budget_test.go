//go:build !race

package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The race detector makes pools forget their objects, which changes the count.
func TestASignedSendKeepsItsBudgetOfAllocations(t *testing.T) {
	require.LessOrEqual(t, testing.AllocsPerRun(1000, signedSend(t)), 54.0)
}
