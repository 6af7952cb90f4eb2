package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// ListedFile is what the listing of a bucket says about a file.
type ListedFile struct {
	// Bytes counts only if HasSize is true.
	Bytes   int64
	HasSize bool
	// Archived is true if the file is in a storage class that cannot be read at once, such as S3 Glacier Deep Archive.
	Archived bool
}

// describer is a Place whose listing describes its files, as that of a bucket does.
type describer interface {
	// Describe returns the files directly below the place, by name.
	Describe(ctx context.Context) (map[string]ListedFile, error)
}

// errArchived is no damage: the backup can be restored once its objects have been retrieved.
var errArchived = errors.New("it is in an archive storage class, which a restore cannot read: exclude the backups " +
	"from the bucket's transition rules")

// checkListed is checkFiles with a single listing.
func checkListed(ctx context.Context, bucket describer, manifest *Manifest) error {
	listing, err := bucket.Describe(ctx)
	if err != nil {
		return err
	}
	for _, file := range append(manifest.messageFiles(), manifest.Catalog) {
		listed, present := listing[file.Name]
		switch {
		case !present:
			return fmt.Errorf("%s: %w", file.Name, fs.ErrNotExist)
		case listed.Archived:
			return fmt.Errorf("%s: %w", file.Name, errArchived)
		case listed.HasSize && listed.Bytes < file.Bytes: // a service that encrypts objects may list a larger size
			return fmt.Errorf("%s has %d bytes instead of %d: %w", file.Name, listed.Bytes, file.Bytes, errDamaged)
		}
	}
	return nil
}
