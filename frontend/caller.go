package frontend

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/tracing"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// caller is the state of one client request, including who sent it. With authentication enabled, principal is set only
// after the signature was verified. Without it, the access key is used as an account number and is not checked.
type caller struct {
	requestState
	// principal is the authenticated sender, and is zero if authentication is disabled. Policy conditions also test the
	// headers of httpRequest, and the request parameters in conditions.
	principal   auth.Principal
	httpRequest *http.Request
	conditions  map[string][]string
	// authorizedQueue is the record against which an action on messages was authorized.
	authorizedQueue *catalog.Queue
	// api is nil for SQS. Otherwise it is the API of a service, which answers the request by operation (extensions.go).
	api       *extension.API
	operation extension.Operation
	// pinnedQueue, if set, restricts the request to this queue. It fails if another queue has taken the name.
	pinnedQueue *catalog.Queue
	// operator names an operator at the web console, or within this process. No policy applies to operators.
	operator string
	// visitAction is the action that a visitor of the web console has asked for. It is "" for all other callers.
	visitAction string
	// recheck is nil unless a service has authenticated the caller by a secret of the queue. It returns an error if
	// that does not hold for a record.
	recheck func(record *catalog.Queue) error

	// baseURL is the scheme and host that queue URLs begin with.
	baseURL string
	// queuePath is the path of the queue that the request was sent to. The request is about this queue unless it names
	// another. It is empty if the request was sent to the service.
	queuePath string
	// authDisabled says that no access keys are checked. Then any text may stand for the caller's account in a queue's
	// URL: settings for mocks of SQS often have a placeholder there.
	authDisabled bool
	// singleAccount says that neither the access key nor a queue's URL or ARN can name another account.
	singleAccount bool
	// remote is the address of the client with its port.
	remote string
	// url and name are what the request says of its queue, as in protocol.Action. asked says that it has been read.
	url, name string
	decoded   bool
	// undecodedAction is the action of a request whose parameters could not be read.
	undecodedAction *protocol.Action
	// claimedKeyID is the id of the access key in the header of the request. Anybody can write it there.
	claimedKeyID string
	// changedQueue is the queue that the request would change, and owner the account of this queue.
	changedQueue, changedQueueOwner string
	// logAttributes are more attributes for the line in the log that says why the request was refused.
	logAttributes []any
	// dropResponse closes the connection instead of sending the response. The exam uses it to simulate a lost response.
	dropResponse bool
	// wantsJSON says that a parameter of the Query protocol asks for the answer in JSON.
	wantsJSON bool
	// invocationID is what all attempts of one call of an SDK have in common, "" if the client is none.
	invocationID string
	// clientName names a caller without an access key who has proven something else, such as a token.
	clientName string
	// bodyBytes is the size of the request's body.
	bodyBytes int
	// unsentEntries is how many entries of a SendMessageBatch are not stored.
	unsentEntries int
}

// requestState is the part of a request that remains after authorization. Background workers, which have no caller, use
// it too (background.go).
type requestState struct {
	// account is the number of the account that pays, and that sends the messages.
	account string
	// sender is the SenderId of the messages, "" if that is the account. role is the role of a caller with a session.
	sender, role string
	// action is the name of the authorized action, and reauthorize checks it again when the queue has a newer record. Both
	// are unset if no policy applies.
	action      string
	reauthorize func(newer *catalog.Queue) error
	// requestID is the request ID in the response, and binaryID the same ID as bytes.
	requestID string
	binaryID  queue.RequestID
	// unconfirmedRecord is the cached record against which the request is validated. It is nil once the record is known to
	// be current. recordRefreshed says that the cache has had a current record since the request began.
	unconfirmedRecord *catalog.Queue
	recordRefreshed   bool
	// refreshErr says why the current record could not be fetched. Then no entry of a batch may be rejected permanently.
	refreshErr error
	// longPoll says that the request waits for messages.
	longPoll bool
	// overdraws says that sends use backend.Overdraw.
	overdraws bool
	// partialErr is why some entries of a batch were not executed, although others were.
	partialErr error
	// executed has the results of the entries that an earlier attempt of the request has executed (batch.go).
	executed map[batchEntry]any
	// entryErr is why an entry of a batch did not pass its checks, nil if all did.
	entryErr *apierror.Error
	// trace is the place in a trace from which the request comes, which travels with a sent message.
	trace string
	// traced is what the tracer will be told, nil without one.
	traced *tracing.Request
	// began is when all of the request had come, and waited how long it has only waited since then: for messages, or
	// because of wrong signatures.
	began  time.Time
	waited time.Duration
	// timing says how long the consumer has had the messages that this request deletes.
	timing partitions.DeleteTiming
}

// newCaller reads a request's header.
func (s *Server) newCaller(r *http.Request) caller {
	c := caller{httpRequest: r, authDisabled: s.identities == nil, baseURL: s.config.PublicURL,
		requestState: requestState{account: s.config.DefaultAccount, trace: traceOf(r.Header)},
		remote:       r.RemoteAddr, claimedKeyID: signingKey(r.Header.Get("Authorization")),
		invocationID: r.Header.Get("Amz-Sdk-Invocation-Id")}
	c.operator = operatorOf(r)
	c.singleAccount = c.authDisabled && s.config.SingleAccount
	if s.config.BehindHTTPProxy {
		c.remote = "" // it is the proxy's
	}
	if isAccount(c.claimedKeyID) && !c.singleAccount {
		c.account = c.claimedKeyID
	}
	if onQueue(r.URL.Path) {
		c.queuePath = r.URL.Path
	}
	if c.baseURL == "" {
		scheme := "http"
		if connectionOf(r).clientOrigin().TLS {
			scheme = "https"
		}
		c.baseURL = scheme + "://" + r.Host
	}
	return c
}

// setAccountFromForm reads the signer from the parameters of a request, unless the header has already named one. A
// presigned URL has such parameters, and signatures before version 4 have the access key there.
func (c *caller) setAccountFromForm(s *Server, form *protocol.Form) {
	key, _, _ := strings.Cut(form.Text("X-Amz-Credential"), "/")
	if key == "" {
		key = form.Text("AWSAccessKeyId")
	}
	if c.account == s.config.DefaultAccount && isAccount(key) && !c.singleAccount {
		c.account = key
	}
}

// traceOf returns the place in a trace from which a request comes, in the form in which it travels with messages: as
// the client has written it, or as it was in traceparent. It is "" if the client names none.
func traceOf(header http.Header) string {
	if given := header["X-Amzn-Trace-Id"]; len(given) > 0 && given[0] != "" {
		return given[0]
	}
	if given := header["Traceparent"]; len(given) > 0 {
		if context := tracing.ParseW3C(given[0]); context.Valid() {
			return context.Amazon()
		}
	}
	return ""
}

// parseCredentials reads the claim of a request's sender. The result is nil if the server is not protected.
func (s *Server) parseCredentials(r *http.Request) (*auth.Claim, *auth.Key, error) {
	if s.identities == nil || operatorOf(r) != "" {
		return nil, nil, nil
	}
	claim, err := auth.Parse(r, s.host.Clock.Now())
	if err != nil || claim.KeyID == "" {
		return claim, nil, err
	}
	key, err := s.keyOf(claim)
	if isIdentityError(err) || errors.Is(err, metadata.ErrUnavailable) { // perhaps this host has stood still
		if err := s.identities.Refresh(r.Context()); err != nil {
			return claim, nil, err
		}
		key, err = s.keyOf(claim)
	}
	return claim, key, err
}

// keyOf returns the access key that a claim names.
func (s *Server) keyOf(claim *auth.Claim) (*auth.Key, error) {
	if claim.Token != "" {
		return s.identities.Session(claim.KeyID, claim.Token)
	}
	return s.identities.Key(claim.KeyID)
}

// authenticate finds out who has sent a request, if the server is protected. It returns an error if the signature is
// wrong, or if there is no room for the request.
func (s *Server) authenticate(c *caller, r *http.Request, claim *auth.Claim, key *auth.Key, body []byte) error {
	c.bodyBytes, c.began = len(body), s.host.Clock.Now()
	if claim != nil {
		if err := claim.CheckService(c.apiName()); err != nil {
			return err
		}
		principal, err := claim.Verify(key, sha256.Sum256(body))
		if err != nil {
			return err
		}
		c.principal, c.account = principal, principal.Account()
	}
	if !connectionOf(r).accept() {
		return errOverloaded
	}
	return nil
}

// setSender sets who the caller is in messages and on bills.
func (s *Server) setSender(c *caller) { c.sender, c.role = s.userID(c.principal), c.principal.Role() }

// userID returns the unique ID of a user, or that of a role with the name of the session. It is "" for all others.
func (s *Server) userID(p auth.Principal) string {
	if session := p.Session(); session != nil {
		return session.RoleID + ":" + session.Name
	}
	if p.User() == "" || s.identities == nil {
		return ""
	}
	return s.identities.UniqueID(p.Account(), p.User())
}

// changeID returns the id by which the catalog recognises a change of a queue that an SDK asks for again, through
// whichever frontend. It is zero if the client is no SDK.
func (c *caller) changeID(action, account, name string) (id catalog.RequestID) {
	if c.invocationID == "" {
		return id
	}
	parts := []string{c.account, c.principal.User(), action, account, name, c.invocationID}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	copy(id[:], sum[:])
	return id
}

// signingKey returns the access key of a SigV4 Authorization header, empty if there is none. The region that follows
// comes from the client's configuration, and is ignored: an installation has one region, whatever region clients sign
// for.
//
//	AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20250610/us-west-2/sqs/aws4_request, SignedHeaders=..., Signature=...
func signingKey(header string) string {
	_, credential, _ := strings.Cut(header, "Credential=")
	key, _, _ := strings.Cut(credential, "/")
	return key
}

// queueURL returns the URL of a queue as this caller can reach it.
func (c *caller) queueURL(account, name string) string {
	return strings.TrimSuffix(c.baseURL, "/") + "/" + account + "/" + name
}

// queueURLs returns the URLs of several queues of an account.
func (c *caller) queueURLs(account string, names []string) []string {
	var urls []string
	for _, name := range names {
		urls = append(urls, c.queueURL(account, name))
	}
	return urls
}

// queueARN returns a queue's Amazon resource name. ARNs from clients, and those that are stored, may have another
// region. To compare them, use queue.ParseARN, which ignores the region.
func (s *Server) queueARN(account, name string) string {
	return "arn:aws:sqs:" + s.config.Region + ":" + account + ":" + name
}

// nameInARN returns the last part of an ARN. A text without a colon is a name already.
func nameInARN(arn string) string { return arn[strings.LastIndex(arn, ":")+1:] }

// elasticMQFolder stands in the place of the account in URLs of ElasticMQ, which many configurations have written down.
const elasticMQFolder = "queue"

// parseQueueURL returns the account and name of the queue that a QueueUrl names. Only the last two segments of its path
// count, so host and port do not matter. A name without a path is one of the caller's queues.
func (c *caller) parseQueueURL(queueURL string) (account, name string, err error) {
	queueURL = cmp.Or(queueURL, c.queuePath)
	if queueURL == "" && c.httpRequest != nil && strings.Contains(strings.Trim(c.httpRequest.URL.Path, "/"), "/") {
		if !c.authDisabled {
			return "", "", errNoAccountInPath
		}
		queueURL = c.httpRequest.URL.Path
	}
	if queueURL == "" {
		return "", "", missingParameter("QueueUrl")
	}
	path := queueURL
	if _, rest, found := strings.Cut(path, "://"); found {
		_, path, _ = strings.Cut(rest, "/")
	}
	path, _, _ = strings.Cut(path, "?")
	path = strings.Trim(path, "/")
	account = c.account
	name = path
	if before, last, found := cutLast(path, "/"); found {
		name = last
		_, account, found = cutLast(before, "/")
		if !found {
			account = before
		}
		if account == elasticMQFolder || c.singleAccount || c.authDisabled && !isAccount(account) {
			account = c.account
		}
	}
	if !validQueueName(name) || !isAccount(account) {
		return "", "", errQueueDoesNotExist
	}
	return account, name, nil
}

// onQueue reports whether a path ends with an account and a name, like that of a queue. A proxy may have added
// something before it, and also before the path of the service.
func onQueue(path string) bool {
	before, _, found := cutLast(strings.Trim(path, "/"), "/")
	if !found {
		return false
	}
	if _, last, deeper := cutLast(before, "/"); deeper {
		before = last
	}
	return isAccount(before) || before == elasticMQFolder
}

// cutLast is like strings.Cut, but cuts around the last separator.
func cutLast(text, separator string) (before, after string, found bool) {
	if i := strings.LastIndex(text, separator); i >= 0 {
		return text[:i], text[i+len(separator):], true
	}
	return text, "", false
}

// queueNameBytesMax is SQS's limit for a queue's name, suffix included.
const queueNameBytesMax = 80

// fifoSuffix ends the name of every FIFO queue.
const fifoSuffix = ".fifo"

// validQueueName reports whether a queue may have this name. It has letters, digits, hyphens and underscores, and on
// a FIFO queue the suffix.
func validQueueName(name string) bool {
	stem := strings.TrimSuffix(name, fifoSuffix)
	if stem == "" || len(name) > queueNameBytesMax {
		return false
	}
	return onlyBytes(stem, isWordByte)
}

// isWordByte reports whether queue names and batch entry ids may contain c.
func isWordByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_'
}

func onlyBytes(text string, allowed func(byte) bool) bool {
	for i := range len(text) {
		if !allowed(text[i]) {
			return false
		}
	}
	return true
}

// isAccount reports whether text is an account number: 12 digits.
func isAccount(text string) bool {
	if len(text) != 12 {
		return false
	}
	for i := range len(text) {
		if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return true
}
