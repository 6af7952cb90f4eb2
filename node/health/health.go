// Package health keeps the problems that a host has at the moment.
//
// Every host has a [List], node.Host.Problems. A component that meets a problem reports it there, in one of two ways:
//
//   - [List.Set] begins a problem that lasts until [List.Clear]: a disk is full, and then it is not.
//   - [List.Note] says that something has just happened: a send was rejected. The problem ends by itself when it has
//     not been noted for a while, so the caller need not clear it.
//
// A problem has a [Code] for scripts, a subject that it is about, and a sentence with the facts. The code determines
// the severity and the advice (codes.go). A host returns its problems in response to a status request (package
// node/hoststatus), and a backend host also sends them with its heartbeat. "chasqui status" shows them all.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// Limits of a list, and so of every message that carries one.
const (
	// ProblemsMax is the number of problems in a list; further ones are left out (see Shorten).
	ProblemsMax = 128
	// storedMax is the number of problems up to which a full list still accepts those that decide about copies.
	storedMax = 3 * ProblemsMax
	// SubjectMax and TextMax are the longest subject and text in bytes; longer ones are cut.
	SubjectMax = 128
	TextMax    = 512
)

// Problem is something that is wrong now.
type Problem struct {
	Code Code
	// Subject is what the problem is about: a slot ("slot 3"), a host ("backend-2"), a folder ("journal"). It is "" if
	// that is the reporting host as a whole.
	Subject string
	// Text is a sentence with the facts, for display only.
	Text    string
	Details Details
	// Age is how long the problem has lasted.
	Age time.Duration
}

// List holds the problems of one host, and of what that host watches. Its methods may be called concurrently, and also
// on a nil List, which stays empty.
type List struct {
	now func() time.Time

	mu      sync.Mutex // guards the fields below
	present map[key]*entry
	// level is nil unless FollowLevel was called.
	level func() int
}

// key tells problems apart: there is one of each code and subject, and for MessagesMissing one for each slot.
type key struct {
	code    Code
	subject string
	slot    uint16
}

func keyOf(p *Problem) key {
	return key{code: p.Code, subject: sanitize(p.Subject, SubjectMax), slot: p.Details.lossSlot()}
}

type entry struct {
	text    string
	details Details
	since   time.Time
	// noted is when the problem was noted last; zero if it was set. keep is how long it stays after that.
	noted time.Time
	keep  time.Duration
}

// NewList returns an empty list that takes the time from now.
func NewList(now func() time.Time) *List {
	return &List{now: now, present: make(map[key]*entry)}
}

// Set says that a problem is there. It stays until Clear. Setting it again only changes the text.
func (l *List) Set(code Code, subject, text string) {
	l.SetProblem(Problem{Code: code, Subject: subject, Text: text})
}

// SetProblem is Set for a problem with details. It ignores the Age.
func (l *List) SetProblem(p Problem) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(p, l.now()).noted = time.Time{}
}

// Note says that a problem has just shown itself. It ends by itself some time after the last Note, or with Clear.
func (l *List) Note(code Code, subject, text string) { l.NoteFor(code.Keep(), code, subject, text) }

// NoteFor is Note for a problem that stays for another time than its code says.
func (l *List) NoteFor(keep time.Duration, code Code, subject, text string) {
	l.NoteProblem(keep, Problem{Code: code, Subject: subject, Text: text})
}

// NoteProblem is NoteFor for a problem with details. It ignores the Age.
func (l *List) NoteProblem(keep time.Duration, p Problem) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.expire(now)
	e := l.add(p, now)
	e.noted, e.keep = now, keep
}

// FollowLevel makes Problems omit harmless problems until the hosts that get them know their codes. level returns a
// level that all these hosts support, and must not block.
func (l *List) FollowLevel(level func() int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.level = level
}

// nearPercent is the used part of a limit at which operators are warned.
const nearPercent = 80

// NoteConnectionUsage notes a problem if the usage of a connection limit is near or above the limit most. what names
// the counted items.
func (l *List) NoteConnectionUsage(used, most int, what string) {
	switch {
	case used > most:
		l.Note(ConnectionsFull, "", fmt.Sprintf("Clients are rejected: there are %d %s.", most, what))
	case used*100 >= most*nearPercent:
		l.Note(ConnectionsLow, "", fmt.Sprintf("There are %d %s. Above %d, clients will be rejected.", used, what, most))
	}
}

// Clear ends a problem. It may have ended already.
func (l *List) Clear(code Code, subject string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.present, keyOf(&Problem{Code: code, Subject: subject}))
}

// Replace makes the list hold exactly these problems. A problem that was there before keeps its beginning; a new one
// began as long ago as its Age says. Replace is for callers that examine everything again and again.
func (l *List) Replace(problems []Problem) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	before, now := l.present, l.now()
	l.present = make(map[key]*entry, len(problems))
	for _, p := range problems {
		e := l.add(p, now.Add(-p.Age))
		if old := before[keyOf(&p)]; old != nil {
			e.since = old.since
		}
	}
}

// add returns the entry of a problem, which began at since if it is new. l.mu is held.
func (l *List) add(p Problem, since time.Time) *entry {
	k := keyOf(&p)
	e := l.present[k]
	if e == nil {
		e = &entry{since: since}
		if len(l.present) < ProblemsMax || p.Code.DecidesCopies() && len(l.present) < storedMax {
			l.present[k] = e
		}
	}
	e.text = sanitize(p.Text, TextMax)
	e.details = p.Details
	e.details.Failure.Cause = sanitize(p.Details.Failure.Cause, TextMax)
	return e
}

// expire removes the problems that have not been noted for a while. l.mu is held.
func (l *List) expire(now time.Time) {
	for k, e := range l.present {
		if !e.noted.IsZero() && now.Sub(e.noted) > e.keep {
			delete(l.present, k)
		}
	}
}

// Problems returns what is wrong now: the critical problems first, then in order of code and subject.
func (l *List) Problems() []Problem {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.expire(now)
	var problems []Problem
	for k, e := range l.present {
		if l.level != nil && k.code.waitsAt(l.level()) {
			continue
		}
		if e.hasLasted(k.code, now) {
			p := Problem{Code: k.code, Subject: k.subject, Text: e.text, Details: e.details, Age: now.Sub(e.since)}
			problems = append(problems, p)
		}
	}
	slices.SortFunc(problems, compare)
	return Shorten(problems, ProblemsMax)
}

// Has reports whether a problem is present, and has lasted long enough to be shown.
func (l *List) Has(code Code, subject string) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.expire(now)
	e := l.present[keyOf(&Problem{Code: code, Subject: subject})]
	return e != nil && e.hasLasted(code, now)
}

func (e *entry) hasLasted(code Code, now time.Time) bool {
	if !e.noted.IsZero() && e.keep <= code.Keep() { // one that is noted for longer goes on meanwhile
		now = e.noted
	}
	return now.Sub(e.since) >= kinds[code].after
}

func compare(a, b Problem) int {
	return cmp.Or(a.Code.Severity().Compare(b.Code.Severity()), cmp.Compare(a.Code, b.Code),
		cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Details.lossSlot(), b.Details.lossSlot()))
}

// sanitize truncates a text and replaces its control characters. The text may quote a client, and must not control a
// terminal.
func sanitize(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}
