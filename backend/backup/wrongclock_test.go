package backup

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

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

// clockBehind is a clock that is ten days behind.
type clockBehind struct{ node.Clock }

func (c clockBehind) Now() time.Time { return c.Clock.Now().Add(-10 * 24 * time.Hour) }

// successor stops the cluster, and returns another one with a queue.
func (s shelf) successor() shelf {
	s.stop()
	next := shelf{s.another(1, 1).withRoot(), s.Rotation}
	next.create("orders")
	return next
}

func TestTheBackupsOfASuccessorAreNewerWhateverTheirDates(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		lost := s.rotate(withClockAhead(s.installation())).Name

		second := s.successor()
		second.good()
		kept := second.good()
		second.has(lost, kept)
		require.Equal(t, kept, second.newest(false))
		require.Empty(t, second.inspect().Warnings)

		third := second.successor()
		behind := third.installation()
		behind.Host.Clock = clockBehind{behind.Host.Clock}
		require.Equal(t, third.rotate(behind).Name, third.newest(false))
		require.Empty(t, third.inspect().Warnings)
	})
}

func TestANewSeriesIsNewerThanABackupFromTheFuture(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		s.rotate(withClockAhead(s.installation()))
		s.NewSeries = true
		require.Equal(t, s.good(), s.newest(false))
	})
}

func TestAClusterThatBacksUpAgainIsTheNewestAgain(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		s.rotate(withClockAhead(s.installation()))
		other := shelf{s.another(1, 1).withRoot(), s.Rotation}
		other.create("orders")
		overtaking := other.good()
		require.Contains(t, strings.Join(s.inspect().Warnings, ""), "a restore would use "+overtaking)
		require.Equal(t, s.good(), s.newest(false))
	})
}

func TestADateInTheFutureDecidesNothingBetweenBackupsWithoutMarks(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		lost := s.rotate(withClockAhead(s.installation())).Name
		require.Equal(t, lost, s.newest(false), "there is no choice")

		next := s.successor()
		name := next.good()
		files, err := s.Place.Below(name).List(t.Context())
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasPrefix(file, afterPrefix) { // which a release of level 13 does not write
				require.NoError(t, s.Place.Below(name).Remove(t.Context(), file))
			}
		}
		require.Contains(t, next.newest(false), "the backup to use: /"+lost+" or /"+name)
	})
}

func TestAnInspectionWarnsOfALaterBackupThatCarriesAnotherKeyring(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		next := shelf{newCluster(t, 1, 1).withRoot(), s.Rotation} // which has another keyring
		next.create("orders")
		next.good()
		rival := s.rotate(s.installation())
		require.Empty(t, next.inspect().Warnings, "no restore with this cluster's keyring could use it")

		rival.Manifest.Keyring = "encrypted keys"
		require.NoError(t, s.Place.Below(rival.Name).Remove(t.Context(), ManifestName))
		require.NoError(t, rival.Manifest.write(t.Context(), s.Place.Below(rival.Name)))
		require.Contains(t, strings.Join(next.inspect().Warnings, ""), "a restore would use "+rival.Name)
	})
}
