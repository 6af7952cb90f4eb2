package catalog

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

// Two releases that word their rejections differently have the same state, and therefore the same digest.
func TestTheWordingOfRejectionsIsNotReplicatedState(t *testing.T) {
	const results = 1000
	large := &Result{Queue: &Queue{Tags: map[string]string{"": strings.Repeat("x", requestBytesMax-results*10)}}}
	largeID := RequestID{15: 1}
	withWording := func(detail string, level int) (c *Catalog) {
		c = New()
		c.SetLevel(level)
		for i := range results {
			var id RequestID
			binary.BigEndian.PutUint64(id[:], uint64(i+1))
			c.remember(id, &Result{Code: Conflict, Detail: detail})
		}
		return c
	}
	snapshotOf := func(c *Catalog) []byte {
		var b bytes.Buffer
		_, err := c.Snapshot().WriteTo(&b)
		require.NoError(t, err)
		return b.Bytes()
	}
	for _, level := range []int{12, 13} {
		isCurrent := level == 13
		short, long := withWording("short", level), withWording("a much longer wording", level)
		require.Equal(t, isCurrent, bytes.Equal(snapshotOf(short), snapshotOf(long)), "level %d", level)

		cached, _ := long.CachedResult(RequestID{7: 1})
		require.Equal(t, "a much longer wording", cached.Detail, "a retry still gets the explanation")

		short.remember(largeID, large)
		long.remember(largeID, large)
		require.Equal(t, results+1, short.results.byAge.Len())
		require.Equal(t, isCurrent, long.results.byAge.Len() == results+1, "level %d", level)
	}

	short, long := withWording("short", 12), withWording("a much longer wording", 12)
	short.SetLevel(13)
	long.SetLevel(13)
	require.Equal(t, snapshotOf(short), snapshotOf(long), "the texts from before the rise count no longer")
}

func TestAnInvalidatedReportStoresItsReasonAsANumber(t *testing.T) {
	const text = "its backups are from before the restore into this cluster"
	invalidatedAt := func(level int) *BackupReport {
		b := Backups{Reports: []BackupReport{{Destination: "d", Problem: "an earlier problem"}}}
		b.invalidateReports(InvalidatedByRestore, oldRulesAt(level))
		return &b.Reports[0]
	}
	old, current := invalidatedAt(12), invalidatedAt(13)
	require.Equal(t, &BackupReport{Destination: "d", Problem: text}, old)
	require.Equal(t, &BackupReport{Destination: "d", Invalidation: InvalidatedByRestore}, current)

	var decoded BackupReport
	require.NoError(t, msgpack.Decode(msgpack.Encode(current), &decoded))
	require.Equal(t, text, decoded.Explain())
}
