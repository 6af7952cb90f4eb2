package frontend

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rejections"
	"chasqui/node/health"
)

// This file tells package rejections about the requests that are rejected, so that it can warn operators with a notice.
//
// Strangers must not be able to create notices. So a request counts in only two cases. Either its sender is
// authenticated. Or its authentication has failed, but it names a real access key: one that exists or was deleted. In
// the second case the notice contains no text that the sender chose.

// trackClientErrors updates the caller's streaks after a request. apiErr is the error that the client got for the
// request or for an entry of its batch, and nil after a success. err is the internal error of the request.
func (o *observer) trackClientErrors(c *caller, action *protocol.Action, apiErr *apierror.Error, err error) {
	if apiErr == nil && o.rejectedClients.IsEmpty() {
		return // a success, and no streak that it could end
	}
	isServerError := apiErr != nil && !apiErr.Kind.Sender
	if isServerError || c.isOperator() {
		return
	}
	if err != nil {
		apiErr = apiErrorOf(err) // the SQS form of the error, even if the client has used another API
	}
	if authErr, ok := errors.AsType[*auth.Error](err); ok && o.access.identities != nil {
		o.noteFailedAuth(c, authErr)
		return
	}
	if !c.decoded { // decoding has failed, but may have found out the action
		action = c.undecodedAction
	}
	// A stranger has proven neither an access key nor another credential. A service that accepts another credential, such
	// as a web identity token, sets c.clientName.
	isStranger := o.access.identities != nil && c.principal.Anonymous() && c.clientName == ""
	if action == nil || isStranger {
		return
	}

	client := rejections.Client{Account: c.account, User: cmp.Or(c.clientName, c.principal.User())}
	_, target := c.namedTarget()
	kind := rejections.Request{Action: strings.TrimSuffix(action.Name, "Batch"), Target: target}
	if apiErr == nil {
		o.rejectedClients.NoteSuccess(client, kind)
		// Failed authentications are tracked under the access key, for any request. This success shows that the key works.
		o.rejectedClients.NoteSuccess(rejections.Client{ClaimedKeyID: c.principal.KeyID()}, rejections.AnyRequest)
		return
	}

	r := rejections.Rejection{
		Code:   health.ClientRefused,
		Client: c.nameInNotices(),
		Reason: reasonForOperators(c.api, kind, apiErr),
	}
	switch {
	case apiErr.Kind == apierror.AccessDenied:
		r.Code = health.ClientDenied
	case apiErr.Kind == apierror.Throttled || apiErr.Kind == apierror.OverLimit:
		r.Code = health.ClientThrottled
	case strings.HasPrefix(apiErr.Kind.Code, "KMS."): // not the client's fault, and reported as another problem
		return
	case isReadOnly(action):
		r.IsFailedRead = true
	}
	o.rejectedClients.NoteRejection(client, kind, r)
}

// nameInNotices returns the name under which notices show the caller.
func (c *caller) nameInNotices() string {
	switch {
	case c.clientName != "":
		return c.clientName
	case c.principal.KeyID() != "":
		return c.principal.Name()
	default: // the client has used a secret of the queue, or authentication is off
		return c.account + "/client"
	}
}

// authFailureReasons explain to operators why a request with a known access key has failed authentication.
var authFailureReasons = map[auth.Kind]string{
	auth.WrongSignature: "the signature is wrong, so the client probably has the wrong secret",
	auth.UnknownKey:     "the key or its owner is disabled or deleted, or the session token belongs to another key",
	auth.ExpiredKey:     "the key has expired",
	auth.OutOfTime:      "the client's clock is wrong, or its presigned URL has expired",
}

// noteFailedAuth counts a failed authentication, if the request names an access key that exists or was deleted.
func (o *observer) noteFailedAuth(c *caller, err *auth.Error) {
	id := c.claimedKeyID
	token := c.httpRequest.Header.Get("X-Amz-Security-Token")
	if id == "" { // a presigned URL
		query := c.httpRequest.URL.Query()
		id, _, _ = strings.Cut(query.Get("X-Amz-Credential"), "/")
		token = query.Get("X-Amz-Security-Token")
	}
	owner := o.access.identities.KeyOwnerName(id, token)
	if owner == "" {
		return
	}
	reason := cmp.Or(authFailureReasons[err.Kind], string(err.Kind))
	if address := c.address(); address != "" {
		reason += ". The latest request came from " + address
	}
	o.rejectedClients.NoteRejection(rejections.Client{ClaimedKeyID: strings.Clone(id)}, rejections.AnyRequest,
		rejections.Rejection{Code: health.ClientKeyRefused, Client: owner + " with key " + id, Reason: reason})
}

// reasonForOperators returns an error's code, and as much of its text as is safe to show. Some texts quote values of
// the request, which operators must not see. api is nil for SQS.
func reasonForOperators(api *extension.API, kind rejections.Request, apiErr *apierror.Error) string {
	safeKinds := []*apierror.Kind{
		apierror.AccessDenied, apierror.QueueDoesNotExist, apierror.Throttled, apierror.OverLimit,
		apierror.MissingParameter, apierror.BatchTooLong, apierror.InvalidContents, apierror.TooManyEntries,
		apierror.QueueNameExists, apierror.Serialization, apierror.QueueDeletedRecently, apierror.PurgeInProgress,
		apierror.EmptyBatch, apierror.InvalidEntryID,
	}
	code := apiErr.Kind.Code
	hasFixedText := apiErr == errNoDeduplication || apiErr == errNeedsDeduplication || apiErr == errSendToConsumerGroup
	if hasFixedText || slices.Contains(safeKinds, apiErr.Kind) {
		return code + ": " + apiErr.Message
	}
	if api != nil && api.IsSafeToLog != nil && api.IsSafeToLog(kind.Action, code) {
		return code + ": " + apiErr.Message
	}
	if apiErr.Reason != "" {
		return code + ": " + apiErr.Reason
	}
	return code
}
