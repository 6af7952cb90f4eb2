//go:build unix

package releases_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/stored"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

// The first releases with "serve --alone" and with topics have these levels.
const firstLevelAlone, firstLevelWithTopics = 11, 7

// recordingsDir has a directory for each release, with an archive for each of the recordedCases, and two with all
// features (releasedfeatures_test.go). The keys in the archives were generated for them, and protect nothing else.
const recordingsDir = "testdata/releases"

var recordMissing = flag.Bool("record", false, "build and run the releases that lack recordings in "+recordingsDir)

// firstLevelWithBackups is the level of the first release that has "chasqui backup".
const firstLevelWithBackups = 5

// recordedCase is a way in which a release leaves data behind.
type recordedCase struct {
	name       string
	firstLevel int    // earlier releases do not support the case
	server     string // the command that the release runs
	signal     syscall.Signal
	// snapshots makes the release take snapshots all the time. Otherwise so few messages are only in the journal.
	// "chasqui dev" has no setting for it.
	snapshots bool
	backup    bool // only a backup and the keyring are recorded
	// open starts the current version on the unpacked recording.
	open func(*drill.Drill)
}

const (
	recordedDev   = "dev --slots 2"
	recordedUp    = "up --slots 2 --balancers 1 --frontends 1"
	recordedAlone = "serve --slots 2 --alone --self 127.0.0.1"
)

var recordedCases = []recordedCase{
	{name: "dev-sigint", server: recordedDev, signal: syscall.SIGINT, open: openRecordedDev},
	{name: "dev-sigkill", server: recordedDev, signal: syscall.SIGKILL, open: openRecordedDev},
	{name: "up-sigint", server: recordedUp, signal: syscall.SIGINT, open: openRecordedCluster, snapshots: true},
	{name: "up-sigkill", server: recordedUp, signal: syscall.SIGKILL, open: openRecordedCluster},
	{name: "alone-sigint", server: recordedAlone, signal: syscall.SIGINT, open: openRecordedAlone, snapshots: true,
		firstLevel: firstLevelAlone},
	{name: "alone-sigkill", server: recordedAlone, signal: syscall.SIGKILL, open: openRecordedAlone,
		firstLevel: firstLevelAlone},
	{name: "backup", server: recordedDev, signal: syscall.SIGINT, open: restoreRecordedBackup, backup: true,
		firstLevel: firstLevelWithBackups},
}

// TestRecordedDataOfReleasesOpens starts the current version on data that each release has written. With -short it
// checks the messages and settings of only the oldest and the latest release. Of the others, it checks the replay.
func TestRecordedDataOfReleasesOpens(t *testing.T) {
	releases := scenario.Releases()
	for i, release := range releases {
		t.Run(release.Name(), func(t *testing.T) {
			open := func(t *testing.T, archive string, steps func(*drill.Drill)) {
				require.FileExists(t, archive, "docs/releasing.md says how to record it")
				if testing.Short() && i > 0 && i < len(releases)-1 {
					t.Skip("-short opens only the data of the oldest and the latest release")
				}
				drill.Run(t, "", steps)
			}
			workDir := t.TempDir()
			program := filepath.Join(workDir, "chasqui")
			build := sync.OnceValue(func() error { return bugs.BuildRelease("../../..", workDir, program, release.Commit) })
			directory, err := filepath.Abs(filepath.Join(recordingsDir, release.Name()))
			require.NoError(t, err)
			for _, name := range []string{featuresInJournal, featuresInSnapshots} {
				t.Run(name, func(t *testing.T) {
					archive := filepath.Join(directory, name+".tar.gz")
					_, err := os.Stat(archive)
					if os.IsNotExist(err) && *recordMissing {
						require.NoError(t, build())
						recordFeatures(t, release, program, directory)
					}
					open(t, archive, func(d *drill.Drill) {
						client, log := replayFeatures(d, release, name, archive)
						if name == featuresInJournal || !testing.Short() {
							checkFeatures(d, client, log)
						}
					})
				})
			}
			for _, c := range recordedCases {
				if release.Level < c.firstLevel {
					continue
				}
				t.Run(c.name, func(t *testing.T) {
					archive := filepath.Join(directory, c.name+".tar.gz")
					_, err := os.Stat(archive)
					if os.IsNotExist(err) && *recordMissing {
						require.NoError(t, build())
						c.record(t, release, program, archive)
					}
					open(t, archive, func(d *drill.Drill) { c.check(d, release, archive) })
				})
			}
		})
	}
}

func (c recordedCase) check(d *drill.Drill, release scenario.Release, archive string) {
	recorded := unpackRecording(d.T, archive, d.Folder)
	require.Equal(d, release.Commit, recorded.Commit)
	// Virtual time begins in 2000. It continues where the recording ended, so that no timeout has expired.
	time.Sleep(time.Until(recorded.Time))
	d.Setenv("CHASQUI_AUTH", "off")
	d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
	d.SQS = d.Client(recordingKey)
	if c.backup {
		checkExport(d, recorded.Messages)
	}
	c.open(d)
	if c.backup {
		recorded.Messages.CheckRestored(d.T, d.SQS)
	} else {
		recorded.Messages.Check(d.T, d.SQS)
	}
	if topic := recorded.Topic; topic != nil {
		d.Run("topic publish " + topic.Name + " after")
		stored.Drain(d.T, d.SQS, map[string][]string{topic.Queue: {topic.Published, "after"}})
	}
}

// checkExport reads a recorded backup without a cluster.
func checkExport(d *drill.Drill, want stored.Messages) {
	for name, bodies := range want.Waiting {
		var out bytes.Buffer
		require.NoError(d, d.Execute(d.Context(), "export backup - --data data --queue "+name, &out, io.Discard))
		var exported []string
		for line := range bytes.Lines(out.Bytes()) {
			var m struct{ Body string }
			require.NoError(d, json.Unmarshal(line, &m))
			exported = append(exported, m.Body)
		}
		if inFlight, ok := want.InFlight[name]; ok {
			bodies = append([]string{inFlight.Body}, bodies...)
		}
		require.ElementsMatch(d, bodies, exported, name)
	}
}

func openRecordedDev(d *drill.Drill) {
	d.Start("dev", recordedDev+" --data data")
	awaitRecordedServer(d)
}

func openRecordedAlone(d *drill.Drill) {
	d.Start("serve", recordedAlone+" --data data --listen 127.0.0.1:9324"+drill.SmallJournal)
	awaitRecordedServer(d)
}

// openRecordedCluster starts the three metadata hosts, the three backend hosts and the frontend of "chasqui up". That
// command itself starts processes, which cannot run in virtual time.
func openRecordedCluster(d *drill.Drill) {
	cluster := drill.ReadRecordedCluster(d.T, "data")
	for _, p := range cluster.Processes {
		if p.Role == localcluster.Metadata || p.Role == localcluster.Backend {
			d.Start(p.ID, strings.Join(cluster.Args(p, "data"), " ")+drill.SmallJournal)
		}
	}
	keyring := filepath.Join("data", identity.KeyringName)
	if !cluster.Keyring { // "chasqui up" also creates it for a release that had none
		d.Run("keyring create " + keyring)
	}
	frontend := cluster.Of(localcluster.Frontend)[0]
	d.Start(frontend.ID, fmt.Sprintf("frontend --id %s --listen 127.0.0.1:9324 --control %s --metadata %s --keyring %s %s",
		frontend.ID, frontend.RPC, strings.Join(cluster.Addresses(localcluster.Metadata), ","), keyring,
		strings.Join(cluster.KeyArgs(frontend.ID, "data"), " ")))
	awaitRecordedServer(d)
}

// restoreRecordedBackup starts with a data directory that has only the keyring.
func restoreRecordedBackup(d *drill.Drill) {
	openRecordedDev(d)
	d.Run("restore backup --data data")
}

func awaitRecordedServer(d *drill.Drill) {
	d.Await(func() error {
		_, err := d.SQS.ListQueues(d.Context(), &sqs.ListQueuesInput{})
		return err
	})
}
