package search

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/services/exam"
)

const (
	// costMax bounds the surprises of a run, so that it does not take much longer than without them.
	costMax = 10
	// togetherMax is how many surprises one message meets at most.
	togetherMax = 4
	// messagesMax is the number of the last message that meets any.
	messagesMax = 1000
	// soonest and latest are how long after a delete the message comes again.
	soonest, latest = 50 * time.Millisecond, 1500 * time.Millisecond
)

// combination is what happens to one message. Its steps have no number and no time yet.
type combination struct {
	exam.Habits
	steps []exam.Step
	label string
}

// later stands for any time after which a Copy or an Again comes.
const later = time.Nanosecond

// label names the combination of steps for one message, in whatever order, such as "copy with outage".
func label(steps []exam.Step) string {
	var names []string
	queue := ""
	for _, step := range steps {
		name := step.Surprise.Name()
		if step.After > 0 {
			name = "late " + name
		}
		names = append(names, name)
		if step.Queue != "" {
			queue = " in " + step.Queue
		}
	}
	slices.Sort(names)
	return strings.Join(names, " with ") + queue
}

// cost says how long a surprise takes: 1 is next to nothing, and 5 is seconds, in which an SDK tries again and again.
func cost(step exam.Step, h *exam.Habits) int {
	switch step.Surprise {
	case exam.Copy, exam.Double, exam.Again, exam.Overtaken, exam.EmptyReceive, exam.FailedSend:
		return 1
	case exam.FailedEntry:
		if h.Promise == exam.Standard {
			return 1
		}
	case exam.LostReceive, exam.LostSend:
		if h.Promise == exam.Standard || step.Surprise == exam.LostSend {
			return 2
		}
	}
	return 5 // on other queues, messages come again only after their visibility timeout
}

func (c *combination) cost() (sum int) {
	for _, step := range c.steps {
		sum += cost(step, &c.Habits)
	}
	return sum
}

// combinations returns the surprises that can happen to one message, and every two of them.
func combinations(h exam.Habits) (all []combination) {
	if h.Messages == 0 {
		return nil
	}
	for _, surprise := range h.Possible() {
		step := exam.Step{Surprise: surprise, Queue: h.Queue}
		all = append(all, combination{h, []exam.Step{step}, ""})
		if surprise == exam.Again || surprise == exam.Copy && h.Work >= 2*soonest {
			step.After = later
			all = append(all, combination{h, []exam.Step{step}, ""})
		}
	}
	for i, alone := range all {
		for j, other := range all[:i+1] {
			if i != j || !once(alone.steps[0].Surprise) {
				all = append(all, combination{h, []exam.Step{other.steps[0], alone.steps[0]}, ""})
			}
		}
	}
	for i := range all {
		all[i].label = label(all[i].steps)
	}
	return all
}

// once reports whether a surprise happens at the send, and so only once.
func once(s exam.Surprise) bool {
	return s == exam.Overtaken || s == exam.LostSend || s == exam.FailedSend
}

// draw chooses the surprises of the next run: one that was not tried for many messages, or pairs that were not, each
// for one message, or more at random. It depends on nothing but its arguments.
func draw(all []combination, tried map[string]bool, runs int) []exam.Step {
	d := drawing{random: rand.New(rand.NewPCG(uint64(runs), 0)), free: map[string][]int{}, left: costMax}
	for i := range all {
		c := &all[i]
		switch {
		case tried[c.label]:
		case len(c.steps) > 1:
			d.add(c)
		case len(d.steps) == 0:
			most := int(min(c.Messages, messagesMax))
			if c.steps[0].Surprise == exam.Overtaken { // the others must overtake them
				most = (most + 1) / 2
			}
			for len(d.steps) < most && d.add(c) {
			}
			return d.steps
		}
	}
	for len(d.steps) == 0 || d.left > costMax/2 {
		together := all[d.random.IntN(len(all))]
		for extra := d.random.IntN(togetherMax - 1); extra > 0; extra-- {
			if other := all[d.random.IntN(len(all))]; other.Queue == together.Queue {
				together.steps = slices.Concat(together.steps, other.steps[:1])
			}
		}
		if !d.add(&together) {
			break
		}
	}
	return d.steps
}

// drawing is the surprises of a run, as far as they are chosen.
type drawing struct {
	random *rand.Rand
	free   map[string][]int // messages without a surprise, by queue
	left   int              // of costMax
	steps  []exam.Step
}

// add lets a combination happen to a message, if there is one left and not too much happens in the run.
func (d *drawing) add(c *combination) bool {
	if d.free[c.Queue] == nil {
		d.free[c.Queue] = d.random.Perm(int(min(c.Messages, messagesMax)))
	}
	free := d.free[c.Queue]
	if len(free) == 0 || c.cost() > d.left && len(d.steps) > 0 {
		return false
	}
	if slices.ContainsFunc(c.steps, failsDelete) { // It matters most if the consumer has more of the group to do.
		at := max(0, slices.IndexFunc(free, func(i int) bool { return slices.Contains(c.Followed, uint64(i)+1) }))
		free[0], free[at] = free[at], free[0]
	}
	for _, step := range c.steps {
		step.Message = uint64(free[0]) + 1
		if step.After > 0 {
			step.After = d.moment(step.Surprise, &c.Habits)
		}
		d.steps = append(d.steps, step)
	}
	d.free[c.Queue], d.left = free[1:], d.left-c.cost()
	return true
}

func failsDelete(s exam.Step) bool {
	return s.Surprise == exam.RefusedDelete || s.Surprise == exam.FailedEntry
}

// moment chooses when a message comes again: during the first work on it, or some time after its delete.
func (d *drawing) moment(surprise exam.Surprise, h *exam.Habits) time.Duration {
	from, to := soonest, latest
	if surprise == exam.Copy {
		from, to = h.Work/5, h.Work
	}
	return (from + time.Duration(d.random.Int64N(int64(to-from)))).Round(time.Millisecond)
}
