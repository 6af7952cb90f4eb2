package frontend

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"chasqui/backend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file provides queue attributes about two things:
//
// A queue's balance says how many messages were accepted or rejected, and what became of the accepted ones: they were
// deleted, have expired, or still wait. The partitions count most of this. But only frontends see the rejected sends,
// so this file counts those.
//
// A cap is a limit on the bytes that a queue or an account may store.

// Only the queue's own account can read these attributes. The first is a partitions.Balance in JSON, and the others are
// the fields of queue.Caps.
const (
	balanceAttribute       = extensionPrefix + "Balance"
	capAttribute           = extensionPrefix + "StoredBytesCap"
	accountCapAttribute    = extensionPrefix + "AccountStoredBytesCap"
	accountStoredAttribute = extensionPrefix + "AccountStoredBytes"
)

// fetchBalanceAndCaps fetches the caps and the balance into v, if the requested attribute names include any of them.
func (s *Server) fetchBalanceAndCaps(ctx context.Context, v *queueView, names []string) error {
	wantsBalance := slices.Contains(names, balanceAttribute)
	wantsCaps := slices.ContainsFunc(names, isCapAttribute)
	if !wantsBalance && !wantsCaps {
		return nil
	}

	stats, err := s.partitions.OneQueue(ctx, v.record)
	v.caps = stats.Caps
	if err != nil {
		return err
	}
	if !wantsBalance {
		return nil
	}

	// Fetch the number of rejected sends. It is kept in a backend.Deliveries, the record in which frontends report the
	// deliveries of a topic subscription. For a queue, the field Refused of that record counts the rejected sends.
	reported, err := s.partitions.DeliveryStats(ctx, []*catalog.Queue{v.record})
	if err != nil {
		return err
	}
	text, err := json.Marshal(stats.Balance(reported[0].Refused))
	v.balance = string(text)
	return err
}

func isCapAttribute(name string) bool {
	return name == capAttribute || name == accountCapAttribute || name == accountStoredAttribute
}

// noCap is the value of a cap that is not set.
const noCap = 0

// formatCap formats a cap as an attribute value, which is "" for noCap.
func formatCap(bytes int64) string {
	if bytes == noCap {
		return ""
	}
	return strconv.FormatInt(bytes, 10)
}

// countRejectedSends counts the rejected messages of a send in the queue's balance. apiErr is the error of the request
// or of one of its batch entries, and nil if there is none.
func (o *observer) countRejectedSends(c *caller, action *protocol.Action, apiErr *apierror.Error) {
	if apiErr == nil || action == nil {
		return
	}
	if apiErr == apierror.ErrUnknownOutcome || apiErr.Kind == apierror.InternalFailure {
		return // the messages may have been stored
	}
	messages := c.unsentEntries // 0 unless the action is SendMessageBatch
	if action.Name == "SendMessage" {
		messages = 1
	}
	if messages == 0 {
		return
	}

	account, name := c.namedQueue()
	if name == "" {
		// A webhook request with a wrong secret is rejected before it is decoded, so namedQueue finds no queue. Use the queue
		// that was recorded for the request's audit log entry instead.
		account = c.auditAccount
		name = c.auditQueue
	}
	// The count is reported to the slot of the queue's first partition. A queue that is not cached is not counted.
	if record, ok := o.records.Cached(account, name); ok && record != nil {
		o.consumers.CountDeliveries(record.ID, record.Slots[0], backend.Deliveries{Refused: uint64(messages)})
	}
}
