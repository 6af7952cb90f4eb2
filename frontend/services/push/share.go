package push

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// silentAfter is how long a frontend may be silent before others take over its queues.
	silentAfter = 5 * time.Second
	// declineKeep is how long the declines of another frontend count after a metadata host has last named them.
	declineKeep = 3 * metadata.EdgeInterval
	// absenceMax is how long a frontend expects the others back after the last of them has stopped pushing. It covers a
	// restart, and an election of the catalog. Together with handOverTime it is less than verdictMax.
	absenceMax = 30 * time.Second
)

// dutyKey names the pushes of a queue, or the fetches from its source. The two move separately.
type dutyKey struct {
	metadata.QueueKey
	fetches bool
}

// hash returns the name of the duty in heartbeats. After a collision, two frontends do one duty.
func (k dutyKey) hash() uint32 {
	kind := "push"
	if k.fetches {
		kind = "fetch"
	}
	return uint32(weight(kind, k.QueueKey))
}

// fitness says how well a frontend can do a duty. A higher value is worse.
type fitness int

const (
	fit fitness = iota
	declining
	isolated
)

func fitnessOf(d metadata.Declines, duty uint32) fitness {
	switch _, named := slices.BinarySearch(d.Duties, duty); {
	case d.Isolated:
		return isolated
	case named || len(d.Duties) == metadata.DeclinesMax:
		return declining
	}
	return fit
}

// claim is the place of this frontend among those that could do a duty.
type claim struct {
	// next is the best of the other frontends, or "" if none could take the duty.
	next        string
	nextFitness fitness
	// awaitsNext says that there is no next, but that another frontend will probably be back soon.
	awaitsNext bool
	// behindNext says that next has the duty if both are equally fit.
	behindNext bool
	// standsIn says that the duty would belong to another frontend if all were fit.
	standsIn bool
}

// heardDeclines is what a metadata host has last said about a frontend.
type heardDeclines struct {
	metadata.Declines
	at time.Time
}

// Declines returns the duties that other frontends should take, for the heartbeats of this frontend.
func (p *Pusher) Declines() metadata.Declines {
	p.sharing.Lock()
	defer p.sharing.Unlock()
	return metadata.Declines{Isolated: p.declines.Isolated || p.isIsolated(), Duties: p.declines.Duties}
}

// TakeDecliners takes the answer of a metadata host to a heartbeat.
func (p *Pusher) TakeDecliners(others []metadata.Decliner) {
	p.sharing.Lock()
	defer p.sharing.Unlock()
	for _, other := range others {
		p.heard[other.ID] = heardDeclines{other.Declines, p.host.Clock.Now()}
	}
}

func (p *Pusher) isIsolated() bool { return p.config.Isolated != nil && p.config.Isolated() }

// announce renews the result of Declines. uninformed says that the catalog has not answered for a while.
func (p *Pusher) announce(duties map[dutyKey]*Duty, uninformed bool) {
	var declined []uint32
	for key, d := range duties {
		d.tend()
		if d.state().cause != nil {
			declined = append(declined, key.hash())
		}
	}
	slices.Sort(declined)
	p.sharing.Lock()
	defer p.sharing.Unlock()
	p.declines = metadata.Declines{Isolated: uninformed, Duties: declined[:min(len(declined), metadata.DeclinesMax)]}
}

// roster is what one round knows about the fitness of the frontends.
type roster struct {
	self  string
	own   fitness // without the declines of single duties
	heard map[string]heardDeclines
}

func (p *Pusher) roster() roster {
	r := roster{self: p.host.Name}
	if p.isIsolated() {
		r.own = isolated
	}
	p.sharing.Lock()
	defer p.sharing.Unlock()
	maps.DeleteFunc(p.heard, func(_ string, h heardDeclines) bool { return node.Since(p.host.Clock, h.at) > declineKeep })
	r.heard = maps.Clone(p.heard)
	return r
}

// claim reports whether a duty falls to this frontend unless it declines the duty. others are the other frontends that
// may do it.
func (r *roster) claim(others []string, key dutyKey) (c claim, falls bool) {
	hash, own, most := key.hash(), weight(r.self, key.QueueKey), uint64(0)
	for _, id := range others {
		f, w := fitnessOf(r.heard[id].Declines, hash), weight(id, key.QueueKey)
		if f < r.own || f == r.own && w > own {
			return claim{}, false
		}
		c.standsIn = c.standsIn || w > own
		if f != isolated && (c.next == "" || f < c.nextFitness || f == c.nextFitness && w > most) {
			c.next, c.nextFitness, c.behindNext, most = id, f, w > own, w
		}
	}
	return c, true
}

// canPush reports whether one of these frontends could take a duty.
func (r *roster) canPush(frontends []string) bool {
	return slices.ContainsFunc(frontends, func(id string) bool { return !r.heard[id].Isolated })
}

// absence follows for how long no other frontend has been able to push.
type absence struct {
	hadOthers bool      // there has been another frontend since this one started
	since     time.Time // zero while another frontend can push
}

// observe takes the result of a round, and reports whether an absence has begun less than absenceMax ago.
func (a *absence) observe(now time.Time, othersExist, othersCanPush bool) (isRecent bool) {
	if othersExist {
		a.hadOthers = true
	}
	if othersCanPush {
		a.since = time.Time{}
		return false
	}
	if a.since.IsZero() {
		a.since = now
	}
	return a.hadOthers && now.Sub(a.since) < absenceMax
}

// weight ranks the frontends for a queue (rendezvous hashing). If a frontend comes or goes, only its own queues move.
func weight(frontend string, key metadata.QueueKey) uint64 {
	sum := sha256.Sum256([]byte(frontend + "\n" + key.Account + "\n" + key.Name))
	return binary.BigEndian.Uint64(sum[:])
}

// share returns the duties that fall to this frontend. It also tells the guard which hosts there are.
//
// If no frontend may push, stranded has the queues that this frontend must report. It does not receive their messages,
// because a receive counts.
func (p *Pusher) share(ctx context.Context) (own map[dutyKey]claim, stranded []metadata.QueueKey, err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	topology, err := p.catalog.Topology(ctx)
	if err != nil {
		return nil, nil, err
	}
	p.guard.learn(p.addresses(ctx, topology))
	if err := p.records.ConfirmLevel(ctx); err != nil { // what workers store depends on the level
		return nil, nil, err
	}
	queues, err := p.catalog.ListPushed(ctx)
	if err != nil {
		return nil, nil, err
	}
	own = map[dutyKey]claim{}
	if p.config.Draining() {
		return own, nil, nil
	}
	var all, pushing []string
	for i := range topology.Edge {
		e := &topology.Edge[i]
		if e.Role != metadata.RoleFrontend || e.Draining || e.ID == p.host.Name || e.AgeMs >= silentAfter.Milliseconds() {
			continue
		}
		if all = append(all, e.ID); e.Pushes {
			pushing = append(pushing, e.ID)
		}
	}
	r := p.roster()
	_, reports := r.claim(all, dutyKey{})
	p.reportsExpiry.Store(reports &&
		slices.ContainsFunc(queues, func(key metadata.QueueKey) bool { return catalog.BelongsToTopic(key.Name) }))
	othersMayReturn := p.absence.observe(p.host.Clock.Now(), len(all) > 0, r.canPush(pushing))
	take := func(others []string, key dutyKey) {
		if c, falls := r.claim(others, key); falls {
			c.awaitsNext = c.next == "" && othersMayReturn
			own[key] = c
		}
	}
	for _, key := range queues {
		switch pushes := (dutyKey{QueueKey: key}); {
		case isFeed(key.Name):
			take(all, pushes)
		case p.config.Targets.Any():
			take(pushing, pushes)
			if topic, _ := catalog.ParseTopicRecord(key.Name); topic == "" {
				take(pushing, dutyKey{QueueKey: key, fetches: true})
			}
		case len(pushing) == 0:
			if _, falls := r.claim(all, pushes); falls {
				stranded = append(stranded, key)
			}
		}
	}
	return own, stranded, nil
}

// isFeed reports whether a queue has messages of a topic for another queue. Every frontend gives them to it, whatever
// --push-allow says.
func isFeed(name string) bool {
	topic, _ := catalog.ParseTopicRecord(name)
	return topic != "" && !catalog.IsHTTPSubscription(name)
}
