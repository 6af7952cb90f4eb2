package policy

import (
	"fmt"
	"slices"
	"strings"
)

// A policy that was written for AWS has the numbers of its accounts there. A restriction with such a number never
// applies here, although its author relies on it.

// accountKeys are the condition keys whose values are numbers of accounts.
var accountKeys = []string{"aws:principalaccount", "aws:resourceaccount", "aws:sourceaccount", "aws:sourceowner"}

// CheckAccounts returns an error if a restriction names an account that does not exist, unless the same list also has
// that value for one that exists. It returns the first error of exists too.
func (p *Policy) CheckAccounts(exists func(account string) (bool, error)) error {
	for i := range p.statements {
		for _, values := range p.statements[i].restrictingValues() {
			if err := checkAccounts(values, exists); err != nil {
				return err
			}
		}
	}
	return nil
}

// UnknownAccountError says that a restriction has a Value that names an Account which does not exist.
type UnknownAccountError struct{ Value, Account string }

func (e *UnknownAccountError) Error() string {
	return fmt.Sprintf("the restriction for %s would never apply, because the cluster has no account %s",
		e.Value, e.Account)
}

// restrictingValues returns the lists of ARNs or accounts that must match for the statement to take permissions away.
func (s *statement) restrictingValues() (lists [][]string) {
	if s.unknown || s.isElsewhere() {
		return nil
	}
	if s.restricts(s.exceptQueues) {
		lists = append(lists, s.resources)
	}
	for _, c := range s.conditions {
		namesAccounts := slices.Contains(accountKeys, c.key) || slices.Contains(arnKeys, c.key) || c.key == KeyEndpoint
		if namesAccounts && c.operator != nil && s.restricts(c.operator.negated) {
			lists = append(lists, c.values)
		}
	}
	return lists
}

func checkAccounts(values []string, exists func(account string) (bool, error)) error {
	var unknown []string
	covered := map[string]bool{}
	for _, value := range values {
		account, rest := cutAccount(value)
		isKnown := account == ""
		if !isKnown {
			var err error
			isKnown, err = exists(account)
			if err != nil {
				return err
			}
		}
		if isKnown {
			covered[rest] = true
		} else {
			unknown = append(unknown, value)
		}
	}
	for _, value := range unknown {
		if account, rest := cutAccount(value); !covered[rest] {
			return &UnknownAccountError{Value: value, Account: account}
		}
	}
	return nil
}

// cutAccount returns the account that a number or an ARN names, and what identifies the value apart from its account
// and region. account is "" for a wildcard, a variable, and the ARN of a service that chasqui lacks.
func cutAccount(value string) (account, rest string) {
	if isAccount(value) {
		return value, ""
	}
	parts := splitARN(value)
	if len(parts) < arnParts {
		return "", value
	}
	service := parts[2]
	rest = service + ":" + parts[5]
	isLocal := slices.Contains([]string{sqs, SNS, STS, "iam"}, service) || strings.ContainsAny(service, "*?")
	if !isLocal || !isAccount(parts[4]) {
		return "", rest
	}
	return parts[4], rest
}
