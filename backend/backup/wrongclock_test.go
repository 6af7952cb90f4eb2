package backup

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/node"
	"chasqui/node/memdisk"
)

// clockAhead is a clock that is ten days ahead.
type clockAhead struct{ node.Clock }

func (c clockAhead) Now() time.Time { return c.Clock.Now().Add(10 * 24 * time.Hour) }

func withClockAhead(in *Installation) *Installation {
	in.Host.Clock = clockAhead{in.Host.Clock}
	return in
}

func TestABackupFromTheFutureIsRestoredWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		lost.create("orders")
		lost.create("steps.fifo")
		lost.send("orders", "due")
		lost.sqs("SendMessage", "orders", document{"MessageBody": "delayed", "DelaySeconds": 900})
		lost.send("steps.fifo", "g0:due")
		store := lost.take(withClockAhead(lost.installation()))
		lost.stop()

		c := lost.another(1, 1)
		ctx, cancel := context.WithTimeout(t.Context(), deduplicated+time.Minute)
		defer cancel()
		_, err := c.installation().Restore(ctx, store, takeOver)
		require.NoError(t, err)
		require.Equal(t, []string{"due"}, bodiesOf(c.drain("orders")))
		require.Equal(t, []string{"g0:due"}, bodiesOf(c.drain("steps.fifo")))
	})
}

func TestABackupFromTheFutureDoesNotHideThoseOfTheNextCluster(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		s = s.on("machine", NewFolder(memdisk.New(), "all"))
		s.good()
		require.NotEmpty(t, s.rotate(withClockAhead(s.installation())).Name)
		require.NotEmpty(t, s.good(), "the corrected clock makes a backup due")
		require.Empty(t, s.good())
		s.stop()

		next := shelf{s.another(1, 1).withRoot(), s.Rotation}
		next.create("orders")
		require.Equal(t, next.good(), next.newest(false))
		require.Empty(t, next.inspect().Warnings)
	})
}

func TestAnInspectionWarnsOfALaterBackupThatCarriesAnotherKeyring(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		rival := s.rotate(withClockAhead(s.installation()))
		s.stop()
		keyring, err := encryption.NewKeyring(s.host(operatorAt).Random)
		require.NoError(t, err)
		s.keyring = keyring
		next := shelf{s.another(1, 1).withRoot(), s.Rotation}
		next.create("orders")
		next.good()
		require.Empty(t, next.inspect().Warnings, "no restore with this cluster's keyring could use it")

		rival.Manifest.Format, rival.Manifest.Keyring = formatWithKeyring, "encrypted keys"
		require.NoError(t, s.Place.Below(rival.Name).Remove(t.Context(), ManifestName))
		require.NoError(t, rival.Manifest.write(t.Context(), s.Place.Below(rival.Name)))
		require.Contains(t, strings.Join(next.inspect().Warnings, ""), "a restore would use "+rival.Name)
	})
}
