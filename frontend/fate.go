package frontend

import (
	"slices"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/topics"
)

// finalKinds are the errors after which chasqui does not try a message again: the faults of the message itself, and
// those that docs/topics.md names. Every other error waits, also if the API blames the sender for it, as it does for
// the refusals of a key service. fate_test.go has the table of all errors.
var finalKinds = []*errorKind{
	kindInvalidParameter, kindMissingParameter, kindInvalidContents, kindUnsupported, kindBatchTooLong,
	kindReceiptHandleInvalid, kindQueueDoesNotExist, kindAccessDenied,
}

// IsFinal is that of push.API.
func (*Server) IsFinal(fault *protocol.Fault) bool {
	return slices.ContainsFunc(finalKinds, func(kind *errorKind) bool { return kind.jsonType == fault.Type })
}

// fateOf returns what is to become of a message of a topic after an error.
func (s *Server) fateOf(fault *protocol.Fault) topics.Fate {
	switch {
	case fault.Message == errUnknownOutcome.message:
		return topics.Unsure
	case s.IsFinal(fault):
		return topics.Never
	}
	return topics.Later
}
