// Package exam tests the consumers of a queue by fault injection. SQS may deliver a message twice, lose a response, or
// throttle requests for a moment, but it rarely does. An [Exam] makes these faults, which it calls surprises, happen to
// messages that a seed selects. It records how the consumers react, and reports the bugs that the record proves. Only
// "chasqui exam" creates an Exam.
//
// The package only makes decisions, and does no I/O: package intercept passes each request to it, and executes the
// decision. Its tests therefore need no server.
//
// Reading order: surprise.go (the kinds of surprises, and the choice of messages), step.go (the text form of a
// surprise), trace.go (surprises that a message has met in production), exam.go (the handling of one request), event.go
// (the record), verdict.go (the bugs), habits.go (how the consumers behaved, and which surprises they met), report.go,
// text.go and junit.go (the report), trace_texts.go (old traces). Package search chooses the
// surprises of the next run.
package exam
