package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// A place has a folder for each dated backup:
//
//	2026-12-21T000004Z-5f0c2a9e41d7b3c8-12/   time, catalog.BackupTurns.Cluster and serial number
//	    manifest.json, ID-queues ...          an ordinary backup
//	    good or incomplete                    an empty file, written after the check
//	    after-CLUSTER-SERIAL                  an empty file, only after a wrong clock (order.go)
//
// The serial number orders the backups of a cluster, because a clock may have been wrong.

// Place is a folder or a prefix. It is the Store of one backup, or has dated backups below it.
type Place interface {
	Store
	// List returns the names of the files and folders directly below it. A place that does not exist has none.
	List(ctx context.Context) ([]string, error)
	// Below returns the place with one of these names. It need not exist yet.
	Below(name string) Place
}

const (
	markGood       = "good"
	markIncomplete = "incomplete"
	timeInName     = "2006-01-02T150405Z"
)

var (
	datedName = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d{6}Z-([0-9a-f]{16})-(\d{1,18})$`)
	dataName  = regexp.MustCompile(`^[0-9a-f]{16}-(queues|slot-\d+|log-\d+-\d+)(\.more)*$`)
)

// HasBackups reports whether a place has the files of a backup, or dated backups. They may be incomplete.
func HasBackups(ctx context.Context, place Place) bool {
	names, err := place.List(ctx)
	return err == nil && slices.ContainsFunc(names, func(name string) bool {
		return name == ManifestName || dataName.MatchString(name) || datedName.MatchString(name)
	})
}

// dated is a dated backup, or what is left of it.
type dated struct {
	Place
	name            string
	cluster, serial uint64
	// files are the names of its files, once readStage has listed them.
	files []string
}

func newDated(place Place, began time.Time, cluster, serial uint64) dated {
	name := fmt.Sprintf("%s-%016x-%d", began.UTC().Format(timeInName), cluster, serial)
	return dated{Place: place.Below(name), name: name, cluster: cluster, serial: serial}
}

// datedAmong returns the dated backups among the names in a place. The newest backup of each cluster comes first.
func datedAmong(place Place, names []string) (all []dated) {
	for _, name := range names {
		if parts := datedName.FindStringSubmatch(name); parts != nil {
			cluster, _ := strconv.ParseUint(parts[1], 16, 64) // the pattern admits only numbers that fit
			serial, _ := strconv.ParseUint(parts[2], 10, 64)
			all = append(all, dated{Place: place.Below(name), name: name, cluster: cluster, serial: serial})
		}
	}
	slices.SortFunc(all, func(a, b dated) int {
		return cmp.Or(cmp.Compare(b.serial, a.serial), cmp.Compare(b.name, a.name))
	})
	return all
}

// began returns the time in the name. It is zero if the name has an impossible date.
func (d dated) began() time.Time {
	began, _ := time.Parse(timeInName, d.name[:len(timeInName)])
	return began
}

// otherUserRemedy ends the messages about a backup that this user may not read or delete.
const otherUserRemedy = "If another Unix user created it, change its owner (chown -R), and run chasqui with the same " +
	"user ID on all machines"

// unreadable returns the error with which a restore stops at a backup that may be intact.
func (d dated) unreadable(cause error) error {
	if errors.Is(cause, fs.ErrPermission) {
		return fmt.Errorf("%s may be the newest backup, but this user has no permission to read it. %s: %w",
			d.name, otherUserRemedy, fs.ErrPermission)
	}
	return fmt.Errorf("%s: %w", d.name, cause)
}

// stage returns the file that shows how far the backup has come: a mark, ManifestName, or "" without a manifest.
func (d dated) stage(ctx context.Context) (string, error) { return d.readStage(ctx) }

// readStage is stage, and also sets d.files.
func (d *dated) readStage(ctx context.Context) (string, error) {
	files, err := d.List(ctx)
	if err != nil {
		return "", fmt.Errorf("list %s: %w", d.name, err)
	}
	d.files = files
	for _, name := range []string{markIncomplete, markGood, ManifestName} {
		if slices.Contains(files, name) {
			return name, nil
		}
	}
	return "", nil
}

func (d dated) mark(ctx context.Context, name string) error {
	file, err := create(ctx, d, name)
	if err != nil {
		return err
	}
	return file.close(nil)
}

// removeFrom deletes the backup, and leaves other files in its folder. The mark goes first, so that the rest of an
// interrupted deletion does not count as a backup.
func (d dated) removeFrom(ctx context.Context, place Place) error {
	files, err := d.List(ctx)
	if err != nil {
		return fmt.Errorf("list %s: %w", d.name, err)
	}
	own := slices.DeleteFunc([]string{markGood, markIncomplete, ManifestName}, func(name string) bool {
		return !slices.Contains(files, name)
	})
	for _, name := range files {
		if _, _, isAfter := parseAfter(name); isAfter || dataName.MatchString(name) {
			own = append(own, name)
		}
	}
	for _, name := range own {
		if err := d.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete %s: %w", d.name, err)
		}
	}
	if len(own) == len(files) {
		if err := place.Remove(ctx, d.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete %s: %w", d.name, err)
		}
	}
	return nil
}
