// Package exam puts the consumers of a queue to the test. SQS may deliver a message twice, lose an answer, or refuse
// requests for a moment, and seldom does. An [Exam] lets that happen to messages which a seed chooses, records what
// follows, and finds the mistakes that can be proven. Only "chasqui exam" has one.
//
// The package decides and does nothing: package intercept tells it of each request, and executes what
// it decides. So the tests need no server.
//
// Reading order: surprise.go (what can happen, and to which message), step.go (a surprise as people write it), trace.go
// (those that a message has met in production), exam.go (a request at a time), event.go (what is recorded), verdict.go
// (what was wrong), habits.go (what the consumers did, and which surprises they met), report.go (the story of it all),
// text.go, junit.go. Package search chooses the surprises of the next run.
package exam
