//go:build unix

package status_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/health"
	"chasqui/node/real"
)

// storedCopy is a run as one host has it.
type storedCopy struct {
	file string
	segmentstore.Stored
}

// storedRuns returns the copies of the runs that all backend hosts of a stopped cluster have, by the numbers of the
// runs.
func storedRuns(t *testing.T, data string, hosts int) map[uint64][]storedCopy {
	t.Helper()
	copies := map[queue.SegmentID]map[int]storedCopy{}
	for host := range hosts {
		dir := filepath.Join(data, fmt.Sprintf("backend-%d", host+1))
		opened, err := real.New(real.Options{Name: "test", DataDir: dir, ReadOnly: true})
		require.NoError(t, err)
		files, err := filepath.Glob(filepath.Join(dir, datadir.Snapshots, "*", "*.runs"))
		require.NoError(t, err)
		for _, file := range files {
			name, err := filepath.Rel(dir, file)
			require.NoError(t, err)
			runs, err := segmentstore.List(opened.Disk, filepath.ToSlash(name))
			require.NoError(t, err)
			for _, run := range runs {
				if copies[run.Segment] == nil {
					copies[run.Segment] = map[int]storedCopy{}
				}
				copies[run.Segment][host] = storedCopy{file, run}
			}
		}
		opened.Tasks.Stop()
	}
	all := map[uint64][]storedCopy{}
	for id, of := range copies {
		for host := range hosts {
			if len(of) == hosts {
				all[id.Number] = append(all[id.Number], of[host])
			}
		}
	}
	return all
}

// snapshotsSince returns how many replicas of slots have a snapshot that was written after a time.
func snapshotsSince(t *testing.T, data string, since time.Time) (replicas int) {
	t.Helper()
	folders, err := filepath.Glob(filepath.Join(data, "backend-*", datadir.Snapshots, "group-*"))
	require.NoError(t, err)
	for _, folder := range folders {
		files, err := os.ReadDir(folder)
		require.NoError(t, err)
		if slices.ContainsFunc(files, func(file os.DirEntry) bool {
			info, err := file.Info()
			return err == nil && !segmentstore.IsFile(file.Name()) && info.ModTime().After(since)
		}) {
			replicas++
		}
	}
	return replicas
}

// awaitSnapshots waits until some replicas have a new snapshot. What the Raft log has after the latest one is not lost.
func awaitSnapshots(t *testing.T, data string, replicas int) {
	t.Helper()
	require.Contains(t, drill.RunCommand(t, "queue create others"), "/others")
	since := time.Now()
	require.Eventually(t, func() bool {
		require.NotContains(t, drill.RunCommand(t, "msg send others x"), "error")
		return snapshotsSince(t, data, since) >= replicas
	}, drill.Patience, time.Millisecond)
}

// flip damages one byte of a copy.
func (c *storedCopy) flip(t *testing.T, at int) {
	t.Helper()
	file, err := os.OpenFile(c.file, os.O_RDWR, 0)
	require.NoError(t, err)
	var b [1]byte
	_, err = file.ReadAt(b[:], c.Offset+int64(at))
	require.NoError(t, err)
	b[0] ^= 0x55
	_, err = file.WriteAt(b[:], c.Offset+int64(at))
	require.NoError(t, err)
	require.NoError(t, file.Close())
}

// A long backlog is damaged on all three hosts of a cluster: most of it at different bytes, and one run at the same
// one. Consumers get everything but that run, after an operator has given it up.
func TestAQueueGoesOnWithoutWhatIsLost(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	t.Setenv("CHASQUI_OPEN_MESSAGES", "40")
	t.Setenv("CHASQUI_RUN_MESSAGES", "10")
	t.Setenv("CHASQUI_SNAPSHOT_ENTRIES", "10")
	command := drill.UpOf(t, "--slots=1")
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	t.Setenv("CHASQUI_DATA", command.Data)
	require.Contains(t, drill.RunCommand(t, "queue create orders"), "/orders")
	var bodies strings.Builder
	const messages = 400
	for i := range messages {
		fmt.Fprintf(&bodies, " order-%d-%s", i, strings.Repeat("x", 100))
	}
	require.Contains(t, drill.RunCommand(t, "msg send orders --lines <<"+bodies.String()), "sent 400")
	var runs map[uint64][]storedCopy
	require.Eventually(t, func() bool {
		runs = storedRuns(t, command.Data, 3)
		return len(runs) > 20
	}, drill.Patience, 100*time.Millisecond)
	require.Contains(t, drill.RunCommand(t, "queue give-up orders"), "no messages of orders are known to be lost")
	awaitSnapshots(t, command.Data, 3)
	s.Stop()

	runs = storedRuns(t, command.Data, 3)
	for _, copies := range runs {
		for host := range copies {
			copies[host].flip(t, (host+1)*copies[host].Size/4)
		}
	}
	numbers := slices.Sorted(maps.Keys(runs))
	for _, one := range runs[numbers[len(numbers)/2]] { // the same byte on all hosts
		one.flip(t, one.Size/3)
	}

	s = drill.StartSystem(t, command.Listen, command.RunUntil)
	received := 0
	require.Eventually(t, func() bool {
		received += strings.Count(drill.RunCommand(t, "msg receive orders -n 100 --delete --wait 1s"), "order-")
		r, _ := drill.RunStatus(t, "--data", command.Data)
		for _, p := range r.Problems {
			if p.Code == health.MessagesMissing {
				assert.Contains(t, p.Remedy, "chasqui queue give-up")
				return true
			}
		}
		return false
	}, drill.Patience, 10*time.Millisecond)
	saved := filepath.Join(t.TempDir(), "rescued.jsonl")
	var output string
	require.Eventually(t, func() bool {
		output = drill.RunCommand(t, "queue give-up orders")
		return strings.Contains(output, "add --save FILE --yes")
	}, drill.Patience, 100*time.Millisecond, "%s", output)
	require.Contains(t, output, "10 messages of orders would be lost, except for up to 10 that can still be read",
		"the wrong byte is within a body")
	require.Contains(t, drill.RunCommand(t, "queue give-up orders --yes"), "specify a new file with --save")
	output = drill.RunCommand(t, "queue give-up orders --yes -o json --save "+saved)
	require.NotContains(t, output, "error")
	require.Contains(t, output, `"given_up": 10`)
	text, err := os.ReadFile(saved)
	require.NoError(t, err)
	require.Equal(t, 9, strings.Count(string(text), "\n"), "a damaged message does not open")
	output = drill.RunCommand(t, "queue give-up orders --yes --save "+saved)
	require.Contains(t, output, "no messages of orders are known to be lost")

	require.Eventually(t, func() bool {
		received += strings.Count(drill.RunCommand(t, "msg receive orders -n 100 --delete --wait 1s"), "order-")
		return received >= messages-10
	}, drill.Patience, 10*time.Millisecond)
	require.Equal(t, messages-10, received)
	s.Stop()
}

// All hosts lose all files of a queue with two partitions. The status and the command name the same number, and one run
// of the command gives all of them up.
func TestAllLostMessagesAreCountedAndGivenUpAtOnce(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	t.Setenv("CHASQUI_OPEN_MESSAGES", "40")
	t.Setenv("CHASQUI_RUN_MESSAGES", "10")
	t.Setenv("CHASQUI_SNAPSHOT_ENTRIES", "10")
	command := drill.UpOf(t, "--slots=1")
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	t.Setenv("CHASQUI_DATA", command.Data)
	require.Contains(t, drill.RunCommand(t, "queue create orders ChasquiPartitions=2"), "/orders")
	const messages = 1000
	require.Contains(t, drill.RunCommand(t, "msg send orders --lines <<"+strings.Repeat(" order-", messages)), "sent 1000")
	require.Eventually(t, func() bool { return len(storedRuns(t, command.Data, 3)) > 40 }, drill.Patience,
		100*time.Millisecond)
	awaitSnapshots(t, command.Data, 3)
	s.Stop()
	files, err := filepath.Glob(filepath.Join(command.Data, "backend-*", datadir.Snapshots, "*", "*.runs"))
	require.NoError(t, err)
	for _, file := range files {
		require.NoError(t, os.Remove(file))
	}

	s = drill.StartSystem(t, command.Listen, command.RunUntil)
	var lost int
	require.Eventually(t, func() bool {
		_, refusal, _ := strings.Cut(drill.RunCommand(t, "queue give-up orders"), "nothing has changed. ")
		_, err := fmt.Sscanf(refusal, "%d messages of orders would be lost", &lost)
		return err == nil
	}, drill.Patience, 100*time.Millisecond)
	require.Greater(t, lost, messages/2)
	require.Eventually(t, func() bool {
		r, _ := drill.RunStatus(t, "--data", command.Data)
		var texts []string
		for _, p := range r.Problems {
			if p.Code == health.MessagesMissing {
				texts = append(texts, p.Text)
			}
		}
		return len(texts) == 1 && strings.HasPrefix(texts[0], fmt.Sprint(lost, " messages,"))
	}, drill.Patience, 500*time.Millisecond)
	require.NotContains(t, drill.RunCommand(t, "queue give-up orders --yes"), "error")

	received := 0
	require.Eventually(t, func() bool {
		received += strings.Count(drill.RunCommand(t, "msg receive orders -n 100 --delete --wait 1s"), "order-")
		return received >= messages-lost
	}, drill.Patience, 10*time.Millisecond)
	require.Equal(t, messages-lost, received)
	s.Stop()
}
