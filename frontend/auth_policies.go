package frontend

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// This file evaluates IAM policies for a request: it collects the policies of the user and the queue and the values of
// condition keys, and passes them to package policy. A queue's policy is part of its record (its entry in the catalog).
// Topics have records too.

// authorizeRequest returns an error if the caller may not execute the request's action on a queue.
func (a *accessControl) authorizeRequest(c *caller, record *catalog.Queue) error {
	if c.recheckSecret != nil { // the caller has proven a secret of the queue, such as a webhook's
		if err := c.recheckSecret(record); err != nil {
			return err
		}
	}
	return a.authorize(c, c.actionToAuthorize, record)
}

// authorizeByName authorizes an action on a queue of the caller's own account that may not exist yet. Only the caller's
// policies count. name is "" for an action on the account, such as ListQueues.
func (a *accessControl) authorizeByName(c *caller, action, name string) error {
	return a.authorize(c, action, &catalog.Queue{Account: c.account, Name: name})
}

// reauthorize authorizes a running request again after the queue's record has changed.
func (a *accessControl) reauthorize(c *caller, record *catalog.Queue) error {
	if c.principal.KeyID() != "" {
		if err := a.identities.CheckKeyValid(c.principal); err != nil {
			return err // the key was disabled after the request began
		}
	}
	return a.authorizeRequest(c, record)
}

// isIdentityError reports whether err may be caused by a stale cache of access keys, users or their policies.
func isIdentityError(err error) bool {
	authErr, ok := errors.AsType[*auth.Error](err)
	if ok && authErr.Kind == auth.UnknownKey {
		return true
	}
	apiErr, ok := errors.AsType[*apierror.Error](err)
	return ok && apiErr.Kind == apierror.AccessDenied
}

// authorize returns an error if the policies deny the caller an action on a queue. Before it denies, it refreshes the
// cached users and policies and evaluates them again.
func (a *accessControl) authorize(c *caller, action string, record *catalog.Queue) error {
	if a.identities == nil {
		return nil
	}
	err := a.evaluatePolicies(c, action, record)
	isAnonymous := c.principal.Account() == "" // then no cached identity is involved, and a refresh cannot help
	if isAnonymous || !isIdentityError(err) {
		return err
	}
	if err := a.identities.Refresh(c.httpRequest.Context()); err != nil {
		return err
	}
	return a.evaluatePolicies(c, action, record)
}

// evaluatePolicies evaluates the cached policies of the user and the queue, without a refresh.
func (a *accessControl) evaluatePolicies(c *caller, action string, record *catalog.Queue) error {
	// While the metadata service is down, the cache of identities gets stale. CheckFresh tolerates that for longer if the
	// action is on messages, such as a send, than if it is administrative.
	apiAction, ok := c.actionNamed(action)
	onMessages := ok && apiAction.Priority != protocol.PriorityAdministration
	if err := a.identities.CheckFresh(onMessages); err != nil {
		return err
	}

	request := &policy.Request{
		Principal: principalOf(c),
		Action:    strings.TrimSuffix(action, "Batch"), // a batch needs the permission of the single action
		Account:   record.Account,
		Queue:     record.Name,
		QueueTags: record.Tags,
		Context:   func(key string) []string { return a.conditionValues(c, key) },

		Organisation: a.identities.Organisation(record.Account),
	}
	if session := c.principal.Session(); session != nil {
		request.Session = session.Policy
	}
	var userPolicies []*policy.Policy
	if request.Principal.User != "" {
		var err error
		userPolicies, err = a.userPolicies(&request.Principal)
		if err != nil {
			return err
		}
	}
	queuePolicy := a.policies.get(record)
	a.reportDefectOf(record, queuePolicy)
	if c.api != nil { // the request is for a service's API, such as SNS
		request.Service = c.api.Name
		request.Queue = c.api.ResourceName(record)
	}

	decision := policy.Decide(queuePolicy, userPolicies, request)
	if decision.Allowed {
		return nil
	}
	if c.api != nil {
		deniedAction := strings.ToUpper(c.api.Name) + ":" + request.Action
		return accessDenied(c.principal, deniedAction, c.api.ResourceARN(record), decision.Reason)
	}
	deniedAction := "sqs:" + strings.ToLower(request.Action)
	return accessDenied(c.principal, deniedAction, a.config.queueARN(record.Account, record.Name), decision.Reason)
}

// principalOf returns the caller as a policy principal.
func principalOf(c *caller) policy.Principal {
	p := policy.Principal{Account: c.principal.Account(), User: c.principal.User()}
	if session := c.principal.Session(); session != nil {
		p.Session = session.Name
	}
	return p
}

// userPolicies returns the policies of a user or a role. It also fills in the user's tags and unique ID.
func (a *accessControl) userPolicies(user *policy.Principal) (policies []*policy.Policy, err error) {
	var ok bool
	policies, user.Tags, ok = a.identities.User(user.Account, user.User)
	if !ok {
		return nil, &auth.Error{Kind: auth.UnknownKey} // the user was deleted or disabled after the request began
	}
	user.UniqueID = a.identities.UniqueID(user.Account, user.User)
	a.reportDefects(user.ARN(), policies...)
	return policies, nil
}

// reportDefectOf warns operators if p, the policy of a queue or a topic, does not apply as it is written. p may be nil.
func (a *accessControl) reportDefectOf(record *catalog.Queue, p *policy.Policy) {
	if p.Defect() == nil {
		return
	}
	owner := a.config.queueARN(record.Account, record.Name)
	if topic, _ := catalog.ParseTopicRecord(record.Name); topic != "" {
		owner = "arn:aws:sns:" + a.config.Region + ":" + record.Account + ":" + topic
	}
	a.reportDefects(owner, p)
}

// reportDefects warns operators, in "chasqui status", of stored policies that do not apply as they are written, for
// example because of an unknown condition key. owner is the ARN of the user, queue or topic that has the policies.
func (a *accessControl) reportDefects(owner string, policies ...*policy.Policy) {
	for _, p := range policies {
		if p.Defect() == nil {
			continue
		}
		code := health.PolicyOutdated
		if p.HasUnknownKeys() {
			code = health.PolicyKeyUnknown
		}
		a.host.Problems.Note(code, owner, "A rule in its policy does not work as written: "+p.Defect().Error())
	}
}

// conditionValues returns the request's values for a policy condition key, which is in lower case. Few policies have
// conditions, so the values are computed on demand.
func (a *accessControl) conditionValues(c *caller, key string) []string {
	value := ""
	switch key {
	case "aws:currenttime", "aws:epochtime", "aws:requestedregion":
		return a.globalConditionValues(key)
	case "aws:multifactorauthpresent":
		// As at AWS, this key exists only for a session that a user has opened. It is absent for an access key, and for a
		// session from a web identity token. chasqui has no multi-factor authentication, so the value is never true.
		if session := c.principal.Session(); session != nil && session.User != "" {
			value = "false"
		}
	case "aws:securetransport":
		value = strconv.FormatBool(connectionOf(c.httpRequest).clientOrigin().TLS)
	case "aws:tokenissuetime":
		if session := c.principal.Session(); session != nil {
			value = session.Issued.UTC().Format(time.RFC3339)
		}
	case "aws:referer":
		value = c.httpRequest.Referer()
	case "aws:useragent":
		value = c.httpRequest.UserAgent()
	case "aws:sourceip":
		if !a.config.BehindHTTPProxy { // otherwise the address is that of the proxy
			value = addressOf(c.httpRequest.RemoteAddr)
		}
	case "aws:principalorgid":
		value = a.identities.Organisation(c.account)
	default:
		return c.conditions[key] // values from the request's parameters, such as tags
	}
	if value == "" {
		return nil
	}
	return []string{value}
}

// globalConditionValues returns the values of a condition key that does not depend on the caller.
func (a *accessControl) globalConditionValues(key string) []string {
	switch key {
	case "aws:currenttime":
		return []string{a.host.Clock.Now().UTC().Format(time.RFC3339)}
	case "aws:epochtime":
		return []string{strconv.FormatInt(a.host.Clock.Now().Unix(), 10)}
	case "aws:requestedregion":
		return []string{a.config.Region}
	}
	return nil
}

// setTagConditions makes the tags that a request sets available to policy conditions.
func (c *caller) setTagConditions(tags []protocol.Pair) {
	c.conditions = map[string][]string{}
	for _, tag := range tags {
		name := "aws:requesttag/" + strings.ToLower(tag.Name)
		c.conditions[name] = append(c.conditions[name], tag.Value)
		c.conditions["aws:tagkeys"] = append(c.conditions["aws:tagkeys"], tag.Name)
	}
}

// policyCacheMax bounds the parsed policies that a frontend keeps.
const policyCacheMax = 10_000

// policyCache keeps the parsed policies of queues, so that they need not be parsed for each request. It is safe for
// concurrent use.
type policyCache struct {
	mu        sync.Mutex // guards byQueueID
	byQueueID map[uint64]cachedPolicy
}

// cachedPolicy is the lazily parsed policy of a queue. Parsing blocks only requests for the same queue.
type cachedPolicy struct {
	text string
	load func() *policy.Policy
}

// get returns the policy of a queue, or nil if it has none.
func (p *policyCache) get(record *catalog.Queue) *policy.Policy {
	text := record.Attributes.Policy
	if text == "" {
		return nil
	}
	return p.loader(record, text)()
}

// loader returns the function that parses a queue's policy once. It replaces a cache entry whose text is outdated, and
// empties the cache when it is full.
func (p *policyCache) loader(record *catalog.Queue, text string) func() *policy.Policy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if cached, ok := p.byQueueID[record.ID]; ok && cached.text == text {
		return cached.load
	}
	if len(p.byQueueID) >= policyCacheMax || p.byQueueID == nil {
		p.byQueueID = make(map[uint64]cachedPolicy)
	}
	account := record.Account // copied, so that the cache does not keep the whole record in memory
	name := record.Name
	load := sync.OnceValue(func() *policy.Policy { return loadPolicy(account, name, text) })
	p.byQueueID[record.ID] = cachedPolicy{text: text, load: load}
	return load
}
