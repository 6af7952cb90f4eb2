package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// statusOf classifies the error of a send to a subscribed queue.
func statusOf(fault *protocol.Fault) push.Status {
	switch {
	case fault.Outcome == protocol.OutcomeUnknown:
		return push.InDoubt
	case extension.IsPermanent(fault):
		return push.Rejected
	case fault.Type == apierror.Throttled.Type:
		return push.Throttled
	}
	return push.Failed
}

// deliver stores messages of a topic in a queue, if the queue's policy lets the topic send. The queue's rules and
// limits apply as for any send, and its account pays. Only a queue that deduplicates gets the deduplication IDs.
// reason describes the last failure, and is "" if all messages were stored.
func (s *Service) deliver(
	ctx context.Context, source sns.ARN, to queue.Target, g guarantee, messages []protocol.OutgoingMessage,
) (statuses []push.Status, reason string) {
	var failed []protocol.FailedEntry
	var err error
	record, send := g.deleted, s.sendToDeleted
	if record != nil {
		err = s.authorizeDeleted(source, record)
	} else {
		record, err = s.authorizedQueue(ctx, source, to)
		send = s.queues.Send
	}
	sent := err == nil
	if sent {
		if !record.FIFO && record.Attributes.Delivery != catalog.DeliverExactlyOnce {
			for i := range messages {
				messages[i].DeduplicationID, messages[i].DedupScope = protocol.Optional[string]{}, ""
			}
		}
		failed, err = send(ctx, record, messages)
	}
	for i := range messages {
		if err != nil {
			failed = append(failed, protocol.FailedEntry{ID: messages[i].ID, Fault: s.frontend.Rules.ErrorOf(err).Fault()})
		}
	}
	statuses = make([]push.Status, len(messages))
	for i := range failed {
		at, _ := strconv.Atoi(failed[i].ID)
		statuses[at], reason = statusOf(&failed[i].Fault), "queue "+to.Name+" responded: "+failed[i].Fault.Message
		if !sent && statuses[at] == push.InDoubt { // only the lookup has timed out
			statuses[at] = push.Failed
		}
	}
	missing := slices.ContainsFunc(failed, func(entry protocol.FailedEntry) bool {
		return entry.Fault.Type == apierror.QueueDoesNotExist.Type
	})
	if missing && g.outlivesDeletion && s.mayBeRestored(ctx, to) {
		// The queue was deleted after the guarantee was read. The next attempt sends to the deleted queue.
		for i, status := range statuses {
			if status == push.Rejected {
				statuses[i] = push.Failed
			}
		}
	}
	if err != nil && !slices.Contains(statuses, push.Rejected) { // operators need the internal cause
		reason = "queue " + to.Name + ": " + err.Error()
	}
	if err != nil && s.frontend.Rules.ErrorOf(err).Kind == apierror.QueueDoesNotExist {
		reason += " If it was deleted, try chasqui queue restore."
	}
	return statuses, reason
}

// authorizedQueue returns the record of a queue if the queue's policy lets a topic send. Some programs set the policy
// after they have subscribed, so a refusal needs the latest record.
func (s *Service) authorizedQueue(ctx context.Context, source sns.ARN, to queue.Target) (*catalog.Queue, error) {
	record, err := s.records.Queue(ctx, to.Account, to.Name)
	accounts := s.frontend.Policies.Accounts()
	if err != nil || accounts == nil {
		return record, err
	}
	if s.PolicyAllows(record, source) {
		return record, nil
	}
	owner, err := accounts.Find(ctx, to.Account, "")
	if err != nil {
		return nil, err
	}
	if owner != nil && owner.Organisation != accounts.Organisation(to.Account) { // this frontend has just started
		return nil, fmt.Errorf("%w: the organisation of the account is not known yet", metadata.ErrUnavailable)
	}
	if record, err = s.records.Renew(ctx, to.Account, to.Name); err != nil || s.PolicyAllows(record, source) {
		return record, err
	}
	return nil, apierror.New(apierror.AccessDenied,
		"its policy does not allow "+source.String()+" to send (Principal "+policy.ServiceOfTopics+")")
}

// refusalOfPolicy returns why the policy of a queue denies the topic of a subscription, or "" if it is not known to.
func (s *Service) refusalOfPolicy(ctx context.Context, sub *subscription, to queue.Target) string {
	_, err := s.authorizedQueue(ctx, sub.arn.OfTopic(), to)
	if denial, ok := errors.AsType[*apierror.Error](err); ok && denial.Kind == apierror.AccessDenied {
		return "queue " + to.Name + " responded: " + denial.Message
	}
	return ""
}

// PolicyAllows reports whether the policy of a queue lets a topic send. The frontend must check signatures.
func (s *Service) PolicyAllows(record *catalog.Queue, source sns.ARN) bool {
	return policy.Decide(s.frontend.Policies.OfRecord(record), nil, s.sendOfTopic(source, record)).Allowed
}

// sendOfTopic returns the request by which a topic sends to a queue.
func (s *Service) sendOfTopic(topic sns.ARN, to *catalog.Queue) *policy.Request {
	accounts := s.frontend.Policies.Accounts()
	request := policy.TopicSendRequest(topic.String(), topic.Account, to.Account, to.Name)
	request.QueueTags, request.Organisation = to.Tags, accounts.Organisation(to.Account)
	ofTopic := request.Context
	request.Context = func(key string) []string {
		if key != "aws:sourceorgid" {
			return append(ofTopic(key), s.frontend.Policies.Condition(key)...)
		}
		if organisation := accounts.Organisation(topic.Account); organisation != "" {
			return []string{organisation}
		}
		return nil
	}
	return request
}
