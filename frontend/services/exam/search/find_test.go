package search

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/exam"
)

// shy is a consumer of ten messages that breaks if two surprises happen to the same one, whichever it is.
type shy struct {
	first, second exam.Surprise
	left          int // runs
	habits        exam.Habits
}

func (c *shy) run(steps []exam.Step, _ ...[]exam.Step) (*Run, error) {
	if c.left == 0 {
		return nil, ErrOver
	}
	c.left--
	r := &Run{Meetings: exam.Meetings{Steps: steps}, Habits: []exam.Habits{c.habits}}
	for i, a := range steps {
		for j, b := range steps {
			r.Failed = r.Failed || i != j && a.Message == b.Message && a.Surprise == c.first && b.Surprise == c.second
		}
	}
	return r, nil
}

func (c *shy) search(earlier []Tried) (*Found, []Tried, error) {
	noted := slices.Clone(earlier)
	s := &Search{Run: c.run, Earlier: earlier,
		Shorten: func(found *Run) (*Story, error) {
			patient := *c
			patient.left = -1
			return Shorten(found, patient.run)
		},
		Note: func(t Tried) error {
			noted = append(noted, t)
			return nil
		}}
	found, err := s.Find()
	return found, noted, err
}

var busy = exam.Habits{Messages: 10, DeletesBatches: true, Extends: true, PollsShortly: true, Work: time.Second}

func TestEachPairIsTriedInTime(t *testing.T) {
	most := 0
	for _, first := range busy.Possible() {
		for _, second := range busy.Possible() {
			if first > second || first == second && once(first) {
				continue
			}
			c := shy{first, second, 110, busy}
			found, _, err := c.search(nil)
			require.NoError(t, err)
			require.NotNil(t, found.Story, "%v with %v: %d runs", first, second, found.Runs)
			require.True(t, found.Story.Proven)
			require.Len(t, found.Story.Steps, 2)
			most = max(most, found.Runs)
		}
	}
	t.Log("at most", most, "runs")
}

func TestALaterSearchGoesOn(t *testing.T) {
	c := shy{exam.RefusedDelete, exam.LostDelete, 20, busy}
	var earlier []Tried
	var found *Found
	searches := 0
	for found == nil || found.Story == nil {
		var err error
		before := len(earlier)
		c.left = 20
		found, earlier, err = c.search(earlier)
		require.NoError(t, err)
		require.Greater(t, len(earlier), before)
		searches++
	}
	require.Greater(t, searches, 2)
	require.Less(t, searches, 7)

	c.left = 2
	again, _, err := c.search(earlier)
	require.NoError(t, err)
	require.ElementsMatch(t, found.Story.Steps, again.Story.Steps, "the story is tried first")
	c.second, c.left = exam.None, 30
	corrected, _, err := c.search(earlier)
	require.NoError(t, err)
	require.Nil(t, corrected.Story)
	require.Empty(t, corrected.Missed)
}

func TestConsumersThatBreakByThemselvesNeedNoSearch(t *testing.T) {
	for _, c := range []struct {
		broken, runs, unclear int
		found                 bool
	}{{1, 5, 1, false}, {9, 3, 0, true}} {
		runs := 0
		s := &Search{Run: func([]exam.Step, ...[]exam.Step) (*Run, error) {
			if runs == 5 {
				return nil, ErrOver
			}
			runs++
			return &Run{Failed: runs <= c.broken, Habits: []exam.Habits{busy}}, nil
		}, Note: func(Tried) error { return nil }}
		found, err := s.Find()
		require.NoError(t, err)
		require.Equal(t, c.runs, runs)
		require.Equal(t, c.found, found.Story != nil)
		require.Equal(t, c.unclear, found.Unclear)
	}
}

func TestWhatWasNotTriedIsSaid(t *testing.T) {
	c := shy{left: 5, habits: busy}
	found, _, err := c.search(nil)
	require.NoError(t, err)
	require.Len(t, found.Tried, 4)
	require.Contains(t, found.Left, "copy with refused-delete")
	require.Equal(t, 4, found.Runs)
}

func TestADeleteFailsWhereMoreOfTheGroupFollows(t *testing.T) {
	all := combinations(exam.Habits{Promise: exam.FIFO, Messages: 20, Followed: []uint64{3, 11}})
	all = slices.DeleteFunc(all, func(c combination) bool { return c.label != "refused-delete" })
	for runs := range 10 {
		steps := draw(all, nil, runs)
		require.Len(t, steps, 2)
		require.ElementsMatch(t, []uint64{3, 11}, []uint64{steps[0].Message, steps[1].Message})
	}
}
