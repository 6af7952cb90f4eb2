package frontend

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file validates the access policy that a client sets on a queue or a topic, and converts between its stored form
// and the form that clients see. Both kinds of resources have a record in the catalog, which holds the policy.
//
// A user may be deleted, and a new user may get the same name. The new user must not inherit the old one's permissions.
// So the stored policy has each user's unique ID after the ARN: "arn:aws:iam::123456789012:user/ann#ID".

// parsePolicy checks the syntax and the size of a policy, and sets a.Policy to its compact form. Server.preparePolicy
// checks its meaning.
func parsePolicy(a *catalog.Attributes, text string) (err error) {
	if text == "" {
		a.Policy = ""
		return nil
	}
	a.Policy, err = policy.Compact(text, policy.OfQueue)
	if overLimit, ok := errors.AsType[policy.LimitError](err); ok {
		return apierror.New(apierror.OverLimit, overLimit.Error())
	}
	if errors.Is(err, policy.ErrTooLong) {
		return invalidPolicy(err)
	}
	if err != nil {
		return apierror.InvalidAttribute("Policy", "")
	}
	return nil
}

// invalidPolicy returns the API error for a rejected policy, with the cause as a sentence.
func invalidPolicy(cause error) error {
	text := cause.Error()
	return apierror.InvalidAttribute("Policy", strings.ToUpper(text[:1])+text[1:]+".")
}

// preparePolicy validates a new policy for the queue or topic with the given account and record name, and returns its
// stored form. It rejects a policy that would not apply as it is written, or that names a user or an account that does
// not exist. There are two exceptions:
//
//   - Without authentication every policy is accepted, because applications that were written for AWS set them.
//   - Statements that are already stored are accepted again, because applications set their policy at every start.
func (s *Server) preparePolicy(ctx context.Context, account, name, text string) (string, error) {
	if text == "" {
		return text, nil
	}
	parsed := loadPolicy(account, name, text)
	if s.access.identities == nil { // authentication is off
		if err := parsed.Refusal(); err != nil { // Refusal says why a new policy is not acceptable
			s.host.Log.Warn("this queue policy would be rejected with --auth on", "queue", name, "error", err)
		}
		return text, nil
	}

	uniqueIDs, err := s.lookUpPrincipals(ctx, account, parsed)
	if err != nil {
		return "", err
	}

	// First treat all statements as new. A rejection is not final yet, because the invalid statements may be stored
	// already.
	rejection := s.checkNewStatements(ctx, account, parsed, uniqueIDs)
	// An acceptable policy may have a part without effect. The API cannot return a warning, so log it.
	if warning := parsed.Warning(); rejection == nil && warning != nil {
		s.host.Log.Warn("part of a policy has no effect", "account", account, "queue", name, "error", warning)
		s.access.reportDefectOf(&catalog.Queue{Account: account, Name: name}, parsed)
	}
	// In the common case, the policy is valid, and no principal has an ARN with a path, such as role/service-role/w. The
	// result then does not depend on the stored policy.
	if rejection == nil && !parsed.HasPaths() {
		return withUniqueIDs(&catalog.Queue{Account: account, Name: name}, text, uniqueIDs)
	}

	// Otherwise the stored policy is needed, for one of two reasons. If there was a rejection, it shows which statements
	// are new, and only those must be valid. If a principal has a path, withUniqueIDs must see how that principal was
	// stored before.
	record, err := s.catalog.GetQueue(ctx, account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		record = &catalog.Queue{Account: account, Name: name}
	} else if err != nil {
		return "", err
	}
	stored := record.Attributes.Policy
	newStatements := parsed.Without(catalog.PolicyWithUserNames(stored))
	if err := s.checkNewStatements(ctx, account, newStatements, uniqueIDs); err != nil {
		return "", err
	}
	if rejection != nil {
		s.host.Log.Warn("a stored policy is declared again, and would be rejected as a new policy", "account", account,
			"queue", name, "error", rejection)
	}
	s.access.reportDefectOf(record, s.access.policies.get(record))
	addDeletedUsers(uniqueIDs, loadPolicy(account, name, stored))
	return withUniqueIDs(record, text, uniqueIDs)
}

// lookUpPrincipals returns the unique IDs of the principals that a policy names. Those that do not exist get no entry.
//
// owner is the account of the policy's queue or topic. It counts as existing even without a record: a new server
// creates its declared queues before an operator creates the account with its first access key.
func (s *Server) lookUpPrincipals(ctx context.Context, owner string,
	parsed *policy.Policy) (map[catalog.IdentityID]string, error) {
	uniqueIDs := map[catalog.IdentityID]string{{Account: owner}: ""}
	for _, p := range parsed.Principals() {
		found, err := s.findIdentity(ctx, p.Account, p.User)
		if err != nil {
			return nil, err
		}
		if found != nil {
			uniqueIDs[found.IdentityID] = found.UniqueID
		}
	}
	return uniqueIDs, nil
}

// addDeletedUsers adds the IDs from the stored policy that uniqueIDs lacks. A deleted user thereby keeps its ID, so
// that a later user of the same name does not inherit its permissions.
func addDeletedUsers(uniqueIDs map[catalog.IdentityID]string, stored *policy.Policy) {
	for _, p := range stored.Principals() {
		id := catalog.IdentityID{Account: p.Account, User: p.User}
		if uniqueIDs[id] == "" {
			uniqueIDs[id] = p.UniqueID
		}
	}
}

// checkNewStatements returns an error if the statements in added may not be stored. uniqueIDs has an entry for each
// principal that exists.
func (s *Server) checkNewStatements(ctx context.Context, owner string, added *policy.Policy,
	uniqueIDs map[catalog.IdentityID]string) error {
	if err := added.Refusal(); err != nil {
		return invalidPolicy(err)
	}
	for _, p := range added.Principals() {
		_, exists := uniqueIDs[catalog.IdentityID{Account: p.Account, User: p.User}]
		if !exists || p.UniqueID != "" { // a client may not write the "#ID" itself
			return apierror.InvalidAttribute("Policy", "There is no "+p.ARN()+".")
		}
	}
	err := added.CheckAccounts(func(account string) (bool, error) {
		found, err := s.findIdentity(ctx, account, "")
		return found != nil || account == owner, err
	})
	if errors.As(err, new(*policy.UnknownAccountError)) {
		return invalidPolicy(err)
	}
	return err
}

// withUniqueIDs returns the stored form of a new policy: it appends "#ID" to each user and role that has an ID in
// uniqueIDs. record still has the previous policy.
func withUniqueIDs(record *catalog.Queue, text string, uniqueIDs map[catalog.IdentityID]string) (string, error) {
	withIDs := catalog.ReplaceUsers(text, func(user catalog.IdentityID, arn, _ string) string {
		if uniqueIDs[user] == "" {
			return arn
		}
		return arn + "#" + uniqueIDs[user]
	})

	// ReplaceUsers works on the JSON text, and misses an ARN that is written with escapes. Reject such a policy.
	for _, p := range loadPolicy(record.Account, record.Name, withIDs).Principals() {
		lacksID := p.User != "" && p.UniqueID == ""
		if lacksID && uniqueIDs[catalog.IdentityID{Account: p.Account, User: p.User}] != "" {
			return "", apierror.InvalidAttribute("Policy", "Write "+p.ARN()+" without escaped characters.")
		}
	}

	// Older versions stored no ID for a principal whose ARN has a path. Such a principal is "unbound", and matches no
	// caller. Setting the same policy again must not grant it permissions. But the first ReplaceUsers above has given it
	// an ID, so remove that ID again.
	stored := loadPolicy(record.Account, record.Name, record.Attributes.Policy)
	withIDs = catalog.ReplaceUsers(withIDs, func(user catalog.IdentityID, arn, uniqueID string) string {
		hasPath := strings.Count(arn, "/") > 1
		if uniqueID == "" || (hasPath && stored.HasUnbound(user.Account, user.User)) {
			return arn
		}
		return arn + "#" + uniqueID
	})

	if err := policy.CheckSize(withIDs, policy.StoredBytesMax); err != nil {
		return "", invalidPolicy(err)
	}
	return withIDs, nil
}

// loadPolicy parses the policy of a queue or a topic. The name of the record shows which of the two it is.
func loadPolicy(account, recordName, text string) *policy.Policy {
	if topic, _ := catalog.ParseTopicRecord(recordName); topic != "" {
		return policy.LoadOf(text, policy.OfTopic, account, topic)
	}
	return policy.LoadOf(text, policy.OfQueue, account, recordName)
}

// PolicyDefect returns an error if the stored policy of a queue or a topic would not apply as it is written on a
// server with authentication. The error says why.
func PolicyDefect(record *catalog.Queue, hasAccount func(account string) (bool, error)) error {
	if record.Attributes.Policy == "" {
		return nil
	}
	stored := loadPolicy(record.Account, record.Name, record.Attributes.Policy)
	return cmp.Or(stored.Defect(), stored.CheckAccounts(hasAccount))
}

// policyForClients returns a stored policy as clients see it. As at AWS, an existing user appears as an ARN, and a
// deleted user as the unique ID.
func (a *accessControl) policyForClients(text string) string {
	return catalog.ReplaceUsers(text, func(user catalog.IdentityID, arn, uniqueID string) string {
		if uniqueID == "" || a.identities == nil || a.identities.UniqueID(user.Account, user.User) == uniqueID {
			return arn
		}
		return uniqueID
	})
}

// findIdentity returns the record of a user, or of the account if user is "". It returns nil if there is none. The
// lookup takes one of the permits for changes of queues.
func (s *Server) findIdentity(ctx context.Context, account, user string) (*catalog.Identity, error) {
	return withPermit(ctx, s.resolver.changePermits, func() (*catalog.Identity, error) {
		return s.access.identities.Find(ctx, account, user)
	})
}
