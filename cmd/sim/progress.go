package main

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// silenceMax is the longest time in which the simulator prints nothing while it builds or runs something.
const silenceMax = 8 * time.Second

// doneMin is the duration from which the end of an announced activity is printed. Otherwise its last silence and the
// first one of the next command could add up.
const doneMin = time.Second

// progress tells a waiting person what is being built or run. Its methods may be called concurrently. A nil progress
// prints nothing.
type progress struct {
	out io.Writer

	mu         sync.Mutex // guards the fields below
	activities []*activity
	reminder   *time.Timer // nil without activities
}

// activity is something that takes long, such as a build or a seed.
type activity struct {
	text  string
	began time.Time
}

// announce prints that an activity begins, and reminds of it until end is called. It takes precedence over earlier
// activities, because they wait for it: a seed waits for the build of another version.
func (p *progress) announce(text string) (end func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, "%s ...\n", text)
	p.restartReminder()
	began := time.Now()
	remove := p.add(0, text)
	return func() {
		remove()
		if took := time.Since(began); took >= doneMin {
			fmt.Fprintf(p.out, "  finished %s (%.0f s)\n", text, took.Seconds())
			p.printed()
		}
	}
}

// track is announce for an activity that is mentioned only if nothing else has been printed for a while.
func (p *progress) track(text string) (end func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.add(len(p.activities), text)
}

// printed notes that the caller has printed something, so that no reminder is needed for a while.
func (p *progress) printed() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.restartReminder()
}

func (p *progress) add(position int, text string) (end func()) {
	added := &activity{text: text, began: time.Now()}
	p.activities = slices.Insert(p.activities, position, added)
	if p.reminder == nil {
		p.reminder = time.AfterFunc(silenceMax, p.remind)
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.activities = slices.DeleteFunc(p.activities, func(a *activity) bool { return a == added })
	}
}

func (p *progress) restartReminder() {
	if p.reminder != nil {
		p.reminder.Reset(silenceMax)
	}
}

// remind prints the first activity. The timer outlives an activity, so that the silences of several short ones add up.
func (p *progress) remind() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.activities) == 0 {
		p.reminder = nil
		return
	}
	first := p.activities[0]
	fmt.Fprintf(p.out, "  still %s (%.0f s)\n", first.text, time.Since(first.began).Seconds())
	p.restartReminder()
}
