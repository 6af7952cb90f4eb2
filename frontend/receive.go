package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/consumers"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file has ReceiveMessage. It validates the request against the queue's record (its entry in the catalog), takes
// messages from one of the queue's partitions, decrypts them, and gives each a receipt handle. With encryption, each
// message names the data key that encrypted it, and a frontend receives only messages whose data key it has.

// Evidence:
//   - From AWS's documentation: an explicit WaitTimeSeconds of 0, the limit of messages in flight, the position of a
//     message after three receives, and ReceiveRequestAttemptId.
//   - Observed on AWS: a long poll returns with the first message, and MD5OfMessageAttributes covers only the
//     attributes that are returned.
//   - In one recording of a standard queue, 100 messages came in 13 responses. They were in order within each response,
//     but not across responses.
//   - Not observed: which events wake a long poll.

// receiveMessage handles ReceiveMessage.
func (s *Server) receiveMessage(ctx context.Context, c *caller,
	req *protocol.ReceiveMessageRequest) (protocol.Response, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	// If the memory for responses is used up, and this queue has recently returned large ones, reject the request. That
	// must happen before the receive, which makes messages invisible.
	if s.conns.Full() && s.largeResponses.isMarked(record.ID, c.began) {
		return nil, apierror.ErrOverloaded
	}
	response, err := s.receiveFrom(ctx, &c.requestState, record, req,
		func() *consumers.Consumer { return s.observer.consumerStats(c, record) })
	if c.waited > 0 {
		// A long poll that has waited for this queue must not be retried on a new queue of the same name.
		c.pinnedQueue = record
	}
	return response, err
}

// receiveFrom receives messages for a client or a background worker. consumerStats returns the statistics of the
// consumer, or nil if it is not counted.
func (s *Server) receiveFrom(ctx context.Context, state *requestState, record *catalog.Queue,
	req *protocol.ReceiveMessageRequest, consumerStats func() *consumers.Consumer) (protocol.Response, error) {
	receive, wait, err := parseReceive(record, req)
	if err != nil {
		return nil, err
	}
	// NoRedrive keeps the receive from moving messages to the dead-letter queue. Only background workers ask for that.
	receive.NoRedrive = s.redrives.LacksTarget(ctx, record) || req.NoRedrive
	state.longPoll = wait > 0
	if state.longPoll {
		// park counts the request as a long poll, and no longer as a request in flight. It returns false if there are
		// too many long polls. One of its limits is per client address.
		from := clientSourceOf(ctx)
		if !s.admission.park(from, state.account) {
			return nil, apierror.ErrOverloaded
		}
		defer s.admission.unpark(from, state.account)
	}

	ctx, cancel := context.WithTimeout(ctx, wait+s.config.RequestTimeout)
	defer cancel()
	result, err := s.receiveDecryptable(ctx, state, record, receive, wait)
	if err != nil {
		return nil, err
	}

	found := result.messages
	receivedAt := state.began.Add(state.waited)
	if consumer := consumerStats(); consumer != nil {
		wasIdle := state.waited > 0 || len(found) == 0
		consumer.Receive(len(found), wasIdle, receivedAt) // only counts
	}
	record, err = s.resolver.numberingOfReceived(ctx, record, found)
	if err != nil {
		return nil, err
	}
	messages, err := s.deliver(record, req, result.decrypter, result.partition, found)
	if err != nil {
		return nil, err
	}
	s.largeResponses.markIfLarge(record.ID, found, receivedAt)
	if state.span != nil {
		s.observer.traceReceived(state, found)
	}
	return &protocol.ReceiveMessageResponse{Messages: messages}, nil
}

// parseReceive validates a request. It returns the command for the partition, and how long to wait for messages.
func parseReceive(record *catalog.Queue,
	req *protocol.ReceiveMessageRequest) (*queue.Receive, time.Duration, error) {
	limit, err := checkRange(req.MaxNumberOfMessages, intParameter{
		name: "MaxNumberOfMessages", defaultValue: 1, min: 1, max: receiveMessagesMax,
		reason: "Must be between 1 and 10, if provided.",
	})
	if err != nil {
		return nil, 0, err
	}
	waitSeconds, err := checkRange(req.WaitTimeSeconds, intParameter{
		name: "WaitTimeSeconds", defaultValue: record.Attributes.ReceiveMessageWaitTimeSeconds, min: 0, max: waitSecondsMax,
		reason: "Must be >= 0 and <= 20, if provided.",
	})
	if err != nil {
		return nil, 0, err
	}
	visibility, err := checkRange(req.VisibilityTimeout, intParameter{
		name: "VisibilityTimeout", defaultValue: record.Attributes.VisibilityTimeout, min: 0, max: visibilitySecondsMax,
		reason: "Must be between 0 and 43200, if provided.",
	})
	if err != nil {
		return nil, 0, err
	}

	receive := &queue.Receive{
		Max:             int(limit),
		VisibilityMs:    visibility * 1000,
		QueueVisibility: !req.VisibilityTimeout.Set,
	}
	if record.FIFO {
		if err := checkID(req.AttemptID, "ReceiveRequestAttemptId"); err != nil {
			return nil, 0, err
		}
		receive.AttemptID = req.AttemptID.Value
	}
	return receive, time.Duration(waitSeconds) * time.Second, nil
}

const (
	// unlocksMax bounds how often one receive fetches ("unlocks") missing data keys and tries again. A partition names all
	// the missing keys that it has met, so once is nearly always enough.
	unlocksMax = 4
	// missingKeyPause is the time between two attempts of a long poll that finds only messages which it cannot decrypt.
	missingKeyPause = time.Second
)

// receiveResult has the messages of one receive, which are not decrypted yet.
type receiveResult struct {
	messages  []queue.Message
	partition int                   // where they come from
	decrypter *encryption.Decrypter // has their data keys; nil if encryption is off
}

// receiveDecryptable receives messages that this frontend can decrypt.
//
// The receive command lists the data keys that this frontend has, and partitions skip messages with other keys. If the
// partitions skip some messages but return others, client.Receive succeeds, and the missing keys are fetched in the
// background. If they skip all messages, client.Receive returns a MissingKeysError. receiveDecryptable then fetches the
// missing keys and tries again. If that fetch fails, its error is returned.
func (s *Server) receiveDecryptable(ctx context.Context, state *requestState, record *catalog.Queue,
	receive *queue.Receive, wait time.Duration) (result receiveResult, err error) {
	client := s.partitionsFor(state, record)
	if s.keys == nil {
		result.partition, result.messages, err = client.Receive(ctx, record, receive, wait, &state.waited)
		return result, err
	}

	began := s.host.Clock.Now()
	waitLeft := wait
	unlocks := 0
	for unlocks < unlocksMax {
		result.decrypter, err = s.keys.Decrypter(ctx, record)
		if err != nil {
			return receiveResult{}, err
		}
		receive.Keys = result.decrypter.DataKeys()
		result.partition, result.messages, err = client.Receive(ctx, record, receive, waitLeft, &state.waited)
		missing, ok := errors.AsType[*partitions.MissingKeysError](err)
		if !ok {
			return result, err
		}

		gotKeys, unlockErr := s.keys.Unlock(ctx, record, missing.DataKeys)
		switch {
		case unlockErr != nil:
			return receiveResult{}, unlockErr
		case gotKeys:
			unlocks++
		case waitLeft == 0, s.draining.Load(): // no new keys, and no time to wait for them
			return receiveResult{}, nil // no messages; the client's next poll may reach a frontend that has the keys
		default: // no new keys yet, but the long poll can wait
			pause := min(waitLeft, missingKeyPause)
			if err := node.Wait(ctx, s.host.Clock, pause); err != nil {
				return receiveResult{}, err
			}
			state.waited += pause
		}

		if state.reauthorize != nil { // the caller may have lost its permission meanwhile
			if err := state.reauthorize(record); err != nil {
				return receiveResult{}, err
			}
		}
		waitLeft = max(0, wait-node.Since(s.host.Clock, began))
	}
	return receiveResult{}, err // the last MissingKeysError
}

// decrypt decrypts a received message in place, and returns its body with the MD5 digest. ok is false if the message is
// damaged, or if the decrypter does not have its data key. A DataKey of 0 marks a plaintext message, which is accepted
// only if the account may still have messages from before encryption was turned on.
func (s *Server) decrypt(decrypter *encryption.Decrypter, record *catalog.Queue, m *queue.Message,
	form encryption.BodyForm) (plain encryption.Message, ok bool) {
	isPlaintext := m.DataKey == 0
	if decrypter == nil || isPlaintext && decrypter.Accepts(m.DataKey) { // decrypter is nil if encryption is off
		return encryption.Message{Body: m.Body, BodyDigest: protocol.BodyDigest(m.Body)}, isPlaintext
	}
	plain, err := decrypter.DecryptAs(form, m.DataKey, m.Body)
	if err != nil {
		s.host.Log.Error("a message cannot be decrypted, and was skipped", "queue", record.Name, "seq", m.Seq, "error", err)
		s.keys.ReportUndecryptable(record, "a message cannot be decrypted: "+err.Error())
		return encryption.Message{}, false
	}
	m.Body = plain.Body
	m.Attributes = plain.Attributes
	m.SystemAttributes = plain.SystemAttributes
	m.DedupID = plain.DeduplicationID
	return plain, true
}

// deliver converts a partition's messages to those of the response, with only the requested attributes. It leaves out a
// message that cannot be decrypted, so that the consumer still gets the others.
func (s *Server) deliver(record *catalog.Queue, req *protocol.ReceiveMessageRequest, decrypter *encryption.Decrypter,
	partition int, found []queue.Message) ([]protocol.ReceivedMessage, error) {
	if len(found) == 0 {
		return nil, nil
	}
	form := encryption.PlainBody
	if req.AcceptsBodyJSON {
		form = encryption.StoredBody
	}
	receipts := newReceiptCodec(record)
	messages := make([]protocol.ReceivedMessage, 0, len(found))
	for i := range found {
		m := &found[i]
		plain, ok := s.decrypt(decrypter, record, m, form)
		if !ok {
			continue
		}

		messages = append(messages, protocol.ReceivedMessage{})
		received := &messages[len(messages)-1]
		// ReceivedMs is the time of the receive by the queue's clock. Only the internal queues of topic subscriptions set it.
		// The workers that read those queues also get the time by this host's clock.
		if m.ReceivedMs != 0 {
			received.QueueTime = time.UnixMilli(m.ReceivedMs)
			received.LocalTime = s.host.Clock.Now()
		}
		if m.ReturnedMs != 0 {
			received.ReturnedAt = time.UnixMilli(m.ReturnedMs)
		}
		received.MessageID = m.MessageID
		received.ReceiptHandle = receipts.encode(partitions.Handle{Partition: partition, Handle: m.Handle()})
		received.Body = plain.Body
		received.BodyJSON = plain.BodyJSON
		received.BodyDigest = plain.BodyDigest
		var err error
		received.SystemAttributes, err = s.systemAttributes(record, req.SystemAttributeNames, m)
		if err != nil {
			return nil, err
		}

		if len(req.MessageAttributeNames) == 0 || len(m.Attributes) == 0 {
			continue
		}
		attributes, err := protocol.DecodeAttributes(m.Attributes)
		if err != nil {
			return nil, fmt.Errorf("message %d of partition %d: %w", m.Seq, partition, err)
		}
		received.Attributes = slices.DeleteFunc(attributes, func(a protocol.MessageAttribute) bool {
			return !selectsAttribute(req.MessageAttributeNames, a.Name)
		})
		received.AttributesDigest = protocol.AttributesDigest(received.Attributes)
	}
	return messages, nil
}

// systemAttributes returns the requested system attributes of a message. Unknown names are ignored.
func (s *Server) systemAttributes(record *catalog.Queue, names []string, m *queue.Message) ([]protocol.Pair, error) {
	if len(names) == 0 {
		return nil, nil
	}
	all := slices.Contains(names, "All")
	var pairs []protocol.Pair
	add := func(name, value string) {
		if value != "" && (all || slices.Contains(names, name)) {
			pairs = append(pairs, protocol.Pair{Name: name, Value: value})
		}
	}

	add("SenderId", queue.PublicSender(m.SenderID))
	add("ApproximateFirstReceiveTimestamp", strconv.FormatInt(m.FirstReceiveMs, 10))
	add("ApproximateReceiveCount", strconv.FormatUint(uint64(m.EarlierReceives)+uint64(m.Receive), 10))
	add("SentTimestamp", strconv.FormatInt(m.SentMs, 10))
	add("MessageGroupId", m.Group)
	if source, ok := queue.ParseARN(m.SourceARN); ok {
		add("DeadLetterQueueSourceArn", s.config.queueARN(source.Account, source.Name))
	}
	add("MessageDeduplicationId", deduplicationIDIn(record, m))
	if record.FIFO {
		// A message that was read from a log queue keeps the number that the log gave it, in m.Sequence.
		add("SequenceNumber", protocol.SequenceText(record.SequenceNumber(cmp.Or(m.LogSeq, m.Seq))))
	}
	system, err := protocol.DecodeAttributes(m.SystemAttributes)
	if err != nil {
		return nil, fmt.Errorf("system attributes of message %d: %w", m.Seq, err)
	}
	for i := range system {
		add(system[i].Name, string(system[i].Value))
	}
	return pairs, nil
}

// deduplicationIDIn returns the MessageDeduplicationId that consumers see. Normally that is the ID with which the
// message was sent, even after it has moved to another queue.
//
// A FIFO dead-letter queue shows the message ID instead, as in SQS. A client may send a dead letter back to its old
// queue, with the deduplication ID that it sees. With the original ID, that queue could drop the message as a
// duplicate.
func deduplicationIDIn(record *catalog.Queue, m *queue.Message) string {
	if record.FIFO && m.SourceARN != "" { // only a dead letter has a SourceARN
		return protocol.MessageID(m.MessageID).String()
	}
	return protocol.TrimDedupScope(m.DedupID)
}

// selectsAttribute reports whether one of the patterns matches the name of a message attribute. A pattern is a name,
// "All", "*", or a prefix followed by ".*".
func selectsAttribute(patterns []string, name string) bool {
	for _, pattern := range patterns {
		if pattern == name || pattern == "All" || pattern == "*" {
			return true
		}
		if prefix, ok := strings.CutSuffix(pattern, ".*"); ok && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}
