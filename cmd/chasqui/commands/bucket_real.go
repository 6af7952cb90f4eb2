//go:build !wasip1

package commands

import (
	"context"

	"chasqui/backend/backup"
	"chasqui/backend/backup/s3"
)

// openBucket returns where in a bucket a backup is, or where a new one is to be.
func openBucket(ctx context.Context, place string, fresh bool, say func(text string)) (backup.Place, error) {
	bucket, err := s3.Open(ctx, place, say)
	if err == nil && fresh {
		err = bucket.Unused(ctx)
	}
	if err != nil {
		return nil, err
	}
	return bucket, nil
}
