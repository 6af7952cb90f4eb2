package cli

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// Pace is how fast long work goes.
type Pace struct {
	at        time.Time // of the latest look, or of the start
	done      int
	perSecond float64
}

const (
	// paceInterval is the least time between two looks. What comes more often says what was so at the last one.
	paceInterval = time.Second
	// paceWeight is how much the latest look counts. The rest is what was before, so that the time left does not jump.
	paceWeight = 0.3
)

// NewPace returns the pace of work that begins now.
func NewPace(now time.Time) *Pace { return &Pace{at: now} }

// Text says how fast the work goes, and how long it will take if total is not 0. It is "" at first.
func (p *Pace) Text(now time.Time, done, total int) string {
	if passed := now.Sub(p.at); passed >= paceInterval {
		latest := float64(done-p.done) / passed.Seconds()
		if p.done == 0 {
			p.perSecond = latest
		}
		p.perSecond += paceWeight * (latest - p.perSecond)
		p.at, p.done = now, done
	} else if p.done == 0 {
		return ""
	}
	text := fmt.Sprintf(", %.0f per second", p.perSecond)
	if total > 0 && p.perSecond >= 1 {
		seconds := math.Ceil(float64(max(0, total-done)) / p.perSecond)
		text += fmt.Sprintf(", %v left", time.Duration(seconds)*time.Second)
	}
	return text
}

// Progress shows on a terminal how far long work is. Its methods may be called concurrently.
type Progress struct {
	verb string

	mu   sync.Mutex // guards verb and the fields below
	live *Live
	pace *Pace
	// shown is when ShowStep has last drawn its line, and logged when it has last printed one for a log.
	shown, logged time.Time
}

// NewProgress returns the progress of work that begins now. verb says what was done with a number of things.
func NewProgress(g *Global, verb string) *Progress {
	now := Clock().Now()
	return &Progress{verb: verb, live: NewLive(g.Stderr), pace: NewPace(now), logged: now}
}

// Clear takes the line away, before something else is printed.
func (p *Progress) Clear() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.live.Clear()
}

// Show says how many things are done, and of how many if that is not 0.
func (p *Progress) Show(done, total int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.live.ShowOnTerminal(p.line(done, total))
}

// ShowDetail is Show without a total, and with more words at the end of the line.
func (p *Progress) ShowDetail(done int, detail string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.live.ShowOnTerminal(p.line(done, 0) + "; " + detail)
}

func (p *Progress) line(done, total int) string {
	of := ""
	if total > 0 {
		of = fmt.Sprintf(" of about %d", total)
	}
	return fmt.Sprintf("%s %d%s%s", p.verb, done, of, p.pace.Text(Clock().Now(), done, total))
}

// drawInterval is the least time between two lines of ShowStep on a terminal, and logInterval that elsewhere.
const (
	drawInterval = 100 * time.Millisecond
	logInterval  = 10 * time.Second
)

// ShowStep is Show for work that has several steps, and often runs without a terminal. It may be called very often.
func (p *Progress) ShowStep(step string, done, total int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := Clock().Now()
	if step != p.verb {
		p.verb, p.pace = step, NewPace(now)
	}
	if now.Sub(p.shown) < drawInterval {
		return nil
	}
	line := p.line(done, total)
	if p.shown = now; now.Sub(p.logged) < logInterval {
		return p.live.ShowOnTerminal(line)
	}
	p.logged = now
	return p.live.Show(line)
}
