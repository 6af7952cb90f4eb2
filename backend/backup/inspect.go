package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"chasqui/metadata/catalog"
)

const (
	// InspectionMax bounds the duration of an inspection.
	InspectionMax = 2 * time.Minute
	// inspectionsMax bounds the attempts at an inspection while other machines change the destination.
	inspectionsMax = 3
)

// ErrNoBackup means that a destination works, and only needs a new backup.
var ErrNoBackup = errors.New("it has no restorable backup of this cluster")

// Inspection says whether a restore from a destination could succeed now, and how old the data would be.
type Inspection struct {
	// Problem says why a restore would fail, or would not bring back this cluster. Otherwise it is nil, and a restore
	// would use Newest.
	Problem error
	// Newest is the newest intact backup of this cluster, or nil. Name is its name in the destination.
	Newest *Manifest
	Name   string
	// Warnings name the backups that a restore would skip, or would prefer.
	Warnings []string

	// known is the state of the catalog before the destination was read.
	known *catalog.Backups
	// dated is the directory of Newest. Its serial number counts only if conclusive is true: an unreadable backup may be
	// newer.
	dated      dated
	conclusive bool
	// goodAt and incompleteAt are the times in the names of the backups that count for the schedule.
	goodAt, incompleteAt []time.Time
	// failed is true if the inspection has failed before it could look at a backup.
	failed bool
}

// obstacle returns why no backup can be added to the destination, or nil.
func (found *Inspection) obstacle() error {
	if found.failed || errors.Is(found.Problem, ErrUnknownBackup) {
		return found.Problem
	}
	return nil
}

// Inspect finds out from the contents of a destination whether a restore could succeed now, and how old the data would
// be. The schedule, status, check and the metric of the backup age all use its result. It chooses as [Search.Find]
// does, but reads only listings and manifests, so it does not notice damage inside a file of the right size. In S3 it
// normally takes three LIST and two GET requests, and one more LIST for each other cluster.
//
// It changes nothing. An error means that the catalog is unavailable. A fault of the destination is a Problem.
func (in *Installation) Inspect(ctx context.Context, place Place) (*Inspection, error) {
	known, err := in.knownBackups(ctx)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		found := in.inspectOnce(ctx, place, known)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		flawless := found.Problem == nil && len(found.Warnings) == 0
		if flawless || found.failed || attempt == inspectionsMax {
			return found, nil
		}
		// Another machine may have added a backup meanwhile, and deleted the backup that was being inspected.
		if known, err = in.knownBackups(ctx); err != nil {
			return nil, err
		}
		if known.Turns.Version == found.known.Turns.Version {
			return found, nil
		}
	}
}

func (in *Installation) knownBackups(ctx context.Context) (known *catalog.Backups, err error) {
	err = in.persist(ctx, leaseTime, func(ctx context.Context) (err error) {
		known, err = in.Catalog.Backups(ctx)
		return err
	})
	return known, err
}

func (in *Installation) inspectOnce(ctx context.Context, place Place, known *catalog.Backups) *Inspection {
	ctx, cancel := context.WithTimeout(ctx, InspectionMax)
	defer cancel()
	found := &Inspection{known: known}
	names, err := place.List(ctx)
	if err != nil {
		found.Problem, found.failed = fmt.Errorf("list the destination: %w", err), true
		return found
	}
	if slices.Contains(names, ManifestName) {
		found.Newest, found.Problem = in.checkSingle(ctx, place, known)
		return found
	}
	var own, others []dated
	for _, d := range datedAmong(place, names) {
		if d.cluster == known.Turns.SeriesID {
			own = append(own, d)
		} else {
			others = append(others, d)
		}
	}
	if known.Turns.SeriesID == 0 {
		if found.Problem = in.checkNoOriginal(ctx, others); found.Problem != nil {
			found.failed = !errors.Is(found.Problem, ErrUnknownBackup)
			return found
		}
	}
	in.findNewest(ctx, own, found)
	switch {
	case found.Newest != nil && in.predatesRestore(found.Newest.Began, known):
		found.goodAt = nil
		found.blame(fmt.Errorf("%w: its backups are from before the restore into this cluster", ErrNoBackup))
	case found.Newest != nil:
		in.findRival(ctx, others, found)
	case len(found.Warnings) > 0:
		found.blame(fmt.Errorf("%w: %s", ErrNoBackup, found.Warnings[0]))
	default:
		found.blame(ErrNoBackup)
	}
	return found
}

// blame sets the Problem, unless there is one.
func (found *Inspection) blame(problem error) {
	if found.Problem == nil {
		found.Problem = problem
	}
}

// findNewest looks for the newest intact backup among this cluster's backups. It continues after a backup at which a
// restore would stop. Otherwise two machines that cannot read each other's backups would replace them without end.
func (in *Installation) findNewest(ctx context.Context, own []dated, found *Inspection) {
	found.conclusive = true
	for i, d := range own {
		stage, err := d.readStage(ctx)
		if err == nil {
			if unknown := d.checkKnown(ctx, stage, found.known); unknown != nil {
				found.Problem, found.conclusive = unknown, false
				return
			}
		}
		if stage == markIncomplete && !in.predatesRestore(d.began(), found.known) {
			found.incompleteAt = append(found.incompleteAt, d.began())
		}
		var manifest *Manifest
		if stage == markGood {
			manifest, err = in.checkQuickly(ctx, d.Place)
		}
		switch {
		case isUnusable(err):
			found.Warnings = append(found.Warnings, fmt.Sprintf("a restore would skip %s: %v", d.name, err))
		case err != nil:
			found.blame(d.unreadable(err))
			found.conclusive = false
		case manifest != nil:
			found.Newest, found.Name, found.dated = manifest, d.name, d
			// Its data is newer than that of all lower serial numbers, even if the clock of its maker was behind.
			for _, older := range own[i:] {
				found.goodAt = append(found.goodAt, older.began())
			}
			found.goodAt[0] = manifest.Began // which has the fraction of the second
			return
		}
	}
}

// findRival warns if a restore would prefer a backup of another cluster.
func (in *Installation) findRival(ctx context.Context, others []dated, found *Inspection) {
	if found.Newest.Queues == 0 { // the replacement of a lost cluster, before its restore
		return
	}
	outranked := map[uint64]bool{} // clusters whose newest good backup is older than ours
	for _, d := range others {
		if outranked[d.cluster] || found.dated.isMarkedAfter(d) {
			continue
		}
		stage, err := d.readStage(ctx)
		var manifest *Manifest
		switch {
		case err != nil && d.name < found.Name: // a restore cannot read its marks either, and goes by its date
			continue
		case stage != markGood:
		case d.isNewerThan(found.dated):
			manifest, err = in.checkRestorable(ctx, d.Place)
		default:
			outranked[d.cluster] = true
		}
		if err != nil && !isUnusable(err) {
			found.blame(d.unreadable(err))
			return
		}
		if manifest != nil && manifest.Queues > 0 {
			found.Warnings = append(found.Warnings, fmt.Sprintf("a restore would use %s, which was made by another cluster: "+
				"give each cluster its own destination", d.name))
			return
		}
	}
}

// checkRestorable is checkQuickly for a backup of another cluster. If it carries its keyring, a restore with its
// passphrase can use it, although this cluster cannot check its signature.
func (in *Installation) checkRestorable(ctx context.Context, store Place) (*Manifest, error) {
	manifest, err := in.checkQuickly(ctx, store)
	if !errors.Is(err, ErrNotAuthentic) {
		return manifest, err
	}
	foreign, readErr := ReadManifest(ctx, store)
	if readErr != nil || foreign.Keyring != "" {
		return foreign, readErr
	}
	return nil, err
}

// checkSingle inspects a destination that is one backup. Only its signature shows which cluster has made it.
func (in *Installation) checkSingle(ctx context.Context, store Place, known *catalog.Backups) (*Manifest, error) {
	manifest, err := in.checkQuickly(ctx, store)
	switch {
	case err != nil:
		return nil, err
	case len(manifest.LeftOut)+len(manifest.Gaps) > 0:
		return manifest, errors.New("the backup is incomplete: chasqui restore --check shows why")
	case manifest.ID != known.RestoredID && in.predatesRestore(manifest.Began, known):
		return manifest, errors.New("the backup is from before the restore into this cluster")
	}
	return manifest, nil
}

// predatesRestore reports whether a backup lacks what was restored into the cluster. A restore in the future comes
// from a wrong clock, and must not void all backups.
func (in *Installation) predatesRestore(began time.Time, known *catalog.Backups) bool {
	restored := time.UnixMilli(known.RestoredMs)
	return known.RestoredID != 0 && began.Before(restored) && !restored.After(in.Host.Clock.Now())
}

// checkQuickly is verify without the contents of the files: it checks the manifest, its signature, and that all files
// are present. It also checks their sizes if the store knows them.
func (in *Installation) checkQuickly(ctx context.Context, store Place) (*Manifest, error) {
	manifest, err := ReadManifest(ctx, store)
	if err != nil {
		return nil, err
	}
	if err := checkFiles(ctx, store, manifest); err != nil {
		return nil, err
	}
	if manifest.Signature == "" {
		return manifest, nil
	}
	keys, err := in.keysOf(ctx, stepTimeout, manifest.ID)
	if err != nil {
		return nil, fmt.Errorf("its keys are not available: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if _, err := signer(keys, manifest); err != nil {
		return nil, err
	}
	return manifest, nil
}

// sizer is a Place that knows the sizes of its files.
type sizer interface {
	Size(ctx context.Context, name string) (int64, error)
}

func checkFiles(ctx context.Context, place Place, manifest *Manifest) error {
	if bucket, ok := place.(describer); ok {
		return checkListed(ctx, bucket, manifest)
	}
	names, err := place.List(ctx)
	if err != nil {
		return err
	}
	slices.Sort(names)
	sizes, hasSizes := place.(sizer)
	for _, file := range append(manifest.messageFiles(), manifest.Catalog) {
		if _, present := slices.BinarySearch(names, file.Name); !present {
			return fmt.Errorf("%s: %w", file.Name, fs.ErrNotExist)
		}
		if !hasSizes {
			continue
		}
		size, err := sizes.Size(ctx, file.Name)
		if err != nil {
			return err
		}
		if size != file.Bytes {
			return fmt.Errorf("%s has %d bytes instead of %d: %w", file.Name, size, file.Bytes, errDamaged)
		}
	}
	return nil
}
