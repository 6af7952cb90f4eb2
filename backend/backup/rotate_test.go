package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/memdisk"
)

// shelf is a place, and a cluster with a message.
type shelf struct {
	*cluster
	Rotation
}

func withShelf(t *testing.T, keep int, test func(t *testing.T, s shelf)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1).withRoot()
		c.create("orders")
		c.send("orders", "first")
		test(t, shelf{c, Rotation{Place: NewFolder(memdisk.New(), "all"), Name: "all", Keep: keep}})
	})
}

func (s shelf) rotate(in *Installation) *RotateResult {
	s.t.Helper()
	time.Sleep(time.Second)
	done, err := in.Rotate(s.t.Context(), s.Rotation)
	require.NoError(s.t, err)
	return done
}

func (s shelf) good() string {
	s.t.Helper()
	done := s.rotate(s.installation())
	require.NoError(s.t, errors.Join(done.Lacks, done.Undeleted))
	return done.Name
}

func (s shelf) incomplete() string {
	in := s.installation()
	in.SigningKey = func(context.Context, uint64, []*catalog.DataKey) ([]byte, error) { return nil, errDeleted }
	done := s.rotate(in)
	require.Error(s.t, done.Lacks)
	return done.Name
}

func (s shelf) has(names ...string) {
	s.t.Helper()
	found, err := s.Place.List(s.t.Context())
	require.NoError(s.t, err)
	require.ElementsMatch(s.t, names, found)
}

func (s shelf) newest(again bool) string {
	s.t.Helper()
	store, err := s.installation().Find(s.t.Context(), s.Place, again)
	if err != nil {
		return err.Error()
	}
	return store.(dated).name
}

func (s shelf) put(folder, file string) {
	require.NoError(s.t, dated{Place: s.Place.Below(folder)}.mark(s.t.Context(), file))
}

// with returns the shelf with a function that runs before each operation on a file, and can make it fail.
func (s shelf) with(before func(operation, name string) error) shelf {
	s.Place = hinderedPlace{s.Place, before}
	return s
}

func (s shelf) failing(operation, part string, err error) shelf {
	return s.with(func(o, name string) error {
		if o == operation && strings.Contains(name, part) {
			return err
		}
		return nil
	})
}

type hinderedPlace struct {
	Place
	before func(operation, name string) error
}

func (p hinderedPlace) Below(name string) Place { return hinderedPlace{p.Place.Below(name), p.before} }

func (p hinderedPlace) Create(ctx context.Context, name string) (io.WriteCloser, error) {
	if err := p.before("create", name); err != nil {
		return nil, err
	}
	return p.Place.Create(ctx, name)
}

func (p hinderedPlace) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := p.before("open", name); errors.Is(err, errDamaged) {
		return io.NopCloser(strings.NewReader("x")), nil
	} else if err != nil {
		return nil, err
	}
	return p.Place.Open(ctx, name)
}

func (p hinderedPlace) Remove(ctx context.Context, name string) error {
	if err := p.before("remove", name); err != nil {
		return err
	}
	return p.Place.Remove(ctx, name)
}

var errOutage = errors.New("the store is down")

func TestGoodAndIncompleteBackupsRotateApart(t *testing.T) {
	withShelf(t, 2, func(t *testing.T, s shelf) {
		s.incomplete()
		require.Contains(t, s.newest(false), "no good backup")
		s.good()
		a, b := s.good(), s.good()
		s.incomplete()
		x, y := s.incomplete(), s.incomplete()
		s.has(a, b, x, y)
		require.Equal(t, b, s.newest(false))
		s.has(b, s.good(), x, y)
	})
}

func TestTheAdviceForAnOldCopyFitsIntoAReport(t *testing.T) {
	text := newDated(NewFolder(memdisk.New(), "all"), time.Now(), 1, 1_000_000_000).unknown().Error()
	require.Equal(t, text, cut(text))
}

func TestADamagedBackupDoesNotDisplaceAnIntactOne(t *testing.T) {
	withShelf(t, 3, func(t *testing.T, s shelf) {
		intact := s.good()
		truncated := s.rotate(s.installation())
		s.truncate(truncated.Name, truncated.Slots[0].Name, 1)
		lacking := s.rotate(s.installation())
		s.has(intact, truncated.Name, lacking.Name)
		require.NoError(t, s.Place.Below(lacking.Name).Remove(t.Context(), lacking.Catalog.Name))
		next := s.good()
		s.has(intact, lacking.Name, next)
		s.has(intact, next, s.good())
	})
}

func TestRotationDeletesOnlyItsOwnFiles(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		first := s.good()
		for range 12 { // failed turns, which have used the serial numbers below
			_, err := s.installation().Rotate(t.Context(), s.failing("create", "", errOutage).Rotation)
			require.ErrorIs(t, err, errOutage)
		}
		s.put(first, "notes")
		s.put(first+"-kept", markGood)
		s.put("2026-12-21", ManifestName)
		s.put(first+"0", "0123456789abcdef-slot-0") // an interrupted backup
		s.put("2999"+first[4:]+"1", markGood)       // a backup by a wrong clock
		s.put(first+"2", ManifestName)              // an unchecked backup
		s.has(first, first+"-kept", "2026-12-21", s.good())
		s.Place = s.Place.Below(first)
		s.has("notes")
	})
}

func TestAFailedBackupDeletesNothingAndDoesNotCount(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		first := s.good()
		before, err := s.catalog.Backups(s.soon())
		require.NoError(t, err)
		for _, broken := range []shelf{
			s.failing("create", "slot", errOutage), s.failing("create", ManifestName, errOutage),
			s.failing("create", markGood, errOutage), s.failing("open", "slot", errOutage),
			s.failing("open", "slot", errDamaged), s.failing("open", "queues", errDamaged),
			s.failing("open", ManifestName, errDamaged),
		} {
			time.Sleep(time.Second)
			_, err := s.installation().Rotate(t.Context(), broken.Rotation)
			require.Error(t, err)
			s.has(first)
		}
		_, err = s.installation().Watch(t.Context(), s.Rotation)
		require.NoError(t, err)
		after, err := s.catalog.Backups(s.soon())
		require.NoError(t, err)
		require.InDelta(t, before.LatestMs, after.LatestMs, 100, "a report takes some milliseconds")
		require.Equal(t, before.Turns.Destinations, after.Turns.Destinations)

		done := s.failing("remove", "slot", errOutage).rotate(s.installation())
		require.ErrorIs(t, done.Undeleted, errOutage)
		require.Equal(t, done.Name, s.newest(false))
		done = s.failing("remove", "slot", fs.ErrPermission).rotate(s.installation())
		require.ErrorContains(t, done.Undeleted, "change its owner")
		s.has(s.good())
	})
}

func TestANewClusterNeitherDeletesNorHidesTheBackupsOfTheLostOne(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		lost := s.good()
		s.stop()
		stranger := shelf{newCluster(t, 1, 1).withRoot(), s.Rotation} // which has another keyring
		stranger.good()
		require.Contains(t, stranger.newest(false), "no good backup", "its own empty backup is no answer")
		require.Regexp(t, lost+": this backup's signature does not match .* only at its first start", stranger.newest(false))
		stranger.create("orders")
		foreign := stranger.good()
		stranger.stop()

		s.cluster = s.another(1, 1)
		s.good()
		s.has(lost, foreign, s.good())
		require.Equal(t, lost, s.newest(false))
		latestMs := func() int64 {
			noted, err := s.catalog.Backups(s.soon())
			require.NoError(t, err)
			return noted.LatestMs
		}
		emptyMs := latestMs()
		require.Empty(t, s.restore(s.Place.Below(lost), takeOver))
		require.Positive(t, latestMs(), "the restored backup counts")
		require.Less(t, latestMs(), emptyMs, "the backups of the empty cluster do not count")
		s.Every = 24 * time.Hour
		restored := s.good()
		s.has(lost, foreign, restored)
		require.Equal(t, restored, s.newest(false))
		require.Equal(t, lost, s.newest(true))
		require.Equal(t, []string{"first"}, bodiesOf(s.drain("orders")))
	})
}

func TestAnEmptyBackupDoesNotStandInForTheBackupsOfALostCluster(t *testing.T) {
	for name, leave := range map[string]func(s shelf) string{
		"incomplete": shelf.incomplete,
		"copied without empty files": func(s shelf) string {
			name := s.good()
			require.NoError(s.t, s.Place.Below(name).Remove(s.t.Context(), markGood))
			return name
		},
	} {
		t.Run(name, func(t *testing.T) {
			withShelf(t, 1, func(t *testing.T, s shelf) {
				lost := leave(s)
				s.stop()
				s.cluster = s.another(1, 1)
				s.good()
				s.good()
				require.Regexp(t, "no good backup.* /"+lost, s.newest(false))
			})
		})
	}
}

func TestOnlyDamageLeadsToAnOlderBackup(t *testing.T) {
	withShelf(t, 2, func(t *testing.T, s shelf) {
		older, newer := s.good(), s.rotate(s.installation())
		require.Equal(t, older, s.failing("open", newer.Slots[0].Name, errDamaged).newest(false))
		require.Contains(t, s.failing("open", newer.Slots[0].Name, errOutage).newest(false), errOutage.Error())
		require.NoError(t, s.Place.Below(newer.Name).Remove(t.Context(), ManifestName))
		require.Equal(t, older, s.newest(false))
	})
}

func TestMachinesMakeOneBackupForEachPeriodAndPlace(t *testing.T) {
	withShelf(t, 9, func(t *testing.T, s shelf) {
		s.Every = time.Hour
		slow := s.with(func(operation, name string) error {
			if name == markGood {
				time.Sleep(2 * leaseTime)
			}
			return nil
		})
		var machines sync.WaitGroup
		names := make([]string, 3)
		for i := range names {
			in := s.installation()
			machines.Go(func() {
				if done, err := in.Rotate(t.Context(), slow.Rotation); assert.NoError(t, err) {
					names[i] = done.Name
				}
			})
		}
		machines.Wait()
		s.has(slices.Max(names))
		s.stop()
		time.Sleep(time.Hour)
		s.start()
		require.NotEmpty(t, s.good())
		require.Empty(t, s.good())
		s.Name, s.Place = "another place", NewFolder(memdisk.New(), "all")
		require.NotEmpty(t, s.incomplete())
		require.Empty(t, s.incomplete())
	})
}

func TestABackupThatHasLostItsTurnDeletesNothing(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		first := s.good()
		_, err := s.installation().Rotate(t.Context(), s.with(func(_, name string) error {
			if name != markGood {
				return nil
			}
			known, err := s.catalog.Backups(s.soon())
			require.NoError(t, err)
			return s.catalog.NoteBackup(s.soon(),
				catalog.BackupNote{Step: catalog.TurnHeld, Backup: 2, IfVersion: known.Turns.Version})
		}).Rotation)
		require.ErrorContains(t, err, "no backup was deleted")
		require.NoError(t, verify(t.Context(), s.Place.Below(first), quiet, nil))
		began := time.Now()
		s.has(s.good()) // the holder of the turn is dead
		require.InDelta(t, leaseTime, time.Since(began), float64(renewPause))
	})
}

func TestAHangingBackupLosesItsTurn(t *testing.T) {
	if testing.Short() {
		t.Skip("half an hour of a cluster takes some seconds")
	}
	withShelf(t, 1, func(t *testing.T, s shelf) {
		other := sync.OnceValue(s.good)
		_, err := s.installation().Rotate(t.Context(), s.with(func(operation, _ string) error {
			if operation == "create" {
				other()
			}
			return nil
		}).Rotation)
		require.ErrorContains(t, err, "no progress")
		s.has(other())
	})
}

func TestWhenABackupIsDue(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	hour := func(n int) time.Time { return day.Add(time.Duration(n) * time.Hour) }
	for _, c := range []struct {
		good, incomplete int
		want             time.Time
	}{{-1, -9, day}, {1, -9, hour(24)}, {1, 23, hour(24)}, {-1, 2, hour(8)}, {999, 999, time.Time{}}} {
		due, _ := (&Rotation{Every: 24 * time.Hour}).next(
			catalog.DestinationTimes{GoodMs: hour(c.good).UnixMilli(), IncompleteMs: hour(c.incomplete).UnixMilli()}, hour(3))
		require.Equal(t, c.want, due, c)
	}
}
