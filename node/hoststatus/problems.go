package hoststatus

import (
	"math"
	"slices"
	"time"

	"chasqui/node/health"
	"chasqui/node/msgpack"
)

// Problems is a list of problems on the wire: an array of [code, subject, text, age in ms, details if there are any].
// Severity and remedy are not sent: they go with the code.
type Problems []health.Problem

const (
	codeMax = 64
	// hostsMax bounds health.Details.Hosts and health.Loss.Notes generously: a Raft group has only a handful of members.
	hostsMax = 64
)

// Fields encodes or decodes the list. Problems beyond health.ProblemsMax are left out.
//
// A program takes an unknown code for critical, so it gets only those unknown problems that make the cluster unhealthy.
func (p *Problems) Fields(f *msgpack.Fields) {
	problems := slices.DeleteFunc(health.Shorten(*p, health.ProblemsMax), func(one health.Problem) bool {
		return !one.Code.Unhealthy() && !f.ReaderKnows(one.Code.Level())
	})
	f.List(&problems, health.ProblemsMax, func(f *msgpack.Fields, problem *health.Problem) {
		optional := f.Begin(4, !problem.Details.IsZero())
		f.Cut((*string)(&problem.Code), codeMax)
		f.Cut(&problem.Subject, health.SubjectMax)
		f.Cut(&problem.Text, health.TextMax)
		f.Duration(&problem.Age, time.Millisecond)
		if optional > 0 {
			detailsFields(f, &problem.Details)
		}
	})
	if f.Reads() {
		*p = problems
	}
}

func detailsFields(f *msgpack.Fields, d *health.Details) {
	optional := f.Begin(5, d.Loss != nil)
	f.Number(&d.Failure.Share, uint64(health.ShareAll))
	f.Cut(&d.Failure.Cause, health.TextMax)
	f.List(&d.Hosts, hostsMax, func(f *msgpack.Fields, id *string) { f.Cut(id, textMax) })
	f.Cut(&d.Link.From, textMax)
	f.Cut(&d.Link.To, textMax)
	if optional > 0 {
		if f.Reads() {
			d.Loss = new(health.Loss)
		}
		lossFields(f, d.Loss)
	}
}

func lossFields(f *msgpack.Fields, l *health.Loss) {
	f.Begin(7)
	f.Number(&l.Slot, math.MaxUint16)
	f.Int(&l.Messages)
	f.Int(&l.Delayed)
	f.Int64(&l.OldestMs)
	f.Int64(&l.NewestMs)
	f.Bool(&l.Incomplete)
	f.List(&l.Notes, hostsMax, func(f *msgpack.Fields, note *string) { f.Cut(note, health.TextMax) })
}
