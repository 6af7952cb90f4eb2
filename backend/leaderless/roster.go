package leaderless

import (
	"maps"
	"slices"
	"time"
)

const (
	// beatInterval is how often a host tells the others that it is there.
	beatInterval = 200 * time.Millisecond
	// silentAfter is how long a host is thought to be there after its last beat. Then others hand out what it has
	// accepted.
	silentAfter = time.Second
	// aloneAfter is how long a host that hears no other host waits before it hands messages out.
	aloneAfter = 5 * time.Second
)

// roster decides which host hands out a message: the first that has caught up, in a ring that begins at the host that
// accepted it. So two hosts hand out the same message only if one of them was given up, or comes back.
//
// A host that was silent, or has just started, may not know what others did with its messages. It catches up with all
// that it hears, and hands messages out again when these know that it has.
//
// It knows nothing of messages, and passes no time by itself. It is not safe for concurrent use.
type roster struct {
	self    string
	members []string // of the slot, in the order of the ring
	voices  map[string]*voice
	status  map[string]status
	rows    map[string]row
	// need is what this host must have seen to have caught up, as far as any host still has it.
	need vector
	// handsOut says that this host hands messages out. startedAt is when it was started.
	handsOut  bool
	startedAt time.Time
	booted    bool // it may hand messages out
	// wallLead is how far the wall clock of this host is ahead of its steady clock, 0 if it is behind.
	wallLead time.Duration
}

// voice is what a host said last.
type voice struct {
	at    time.Time
	ahead time.Duration // of its clock before this one's
	hears []string
	asked bool // it has said what it has seen since this host last began to catch up
}

// status says whether a host has caught up with the others. It hands messages out once they know. Others may say that a
// host has not, but only the host itself says that it has. The greater number counts.
type status struct {
	number   uint64
	caughtUp bool
}

// row is what a host knew at some moment of its own time. Hosts pass on those of others.
type row struct {
	at    uint64            // grows from row to row of a host
	knows map[string]uint64 // the numbers of statuses
	seen  vector
}

func newRoster(self string, now time.Time) roster {
	return roster{self: self, voices: map[string]*voice{}, status: map[string]status{}, rows: map[string]row{},
		need: vector{}, startedAt: now, booted: true}
}

// setMembers says which hosts have the slot, in the order of the ring. What others say is forgotten and ignored.
func (r *roster) setMembers(members []string) {
	r.members = members
	other := func(host string) bool { return host != r.self && !slices.Contains(members, host) }
	maps.DeleteFunc(r.voices, func(host string, _ *voice) bool { return other(host) })
	maps.DeleteFunc(r.status, func(host string, _ status) bool { return other(host) })
	maps.DeleteFunc(r.rows, func(host string, _ row) bool { return other(host) })
}

// hears reports whether a host has been heard lately.
func (r *roster) hears(host string, now time.Time) bool {
	v := r.voices[host]
	return host == r.self || v != nil && now.Sub(v.at) < silentAfter
}

// alive reports whether this host hears another one, or hears one that does.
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

// serves reports whether another host is there and has caught up, so that clients may ask it.
func (r *roster) serves(host string, now time.Time) bool {
	return r.status[host].caughtUp && r.alive(host, now)
}

// lags reports whether this host lacks something of what others know, or hands nothing out yet, and another one serves.
func (r *roster) lags(now time.Time) bool {
	return !r.status[r.self].caughtUp && (!r.booted || !r.knows(now)) && r.othersServe(now)
}

func (r *roster) othersServe(now time.Time) bool {
	return slices.ContainsFunc(r.members, func(host string) bool { return host != r.self && r.serves(host, now) })
}

// first returns the host that hands out what a host has accepted. ok is false if no host does at the moment.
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

// note brings this host's own row up to date. seen must not change afterwards.
func (r *roster) note(seen vector) {
	own := row{at: r.rows[r.self].at + 1, knows: make(map[string]uint64, len(r.status)), seen: seen}
	for host, s := range r.status {
		own.knows[host] = s.number
	}
	r.rows[r.self] = own
}

// stop makes this host catch up before it hands anything out again.
func (r *roster) stop(number uint64) {
	r.status[r.self], r.handsOut = status{number: number}, false
	for _, v := range r.voices {
		v.asked = false
	}
}

// hear takes in what another host says.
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
		case host == r.self: // it was given up, or they remember it from before it was started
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

// tick gives hosts up that are silent, and lets this one hand messages out when it may. It reports whether anything has
// changed that others should know.
func (r *roster) tick(now time.Time) (changed bool) {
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
	case !own.caughtUp && r.booted && r.ready(now):
		r.status[r.self] = status{own.number + 1, true}
		changed = true
	case own.caughtUp && !r.handsOut && r.agreed(now):
		r.handsOut = true
	}
	return changed
}

// ready reports whether this host has caught up with all that it hears.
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

// knows reports whether this host has seen all that others had seen when it first heard them. It need not wait for what
// only a lost disk had.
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

// lastHeard is when this host last heard another one, or was started.
func (r *roster) lastHeard() time.Time {
	last := r.startedAt
	for _, v := range r.voices {
		if v.at.After(last) {
			last = v.at
		}
	}
	return last
}

// agreed reports whether all that are there know that this host has caught up, and it has seen all that they had seen
// when they said so.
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

// ownClock returns the time that this host tells the others: see clock.go.
func (r *roster) ownClock(now time.Time) int64 { return now.Add(r.wallLead).UnixMilli() }

// clocks returns what the clocks of the members that this host hears show, the latest first.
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

// clock returns a time that more than half of the members' clocks have reached. ok is false if this host hears too few
// of them.
func (r *roster) clock(now time.Time) (ms int64, ok bool) {
	clocks := r.clocks(now)
	half := len(r.members) / 2
	if len(clocks) <= half {
		return 0, false
	}
	return clocks[half], true
}
