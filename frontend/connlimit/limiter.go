// Package connlimit limits the client connections of a process, and the memory that they hold. Its main type is
// [Limiter].
//
// Below the limits every client is admitted. At a limit, idle and slow connections are evicted, as are connections from
// a source address that has more than others. So a client cannot lock others out by holding idle connections.
//
// Balancers and package tlsproxy limit only connections. The frontend also counts bytes.
package connlimit

import (
	"cmp"
	"container/list"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

const (
	// quietAfter is longer than any long poll. A connection that has been silent for so long does not wait for an answer.
	quietAfter = 30 * time.Second
	// candidatesMax bounds the connections among which one is chosen that gives way. Each time these are others.
	candidatesMax = 64
	// ClosingMax bounds the connections that gave their permits to others and still have their file descriptors. They come
	// on top of those that have permits.
	ClosingMax = 16
)

// Limiter hands out one Permit for each connection of a process. Its methods may be called concurrently.
type Limiter struct {
	// BytesMax is the room for requests that are arriving, and also that for all others; see Place.AddRequestBytes. It
	// must not change after the first Acquire.
	BytesMax int64

	clock node.Clock
	began time.Time
	max   int
	held  held

	mu      sync.Mutex // guards the fields below, and those of every Source and Permit that are not atomic
	permits list.List  // of *Place
	closing int
	sources map[netip.Prefix]*Source
	// searchAgain is the time since began before which no more connections are looked for that can end for bytes of a
	// kind. The second index is 1 for sources that have more than their share, which can end fewer.
	searchAgain [2][2]time.Duration
}

// Source is the connections of one customer; see proxyheader.Origin.ClientPrefix.
type Source struct {
	// Prefix is the customer's address. It is empty if that is not known. Each such connection has a Source of its own.
	Prefix netip.Prefix
	// LongPolls is for the frontend, which counts there how many of the connections wait for messages.
	LongPolls atomic.Int64

	held held
	open int
}

const (
	// Forever is how long a connection is busy that must not be ended for others.
	Forever = time.Duration(math.MaxInt64)
	// evicted is in Place.busyUntil when the connection was ended for others.
	evicted = math.MinInt64
)

// New returns a Limiter with the given number of permits.
func New(clock node.Clock, most int) *Limiter {
	return &Limiter{clock: clock, began: clock.Now(), max: most, sources: map[netip.Prefix]*Source{}}
}

// PerSourceLimit returns the part of a limit that one source may use, which is three quarters. All clients of a company
// may share one address. The rest is left for others.
func PerSourceLimit(limit int64) int64 { return limit - limit/4 }

// Acquire returns a permit for a new connection, or nil if it must be refused. The caller must call Release when the
// connection's file descriptors are free. drop is called at most once, if room is needed for others. It must end this
// connection, and must not block or call methods of this package.
func (p *Limiter) Acquire(from netip.Prefix, drop func()) *Permit {
	p.mu.Lock()
	defer p.mu.Unlock()
	own := 1
	if s := p.sources[from]; s != nil {
		own += s.open
	}
	if p.permits.Len() >= p.max && !p.evictFor(own) {
		return nil
	}
	place := &Permit{limiter: p, drop: drop}
	place.busyUntil.Store(int64(p.now() + quietAfter))
	place.element = p.permits.PushBack(place)
	p.addToSource(place, from)
	return place
}

// EvictOne ends a connection that is not busy, if there is one. It helps if the process has too few file descriptors.
func (p *Limiter) EvictOne() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.evictFor(p.permits.Len())
}

// evictFor ends a connection for one of a source that then has own connections. It ends one of a source that has more,
// or one that is not busy. Of these it prefers the source with the most connections, and then the connection that is
// silent for longest.
func (p *Limiter) evictFor(own int) bool {
	if p.closing >= ClosingMax {
		return false
	}
	now := int64(p.now())
	var found *Permit
	for range min(candidatesMax, p.permits.Len()) {
		element := p.permits.Front()
		p.permits.MoveToBack(element)
		place := element.Value.(*Permit)
		until := place.busyUntil.Load()
		if until == evicted || until == int64(Forever) || until > now && place.source.open <= own {
			continue
		}
		if found == nil || cmp.Or(cmp.Compare(found.source.open, place.source.open),
			cmp.Compare(until, found.busyUntil.Load())) <
			0 {
			found = place
		}
	}
	if found == nil || !found.evict() {
		return false
	}
	p.remove(found)
	found.closing = true
	p.closing++
	return true
}

func (p *Limiter) now() time.Duration { return node.Since(p.clock, p.began) }

// addToSource adds a permit to a source.
func (p *Limiter) addToSource(place *Permit, prefix netip.Prefix) {
	s := p.sources[prefix]
	if s == nil {
		s = &Source{Prefix: prefix}
		if prefix.IsValid() {
			p.sources[prefix] = s
		}
	}
	s.open++
	place.source = s
}

// removeFromSource undoes join.
func (p *Limiter) removeFromSource(place *Permit) {
	if place.source.open--; place.source.open == 0 {
		delete(p.sources, place.source.Prefix)
	}
}

func (p *Limiter) remove(place *Permit) {
	p.permits.Remove(place.element)
	place.element = nil
	p.removeFromSource(place)
}

// Open returns the number of connections that have permits.
func (p *Limiter) Open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.permits.Len()
}

const (
	// sharesMin is how many sources can fill the room for arriving requests. One that has more than such a share gives way
	// to those that have less.
	sharesMin = 16
	// alwaysBytes is the size up to which a request is accepted even when no room is left. So deletes and health checks
	// still get through.
	alwaysBytes = 16 << 10
	// searchPause is the least time until the next search after one that has made too little room.
	searchPause = 100 * time.Millisecond
)

const (
	arriving kind = iota // of requests whose senders are not known yet
	accepted             // of other requests, and of answers
)

// Held returns the bytes of requests that are arriving, and of all others.
func (p *Limiter) Held() (arrivingBytes, acceptedBytes int64) {
	return p.held[arriving].Load(), p.held[accepted].Load()
}

// Full reports whether there is no room for more large answers.
func (p *Limiter) Full() bool { return p.held[accepted].Load() > p.BytesMax }

// Overfull reports whether a source has no room for small answers either.
func (p *Limiter) Overfull(from *Source) bool {
	return p.held[accepted].Load() > 2*p.BytesMax && from.held[accepted].Load() > p.BytesMax/sharesMin
}

// evictForBytes ends connections that hold bytes of a kind, until a source has room for more. It reports whether there
// is room.
func (p *Limiter) evictForBytes(k kind, from *Source) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	large := func(s *Source) bool { return s.held[k].Load() > p.BytesMax/sharesMin }
	searchAgain := &p.searchAgain[k][0]
	if large(from) {
		searchAgain = &p.searchAgain[k][1]
	}
	if p.held[k].Load() <= p.BytesMax || now < *searchAgain {
		return p.held[k].Load() <= p.BytesMax
	}
	givesWay := func(place *Permit) bool {
		slow := place.busyUntil.Load() <= int64(now)
		switch {
		case k == accepted:
			return slow
		case large(from):
			return slow && large(place.source)
		default:
			return slow || large(place.source)
		}
	}
	var found []*Permit
	for element := p.permits.Front(); element != nil; element = element.Next() {
		if place := element.Value.(*Permit); place.held[k].Load() > 0 && givesWay(place) {
			found = append(found, place)
		}
	}
	slices.SortFunc(found, func(a, b *Permit) int {
		return cmp.Or(cmp.Compare(b.source.held[k].Load(), a.source.held[k].Load()),
			cmp.Compare(a.busyUntil.Load(), b.busyUntil.Load()))
	})
	for _, place := range found {
		// This frees an eighth more than necessary, so that not every request has to search.
		if p.held[k].Load() <= p.BytesMax-p.BytesMax/8 {
			break
		}
		if givesWay(place) {
			place.evict()
		}
	}
	if p.held[k].Load() > p.BytesMax {
		*searchAgain = now + searchPause
	}
	return p.held[k].Load() <= p.BytesMax
}
