package push

import (
	"slices"
	"time"

	"chasqui/frontend/protocol"
)

const (
	// failuresMax is how many requests in a row may fail before the server counts as broken.
	failuresMax = 20
	// probeInterval is the time between two probes of a broken server. Without it, a server that is away for long would
	// have the whole backlog received often enough for the dead-letter queue.
	probeInterval = 30 * time.Second
	// searchInterval is the time between two requests while the messages may be at fault instead (parked.go).
	searchInterval = 100 * time.Millisecond
	// slowAfter is how long requests in flight can keep the next one from beginning, because their messages may be what
	// makes the server hang. For overloadedFor after the server was overloaded, this allows only two requests.
	slowAfter     = time.Second
	overloadedFor = 5 * time.Minute
)

// ServerState says what a request has shown about the server.
type ServerState int

// The states.
const (
	ServerOK              ServerState = iota // it has taken the request, though perhaps not every message of it
	ServerRefused                            // it works, and says that the messages are at fault
	ServerFailed                             // it or the messages may be at fault
	ServerUnreachable                        // it has got no message
	ServerOverloaded                         // it has too much to do
	serverOverloadedAgain                    // overloaded with the same message as before, which may be the cause
)

// label returns the state as metrics show it.
func (s ServerState) label() string {
	return [...]string{"served", "failed", "failed", "failed", "crowded", "crowded"}[s]
}

// pace decides how many requests of a queue may be in flight at a time. It begins with one, adds one for each that
// shows that the server works, and halves their number if the server is overloaded. The owner guards it.
type pace struct {
	limit int
	busy  int
	// failures counts the requests since the server last worked, and outages those with the server certainly at fault.
	failures, outages int
	probed            time.Time // when the last request began
	overloadedAt      time.Time // when the server last had too much to do, or messages had to be held
	// suspects are the first failuresMax messages with which the server was overloaded since it last worked.
	suspects []protocol.MessageID
}

// overloadedWith returns the state of a server that was overloaded by a request with a message.
func (p *pace) overloadedWith(id protocol.MessageID) ServerState {
	if slices.Contains(p.suspects, id) {
		return serverOverloadedAgain
	}
	if len(p.suspects) < failuresMax {
		p.suspects = append(p.suspects, id)
	}
	return ServerOverloaded
}

// probesAreTaken reports whether the server is only probed, and the last probe had a message.
func (p *pace) probesAreTaken(now time.Time) bool {
	return p.outages >= failuresMax && (p.busy > 0 || now.Sub(p.probed) < probeInterval+pause)
}

// proven reports whether the server has worked at the last request.
func (p *pace) proven() bool { return p.limit > 0 && p.failures == 0 }

// free returns how many requests may begin, of which at most most may be in flight. If it is none, wait is the time
// until one may begin; it is 0 if another one must end first. canPark says that more messages can be parked.
func (p *pace) free(now time.Time, most int, canPark bool) (n int, wait time.Duration) {
	n, interval := min(max(1, p.limit), most)-p.busy, slowAfter
	switch {
	case p.outages >= failuresMax || p.failures >= failuresMax && !canPark:
		most, interval = 1, probeInterval
	case n > 0 && p.failures < failuresMax:
		return n, 0
	case n > 0:
		interval = searchInterval
	case now.Sub(p.overloadedAt) < overloadedFor:
		most = min(most, 2)
	}
	if p.busy >= most {
		return 0, 0
	}
	if wait = p.probed.Add(interval).Sub(now); wait > 0 {
		return 0, wait
	}
	return 1, 0
}

// begin notes that a request begins.
func (p *pace) begin(now time.Time) {
	p.busy++
	p.probed = now
}

// end notes how a request has ended.
func (p *pace) end(now time.Time, server ServerState, most int) {
	p.busy--
	if server == ServerOK || server == ServerRefused {
		if p.failures >= failuresMax { // the server may still be weak
			p.limit = 0
		}
		p.failures, p.outages, p.suspects, p.limit = 0, 0, nil, min(p.limit+1, most)
		return
	}
	p.failures++
	if server == ServerUnreachable || server == ServerOverloaded {
		p.outages++
	} else if server == ServerFailed && p.outages >= failuresMax {
		// The server responds again, and the probe may be a poison message.
		p.outages = failuresMax - 1
	}
	if server == ServerOverloaded || server == serverOverloadedAgain {
		p.limit, p.overloadedAt = p.limit/2, now
	}
	if p.outages >= failuresMax {
		p.limit = 0
	}
}
