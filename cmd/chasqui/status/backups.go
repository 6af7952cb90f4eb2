package status

import (
	"cmp"
	"slices"
	"time"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/node/health"
)

// Backup describes the newest backup that a restore could use.
type Backup struct {
	Began      time.Time `json:"began"`
	AgeSeconds int64     `json:"age_seconds"`
	// Watched is true if a running host inspects the destination. Otherwise the backup may no longer exist.
	Watched bool `json:"watched"`
}

// BackupDestination is what one machine has last found in a destination.
type BackupDestination struct {
	Destination string    `json:"destination"`
	Machine     string    `json:"machine"`
	Inspected   time.Time `json:"inspected"`
	Watched     bool      `json:"watched"`
	// Began is when the restorable backup began. If there is none, Problem says why.
	Restorable bool      `json:"restorable"`
	Began      time.Time `json:"began,omitzero"`
	Problem    string    `json:"problem,omitempty"`
	SameDisk   bool      `json:"same_disk"`
}

func (r *Report) addBackups(status *metadata.Status) {
	watched := false
	for _, d := range status.BackupDestinations {
		line := BackupDestination{Destination: d.Destination, Machine: d.Machine, Inspected: time.UnixMilli(d.SeenMs).UTC(),
			Watched: d.Watched, Restorable: d.BeganMs != 0, SameDisk: d.SameDisk}
		if line.Restorable {
			line.Began = time.UnixMilli(d.BeganMs).UTC()
		} else {
			line.Problem = cmp.Or(d.Explain(), backup.ErrNoBackup.Error())
		}
		r.BackupDestinations = append(r.BackupDestinations, line)
		watched = watched || d.Watched
	}
	if status.BackupMs != 0 {
		r.Backup = r.backupSince(time.UnixMilli(status.BackupMs), watched)
	}
}

func (r *Report) backupSince(began time.Time, watched bool) *Backup {
	return &Backup{Began: began.UTC(), AgeSeconds: int64(max(0, r.now.Sub(began)/time.Second)), Watched: watched}
}

// describeBackups returns the line about backups, or "" if backups were never tried.
func (r *Report) describeBackups() string {
	switch {
	case r.Backup != nil && r.Backup.Watched:
		return r.Backup.describe()
	case r.Backup != nil:
		return r.Backup.describe() + ", but no host checks that it still exists"
	case len(r.BackupDestinations) > 0:
		return describeFailure(r.BackupDestinations[0].Destination, r.BackupDestinations[0].Problem)
	}
	return ""
}

func describeFailure(destination, problem string) string {
	return "a restore from " + destination + " would fail: " + problem
}

func (b *Backup) describe() string {
	age := time.Duration(b.AgeSeconds) * time.Second
	if age >= time.Hour {
		age = age.Truncate(time.Minute)
	}
	return "the last good backup began " + cli.ShortDuration(age) + " ago"
}

// inspectedBackups is what "chasqui check" itself has found in a destination, unless err is set.
type inspectedBackups struct {
	*backup.Inspection
	sameDisk bool
	err      error
}

func (c *CheckCommand) inspectBackups(g *cli.Global, admin *access.Admin) *inspectedBackups {
	var b inspectedBackups
	b.Inspection, b.sameDisk, b.err = commands.InspectBackups(admin.Host.Tasks.Context(), g, admin, c.Backups, c.Data)
	return &b
}

// backupAheadMax is how far in the future the date of a backup may be before it counts as that of a wrong clock.
const backupAheadMax = time.Hour

const backupJobRemedy = "Read the output of the job that makes the backups."

// checkBackups is fine only if this command or a running host has seen a restorable backup.
func (s *survey) checkBackups() Check {
	switch {
	case s.backups != nil:
		return s.checkInspectedBackups()
	case s.Backup == nil && len(s.BackupDestinations) > 0:
		return todo(s.describeBackups(), backupJobRemedy)
	case s.Backup == nil:
		return todo("no completed backup was found", "Schedule backups (docs/backup.md).")
	case s.now.Sub(s.Backup.Began) > s.flags.BackupAge:
		return todo(s.Backup.describe(), backupJobRemedy)
	case !s.Backup.Watched:
		return unseen(s.describeBackups(), "Verify it with --backups DESTINATION.")
	}
	return good(s.Backup.describe())
}

func (s *survey) checkInspectedBackups() Check {
	b := s.backups
	switch {
	case b.err != nil:
		return unanswered(b.err)
	case b.Problem != nil:
		return todo(describeFailure(s.flags.Backups, b.Problem.Error()), backupJobRemedy)
	case len(b.Warnings) > 0:
		return todo(b.Warnings[0], backupJobRemedy)
	case b.Newest.Began.Sub(s.now) > backupAheadMax:
		return todo("the newest backup is dated "+b.Newest.Began.Format(time.RFC3339)+", so its age is unknown",
			"Correct the clock of the machine that makes the backups, and make a new one.")
	case b.sameDisk:
		return todo(s.flags.Backups+" is on the file system of the data directory", health.BackupSameDisk.Remedy())
	}
	newest := s.backupSince(b.Newest.Began, true)
	if s.now.Sub(newest.Began) > s.flags.BackupAge {
		return todo(newest.describe(), backupJobRemedy)
	}
	return good(newest.describe())
}

// lacksKeyring reports whether a host has a problem with its keyring, or --keyring-copy would not restore a backup.
func (s *survey) lacksKeyring() bool {
	for _, item := range checklist {
		if item.name != "keyring" {
			continue
		}
		_, found := s.finding(func(code health.Code) bool { return slices.Contains(item.codes, code) })
		return found || s.flags.KeyringCopy != "" && item.judge(s).Result == toDo
	}
	return false
}
