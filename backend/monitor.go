package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/rpc"
)

// A failure detector keeps requests from waiting for a dead host. If a reply is pending and nothing arrives from the
// host, the client sends a probe that needs no disk access. If the host stays silent, the client aborts its calls to
// it.
//
//	send ---> host A    x  loses power
//	          |  50 ms     nothing has arrived, so the client sends a probe
//	          | 100 ms     no reply
//	 503 <----+ 150 ms     the outcome of the send is unknown. The producer retries, and host B responds
//
// These are the times for a leaderless queue, which any host of its slot can serve. For a queue with a leader, the
// client aborts its calls after 400 ms and retries them. If the old leader had stored the command, the next leader
// recognizes the retry as a duplicate.

const (
	// checkInterval is how often a client checks whether anything has arrived from a host with pending replies.
	checkInterval = 50 * time.Millisecond
	// The calls for leaderless queues are aborted after abortLeaderlessAfter consecutive checks without traffic. The
	// others wait longer, because their retries need a new leader, and no election ends sooner.
	abortLeaderlessAfter = 3
	abortOthersAfter     = 8
	// Aborting too early has a price: the host may still store a message that the producer then sends again. So both
	// limits grow on busy machines. They are at least silenceFactor times the longest silence from which any host has
	// recovered within the last silenceWindow.
	silenceFactor = 3
	silenceWindow = time.Minute
	// idleChecksMax ends the monitoring of a host that stays silent. Once the silence has lasted this many checks, the
	// monitoring stops if no reply is pending.
	idleChecksMax = int(attemptTimeout / checkInterval)
)

// hostMonitor is the failure detector's state for one host. Client.mu guards it. While pendingReplies is above 0,
// running is true.
type hostMonitor struct {
	// pendingReplies counts the calls in flight to the host. Long polls do not count, because probing for them would keep
	// an idle cluster busy.
	pendingReplies int
	running        bool // a task runs monitorHost
	// suspected is set when the calls for leaderless queues are aborted. It is cleared when the host is heard again, or
	// when the monitoring ends. A suspected host gets no calls for leaderless queues, because each would end with an
	// unknown outcome.
	suspected bool
	abort     aborts
}

// aborts has the channels that are closed to abort the calls to a host: the commands for leaderless queues, or all
// other calls. Each is then replaced by a new channel.
type aborts struct{ leaderless, others chan struct{} }

// silence is a period without traffic from a host: its length in checks, and when it ended.
type silence struct {
	checks int
	at     time.Time
}

// callMonitored makes one RPC, and aborts it if the host is silent for too long.
func (c *Client) callMonitored(
	ctx context.Context, timeout time.Duration, address string, method rpc.Method, body rpc.Part,
) ([]byte, error) {
	expectsReply := method != MethodWait // MethodWait is a long poll, which does not count as a pending reply
	monitor, abort := c.beginCall(address, expectsReply)
	if expectsReply {
		defer c.endCall(monitor)
	}
	return c.rpc.CallWhile(ctx, abort.others, timeout, address, method, body) // gives up when the channel is closed
}

// isSuspected reports whether the failure detector currently considers a host to be down.
func (c *Client) isSuspected(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	monitor := c.monitors[address]
	return monitor != nil && monitor.suspected
}

// beginCall returns the monitor of a host, and the channels that abort the call. If expectsReply is true, the caller
// must call endCall afterwards.
func (c *Client) beginCall(address string, expectsReply bool) (monitor *hostMonitor, abort aborts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	monitor = c.monitors[address]
	if monitor == nil {
		monitor = &hostMonitor{abort: aborts{leaderless: make(chan struct{}), others: make(chan struct{})}}
		c.monitors[address] = monitor
	}
	if expectsReply {
		monitor.pendingReplies++
		if !monitor.running {
			monitor.running = true
			c.host.Tasks.Go("watch "+address, func(ctx context.Context) { c.monitorHost(ctx, address, monitor) })
		}
	}
	return monitor, monitor.abort
}

// endCall records that a reply is no longer pending.
func (c *Client) endCall(monitor *hostMonitor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	monitor.pendingReplies--
}

// monitorHost monitors a host while a reply is pending, and after that while the host is silent, for up to
// idleChecksMax checks. It counts checks instead of comparing times, so that a process that was suspended for a while
// does not consider all hosts dead.
func (c *Client) monitorHost(ctx context.Context, address string, monitor *hostMonitor) {
	// Heard returns a counter that grows whenever something arrives from the host.
	traffic := c.rpc.Heard(address)
	silentFor := 0 // the number of consecutive checks without traffic
	for node.Wait(ctx, c.host.Clock, checkInterval) == nil {
		silentBefore := silentFor
		current := c.rpc.Heard(address)
		if current > traffic {
			silentFor = 0
		} else {
			silentFor++
		}
		traffic = current   // less than before if there is a new connection
		if silentFor == 1 { // one probe for each silence
			c.probeHost(ctx, address, func([]byte, error) {}) // the reply matters only as traffic
		}
		if c.checkSilence(monitor, silentFor, silentBefore) {
			return
		}
	}
}

// probeHost asks a host for the history of a message that does not exist, and does not wait. done must not block.
func (c *Client) probeHost(ctx context.Context, address string, done func([]byte, error)) {
	probe := rpc.Part{Data: encodeHistoryRequest(0, queue.PartitionID{}, [16]byte{})}
	c.rpc.GoWithin(ctx, attemptTimeout, address, MethodHistory, probe, done)
}

// checkSilence aborts the calls to a host if it has been silent for too long. silentFor is the current number of
// consecutive checks without traffic, and silentBefore is that number at the previous check. It reports whether
// monitoring can stop.
func (c *Client) checkSilence(monitor *hostMonitor, silentFor, silentBefore int) (done bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.host.Clock.Now()
	if now.Sub(c.longestSilence.at) > silenceWindow {
		c.longestSilence = silence{}
	}
	// If a silence has just ended, the host was only busy. Remember the longest such silence.
	silenceHasEnded := silentFor == 0 && silentBefore > 0
	if silenceHasEnded && silentBefore >= c.longestSilence.checks {
		c.longestSilence = silence{silentBefore, now}
	}
	toleratedChecks := silenceFactor * c.longestSilence.checks // a host that is only busy may be silent for this long
	isSilent := silentFor >= max(abortLeaderlessAfter, toleratedChecks)
	if isSilent {
		close(monitor.abort.leaderless)
		monitor.abort.leaderless = make(chan struct{})
	}
	if silentFor >= max(abortOthersAfter, toleratedChecks) {
		close(monitor.abort.others)
		monitor.abort.others = make(chan struct{})
	}
	// Monitoring continues after calls were aborted, to learn whether the host was only busy.
	mayRecover := silentFor > 0 && silentFor < idleChecksMax
	monitor.running = monitor.pendingReplies > 0 || mayRecover
	monitor.suspected = isSilent && monitor.running
	return !monitor.running
}
