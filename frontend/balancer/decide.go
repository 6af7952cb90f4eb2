package balancer

import "time"

// Priority ranks the two balancers of a pair.
type Priority uint8

// The two ranks. The zero value is neither of them, so that a forgotten priority is noticed.
const (
	Primary   Priority = 1
	Secondary Priority = 2
)

// String returns "primary" or "secondary".
func (p Priority) String() string {
	switch p {
	case Primary:
		return "primary"
	case Secondary:
		return "secondary"
	}
	return "no priority"
}

// returnAfter is how long a primary must have answered before it gets its virtual IP back from a balancer that has
// several. The time doubles, up to returnMax, each time that the primary does not take the address: a move breaks the
// connections of clients.
const (
	returnAfter = time.Minute
	returnMax   = 24 * time.Hour
)

// yieldAfter is how long a balancer that can serve nothing keeps its virtual IP from a peer that may do better. The two
// notice the start and the end of a general outage at different moments.
const yieldAfter = time.Second

// State is what one balancer tells the other about itself and a virtual IP.
type State struct {
	// VIP is VIP.Name of the virtual IP.
	VIP      string
	ID       string
	Priority Priority
	// Holding says that this balancer listens on the VIP.
	Holding bool
	// Draining says that this balancer is about to stop or can serve nothing, and leaves the VIP to the other.
	Draining bool
}

// outranks reports whether a keeps the VIP when a and b both hold it. If both have the same priority, which is a
// mistake in the configuration, the smaller id wins. Any rule would do, as long as both balancers apply the same one.
func (a State) outranks(b State) bool {
	if a.Draining != b.Draining {
		return b.Draining
	}
	if a.Priority != b.Priority {
		return a.Priority < b.Priority
	}
	return a.ID < b.ID
}

// peerCondition is what a balancer knows of its peer.
type peerCondition uint8

const (
	// peerUnknown means that the peer has not answered yet, but has not missed enough pings to count as dead.
	peerUnknown peerCondition = iota
	// peerAnswers means that the peer has answered recently.
	peerAnswers
	// peerSilent means that the peer has not answered Config.SilentAfter pings in a row.
	peerSilent
	// peerRefuses means that the peer answers, but does not accept this balancer's key. An operator has locked this
	// balancer out.
	peerRefuses
	// peerAbsent means that this balancer has no peer.
	peerAbsent
)

// view has everything on which the decision about the VIP depends.
type view struct {
	self State
	// several says that this balancer holds other virtual IPs too.
	several bool
	// stranded says that this balancer has no frontend that can serve a queue. outdone is for how long that has been so
	// while the peer has not said the same.
	stranded bool
	outdone  time.Duration
	// condition says whether peer is up to date.
	condition peerCondition
	// peer is the last state that the peer reported. It has no meaning unless the peer answers.
	peer State
	// heard says that a frontend has answered a check that began after the peer fell silent. So the peer is cut off,
	// and not this balancer. deaf says that no frontend has answered for so long that all would count as unhealthy.
	// Both have no meaning unless the peer is silent.
	heard, deaf bool
	// paused says that this process was paused recently. The peer may then only seem silent, so this balancer neither
	// releases the VIP nor claims it.
	paused bool
	// free is how long the peer has been reporting that it does not hold the VIP.
	free time.Duration
	// steady is how long this balancer has held the address while the peer has answered without a break. After returnWait
	// it is offered to its primary.
	steady, returnWait time.Duration
	// secondaryWait is Config.SecondaryWait.
	secondaryWait time.Duration
}

// step is what a balancer does about the VIP.
type step uint8

const (
	stay    step = iota // change nothing
	claim               // try to listen on the VIP
	release             // stop listening on it
)

// Reasons for both the holder and the balancer that stands by.
const (
	hearsNobody   = "neither the peer nor any frontend answers"
	servesNothing = "this balancer reaches no frontend that can serve a queue"
	lockedOut     = "the peer does not accept the key of this balancer"
)

// decide says what to do about the VIP. It says why if the VIP is to be released, or is left alone although the peer
// seems not to have it either. All rules by which the pair agrees are in this function.
// A claim is only an attempt: the operating system refuses it while another process listens on the address.
//
// A balancer that cannot hear any other host must not hold the VIP. Its announcements may still get out, and clients
// would then connect to a host that never receives them. The same holds for a balancer that hears only frontends
// which are cut off with it. If both balancers say that they can serve nothing, the VIP stays where it is.
func decide(v view) (do step, why string) {
	if v.self.Holding {
		return decideToKeep(v)
	}
	if v.stranded && (v.condition == peerSilent && !v.deaf ||
		v.condition == peerAnswers && !v.peer.Holding && !v.peer.Draining) {
		return stay, servesNothing
	}
	switch v.condition {
	case peerAbsent:
		return claim, ""
	case peerSilent:
		if v.heard && !v.deaf {
			return claim, ""
		}
		return stay, hearsNobody
	case peerRefuses:
		return stay, lockedOut
	case peerUnknown:
		return stay, ""
	}
	switch {
	case v.peer.Holding:
		return stay, ""
	case v.self.Draining && !v.peer.Draining:
		return stay, "this balancer is about to stop"
	case v.self.outranks(v.peer):
		return claim, ""
	case v.free >= v.secondaryWait:
		return claim, ""
	}
	return stay, ""
}

// decideToKeep is decide for the holder.
func decideToKeep(v view) (do step, why string) {
	switch {
	case v.condition == peerSilent && v.deaf && !v.paused:
		return release, hearsNobody
	case v.condition == peerRefuses:
		return release, lockedOut
	case v.stranded && v.outdone >= yieldAfter && !v.paused && (v.condition == peerSilent || v.condition == peerAnswers):
		return release, servesNothing
	case v.condition != peerAnswers:
		return stay, ""
	case v.peer.Holding && v.peer.outranks(v.self):
		return release, "the peer holds it too and ranks higher"
	case v.self.Draining && !v.peer.Draining && !v.stranded:
		return release, "this balancer is about to stop, and the peer can take it"
	case v.several && v.self.Priority == Secondary && v.peer.outranks(v.self) && v.steady >= v.returnWait:
		return release, "its primary is back, and this balancer has another one"
	}
	return stay, ""
}
