package search

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/exam"
)

// consumer is a synthetic one. It fails with some probability if all the steps that it needs have happened, and with
// another one by itself.
type consumer struct {
	needs         string // such as copy:3,outage:7
	fails, flakes float64
	runsMax       int // 0 if there is time for all
	random        *rand.Rand
	runs          int
}

func (c *consumer) run(steps []exam.Step, _ ...[]exam.Step) (*Run, error) {
	if c.runsMax > 0 && c.runs == c.runsMax {
		return nil, ErrOver
	}
	c.runs++
	needs, err := exam.ParseSteps(c.needs, []string{"orders"})
	r := &Run{Failed: c.random.Float64() < c.flakes, Meetings: exam.Meetings{Steps: steps}}
	if len(common(needs, steps)) == len(needs) && c.random.Float64() < c.fails {
		r.Failed = true
	}
	return r, err
}

// shortened is what comes of ten steps, each for another message, with which the consumer has failed once.
func (c *consumer) shortened(t *testing.T, seed uint64) *Story {
	c.random = rand.New(rand.NewPCG(seed, 0))
	steps, err := exam.ParseSteps("copy:1,outage:2,copy:3,lost-receive:4,failed-entry:5,copy:6,outage:7,again:8,"+
		"overtaken:9,copy:10", []string{"orders"})
	require.NoError(t, err)
	story, err := Shorten(&Run{Failed: true, Meetings: exam.Meetings{Steps: steps}}, c.run)
	require.NoError(t, err)
	return story
}

func TestOnlyTheStepsThatAreNeededAreLeft(t *testing.T) {
	for _, c := range []struct {
		needs   string
		fails   float64
		flakes  float64
		most    int // runs, on average
		rightly float64
	}{
		{"copy:6", 1, 0, 16, 1},
		{"copy:3,outage:7", 1, 0, 28, 1},
		{"copy:1,failed-entry:5,copy:10", 1, 0, 50, 1},
		{"copy:6", 0.5, 0, 50, 0.85},
		{"copy:3,outage:7", 0.6, 0, 95, 0.75},
		{"copy:6", 1, 0.05, 20, 0.9},
	} {
		name, rightly, runs := fmt.Sprint(c), 0, 0
		const seeds = 200
		for seed := range uint64(seeds) {
			tested := consumer{needs: c.needs, fails: c.fails, flakes: c.flakes}
			story := tested.shortened(t, seed)
			if story.Proven && exam.StepsText(story.Steps) == c.needs {
				rightly++
			}
			runs += tested.runs
		}
		t.Log(name, rightly, float64(runs)/seeds)
		require.GreaterOrEqual(t, float64(rightly)/seeds, c.rightly, name)
		require.LessOrEqual(t, runs/seeds, c.most, name)
	}
}

func TestFlakyTestsProveNothing(t *testing.T) {
	for _, flakes := range []float64{0.05, 0.2, 0.5, 1} {
		proven := 0
		for seed := range uint64(300) {
			c := consumer{needs: "copy:99", flakes: flakes}
			if c.shortened(t, seed).Proven {
				proven++
			}
		}
		t.Log(flakes, proven)
		require.LessOrEqual(t, proven, 9, "of 300, with tests that fail in %v of all runs", flakes)
	}
}

// TestAnOutageBecomesTheCallThatMattered has a consumer that breaks if a delete fails. The attempts of some SDKs often
// outlast an outage, and those of others never do.
func TestAnOutageBecomesTheCallThatMattered(t *testing.T) {
	for _, c := range []struct {
		deleteFails float64 // in an outage
		foundMin    int
	}{{0.5, 86}, {1, 100}} {
		found := 0
		for seed := range uint64(100) {
			inOutage := consumer{needs: "outage:2", fails: c.deleteFails, random: rand.New(rand.NewPCG(seed, 0))}
			always := consumer{needs: "refused-delete:2", fails: 1, random: inOutage.random}
			steps, err := exam.ParseSteps("copy:1,outage:2,copy:3", []string{"orders"})
			require.NoError(t, err)
			story, err := Shorten(&Run{Failed: true, Meetings: exam.Meetings{Steps: steps}},
				func(steps []exam.Step, _ ...[]exam.Step) (*Run, error) {
					if run, err := inOutage.run(steps); run.Failed {
						return run, err
					}
					return always.run(steps)
				})
			require.NoError(t, err)
			if story.Proven && exam.StepsText(story.Steps) == "refused-delete:2" {
				found++
			}
		}
		require.GreaterOrEqual(t, found, c.foundMin, "of 100, if a delete fails in %v of the outages", c.deleteFails)
	}
}

// TestAnOutageBecomesARefusedExtension has a consumer that breaks if it cannot extend a visibility timeout.
func TestAnOutageBecomesARefusedExtension(t *testing.T) {
	steps, err := exam.ParseSteps("outage:2", []string{"orders"})
	require.NoError(t, err)
	found := &Run{Failed: true, Meetings: exam.Meetings{Steps: steps}, Habits: []exam.Habits{{Extends: true}}}
	story, err := Shorten(found, func(steps []exam.Step, _ ...[]exam.Step) (*Run, error) {
		text := exam.StepsText(steps)
		failed := text == "outage:2" || text == "refused-extension:2"
		return &Run{Failed: failed, Meetings: exam.Meetings{Steps: steps}}, nil
	})
	require.NoError(t, err)
	require.True(t, story.Proven)
	require.Equal(t, "refused-extension:2", exam.StepsText(story.Steps))
}

func TestWhatIsKnownCountsWhenTheTimeIsOver(t *testing.T) {
	for runsMax := 1; runsMax < 12; runsMax++ {
		c := consumer{needs: "copy:6", fails: 1, runsMax: runsMax}
		story := c.shortened(t, 1)
		require.True(t, story.Unfinished)
		require.Contains(t, exam.StepsText(story.Steps), "copy:6")
	}
}

func TestAnErrorOfTheTestsEndsTheSearch(t *testing.T) {
	broken := errors.New("the disk is full")
	_, err := Shorten(&Run{Failed: true}, func([]exam.Step, ...[]exam.Step) (*Run, error) {
		return nil, broken
	})
	require.ErrorIs(t, err, broken)
}

// TestNoStepIsBlamedForTestsThatFailWithoutIt has tests that pass once, and then always fail.
func TestNoStepIsBlamedForTestsThatFailWithoutIt(t *testing.T) {
	steps, err := exam.ParseSteps("copy:1,outage:2", []string{"orders"})
	require.NoError(t, err)
	for runsMax := 5; runsMax < 40; runsMax++ {
		runs := 0
		story, err := Shorten(&Run{Failed: true, Meetings: exam.Meetings{Steps: steps}},
			func(steps []exam.Step, _ ...[]exam.Step) (*Run, error) {
				if runs++; runs > runsMax {
					return nil, ErrOver
				}
				return &Run{Failed: runs > 1, Meetings: exam.Meetings{Steps: steps}}, nil
			})
		require.NoError(t, err)
		require.Empty(t, story.Steps, "after %d runs", runsMax)
		require.Positive(t, story.Without.Failed)
	}
}
