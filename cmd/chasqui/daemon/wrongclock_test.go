//go:build unix

package daemon_test

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

const oneDay = 24 * time.Hour

// queuesOfAllKinds has the flags of queues that each expire their messages in their own way.
var queuesOfAllKinds = map[string]string{
	"plain": "", "steps.fifo": drill.ByContent, "log": "-a ChasquiRetention=log",
	"async": "-a ChasquiReplication=asynchronous",
}

// loneServer returns the command line of a single machine, and keeps its data directory for all drills of the test.
func loneServer(t *testing.T) string {
	t.Setenv("CHASQUI_DATA", filepath.Join(t.TempDir(), "lone"))
	return "serve --alone --self 127.0.0.1 --slots 1 --auth off --heartbeat 5s" + drill.SmallJournal
}

// withClockAt runs a drill whose clock is at the given distance from that of other drills, which all begin in 2000.
func withClockAt(t *testing.T, elapsed time.Duration, steps func(*drill.Drill)) {
	drill.Run(t, "", func(d *drill.Drill) {
		time.Sleep(elapsed)
		steps(d)
	})
}

// boot starts or restarts a single machine, and gives it the time to expire messages.
func boot(d *drill.Drill, server string) {
	d.Start("lone", server)
	d.AwaitCommand("queue create steady")
	time.Sleep(time.Minute)
}

// fillLone gives a new single machine a message in each kind of queue.
func fillLone(d *drill.Drill, server, retention string) {
	boot(d, server)
	for name, flags := range queuesOfAllKinds {
		d.Run(fmt.Sprintf("queue create %s -a MessageRetentionPeriod=%s %s", name, retention, flags))
		if strings.HasSuffix(name, ".fifo") {
			name += " --group g"
		}
		d.Run("msg send " + name + " payment")
	}
}

func requireMessages(d *drill.Drill, present bool) {
	d.Helper()
	for name := range queuesOfAllKinds {
		require.Equal(d, present, strings.Contains(d.Run("msg peek "+name), "payment"), name)
	}
}

func requireFinding(d *drill.Drill, code string, present bool) {
	d.Helper()
	require.Equal(d, present, strings.Contains(d.Run("status -o json"), `"`+code+`"`), code)
}

func TestASingleMachineDoesNotStartWithAClockThatIsAYearAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill.Drill) { fillLone(d, server, "4d") })
	withClockAt(t, 365*oneDay+time.Hour, func(d *drill.Drill) {
		for _, flags := range []string{"", " --accept-date 2000-01-01"} {
			err := d.Execute(d.Context(), server+flags, io.Discard, io.Discard)
			require.ErrorContains(d, err, "365 days after this server last ran")
		}
	})
	withClockAt(t, 2*time.Minute, func(d *drill.Drill) {
		boot(d, server)
		requireMessages(d, true)
		requireFinding(d, "time-ahead", false)
	})
}

func TestAnOperatorConfirmsALongDowntime(t *testing.T) {
	drill.SkipLong(t)
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill.Drill) { fillLone(d, server, "4d") })
	withClockAt(t, 40*oneDay, func(d *drill.Drill) {
		err := d.Execute(d.Context(), server, io.Discard, io.Discard)
		require.Error(d, err)
		boot(d, server+" "+regexp.MustCompile(`--accept-date \S+`).FindString(err.Error()))
		boot(d, server)
		requireFinding(d, "expiry-postponed", true)
		time.Sleep(55 * time.Minute)
		requireMessages(d, true)
		time.Sleep(6 * time.Minute)
		requireMessages(d, false)
		requireFinding(d, "expiry-postponed", false)
	})
}

func TestMessagesSurviveAStartWithAClockThatIsTenDaysAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill.Drill) { fillLone(d, server, "90m") })
	withClockAt(t, 10*oneDay, func(d *drill.Drill) {
		boot(d, server+" --snapshot-entries 5")
		requireMessages(d, true)
		requireFinding(d, "expiry-postponed", true)
	})
	withClockAt(t, 3*time.Minute, func(d *drill.Drill) {
		boot(d, server)
		requireMessages(d, true)
		requireFinding(d, "time-ahead", true)
		if testing.Short() {
			return
		}
		time.Sleep(80 * time.Minute)
		requireMessages(d, true)
		time.Sleep(12 * time.Minute)
		require.NotContains(d, d.Run("msg peek plain"), "payment", "the retention still ends on time")
	})
}

func TestIdleTimeIsNoJumpOfTheClock(t *testing.T) {
	drill.SkipLong(t)
	server := loneServer(t)
	drill.Run(t, "", func(d *drill.Drill) {
		fillLone(d, server, "40m")
		time.Sleep(30 * time.Minute)
		boot(d, server)
		time.Sleep(15 * time.Minute)
		require.NotContains(d, d.Run("msg peek plain"), "payment")
	})
}

func TestADeletedQueueCanBeRestoredAfterAStartWithAClockThatIsAhead(t *testing.T) {
	server := loneServer(t)
	deleted := []string{"plain", "steps.fifo", "log"}
	withClockAt(t, 0, func(d *drill.Drill) {
		fillLone(d, server, "4d")
		for _, name := range deleted {
			d.Run("queue delete " + name)
		}
	})
	withClockAt(t, 10*oneDay, func(d *drill.Drill) { boot(d, server+" --snapshot-entries 5") })
	withClockAt(t, 3*time.Minute, func(d *drill.Drill) {
		boot(d, server)
		for _, name := range deleted {
			d.Run("queue restore " + name)
		}
		requireMessages(d, true)
	})
}

func TestABackupAgesWhileTheTimeOfTheQueuesIsAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 10*oneDay, func(d *drill.Drill) { boot(d, server) })
	withClockAt(t, 0, func(d *drill.Drill) {
		boot(d, server)
		d.Run("backup " + t.TempDir() + " --keep 2")
		time.Sleep(5*time.Minute + 10*time.Second)
		require.Contains(d, d.Run("status"), "the last good backup began 5m")
	})
}
