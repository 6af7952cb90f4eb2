package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
)

func TestAnEarlierProgramRefusesTheDataOfALaterOne(t *testing.T) {
	disk := memdisk.New()
	boot(t, disk)
	require.NoError(t, WriteLevel(disk, level.Newest))
	boot(t, disk)
	require.NoError(t, WriteLevel(disk, level.Newest+1))
	_, err := Claim(hostOn(t, disk), "backend", "backend-1", 0)
	require.ErrorContains(t, err, "start a newer version of chasqui")
	require.NotErrorIs(t, err, node.ErrDamaged)

	require.NoError(t, WriteFile(disk, levelName, []byte("two")))
	_, err = Claim(hostOn(t, disk), "backend", "backend-1", 0)
	require.ErrorIs(t, err, node.ErrDamaged)
}
