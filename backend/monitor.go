package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/rpc"
)

// No request waits for a host that has died: if a host owes an answer and nothing comes from it, it is asked something
// that needs no disk. If it is silent all the same, its calls end.
//
//	send ---> host A    x  loses power
//	          |  50 ms     nothing has come, so it is asked something
//	          | 100 ms     silence
//	 503 <----+ 150 ms     it is unknown whether the message is stored. The client asks again, and host B answers
//
// That is for a queue without a leader. With one, the host is given up after 400 ms, and the next leader recognises the
// command if it is stored.

const (
	// checkInterval is how often a client looks whether anything has come from a host that owes it an answer.
	checkInterval = 50 * time.Millisecond
	// silentChecks is how many looks in a row must find nothing before a host is given up that answers for a queue
	// without a leader. For others there are deadChecks: the next leader is elected no sooner. On busy machines it is
	// silenceFactor the longest silence that ended within silenceWindow, because a host that is given up too early may
	// store a message that its client sends again.
	silentChecks  = 3
	deadChecks    = 8
	silenceFactor = 3
	silenceWindow = time.Minute
	// idleChecksMax is for how many looks a host is watched that owes no answer any more.
	idleChecksMax = int(attemptTimeout / checkInterval)
)

// hostMonitor is the watch over a host.
type hostMonitor struct {
	// pendingReplies is how many answers the host owes, long polls aside: for their sake alone it is not watched, because
	// that would keep an idle cluster awake.
	pendingReplies int
	running        bool
	// silent and dead are closed when the host is given up. Then others take their place.
	silent, dead chan struct{}
}

// silence is a number of looks after which a host was heard again.
type silence struct {
	checks int
	at     time.Time
}

// callMonitored is rpc.Client.CallParts, but also ends when the host is silent. anywhere says that other hosts answer,
// too.
func (c *Client) callMonitored(
	ctx context.Context, timeout time.Duration, address string, leaderless bool, method rpc.Method, body rpc.Part,
) ([]byte, error) {
	expectsReply := method != MethodWait
	monitor, abort := c.beginCall(address, expectsReply, leaderless)
	if expectsReply {
		defer c.endCall(monitor)
	}
	return c.rpc.CallWhile(ctx, abort, timeout, address, method, body)
}

// beginCall returns the vigil over a host, and what is closed when the host is given up. If the host owes an answer,
// the caller must call answered afterwards.
func (c *Client) beginCall(
	address string, expectsReply, leaderless bool,
) (monitor *hostMonitor, abort <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	monitor = c.monitors[address]
	if monitor == nil {
		monitor = &hostMonitor{silent: make(chan struct{}), dead: make(chan struct{})}
		c.monitors[address] = monitor
	}
	if expectsReply {
		monitor.pendingReplies++
		if !monitor.running {
			monitor.running = true
			c.host.Tasks.Go("watch "+address, func(ctx context.Context) { c.monitorHost(ctx, address, monitor) })
		}
	}
	if leaderless {
		return monitor, monitor.silent
	}
	return monitor, monitor.dead
}

// endCall notes that a host owes one answer less.
func (c *Client) endCall(monitor *hostMonitor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	monitor.pendingReplies--
}

// monitorHost watches a host until it owes nothing. Looks are counted, and times are not compared, so a process that
// was stopped for a while does not take all hosts for dead.
func (c *Client) monitorHost(ctx context.Context, address string, monitor *hostMonitor) {
	traffic, silent := c.rpc.Heard(address), 0
	for node.Wait(ctx, c.host.Clock, checkInterval) == nil {
		now, before := c.rpc.Heard(address), silent
		if silent++; now > traffic {
			silent = 0
		}
		traffic = now // less than before if there is a new connection
		if silent == 1 {
			probe := rpc.Part{Data: encodeHistoryRequest(0, queue.PartitionID{}, [16]byte{})} // of no message
			c.rpc.GoWithin(ctx, attemptTimeout, address, MethodHistory, probe, func([]byte, error) {})
		}
		if c.checkSilence(monitor, silent, before) {
			return
		}
	}
}

// checkSilence ends the calls to a host that has been silent for so many looks, if that is too long. It reports whether
// the vigil is over. before is how long the host had been silent at the last look.
func (c *Client) checkSilence(monitor *hostMonitor, silent, before int) (done bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.host.Clock.Now()
	if now.Sub(c.longestSilence.at) > silenceWindow {
		c.longestSilence = silence{}
	}
	if silent == 0 && before > 0 && before >= c.longestSilence.checks {
		c.longestSilence = silence{before, now}
	}
	if silent >= max(silentChecks, silenceFactor*c.longestSilence.checks) {
		close(monitor.silent)
		monitor.silent = make(chan struct{})
	}
	if silent >= max(deadChecks, silenceFactor*c.longestSilence.checks) {
		close(monitor.dead)
		monitor.dead = make(chan struct{})
	}
	// A host that was given up is watched on, to learn whether it was only busy.
	monitor.running = monitor.pendingReplies > 0 || silent > 0 && silent < idleChecksMax
	return !monitor.running
}
