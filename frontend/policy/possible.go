package policy

import (
	"slices"
	"strings"
)

// MayAllow reports whether the policy allows an action, such as sqs:CreateQueue, for some resource and under some
// condition. If it does not, a user interface need not offer the action. Only Decide says whether a request is allowed.
func (p *Policy) MayAllow(action string) bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.allow && !s.unknown && s.covers(strings.ToLower(action))
	})
}
