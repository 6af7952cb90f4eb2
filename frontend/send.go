package frontend

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/drops"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// sendMessage handles SendMessage: it validates the message, and returns when a partition has stored it.
func (s *Server) sendMessage(ctx context.Context, c *caller,
	q *protocol.SendMessageRequest) (protocol.Response, error) {
	if len(q.Message.Body) == 0 {
		return nil, missingParameter("MessageBody")
	}
	record, err := s.sendTarget(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := checkMessage(record, &q.Message); err != nil {
		return nil, err
	}
	if messageSize(&q.Message) > record.Attributes.MaximumMessageSize {
		return nil, tooLarge(record, "One or more parameters are invalid.")
	}
	encrypter, err := s.keys.Encrypter(ctx, record)
	if err != nil {
		return nil, err
	}
	digest := protocol.BodyDigest(q.Message.Body)
	send := s.encodeMessage(&c.requestState, record, encrypter, &q.Message, digest)
	if err := s.applySchedule(record, &q.Message, &send); err != nil {
		return nil, err
	}
	if send.Schedule != "" {
		if err := s.auditAttempt(ctx, s.eventOfSchedule(c, record, send.Schedule)); err != nil {
			return nil, err
		}
	}
	sent, err := s.partitionsFor(&c.requestState, record).Send(ctx, record, []queue.Send{send})
	if send.Schedule != "" {
		s.auditSchedule(ctx, c, record, send.Schedule, err)
	}
	if err != nil {
		return nil, err
	}
	s.countSent(c, record, 1)
	s.watchDuplicates(record, &sent[0])
	return &protocol.SendMessageResponse{Sent: newSendResult(record, &q.Message, digest, &sent[0])}, nil
}

// sendMessageBatch handles SendMessageBatch. An invalid batch is rejected as a whole. An invalid entry fails alone.
func (s *Server) sendMessageBatch(ctx context.Context, c *caller,
	q *protocol.SendMessageBatchRequest) (protocol.Response, error) {
	record, err := s.sendTarget(ctx, c)
	if err != nil {
		return nil, err
	}
	response, err := s.storeBatch(ctx, &c.requestState, record, q.Entries)
	if stored, ok := response.(*protocol.SendMessageBatchResponse); ok {
		s.countSent(c, record, len(stored.Successful))
		c.unsentEntries = len(stored.Failed)
	}
	return response, err
}

// storeBatch validates the entries and stores the valid ones. The response lists the others as failed.
func (s *Server) storeBatch(ctx context.Context, w *requestState, record *catalog.Queue,
	entries []protocol.OutgoingMessage) (protocol.Response, error) {
	if record.IsGroup() { // a consumer group only reads from its log
		return nil, errSendToConsumerGroup
	}
	if err := checkSendBatch(record, entries); err != nil {
		return nil, err
	}
	encrypter, err := s.keys.Encrypter(ctx, record)
	if err != nil {
		return nil, err
	}
	response := &protocol.SendMessageBatchResponse{}
	messages := make([]*protocol.OutgoingMessage, 0, len(entries))
	digests := make([]protocol.Digest, 0, len(entries))
	sends := make([]queue.Send, 0, len(entries))
	for i := range entries {
		m := &entries[i]
		err := checkMessage(record, m)
		if err == nil && messageSize(m) > record.Attributes.MaximumMessageSize {
			err = tooLarge(record, "One or more parameters cannot be validated.")
		}
		if err == nil && findScheduleAttribute(m) != nil {
			err = invalidParameterText("A message with a " + scheduleAttribute + " must be sent with SendMessage.")
		}
		if err != nil {
			staleErr := s.checkStaleRecord(ctx, w, err) // newer settings of the queue may allow the entry
			if errors.Is(staleErr, partitions.ErrChanged) {
				return nil, staleErr
			}
			w.entryErr = apiErrorOf(cmp.Or(staleErr, err))
			response.Failed = append(response.Failed, protocol.FailedEntry{ID: m.ID, Fault: w.entryErr.Fault()})
			continue
		}
		digest := protocol.BodyDigest(m.Body)
		messages, digests, sends = append(messages, m), append(digests, digest),
			append(sends, s.encodeMessage(w, record, encrypter, m, digest))
	}
	if len(sends) == 0 {
		return response, nil
	}
	sent, failed, err := executeEntries(w, record, sends, func(i int) string { return messages[i].ID },
		func(sends []queue.Send) ([]queue.Sent, error) {
			return s.partitionsFor(w, record).Send(ctx, record, sends)
		})
	if err != nil {
		return nil, err
	}
	response.Successful = make([]protocol.SentMessage, 0, len(sent))
	for i := range sent {
		if failed[i] != nil {
			fault := apiErrorOf(failed[i]).EntryFault()
			response.Failed = append(response.Failed, protocol.FailedEntry{ID: messages[i].ID, Fault: fault})
			continue
		}
		s.watchDuplicates(record, &sent[i])
		response.Successful = append(response.Successful, newSendResult(record, messages[i], digests[i], &sent[i]))
	}
	return response, nil
}

// watchDuplicates counts a successful send for the notice health.SendsDeduplicated.
func (s *Server) watchDuplicates(record *catalog.Queue, sent *queue.Sent) {
	switch {
	case sent.Duplicate:
		s.drops.Dropped(health.SendsDeduplicated, record, drops.Drop{Original: sent.MessageID,
			Cause: "they repeat a deduplication ID of the last five minutes, and their senders get no error"})
	case record.FIFO || record.Attributes.Delivery == catalog.DeliverExactlyOnce:
		s.drops.Kept(health.SendsDeduplicated, record)
	}
}

// checkSendBatch returns an error if the whole batch must be refused.
func checkSendBatch(record *catalog.Queue, entries []protocol.OutgoingMessage) error {
	if err := checkEntryIDs("SendMessageBatch", len(entries), func(i int) string { return entries[i].ID }); err != nil {
		return err
	}
	size := 0
	for i := range entries {
		size += messageSize(&entries[i])
	}
	if size > batchBytesMax {
		return batchTooLong(size)
	}
	if !record.FIFO {
		return nil
	}
	for i := range entries {
		if !entries[i].GroupID.Set {
			// SQS calls this an invalid parameter in a batch, and a missing one otherwise.
			return invalidParameterText(missingParameter("MessageGroupId").(*apierror.Error).Message)
		}
		if !entries[i].DeduplicationID.Set && !record.Attributes.ContentBasedDeduplication {
			return errNoDeduplication
		}
	}
	return nil
}

// encodeMessage converts a valid message to the form that a partition stores. It assigns the message ID, and encrypts
// the content unless encrypter is nil. digest is the MD5 of the body.
func (s *Server) encodeMessage(w *requestState, record *catalog.Queue, encrypter *encryption.Encrypter,
	m *protocol.OutgoingMessage,
	digest protocol.Digest) queue.Send {
	system := m.SystemAttributes
	if len(system) == 0 {
		system = protocol.TraceAttributes(w.trace)
	}
	send := queue.Send{
		MessageID: protocol.RandomID(s.host.Random),
		SenderID:  cmp.Or(m.Sender, queue.PublicSender(w.sender), w.account), // a source may claim any sender
		Group:     m.GroupID.Value,
		DelayMs:   partitions.DelayMs(record),
		SizeBytes: uint32(messageSize(m)),
	}
	if m.DelaySeconds.Set && !record.FIFO {
		send.DelayMs = m.DelaySeconds.Value * 1000
	}
	copy(send.MessageID[:], m.IDPrefix) // only topics set it, so that backups recognize a forwarded message
	content := encryption.Message{
		Body: m.Body, BodyDigest: digest, Attributes: protocol.EncodeAttributes(protocol.WithoutSchedule(m.Attributes)),
		SystemAttributes: protocol.EncodeAttributes(system), DeduplicationID: deduplicationID(record, m),
	}
	if encrypter != nil {
		encryptInto(&send, encrypter, &content)
		if m.DedupScope != "" {
			scoped := content.DeduplicationID + dedupScopeSeparator + m.DedupScope
			send.DedupID, send.PlaintextDedupID = encrypter.DeduplicationID(scoped)
		}
		return send
	}
	send.Body, send.Attributes, send.SystemAttributes, send.DedupID = content.Body, content.Attributes,
		content.SystemAttributes, content.DeduplicationID
	if m.DedupScope != "" && s.records.Level() >= feature.TopicDedup {
		send.DedupID += dedupScopeSeparator + m.DedupScope
	}
	return send
}

// dedupScopeSeparator separates a deduplication ID from the message's DedupScope, which only topics set. No ID contains
// this character.
const dedupScopeSeparator = "\n"

// trimDedupScope returns a stored deduplication ID without its scope, as the producer sent it.
func trimDedupScope(id string) string {
	id, _, _ = strings.Cut(id, dedupScopeSeparator)
	return id
}

// deduplicationID returns the deduplication id of a message, which may come from its content.
func deduplicationID(record *catalog.Queue, m *protocol.OutgoingMessage) string {
	if record.FIFO && !m.DeduplicationID.Set {
		sum := sha256.Sum256(m.Body)
		return hex.EncodeToString(sum[:])
	}
	return m.DeduplicationID.Value
}

// encryptInto encrypts the content of a message and stores the ciphertext in send. DedupID is hashed. PlaintextDedupID
// is set only shortly after encryption was turned on, to match the retry of an earlier send.
func encryptInto(send *queue.Send, encrypter *encryption.Encrypter, m *encryption.Message) {
	send.DataKey, send.Body = encrypter.DataKey(), encrypter.Encrypt(m)
	if m.DeduplicationID != "" {
		send.DedupID, send.PlaintextDedupID = encrypter.DeduplicationID(m.DeduplicationID)
	}
}

// newSendResult returns the response entry for a stored message.
func newSendResult(record *catalog.Queue, m *protocol.OutgoingMessage, digest protocol.Digest,
	sent *queue.Sent) protocol.SentMessage {
	result := protocol.SentMessage{
		ID:                     m.ID,
		MessageID:              sent.MessageID,
		BodyDigest:             digest,
		AttributesDigest:       protocol.AttributesDigest(m.Attributes),
		SystemAttributesDigest: protocol.AttributesDigest(m.SystemAttributes),
	}
	if record.FIFO {
		result.SequenceNumber = protocol.Some(sent.Seq)
	}
	return result
}
