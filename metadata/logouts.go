package metadata

import (
	"slices"
	"sync"
	"time"

	"chasqui/node/msgpack"
)

// A login at the web console is a signed cookie, which holds at every frontend. So every frontend must learn of a
// logout. Each tells the logouts that it knows in its heartbeat, and the leader answers with those of all frontends.
// Nothing is stored: a logout is known as long as one frontend or metadata host runs.

const (
	// loginsMax bounds the logouts in a heartbeat, and logoutsKeptMax those that a frontend remembers. The logins that
	// would last longest are kept.
	loginsMax      = 500
	logoutsKeptMax = 10_000
)

// Login names a login at the web console. The upper half is the second since 1970 at which it ends by itself.
type Login uint64

// NewLogin returns a login that ends at a time.
func NewLogin(ends time.Time, random uint32) Login { return Login(ends.Unix())<<32 | Login(random) }

// Logins is a list of logins in ascending order.
type Logins []Login

// Fields encodes or decodes the list.
func (l *Logins) Fields(f *msgpack.Fields) {
	msgpack.List(f, l, loginsMax, func(f *msgpack.Fields, login *Login) { f.Uint64((*uint64)(login)) })
}

// Logouts are the logins that have ended before their time. The zero value has none. They are safe for concurrent use.
type Logouts struct {
	mu    sync.Mutex // guards ended, whose elements never change
	ended Logins
}

// Add ends logins.
func (l *Logouts) Add(ended ...Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(ended, func(login Login) bool { return !l.has(login) }) {
		all := slices.Concat(l.ended, ended)
		slices.Sort(all)
		all = slices.Compact(all)
		l.ended = all[max(0, len(all)-logoutsKeptMax):]
	}
}

// Ended reports whether a login has ended, by a logout or by its time.
func (l *Logouts) Ended(login Login, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return login < NewLogin(now.Add(time.Second), 0) || l.has(login)
}

func (l *Logouts) has(login Login) bool {
	_, found := slices.BinarySearch(l.ended, login)
	return found
}

// Latest returns the logouts for a heartbeat. It includes expired logins, because this host's clock may be ahead.
func (l *Logouts) Latest() Logins {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended[max(0, len(l.ended)-loginsMax):]
}
