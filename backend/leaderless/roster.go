package leaderless

import (
	"maps"
	"slices"
	"time"
)

const (
	// beatInterval is the time between heartbeats.
	beatInterval = 200 * time.Millisecond
	// silentAfter is how long a host counts as alive after its last heartbeat. Then others take over the delivery of the
	// messages that it accepted.
	silentAfter = time.Second
	// aloneAfter is how long a host that hears from no peer waits before it delivers messages.
	aloneAfter = 5 * time.Second
)

// roster is the failure detector, and decides which host delivers a message: the first live host that has caught up, in
// a ring that begins at the host that accepted the message. So two hosts deliver the same message only if one of them
// was declared down, or is rejoining.
//
// A host that was silent, or has just started, may not know what others did with its messages. It catches up with all
// reachable peers, and resumes delivery once they have acknowledged that. So handsOut implies that its own status is
// caughtUp.
//
// The roster knows nothing of messages, and reads no clock. It is not safe for concurrent use.
type roster struct {
	self    string
	members []string // of the slot, in the order of the ring
	sole    string   // see Member.SetSole
	voices  map[string]*voice
	status  map[string]status
	rows    map[string]row
	// need is what this host must apply to catch up, as far as any live host still has it.
	need vector
	// handsOut is true while this host delivers messages. startedAt is when it was started.
	handsOut  bool
	startedAt time.Time
	booted    bool // it has a boot, without which it cannot deliver
	// wallLead is how far the wall clock of this host is ahead of its steady clock, 0 if it is behind.
	wallLead time.Duration
}

// voice is the latest heartbeat from a peer.
type voice struct {
	at    time.Time
	ahead time.Duration // how far its clock is ahead of this host's
	hears []string
	asked bool // it has reported its vector since this host last began to catch up
}

// status records whether a host has caught up with its peers. It delivers messages once they know. Any host may clear
// caughtUp, but only the host itself sets it. Of two statuses, the one with the greater number wins.
type status struct {
	number   uint64
	caughtUp bool
}

// row is one host's view at some logical time of its own. Hosts gossip each other's rows.
type row struct {
	at    uint64            // increases with each row of a host
	knows map[string]uint64 // the status number that it knows for each host
	seen  vector
}

func newRoster(self string, now time.Time) roster {
	return roster{self: self, voices: map[string]*voice{}, status: map[string]status{}, rows: map[string]row{},
		need: vector{}, startedAt: now, booted: true}
}

// setMembers sets the hosts of the slot, in ring order. Other hosts are forgotten, and their heartbeats ignored.
func (r *roster) setMembers(members []string) {
	r.members = members
	other := func(host string) bool { return host != r.self && !slices.Contains(members, host) }
	maps.DeleteFunc(r.voices, func(host string, _ *voice) bool { return other(host) })
	maps.DeleteFunc(r.status, func(host string, _ status) bool { return other(host) })
	maps.DeleteFunc(r.rows, func(host string, _ row) bool { return other(host) })
}

// isSole reports whether only this host serves the slot, and isNewcomer whether only another host does.
func (r *roster) isSole() bool     { return r.sole == r.self }
func (r *roster) isNewcomer() bool { return r.sole != "" && !r.isSole() }

// hears reports whether a host's last heartbeat is more recent than silentAfter. It is true for this host.
func (r *roster) hears(host string, now time.Time) bool {
	v := r.voices[host]
	return host == r.self || v != nil && now.Sub(v.at) < silentAfter
}

// alive reports whether a host is heard by this one, directly or through one peer.
func (r *roster) alive(host string, now time.Time) bool {
	if r.hears(host, now) {
		return true
	}
	for name, v := range r.voices {
		if r.hears(name, now) && slices.Contains(v.hears, host) {
			return true
		}
	}
	return false
}

// serves reports whether another host is alive and has caught up, so that clients may use it.
func (r *roster) serves(host string, now time.Time) bool {
	return r.status[host].caughtUp && r.alive(host, now)
}

// lags reports whether this host is still catching up or has no boot yet, while another one serves.
func (r *roster) lags(now time.Time) bool {
	return !r.status[r.self].caughtUp && (!r.booted || !r.knows(now)) && r.othersServe(now)
}

func (r *roster) othersServe(now time.Time) bool {
	return slices.ContainsFunc(r.members, func(host string) bool { return host != r.self && r.serves(host, now) })
}

// first returns the host that delivers the messages that a host has accepted. ok is false if none does at the moment.
func (r *roster) first(accepted string, now time.Time) (host string, ok bool) {
	at, _ := slices.BinarySearch(r.members, accepted)
	for i := range r.members {
		host := r.members[(at+i)%len(r.members)]
		if host == r.self {
			return host, r.handsOut
		}
		if r.serves(host, now) {
			return host, true
		}
	}
	return "", false
}

// note updates this host's own row. seen must not be modified afterwards.
func (r *roster) note(seen vector) {
	own := row{at: r.rows[r.self].at + 1, knows: make(map[string]uint64, len(r.status)), seen: seen}
	for host, s := range r.status {
		own.knows[host] = s.number
	}
	r.rows[r.self] = own
}

// stop suspends delivery until this host has caught up again.
func (r *roster) stop(number uint64) {
	r.status[r.self], r.handsOut = status{number: number}, false
	for _, v := range r.voices {
		v.asked = false
	}
}

// hear processes a peer's heartbeat.
func (r *roster) hear(b *beat, now time.Time) {
	if !slices.Contains(r.members, b.from) {
		return
	}
	v := r.voices[b.from]
	if v == nil {
		v = &voice{}
		r.voices[b.from] = v
	}
	v.at, v.ahead, v.hears = now, time.UnixMilli(b.nowMs).Sub(now), b.hears
	for host, theirs := range b.rows {
		known := r.rows[host]
		if !slices.Contains(r.members, host) && host != r.self {
			continue
		}
		if host == r.self {
			known.at = max(known.at, theirs.at) // from before this host was started
			r.rows[host] = known
		} else if theirs.at > known.at {
			r.rows[host] = theirs
		}
	}
	for host, theirs := range b.status {
		switch {
		case theirs.number <= r.status[host].number || !slices.Contains(r.members, host) && host != r.self:
		case host == r.self: // it was declared down, or the status is from before its restart
			r.stop(theirs.number + 1)
		default:
			r.status[host] = theirs
		}
	}
	if !v.asked {
		v.asked = true
		r.need.raise(b.rows[b.from].seen)
	}
}

// tick declares silent hosts down, and enables delivery on this one when that is safe. It reports whether a status has
// changed, which the peers should be told.
func (r *roster) tick(now time.Time) (changed bool) {
	if r.isNewcomer() {
		return false
	}
	for _, host := range r.members {
		if s := r.status[host]; host != r.self && s.caughtUp && !r.alive(host, now) {
			r.status[host] = status{number: s.number + 1}
			changed = true
		}
	}
	own := r.status[r.self]
	switch {
	case !slices.Contains(r.members, r.self):
		if own.caughtUp {
			r.stop(own.number + 1)
			changed = true
		}
	case !own.caughtUp && r.booted && (r.isSole() || r.ready(now)):
		r.status[r.self] = status{own.number + 1, true}
		changed = true
	case own.caughtUp && !r.handsOut && (r.isSole() || r.agreed(now)):
		r.handsOut = true
	}
	return changed
}

// ready reports whether this host has caught up with all reachable peers.
func (r *roster) ready(now time.Time) bool {
	asked := false
	for _, host := range r.members {
		if host == r.self || !r.hears(host, now) {
			continue
		}
		if !r.voices[host].asked {
			return false
		}
		asked = true
	}
	if !asked && len(r.members) > 1 {
		return now.Sub(r.lastHeard()) >= aloneAfter
	}
	return r.knows(now)
}

// knows reports whether this host has applied all that its peers had applied when it began to catch up. Operations that
// no live host has, such as those on a lost disk, are not waited for.
func (r *roster) knows(now time.Time) bool {
	seen := r.rows[r.self].seen
	for b, need := range r.need {
		held := uint64(0)
		for _, host := range r.members {
			if host != r.self && r.alive(host, now) {
				held = max(held, r.rows[host].seen[b])
			}
		}
		if seen[b] < min(need, held) {
			return false
		}
	}
	return true
}

// lastHeard returns the time of the latest heartbeat from any peer, or else the start time.
func (r *roster) lastHeard() time.Time {
	last := r.startedAt
	for _, v := range r.voices {
		if v.at.After(last) {
			last = v.at
		}
	}
	return last
}

// agreed reports whether all live peers know that this host has caught up, and it has applied all that they had applied
// when they acknowledged that.
func (r *roster) agreed(now time.Time) bool {
	own := r.rows[r.self]
	for _, host := range r.members {
		theirs := r.rows[host]
		if host != r.self && r.alive(host, now) && (theirs.knows[r.self] < r.status[r.self].number ||
			!own.seen.has(theirs.seen)) {
			return false
		}
	}
	return true
}

// ownClock returns the time that this host reports in heartbeats: see clock.go.
func (r *roster) ownClock(now time.Time) int64 { return now.Add(r.wallLead).UnixMilli() }

// clocks returns the current times of this host and its reachable peers, the latest first.
func (r *roster) clocks(now time.Time) []int64 {
	clocks := []int64{r.ownClock(now)}
	for _, host := range r.members {
		if host != r.self && r.hears(host, now) {
			clocks = append(clocks, now.Add(r.voices[host].ahead).UnixMilli())
		}
	}
	slices.Sort(clocks)
	slices.Reverse(clocks)
	return clocks
}

// clock returns a time that a majority of the members' clocks have reached. ok is false if no majority is reachable.
func (r *roster) clock(now time.Time) (ms int64, ok bool) {
	if r.isSole() {
		return r.ownClock(now), true
	}
	clocks := r.clocks(now)
	half := len(r.members) / 2
	if len(clocks) <= half {
		return 0, false
	}
	return clocks[half], true
}
