package backup

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/memdisk"
)

func (s shelf) inspect() *Inspection {
	s.t.Helper()
	found, err := s.installation().Inspect(s.t.Context(), s.Place)
	require.NoError(s.t, err)
	return found
}

func (s shelf) known() *catalog.Backups {
	s.t.Helper()
	known, err := s.catalog.Backups(s.soon())
	require.NoError(s.t, err)
	return known
}

func (s shelf) restorableMs() int64 { return s.known().RestorableMs(time.Now().UnixMilli()) }

// on returns the shelf as a host with a daily schedule sees it.
func (s shelf) on(machine string, place Place) shelf {
	s.Place, s.Machine, s.Every, s.WatchEvery = place, machine, 24*time.Hour, time.Minute
	return s
}

func (s shelf) truncate(name, file string, size int64) {
	folder := s.Place.(*Folder)
	opened, err := folder.disk.Open(path.Join(folder.name, name, file))
	require.NoError(s.t, err)
	require.NoError(s.t, errors.Join(opened.Truncate(size), opened.Close()))
}

// forbidding returns the shelf as a user sees it who may not enter the directories of some backups.
func (s shelf) forbidding(names ...string) shelf {
	s.Place = forbiddingPlace{s.Place, names}
	return s
}

type forbiddingPlace struct {
	Place
	names []string
}

func (p forbiddingPlace) Below(name string) Place {
	if slices.Contains(p.names, name) {
		return closedPlace{hinderedPlace{p.Place.Below(name), func(string, string) error { return fs.ErrPermission }}}
	}
	return p.Place.Below(name)
}

type closedPlace struct{ Place }

func (closedPlace) List(context.Context) ([]string, error) { return nil, fs.ErrPermission }

func TestAnInspectionChoosesAsARestoreDoes(t *testing.T) {
	withShelf(t, 99, func(t *testing.T, s shelf) {
		require.ErrorIs(t, s.inspect().Problem, ErrNoBackup)
		intact := s.good()
		remove := func(name, file string) { require.NoError(t, s.Place.Below(name).Remove(t.Context(), file)) }
		for _, damage := range []func(made *RotateResult){
			func(made *RotateResult) { remove(made.Name, made.Slots[0].Name) },
			func(made *RotateResult) { remove(made.Name, made.Catalog.Name) },
			func(made *RotateResult) { remove(made.Name, ManifestName) },
			func(made *RotateResult) { remove(made.Name, markGood) },
			func(made *RotateResult) { s.truncate(made.Name, made.Slots[0].Name, 1) },
			func(made *RotateResult) { s.truncate(made.Name, ManifestName, 40) },
			func(made *RotateResult) {
				remove(made.Name, ManifestName)
				made.Messages++ // which the signature does not cover
				require.NoError(t, made.Manifest.write(t.Context(), s.Place.Below(made.Name)))
			},
		} {
			made := s.rotate(s.installation())
			require.Equal(t, made.Name, s.inspect().Name)
			damage(made)
			found := s.inspect()
			require.NoError(t, found.Problem)
			require.Equal(t, []string{intact, intact}, []string{s.newest(false), found.Name})
		}

		in := s.installation()
		in.Keys = func(context.Context, uint64) ([][]byte, error) { return [][]byte{[]byte("another keyring")}, nil }
		found, err := in.Inspect(t.Context(), s.Place)
		require.NoError(t, err)
		require.ErrorContains(t, found.Problem, "this backup's signature does not match")
		in.Keys = func(context.Context, uint64) ([][]byte, error) { return nil, errOutage }
		found, err = in.Inspect(t.Context(), s.Place)
		require.NoError(t, err)
		require.ErrorContains(t, found.Problem, "keys are not available")
		require.ErrorIs(t, s.failing("open", ManifestName, errOutage).inspect().Problem, errOutage)
	})
}

// describedPlace is a place with the listing of a bucket, in which one file has a given description.
type describedPlace struct {
	Place
	name string
	file ListedFile
}

func (p describedPlace) Below(name string) Place {
	return describedPlace{p.Place.Below(name), p.name, p.file}
}

func (p describedPlace) Describe(ctx context.Context) (map[string]ListedFile, error) {
	names, err := p.List(ctx)
	files := map[string]ListedFile{}
	for _, name := range names {
		files[name] = ListedFile{}
	}
	files[p.name] = p.file
	return files, err
}

func TestAnInspectionNoticesTruncatedAndArchivedObjects(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		older, newest := s.good(), s.rotate(s.installation())
		inspectWith := func(file ListedFile) *Inspection {
			bucket := s
			bucket.Place = describedPlace{s.Place, newest.Slots[0].Name, file}
			return bucket.inspect()
		}
		require.Equal(t, newest.Name, inspectWith(ListedFile{Bytes: newest.Slots[0].Bytes, HasSize: true}).Name)
		require.Equal(t, older, inspectWith(ListedFile{Bytes: 1, HasSize: true}).Name)
		require.ErrorIs(t, inspectWith(ListedFile{Archived: true}).Problem, errArchived)
	})
}

func TestADestinationThatLosesItsBackupIsReportedAndRefilled(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		s = s.on("a", s.Place)
		require.False(t, s.rotate(s.installation()).Lost)
		require.Empty(t, s.good())
		require.Positive(t, s.restorableMs())

		broken := s
		broken.Place, broken.OpenError = nil, errOutage
		_, err := s.installation().Watch(t.Context(), broken.Rotation)
		require.ErrorIs(t, err, errOutage)
		require.Zero(t, s.restorableMs())
		require.Zero(t, s.known().Reports[0].LostMs, "an outage is no loss")

		s.Place = NewFolder(memdisk.New(), "all") // the empty mount point
		seen, err := s.installation().Watch(t.Context(), s.Rotation)
		require.NoError(t, err)
		require.True(t, seen.Lost)
		require.Zero(t, s.restorableMs())
		s.has(s.good())
		require.Positive(t, s.restorableMs())
		require.Positive(t, s.known().Reports[0].LostMs)
	})
}

func TestAMistypedDestinationDoesNotHideABackupElsewhere(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		_, err := s.installation().Take(t.Context(), NewFolder(memdisk.New(), "single"))
		require.NoError(t, err)
		beganMs := s.restorableMs()
		require.Positive(t, beganMs)

		missing := s
		missing.Place, missing.OpenError = nil, errOutage
		for _, broken := range []shelf{missing, s.failing("create", "", errOutage)} {
			_, err := s.installation().Rotate(t.Context(), broken.Rotation)
			require.ErrorIs(t, err, errOutage)
			require.Equal(t, beganMs, s.restorableMs())
		}

		s.good()
		_, err = s.installation().Rotate(t.Context(), missing.Rotation)
		require.ErrorIs(t, err, errOutage)
		require.Zero(t, s.restorableMs(), "the failure of a destination that was in use counts")
	})
}

func TestMachinesWithTheirOwnDirectoriesEachMakeOneBackup(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		machines := []shelf{s.on("a", s.Place), s.on("b", NewFolder(memdisk.New(), "all"))}
		for round := range 3 {
			for _, machine := range machines {
				done := machine.rotate(s.installation())
				require.Equal(t, round == 0, done.Manifest != nil)
				require.False(t, done.Lost)
				require.NoError(t, done.Found.Problem)
			}
		}
	})
}

func TestBackupsFromBeforeARestoreDoNotCount(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		lost := s.good()
		s.stop()
		s.cluster = s.another(1, 1)
		s = s.on("a", s.Place)
		s.good()
		require.Positive(t, s.restorableMs())
		time.Sleep(time.Second)
		require.Empty(t, s.restore(s.Place.Below(lost), takeOver))
		require.Zero(t, s.restorableMs(), "at once, and before the next inspection")
		require.ErrorContains(t, s.inspect().Problem, "before the restore")
		done := s.rotate(s.installation())
		require.EqualValues(t, 1, done.Messages)
		require.False(t, done.Lost)
		require.Positive(t, s.restorableMs())
	})
}

func TestABackupOfAnotherUnixUserStopsOnlyARestoreOfOlderData(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		s = s.on("a", s.Place)
		theirs := s.good()
		b := s.on("b", s.Place).forbidding(theirs)
		require.Contains(t, b.newest(false), "change its owner")
		require.ErrorIs(t, b.inspect().Problem, fs.ErrPermission)
		made := b.rotate(s.installation())
		require.ErrorIs(t, made.Undeleted, fs.ErrPermission)
		require.NoError(t, made.Found.Problem)
		require.Equal(t, made.Name, b.newest(false))

		a := s.forbidding(made.Name)
		require.Regexp(t, made.Name+" may be the newest backup", a.newest(false))
		done := a.rotate(s.installation())
		require.Nil(t, done.Manifest, "the machines must not replace each other's backups without end")
		require.ErrorIs(t, done.Found.Problem, fs.ErrPermission)
	})
}

// clonesBackup turns a backup into one that a copy of the cluster has made, with a serial number and another ID.
func (s shelf) clonesBackup(like *RotateResult, serial string) string {
	name := "2000-01-02" + like.Name[len("2000-01-02"):strings.LastIndex(like.Name, "-")+1] + serial
	name = strings.Replace(name, "T00", "T09", 1)
	manifest := *like.Manifest
	manifest.ID++
	require.NoError(s.t, manifest.write(s.t.Context(), s.Place.Below(name)))
	s.put(name, markGood)
	return name
}

func TestAnOldCopyOfAClusterStopsAtBackupsThatItDoesNotKnow(t *testing.T) {
	for name, serial := range map[string]string{"a later backup": "9", "the same serial number": "2"} {
		t.Run(name, func(t *testing.T) {
			withShelf(t, 1, func(t *testing.T, s shelf) {
				s.good()
				own := s.rotate(s.installation())
				newer := s.clonesBackup(own, serial)
				for range 2 {
					_, err := s.installation().Rotate(t.Context(), s.Rotation)
					require.ErrorIs(t, err, ErrUnknownBackup)
					s.has(own.Name, newer)
				}
				require.Zero(t, s.restorableMs())

				s.NewSeries = true
				require.False(t, s.rotate(s.installation()).Lost)
				s.NewSeries = false
				latest := s.good()
				s.has(own.Name, newer, latest)
				require.Equal(t, latest, s.inspect().Name)
				require.Positive(t, s.restorableMs())
			})
		})
	}
}

func TestABackupYieldsToOneThatACloneCompletesMeanwhile(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		own, clones := s.rotate(s.installation()), ""
		_, err := s.installation().Rotate(t.Context(), s.with(func(operation, name string) error {
			if operation == "create" && name == ManifestName {
				clones = s.clonesBackup(own, "2")
			}
			return nil
		}).Rotation)
		require.ErrorIs(t, err, ErrUnknownBackup)
		s.has(own.Name, clones)
	})
}

func TestAnInspectionWarnsIfARestoreWouldUseAnotherCluster(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		s.good()
		s.stop()
		other := shelf{s.another(1, 1).withRoot(), s.Rotation}
		other.create("orders")
		rival := other.good()
		other.stop()
		s.start()
		require.Equal(t, rival, s.newest(false))
		require.Contains(t, strings.Join(s.inspect().Warnings, ""), "a restore would use "+rival)
	})
}

func TestACopyFromBeforeTheFirstBackupKnowsTheBackupsOfItsOriginal(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		// A backup without a turn leaves the catalog without an ID, as a snapshot from before the first turn has it.
		originals := newDated(s.Place, time.Now(), 0xabc, 1)
		_, err := s.installation().takeUnnoted(t.Context(), originals)
		require.NoError(t, err)
		s.put(originals.name, markGood)
		_, err = s.installation().Rotate(t.Context(), s.Rotation)
		require.ErrorIs(t, err, ErrUnknownBackup)

		s.stop()
		s.cluster = s.another(1, 1)
		require.Empty(t, s.restore(originals, takeOver))
		s.has(originals.name, s.good())
	})
}

func TestAStandbyMakesBackupsOnlyIfNoOtherMachineDoes(t *testing.T) {
	withShelf(t, 7, func(t *testing.T, s shelf) {
		standby := s.on("tiebreaker", NewFolder(memdisk.New(), "all"))
		standby.Every, standby.Standby = 10*time.Second, true
		s.on("a", s.Place).good()
		require.Equal(t, "a", standby.rotate(s.installation()).LeftTo)
		standby.has()
		time.Sleep(2 * standby.Every)
		standby.has(standby.good())
	})
}

func TestABackupStaysOnceOtherMachinesCanSeeItsMark(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		first, second := s.good(), ""
		_, err := s.installation().Rotate(t.Context(), s.with(func(operation, name string) error {
			if operation != "create" || name != markGood {
				return nil
			}
			names, err := s.Place.List(t.Context())
			require.NoError(t, err)
			second = datedAmong(s.Place, names)[0].name
			s.put(second, markGood)
			return errOutage // as a failed sync of the mark
		}).Rotation)
		require.ErrorIs(t, err, errOutage)
		s.has(first, second)
		require.Equal(t, second, s.inspect().Name)
	})
}
