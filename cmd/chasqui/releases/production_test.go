//go:build unix

package releases_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/stored"
	"chasqui/cmd/chasqui/drill"
	"chasqui/sim/scenario"
)

func TestServeAdoptsTheDirectoriesOfDevOfAllReleases(t *testing.T) {
	releases := scenario.Releases()
	if testing.Short() {
		releases = releases[len(releases)-1:]
	}
	for _, release := range releases {
		for _, name := range []string{"dev-sigint", "dev-sigkill"} {
			archive, err := filepath.Abs(filepath.Join(recordingsDir, release.Name(), name+".tar.gz"))
			require.NoError(t, err)
			t.Run(release.Name()+"/"+name, func(t *testing.T) {
				drill.Run(t, "", func(d *drill.Drill) {
					recorded := unpackRecording(d.T, archive, d.Folder)
					time.Sleep(time.Until(recorded.Time))
					d.Adopt("serve", recordedAlone+" --data data --listen 127.0.0.1:9324 --auth off"+drill.SmallJournal)
					d.SQS = d.Client(recordingKey)
					recorded.Messages.CheckRestored(d.T, d.SQS)
					if topic := recorded.Topic; topic != nil {
						d.Run("topic publish " + topic.Name + " after")
						stored.Drain(d.T, d.SQS, map[string][]string{topic.Queue: {topic.Published, "after"}})
					}
				})
			})
		}
	}
}
