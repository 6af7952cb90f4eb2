package commands

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
	"chasqui/node/health"
)

// BackupSchedule has the flags with which a server makes dated backups.
type BackupSchedule struct {
	BackupTo    string         `help:"Folder or s3://BUCKET/PREFIX for scheduled backups, the same on all machines. Keep a copy of the keyring elsewhere." placeholder:"PLACE"`
	BackupEvery *time.Duration `help:"Period that gets one backup. Default: 1d." placeholder:"DURATION"`
	BackupKeep  *int           `help:"Number of good backups to keep. Default: 7." placeholder:"N"`
}

const (
	defaultPeriod = 24 * time.Hour
	defaultKeep   = 7
	// The pause after a failure doubles from retryPauseMin to retryPauseMax.
	retryPauseMin, retryPauseMax = 10 * time.Second, time.Hour
	// idleMax bounds the wait for the next period. A restore or a step of the clock makes a backup due earlier.
	idleMax = 10 * time.Minute
)

func valueOr[T any](given *T, otherwise T) T {
	if given == nil {
		return otherwise
	}
	return *given
}

// CheckBackups returns an error if the flags are wrong for a host with a data folder.
func (s *BackupSchedule) CheckBackups(data string) error {
	if s.BackupTo == "" {
		if s.BackupEvery != nil || s.BackupKeep != nil {
			return errors.New("--backup-every and --backup-keep need --backup-to, the place of the backups")
		}
		return nil
	}
	if err := checkDatedPlace(s.BackupTo, data); err != nil {
		return fmt.Errorf("--backup-to: %w", err)
	}
	return checkRotation("--backup-", s.BackupKeep, s.BackupEvery)
}

// RunBackups makes the backups of the host with a data folder until ctx ends. Failures become problems of the host.
func (s *BackupSchedule) RunBackups(ctx context.Context, g *cli.Global, host node.Host, data string) {
	if s.BackupTo == "" {
		return
	}
	every := valueOr(s.BackupEvery, defaultPeriod)
	for retry, told := retryPauseMin, false; ; {
		done, err := s.attempt(ctx, g, host, data)
		pause := idleMax
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errNoOperator):
			if !told {
				host.Log.Info("this machine leaves backups to the machines with the metadata role")
			}
			told = true
		case err != nil:
			host.Log.Warn("the backup has failed", "place", s.BackupTo, "error", err)
			host.Problems.Set(health.BackupFails, "", fmt.Sprintf("The backup to %s has failed: %v.", s.BackupTo, err))
			pause, retry = retry, min(2*retry, retryPauseMax)
		default:
			if done.Manifest != nil {
				host.Log.Info("made a backup", "place", s.BackupTo, "name", done.Name, "messages", done.Messages,
					"complete", done.Lacks == nil, "deleted", strings.Join(done.Deleted, ","))
				host.Problems.Clear(health.BackupFails, "old backups")
			}
			if done.Undeleted != nil { // the next backup may be another machine's
				host.Log.Warn("old backups were not deleted", "error", done.Undeleted)
				host.Problems.NoteFor(every, health.BackupFails, "old backups", done.Undeleted.Error())
			}
			if done.Lacks != nil {
				host.Problems.Set(health.BackupFails, "", fmt.Sprintf("%s has no good backup of this period: %v.", s.BackupTo,
					done.Lacks))
			} else {
				host.Problems.Clear(health.BackupFails, "")
			}
			pause, retry = min(idleMax, done.Next.Sub(host.Clock.Now())), retryPauseMin
		}
		if node.Wait(ctx, host.Clock, min(pause, every)) != nil {
			return
		}
	}
}

// attempt does what "chasqui backup" does on this machine. It has its own connections, so that the replication of
// the host does not wait behind the messages of a backup.
func (s *BackupSchedule) attempt(ctx context.Context, g *cli.Global, host node.Host,
	data string) (done *backup.RotateResult, err error) {
	admin, err := access.Open(g, &cli.ClusterFlags{Data: data})
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	err = reach(admin, nil, func(in *backup.Installation) error {
		in.Say = func(text string) { host.Log.Info("backup", "note", text) }
		in.Count = func(string, int64, int64) {}
		done, err = rotate(ctx, g, in, s.BackupTo, valueOr(s.BackupKeep, defaultKeep), valueOr(s.BackupEvery, defaultPeriod))
		return err
	})
	return done, err
}
