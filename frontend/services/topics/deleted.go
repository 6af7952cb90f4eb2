package topics

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// A queue that was deleted by mistake can be restored for some time. Meanwhile its topics deliver to it as usual, with
// the last record of the queue, so that the restored queue lacks nothing. The messages do not wait in the subscription,
// so they cannot stop publishers, and a new queue with the same name does not get them. The backend hosts limit what a
// deleted queue accepts (backend/server/deleted.go).

// deletedNamedMax bounds the deleted queues that are notices at a time, and deletedNoticeKeep is how long each stays.
const deletedNamedMax, deletedNoticeKeep = 8, time.Minute

// findDeleted returns the last record of a deleted queue that can be restored, or metadata.ErrNoSuchQueue.
func (s *Service) findDeleted(ctx context.Context, to queue.Target) (*catalog.Queue, error) {
	return s.subscriptions.DeletedQueue(ctx, to.Account, to.Name)
}

// mayBeRestored reports whether a missing queue can be restored. It is also true if the catalog does not respond.
func (s *Service) mayBeRestored(ctx context.Context, to queue.Target) bool {
	_, err := s.findDeleted(ctx, to)
	return !errors.Is(err, metadata.ErrNoSuchQueue)
}

// subscriberGuarantee is guaranteeOf for the queue of a subscriber. If the subscription has a dead-letter queue, that
// gets the messages for a deleted queue, as at AWS.
func (s *Service) subscriberGuarantee(ctx context.Context, sub *subscription) guarantee {
	includeDeleted := sub.settings[subscriptionDeadLetter] == ""
	return s.guaranteeOf(ctx, sub.queue(), includeDeleted)
}

// authorizeDeleted returns an error unless the last policy of a deleted queue lets a topic send.
func (s *Service) authorizeDeleted(source sns.ARN, deleted *catalog.Queue) error {
	if s.frontend.Policies.Accounts() == nil || s.PolicyAllows(deleted, source) {
		return nil
	}
	return metadata.ErrNoSuchQueue
}

// sendToDeleted stores messages in a deleted queue. If the queue accepts no more, the error is permanent.
func (s *Service) sendToDeleted(
	ctx context.Context, deleted *catalog.Queue, messages []protocol.OutgoingMessage,
) ([]protocol.FailedEntry, error) {
	failed, err := s.queues.Send(ctx, deleted, messages)
	if !errors.Is(err, extension.ErrQueueChanged) {
		return failed, err
	}
	// The queue is at its limit, unless it has just been restored.
	current, lookupErr := s.subscriptions.DeletedQueue(ctx, deleted.Account, deleted.Name)
	if lookupErr != nil || current.ID != deleted.ID || current.Version != deleted.Version {
		return nil, err
	}
	return nil, apierror.New(apierror.QueueDoesNotExist,
		"The queue is deleted, and has reached the limit of what it keeps until a restore.")
}

// noteDeleted tells operators that a deleted queue has got messages, while they can still restore it.
func (s *Service) noteDeleted(sub *subscription, deleted *catalog.Queue) {
	if s.namedDeleted.add(sub, s.host.Clock.Now()) {
		s.host.Problems.NoteFor(deletedNoticeKeep, health.SubscriberDeleted, sub.arn.String(),
			fmt.Sprintf("queue %s is deleted, and keeps the messages of this subscription only until its restore window "+
				"ends. To get them, run chasqui queue restore %[1]s", deleted.Name))
	}
}
