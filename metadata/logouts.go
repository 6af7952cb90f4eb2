package metadata

import (
	"slices"
	"sync"
	"time"

	"chasqui/node/msgpack"
)

// A login at the web console is a signed cookie that every frontend accepts, so every frontend must learn of a logout.
// Each frontend sends the logouts that it knows in its heartbeat, and the leader of the metadata hosts responds with
// those of all frontends. LogoutStore keeps them through restarts.

const (
	// A logout is stored as the Login that it has ended. loginsMax bounds these logins in a heartbeat, and logoutsKeptMax
	// bounds those that a frontend remembers. Above a limit, the logins that expire first are dropped. See Ended.
	loginsMax      = 500
	logoutsKeptMax = 10_000
)

// Login identifies a login at the web console. The upper 32 bits are its expiry in seconds since 1970, and the lower 32
// bits are random. So logins sort by their expiry.
type Login uint64

// NewLogin returns a login that expires at the time expiry. random distinguishes logins that expire in the same second.
func NewLogin(expiry time.Time, random uint32) Login { return Login(expiry.Unix())<<32 | Login(random) }

// Logins is a list of logins in ascending order.
type Logins []Login

// Fields encodes or decodes the list.
func (l *Logins) Fields(f *msgpack.Fields) {
	f.List(l, loginsMax, func(f *msgpack.Fields, login *Login) { f.Uint64((*uint64)(login)) })
}

// Logouts is the set of logins that were logged out before they expired. The zero value is empty. It is safe for
// concurrent use.
type Logouts struct {
	mu        sync.Mutex // guards loggedOut, which is replaced and never changed in place
	loggedOut Logins
}

// Add records that these logins were logged out. It reports whether that has changed the set.
func (l *Logouts) Add(logins ...Login) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed = slices.ContainsFunc(logins, func(login Login) bool { return !l.has(login) })
	if changed {
		all := slices.Concat(l.loggedOut, logins)
		slices.Sort(all)
		all = slices.Compact(all)
		l.loggedOut = all[max(0, len(all)-logoutsKeptMax):]
	}
	return changed
}

// Ended reports whether a login has expired, or was logged out. A full set has dropped its oldest logouts, so all
// logins before its first one count as logged out. Otherwise a flood of logouts would revive a stolen cookie.
func (l *Logouts) Ended(login Login, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	firstUnexpired := NewLogin(now.Add(time.Second), 0) // the lowest login that expires after the current second
	return login < firstUnexpired || l.has(login)
}

func (l *Logouts) has(login Login) bool {
	_, found := slices.BinarySearch(l.loggedOut, login)
	mayBeDropped := len(l.loggedOut) == logoutsKeptMax && login < l.loggedOut[0]
	return found || mayBeDropped
}

// Latest returns the logouts for a heartbeat. It includes logins that have expired by this host's clock, because other
// hosts' clocks may be behind. The result must not be changed.
func (l *Logouts) Latest() Logins {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loggedOut[max(0, len(l.loggedOut)-loginsMax):]
}

// All returns all logouts. The result must not be changed.
func (l *Logouts) All() AllLogins {
	l.mu.Lock()
	defer l.mu.Unlock()
	return AllLogins(l.loggedOut)
}

// AllLogins is a list like Logins, but long enough for a complete set of Logouts.
type AllLogins []Login

// Fields encodes or decodes the list.
func (l *AllLogins) Fields(f *msgpack.Fields) {
	f.List(l, logoutsKeptMax, func(f *msgpack.Fields, login *Login) { f.Uint64((*uint64)(login)) })
}
