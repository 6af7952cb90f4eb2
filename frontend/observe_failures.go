package frontend

import (
	"cmp"
	"errors"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// This file tells package failures about the sends and receives that succeed, or fail through the server's fault.
// Invalid and throttled requests are not counted at all.

// Served returns how many sends and receives have succeeded and failed in about the last ten seconds. It must be called
// regularly.
func (s *Server) Served() metadata.Served { return s.observer.failures.Served() }

// trackFailure counts a request, unless it is administrative. err is nil after a success.
func (o *observer) trackFailure(c *caller, action *protocol.Action, err error) {
	if action == nil || action.Priority == protocol.PriorityAdministration {
		return
	}
	class := metadata.Receives // which includes deletes and visibility changes
	if action.Priority == protocol.PrioritySend {
		class = metadata.Sends
	}
	cause := ""
	if err != nil {
		cause = causeOf(err)
	}
	o.failures.Count(class, c.namedTarget, cause)
}

// causeOf says in a few words why a request has failed. It quotes nothing that a client has sent.
func causeOf(failure error) string {
	remote, isRemote := errors.AsType[*rpc.RemoteError](failure)
	apiErr := apiErrorOf(failure)
	switch {
	case isRemote && remote.Code == rpc.CodeOverloaded:
		return cmp.Or(remote.Message, "a host is overloaded")
	case apiErr == apierror.ErrOverloaded:
		return "a frontend is overloaded"
	case apiErr == errNoKeyring:
		return "a frontend does not have the encryption key for the messages"
	case errors.Is(failure, metadata.ErrUnavailable):
		return "the metadata hosts are not responding"
	case apiErr.Kind == apierror.Unavailable:
		return "the backend hosts are not responding"
	default:
		return "an internal error (see the frontends' server logs)"
	}
}
