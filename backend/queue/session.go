package queue

import (
	"cmp"
	"fmt"
	"slices"

	"chasqui/backend/queue/sorted"
)

// session is what a slot remembers of one client process, in order to execute each of its commands at most once.
//
// A client that gets no response does not know whether its command was applied, so it retries. The session caches
// results, so that a retry does not send or receive a message twice. This is RIFL (Lee et al., SOSP 2015), which the
// Raft dissertation describes in section 6.3. The client numbers its commands (Seq), and sends with each the lowest
// number whose response it still awaits (LowWater).
//
//	                 LowWater                        Seq
//	...  stale  ...  |  cached  cached   -   cached  |  new command
//	    rejected     |  a retry gets the result      |  executed, result cached
//
// Commands may arrive in any order, because a client has many in flight at once. The "-" in the diagram is a command
// that has not arrived yet.
//
// Invariants: lowWater never decreases, and results has no entry below it. Each command from lowWater on that was
// executed has an entry, unless it is read-only.
type session struct {
	// lowWater is the greatest LowWater seen. No command below it is executed.
	lowWater uint64
	// lastMs is the replicated time of the latest command. The session expires SessionIdleMs later.
	lastMs int64
	// results caches results by the Seq of their commands. New ones are nearly always added at the end, and old ones are
	// removed from the beginning.
	results sorted.Set[cachedResult]
	// removedBytes is the total size of the messages that exist only in results. A receive from an at-most-once queue
	// removes its messages from the partition, and leaves them in its cached result.
	removedBytes int64
}

func newSession() *session { return &session{results: sorted.New(compareCached)} }

// cachedResult is what a session remembers of one executed command. It never changes once stored.
type cachedResult struct {
	seq       uint64
	partition PartitionID
	code      Code
	extras    ResultExtras
	sent      []Sent
	codes     []Code
	// delivered has the handles of the messages that a receive delivered. The messages themselves are in the
	// partition, so their bodies are not kept twice.
	delivered []Handle
	// removed has the messages of a receive from an at-most-once queue. The receive removed them from the partition, so
	// this is their only copy. It is short-lived, because the client's next command raises LowWater.
	removed []Message
}

func compareCached(a, b *cachedResult) int { return cmp.Compare(a.seq, b.seq) }

// sessionTable holds all sessions of a slot, by their ids.
type sessionTable map[uint64]*session

// executeOnce executes c and caches its result. For a retry it returns the cached result instead, and it rejects a
// command whose response the client no longer awaits.
func (s *State) executeOnce(c *Command) *Result {
	session := s.sessions.getOrCreate(c.Session, s.nowMs)
	if session == nil {
		return &Result{Code: Overloaded}
	}
	session.advanceLowWater(c.LowWater)
	if c.Seq < session.lowWater {
		return &Result{Code: StaleSession}
	}
	if cached, ok := session.results.Get(cachedResult{seq: c.Seq}); ok {
		return s.replayResult(&cached)
	}
	if session.results.Len() >= CachedResultsMax {
		return &Result{Code: Overloaded}
	}

	result := s.execute(c)
	if !result.Code.Rejected() && !c.isReadOnly() {
		cached := s.cacheableResult(c, result)
		if _, twice := session.results.ReplaceOrInsert(cached); twice {
			panic(fmt.Sprintf("session %d: seq %d executed twice", c.Session, c.Seq))
		}
		session.removedBytes += cached.removedBytes()
	}
	return result
}

// Rejected reports whether the code means that the command was not executed. The session does not cache such a result.
// The client may retry with the same Seq, and the command is then executed at most once.
func (c Code) Rejected() bool {
	switch c {
	case NeedSettings, StaleSettings, StaleSession, Overloaded, BadCommand, Misrouted, MovesPaused, Relocated:
		return true
	default:
		return false
	}
}

// isReadOnly reports whether a command changes nothing. Such a command may be executed again.
func (c *Command) isReadOnly() bool {
	readsOnly := kinds[c.Kind].readsOnly
	return readsOnly != nil && readsOnly(c)
}

// getOrCreate returns the session with this id, and creates it if needed. It returns nil if there are too many
// sessions.
func (t sessionTable) getOrCreate(id uint64, nowMs int64) *session {
	s := t[id]
	if s != nil && s.expired(nowMs) {
		s = nil
	}
	if s == nil {
		if len(t) >= SessionsMax {
			t.sweep(nowMs)
		}
		if len(t) >= SessionsMax {
			return nil
		}
		s = newSession()
		t[id] = s
	}
	s.lastMs = nowMs
	return s
}

// expired reports whether the session has been idle for SessionIdleMs at nowMs.
func (s *session) expired(nowMs int64) bool { return s.lastMs+SessionIdleMs <= nowMs }

// sweep removes all expired sessions.
func (t sessionTable) sweep(nowMs int64) {
	for id, s := range t {
		if s.expired(nowMs) {
			delete(t, id)
		}
	}
}

// advanceLowWater moves the session's low water mark up to lowWater and discards the results below it.
func (s *session) advanceLowWater(lowWater uint64) {
	if lowWater <= s.lowWater {
		return
	}
	s.lowWater = lowWater
	if s.removedBytes > 0 {
		s.results.AscendLessThan(cachedResult{seq: lowWater}, func(cached cachedResult) bool {
			s.removedBytes -= cached.removedBytes()
			return true
		})
	}
	s.results.DeleteLessThan(cachedResult{seq: lowWater})
}

// removedBytes returns the size of the messages that are stored only in this result.
func (r *cachedResult) removedBytes() (bytes int64) {
	for i := range r.removed {
		bytes += int64(r.removed[i].storedSize())
	}
	return bytes
}

// cacheableResult returns the part of the result of c that the session caches.
func (s *State) cacheableResult(c *Command, result *Result) cachedResult {
	cached := cachedResult{
		seq: c.Seq, partition: c.Partition, code: result.Code, extras: result.ResultExtras, sent: result.Sent,
		codes: result.Codes,
	}
	if p := s.partitions[c.Partition]; p != nil && p.settings.Delivery == AtMostOnce {
		cached.removed = slices.Clone(result.Messages)
		for i := range cached.removed {
			cached.removed[i].Detach() // copies the bytes out of the Raft entry's buffer
		}
	} else if len(result.Messages) > 0 {
		cached.delivered = make([]Handle, len(result.Messages))
		for i := range result.Messages {
			cached.delivered[i] = result.Messages[i].Handle()
		}
	}
	return cached
}

// migrationClockSkewMs applies to a retried receive whose partition is migrating to another slot. The clock of the new
// slot may be ahead, so a visibility timeout may end earlier there. The retry therefore returns a message only if at
// least this much of its timeout is left.
const migrationClockSkewMs = 5000

// replayResult rebuilds the result for a retried command. For a receive, it omits the messages that have since been
// deleted, received by another consumer, or marked for a move to another queue. If another consumer has received a
// message of a FIFO group, it also omits the later messages of that group, to keep the group's order.
func (s *State) replayResult(cached *cachedResult) *Result {
	result := &Result{
		Code: cached.code, ResultExtras: cached.extras, Sent: cached.sent, Codes: cached.codes, Messages: cached.removed,
	}
	if len(cached.delivered) == 0 {
		return result
	}

	var minDeadlineMs int64 // a message is returned only if its visibility timeout lasts until then
	p := s.partitions[cached.partition]
	if p != nil {
		s.advance(p)
	} else {
		p = s.migratingPartition(cached.partition)
		if p == nil {
			return result
		}
		minDeadlineMs = s.nowMs + migrationClockSkewMs
	}

	var lockedGroups []string // FIFO groups of which another consumer may hold a message
	for _, handle := range cached.delivered {
		m, ok := s.findAcrossSplits(p, handle.Seq) // also searches the partitions that were split from p
		if !ok || m.isMoving() || slices.Contains(lockedGroups, m.content.Group) {
			continue
		}
		stillHeld := m.receives == handle.Receive && m.visibleAtMs >= minDeadlineMs
		if stillHeld {
			result.Messages = append(result.Messages, m.toDelivered())
		} else if p.settings.FIFO {
			lockedGroups = append(lockedGroups, m.content.Group)
		}
	}
	return result
}
