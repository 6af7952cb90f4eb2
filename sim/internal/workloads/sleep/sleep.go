// Package sleep advances the clock by minutes or months at the end of a run, and checks that timeouts and retention
// periods expire correctly.
package sleep

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/workloads/identity"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// The faults of a run last half a minute, and many deadlines take days. So a run can end with sleeps: all clocks leap
// forward at once, by minutes or by months, while the time of the world stands still. Each host sleeps in its own way,
// and one host fails soon after they wake. Between two sleeps a client checks the deadlines (workload.Aging).

const (
	// RuleDeadlines: delays, timeouts, retention, deduplication, restore windows, schedules, keys, sessions and
	// certificates end on time, however long the hosts have slept.
	RuleDeadlines = "deadlines-kept"
	// RuleReleased: when all deadlines have passed, hosts hold no messages and nothing that they kept about them.
	RuleReleased = "memory-released"
)

const (
	// sleepMin is the shortest sleep, and lastSleep outlasts every deadline of a run.
	sleepMin  = time.Minute
	lastSleep = 400 * 24 * time.Hour
	// nearDeadline is how long before or after a deadline an aimed sleep ends. Waking and checking take a part of it.
	nearDeadline = 45 * time.Second
	// wakeSlack is how far the service's time may be from the clients' besides the faults of clocks.
	wakeSlack = 3 * time.Second
	// wakeFaultsWithin is how soon after a sleep a host fails.
	wakeFaultsWithin = 3 * time.Second
	// awakeMax bounds the time of the world between two sleeps, and releasedWithin the time after the last sleep.
	awakeMax       = 10 * time.Minute
	releasedWithin = 90 * time.Second
	// arrivedWithin is how long the messages of the network may take after the other checks of a sleep.
	arrivedWithin = 2 * time.Minute
	// endedWithin is how long the end of a move may take, with the messages that are sent meanwhile.
	endedWithin = 6 * time.Minute
	// emptyQueueBytesMax is the memory of a queue without messages that has up to queuePartitions partitions.
	// idleBytesMax is what a host may need besides: the bills, sessions and scheduled messages of the last minutes.
	emptyQueueBytesMax = 7 << 10
	queuePartitions    = 3
	idleBytesMax       = 48 << 10
	// sessionLife is how long a session lasts by default, and sessionGrace how much longer its key is accepted.
	sessionLife, sessionGrace = time.Hour, time.Minute
)

// Sleeps lets the hosts of a run sleep. Its methods run on one thread of the operator.
type Sleeps struct {
	harness.Base
	Sessions *identity.Sessions

	random *rand.Rand
	slack  time.Duration
	slept  time.Duration // in all
	// expiring are the access keys and sessions that have not been seen to end yet.
	expiring []expiringKey
	// certifiedUntil is when the certificates of operators end. It is zero if there are none, or they were seen to end.
	certifiedUntil time.Time
	// parked says that the network has had messages across a sleep.
	parked bool
}

// expiringKey is a key that ends between two times.
type expiringKey struct {
	what     string
	key      *workload.Key
	from, to time.Time
}

// Finale lets the hosts sleep as often as the scenario says, and then beyond all deadlines.
func (s *Sleeps) Finale() error {
	if s.Scenario.Sleeps == 0 || !s.Clients.Drained() || len(s.Result.Violations) > 0 {
		return nil
	}
	s.Clients.Stop() // the consumers of a restored cluster
	s.random, s.slack = s.World.Stream("sleeps"), wakeSlack+s.Scenario.ClockBound()
	limit := time.Duration(s.Scenario.Sleeps+1) * awakeMax
	return s.Do(RuleDeadlines, "sleeps", limit, func() {
		if err := s.sleepAll(); err != nil {
			s.ViolateAlways(RuleDeadlines, err.Error())
		} else if s.Needs(RuleReleased) {
			s.checkReleased()
		}
	}, func() string {
		return fmt.Sprintf("the checks between sleeps take more than %v", limit)
	})
}

// sleepAll returns the first deadline that was not kept.
func (s *Sleeps) sleepAll() error {
	options := workload.AgingOptions{Env: s.Operator, Endpoint: cluster.Endpoint, Slack: s.slack,
		Offers: s.Scenario.Offers()}
	options.Leaderless = s.Scenario.KeepsLeaderless("")
	options.Resident = s.Scenario.Topology.OpenMessages
	options.SpillsBySize = s.Scenario.Topology.SpillDivisor > 0
	options.FeedsDeleted = s.Scenario.Topology.MaxMemory == 0 && !s.Cluster.Versions.OpensRelease()
	options.KeyService = s.Scenario.Workload.Network.NeedsKey()
	if len(s.Cluster.Consoles) > 0 {
		options.Restore = func(queue string) workload.Ending {
			return s.Cluster.Admin().Run(s.Operator, []string{"queue", "restore", queue}, 0)
		}
	}
	if s.Scenario.Topology.Protected {
		options.Key = s.Cluster.CreateKey(s.Operator, cluster.KeyLifeMax)
	}
	first := 0
	if s.endMove(options.Key) {
		first = 1 // it has had its own sleeps
		if !s.awaitNetwork(endedWithin) {
			return fmt.Errorf("messages have not arrived %v after the end of a move began: %+v", endedWithin,
				s.Clients.Outstanding())
		}
	}
	if !s.Needs(RuleDeadlines, RuleReleased) {
		return nil
	}
	aging := workload.NewAging(options)
	defer func() { s.Checked[RuleDeadlines] += aging.Checks }()
	if err := s.certifyOperators(); err != nil {
		return err
	}
	for i := first; i <= s.Scenario.Sleeps; i++ {
		if err := aging.Send(); err != nil {
			return err
		}
		s.addExpiringKeys()
		length := lastSleep
		if i < s.Scenario.Sleeps {
			length = s.drawSleep(aging.Deadlines())
		}
		ends := s.Operator.Time().Add(length)
		parks := length < workload.KeptFor && s.park(options.Key)
		asleep := s.Operator.Time()
		s.World.After(0, func() { s.sleep(max(sleepMin, ends.Sub(asleep).Round(time.Second))) })
		s.Operator.Sleep(time.Millisecond)
		if parks {
			s.Clients.Wake()
		}
		if err := aging.Check(asleep); err != nil {
			return err
		}
		if err := cmp.Or(s.checkKeys(), s.checkOperators()); err != nil {
			return err
		}
		if parks && !s.awaitNetwork(arrivedWithin) {
			return fmt.Errorf("messages of the network have not arrived %v after a sleep of %v: %+v", arrivedWithin, length,
				s.Clients.Outstanding())
		}
	}
	return nil
}

// park leaves messages in the network before one sleep of a run, and reports whether it has done so.
func (s *Sleeps) park(key *workload.Key) bool {
	if s.parked || s.OriginalGone || len(s.Scenario.Workload.Whole().Nodes) == 0 {
		return false
	}
	s.parked = true
	s.Clients.Park(cluster.FixedKey(key))
	s.AwaitClients()
	return true
}

// endMove begins to end a move, if the run has one. All hosts are suspended whenever the operator must wait.
func (s *Sleeps) endMove(key *workload.Key) bool {
	if s.OriginalGone || len(s.Cluster.Consoles) == 0 {
		return false
	}
	s.AwaitClients()
	console := s.Cluster.Admin()
	if s.Scenario.Workload.Network.NeedsMover() {
		console = s.Cluster.Consoles[cluster.MoverConsole(s.Scenario)]
	}
	return s.Clients.EndMove(cluster.FixedKey(key), console, func(length time.Duration) {
		s.World.After(0, func() {
			s.Cluster.Tell(nil, "phase", fmt.Sprintf("all hosts are suspended for %v", length))
			s.leap(length)
		})
	})
}

// leap puts all wall clocks forward. Clocks that a fault has changed are right again afterwards.
func (s *Sleeps) leap(length time.Duration) {
	s.Cluster.Disturb(0)
	s.slept += length
	for _, m := range s.Cluster.Members {
		m.Host.JumpWall(s.slept - m.Host.WallSkew())
		m.InvitedBeforeSleep = m.Invited
	}
}

// awaitNetwork waits until the threads of the network have ended, and reports whether they did so in time.
func (s *Sleeps) awaitNetwork(within time.Duration) bool {
	for until := s.Operator.Now() + within; s.Clients.Running() > 0; s.Operator.Sleep(cluster.RetryPause) {
		if s.Operator.Now() > until {
			return false
		}
	}
	s.Checked[RuleDeadlines]++
	return true
}

// drawSleep returns the length of a sleep. Most sleeps end just before or just after a deadline, often the next one.
func (s *Sleeps) drawSleep(deadlines []time.Time) time.Duration {
	for _, k := range s.expiring {
		deadlines = append(deadlines, k.to)
	}
	if !s.certifiedUntil.IsZero() {
		deadlines = append(deadlines, s.certifiedUntil)
	}
	if len(deadlines) == 0 || s.random.IntN(4) == 0 {
		return workload.DrawSpan(s.random, sleepMin, workload.AgingMax)
	}
	slices.SortFunc(deadlines, time.Time.Compare)
	deadline := deadlines[min(s.random.IntN(len(deadlines)), s.random.IntN(len(deadlines)))]
	off := []time.Duration{-nearDeadline, nearDeadline / 3}[s.random.IntN(2)]
	return max(sleepMin, deadline.Sub(s.Operator.Time())+off).Round(time.Second)
}

// sleep moves all clocks forward.
func (s *Sleeps) sleep(length time.Duration) {
	text := fmt.Sprintf("all hosts sleep for %v", length)
	s.World.Fault(text)
	s.Cluster.Tell(nil, "phase", text)
	same, servers := s.random.IntN(2) == 0, s.Cluster.Servers()
	way := s.random.IntN(3)
	for _, m := range servers {
		if !same {
			way = s.random.IntN(3)
		}
		switch way {
		case 0: // suspended like a laptop: the monotonic clock stands still
		case 1: // frozen like a virtual machine: all timers are due afterwards
			m.Host.JumpMonotonic(length)
		case 2:
			m.Host.Crash(world.CrashPower)
		}
	}
	s.leap(length)
	victim, how := servers[s.random.IntN(len(servers))], []world.CrashKind{world.CrashKill, world.CrashPower}
	s.World.After(time.Duration(s.random.Int64N(int64(wakeFaultsWithin))), func() {
		victim.Host.Crash(how[s.random.IntN(len(how))])
	})
}

// addExpiringKeys makes an access key and a session, unless some still wait for their end.
func (s *Sleeps) addExpiringKeys() {
	if !s.Scenario.Topology.Protected || len(s.expiring) > 0 {
		return
	}
	add := func(what string, life, grace time.Duration, create func() *workload.Key) {
		from := s.Operator.Time()
		if key := create(); key != nil {
			s.expiring = append(s.expiring,
				expiringKey{what, key, from.Add(life - s.slack), s.Operator.Time().Add(life + grace + s.slack)})
		}
	}
	life := workload.DrawSpan(s.random, sleepMin, workload.AgingMax)
	add("an access key", life, 0, func() *workload.Key { return s.Cluster.CreateKey(s.Operator, life) })
	if s.Sessions.Role != "" && !s.OriginalGone { // the backup may be older than the role
		add("a session", sessionLife, sessionGrace, s.Sessions.NewSession)
	}
}

// checkKeys returns an error if a key is refused before its end, or accepted after it.
func (s *Sleeps) checkKeys() error {
	var alive []expiringKey
	for _, k := range s.expiring {
		start, state := s.Operator.Time(), s.Sessions.StateOf(s.Operator, k.key)
		for ; state == identity.SessionUnknown; state = s.Sessions.StateOf(s.Operator, k.key) { // Finale bounds the time
			s.Operator.Sleep(cluster.RetryPause)
		}
		s.Checked[RuleDeadlines]++
		switch {
		case state == identity.SessionWorks && start.After(k.to):
			return fmt.Errorf("%s is accepted at %v, although it expired before %v", k.what, start, k.to)
		case state == identity.SessionRefused && s.Operator.Time().Before(k.from):
			return fmt.Errorf("%s is rejected at %v, although it expires after %v", k.what, start, k.from)
		case state == identity.SessionWorks:
			alive = append(alive, k)
		}
	}
	s.expiring = alive
	return nil
}
