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
	BackupTo    string         `help:"Directory or s3://BUCKET/PREFIX for scheduled backups. Must be the same on all machines. See chasqui keyring set-passphrase." placeholder:"DESTINATION"`
	BackupEvery *time.Duration `help:"Make one backup in each period of this length. Default: 1d." placeholder:"DURATION"`
	BackupKeep  *int           `help:"Number of good backups to keep. Default: 7." placeholder:"N"`
}

const (
	defaultPeriod = 24 * time.Hour
	defaultKeep   = 7
	// The pause after a failure doubles from retryPauseMin to retryPauseMax.
	retryPauseMin, retryPauseMax = 10 * time.Second, time.Hour
	// directoryPause and bucketPause are the times between two inspections. Requests to a bucket cost money.
	directoryPause, bucketPause = 30 * time.Second, 5 * time.Minute
	// stopMax is how long a host that stops waits for its backup to remove its files and end its turn.
	stopMax = 3 * time.Second
)

// The subjects of health.BackupFails, besides "" for the backup itself.
const (
	subjectRestore    = "restore"
	subjectOldBackups = "old backups"
)

func valueOr[T any](given *T, otherwise T) T {
	if given == nil {
		return otherwise
	}
	return *given
}

// CheckBackups returns an error if the flags are wrong for a host with a data directory. It does not touch the
// destination, whose mount may hang.
func (s *BackupSchedule) CheckBackups(data string) error {
	if s.BackupTo == "" {
		if s.BackupEvery != nil || s.BackupKeep != nil {
			return errors.New("--backup-every and --backup-keep need --backup-to, the backup destination")
		}
		return nil
	}
	if err := checkDatedName(s.BackupTo, data); err != nil {
		return fmt.Errorf("--backup-to: %w", err)
	}
	return checkRotation("--backup-", s.BackupKeep, s.BackupEvery)
}

// lookMax bounds HasRestorableBackups, which delays the first start of a host.
const lookMax = 20 * time.Second

// HasRestorableBackups reports whether the destination has a backup that needs only a passphrase. A new cluster is then
// probably the replacement of a lost one.
func (s *BackupSchedule) HasRestorableBackups(ctx context.Context, g *cli.Global, host node.Host,
	data string) (bool, error) {
	if s.BackupTo == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	d := destination{global: g, guard: backup.NewGuard(host.Clock), to: s.BackupTo, data: data}
	r, release := d.open(ctx, forReading, func(text string) { host.Log.Info("backup", "note", text) })
	defer release()
	if r.OpenError != nil {
		return false, r.OpenError
	}
	carried, err := backup.CarriedKeyrings(ctx, r.Place)
	return len(carried) > 0, err
}

// RunBackups makes the backups of the host with a data directory until ctx ends. Failures become problems of the host.
// It returns within stopMax after the end of ctx, whatever the destination does.
func (s *BackupSchedule) RunBackups(ctx context.Context, g *cli.Global, host node.Host, data string) {
	if s.BackupTo == "" {
		return
	}
	run := &scheduler{
		destination: destination{global: g, guard: backup.NewGuard(host.Clock), to: s.BackupTo, data: data},
		host:        host,
		keep:        valueOr(s.BackupKeep, defaultKeep),
		every:       valueOr(s.BackupEvery, defaultPeriod),
		pause:       directoryPause,
	}
	if strings.HasPrefix(s.BackupTo, bucketPrefix) {
		run.pause = bucketPause
	}
	ended, end := context.WithCancel(context.Background())
	// Nobody stops this group, because that would wait without a limit. The next backup removes what this one leaves.
	node.NewTasks(ctx).Go("make backups", func(ctx context.Context) {
		defer end()
		for node.Wait(ctx, host.Clock, run.step(ctx)) == nil {
		}
	})
	<-ctx.Done()
	_ = node.Wait(ended, host.Clock, stopMax) // an error means that the task has ended
}

// scheduler is the state of a running schedule.
type scheduler struct {
	destination
	host  node.Host
	keep  int
	every time.Duration
	// pause is the time between two inspections.
	pause time.Duration

	// watchRetry and backupRetry are the latest pauses after failures, or 0. No backup begins before notBefore.
	watchRetry, backupRetry time.Duration
	notBefore               time.Time
	// coveredUntil is the end of the period of this host's latest backup.
	coveredUntil time.Time
	// logged is the failure that the log has last got, or "".
	logged string
}

// step inspects the destination, and makes a backup if one is due. It returns the time until the next step.
func (s *scheduler) step(ctx context.Context) time.Duration {
	done, err := s.watch(ctx)
	if err != nil {
		s.fail(ctx, err)
		s.watchRetry = min(max(2*s.watchRetry, retryPauseMin), s.pause, s.every)
		return s.watchRetry
	}
	s.watchRetry = 0
	now := s.host.Clock.Now()
	if !done.Next.After(now) {
		if now.Before(s.notBefore) {
			return min(s.pause, s.notBefore.Sub(now))
		}
		if done, err = s.backUp(ctx); err != nil {
			s.fail(ctx, err)
			s.backOff()
			return min(s.pause, s.backupRetry)
		}
	}
	s.succeed(done)
	return min(s.pause, s.every, done.Next.Sub(s.host.Clock.Now()))
}

// backOff delays the next backup.
func (s *scheduler) backOff() {
	s.backupRetry = min(max(2*s.backupRetry, retryPauseMin), retryPauseMax, s.every)
	s.notBefore = s.host.Clock.Now().Add(s.backupRetry)
}

// watch inspects the destination. It may be called during a backup.
func (s *scheduler) watch(ctx context.Context) (*backup.RotateResult, error) {
	done, err := s.attempt(ctx, forReading, (*backup.Installation).Watch)
	if err != nil {
		s.host.Problems.Clear(health.BackupFails, subjectRestore) // the error replaces it
	}
	return done, err
}

// backUp makes a backup, unless another machine is faster. The inspections continue, because a backup can take hours.
func (s *scheduler) backUp(ctx context.Context) (*backup.RotateResult, error) {
	watching := node.NewTasks(ctx)
	defer watching.Stop()
	watching.Go("inspect the backups", func(ctx context.Context) {
		for node.Wait(ctx, s.host.Clock, s.pause) == nil {
			if _, err := s.watch(ctx); err != nil && ctx.Err() == nil {
				s.showFailure(err)
			}
		}
	})
	return s.attempt(ctx, forDatedBackups, (*backup.Installation).Rotate)
}

// attempt does what "chasqui backup" does on this machine. It has its own connections, so that the replication of
// the host does not wait behind the messages of a backup.
func (s *scheduler) attempt(ctx context.Context, use purpose,
	do func(*backup.Installation, context.Context, backup.Rotation) (*backup.RotateResult, error),
) (done *backup.RotateResult, err error) {
	admin, err := access.Open(s.global, &cli.ClusterFlags{Data: s.data})
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	err = reach(admin, nil, func(in *backup.Installation) error {
		in.Say = func(text string) { s.host.Log.Info("backup", "note", text) }
		in.Count = func(string, int64, int64) {}
		r, release := s.open(ctx, use, in.Say)
		defer release()
		r.Keep, r.Every, r.Machine, r.WatchEvery = s.keep, s.every, s.host.Name, s.pause
		done, err = do(in, ctx, r)
		return err
	})
	if err != nil {
		return nil, cli.AdviseOnPermissions(err, s.to)
	}
	if done.Lost {
		s.host.Log.Warn("an earlier backup is missing, or can no longer be restored", "place", s.to)
	}
	if concern := restoreConcern(done.Found); concern != "" {
		s.host.Problems.Set(health.BackupFails, subjectRestore, fmt.Sprintf("In %s, %s.", s.to, concern))
	} else {
		s.host.Problems.Clear(health.BackupFails, subjectRestore)
	}
	return done, nil
}

// fail reports an error. The log gets a lasting error only once.
func (s *scheduler) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	isNew := err.Error() != s.logged
	s.logged = err.Error()
	if errors.Is(err, errNoOperator) {
		if isNew {
			s.host.Log.Info("this machine leaves backups to the machines with the metadata role")
		}
		return
	}
	if isNew {
		s.host.Log.Warn("the backup has failed", "place", s.to, "error", err)
	}
	s.showFailure(err)
}

func (s *scheduler) showFailure(err error) {
	s.host.Problems.Set(health.BackupFails, "", fmt.Sprintf("The backup to %s has failed: %v.", s.to, err))
}

// succeed reports the result of a step, which may have made a backup.
func (s *scheduler) succeed(done *backup.RotateResult) {
	s.logged = ""
	if done.Manifest != nil {
		s.host.Log.Info("made a backup", "place", s.to, "name", done.Name, "messages", done.Messages,
			"complete", done.Lacks == nil, "deleted", strings.Join(done.Deleted, ","))
		s.host.Problems.Clear(health.BackupFails, subjectOldBackups)
		// A destination that loses each backup must not keep the cluster busy with backups.
		if done.Next.Equal(s.coveredUntil) {
			s.backOff()
		} else {
			s.backupRetry, s.coveredUntil = 0, done.Next
		}
		if s.notBefore.After(done.Next) {
			s.notBefore = done.Next
		}
	}
	if done.Undeleted != nil { // the next backup may be another machine's
		s.host.Log.Warn("old backups were not deleted", "error", done.Undeleted)
		s.host.Problems.NoteFor(s.every, health.BackupFails, subjectOldBackups, done.Undeleted.Error())
	}
	if done.Lacks != nil {
		text := fmt.Sprintf("%s has no good backup of this period: %v.", s.to, done.Lacks)
		s.host.Problems.Set(health.BackupFails, "", text)
	} else {
		s.host.Problems.Clear(health.BackupFails, "")
	}
}
