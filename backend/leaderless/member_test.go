package leaderless

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// cluster has the members of a slot, each with its own disk and connections. It runs in virtual time.
type cluster struct {
	t         *testing.T
	partition uint16
	disks     map[string]*memdisk.Disk
	dead      deadLetters
	// version is that of the settings with which commands are sent. 0 stands for 1.
	version uint64
	network nodetest.MemoryNetwork
	delays  delays

	mu        sync.Mutex // guards the fields below
	running   map[string]*running
	addresses map[string]string
	cut       [2]string // hosts that cannot reach each other
}

type running struct {
	member *Member
	stop   func()
}

func newCluster(t *testing.T, hosts int) *cluster {
	c := &cluster{t: t, partition: queue.Leaderless, disks: map[string]*memdisk.Disk{}, running: map[string]*running{},
		addresses: map[string]string{}}
	for i := range hosts {
		c.disks[fmt.Sprint("host-", i)] = memdisk.New()
	}
	for _, name := range c.names() {
		c.start(name)
	}
	return c
}

func (c *cluster) names() []string { return slices.Sorted(maps.Keys(c.disks)) }

// address returns where one host reaches another.
func (c *cluster) address(from, to string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	address, ok := c.addresses[to]
	return address, ok && c.cut != [2]string{from, to} && c.cut != [2]string{to, from}
}

func (c *cluster) start(name string) {
	host := nodetest.MemoryHost(c.t, name, &c.network)
	host.Disk = c.disks[name]
	host.Network = &nodetest.FaultyNetwork{Network: host.Network, ReceiveDelay: c.delays.next}
	cfg := wal.DefaultConfig()
	cfg.SegmentBytes = 256 << 10
	journal, err := wal.Open(host, "journal", cfg)
	require.NoError(c.t, err)
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(c.t, err)
	m, err := Start(host, Config{
		Self: name, Slot: 3, RecentBytes: 64 << 20, Mover: &c.dead,
		NonRaftLog: replication.NonRaftLog{
			Log: journal.Group(1), Client: client, Address: func(to string) (string, bool) { return c.address(name, to) },
			EntryBytes: 128 << 10, Pinned: func() bool { return false },
		},
	})
	require.NoError(c.t, err)
	for method, answer := range map[rpc.Method]func([]byte) ([]byte, error){MethodBeat: m.HandleHeartbeat,
		MethodShip:  m.HandleShip,
		MethodState: m.HandleState} {
		server.Handle(method, func(call *rpc.Call) {
			if body, err := answer(call.Body()); err != nil {
				call.Fail(err)
			} else {
				call.Reply(body)
			}
		})
	}
	server.Handle(MethodForward, func(call *rpc.Call) {
		request, err := backend.DecodeExecute(call.Body())
		require.NoError(c.t, err)
		command, err := queue.DecodeCommand(request.Command)
		require.NoError(c.t, err)
		if result, err := m.Do(call.Context(), &command, true); err != nil {
			call.Fail(err)
		} else {
			call.Reply(result.Encode())
		}
	})
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })
	c.mu.Lock()
	c.addresses[name] = listener.Addr().String()
	c.running[name] = &running{member: m, stop: sync.OnceFunc(func() {
		m.Close()
		client.Close()
		server.Close()
		require.NoError(c.t, journal.Close())
	})}
	c.t.Cleanup(c.running[name].stop)
	c.mu.Unlock()
	m.SetMembers(c.names())
}

func (c *cluster) stop(name string) {
	c.mu.Lock()
	r := c.running[name]
	delete(c.running, name)
	c.mu.Unlock()
	r.stop()
}

func (c *cluster) do(name string, command queue.Command) *queue.Result {
	c.t.Helper()
	var result *queue.Result
	var err error
	eventually(c.t, func() bool { // the host may have to catch up first
		result, err = c.try(name, command)
		return !refused(err)
	})
	require.NoError(c.t, err)
	return result
}

func (c *cluster) try(name string, command queue.Command) (*queue.Result, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
	defer cancel()
	command.Partition = queue.PartitionID{Queue: testQueue, Partition: c.partition}
	command.SettingsVersion = max(c.version, 1)
	return c.running[name].member.Do(ctx, &command, false)
}

func (c *cluster) configure() { c.configureWith(queue.Redrive{}) }

func (c *cluster) configureWith(redrive queue.Redrive) {
	c.t.Helper()
	result := c.do("host-0", queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{
		Account: "1", Name: "q", Partitions: 1, Version: 1, RetentionMs: 345_600_000, Redrive: redrive,
	}})
	require.Equal(c.t, queue.OK, result.Code)
}

func (c *cluster) send(name string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		var result *queue.Result
		eventually(c.t, func() bool { // the host may not have heard of the settings yet
			result = c.do(name, queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{Body: []byte(body)}}})
			return result.Code != queue.NeedSettings
		})
		require.Equal(c.t, queue.OK, result.Code)
	}
}

// refused reports whether a host did nothing, so that another one can be asked.
func refused(err error) bool {
	refusal, ok := errors.AsType[*rpc.RemoteError](err)
	return ok && refusal.Code == rpc.CodeUnavailable
}

// receive receives from a host until a message comes, and returns it.
func (c *cluster) receive(name string, visibility time.Duration) (body string, handle queue.Handle) {
	c.t.Helper()
	eventually(c.t, func() bool {
		result, err := c.try(name, queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1,
			VisibilityMs: visibility.Milliseconds()}})
		if err != nil || len(result.Messages) == 0 {
			return false
		}
		body, handle = string(result.Messages[0].Body), result.Messages[0].Handle()
		return true
	})
	return body, handle
}

func (c *cluster) remove(name string, handle queue.Handle) {
	c.t.Helper()
	result := c.do(name, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{handle}})
	require.Equal(c.t, []queue.Code{queue.OK}, result.Codes)
}

// counts returns how many messages each host has.
func (c *cluster) counts() (counts []int) {
	for _, name := range c.names() {
		stats, _ := c.running[name].member.Stats(testQueue)
		counts = append(counts, stats.Visible+stats.InFlight+stats.Delayed)
	}
	return counts
}

func TestAnyHostTakesEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.send("host-0", "a")
		c.send("host-1", "b")
		c.send("host-2", "c")
		eventually(t, func() bool { return slices.Equal([]int{3, 3, 3}, c.counts()) })
		got := map[string]bool{}
		for _, name := range []string{"host-2", "host-2", "host-2"} { // it asks the others for theirs
			body, handle := c.receive(name, time.Minute)
			got[body] = true
			c.remove("host-1", handle)
		}
		require.Len(t, got, 3)
		eventually(t, func() bool { return slices.Equal([]int{0, 0, 0}, c.counts()) })
	})
}

func TestAThirdHostBringsWhatTwoCannot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.mu.Lock()
		c.cut = [2]string{"host-0", "host-1"}
		c.mu.Unlock()
		c.send("host-0", "a")
		c.send("host-1", "b")
		eventually(t, func() bool { return slices.Equal([]int{2, 2, 2}, c.counts()) })
	})
}

func TestAHostThatIsAwayMissesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.send("host-0", "a", "b")
		c.stop("host-0")
		for range 2 { // others hand out what it has accepted
			_, handle := c.receive("host-1", time.Minute)
			c.remove("host-2", handle)
		}
		c.send("host-2", "c")
		c.start("host-0")
		eventually(t, func() bool { return slices.Equal([]int{1, 1, 1}, c.counts()) })
		body, _ := c.receive("host-0", time.Minute)
		require.Equal(t, "c", body)
	})
}

func TestALostDiskIsFilledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		for i := range 30 {
			c.send("host-1", fmt.Sprint(i))
		}
		eventually(t, func() bool { return slices.Equal([]int{30, 30, 30}, c.counts()) })
		eventually(t, func() bool { // all have forgotten their logs, so the host gets the whole state
			m := c.running["host-2"].member
			m.mu.Lock()
			defer m.mu.Unlock()
			return len(m.machine.recent) == 0
		})
		c.stop("host-0")
		c.disks["host-0"] = memdisk.New()
		c.start("host-0")
		eventually(t, func() bool { // it never says that the queue is empty
			result, err := c.try("host-0", queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}})
			require.True(t, refused(err) || err == nil && len(result.Messages) == 1, "%v: %+v", err, result)
			return err == nil
		})
		eventually(t, c.running["host-0"].member.Ready)
		c.stop("host-1")
		c.stop("host-2")
		c.stop("host-0")
		c.start("host-0") // the state is on its disk now
		eventually(t, func() bool {
			stats, _ := c.running["host-0"].member.Stats(testQueue)
			return stats.Visible == 30
		})
	})
}

func TestASendNeedsTwoHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.stop("host-1")
		c.stop("host-2")
		eventually(t, func() bool {
			_, err := c.try("host-0", queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{Body: []byte("x")}}})
			return refused(err)
		})
		result := c.do("host-0", queue.Command{Kind: queue.KindPurge})
		require.Equal(t, queue.OK, result.Code, "what makes room is carried out by those that are there")
	})
}

func TestAFullDiskPromisesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.stop("host-1")
		c.disks["host-2"].SetCapacity(1)
		large := queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{Body: make([]byte, 60<<10)}}}
		sent := 0
		for ; sent < 30; sent++ { // the journal has some segments already
			if _, err := c.try("host-0", large); err != nil {
				break
			}
		}
		require.Less(t, sent, 30, "only one host has it")
		c.disks["host-2"].SetCapacity(1 << 30)
		c.send("host-0", "x")
		c.stop("host-0")
		eventually(t, func() bool {
			stats, _ := c.running["host-2"].member.Stats(testQueue)
			return stats.Visible >= sent+1
		})
	})
}

func TestALongPollEndsWithAMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		found := make(chan bool)
		m := c.running["host-2"].member
		go func() { found <- m.Wait(t.Context(), testQueue, 1, 1) }()
		c.send("host-0", "a")
		require.True(t, <-found)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		c.receive("host-0", time.Minute)
		eventually(t, func() bool {
			stats, _ := m.Stats(testQueue)
			return stats.InFlight == 1
		})
		require.False(t, m.Wait(ctx, testQueue, 1, 1))
	})
}

func TestADeleteIsKnownWhereTheMessageIsHandedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		for i := range 100 {
			c.send("host-0", fmt.Sprint(i))
			body, handle := c.receive("host-0", 0) // and it is visible again at once
			require.Equal(t, fmt.Sprint(i), body)
			c.remove("host-1", handle)
			result := c.do("host-0", queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}})
			require.Empty(t, result.Messages)
		}
	})
}

// TestWhatAnAsynchronousQueueLoses destroys the disk of a host under load, many times. What it had accepted is lost
// only as far as it was on no other disk. With -v the test shows how much that is.
func TestWhatAnAsynchronousQueueLoses(t *testing.T) {
	disks := 20
	if testing.Short() {
		disks = 4
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.partition = queue.Asynchronous
		c.configure()
		accepted, lost, unshipped := 0, 0, 0
		for range disks {
			m := c.running["host-0"].member
			ctx, cancel := context.WithCancel(t.Context())
			pace := time.NewTicker(400 * time.Microsecond) // 2,500 messages a second
			var mu sync.Mutex                              // guards sent
			sent := map[uint64]bool{}
			var producers sync.WaitGroup
			for range 8 {
				producers.Go(func() {
					for {
						select {
						case <-pace.C:
						case <-ctx.Done():
							return
						}
						command := &queue.Command{Kind: queue.KindSend, Partition: queue.PartitionID{Queue: testQueue,
							Partition: c.partition}, SettingsVersion: 1,
							Sends: []queue.Send{{Body: make([]byte, 1000)}}}
						if result, err := m.Do(ctx, command, false); err == nil && result.Code == queue.OK {
							mu.Lock()
							sent[result.Sent[0].Seq] = true
							mu.Unlock()
						}
					}
				})
			}
			eventually(t, func() bool { mu.Lock(); defer mu.Unlock(); return len(sent) >= 500 })
			most, _ := m.Unshipped()
			unshipped = max(unshipped, most)
			c.stop("host-0")
			cancel()
			producers.Wait()
			pace.Stop()
			c.disks["host-0"] = memdisk.New()
			c.start("host-0")
			eventually(t, func() bool { counts := c.counts(); return counts[0] == counts[1] && counts[1] == counts[2] })
			missing := len(sent)
			query := &queue.ScanQuery{Limit: queue.ScanMax}
			for done := false; !done; {
				page := c.running["host-1"].member.Scan(testQueue, query)
				for i := range page.Messages {
					if sent[page.Messages[i].Seq] {
						missing--
					}
				}
				query.After = page.Next
				done = page.Done
			}
			accepted, lost = accepted+len(sent), lost+missing
			c.do("host-1", queue.Command{Kind: queue.KindPurge})
		}
		t.Logf("%d of %d accepted messages were lost with %d disks; up to %d were on no other disk at a time", lost,
			accepted, disks, unshipped)
		require.Less(t, lost, accepted/2)
	})
}

// The messages that an operator looks at come over the network, with the handles that delete them.
func TestAnOperatorCanDeleteAMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.send("host-0", "a", "b")
		var seen queue.ScanPage
		page := c.running["host-0"].member.Scan(testQueue, &queue.ScanQuery{Limit: 1, Newest: true})
		require.NoError(t, msgpack.Decode(msgpack.Encode(page), &seen))
		require.Equal(t, "b", string(seen.Messages[0].Body))
		page = c.running["host-0"].member.Scan(testQueue, &queue.ScanQuery{Limit: 5, Newest: true, After: seen.Next})
		require.Len(t, page.Messages, 1)
		require.True(t, page.Done)
		c.remove("host-1", seen.Messages[0].ToDelete)
		eventually(t, func() bool { return slices.Equal([]int{1, 1, 1}, c.counts()) })
	})
}

func TestABacklogOutlastsARestartOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		for i := range 500 { // many snapshots, each larger than an entry of the log can be
			c.do("host-0", queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{Body: make([]byte, 2000)}}})
			if i%2 == 0 {
				_, handle := c.receive("host-0", time.Minute)
				c.remove("host-1", handle)
			}
		}
		for _, name := range c.names() {
			c.stop(name)
		}
		for _, name := range c.names() {
			c.start(name)
		}
		eventually(t, func() bool { return slices.Equal([]int{250, 250, 250}, c.counts()) })
	})
}

func TestAHostMayLeaveWhileMessagesCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		m := c.running["host-0"].member
		eventually(t, func() bool { // something is always on its way
			for range 20 {
				c.send("host-2", "x")
			}
			return m.MayLeave("host-2")
		})
		c.stop("host-1")
		for range 10 {
			c.send("host-2", "x")
		}
		eventually(t, func() bool { return !m.MayLeave("host-2") }) // host-1 lacks some
	})
}

// A consumer asks the same host again and again. What others have accepted must not wait until there is nothing more
// here.
func TestOldMessagesOfOtherHostsComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		old := func(body string) { // host-1 has accepted it a while ago
			m := c.running["host-1"].member
			m.mu.Lock()
			sentMs := m.ms(m.host.Clock.Now()) - 2*fairAfterMs
			m.do(&operation{kind: kindSend, queue: testQueue, message: message{sentMs: sentMs, hold: hold{visibleAtMs: sentMs},
				send: &queue.Send{Body: []byte(body)}}})
			m.mu.Unlock()
		}
		everywhere := func(count int) {
			eventually(t, func() bool { return slices.Equal(c.counts(), []int{count, count, count}) })
		}
		c.send("host-1", "first")
		_, handle := c.receive("host-1", time.Hour)
		c.remove("host-1", handle)
		eventually(t, func() bool { // both hand out what they have accepted, and host-0 knows it
			m := c.running["host-0"].member
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.roster.handsOut && m.goal.reached && m.roster.serves("host-1", m.host.Clock.Now())
		})
		c.send("host-0", "new", "newer")
		old("old")
		everywhere(3)
		body, _ := c.receive("host-0", time.Hour)
		require.Equal(t, "old", body)

		old("hidden")
		everywhere(4)
		c.stop("host-1") // host-0 does not know that yet
		result, err := c.try("host-0", queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1,
			VisibilityMs: 1000}})
		require.NoError(t, err)
		require.Len(t, result.Messages, 1, "a host that does not answer keeps no messages of others from their consumers")
		require.Equal(t, "new", string(result.Messages[0].Body))
	})
}

// A dead host is only replaced after this one has left. So the messages that the dead host lacks must not keep it here.
func TestAHostMayLeaveThoughAnotherIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		c.configure()
		c.stop("host-1")
		c.send("host-2", "a", "b")
		eventually(t, func() bool { return c.running["host-0"].member.MayLeave("host-2") }) // host-0 and host-3 have all
		for _, name := range []string{"host-0", "host-2", "host-3"} {
			c.running[name].member.SetMembers([]string{"host-0", "host-1", "host-3"})
		}
		eventually(t, c.running["host-2"].member.HasLeft)
	})
}

func TestAnExpiredMessageIsNotDelivered(t *testing.T) {
	now := time.Now()
	m := &Member{Config: Config{Self: "a"}, roster: newRoster("a", now), machine: newMachine(), boot: 1}
	m.roster.members, m.roster.handsOut = []string{"a"}, true
	m.machine.apply(1, &operation{kind: kindBegin, host: "a"}, nil)
	m.machine.apply(1, &operation{kind: kindSend, queue: testQueue, message: message{sentMs: now.UnixMilli() - 1000,
		send: &queue.Send{}}}, nil)
	q := m.machine.queue(testQueue)
	q.settings.fromCatalog.RetentionMs, q.settings.version = 1000, 1
	q.advance(now.UnixMilli())
	task := &task{command: &queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}},
		result: &queue.Result{}}
	require.NoError(t, m.receive(task, q, now, false))
	require.Empty(t, task.result.Messages)
	require.Zero(t, q.stats().Visible, "nor does it wake consumers")
	require.EqualValues(t, 1, q.stats().Missed)
}

// One host may have forgotten messages that this one still has. Those of others must come all the same.
func TestAHostThatHadNothingIsAskedLast(t *testing.T) {
	now := time.Now()
	m := &Member{Config: Config{Self: "a"}, roster: newRoster("a", now), machine: newMachine()}
	m.roster.members = []string{"a", "b", "c"}
	for i, name := range []string{"b", "c", "c"} {
		boot := Boot(i + 1)
		m.roster.hear(&beat{from: name, nowMs: now.UnixMilli(), status: map[string]status{name: {1, true}}}, now)
		m.machine.apply(boot, &operation{kind: kindBegin, host: name}, nil)
		m.machine.apply(boot, &operation{kind: kindSend, queue: testQueue, message: message{sentMs: now.UnixMilli(),
			send: &queue.Send{}}}, nil)
	}
	q := m.machine.queue(testQueue)
	q.settings.fromCatalog.RetentionMs, q.settings.version = 1000, 1
	q.advance(now.UnixMilli())
	asked := func() []string {
		task := &task{command: &queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}},
			result: &queue.Result{}}
		require.NoError(t, m.receive(task, q, now, false))
		return slices.Collect(maps.Keys(task.elsewhere))
	}
	require.Equal(t, []string{"c"}, asked())
	q.elsewhere["c"] = now
	require.Equal(t, []string{"b"}, asked())
}

func TestAMessageThatIsTooLargeForTheJournalEndsNoHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.send("host-0", "a")
		m := c.running["host-0"].member
		small := queue.Send{Body: make([]byte, m.entryRoom()-100)} // leaves its entry open for the next message
		largest := queue.Send{Body: make([]byte, m.EntryBytes-m.entryRoom()-messageSlackBytes)}
		large := queue.Send{Body: make([]byte, m.EntryBytes-1000)}
		for _, command := range []queue.Command{
			{Kind: queue.KindSend, Sends: []queue.Send{small, large}},
			{Kind: queue.KindTransfer, Transfer: &queue.Transfer{Origin: queue.BackupOrigin(7, 1),
				Messages: []queue.Moved{{Number: 1, Send: small}, {Number: 2, Send: large}}}},
		} {
			_, err := c.try("host-0", command)
			require.ErrorContains(t, err, "--segment-bytes")
		}
		result := c.do("host-0", queue.Command{Kind: queue.KindSend, Sends: []queue.Send{small, largest}})
		require.Equal(t, queue.OK, result.Code)
		eventually(t, func() bool { return slices.Equal([]int{3, 3, 3}, c.counts()) })
	})
}
