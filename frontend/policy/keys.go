package policy

import (
	"slices"
	"strings"
)

// A Deny with a key that no request has never applies. So each key that AWS gives to the actions here is filled, or a
// new policy with the key is refused. AWS's Service Authorization Reference lists the keys of each action, and the IAM
// User Guide the global keys.

// filledKeys are the global condition keys that requests have here, in lower case. isTag knows those with the name of a
// tag.
var filledKeys = []string{
	"aws:currenttime", "aws:epochtime", "aws:multifactorauthpresent", "aws:principalaccount", "aws:principalarn",
	"aws:principalisawsservice", "aws:principalorgid", "aws:principalservicename", "aws:principalservicenameslist",
	"aws:principaltype", "aws:referer", "aws:requestedregion", "aws:resourceaccount", "aws:resourceorgid",
	"aws:securetransport", "aws:sourceaccount", "aws:sourcearn", "aws:sourceip", "aws:sourceorgid", "aws:sourceowner",
	"aws:tagkeys", "aws:tokenissuetime", "aws:useragent", "aws:userid", "aws:username", "aws:viaawsservice",
}

// elsewhereKeys are those that AWS gives only to requests from its own services and networks, or to kinds of sessions
// that do not exist here. So they are missing here for the same reason as there, and a rule does the same.
var elsewhereKeys = []string{
	"aws:assumedroot", "aws:calledvia", "aws:calledviafirst", "aws:calledvialast", "aws:chatbotsourcearn",
	"aws:ec2instancesourceprivateipv4", "aws:ec2instancesourcevpc", "aws:multifactorauthage", "aws:sourceidentity",
	"aws:sourcevpc", "aws:sourcevpcarn", "aws:sourcevpce", "aws:vpceaccount", "aws:vpceorgid", "aws:vpceorgpaths",
	"aws:vpcsourceip",
}

// The condition keys that only some actions have, in lower case.
const (
	// KeySchedule has the name of the schedule that a SendMessage creates or replaces. AWS has no such key.
	KeySchedule = "sqs:chasquischedule"
	// KeyEndpoint and KeyProtocol have the parameters of a Subscribe. A queue has two values: its ARN in the local
	// region, and its ARN as the caller gave it.
	KeyEndpoint = "sns:endpoint"
	KeyProtocol = "sns:protocol"
	// KeySessionName has the name of the session that a caller asks for.
	KeySessionName = "sts:rolesessionname"
	// KeyExternalID has the ExternalId of an AssumeRole.
	KeyExternalID = "sts:externalid"
	// KeyProvider has the ARN of the issuer whose token a caller shows. Only trust policies see it: a session does not
	// remember its issuer.
	KeyProvider = "aws:federatedprovider"
	// KeyRoleAuthorized says whether a claim of the caller's token lists the role. Only trust policies see it.
	KeyRoleAuthorized = "sts:roleauthorizedbyidp"
)

// SubscribeConditions returns the values of the condition keys of a Subscribe.
func SubscribeConditions(protocol string, endpoints ...string) map[string][]string {
	return map[string][]string{KeyProtocol: {protocol}, KeyEndpoint: endpoints}
}

// commonServices are other services of AWS whose keys often stand in statements about all actions. Any other word
// before the colon of such a key may be a misspelt "aws".
var commonServices = []string{
	"cloudformation", "dynamodb", "ec2", "ecs", "eks", "events", "iam", "kms", "lambda", "logs", "rds", "s3",
	"secretsmanager", "ssm",
}

// HasUnknownKeys reports whether the policy has condition keys that no request ever has: misspelt ones, and those that
// AWS fills and chasqui does not.
func (p *Policy) HasUnknownKeys() bool { return p.hasUnknownKeys }

// unknownKeysOf returns the keys of a statement that no request ever has.
func (p *Policy) unknownKeysOf(s *statement) (keys []string) {
	if p.kind == OfRole && !s.isAbout(STS) { // such as sts:TagSession
		return nil
	}
	for _, c := range s.conditions {
		known := s.knows(c.key, p.kind) || p.kind == OfRole && p.isClaim(s, c.key)
		if !known && !slices.Contains(keys, c.key) {
			keys = append(keys, c.key)
		}
	}
	return keys
}

// knows reports whether a condition key means in the statement what it means at AWS.
func (s *statement) knows(key string, kind Kind) bool {
	service, _, _ := strings.Cut(key, ":")
	decides := func(of Kind, service string) bool { return (kind == of || kind == OfUser) && s.isAbout(service) }
	switch {
	case strings.HasSuffix(key, "/"): // a tag without a name
		return false
	case key == KeyProvider:
		return kind == OfRole
	case key == KeyRoleAuthorized:
		return kind == OfRole && s.covers("sts:assumerolewithwebidentity")
	case service == "aws":
		return isTag(key) || slices.Contains(filledKeys, key) || slices.Contains(elsewhereKeys, key)
	case service == sqs:
		return key == KeySchedule && decides(OfQueue, sqs) && s.covers("sqs:sendmessage")
	case service == SNS: // a Deny of sns:Receive alone would not stop deliveries
		return (key == KeyEndpoint || key == KeyProtocol) && decides(OfTopic, SNS) && (s.allow || s.covers("sns:subscribe"))
	case service == STS:
		return (key == KeySessionName || key == KeyExternalID && s.covers("sts:assumerole")) && decides(OfRole, STS)
	case strings.HasPrefix(key, roleTag) && decides(OfRole, STS):
		return true
	}
	// The statement is about another service too. At AWS, the actions here lack the keys of that service as well.
	named := slices.ContainsFunc(s.actions, func(action string) bool { return strings.HasPrefix(action, service+":") })
	return kind == OfUser && s.isAbout(service) && (named || slices.Contains(commonServices, service))
}

// isElsewhere reports whether the statement is only about actions that do not exist here.
func (s *statement) isElsewhere() bool { return !s.isAbout(sqs) && !s.isAbout(SNS) && !s.isAbout(STS) }

// isAbout reports whether the statement may match an action of a service. Of STS only those count that begin sessions.
func (s *statement) isAbout(service string) bool {
	if service == STS {
		return s.covers("sts:assumerole") || s.covers("sts:assumerolewithwebidentity")
	}
	prefix := service + ":"
	if s.exceptActions {
		return !matchesOne(s.actions, func(action string) bool {
			return strings.HasSuffix(action, "*") && literal(action).match(prefix)
		})
	}
	return matchesOne(s.actions, func(action string) bool {
		fixed, _, wild := cutAny(action, "*?")
		return strings.HasPrefix(fixed, prefix) || wild && strings.HasPrefix(prefix, fixed)
	})
}
