package frontend

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/drops"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// This file has SendMessage and SendMessageBatch. They validate messages against the queue's record (its entry in the
// catalog), give them IDs, encrypt them, and pass them to the queue's partitions. A send returns when a majority of a
// partition's replicas have the message on disk.

// Evidence:
//   - From AWS's documentation: the limit of ten attributes, sequence numbers, and content-based deduplication. It also
//     says that SenderId has the form of GetCallerIdentity's UserId, and that system attributes do not count towards
//     the size of a message.
//   - From moto, a mock of AWS: the range of DelaySeconds.
//   - Observed on AWS: the response to a duplicate has the first message's MessageId. Its SequenceNumber is not
//     verified.

// sendMessage handles SendMessage: it validates the message, and returns when a partition has stored it.
func (s *Server) sendMessage(ctx context.Context, c *caller,
	req *protocol.SendMessageRequest) (protocol.Response, error) {
	if len(req.Message.Body) == 0 {
		return nil, missingParameter("MessageBody")
	}
	record, err := s.sendTarget(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := checkMessage(record, &req.Message); err != nil {
		return nil, err
	}
	if messageSize(&req.Message) > record.Attributes.MaximumMessageSize {
		return nil, tooLarge(record, "One or more parameters are invalid.")
	}

	encrypter, err := s.keys.Encrypter(ctx, record)
	if err != nil {
		return nil, err
	}
	digest := protocol.BodyDigest(req.Message.Body)
	send := s.encodeMessage(&c.requestState, record, encrypter, &req.Message, digest)

	// An attribute can make the message a schedule, which the queue sends repeatedly. A new schedule is audited twice: the
	// attempt before the send, and the outcome after it.
	if err := s.applySchedule(record, &req.Message, &send); err != nil {
		return nil, err
	}
	if send.Schedule != "" {
		if err := s.audit.Attempt(ctx, s.eventOfSchedule(c, record, send.Schedule)); err != nil {
			return nil, err
		}
	}

	sent, err := s.partitionsFor(&c.requestState, record).Send(ctx, record, []queue.Send{send})
	if send.Schedule != "" && mayHaveTakenEffect(err) {
		s.audit.Outcome(ctx, s.eventOfSchedule(c, record, send.Schedule), err != nil)
	}
	if err != nil {
		return nil, err
	}

	s.observer.countSent(c, record, 1)
	s.observer.watchDuplicates(record, &sent[0])
	record, err = s.resolver.numberingOfSent(ctx, record, sent)
	if err != nil {
		return nil, err
	}
	return &protocol.SendMessageResponse{Sent: newSendResult(record, &req.Message, digest, &sent[0])}, nil
}

// sendMessageBatch handles SendMessageBatch. An invalid batch is rejected as a whole. An invalid entry fails alone.
func (s *Server) sendMessageBatch(ctx context.Context, c *caller,
	req *protocol.SendMessageBatchRequest) (protocol.Response, error) {
	record, err := s.sendTarget(ctx, c)
	if err != nil {
		return nil, err
	}
	response, err := s.storeBatch(ctx, &c.requestState, record, req.Entries)
	if err != nil {
		return nil, err
	}
	s.observer.countSent(c, record, len(response.Successful))
	c.unsentEntries = len(response.Failed)
	return response, nil
}

// storeBatch validates the entries and stores the valid ones. The response lists the others as failed.
func (s *Server) storeBatch(ctx context.Context, state *requestState, record *catalog.Queue,
	entries []protocol.OutgoingMessage) (*protocol.SendMessageBatchResponse, error) {
	if record.IsGroup() { // a consumer group only reads from its log queue
		return nil, errSendToConsumerGroup
	}
	if err := checkSendBatch(record, entries); err != nil {
		return nil, err
	}
	encrypter, err := s.keys.Encrypter(ctx, record)
	if err != nil {
		return nil, err
	}

	// Validate and encode the entries. The slices messages, digests and sends are parallel, with one element per valid
	// entry.
	response := &protocol.SendMessageBatchResponse{}
	messages := make([]*protocol.OutgoingMessage, 0, len(entries))
	digests := make([]protocol.Digest, 0, len(entries))
	sends := make([]queue.Send, 0, len(entries))
	for i := range entries {
		m := &entries[i]
		if err := checkBatchEntry(record, m); err != nil {
			err = s.resolver.confirmRejection(ctx, state, err) // newer settings of the queue may allow the entry
			if errors.Is(err, partitions.ErrChanged) {
				return nil, err // the whole request is retried
			}
			state.entryErr = apiErrorOf(err)
			response.Failed = append(response.Failed, protocol.FailedEntry{ID: m.ID, Fault: state.entryErr.Fault()})
			continue
		}
		digest := protocol.BodyDigest(m.Body)
		messages = append(messages, m)
		digests = append(digests, digest)
		sends = append(sends, s.encodeMessage(state, record, encrypter, m, digest))
	}
	if len(sends) == 0 {
		return response, nil
	}

	// Store the valid entries. Each may still fail alone, so sent and entryErrs are parallel to sends as well.
	entryID := func(i int) string { return messages[i].ID }
	sent, entryErrs, err := executeEntries(state, record, sends, entryID,
		func(sends []queue.Send) ([]queue.Sent, error) {
			return s.partitionsFor(state, record).Send(ctx, record, sends)
		})
	if err != nil {
		return nil, err
	}
	record, err = s.resolver.numberingOfSent(ctx, record, sent)
	if err != nil {
		return nil, err
	}
	response.Successful = make([]protocol.SentMessage, 0, len(sent))
	for i := range sent {
		if entryErrs[i] != nil {
			fault := apiErrorOf(entryErrs[i]).EntryFault()
			response.Failed = append(response.Failed, protocol.FailedEntry{ID: messages[i].ID, Fault: fault})
			continue
		}
		s.observer.watchDuplicates(record, &sent[i])
		response.Successful = append(response.Successful, newSendResult(record, messages[i], digests[i], &sent[i]))
	}
	return response, nil
}

// watchDuplicates counts whether a successful send was stored or dropped as a duplicate. Operators get a warning if a
// queue drops nearly all its sends, because the senders get no error.
func (o *observer) watchDuplicates(record *catalog.Queue, sent *queue.Sent) {
	switch {
	case sent.Duplicate:
		o.drops.Dropped(health.SendsDeduplicated, record, drops.Drop{Original: sent.MessageID,
			Cause: "they reuse a deduplication ID from the last five minutes, and their senders get no error"})
	case record.FIFO || record.Attributes.Delivery == catalog.DeliverExactlyOnce:
		o.drops.Kept(health.SendsDeduplicated, record) // only these queues deduplicate, so others need no count
	}
}

// checkBatchEntry returns an error if one entry of a batch must be rejected.
func checkBatchEntry(record *catalog.Queue, m *protocol.OutgoingMessage) error {
	if err := checkMessage(record, m); err != nil {
		return err
	}
	if messageSize(m) > record.Attributes.MaximumMessageSize {
		return tooLarge(record, "One or more parameters cannot be validated.")
	}
	if findScheduleAttribute(m) != nil {
		return invalidParameterText("A message with a " + scheduleAttribute + " must be sent with SendMessage.")
	}
	return nil
}

// checkSendBatch returns an error if the whole batch must be rejected.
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
			return invalidParameterText(missingParameter("MessageGroupId").Message)
		}
		if !entries[i].DeduplicationID.Set && !record.Attributes.ContentBasedDeduplication {
			return errNoDeduplication
		}
	}
	return nil
}

// encodeMessage converts a valid message to the form that a partition stores. It assigns the message ID, and encrypts
// the content unless encrypter is nil. digest is the MD5 of the body.
func (s *Server) encodeMessage(state *requestState, record *catalog.Queue, encrypter *encryption.Encrypter,
	m *protocol.OutgoingMessage, digest protocol.Digest) queue.Send {
	system := m.SystemAttributes
	if len(system) == 0 { // the only system attribute is the trace header, which defaults to that of the request
		system = protocol.TraceAttributes(state.traceContext)
	}
	send := queue.Send{
		MessageID: protocol.RandomID(s.host.Random),
		SenderID:  senderIDOf(state, m),
		Group:     m.GroupID.Value,
		DelayMs:   partitions.DelayMs(record),
		SizeBytes: uint32(messageSize(m)),
	}
	if m.DelaySeconds.Set && !record.FIFO {
		send.DelayMs = m.DelaySeconds.Value * 1000
	}
	// A topic that forwards a message chooses the first bytes of its ID. When a backup is restored, these bytes show which
	// messages the topic has already delivered. IDPrefix is empty in all other sends.
	copy(send.MessageID[:], m.IDPrefix)

	content := encryption.Message{
		Body:             m.Body,
		BodyJSON:         m.BodyJSON,
		BodyDigest:       digest,
		Attributes:       protocol.EncodeAttributes(protocol.WithoutSchedule(m.Attributes)),
		SystemAttributes: protocol.EncodeAttributes(system),
		DeduplicationID:  deduplicationID(record, m),
	}
	if encrypter != nil {
		s.encryptInto(&send, encrypter, &content)
		if m.DedupScope != "" { // replace the hashed deduplication ID by one that includes the topic's scope
			scoped := content.DeduplicationID + protocol.DedupScopeSeparator + m.DedupScope
			send.DedupID, send.PlaintextDedupID = encrypter.DeduplicationID(scoped)
		}
		return send
	}

	send.Body = content.Body
	send.Attributes = content.Attributes
	send.SystemAttributes = content.SystemAttributes
	send.DedupID = content.DeduplicationID
	if m.DedupScope != "" {
		send.DedupID += protocol.DedupScopeSeparator + m.DedupScope
	}
	return send
}

// senderIDOf returns the SenderId that is stored with a message.
//
// Only a topic sets m.Sender. It may end in a special suffix, which marks the dead letters of a subscription. No other
// sender may have that suffix. But a message that is imported from another SQS service may claim any sender, so
// PublicSender strips the suffix.
func senderIDOf(state *requestState, m *protocol.OutgoingMessage) string {
	if m.Sender != "" {
		return m.Sender
	}
	if sender := queue.PublicSender(state.senderID); sender != "" {
		return sender
	}
	return state.account
}

// deduplicationID returns the deduplication ID of a valid message. On a FIFO queue it defaults to the SHA-256 of the
// body.
func deduplicationID(record *catalog.Queue, m *protocol.OutgoingMessage) string {
	if record.FIFO && !m.DeduplicationID.Set {
		sum := sha256.Sum256(m.Body)
		return hex.EncodeToString(sum[:])
	}
	return m.DeduplicationID.Value
}

// encryptInto encrypts the content of a message and stores the ciphertext in send. send.DedupID gets only a hash of the
// deduplication ID.
//
// Shortly after encryption was turned on, a send may be the retry of an unencrypted one. The partition remembers that
// earlier send by its plain ID. So during this time, send.PlaintextDedupID has the plain ID too.
func (s *Server) encryptInto(send *queue.Send, encrypter *encryption.Encrypter, m *encryption.Message) {
	send.DataKey = encrypter.DataKey()
	send.Body, send.Compressed = encrypter.Encrypt(m)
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
		result.SequenceNumber = protocol.Some(record.SequenceNumber(sent.Seq))
		result.PartitionSeq = sent.Seq
	}
	return result
}
