package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// searchStep is a verb with two numbers, which are 0 if they are left out. searchRun.take says what each verb does.
type searchStep struct {
	verb string
	a, b int
}

// searchPlan has settings, then faults and work, and then an ending: "members 3; stop 1; write 20 100; heal-all 2".
type searchPlan []searchStep

func (p searchPlan) String() string {
	var steps []string
	for _, s := range p {
		steps = append(steps, strings.TrimSuffix(fmt.Sprintf("%s %d %d", s.verb, s.a, s.b), " 0"))
	}
	return strings.Join(steps, "; ")
}

func parsePlan(t *testing.T, text string) (p searchPlan) {
	for step := range strings.SplitSeq(text, ";") {
		var s searchStep
		_, err := fmt.Sscan(step+" 0 0", &s.verb, &s.a, &s.b)
		require.NoError(t, err, step)
		p = append(p, s)
	}
	require.Positive(t, p.setting("members"), "a plan begins with its members")
	return p
}

func (p searchPlan) setting(verb string) int {
	if i := slices.IndexFunc(p, func(s searchStep) bool { return s.verb == verb }); i >= 0 {
		return p[i].a
	}
	return 0
}

func drawOne[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// drawPlan draws work, and lays faults over it. A plan has few kinds of faults, and one host gets half of them, so that
// the faults meet.
func drawPlan(seed uint64) searchPlan {
	rng := rand.New(rand.NewPCG(seed, 0))
	one := func(choices ...int) int { return drawOne(rng, choices...) }
	members := one(3, 3, 5)
	settings := searchPlan{
		{"members", members, 0}, {"latency-ms", one(0, 0, 2, 15), 0}, {"trailing-bytes", one(0, 0, 200, 200_000), 0},
		{"state-bytes", one(0, 0, 0, snapshotChunkBytes), 0}, {"restore-ms", one(0, 10, 300), 0},
		{"verify-at-start", one(0, 0, 1), 0}, {"snapshot-every", one(0, 0, 2, 3, 7), 0},
		{"chunk-ms", one(0, 400), 0},
	}
	unlucky := rng.IntN(members)
	host := func() int { return one(unlucky, rng.IntN(members+1)) }
	var steps searchPlan
	for range one(6, 12, 24) {
		steps = append(steps, drawOne(rng,
			searchStep{"write", 1 + rng.IntN(4), 0}, searchStep{"write", 1 + rng.IntN(20), one(0, 2000, 100_000)},
			searchStep{"write", 1 + rng.IntN(10), 100_000}, searchStep{"burst", 2 + rng.IntN(8), one(0, 60_000)},
			searchStep{"wait", one(1, 20, 100, 700), 0}, searchStep{"wait", one(1500, 4000, 4000, 25_000), 0},
			searchStep{"snapshot", host(), 0}, searchStep{"compact", 0, 0}))
	}
	var kinds []int
	for range 2 + rng.IntN(4) {
		kinds = append(kinds, rng.Int())
	}
	for range 2 + rng.IntN(len(steps)) {
		faults, at := drawFaults(rng, host(), rng.IntN(members)), rng.IntN(len(steps)+1)
		for _, step := range faults[one(kinds...)%len(faults)] {
			if at <= len(steps) {
				steps = slices.Insert(steps, at, step)
			}
			at += 1 + rng.IntN(one(4, 8, 24))
		}
	}
	// Often one host comes back just before another host fails.
	last := one(0, rng.IntN(members))
	if rng.IntN(3) > 0 {
		steps = append(steps, searchPlan{
			{"heal-disk", unlucky, 0}, {"heal-links", unlucky, 0}, {"start", unlucky, 0},
			{"wait", rng.IntN(one(10, 300, 2000)), 0},
			drawOne(rng, searchStep{"crash", last, 0}, searchStep{"fill", last, 0}, searchStep{"slow", last, 400},
				searchStep{drawOne(rng, "cut", "mute", "deafen"), last, one(last, host())},
				searchStep{drawOne(rng, "close-port", "lose-large"), last, one(last, host())}),
		}...)
	}
	ending := drawOne(rng, searchStep{"heal-all", host(), 0}, searchStep{"heal-majority", last, rng.IntN(30)})
	return append(slices.Concat(settings, steps), ending)
}

// drawFaults returns a fault of each kind for host h, with the steps that follow it.
func drawFaults(rng *rand.Rand, h, other int) []searchPlan {
	other, pattern := drawOne(rng, h, other), rng.IntN(1<<drawOne(rng, 3, 6, 16))
	lost := searchStep{drawOne(rng, "lose-requests", "lose-answers", "lose-answers"), h, pattern}
	late := searchStep{drawOne(rng, "delay-requests", "delay-answers", "repeat-requests"), h, pattern}
	crash, start := searchStep{"crash", h, 1 + rng.IntN(12)}, searchStep{"start", h, 0}
	return []searchPlan{
		{lost}, {late}, {crash, start},
		{{drawOne(rng, "stop", "crash"), h, 0}, start},
		{{"stop", h, 0}, drawOne(rng, lost, late, crash), start},
		{{"fill", h, drawOne(rng, 0, 0, 1)}, {"heal-disk", h, 0}},
		{{"slow", h, drawOne(rng, 20, 100, 400)}, {"heal-disk", h, 0}},
		{{"cut", h, other}, {"heal-links", h, 0}},
		{{drawOne(rng, "mute", "deafen", "close-port", "lose-large"), h, other}, {"heal-links", h, 0}},
		{{"lead", h, 0}},
		{{"add", 0, 0}, {"promote", 0, 0}, {"remove", h, 0}},
	}
}

// shrink leaves out steps as long as the plan still fails. The members and the ending stay.
func (p searchPlan) shrink(fails func(searchPlan) bool) searchPlan {
	for size := max(1, len(p)/4); size > 0; size /= 2 {
		for end := len(p) - 1; end > 1; end -= size {
			if shorter := slices.Concat(p[:max(1, end-size)], p[end:]); fails(shorter) {
				p = shorter
			}
		}
	}
	return p
}
