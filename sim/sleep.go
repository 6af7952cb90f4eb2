package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// The faults of a run last half a minute, and many deadlines take days. So a run can end with sleeps: all clocks leap
// forward at once, by minutes or by months, while the time of the world stands still. Each host sleeps in its own way,
// and one host fails soon after they wake. Between two sleeps a client checks the deadlines (workload.Aging).

const (
	// ruleDeadlines: delays, timeouts, retention, deduplication, restore windows, schedules, keys, sessions and
	// certificates end on time, however long the hosts have slept.
	ruleDeadlines = "deadlines-kept"
	// ruleReleased: when all deadlines have passed, hosts hold no messages and nothing that they kept about them.
	ruleReleased = "memory-released"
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
	// awakeMax bounds the time of the world between two sleeps, and releasedWithin that after the last one.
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

// sleeper lets the hosts of a run sleep. Its methods run on one thread of the operator.
type sleeper struct {
	*run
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

// checkSleeps lets the hosts sleep as often as the scenario says, and then beyond all deadlines.
func (r *run) checkSleeps() error {
	if r.scenario.Sleeps == 0 || !r.workload.Drained() || len(r.result.Violations) > 0 {
		return nil
	}
	r.workload.Stop() // the consumers of a restored cluster
	s := &sleeper{run: r, random: r.world.Stream("sleeps"), slack: wakeSlack + r.scenario.ClockBound()}
	done := false
	r.operator.Go("sleeps", func() {
		if err := s.sleepAll(); err != nil {
			r.result.Violate(r.world.Now(), ruleDeadlines, err.Error()) // also in a restored cluster
		} else if r.needs(ruleReleased) {
			s.checkReleased()
		}
		done = true
	})
	limit := time.Duration(r.scenario.Sleeps+1) * awakeMax
	err := r.world.Run(r.world.Now()+limit, func() bool { return done })
	if err == nil && !done {
		r.result.Violate(r.world.Now(), ruleDeadlines, fmt.Sprintf("the checks between sleeps take more than %v", limit))
	}
	return err
}

// sleepAll returns the first deadline that was not kept.
func (s *sleeper) sleepAll() error {
	options := workload.AgingOptions{Env: s.operator, Endpoint: endpoint, Slack: s.slack, Offers: s.scenario.Offers()}
	// In released versions, the time of a queue without a leader is late after a suspension.
	options.Leaderless = options.Offers.All && s.scenario.KeepsLeaderless("")
	options.Resident = s.scenario.Topology.OpenMessages
	options.KeyService = s.scenario.Workload.Network.NeedsKey()
	if len(s.consoles) > 0 {
		options.Restore = func(queue string) workload.Ending {
			return s.consoles[len(s.consoles)-1].Run(s.operator, []string{"queue", "restore", queue}, 0)
		}
	}
	if s.scenario.Topology.Protected {
		options.Key = s.createKey(s.operator, 10*lastSleep)
	}
	first := 0
	if s.endMove(options.Key) {
		first = 1 // it has had its own sleeps
		if !s.awaitNetwork(endedWithin) {
			return fmt.Errorf("messages have not arrived %v after the end of a move began: %+v", endedWithin,
				s.workload.Outstanding())
		}
	}
	if !s.needs(ruleDeadlines, ruleReleased) {
		return nil
	}
	aging := workload.NewAging(options)
	defer func() { s.checked[ruleDeadlines] += aging.Checks }()
	if err := s.certifyOperators(); err != nil {
		return err
	}
	for i := first; i <= s.scenario.Sleeps; i++ {
		if err := aging.Send(); err != nil {
			return err
		}
		s.addExpiringKeys()
		length := lastSleep
		if i < s.scenario.Sleeps {
			length = s.drawSleep(aging.Deadlines())
		}
		ends := s.operator.Time().Add(length)
		parks := length < workload.KeptFor && s.park(options.Key)
		asleep := s.operator.Time()
		s.world.After(0, func() { s.sleep(max(sleepMin, ends.Sub(asleep).Round(time.Second))) })
		s.operator.Sleep(time.Millisecond)
		if parks {
			s.workload.Wake()
		}
		if err := aging.Check(asleep); err != nil {
			return err
		}
		if err := cmp.Or(s.checkKeys(), s.checkOperators()); err != nil {
			return err
		}
		if parks && !s.awaitNetwork(arrivedWithin) {
			return fmt.Errorf("messages of the network have not arrived %v after a sleep of %v: %+v", arrivedWithin, length,
				s.workload.Outstanding())
		}
	}
	return nil
}

// park leaves messages in the network before one sleep of a run, and reports whether it has done so.
func (s *sleeper) park(key *workload.Key) bool {
	if s.parked || s.restored || !s.scenario.Offers().All || len(s.scenario.Workload.Whole().Nodes) == 0 {
		return false
	}
	s.parked = true
	s.workload.Park(always(key))
	s.awaitThreads()
	return true
}

// always returns the workload.Options.Key of a key, which may be nil.
func always(key *workload.Key) func() *workload.Key {
	if key == nil {
		return nil
	}
	return func() *workload.Key { return key }
}

// endMove begins to end a move, if the run has one. All hosts are suspended whenever the operator must wait.
func (s *sleeper) endMove(key *workload.Key) bool {
	if s.restored || len(s.consoles) == 0 || !s.scenario.Offers().All {
		return false
	}
	s.awaitThreads()
	console := s.consoles[len(s.consoles)-1]
	if s.scenario.Workload.Network.NeedsMover() {
		console = s.consoles[mover(s.scenario)]
	}
	return s.workload.EndMove(always(key), console, func(length time.Duration) {
		s.world.After(0, func() {
			s.addTimelineEvent(nil, "phase", fmt.Sprintf("all hosts are suspended for %v", length))
			s.leap(length)
		})
	})
}

// leap puts all wall clocks forward. Those that a fault has set are right again afterwards.
func (s *sleeper) leap(length time.Duration) {
	s.slept += length
	for _, m := range s.members {
		m.host.JumpWall(s.slept - m.host.WallSkew())
		m.invitedBeforeSleep = m.invited
	}
}

// awaitNetwork waits until the threads of the network have ended, and reports whether they did so in time.
func (s *sleeper) awaitNetwork(within time.Duration) bool {
	for until := s.operator.Now() + within; s.workload.Running() > 0; s.operator.Sleep(keyRetry) {
		if s.operator.Now() > until {
			return false
		}
	}
	s.checked[ruleDeadlines]++
	return true
}

// drawSleep returns the length of a sleep. Most sleeps end just before or just after a deadline, often the next one.
func (s *sleeper) drawSleep(deadlines []time.Time) time.Duration {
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
	return max(sleepMin, deadline.Sub(s.operator.Time())+off).Round(time.Second)
}

// sleep moves all clocks forward.
func (s *sleeper) sleep(length time.Duration) {
	text := fmt.Sprintf("all hosts sleep for %v", length)
	s.world.Fault(text)
	s.addTimelineEvent(nil, "phase", text)
	same, servers := s.random.IntN(2) == 0, s.servers()
	way := s.random.IntN(3)
	for _, m := range servers {
		if !same {
			way = s.random.IntN(3)
		}
		switch way {
		case 0: // suspended like a laptop: the monotonic clock stands still
		case 1: // frozen like a virtual machine: all timers are due afterwards
			m.host.JumpMonotonic(length)
		case 2:
			m.host.Crash(world.CrashPower)
		}
	}
	s.leap(length)
	victim, how := servers[s.random.IntN(len(servers))], []world.CrashKind{world.CrashKill, world.CrashPower}
	s.world.After(time.Duration(s.random.Int64N(int64(wakeFaultsWithin))), func() {
		victim.host.Crash(how[s.random.IntN(len(how))])
	})
}

// addExpiringKeys makes an access key and a session, unless some still wait for their end.
func (s *sleeper) addExpiringKeys() {
	if !s.scenario.Topology.Protected || len(s.expiring) > 0 {
		return
	}
	add := func(what string, life, grace time.Duration, create func() *workload.Key) {
		from := s.operator.Time()
		if key := create(); key != nil {
			s.expiring = append(s.expiring,
				expiringKey{what, key, from.Add(life - s.slack), s.operator.Time().Add(life + grace + s.slack)})
		}
	}
	life := workload.DrawSpan(s.random, sleepMin, workload.AgingMax)
	add("an access key", life, 0, func() *workload.Key { return s.createKey(s.operator, life) })
	if s.role != "" && !s.restored { // the backup may be older than the role
		add("a session", sessionLife, sessionGrace, s.newSession)
	}
}

// checkKeys returns an error if a key is refused before its end, or accepted after it.
func (s *sleeper) checkKeys() error {
	var alive []expiringKey
	for _, k := range s.expiring {
		start, state := s.operator.Time(), s.stateOf(s.operator, k.key)
		for ; state == sessionUnknown; state = s.stateOf(s.operator, k.key) { // checkSleeps bounds the time
			s.operator.Sleep(keyRetry)
		}
		s.checked[ruleDeadlines]++
		switch {
		case state == sessionWorks && start.After(k.to):
			return fmt.Errorf("%s is accepted at %v, although it ended before %v", k.what, start, k.to)
		case state == sessionRefused && s.operator.Time().Before(k.from):
			return fmt.Errorf("%s is refused at %v, although it ends after %v", k.what, start, k.from)
		case state == sessionWorks:
			alive = append(alive, k)
		}
	}
	s.expiring = alive
	return nil
}

// checkReleased waits until the backend hosts have released the memory of all that has expired.
func (s *sleeper) checkReleased() {
	leaderless := slices.ContainsFunc(s.scenario.Workload.Queues, func(q workload.Queue) bool { return q.Leaderless })
	if leaderless && len(s.active) > 0 {
		return // hosts keep the recent operations of such a queue for a host that stays away, up to a limit
	}
	s.checked[ruleReleased]++
	for until := s.operator.Now() + releasedWithin; ; s.operator.Sleep(releasedWithin / 18) {
		wrong := s.lookAtMemory()
		if wrong == "" {
			return
		}
		if s.operator.Now() > until {
			if !s.releaseRepeatedDeadLetters() {
				s.result.Violate(s.world.Now(), ruleReleased, wrong)
			}
			return
		}
	}
}

// releaseRepeatedDeadLetters recognizes a known bug of the releases up to level 8. A leader that replays its log after
// months transfers dead letters again (TestAFinishedMoveIsNotTransferredAgain).
func (s *sleeper) releaseRepeatedDeadLetters() bool {
	return s.release.Level > 0 && s.release.Level <= 8 &&
		slices.ContainsFunc(s.ofRole(scenario.RoleBackend), func(m *member) bool { return m.ran }) &&
		slices.ContainsFunc(s.queuesWithMessages(), func(q string) bool { return strings.Contains(q, `"dead-`) })
}

// lookAtMemory describes a host that holds too much, or returns "". It skips hosts that a fault keeps away.
func (s *sleeper) lookAtMemory() string {
	queues, most, name := 0.0, 0.0, ""
	for _, m := range s.ofRole(scenario.RoleBackend) {
		if metrics, err := s.scrape(m); err == nil {
			queues += metrics.sum("chasqui_queues", "")
			if used := metrics.sum("chasqui_message_memory_used_bytes", ""); used > most {
				most, name = used, m.spec.Name
			}
		}
	}
	if most == 0 { // even empty queues need memory
		return "no backend host reports the memory that it uses"
	}
	if most <= idleBytesMax+queues*emptyQueueBytesMax {
		return ""
	}
	if partitions := s.countPartitions(); most > idleBytesMax+partitions/queuePartitions*emptyQueueBytesMax {
		return fmt.Sprintf("%v after all deadlines have passed, %s counts %.0f bytes of memory for %.0f queues "+
			"and %.0f partitions. These have messages: %s",
			releasedWithin, name, most, queues, partitions, s.queuesWithMessages())
	}
	return ""
}

// countPartitions returns how many partitions the status shows. Queues grow, and topics have partitions too.
func (s *sleeper) countPartitions() (count float64) {
	if len(s.consoles) == 0 {
		return 0
	}
	var status struct {
		Slots []struct{ Partitions float64 }
	}
	decode(s.consoles[len(s.consoles)-1].Run(s.operator, []string{"status", "--output=json"}, 0).Said, &status)
	for _, slot := range status.Slots {
		count += slot.Partitions
	}
	return count
}

// queuesWithMessages returns the names of such queues, and their counts.
func (s *sleeper) queuesWithMessages() (names []string) {
	for _, m := range s.ofRole(scenario.RoleBackend) {
		metrics, _ := s.scrapePath(m, "/metrics/queues?active=1h") // a host that is away has none
		for _, line := range metrics["chasqui_queue_messages"].GetMetric() {
			if count := line.GetGauge().GetValue(); count > 0 {
				names = append(names, fmt.Sprint(line.Label, count))
			}
		}
	}
	return names
}
