package world

import (
	"fmt"
	"math/rand/v2"
	"time"

	"chasqui/node/virtual/abi"
)

// This file has the life cycle of a simulated machine: booting its program, scheduling it, and faults such as crashes
// and pauses. The program is a Guest, which runs only when the event loop resumes it, and then runs until it blocks.
// Network and disk events wait for it in the host's inbox.
//
// Times are in true time, the world's single virtual time, unless they are said to be on one of the host's own clocks.

// Host is one simulated machine, with an IP address, clocks, a disk, and at most one running program. The methods in
// this file are for the code that controls the simulation. The program's system calls are in calls.go, conn.go and
// address.go.
type Host struct {
	w            *World
	index        uint64
	name         string
	ip           string
	zone         int
	clock        clock
	disk         Disk
	random       *rand.Rand
	output       func(h *Host, fd int32, p []byte)
	ended        func(h *Host, end End)
	onFirstBytes func(h, from *Host, address string, bytes []byte) // HostSpec.Greeted
	onBytes      func(from *Host, bytes []byte)                    // HostSpec.Sees

	guest       Guest
	incarnation uint64 // counts the boots
	bootedAt    int64
	usedTime    int64  // the virtual time that the program has used since it was resumed
	calls       uint64 // counts the system calls of all incarnations
	crashAtCall uint64 // the value of calls at which the program crashes; 0 for never
	crashKind   CrashKind
	busyUntil   int64 // the end of the time that the program used when it last ran
	pausedUntil int64
	poweredOff  bool   // the machine has no power
	slowness    int64  // multiplies the cost of system calls and of resuming
	wake        *Event // the next scheduled resume, or nil
	wakeAt      int64  // the time of that resume
	deadline    int64  // when the program's next timer is due, or never
	inbox       []abi.Event

	// The maps below are never iterated, because that would not be deterministic. Loops use the lists instead.
	lastID       uint32               // see newID
	endpoints    map[uint32]*endpoint // connections, by ID
	endpointList []*endpoint          // the same in order of creation
	listeners    map[uint32]*listener
	refuses      bool        // see RefuseConnections
	listenerList []*listener // the same in order of creation
	lastUsedPort int         // the latest ephemeral port
	pending      map[uint32]*pendingDisk
	native       *native // set instead of guest if the program is Go code in the simulator (see BootNative)
}

// never is later than any time of a run.
const never = int64(1) << 62

// The range of ephemeral ports, as on Linux.
const (
	firstPort = 32768
	lastPort  = 60999
)

// Disk is a simulated disk. Package sim/disk implements it.
type Disk interface {
	// Do starts an operation, with the arguments of the system call disk_call (see package abi). It returns either the
	// result, or a PendingDisk if the operation takes time.
	Do(op abi.DiskOp, handle uint32, offset int64, name string, data []byte) (result int64, pending PendingDisk)
}

// PendingDisk is a disk operation in progress.
type PendingDisk interface {
	// Ends returns how long the operation takes, or false if it hangs. After that time, the world calls Finish.
	Ends() (after time.Duration, ok bool)
	// OnRelease registers f to be called once when the operation stops hanging.
	OnRelease(f func())
	// Finish applies the operation's effect.
	Finish()
	// Result returns the operation's result, and fills data if it was a read. It is called after Finish.
	Result(data []byte) int64
}

type pendingDisk struct {
	operation PendingDisk
	finished  bool
}

// HostSpec describes a host to add.
type HostSpec struct {
	Name string
	// IP is its address, like "10.0.1.3".
	IP string
	// Zone is the number of its data center.
	Zone int
	// Disk may be nil.
	Disk Disk
	// Output receives what the program writes to its standard output and standard error.
	Output func(h *Host, fd int32, p []byte)
	// Ended is called whenever the program ends, whether it exits or crashes.
	Ended func(h *Host, end End)
	// Greeted, if not nil, is called with the first bytes that arrive on each connection that the program has accepted.
	Greeted func(h, from *Host, address string, bytes []byte)
	// Sees, if not nil, is called with all bytes that arrive on the host's connections. It is also called, with a nil
	// from, with all bytes that the program writes to its disk.
	Sees func(from *Host, bytes []byte)
}

// End says how a program ended.
type End struct {
	// Crash is the kind of injected crash, or CrashNone if the program exited by itself.
	Crash CrashKind
	// Code is the exit code of a program that exited, and Detail describes its failure, if any.
	Code   uint32
	Detail string
}

// CrashKind is the way in which a program ends. It determines what its peers and its disk see.
type CrashKind int

// The kinds of crashes.
const (
	// CrashNone means that the program exited by itself.
	CrashNone CrashKind = iota
	// CrashKill kills the process. The machine stays up and resets its connections, and the disk keeps every write.
	CrashKill
	// CrashPower cuts the machine's power. Peers are not notified, and writes that were not fsynced may be lost.
	CrashPower
)

// AddHost adds a machine on which nothing runs yet.
func (w *World) AddHost(spec HostSpec) *Host {
	h := &Host{
		w: w, index: uint64(len(w.hosts)), name: spec.Name, ip: spec.IP, zone: spec.Zone, disk: spec.Disk,
		output: spec.Output, ended: spec.Ended, onFirstBytes: spec.Greeted, onBytes: spec.Sees,
		slowness: 1, deadline: never, lastUsedPort: firstPort,
		endpoints: map[uint32]*endpoint{}, listeners: map[uint32]*listener{}, pending: map[uint32]*pendingDisk{},
	}
	w.hosts = append(w.hosts, h)
	w.links.addHost(h)
	return h
}

// Name returns the host's name.
func (h *Host) Name() string { return h.name }

// Running reports whether a program runs on the host.
func (h *Host) Running() bool { return h.guest != nil || (h.native != nil && h.native.running) }

// Incarnation counts the programs that have run on the host.
func (h *Host) Incarnation() uint64 { return h.incarnation }

// Calls returns how many system calls the host's programs have made in total.
func (h *Host) Calls() uint64 { return h.calls }

// The values of Record.B in a TraceHost record.
const (
	hostBoots uint64 = iota + 1
	hostEnds
	hostKilled
	hostLosesPower
)

// Boot starts a program, and panics if one is already running. It calls start to create the guest, and schedules its
// first resume for the current time. The guest's randomness depends only on the seed, the host's name and its
// incarnation.
func (h *Host) Boot(start func(h *Host) (Guest, error)) error {
	h.beginIncarnation()
	guest, err := start(h)
	if err != nil {
		return fmt.Errorf("start %s: %w", h.name, err)
	}
	h.guest = guest
	h.wakeBy(h.w.now)
	return nil
}

// beginIncarnation resets the host for a new incarnation.
func (h *Host) beginIncarnation() {
	if h.Running() {
		internalError("%s is booted while it runs", h.name)
	}
	h.incarnation++
	h.bootedAt = h.w.now
	h.random = h.w.Stream(fmt.Sprintf("host/%s/%d", h.name, h.incarnation))
	// Each incarnation counts its IDs from a random start. The shift keeps 24 of the 64 random bits.
	h.lastID = uint32(h.random.Uint64()>>40) + 1
	h.busyUntil = 0
	h.deadline = never
	h.crashAtCall = 0
	h.poweredOff = false
	h.w.trace.add(h.w.now, TraceHost, h.index, hostBoots, h.incarnation)
	h.w.links.retransmitTo(h) // retransmits the packets that were held back while the host was down
}

// Crash ends the host's program now. It does nothing if no program is running, and must not be called from inside that
// program.
func (h *Host) Crash(how CrashKind) {
	if !h.Running() {
		return
	}
	if h.w.running == h {
		internalError("%s is crashed from within", h.name)
	}
	if h.guest != nil {
		h.guest.Kill()
	}
	h.end(End{Crash: how})
}

// CrashAtCall makes the host's program crash at its n-th system call from now, before that call has any effect.
func (h *Host) CrashAtCall(n uint64, how CrashKind) {
	h.crashAtCall = h.calls + max(n, 1)
	h.crashKind = how
}

// Pause freezes the host's program for d. Arriving packets and due timers wait until then.
func (h *Host) Pause(d time.Duration) {
	h.pausedUntil = max(h.pausedUntil, h.w.now+int64(d))
	h.reschedule()
}

// Resume ends a pause early.
func (h *Host) Resume() {
	h.pausedUntil = min(h.pausedUntil, h.w.now)
	h.reschedule()
}

// Slow makes everything the host's program does take factor times as long; 1 is normal.
func (h *Host) Slow(factor int) { h.slowness = int64(max(factor, 1)) }

// Stop asks the host's guest to shut down gracefully, like SIGTERM. It returns false if no guest is running.
func (h *Host) Stop() bool {
	if h.guest == nil {
		return false
	}
	h.post(abi.Event{Kind: abi.EventStop})
	return true
}

// discard ends the program without any notification.
func (h *Host) discard() {
	if h.guest != nil {
		h.guest.Kill()
		h.guest = nil
	}
	if h.native != nil {
		h.native.stop()
	}
}

// end cleans up after a program has ended, and calls HostSpec.Ended.
func (h *Host) end(end End) {
	what := hostEnds
	switch end.Crash {
	case CrashKill:
		what = hostKilled
	case CrashPower:
		what = hostLosesPower
	}
	h.w.trace.add(h.w.now, TraceHost, h.index, what, h.incarnation)
	h.guest = nil
	if h.native != nil {
		h.native.stop()
	}
	h.inbox = h.inbox[:0]

	h.deadline = never
	if h.wake != nil {
		h.wake.Cancel()
		h.wake = nil
	}
	clear(h.pending)
	hasPower := end.Crash != CrashPower
	h.dropConnections(hasPower)
	if h.ended != nil {
		h.ended(h, end)
	}
}

// localNow returns the true time as the host's program sees it. While the program runs, the world's clock stands still,
// so this adds the time that the program has used.
func (h *Host) localNow() int64 {
	if h.w.running == h {
		return h.w.now + h.usedTime
	}
	return h.w.now
}

// post puts an event into the host's inbox, and makes sure that the program is resumed.
func (h *Host) post(event abi.Event) {
	if h.native != nil {
		h.native.post(event)
		return
	}
	if h.guest == nil {
		return
	}
	h.inbox = append(h.inbox, event)
	if h.w.running != h {
		h.wakeBy(h.w.now + int64(h.w.cfg.InterruptDelay))
	}
}

// wakeBy schedules a resume for the given time, unless an earlier one is already scheduled. A busy or paused program is
// resumed later.
func (h *Host) wakeBy(at int64) {
	at = max(at, h.busyUntil, h.pausedUntil, h.w.now)
	if h.wake != nil {
		if h.wakeAt <= at {
			return
		}
		h.wake.Cancel()
	}
	h.wakeAt = at
	h.wake = h.w.schedule(at, h.resume)
}

// reschedule schedules the next resume again, after the host's clock or its pause has changed.
func (h *Host) reschedule() {
	if h.wake == nil || h.w.running == h {
		return
	}
	h.wake.Cancel()
	h.wake = nil
	if len(h.inbox) > 0 {
		h.wakeBy(h.w.now)
	}
	if h.deadline != never {
		h.wakeBy(h.deadline)
	}
	// wakeBy sets h.wake. If that is still nil, the cancelled resume was for neither an event nor a timer, like the first
	// one after a boot. It must still happen.
	if h.wake == nil {
		h.wakeBy(h.w.now)
	}
}

// resume runs the program until it blocks or ends, and schedules its next resume.
func (h *Host) resume() {
	h.wake = nil
	if h.guest == nil {
		return
	}
	w := h.w
	if w.now < h.pausedUntil {
		h.wakeBy(h.pausedUntil)
		return
	}

	w.lastResumed.Store(h) // this and the count are for the watchdog (see World.Pulse)
	w.resumes.Add(1)
	w.running = h
	h.usedTime = int64(w.cfg.ResumeCost) * h.slowness
	wait, running := h.guest.Resume()
	w.running = nil
	w.trace.add(w.now, TraceResume, h.index, h.calls, uint64(h.usedTime))
	h.busyUntil = w.now + h.usedTime

	if !running {
		if h.crashIsDue() {
			h.crashAtCall = 0
			h.end(End{Crash: h.crashKind})
			return
		}
		code, detail := h.guest.Exit()
		h.end(End{Code: code, Detail: detail})
		return
	}
	h.deadline = never
	if len(h.inbox) > 0 {
		h.wakeBy(h.busyUntil)
	}
	if wait.HasDeadline {
		at := h.clock.trueTime(wait.Deadline) // the deadline is on the host's monotonic clock
		if slack := int64(w.cfg.TimerSlack); slack > 0 {
			at = (at + slack - 1) / slack * slack // round up to a multiple of slack
		}
		h.deadline = at
		h.wakeBy(at)
	}
}

// newID returns an unused ID for a listener, a connection or a disk operation. IDs run from 1 to 2^30, and then wrap
// around.
func (h *Host) newID() uint32 {
	for {
		h.lastID++
		if h.lastID == 0 || h.lastID > 1<<30 {
			h.lastID = 1
		}
		if h.endpoints[h.lastID] == nil && h.listeners[h.lastID] == nil && h.pending[h.lastID] == nil {
			return h.lastID
		}
	}
}
