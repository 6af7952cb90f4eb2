package commands

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
)

// bucketPrefix begins the place of a backup that is not in a folder.
const bucketPrefix = "s3://"

// purpose says why a place is opened.
type purpose int

const (
	forReading purpose = iota
	forOneBackup
	forDatedBackups
)

// placeName returns the full name of a place, which is the same for all ways to write it.
func placeName(place string) (string, error) {
	if rest, ok := strings.CutPrefix(place, bucketPrefix); ok {
		bucket, prefix, _ := strings.Cut(rest, "/")
		if prefix = strings.Trim(prefix, "/"); bucket == "" || prefix == "" {
			return "", fmt.Errorf("%s: specify a bucket and a prefix, such as s3://backups/chasqui", place)
		}
		return bucketPrefix + bucket + "/" + prefix, nil
	}
	if strings.Contains(place, "://") {
		return "", fmt.Errorf("%s is neither a directory nor %sBUCKET/PREFIX", place, bucketPrefix)
	}
	return filepath.Abs(place)
}

// checkDestination returns an error if a place is malformed, or in the directory data or any other data directory. data
// may be "". It follows links, so it waits for the destination's file system.
func checkDestination(g *cli.Global, place, data string) error {
	name, err := placeName(place)
	if err != nil || strings.HasPrefix(name, bucketPrefix) {
		return err
	}
	data = cmp.Or(cli.DataDirectoryAround(g, resolve(name)), data)
	return checkOutside(place, data, func(data, name string) bool {
		below, err := filepath.Rel(resolve(data), resolve(name))
		return err == nil && filepath.IsLocal(below)
	})
}

// checkDatedName is checkDestination without access to the destination. It accepts all paths that depend on links.
func checkDatedName(place, data string) error {
	return checkOutside(place, data, func(data, name string) bool {
		below, err := filepath.Rel(data, name)
		return err == nil && filepath.IsLocal(below) && !cli.PassesLink(data, below)
	})
}

func checkOutside(place, data string, isInside func(data, name string) bool) error {
	name, err := placeName(place)
	if err != nil || data == "" || strings.HasPrefix(name, bucketPrefix) {
		return err
	}
	if data, err = filepath.Abs(data); err != nil {
		return err
	}
	if isInside(data, name) {
		return fmt.Errorf("backups in %s would be lost with the data directory %s: choose a destination outside it",
			place, data)
	}
	return nil
}

// resolve follows the links in an absolute path, whose last parts need not exist.
func resolve(path string) string {
	if parent := filepath.Dir(path); parent != path {
		return cli.FollowLinks(filepath.Join(resolve(parent), filepath.Base(path)))
	}
	return path
}

// openPlace returns where backups are, or where a new backup is to be.
func openPlace(ctx context.Context, g *cli.Global, place string, use purpose, say func(string)) (backup.Place, error) {
	place, err := placeName(place)
	if err != nil {
		return nil, err
	}
	if rest, ok := strings.CutPrefix(place, bucketPrefix); ok {
		return openBucket(ctx, rest, use == forOneBackup, say)
	}
	_, folder, err := openFolder(g, place, use)
	if err != nil {
		return nil, err
	}
	return folder, nil
}
