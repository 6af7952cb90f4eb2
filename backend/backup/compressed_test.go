package backup

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node/level/feature"
)

func TestCompressedMessagesAreRestoredOnlyAtTheLevelOfTheirBackup(t *testing.T) {
	for name, attributes := range map[string][]string{
		"standard":   nil,
		"log":        {"ChasquiRetention", "log"},
		"leaderless": {"ChasquiReplication", "leaderless"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				body := strings.Repeat("order ", 10_000)
				lost := newCluster(t, 1, 2).withRoot()
				lost.create("q", attributes...)
				lost.send("q", body)
				store := lost.take(lost.installation())
				lost.stop()
				manifest, err := ReadManifest(t.Context(), store)
				require.NoError(t, err)
				require.Equal(t, format, manifest.Format, "the last release must not try to read it")

				held := lost.another(1, 1, atLevel(feature.TaggedFields-1)).withRoot()
				_, err = held.installation().Restore(t.Context(), store, RestoreOptions{})
				require.ErrorContains(t, err, "the backup needs level")
				held.stop()

				c := lost.another(1, 1).withRoot()
				require.Empty(t, c.restore(store, RestoreOptions{}))
				require.Equal(t, []string{body}, bodiesOf(c.drain("q")))
			})
		})
	}
}
