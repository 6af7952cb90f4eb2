// Package policy decides whether a caller may execute an action on a queue. It uses the policies of the queue and of
// the caller. They are written in the policy language of AWS IAM. docs/sqs-behaviour.md#policies has the rules.
//
// Evidence: most rules are from AWS's documentation. A project named understudy has recorded responses of AWS's policy
// simulator and of SQS. They confirm how Allow and Deny combine, how a condition treats an absent key or an empty
// value, and that a policy with a missing user is rejected. Three cases have no recorded source: paths in principals,
// an Allow without a Principal, and statements about other services.
//
// [Parse] reads a policy, and [Decide] decides about one [Request]. Both are pure functions. Parse rejects unknown
// elements, because an ignored element might be the one that limits an Allow. A stored policy may have an unknown
// element, for example if a later version of chasqui stored it. Such an Allow matches no caller, and such a Deny
// matches every caller.
//
// Behaviour observed on AWS: StringEqualsIgnoreCase folds all letters, not only ASCII. A date can also be a number of
// seconds since 1970. Variables need the version 2012-10-17, and can have a default value: ${aws:PrincipalTag/team,
// 'none'}. ${*} is an asterisk.
//
// Reading order: decide.go (the order of the rules), statement.go (one statement against one request), condition.go,
// pattern.go (wildcards and variables), parse.go, refusal.go (what a new policy must not have), with accounts.go,
// actions.go, arn.go and keys.go.
package policy
