package policy

import (
	"cmp"
	"strings"
)

// Principal is the sender of a request. The zero value is an anonymous caller.
type Principal struct {
	// Account is the caller's account number. It is "" for an anonymous caller.
	Account string
	// User is the name of a user of the account, or role/ and that of a role. It is "" for the account's root.
	User string
	// UniqueID distinguishes the user or role from an earlier one with the same name.
	UniqueID string
	// Session is the name of a role's session.
	Session string
	// Provider is the ARN of the issuer whose token the caller has, for CanAssumeRole. Then there is no account.
	Provider string
	// Tags are the tags of the user.
	Tags map[string]string
	// Service is the name of a service of AWS for which chasqui itself sends the request, such as sns.amazonaws.com. Then
	// there is no account.
	Service string
}

// ARN returns the principal's Amazon resource name, or "" for an anonymous caller.
func (p *Principal) ARN() string {
	switch {
	case p.Account == "":
		return ""
	case p.User == "":
		return "arn:aws:iam::" + p.Account + ":root"
	case p.isRole():
		return "arn:aws:iam::" + p.Account + ":" + p.User
	default:
		return "arn:aws:iam::" + p.Account + ":user/" + p.User
	}
}

// rolePrefix begins the User of a role.
const rolePrefix = "role/"

func (p *Principal) isRole() bool { return strings.HasPrefix(p.User, rolePrefix) }

func (p *Principal) anonymous() bool { return p.Account == "" }
func (p *Principal) root() bool      { return p.Account != "" && p.User == "" }

// Request is an action that a principal wants to execute.
type Request struct {
	Principal Principal
	// Action is the name of an action. A batch counts as the action on single messages.
	Action string
	// Session is the policy of the caller's session, nil if that has none. It allows nothing by itself, and limits what
	// all other policies allow.
	Session *Policy
	// Service is the service of the action: SNS, STS, or "" for SQS.
	Service string
	// Account and Queue name the queue or the topic. For STS they name a role, with role/ before its name. Queue is "" for
	// actions on the account, such as ListQueues.
	Account, Queue string
	// Organisation is the organisation of the queue's account, "" if it is in none.
	Organisation string
	// QueueTags are the tags of the queue, topic or role.
	QueueTags map[string]string
	// Context returns the values of a condition key, whose name is in lower case. It need not know keys that follow
	// from the other fields, such as aws:PrincipalArn. For conditions, a key without a value is missing. It may be nil.
	Context func(key string) []string
}

// Decision is the answer to a request.
type Decision struct {
	Allowed bool
	// Reason says why the request is denied, in the words of AWS. They follow after "is not authorized to perform:
	// ... ".
	Reason string
}

// ownerOnly are the actions that no policy can give to another account (SQS developer guide, "Limitations of Amazon
// SQS custom policies").
var ownerOnly = map[string]bool{
	"AddPermission": true, "CancelMessageMoveTask": true, "CreateQueue": true, "DeleteQueue": true,
	"ListMessageMoveTasks": true, "ListQueues": true, "ListQueueTags": true, "RemovePermission": true,
	"SetQueueAttributes": true, "StartMessageMoveTask": true, "TagQueue": true, "UntagQueue": true,
}

// OwnerOnly reports whether no policy can give an action to another account.
func OwnerOnly(action string) bool { return ownerOnly[action] }

// SNS is the service of actions on topics, and sqs that of actions on queues.
const (
	SNS = "sns"
	sqs = "sqs"
)

// ofTopics are the actions on topics that a policy can give to another account.
var ofTopics = map[string]bool{
	"AddPermission": true, "DeleteTopic": true, "GetTopicAttributes": true, "ListSubscriptionsByTopic": true,
	"Publish": true, "RemovePermission": true, "SetTopicAttributes": true, "Subscribe": true,
}

// ownerOnly reports whether no policy can give the action to another account.
func (r *Request) ownerOnly() bool {
	if r.Service == SNS {
		return !ofTopics[r.Action]
	}
	return ownerOnly[r.Action]
}

// repairing are the actions that replace a bad policy.
var repairing = map[string]bool{
	"GetQueueUrl": true, "GetQueueAttributes": true, "SetQueueAttributes": true,
	"GetTopicAttributes": true, "SetTopicAttributes": true,
}

// service returns the name of the service in ARNs and in actions.
func (r *Request) service() string { return cmp.Or(r.Service, sqs) }

// Decide decides about a request. queue is the queue's policy, or nil, and own are the policies of the user that
// sends the request.
//
//  1. If any Deny matches, in any of the policies, the request is denied. There is one exception: an account's root can
//     always find its own queues and topics, and read and set their attributes. Otherwise a bad policy could lock
//     everybody out.
//  2. A caller from another account needs an Allow in the queue's policy and one in its own policies. Some actions are
//     never allowed to other accounts.
//  3. The account's root may do everything else with the account's queues. A user of the account needs an Allow in the
//     queue's policy or in its own policies. An Allow of the queue that names only the account is not enough.
//  4. An anonymous caller needs an Allow for everybody in the queue's policy.
//  5. A session with a policy also needs an Allow in that.
func Decide(queue *Policy, own []*Policy, r *Request) Decision {
	byQueue := queue.evaluate(r, true)
	byOwn := verdict{}
	for _, p := range own {
		byOwn = byOwn.and(p.evaluate(r, false))
	}
	foreign := r.Principal.Account != r.Account
	repairs := r.Principal.root() && !foreign && repairing[r.Action]
	session := verdict{allowsCaller: true}
	if r.Session != nil {
		session = r.Session.evaluate(r, false)
	}
	switch {
	case repairs:
		return Decision{Allowed: true}
	case session.denied:
		return Decision{Reason: "with an explicit deny in a session policy"}
	case byQueue.denied:
		return Decision{Reason: "with an explicit deny in a resource-based policy"}
	case byOwn.denied:
		return Decision{Reason: "with an explicit deny in an identity-based policy"}
	}
	notAllowedBy := func(kind string) Decision {
		action := r.service() + ":" + strings.ToLower(r.Action)
		return Decision{Reason: "because no " + kind + " policy allows the " + action + " action"}
	}
	switch {
	case !session.allowsCaller:
		return notAllowedBy("session")
	case foreign && r.ownerOnly():
		return notAllowedBy("resource-based")
	case r.Principal.anonymous():
		if byQueue.allowsCaller {
			return Decision{Allowed: true}
		}
		return notAllowedBy("resource-based")
	case foreign && !byQueue.allowsCaller && !byQueue.allowsAccount:
		return notAllowedBy("resource-based")
	case r.Principal.root(), byOwn.allowsCaller, !foreign && byQueue.allowsCaller:
		return Decision{Allowed: true}
	default:
		return notAllowedBy("identity-based")
	}
}

// verdict is what a policy says about a request.
type verdict struct {
	denied bool
	// allowsCaller says that an Allow names the caller or everybody. allowsAccount says that an Allow names the
	// caller's account.
	allowsCaller, allowsAccount bool
}

func (v verdict) and(other verdict) verdict {
	return verdict{v.denied || other.denied, v.allowsCaller || other.allowsCaller, v.allowsAccount || other.allowsAccount}
}

// evaluate evaluates all statements. In the policy of a queue each statement names principals. The policy of a user
// always applies to this user.
func (p *Policy) evaluate(r *Request, ofQueue bool) verdict {
	var v verdict
	if p == nil {
		return v
	}
	c := newContext(r, p.variables)
	for i := range p.statements {
		s := &p.statements[i]
		who := namesCaller
		if ofQueue {
			who = s.names(&r.Principal)
		}
		if who == namesNobody || !s.matches(r, c) {
			continue
		}
		switch {
		case !s.allow:
			v.denied = true
		case who == namesCaller:
			v.allowsCaller = true
		default:
			v.allowsAccount = true
		}
	}
	return v
}
