package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// Limits of the attributes that are JSON documents.
const (
	policyBytesMax  = policy.DocumentBytesMax
	receiveCountMax = 1000
	sourceQueuesMax = 10
)

// parsePolicy checks the form of a policy. Server.checkPolicy checks what it says.
func parsePolicy(a *catalog.Attributes, text string) (err error) {
	if a.Policy = ""; text != "" {
		a.Policy, err = policy.Compact(text, policy.OfQueue)
	}
	var over policy.LimitError
	if errors.As(err, &over) {
		return apierror.New(apierror.OverLimit, over.Error())
	}
	if errors.Is(err, policy.ErrTooLong) {
		return invalidPolicy(err)
	}
	if err != nil {
		return apierror.InvalidAttribute("Policy", "")
	}
	return nil
}

// invalidPolicy returns the error of the API for a refused policy, with the cause as a sentence.
func invalidPolicy(cause error) error {
	text := cause.Error()
	return apierror.InvalidAttribute("Policy", strings.ToUpper(text[:1])+text[1:]+".")
}

// checkPolicy returns the new policy of a queue or a topic as it is stored, with the unique IDs of users. It returns an
// error if a protected server would not apply the policy as it is written, or if the policy names a user or an account
// that does not exist. A server that is not protected stores any policy, because programs written for AWS set them.
//
// Statements that the record has already are never refused: programs declare them again and again.
func (s *Server) checkPolicy(ctx context.Context, account, name, text string) (string, error) {
	if text == "" {
		return text, nil
	}
	parsed := loadPolicy(account, name, text)
	if s.identities == nil { // no policy counts, and each may be stored
		if err := parsed.Refusal(); err != nil {
			s.host.Log.Warn("with --auth on this policy of a queue would be refused", "queue", name, "error", err)
		}
		return text, nil
	}
	uniqueIDs := map[catalog.IdentityID]string{}
	for _, p := range parsed.Principals() {
		found, err := s.find(ctx, p.Account, p.User)
		if err != nil {
			return "", err
		}
		if found != nil {
			uniqueIDs[found.IdentityID] = found.UniqueID
		}
	}
	refusal := s.refusalOf(parsed, uniqueIDs)
	if warning := parsed.Warning(); refusal == nil && warning != nil { // the API has no place for a warning
		s.host.Log.Warn("a part of a policy has no effect", "account", account, "queue", name, "error", warning)
		s.reportDefectOf(&catalog.Queue{Account: account, Name: name}, parsed)
	}
	if refusal == nil && !parsed.HasPaths() { // the stored policy does not matter
		return s.withUniqueIDs(&catalog.Queue{Account: account, Name: name}, text, uniqueIDs)
	}
	record, err := s.catalog.GetQueue(ctx, account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		record = &catalog.Queue{Account: account, Name: name}
	} else if err != nil {
		return "", err
	}
	stored := record.Attributes.Policy
	if err := s.refusalOf(parsed.Without(catalog.PolicyWithUserNames(stored)), uniqueIDs); err != nil {
		return "", err
	}
	if refusal != nil {
		s.host.Log.Warn("a stored policy is declared again, and would be refused as a new policy", "account", account,
			"queue", name, "error", refusal)
	}
	s.reportDefectOf(record, s.policies.get(record))
	for _, p := range loadPolicy(account, name, stored).Principals() { // a namesake must not inherit from a deleted user
		id := catalog.IdentityID{Account: p.Account, User: p.User}
		uniqueIDs[id] = cmp.Or(uniqueIDs[id], p.UniqueID)
	}
	return s.withUniqueIDs(record, text, uniqueIDs)
}

// refusalOf returns why new statements are refused, or nil. uniqueIDs has those of their principals that exist.
func (s *Server) refusalOf(added *policy.Policy, uniqueIDs map[catalog.IdentityID]string) error {
	if err := added.Refusal(); err != nil {
		return invalidPolicy(err)
	}
	for _, p := range added.Principals() {
		if _, exists := uniqueIDs[catalog.IdentityID{Account: p.Account, User: p.User}]; !exists || p.UniqueID != "" {
			return apierror.InvalidAttribute("Policy", "There is no "+p.ARN()+".")
		}
	}
	if added.HasPaths() && s.records.Level() < feature.PrincipalPaths {
		return &metadata.LevelError{Level: feature.PrincipalPaths}
	}
	return nil
}

// withUniqueIDs returns the next policy of a record, with the unique IDs behind the users and roles that it names.
func (s *Server) withUniqueIDs(record *catalog.Queue, text string,
	uniqueIDs map[catalog.IdentityID]string) (string, error) {
	if s.records.Level() < feature.PolicyUserIDs {
		return text, nil
	}
	named := catalog.ReplaceUsers(text, func(user catalog.IdentityID, arn, _ string) string {
		if uniqueIDs[user] == "" {
			return arn
		}
		return arn + "#" + uniqueIDs[user]
	})
	for _, p := range loadPolicy(record.Account, record.Name, named).Principals() {
		if p.User != "" && p.UniqueID == "" && uniqueIDs[catalog.IdentityID{Account: p.Account, User: p.User}] != "" {
			return "", apierror.InvalidAttribute("Policy", "Write "+p.ARN()+" without escaped characters.")
		}
	}
	// A principal with a path that is stored without an ID has no rights, and gains none by being declared again.
	stored := loadPolicy(record.Account, record.Name, record.Attributes.Policy)
	named = catalog.ReplaceUsers(named, func(user catalog.IdentityID, arn, uniqueID string) string {
		if uniqueID == "" || strings.Count(arn, "/") > 1 && stored.HasUnbound(user.Account, user.User) {
			return arn
		}
		return arn + "#" + uniqueID
	})
	if err := policy.CheckSize(named, policy.StoredBytesMax); err != nil {
		return "", invalidPolicy(err)
	}
	return named, nil
}

// loadPolicy reads the policy of the queue or topic whose record has a name.
func loadPolicy(account, record, text string) *policy.Policy {
	if topic, _ := catalog.ParseTopicRecord(record); topic != "" {
		return policy.LoadOf(text, policy.OfTopic, account, topic)
	}
	return policy.LoadOf(text, policy.OfQueue, account, record)
}

// PolicyRefusal returns why a protected server does not apply the stored policy of a queue or a topic as it is written,
// or nil.
func PolicyRefusal(record *catalog.Queue) error {
	if record.Attributes.Policy == "" {
		return nil
	}
	return loadPolicy(record.Account, record.Name, record.Attributes.Policy).Defect()
}

// shownPolicy returns a stored policy as clients see it. As at AWS, a user who is gone is shown by the unique ID.
func (s *Server) shownPolicy(text string) string {
	return catalog.ReplaceUsers(text, func(user catalog.IdentityID, arn, uniqueID string) string {
		if uniqueID == "" || s.identities == nil || s.identities.UniqueID(user.Account, user.User) == uniqueID {
			return arn
		}
		return uniqueID
	})
}

// find returns the record of an account or, unless user is "", of a user, and nil if there is none.
func (s *Server) find(ctx context.Context, account, user string) (*catalog.Identity, error) {
	return withPermit(ctx, s.changing, func() (*catalog.Identity, error) {
		return s.identities.Find(ctx, account, user)
	})
}

// redrivePolicy is the JSON document of the attribute RedrivePolicy.
type redrivePolicy struct {
	Target string          `json:"deadLetterTargetArn"`
	Count  json.RawMessage `json:"maxReceiveCount"`
}

// parseRedrivePolicy checks a redrive policy and writes it in a fixed form. AWS accepts the count as a text or a
// number, and returns a number.
func parseRedrivePolicy(a *catalog.Attributes, text string) error {
	if text == "" {
		a.RedrivePolicy = ""
		return nil
	}
	refuse := func(reason string) error { return invalidParameter(text, "RedrivePolicy", reason) }
	var policy redrivePolicy
	if len(text) > policyBytesMax || json.Unmarshal([]byte(text), &policy) != nil {
		return refuse("Redrive policy is not a valid JSON map.")
	}
	if policy.Count == nil {
		return refuse("Redrive policy does not contain mandatory attribute: maxReceiveCount.")
	}
	if policy.Target == "" {
		return refuse("Redrive policy does not contain mandatory attribute: deadLetterTargetArn.")
	}
	count, err := strconv.Atoi(strings.Trim(string(policy.Count), `"`))
	if err != nil || count < 1 || count > receiveCountMax {
		return refuse("Invalid value for maxReceiveCount: " + strings.Trim(string(policy.Count), `"`) +
			", valid values are from 1 to 1000 both inclusive.")
	}
	policy.Count = strconv.AppendInt(nil, int64(count), 10)
	if a.RedrivePolicy, err = protocol.PlainJSON(policy); err != nil {
		return refuse("Redrive policy is not a valid JSON map.")
	}
	return nil
}

// redriveTarget returns the ARN of the dead-letter queue in a policy that parseRedrivePolicy has checked.
func redriveTarget(policy string) (string, error) {
	var parsed redrivePolicy
	if err := json.Unmarshal([]byte(policy), &parsed); err != nil {
		return "", invalidParameter(policy, "RedrivePolicy", "Redrive policy is not a valid JSON map.")
	}
	return parsed.Target, nil
}

// withRedriveTarget replaces the ARN of the dead-letter queue in a policy that parseRedrivePolicy has checked.
func withRedriveTarget(policy, arn string) (string, error) {
	var parsed redrivePolicy
	if err := json.Unmarshal([]byte(policy), &parsed); err != nil {
		return "", invalidParameter(policy, "RedrivePolicy", "Redrive policy is not a valid JSON map.")
	}
	parsed.Target = arn
	return protocol.PlainJSON(parsed)
}

// redriveAllowPolicy is the JSON document of the attribute RedriveAllowPolicy.
type redriveAllowPolicy struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns,omitempty"`
}

// allowsRedrive reports whether a queue's RedriveAllowPolicy allows source to use it as its dead-letter queue.
// Without a policy every queue may do so.
func allowsRedrive(allowPolicy string, source queue.Target) bool {
	var policy redriveAllowPolicy
	if allowPolicy == "" || json.Unmarshal([]byte(allowPolicy), &policy) != nil {
		return allowPolicy == ""
	}
	return policy.Permission == "allowAll" || policy.Permission == "byQueue" && slices.ContainsFunc(policy.Sources,
		func(arn string) bool {
			allowed, ok := queue.ParseARN(arn)
			return ok && allowed == source
		})
}

func parseRedriveAllowPolicy(a *catalog.Attributes, text string) error {
	if text == "" {
		a.RedriveAllowPolicy = ""
		return nil
	}
	refuse := func(reason string) error { return invalidParameter(text, "RedriveAllowPolicy", reason) }
	var policy redriveAllowPolicy
	if len(text) > policyBytesMax || json.Unmarshal([]byte(text), &policy) != nil {
		return refuse("Redrive allow policy is not a valid JSON map.")
	}
	switch {
	case policy.Permission != "allowAll" && policy.Permission != "denyAll" && policy.Permission != "byQueue":
		return refuse("Invalid value for redrivePermission, valid values are allowAll, denyAll and byQueue.")
	case policy.Permission == "byQueue" && (len(policy.Sources) < 1 || len(policy.Sources) > sourceQueuesMax):
		return refuse("sourceQueueArns must have 1 to 10 entries when redrivePermission is byQueue.")
	case policy.Permission != "byQueue" && len(policy.Sources) > 0:
		return refuse("sourceQueueArns can be given only when redrivePermission is byQueue.")
	}
	var err error
	if a.RedriveAllowPolicy, err = protocol.PlainJSON(policy); err != nil {
		return refuse("Redrive allow policy is not a valid JSON map.")
	}
	return nil
}
