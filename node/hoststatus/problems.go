package hoststatus

import (
	"slices"
	"time"

	"chasqui/node/health"
	"chasqui/node/msgpack"
)

// Problems is a list of problems on the wire: an array of [code, subject, text, age in ms]. Severity and remedy are not
// sent: they go with the code.
type Problems []health.Problem

const (
	problemFields = 4
	codeMax       = 64
)

// Fields encodes or decodes the list. Problems beyond health.ProblemsMax are left out.
//
// A program takes an unknown code for critical, so it gets only those unknown problems that make the cluster unhealthy.
func (p *Problems) Fields(f *msgpack.Fields) {
	problems := slices.DeleteFunc(health.Shorten(*p, health.ProblemsMax), func(one health.Problem) bool {
		return !one.Code.Unhealthy() && !f.ReaderKnows(one.Code.Level())
	})
	msgpack.List(f, &problems, health.ProblemsMax, func(f *msgpack.Fields, problem *health.Problem) {
		f.Begin(4)
		f.Cut((*string)(&problem.Code), codeMax)
		f.Cut(&problem.Subject, health.SubjectMax)
		f.Cut(&problem.Text, health.TextMax)
		f.Duration(&problem.Age, time.Millisecond)
	})
	if f.Reads() {
		*p = problems
	}
}
