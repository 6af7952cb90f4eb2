package disk

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSegmentsDoNotCountAsSnapshots(t *testing.T) {
	var w Written
	w.add("snapshots/group-1/1.snap.tmp", []byte("a"))
	w.add("snapshots/group-1/1.runs", []byte("bb"))
	w.add("wal/1.wal", make([]byte, 4))
	require.Equal(t, Written{Snapshots: 1, Data: 2, Zeros: 4}, w)
}
