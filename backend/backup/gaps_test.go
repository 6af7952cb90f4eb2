package backup

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/segmentstore"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node/memdisk"
)

func replicated(c *cluster) { c.copies = c.backends }

// destroy overwrites a segment of a queue on all hosts.
func (c *cluster) destroy(name string, number uint64) {
	time.Sleep(10 * time.Second)
	id, copies := c.record(name).ID, 0
	for _, disk := range c.disks {
		for _, file := range disk.Files() {
			if !segmentstore.IsFile(path.Base(file.Name)) {
				continue
			}
			stored, err := segmentstore.List(disk, file.Name)
			require.NoError(c.t, err)
			for _, s := range stored {
				if s.Segment.Partition.Queue == id && s.Segment.Number == number {
					require.NoError(c.t, disk.Corrupt(file.Name, s.Offset, bytes.Repeat([]byte{0xff}, int(s.Size))))
					copies++
				}
			}
		}
	}
	require.Equal(c.t, c.backends, copies)
}

func padded(n, size int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("g:%03d", i)+strings.Repeat("x", size))
	}
	return bodies
}

// moveWithGap restores a backup into another cluster, and returns how many messages of a queue it lacks.
func (c *cluster) moveWithGap(name string) (restored *cluster, lost int) {
	store := NewFolder(memdisk.New(), "monday")
	made, err := c.installation().Take(c.t.Context(), store)
	require.NoError(c.t, err)
	require.Len(c.t, made.Gaps, 1)
	named := fmt.Sprintf("%s/%s: %d of its messages", account, name, made.Gaps[0].Messages)
	require.ErrorContains(c.t, made.Lacks, named)
	b, err := Open(c.t.Context(), store, quiet, nil)
	require.NoError(c.t, err)
	summary, err := b.Summary(func(*catalog.DataKey) error { return nil })
	require.NoError(c.t, err)
	require.Len(c.t, summary.Failures, 1)
	restored = c.another(1, 1)
	require.Contains(c.t, fmt.Sprint(restored.restore(store, takeOver)), named)
	return restored, made.Gaps[0].Messages
}

func TestABackupSavesAllButALostSegment(t *testing.T) {
	for name, attributes := range map[string][]string{
		"backlog": nil, "backlog.fifo": nil, "delayed": {"DelaySeconds", "120"}, "in-flight": nil,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, sent := newCluster(t, 3, 1, replicated).withRoot(), padded(80, 2000)
				if isFIFO(name) { // a body is also the deduplication ID
					sent = padded(80, 10)
				}
				c.create(name, attributes...)
				c.create("other")
				c.send("other", "a")
				for batch := range slices.Chunk(sent, 5) {
					if c.send(name, batch...); name == "in-flight" { // only their bodies go to the disk
						c.receive(name, 5, 600)
					}
				}
				c.destroy(name, 3)
				restored, lost := c.moveWithGap(name)
				if c.stop(); name == "delayed" {
					time.Sleep(2 * time.Minute)
				}
				got := bodiesOf(restored.drain(name))
				require.Equal(t, len(sent)-lost, len(got))
				require.Subset(t, sent, got)
				require.Len(t, restored.drain("other"), 1)
			})
		})
	}
}

func TestABackupWaitsOnceForAHostThatMayHaveALostSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, replicated).withRoot()
		c.create("q")
		c.send("q", padded(80, 10)...)
		c.destroy("q", 3)
		for _, stop := range slices.Backward(c.stops[c.lastBackend[0]:c.lastBackend[1]]) {
			stop()
		}
		c.stops = slices.Delete(c.stops, c.lastBackend[0], c.lastBackend[1])
		time.Sleep(5 * time.Second)
		began := time.Now()
		made, err := c.installation().Take(t.Context(), NewFolder(memdisk.New(), "monday"))
		require.NoError(t, err)
		require.Len(t, made.Gaps, 1)
		require.WithinRange(t, time.Now(), began.Add(doubtPatience), began.Add(2*doubtPatience))
	})
}

func TestReadersOfALogKeepTheirPlacesAroundALostSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sent := newCluster(t, 1, 1).withRoot(), padded(100, 20_000)
		c.create("log", "ChasquiRetention", "log")
		c.create("behind", "ChasquiLog", "log")
		c.create("ahead", "ChasquiLog", "log")
		c.send("log", sent[:95]...)
		c.drain("ahead")
		c.send("log", sent[95:]...)
		c.destroy("log", 4)
		restored, lost := c.moveWithGap("log")
		require.Equal(t, 5, len(restored.drain("ahead")))
		require.Equal(t, len(sent)-lost, len(restored.drain("behind")))
	})
}

func TestAKeyringThatDecryptsNothingSignsNoBackup(t *testing.T) {
	for _, withMessages := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 1).withRoot()
			if withMessages {
				c.create("q")
				c.send("q", "a")
			}
			damaged, err := encryption.NewKeyring(c.host(operatorAt).Random)
			require.NoError(t, err)
			c.stop()
			c.keyring = damaged
			c.start()
			time.Sleep(identityLag)
			made, err := c.installation().Take(t.Context(), NewFolder(memdisk.New(), "monday"))
			require.NoError(t, err)
			require.ErrorContains(t, made.Lacks, "a keyring that matches")
			require.Empty(t, made.Signature)
		})
	}
}
