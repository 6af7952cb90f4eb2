//go:build unix

package main

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const oneDay = 24 * time.Hour

// queuesOfAllKinds has the flags of queues that each expire their messages in their own way.
var queuesOfAllKinds = map[string]string{
	"plain": "", "steps.fifo": byContent, "log": "-a ChasquiRetention=log", "async": "-a ChasquiReplication=asynchronous",
}

// loneServer returns the command line of a single machine, and keeps its data directory for all drills of the test.
func loneServer(t *testing.T) string {
	t.Setenv("CHASQUI_DATA", filepath.Join(t.TempDir(), "lone"))
	return "serve --alone --self 127.0.0.1 --slots 1 --auth off --heartbeat 5s" + smallJournal
}

// withClockAt runs a drill whose clock is at the given distance from that of other drills, which all begin in 2000.
func withClockAt(t *testing.T, elapsed time.Duration, steps func(*drill)) {
	runDrill(t, "", func(d *drill) {
		time.Sleep(elapsed)
		steps(d)
	})
}

// boot starts or restarts a single machine, and gives it the time to expire messages.
func (d *drill) boot(server string) {
	d.start("lone", server)
	d.awaitCommand("queue create steady")
	time.Sleep(time.Minute)
}

// fillLone gives a new single machine a message in each kind of queue.
func (d *drill) fillLone(server, retention string) {
	d.boot(server)
	for name, flags := range queuesOfAllKinds {
		d.run(fmt.Sprintf("queue create %s -a MessageRetentionPeriod=%s %s", name, retention, flags))
		if strings.HasSuffix(name, ".fifo") {
			name += " --group g"
		}
		d.run("msg send " + name + " payment")
	}
}

func (d *drill) requireMessages(present bool) {
	d.Helper()
	for name := range queuesOfAllKinds {
		require.Equal(d, present, strings.Contains(d.run("msg peek "+name), "payment"), name)
	}
}

func (d *drill) requireFinding(code string, present bool) {
	d.Helper()
	require.Equal(d, present, strings.Contains(d.run("status -o json"), `"`+code+`"`), code)
}

func TestASingleMachineDoesNotStartWithAClockThatIsAYearAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill) { d.fillLone(server, "4d") })
	withClockAt(t, 365*oneDay+time.Hour, func(d *drill) {
		for _, flags := range []string{"", " --accept-date 2000-01-01"} {
			err := d.execute(d.Context(), server+flags, io.Discard, io.Discard)
			require.ErrorContains(d, err, "365 days after this server last ran")
		}
	})
	withClockAt(t, 2*time.Minute, func(d *drill) {
		d.boot(server)
		d.requireMessages(true)
		d.requireFinding("time-ahead", false)
	})
}

func TestAnOperatorConfirmsALongDowntime(t *testing.T) {
	skipLongDrill(t)
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill) { d.fillLone(server, "4d") })
	withClockAt(t, 40*oneDay, func(d *drill) {
		err := d.execute(d.Context(), server, io.Discard, io.Discard)
		require.Error(d, err)
		d.boot(server + " " + regexp.MustCompile(`--accept-date \S+`).FindString(err.Error()))
		d.boot(server)
		d.requireFinding("expiry-postponed", true)
		time.Sleep(55 * time.Minute)
		d.requireMessages(true)
		time.Sleep(6 * time.Minute)
		d.requireMessages(false)
		d.requireFinding("expiry-postponed", false)
	})
}

func TestMessagesSurviveAStartWithAClockThatIsTenDaysAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 0, func(d *drill) { d.fillLone(server, "90m") })
	withClockAt(t, 10*oneDay, func(d *drill) {
		d.boot(server + " --snapshot-entries 5")
		d.requireMessages(true)
		d.requireFinding("expiry-postponed", true)
	})
	withClockAt(t, 3*time.Minute, func(d *drill) {
		d.boot(server)
		d.requireMessages(true)
		d.requireFinding("time-ahead", true)
		if testing.Short() {
			return
		}
		time.Sleep(80 * time.Minute)
		d.requireMessages(true)
		time.Sleep(12 * time.Minute)
		require.NotContains(d, d.run("msg peek plain"), "payment", "the retention still ends on time")
	})
}

func TestIdleTimeIsNoJumpOfTheClock(t *testing.T) {
	skipLongDrill(t)
	server := loneServer(t)
	runDrill(t, "", func(d *drill) {
		d.fillLone(server, "40m")
		time.Sleep(30 * time.Minute)
		d.boot(server)
		time.Sleep(15 * time.Minute)
		require.NotContains(d, d.run("msg peek plain"), "payment")
	})
}

func TestADeletedQueueCanBeRestoredAfterAStartWithAClockThatIsAhead(t *testing.T) {
	server := loneServer(t)
	deleted := []string{"plain", "steps.fifo", "log"}
	withClockAt(t, 0, func(d *drill) {
		d.fillLone(server, "4d")
		for _, name := range deleted {
			d.run("queue delete " + name)
		}
	})
	withClockAt(t, 10*oneDay, func(d *drill) { d.boot(server + " --snapshot-entries 5") })
	withClockAt(t, 3*time.Minute, func(d *drill) {
		d.boot(server)
		for _, name := range deleted {
			d.run("queue restore " + name)
		}
		d.requireMessages(true)
	})
}

func TestABackupAgesWhileTheTimeOfTheQueuesIsAhead(t *testing.T) {
	server := loneServer(t)
	withClockAt(t, 10*oneDay, func(d *drill) { d.boot(server) })
	withClockAt(t, 0, func(d *drill) {
		d.boot(server)
		d.run("backup " + t.TempDir() + " --keep 2")
		time.Sleep(5*time.Minute + 10*time.Second)
		require.Contains(d, d.run("status"), "the last good backup began 5m")
	})
}
