package operator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/encryption"
	"chasqui/frontend/extension"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file turns stored messages into what people see. Messages are encrypted with data keys, and a message is
// "locked" if this frontend cannot decrypt it.

// Peeked is a message that a user views without receiving it.
//
// Three nested types have this name. queue.Peeked is the message as a backend host stores it. partitions.Peeked embeds
// that, and adds the partition. This type embeds partitions.Peeked, and adds the decrypted content.
type Peeked struct {
	// The embedded message has the decrypted body. Its field Message.Attributes is the encoded form of Attributes below.
	partitions.Peeked
	// Attributes were set by the producer. System has the system attributes that a receive would return.
	Attributes []protocol.MessageAttribute
	System     []protocol.Pair
	// ReceiptHandle can delete the message, unless the message is in flight.
	ReceiptHandle string
	// Locked says that this frontend cannot decrypt the message. It then has neither a body nor attributes.
	Locked bool
}

// messageOpener converts stored messages of one queue to Peeked.
type messageOpener struct {
	rules  extension.Rules
	record *catalog.Queue
	// hasBodies is false if the messages come without their bodies and attributes.
	hasBodies bool
	// decrypter is nil if encryption is off.
	decrypter *encryption.Decrypter
}

// openerFor returns an opener for some stored messages of a queue.
func (s *Service) openerFor(ctx context.Context, record *catalog.Queue, stored []partitions.Peeked,
	hasBodies bool) (opener *messageOpener, err error) {
	opener = &messageOpener{rules: s.frontend.Rules, record: record, hasBodies: hasBodies}
	if hasBodies {
		opener.decrypter, err = s.decrypterFor(ctx, record, stored)
	}
	return opener, err
}

// decrypterFor returns a decrypter for the found messages, after trying to fetch the data keys that are missing. It
// returns nil if encryption is off.
func (s *Service) decrypterFor(ctx context.Context, record *catalog.Queue,
	found []partitions.Peeked) (*encryption.Decrypter, error) {
	keys := s.frontend.Keys()
	if keys == nil {
		return nil, nil
	}
	decrypter, err := keys.Decrypter(ctx, record)
	if err != nil {
		return nil, err
	}

	var missingKeys []uint64
	for i := range found {
		if key := found[i].DataKey; !decrypter.Accepts(key) && !slices.Contains(missingKeys, key) {
			missingKeys = append(missingKeys, key)
		}
	}
	if len(missingKeys) == 0 {
		return decrypter, nil
	}
	if _, err := keys.Unlock(ctx, record, missingKeys); err != nil {
		return decrypter, nil // the messages are shown as locked
	}
	return keys.Decrypter(ctx, record)
}

// open decrypts a message in place, and decodes its attributes.
func (o *messageOpener) open(stored *partitions.Peeked) (m Peeked, err error) {
	m.Peeked = *stored
	if !o.hasBodies {
		m.DedupID = "" // it may be encrypted with the body
		return m, nil
	}
	hasKey := o.decrypter == nil || o.decrypter.Accepts(m.DataKey)
	decrypted := hasKey && m.DataKey == 0 // Decrypt would compute a digest, which a search does not need
	if hasKey && !decrypted {
		decrypted = o.rules.Decrypt(o.decrypter, o.record, &m.Message)
	}
	if !decrypted {
		m.Locked = true
		m.DropBody()
		return m, nil
	}
	m.Attributes, err = protocol.DecodeAttributes(m.Message.Attributes)
	if err != nil {
		return m, fmt.Errorf("message %d of partition %d: %w", m.Seq, m.Partition, err)
	}
	return m, nil
}

// describe adds the receipt handle and the system attributes to an open message.
func (o *messageOpener) describe(m *Peeked) (err error) {
	if m.State != queue.StateDeleted {
		m.ReceiptHandle = o.rules.Receipt(o.record, partitions.Handle{Partition: m.Partition, Handle: m.ToDelete})
	}
	if m.Locked || !o.hasBodies {
		return nil
	}
	m.System, m.DedupID, err = o.rules.SystemAttributes(o.record, &m.Message)
	return err
}

// Address returns the address of the message.
func (m *Peeked) Address() peek.Address {
	return peek.Address{Partition: m.Partition, Seq: m.Seq, ID: m.MessageID}
}

// Fields returns the content of the message, for filters and changes.
func (m *Peeked) Fields() *fields.Message {
	content := &fields.Message{Body: string(m.Body), Group: m.Group, Attributes: map[string]string{}}
	for _, a := range m.Attributes {
		if strings.HasPrefix(a.DataType, "Binary") {
			content.Binary = append(content.Binary, a.Name)
		} else {
			content.Attributes[a.Name] = string(a.Value)
		}
	}
	return content
}

// setFields gives the message the content that Fields has returned, after a change.
func (m *Peeked) setFields(content *fields.Message) {
	m.Body = []byte(content.Body)
	m.Group = content.Group
	for _, name := range slices.Sorted(maps.Keys(content.Attributes)) {
		at := slices.IndexFunc(m.Attributes, func(a protocol.MessageAttribute) bool { return a.Name == name })
		if at < 0 {
			at = len(m.Attributes)
			m.Attributes = append(m.Attributes, protocol.MessageAttribute{Name: name, DataType: "String"})
		}
		m.Attributes[at].Value = []byte(content.Attributes[name])
	}
}

// DecryptStored decrypts a message that was read directly from a backend host's disk, and converts it to the form that
// operators see. The message is locked if it cannot be decrypted or decoded. decrypter may be nil.
func DecryptStored(found queue.Peeked, decrypter *encryption.Decrypter) peek.Message {
	m := Peeked{Peeked: partitions.Peeked{Scanned: queue.Scanned{Peeked: found}}}
	m.Locked = decryptAndDecode(&m, decrypter) != nil
	return m.View()
}

// decryptAndDecode decrypts m if it is encrypted, and sets m.Attributes. Unlike messageOpener, it needs neither a
// frontend nor the queue's record, so it also works on the data directory of a stopped host.
func decryptAndDecode(m *Peeked, decrypter *encryption.Decrypter) (err error) {
	if m.DataKey != 0 { // the message is encrypted
		if decrypter == nil {
			return errNoDataKeys
		}
		plain, err := decrypter.Decrypt(m.DataKey, bytes.Clone(m.Body)) // Decrypt works in place
		if err != nil {
			return err
		}
		m.Body = plain.Body
		m.Message.Attributes = plain.Attributes
		m.DedupID = plain.DeduplicationID
	}
	m.Attributes, err = protocol.DecodeAttributes(m.Message.Attributes)
	return err
}

var errNoDataKeys = errors.New("there are no data keys")

// View converts the message to the form that operators see.
func (m *Peeked) View() peek.Message {
	shown := peek.Message{
		ID:            protocol.MessageID(m.MessageID).String(),
		Partition:     m.Partition,
		Seq:           m.Seq,
		State:         m.State.String(),
		VisibleAt:     time.UnixMilli(m.VisibleAtMs).UTC(),
		Sent:          time.UnixMilli(m.SentMs).UTC(),
		Receives:      m.EarlierReceives + m.Receive, // in earlier queues, and in this one
		Group:         m.Group,
		Source:        m.SourceARN,
		Locked:        m.Locked,
		Schedule:      peek.FormatSchedule(m.Schedule),
		ReceiptHandle: m.ReceiptHandle,
	}
	if m.ArrivedMs != 0 { // only a scan knows these
		shown.Address = m.Address()
		shown.Arrived = time.UnixMilli(m.ArrivedMs).UTC()
	}
	m.DescribeTrail(&shown)
	if m.Locked {
		return shown
	}
	shown.Body = string(m.Body)
	shown.DeduplicationID = protocol.TrimDedupScope(m.DedupID)
	for _, a := range m.Attributes {
		attribute := peek.Attribute{Name: a.Name, DataType: a.DataType}
		if strings.HasPrefix(a.DataType, "Binary") {
			attribute.Binary = a.Value
		} else {
			attribute.Value = string(a.Value)
		}
		shown.Attributes = append(shown.Attributes, attribute)
	}
	return shown
}

// DescribeTrail adds to shown what is known about who has handled the message. For a deleted message, it also sets the
// place that it had in its queue.
func (m *Peeked) DescribeTrail(shown *peek.Message) {
	trail := m.Trail.Value()
	shown.Consumer = trail.Consumer.Name
	shown.Failure = trail.Consumer.Failure
	shown.Cause = peek.Cause{Consumer: trail.Cause.Name, Failure: trail.Cause.Failure}
	shown.Replayed = trail.Replayed
	shown.Replaying = m.State == queue.StateMoving && m.Trail.IsDeleted()
	if m.State != queue.StateDeleted {
		return
	}
	shown.Deleted = time.UnixMilli(trail.Deletion.AtMs).UTC()
	shown.DeletedBy = trail.Deletion.By
	shown.Purged = trail.Deletion.Purged
	shown.Arrived = time.UnixMilli(trail.Deletion.EnqueuedMs).UTC()
	shown.Seq = trail.Deletion.Seq
}
