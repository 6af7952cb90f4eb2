package frontend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file parses the two JSON attributes that connect a queue to its dead-letter queue. RedrivePolicy, on the source
// queue, names the dead-letter queue and the number of receives after which a message moves there. RedriveAllowPolicy,
// on the dead-letter queue, says which queues may use it.

// Evidence: https://github.com/localstack/localstack/issues/8234 shows that a receive can return nothing when it moves
// a message to the dead-letter queue. AWS's documentation says what a dead letter keeps, and when its retention period
// begins (SQS developer guide, setting-up-dead-letter-queue-retention.html).

// Limits of the attributes RedrivePolicy and RedriveAllowPolicy.
const (
	policyBytesMax  = policy.DocumentBytesMax
	receiveCountMax = 1000
	sourceQueuesMax = 10
)

// redrivePolicy is the JSON document of the attribute RedrivePolicy.
type redrivePolicy struct {
	Target string          `json:"deadLetterTargetArn"`
	Count  json.RawMessage `json:"maxReceiveCount"`
}

// parseRedrivePolicy validates a RedrivePolicy, and sets a.RedrivePolicy to its canonical form. Like AWS, it accepts
// the count as a string or a number, and stores a number.
func parseRedrivePolicy(a *catalog.Attributes, text string) error {
	if text == "" {
		a.RedrivePolicy = ""
		return nil
	}
	invalid := func(reason string) error { return invalidParameter(text, "RedrivePolicy", reason) }
	var parsed redrivePolicy
	if len(text) > policyBytesMax || json.Unmarshal([]byte(text), &parsed) != nil {
		return invalid("Redrive policy is not a valid JSON map.")
	}
	if parsed.Count == nil {
		return invalid("Redrive policy does not contain mandatory attribute: maxReceiveCount.")
	}
	if parsed.Target == "" {
		return invalid("Redrive policy does not contain mandatory attribute: deadLetterTargetArn.")
	}

	count, err := strconv.Atoi(strings.Trim(string(parsed.Count), `"`))
	if err != nil || count < 1 || count > receiveCountMax {
		return invalid("Invalid value for maxReceiveCount: " + strings.Trim(string(parsed.Count), `"`) +
			", valid values are from 1 to 1000 both inclusive.")
	}
	parsed.Count = strconv.AppendInt(nil, int64(count), 10)
	a.RedrivePolicy, err = protocol.PlainJSON(parsed)
	if err != nil {
		return invalid("Redrive policy is not a valid JSON map.")
	}
	return nil
}

// redriveTarget returns the ARN of the dead-letter queue in a policy that parseRedrivePolicy has checked.
func redriveTarget(text string) (string, error) {
	var parsed redrivePolicy
	if err := json.Unmarshal([]byte(text), &parsed); err != nil {
		return "", invalidParameter(text, "RedrivePolicy", "Redrive policy is not a valid JSON map.")
	}
	return parsed.Target, nil
}

// withRedriveTarget replaces the ARN of the dead-letter queue in a policy that parseRedrivePolicy has checked.
func withRedriveTarget(text, arn string) (string, error) {
	var parsed redrivePolicy
	if err := json.Unmarshal([]byte(text), &parsed); err != nil {
		return "", invalidParameter(text, "RedrivePolicy", "Redrive policy is not a valid JSON map.")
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
	if allowPolicy == "" {
		return true
	}
	var parsed redriveAllowPolicy
	if json.Unmarshal([]byte(allowPolicy), &parsed) != nil {
		return false
	}
	switch parsed.Permission {
	case "allowAll":
		return true
	case "byQueue":
		return slices.ContainsFunc(parsed.Sources, func(arn string) bool {
			allowed, ok := queue.ParseARN(arn)
			return ok && allowed == source
		})
	}
	return false
}

// parseRedriveAllowPolicy validates a RedriveAllowPolicy, and sets a.RedriveAllowPolicy to its canonical form.
func parseRedriveAllowPolicy(a *catalog.Attributes, text string) error {
	if text == "" {
		a.RedriveAllowPolicy = ""
		return nil
	}
	invalid := func(reason string) error { return invalidParameter(text, "RedriveAllowPolicy", reason) }
	var parsed redriveAllowPolicy
	if len(text) > policyBytesMax || json.Unmarshal([]byte(text), &parsed) != nil {
		return invalid("Redrive allow policy is not a valid JSON map.")
	}
	switch {
	case parsed.Permission != "allowAll" && parsed.Permission != "denyAll" && parsed.Permission != "byQueue":
		return invalid("Invalid value for redrivePermission, valid values are allowAll, denyAll and byQueue.")
	case parsed.Permission == "byQueue" && (len(parsed.Sources) < 1 || len(parsed.Sources) > sourceQueuesMax):
		return invalid("sourceQueueArns must have 1 to 10 entries when redrivePermission is byQueue.")
	case parsed.Permission != "byQueue" && len(parsed.Sources) > 0:
		return invalid("sourceQueueArns can be given only when redrivePermission is byQueue.")
	}
	var err error
	a.RedriveAllowPolicy, err = protocol.PlainJSON(parsed)
	if err != nil {
		return invalid("Redrive allow policy is not a valid JSON map.")
	}
	return nil
}

// checkRedriveTarget validates the dead-letter queue in a new RedrivePolicy of the queue called name. It must exist,
// have the same type, and allow this queue as a source. With Config.SingleAccount, checkRedriveTarget also rewrites the
// ARN in patch to the default account.
func (s *Server) checkRedriveTarget(ctx context.Context, c *caller, name string, fifo bool,
	patch *catalog.Patch) error {
	if !slices.Contains(patch.Given, "RedrivePolicy") || patch.Values.RedrivePolicy == "" {
		return nil
	}
	target, err := redriveTarget(patch.Values.RedrivePolicy)
	if err != nil {
		return err
	}
	invalid := func(reason string) error {
		return invalidParameter(patch.Values.RedrivePolicy, "RedrivePolicy", reason)
	}
	if c.singleAccount {
		target = s.config.queueARN(c.account, nameInARN(target))
		patch.Values.RedrivePolicy, err = withRedriveTarget(patch.Values.RedrivePolicy, target)
		if err != nil {
			return err
		}
	}

	deadLetter, ok := queue.ParseARN(target)
	if !ok || len(target) > arnBytesMax || deadLetter.Account != c.account || !validQueueName(deadLetter.Name) {
		return invalid("Dead letter target must be in same region and account.")
	}
	if deadLetter.Name == name {
		return nil // the queue itself: it may not exist yet, has the right type, and needs no permission
	}

	// The opposite is never possible, because a FIFO queue cannot store a message without a group.
	acceptsStandard := fifo && s.config.StandardDeadLetters
	record, err := s.catalog.GetQueue(ctx, c.account, deadLetter.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		if strings.HasSuffix(deadLetter.Name, fifoSuffix) != fifo && !acceptsStandard {
			return invalid("Dead-letter queue must be same type of queue as the source.")
		}
		c.deferMissingTarget(patch)
		return nil
	case err != nil:
		return fmt.Errorf("look up the dead-letter queue: %w", err)
	case record.LogID != 0:
		return invalid("A log and its consumer groups cannot be dead-letter queues.")
	case !record.HasLeader():
		return invalid("A leaderless queue (ChasquiReplication) cannot be a dead-letter queue.")
	case record.FIFO != fifo && !acceptsStandard:
		return invalid("Dead-letter queue must be same type of queue as the source.")
	case !allowsRedrive(record.Attributes.RedriveAllowPolicy, queue.Target{Account: c.account, Name: name}):
		return invalid("The dead-letter queue does not allow this queue as its source.")
	}
	return nil
}
