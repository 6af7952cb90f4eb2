package stoppedslot

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAStoppedReplicaWritesNoSnapshot(t *testing.T) {
	_, err := new(machine).Snapshot()
	require.ErrorIs(t, err, errors.ErrUnsupported)
}
