package exam

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/backend/history"
)

// tracedEvent is an event of "chasqui msg trace -o json".
type tracedEvent struct {
	Time  time.Time    `json:"time"`
	Queue string       `json:"queue"`
	Kind  history.Name `json:"kind"`
	Event string       `json:"event"`
}

// Replay returns the steps by which the messages of an exam are delivered as others once were. traces has what "chasqui
// msg trace -o json" has printed for one or more messages, one after the other. The message that was sent first stands
// for the first one of the tests, and so on. left says what the exam cannot repeat.
//
// A trace does not say why a message came again: the consumer may have died, or worked for too long, or its answer got
// lost. In the exam it is a second copy, or on a FIFO queue a delete that fails, because the consumer then gets the
// message as often as before. It comes soon, whatever the visibility timeout was.
func Replay(traces []byte, queues []string) (steps []Step, left []string, err error) {
	var lives [][]tracedEvent
	for decoder := json.NewDecoder(bytes.NewReader(traces)); ; {
		var life []tracedEvent
		if err := decoder.Decode(&life); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, nil, fmt.Errorf(`this is not the output of "chasqui msg trace -o json": %w`, err)
		}
		if len(life) > 0 {
			lives = append(lives, life)
		}
	}
	if len(lives) == 0 {
		return nil, nil, errors.New("it contains no message events")
	}
	slices.SortStableFunc(lives, func(a, b []tracedEvent) int { return a[0].Time.Compare(b[0].Time) })
	all := map[string][]*replay{} // by queue
	for _, life := range lives {
		queue := life[0].Queue
		if !slices.Contains(queues, queue) {
			if len(queues) > 1 {
				return nil, nil, fmt.Errorf("it is about the queue %s: name it with --queue", queue)
			}
			queue = queues[0]
		}
		r := &replay{message: Step{Message: uint64(len(all[queue])) + 1}, fifo: strings.HasSuffix(queue, ".fifo")}
		if len(queues) > 1 {
			r.message.Queue = queue
		}
		for _, m := range life {
			if m.Queue == life[0].Queue {
				r.add(m)
			} else {
				r.leave("what happened in the queue " + m.Queue)
			}
		}
		all[queue] = append(all[queue], r)
	}
	for _, queue := range slices.Sorted(maps.Keys(all)) {
		for i, r := range all[queue] {
			passed := func(later *replay) bool { return !later.received.IsZero() && later.received.Before(r.received) }
			if !r.fifo && slices.ContainsFunc(all[queue][i+1:], passed) {
				r.meet(Overtaken)
			}
			steps = append(steps, r.steps...)
			for _, what := range r.left {
				left = append(left, fmt.Sprintf("message %d: %s", r.message.Message, what))
			}
		}
	}
	if len(steps) > stepsMax {
		return nil, nil, fmt.Errorf("it has more than %d surprises", stepsMax)
	}
	return steps, left, nil
}

// replay finds the steps that are like the life of a message.
type replay struct {
	message  Step // without a surprise
	fifo     bool
	received time.Time // for the first time
	last     history.Name
	steps    []Step
	left     []string
}

func (r *replay) meet(surprise Surprise) {
	step := r.message
	step.Surprise = surprise
	r.steps = append(r.steps, step)
}

func (r *replay) leave(what string) {
	if !slices.Contains(r.left, what) {
		r.left = append(r.left, what)
	}
}

// add handles one event.
func (r *replay) add(m tracedEvent) {
	kind := m.Kind
	if kind == "" {
		kind = kindOfText(m.Event)
	}
	switch kind {
	case history.NameReceived:
		switch {
		case r.received.IsZero():
			if r.received = m.Time; r.last == "" {
				r.leave("what happened before the first event of the trace")
			}
		case r.last == history.NameReleased:
			r.leave("that the consumer released it, which is up to the consumer")
		case r.last == history.NameDeleted && !r.fifo:
			r.meet(Again)
		case r.fifo:
			r.meet(RefusedDelete)
		default:
			r.meet(Copy)
		}
	case history.NameSentAgain:
		r.meet(LostSend)
	case history.NameSent, history.NameDeleted, history.NameReleased, history.NameArrived:
	case history.NameExtended:
		return // and is still received
	case history.NameDeleteRefused:
		r.leave("how long the work took")
		return
	default:
		r.leave(m.Event)
	}
	r.last = kind
}
