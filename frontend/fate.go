package frontend

import (
	"slices"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/topics"
)

// finalKinds are the errors after which chasqui does not try a message again: the faults of the message itself, and
// those that docs/topics.md names. Every other error waits, also if the API blames the sender for it, as it does for
// the refusals of a key service. fate_test.go has the table of all errors.
var finalKinds = []*apierror.Kind{
	apierror.InvalidParameter, apierror.MissingParameter, apierror.InvalidContents, apierror.Unsupported,
	apierror.BatchTooLong,
	apierror.ReceiptHandleInvalid, apierror.QueueDoesNotExist, apierror.AccessDenied,
}

// IsFinal is that of push.API.
func (*Server) IsFinal(fault *protocol.Fault) bool {
	return slices.ContainsFunc(finalKinds, func(kind *apierror.Kind) bool { return kind.Type == fault.Type })
}

// fateOf returns what is to become of a message of a topic after an error.
func (s *Server) fateOf(fault *protocol.Fault) topics.Fate {
	switch {
	case fault.Message == apierror.ErrUnknownOutcome.Message:
		return topics.Unsure
	case s.IsFinal(fault):
		return topics.Never
	}
	return topics.Later
}
