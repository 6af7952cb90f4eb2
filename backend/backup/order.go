package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Serial numbers order the backups of one cluster. Between clusters the dates in the names decide, but one of the
// clocks may have been wrong. So a new backup looks at the destination before it begins. All backups that it finds
// there are older, whatever their dates. If another cluster has one whose date claims otherwise, the new backup gets an
// empty file that corrects the order:
//
//	2027-01-30T000004Z-5f0c2a9e41d7b3c8-12/    from a lost cluster, whose clock was 20 days ahead
//	2027-01-11T000002Z-77d01b6ac2e94f15-1/     from its successor
//	    after-5f0c2a9e41d7b3c8-12              it is newer than that cluster's backups up to this serial number
//
// Releases up to level 13 neither write nor read these files.

const (
	afterPrefix = "after-"
	afterFormat = afterPrefix + "%016x-%d"
	// clockSkewMax is how far the date of a backup may be in the future before it counts as wrong.
	clockSkewMax = time.Hour
)

// markAfter corrects the order between a new backup and those that other clusters had made before it began. earlier is
// in the order of datedAmong.
func (d dated) markAfter(ctx context.Context, earlier []dated) error {
	newestSerial := map[uint64]uint64{}
	marked := map[uint64]bool{}
	for _, other := range earlier {
		newestSerial[other.cluster] = max(newestSerial[other.cluster], other.serial)
		if other.name < d.name || marked[other.cluster] {
			continue
		}
		marked[other.cluster] = true
		if err := d.mark(ctx, fmt.Sprintf(afterFormat, other.cluster, newestSerial[other.cluster])); err != nil {
			return err
		}
	}
	return nil
}

// parseAfter reads the name of a file that markAfter has written. ok is false for any other file.
func parseAfter(file string) (cluster, serial uint64, ok bool) {
	_, err := fmt.Sscanf(file, afterFormat, &cluster, &serial)
	return cluster, serial, err == nil && file == fmt.Sprintf(afterFormat, cluster, serial)
}

// isMarkedAfter reports whether the backup is known to be newer than one of another cluster. readStage must have been
// called.
func (d dated) isMarkedAfter(other dated) bool {
	return slices.ContainsFunc(d.files, func(file string) bool {
		cluster, serial, ok := parseAfter(file)
		return ok && cluster == other.cluster && serial >= other.serial
	})
}

// isNewerThan compares the backups of two clusters. readStage must have been called for both.
func (d dated) isNewerThan(other dated) bool {
	return d.isMarkedAfter(other) || (d.name > other.name && !other.isMarkedAfter(d))
}

// newestFirst orders clusters by their newest backups, which come first in each list. It is no plain sort, because
// isNewerThan is not transitive if some backups lack their marks. A mark then counts more than any date.
func newestFirst(clusters [][]dated) (ordered [][]dated) {
	slices.SortFunc(clusters, func(a, b []dated) int { return strings.Compare(b[0].name, a[0].name) })
	for len(clusters) > 0 {
		at := slices.IndexFunc(clusters, func(candidate []dated) bool {
			return !slices.ContainsFunc(clusters, func(other []dated) bool { return other[0].isMarkedAfter(candidate[0]) })
		})
		at = max(at, 0) // only renamed backups can mark each other
		ordered = append(ordered, clusters[at])
		clusters = slices.Delete(clusters, at, at+1)
	}
	return ordered
}

// checkDate returns an error if only a date in the future makes a backup newer than those of another cluster. The
// other cluster may be the successor, and have run a release that writes no marks.
func (d dated) checkDate(now time.Time, others [][]dated) error {
	if d.began().Before(now.Add(clockSkewMax)) {
		return nil
	}
	for _, other := range others {
		if d.name > other[0].name && !d.isMarkedAfter(other[0]) {
			return fmt.Errorf("the newest backup is unknown, because two clusters have backups here, and one is dated in the "+
				"future. Append the name of the backup to use: /%s or /%s", d.name, other[0].name)
		}
	}
	return nil
}
