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
	"chasqui/frontend/consumers"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level/feature"
)

// receiveMessage answers ReceiveMessage.
func (s *Server) receiveMessage(ctx context.Context, c *caller,
	q *protocol.ReceiveMessageRequest) (protocol.Response, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	if s.conns.Full() && s.largeAnswers.has(record.ID, c.began) {
		return nil, errOverloaded // before it takes messages for which the answer has no room
	}
	response, err := s.receiveFrom(ctx, &c.requestState, record, q,
		func() *consumers.Consumer { return s.consumerOf(c, record) })
	if c.waited > 0 {
		c.pinnedQueue = record
	}
	return response, err
}

// receiveFrom takes messages of a queue. consumerOf returns what counts them, or nil.
func (s *Server) receiveFrom(ctx context.Context, w *requestState, record *catalog.Queue,
	q *protocol.ReceiveMessageRequest,
	consumerOf func() *consumers.Consumer) (protocol.Response, error) {
	receive, wait, err := receiveOf(record, q)
	if err != nil {
		return nil, err
	}
	receive.NoRedrive = q.Spares && s.records.Level() >= feature.ExplicitFailures
	w.longPoll = wait > 0
	if w.longPoll {
		from := sourceIn(ctx)
		if !s.admission.park(from, w.account) {
			return nil, errOverloaded
		}
		defer s.admission.unpark(from, w.account)
	}
	ctx, cancel := context.WithTimeout(ctx, wait+s.config.RequestTimeout)
	defer cancel()
	decrypter, partition, found, err := s.receiveDecryptable(ctx, w, record, receive, wait)
	if err != nil {
		return nil, err
	}
	if consumer := consumerOf(); consumer != nil {
		consumer.Receive(len(found), w.waited > 0 || len(found) == 0, w.began.Add(w.waited))
	}
	s.largeAnswers.note(record.ID, found, w.began.Add(w.waited))
	messages, err := s.deliver(record, q, decrypter, partition, found)
	if err != nil {
		return nil, err
	}
	if w.traced != nil {
		s.traceReceived(w, found)
	}
	return &protocol.ReceiveMessageResponse{Messages: messages}, nil
}

// receiveOf checks a request. It returns the receive for the partition, and how long to wait for messages.
func receiveOf(record *catalog.Queue, q *protocol.ReceiveMessageRequest) (*queue.Receive, time.Duration, error) {
	most, err := checkRange(q.MaxNumberOfMessages, 1, 1, receivedMax, "MaxNumberOfMessages",
		"Must be between 1 and 10, if provided.")
	if err != nil {
		return nil, 0, err
	}
	waitSeconds, err := checkRange(q.WaitTimeSeconds, record.Attributes.ReceiveMessageWaitTimeSeconds, 0, waitSecondsMax,
		"WaitTimeSeconds", "Must be >= 0 and <= 20, if provided.")
	if err != nil {
		return nil, 0, err
	}
	visibility, err := checkRange(q.VisibilityTimeout, record.Attributes.VisibilityTimeout, 0, visibilitySecondsMax,
		"VisibilityTimeout", "Must be between 0 and 43200, if provided.")
	if err != nil {
		return nil, 0, err
	}
	receive := &queue.Receive{Max: int(most), VisibilityMs: visibility * 1000, QueueVisibility: !q.VisibilityTimeout.Set}
	if record.FIFO {
		if err := checkID(q.AttemptID, "ReceiveRequestAttemptId"); err != nil {
			return nil, 0, err
		}
		receive.AttemptID = q.AttemptID.Value
	}
	return receive, time.Duration(waitSeconds) * time.Second, nil
}

const (
	// unlocksMax bounds how often a receive is tried again with more data keys. The partitions name all keys that they
	// meet, so one more receive is nearly always enough.
	unlocksMax = 4
	// lockedPause is the time between two receives of a long poll that finds only messages which cannot be decrypted.
	lockedPause = time.Second
)

// receiveDecryptable receives messages that this server can decrypt. The decrypter decrypts them; it is nil if none is
// encrypted.
//
// The partitions deliver, count and remove only such messages. If there are no others, take gets their data keys first.
// The caller then learns of a key that cannot be had. If there are, the keys are fetched for later receives.
func (s *Server) receiveDecryptable(ctx context.Context, w *requestState, record *catalog.Queue, receive *queue.Receive,
	wait time.Duration) (decrypter *encryption.Decrypter, partition int, found []queue.Message, err error) {
	reached := s.partitionsFor(w, record)
	if s.keys == nil {
		partition, found, err = reached.Receive(ctx, record, receive, wait, &w.waited)
		return nil, partition, found, err
	}
	began, left := s.host.Clock.Now(), wait
	for unlocks := 0; unlocks < unlocksMax; left = max(0, wait-node.Since(s.host.Clock, began)) {
		if decrypter, err = s.keys.Decrypter(ctx, record); err != nil {
			return nil, 0, nil, err
		}
		receive.Keys = decrypter.DataKeys()
		partition, found, err = reached.Receive(ctx, record, receive, left, &w.waited)
		var locked *partitions.MissingKeysError
		if !errors.As(err, &locked) {
			return decrypter, partition, found, err
		}
		more, err := s.keys.Unlock(ctx, record, locked.DataKeys)
		switch {
		case err != nil:
			return nil, 0, nil, err
		case more:
			unlocks++
		case left == 0, s.draining.Load(): // the client finds another frontend, which may have the keys
			return nil, 0, nil, nil
		default:
			pause := min(left, lockedPause)
			if err := node.Wait(ctx, s.host.Clock, pause); err != nil {
				return nil, 0, nil, err
			}
			w.waited += pause
		}
		if w.reauthorize != nil { // the caller may have lost its rights meanwhile
			if err := w.reauthorize(record); err != nil {
				return nil, 0, nil, err
			}
		}
	}
	return nil, 0, nil, err
}

// decrypt decrypts a received message in place and returns the digest of its body. ok is false if the message is
// damaged, or is none of those that the server asked for.
func (s *Server) decrypt(decrypter *encryption.Decrypter, record *catalog.Queue,
	m *queue.Message) (digest protocol.Digest, ok bool) {
	if decrypter == nil || m.DataKey == 0 && decrypter.Accepts(0) {
		return protocol.BodyDigest(m.Body), m.DataKey == 0
	}
	opened, err := decrypter.Decrypt(m.DataKey, m.Body)
	if err != nil {
		s.host.Log.Error("a message cannot be decrypted, and was skipped", "queue", record.Name, "seq", m.Seq, "error", err)
		s.keys.ReportUndecryptable(record, "a message cannot be decrypted: "+err.Error())
		return protocol.Digest{}, false
	}
	m.Body, m.Attributes, m.SystemAttributes, m.DedupID = opened.Body, opened.Attributes, opened.SystemAttributes,
		opened.DeduplicationID
	return opened.BodyDigest, true
}

// deliver turns the messages of a partition into those of the answer. They have only the attributes that were asked
// for. A message that is damaged is left out: it must not keep the others from their consumer.
func (s *Server) deliver(record *catalog.Queue, q *protocol.ReceiveMessageRequest, decrypter *encryption.Decrypter,
	partition int,
	found []queue.Message) ([]protocol.ReceivedMessage, error) {
	if len(found) == 0 {
		return nil, nil
	}
	receipts := newReceiptCodec(record)
	messages := make([]protocol.ReceivedMessage, 0, len(found))
	for i := range found {
		m := &found[i]
		digest, ok := s.decrypt(decrypter, record, m)
		if !ok {
			continue
		}
		messages = append(messages, protocol.ReceivedMessage{})
		received := &messages[len(messages)-1]
		if m.ReceivedMs != 0 {
			received.QueueTime, received.LocalTime = time.UnixMilli(m.ReceivedMs), s.host.Clock.Now()
		}
		received.MessageID = m.MessageID
		received.ReceiptHandle = receipts.encode(partitions.Handle{Partition: partition, Handle: m.Handle()})
		received.Body = m.Body
		received.BodyDigest = digest
		var err error
		if received.SystemAttributes, err = s.systemAttributes(record, q.SystemAttributeNames, m); err != nil {
			return nil, err
		}
		if len(q.MessageAttributeNames) == 0 || len(m.Attributes) == 0 {
			continue
		}
		attributes, err := protocol.DecodeAttributes(m.Attributes)
		if err != nil {
			return nil, fmt.Errorf("message %d of partition %d: %w", m.Seq, partition, err)
		}
		received.Attributes = slices.DeleteFunc(attributes, func(a protocol.MessageAttribute) bool {
			return !wanted(q.MessageAttributeNames, a.Name)
		})
		received.AttributesDigest = protocol.AttributesDigest(received.Attributes)
	}
	return messages, nil
}

// systemAttributes returns the system attributes of a message that were asked for. Unknown names are ignored.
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
		add("DeadLetterQueueSourceArn", s.queueARN(source.Account, source.Name))
	}
	add("MessageDeduplicationId", deduplicationIDIn(record, m))
	if record.FIFO {
		add("SequenceNumber", protocol.SequenceText(cmp.Or(m.Sequence, m.Seq)))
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

// deduplicationIDIn returns the ID that a queue shows. Messages have one in queues that deduplicate, and in those to
// which their messages move. In a FIFO dead-letter queue SQS shows another one: if a client sends the message to its
// old queue again with that, it is not taken for a duplicate.
func deduplicationIDIn(record *catalog.Queue, m *queue.Message) string {
	if record.FIFO && m.SourceARN != "" {
		return protocol.MessageID(m.MessageID).String()
	}
	return trimDedupScope(m.DedupID)
}

// wanted reports whether one of the patterns selects an attribute. A pattern is a name, "All", ".*", "*", or a prefix
// and ".*".
func wanted(patterns []string, name string) bool {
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
