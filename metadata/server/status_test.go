package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

func TestABackupFromBeforeARestoreDoesNotCount(t *testing.T) {
	require.EqualValues(t, 5, currentBackupMs(&catalog.Backups{LatestMs: 5}))
	require.Zero(t, currentBackupMs(&catalog.Backups{LatestMs: 5, RestoredMs: 6}))
	require.EqualValues(t, 7, currentBackupMs(&catalog.Backups{LatestMs: 7, RestoredMs: 6}))
}
