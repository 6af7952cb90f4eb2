package tour

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/tour/recorder"
	"chasqui/sim/wasi"
)

const (
	// rounds is how often each situation is recorded. What ran in all rounds always runs.
	rounds = 5
	// patience bounds the virtual time of all situations.
	patience = 30 * time.Minute
)

// Block is what was seen of a block of code in a situation.
type Block struct {
	recorder.Block
	Ran  ran
	At   time.Duration // from the beginning of the situation until it ran
	Ways []way         // that the situation always took to it
}

// ran says how often something ran in a situation.
type ran byte

const (
	never ran = iota
	sometimes
	inAllRounds
	because // in all rounds, and the situation was the reason
)

// way is how a block was reached: on a host of a role, from functions as in recorder.Way.
type way struct {
	Role  string
	Stack []string
}

// hit is a way that a host ran in a second.
type hit struct {
	*recorder.Way
	role  string
	count int
	after time.Duration
}

// recording is under way: what programs say of the seconds that count.
type recording struct {
	hits   map[int64][]hit            // by second
	begun  map[int64]int64            // by second: the one in hits that it belongs to
	lines  map[string][]byte          // by host: incomplete
	ways   map[string][]*recorder.Way // by host: all that its program has numbered
	idle   map[recorder.Block]bool    // what runs now and then when nothing happens
	failed error
}

// Record runs a cluster of a program that Build has made, and returns what it ran in each situation.
func Record(program *wasi.Program, said func(title string)) (map[string][]Block, error) {
	return record(program, len(Situations), said)
}

// record records the first n situations.
func record(program *wasi.Program, n int, said func(title string)) (map[string][]Block, error) {
	r := &recording{
		hits: map[int64][]hit{}, begun: map[int64]int64{}, idle: map[recorder.Block]bool{},
		lines: map[string][]byte{}, ways: map[string][]*recorder.Way{},
	}
	found, done := map[string][]Block{}, false
	s := &scenario.Scenario{
		Seed: 1, FaultyPhase: patience, Recovery: time.Minute,
		// The steps of DESIGN.md are those of a LAN. Across a longer round trip, leaders would pipeline their appends.
		Network: scenario.Network{Near: 20 * time.Microsecond, Far: 20 * time.Microsecond, Jitter: 20 * time.Microsecond},
		Topology: scenario.Topology{
			Balancers: 1, Frontends: 1, Metadata: 1, Backends: 3, Clients: 1, Consoles: 1, Zones: 3, Slots: 1,
			SegmentBytes: 1 << 20, Protected: true,
		},
	}
	result, err := sim.Run(s, program, sim.Options{
		Log: func(_ time.Duration, host string, p []byte) { r.log(host, p) },
		Guest: func(g *sim.Guest) {
			if err := visit(g, r, n, func(of *situation, blocks []Block) {
				found[of.name] = blocks
				said(of.title)
			}); err != nil {
				r.failed = errors.Join(r.failed, err)
			}
			done = true
			g.End()
		},
	})
	switch {
	case err != nil:
		return nil, err
	case r.failed != nil:
		return nil, r.failed
	case !done:
		return nil, fmt.Errorf("the situations took longer than %v", patience)
	}
	for _, v := range result.Violations {
		if v.Rule == outcome.RuleExit { // the other rules know only the requests of the workload
			return nil, errors.New(v.Text)
		}
	}
	// It must not look as if only some other situation ran it.
	first := Situations[0].Name
	for _, b := range found[first] {
		delete(r.idle, b.Block)
	}
	for b := range r.idle {
		found[first] = append(found[first], Block{Block: b, Ran: sometimes})
	}
	return found, nil
}

// visit uses the cluster for the first n situations, and tells found of each.
func visit(g *sim.Guest, r *recording, n int, found func(*situation, []Block)) error {
	list, err := situations(g)
	if err != nil {
		return err
	}
	for i := range list[:n] {
		of := &list[i]
		var with, without []int64
		for n := range rounds {
			if of.before != nil {
				if err := of.before(n); err != nil {
					return fmt.Errorf("before %q: %w", of.title, err)
				}
			}
			with = append(with, r.seconds(g, of.lasts))
			if err := of.do(n); err != nil {
				return fmt.Errorf("%s: %w", of.title, err)
			}
			g.Sleep(time.Second) // followers may hear a second later that an entry is committed
			without = append(without, r.seconds(g, of.lasts))
			if of.beside != nil {
				if err := of.beside(n); err != nil {
					return fmt.Errorf("beside %q: %w", of.title, err)
				}
			}
			g.Sleep(time.Second + of.rest) // the second without it is over then
		}
		r.seconds(g, 1)
		g.Sleep(time.Second) // until programs have told of the last second
		if r.failed != nil {
			return r.failed
		}
		found(of, compare(r, with, without))
		if of.rest == 0 && of.beside == nil {
			for _, second := range without {
				for _, h := range r.hits[second] {
					r.idle[h.Block] = true
				}
			}
		}
	}
	return nil
}

// seconds waits for the next full second, and returns it. What runs in it and the following ones, n in all, is
// recorded.
func (r *recording) seconds(g *sim.Guest, n int64) int64 {
	now := g.Time()
	next := now.Truncate(time.Second).Add(time.Second)
	g.Sleep(next.Sub(now))
	first := next.Unix()
	for second := first; second < first+max(1, n); second++ {
		r.begun[second] = first
	}
	return first
}

// log takes what a program writes.
func (r *recording) log(host string, p []byte) {
	text := append(r.lines[host], p...)
	for {
		line, rest, whole := bytes.Cut(text, []byte("\n"))
		if !whole {
			break
		}
		if written, ok := bytes.CutPrefix(line, []byte(recorder.Prefix)); ok {
			r.failed = errors.Join(r.failed, r.take(host, written))
		}
		text = rest
	}
	r.lines[host] = bytes.Clone(text)
}

// take reads a window of a host.
func (r *recording) take(host string, text []byte) error {
	var window recorder.Window
	if err := json.Unmarshal(text, &window); err != nil {
		return fmt.Errorf("%s wrote a line that cannot be read: %w", host, err)
	}
	ways := r.ways[host][:window.Before] // a new program begins anew
	for i := range window.New {
		ways = append(ways, &window.New[i])
	}
	r.ways[host] = ways
	first, counts := r.begun[window.Second]
	if !counts {
		return nil
	}
	before := time.Duration(window.Second-first) * time.Second
	role, _, _ := strings.Cut(host, "-")
	for _, h := range window.Hits {
		r.hits[first] = append(r.hits[first], hit{ways[h.Way], role, h.Count, before + h.After})
	}
	return nil
}

// tally counts how often something ran in all rounds, and how often it did so in as much time without the situation.
type tally struct {
	with, without int
	in            int // rounds
	last          int64
	first         time.Duration
}

// because reports whether a situation is the reason. Other work goes on in the background, and varies.
func (t *tally) because() bool {
	more := t.with - t.without
	return t.in == rounds && more >= rounds && float64(more) >= 2*math.Sqrt(float64(t.with+t.without))
}

// beside reports whether something ran as seldom, and as often, without the situation: a health check in each second,
// say.
func (t *tally) beside() bool { return t.with <= 4*rounds && t.with-t.without < rounds }

// addCallers attributes to a situation the calls that led to what it caused. Counting misses a caller that also runs in
// the background all the time, such as the function that sends both entries and heartbeats.
func addCallers(blocks []Block) {
	var caused []Block
	undecided := map[string][]*Block{} // by "file:line"
	for i, b := range blocks {
		switch b.Ran {
		case because:
			caused = append(caused, b)
		case inAllRounds:
			for line := b.From[0]; line <= b.To[0]; line++ {
				place := fmt.Sprintf("%s:%d", b.File, line)
				undecided[place] = append(undecided[place], &blocks[i])
			}
		}
	}
	for _, callee := range caused {
		for _, w := range callee.Ways {
			for depth := 1; depth < len(w.Stack); depth++ {
				for _, caller := range undecided[w.Stack[depth]] {
					caller.attribute(way{w.Role, w.Stack[depth:]}, callee.At)
				}
			}
		}
	}
}

// attribute notes that the situation has reached a block in some way, no later than at.
func (b *Block) attribute(w way, at time.Duration) {
	b.Ran = because
	b.At = min(b.At, at)
	isKnown := slices.ContainsFunc(b.Ways, func(known way) bool {
		return known.Role == w.Role && slices.Equal(known.Stack, w.Stack)
	})
	if !isKnown {
		b.Ways = append(b.Ways, w)
	}
}

// compare returns what ran in some seconds, and says what did not run in others.
func compare(r *recording, with, without []int64) []Block {
	type place struct {
		recorder.Block
		way string // "" stands for all ways
	}
	found := map[place]*tally{}
	count := func(seconds []int64, add func(t *tally, second int64, h hit)) {
		for _, second := range seconds {
			for _, h := range r.hits[second] {
				for _, way := range []string{"", h.role + " " + strings.Join(h.Stack, " ")} {
					p := place{h.Block, way}
					if found[p] == nil {
						found[p] = &tally{first: time.Hour}
					}
					add(found[p], second, h)
				}
			}
		}
	}
	count(with, func(t *tally, second int64, h hit) {
		t.with, t.first = t.with+h.count, min(t.first, h.after)
		if t.last != second {
			t.in, t.last = t.in+1, second
		}
	})
	count(without, func(t *tally, _ int64, h hit) { t.without += h.count })
	blocks := map[recorder.Block]*Block{}
	for p, t := range found {
		if t.in == 0 {
			continue
		}
		if blocks[p.Block] == nil {
			blocks[p.Block] = &Block{Block: p.Block, Ran: sometimes, At: time.Hour}
		}
		b := blocks[p.Block]
		if t.in == rounds && !t.beside() {
			b.Ran = max(b.Ran, inAllRounds)
		}
		if !t.because() {
			continue
		}
		b.Ran, b.At = because, min(b.At, t.first)
		if p.way != "" {
			stack := strings.Fields(p.way)
			b.Ways = append(b.Ways, way{stack[0], stack[1:]})
		}
	}
	var list []Block
	for _, b := range blocks {
		list = append(list, *b)
	}
	addCallers(list)
	for _, b := range list {
		slices.SortFunc(b.Ways, func(a, b way) int {
			return cmp.Or(cmp.Compare(a.Role, b.Role), slices.Compare(a.Stack, b.Stack))
		})
	}
	slices.SortFunc(list, func(a, b Block) int {
		return cmp.Or(cmp.Compare(a.File, b.File), slices.Compare(a.From[:], b.From[:]), slices.Compare(a.To[:], b.To[:]))
	})
	return list
}
