package daemon

import (
	"errors"
	"fmt"
	"time"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

// A single machine has no other clock to compare its own with. If it followed a clock that is a year ahead, its
// timestamps, schedules and backups would stay a year ahead, because the replicated time never goes back. So it exits
// instead. A service manager restarts it, and it serves again as soon as the clock is corrected.

// clockFlags let an operator confirm the clock of a single machine.
type clockFlags struct {
	AcceptDate string `help:"With --alone: confirm today's date in UTC, if the server was stopped for more than 30 days. On other days the flag has no effect." placeholder:"YYYY-MM-DD"`
}

// Validate is called with the command line.
func (f *clockFlags) Validate() error {
	if _, err := time.Parse(time.DateOnly, f.AcceptDate); f.AcceptDate != "" && err != nil {
		return fmt.Errorf("--accept-date %s: must be a date in the form YYYY-MM-DD", f.AcceptDate)
	}
	return nil
}

// confirms reports whether the operator has confirmed the date of now. The days before and after count too, so that
// midnight and time zones do not matter.
func (f *clockFlags) confirms(now time.Time) bool {
	for _, days := range []int{-1, 0, 1} {
		if now.UTC().AddDate(0, 0, days).Format(time.DateOnly) == f.AcceptDate {
			return true
		}
	}
	return false
}

// limitTimeJumps keeps the replicas from following a clock that is far ahead of the data in journal.
func (f *clockFlags) limitTimeJumps(host node.Host, journal *wal.Journal, replicas *replication.Groups) error {
	known, ok, err := replication.LatestTime(host, journal, datadir.Snapshots)
	if err != nil { // the replica with the unreadable data reports it when it starts, with the right advice
		host.Log.Warn("the time of a replica cannot be read", "error", err)
	}
	if now := host.Clock.Now(); !ok || f.confirms(now) && now.After(known) {
		known = now
	}
	return explainTimeJump(replicas.LimitTimeJumps(known))
}

// explainTimeJump adds advice to a *replication.TimeJumpError, and returns other errors unchanged.
func explainTimeJump(err error) error {
	jump, ok := errors.AsType[*replication.TimeJumpError](err)
	if !ok {
		return err
	}
	return fmt.Errorf("%w. Nothing was changed. If the clock is wrong, correct it and start again. If it is right, "+
		"start once with --accept-date %s (CHASQUI_ACCEPT_DATE). Messages that are past their retention then expire "+
		"after an hour", err, jump.Clock.UTC().Format(time.DateOnly))
}
