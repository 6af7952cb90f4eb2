package frontend

import (
	"fmt"
	"strconv"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file has SQS's validation rules for messages and batches. Some depend on the queue's attributes, which are in
// its record (its entry in the catalog). The error texts are those of AWS, including their grammar.

// Limits of the message actions, as in SQS.
const (
	// batchEntriesMax is the largest number of entries in a batch.
	batchEntriesMax = 10
	// batchBytesMax bounds the total size of a batch's messages. The queue's MaximumMessageSize applies to each message.
	batchBytesMax = 1 << 20
	// entryIDBytesMax bounds the ID of a batch entry.
	entryIDBytesMax = 80
	// delaySecondsMax bounds the delay of a message, unless its queue permits a longer one.
	delaySecondsMax = 900
	// visibilitySecondsMax bounds a visibility timeout: 12 hours.
	visibilitySecondsMax = 43200
	// receiveMessagesMax is the largest number of messages in one receive.
	receiveMessagesMax = 10
	// waitSecondsMax bounds a long poll.
	waitSecondsMax = 20
	// idBytesMax bounds message group IDs, deduplication IDs and receive attempt IDs.
	idBytesMax = 128
)

// checkEntryIDs validates the number of entries in a batch, and their IDs. id(i) returns the ID of entry i. An error
// rejects the whole batch.
func checkEntryIDs(action string, count int, id func(int) string) error {
	if count == 0 {
		return emptyBatch(action)
	}
	if count > batchEntriesMax {
		return tooManyEntries(count)
	}
	for i := range count {
		text := id(i)
		if text == "" || len(text) > entryIDBytesMax || !onlyBytes(text, isWordByte) {
			return errInvalidEntryID
		}
		for earlier := range i {
			if id(earlier) == text {
				return entryIDRepeated(text)
			}
		}
	}
	return nil
}

// messageSize returns the size of a message for the size limits, in bytes. System attributes do not count.
func messageSize(m *protocol.OutgoingMessage) int {
	return len(m.Body) + protocol.AttributesSize(m.Attributes)
}

// checkMessage validates one message against the rules of the API and of its queue. It does not check the size, because
// that error has a different text in a batch.
func checkMessage(record *catalog.Queue, m *protocol.OutgoingMessage) error {
	if len(m.Body) == 0 {
		return missingParameter("MessageBody")
	}
	if !protocol.ValidText(m.Body) {
		return errInvalidContents
	}
	if err := protocol.CheckAttributes(m.Attributes); err != nil {
		return err
	}
	if err := checkSystemAttributes(m.SystemAttributes); err != nil {
		return err
	}
	if err := checkDelay(record, m.DelaySeconds); err != nil {
		return err
	}
	if err := checkID(m.GroupID, "MessageGroupId"); err != nil {
		return err
	}
	if err := checkID(m.DeduplicationID, "MessageDeduplicationId"); err != nil {
		return err
	}
	if record.FIFO {
		return checkFifoMessage(record, m)
	}
	if record.Attributes.Delivery == catalog.DeliverExactlyOnce { // a standard queue that deduplicates
		if !m.DeduplicationID.Set {
			return errNeedsDeduplication
		}
		return nil
	}
	if m.DeduplicationID.Set {
		return invalidParameter(m.DeduplicationID.Value, "MessageDeduplicationId",
			"The request include parameter that is not valid for this queue type.")
	}
	return nil
}

// checkDelay validates the DelaySeconds of a message.
func checkDelay(record *catalog.Queue, delay protocol.Optional[int64]) error {
	delayMax := int64(max(delaySecondsMax, record.Attributes.MaximumDelay))
	inRange := delay.Value >= 0 && delay.Value <= delayMax
	if !delay.Set || inRange {
		return nil
	}
	reason := fmt.Sprintf("DelaySeconds must be >= 0 and <= %d.", delayMax)
	if delay.Value > delayMax && !record.FIFO { // only a standard queue can raise its MaximumDelay
		reason += " A longer delay needs the queue's " + delayAttribute + "."
	}
	return invalidParameter(strconv.FormatInt(delay.Value, 10), "DelaySeconds", reason)
}

// checkFifoMessage has the additional rules of FIFO queues.
func checkFifoMessage(record *catalog.Queue, m *protocol.OutgoingMessage) error {
	if !m.GroupID.Set {
		return missingParameter("MessageGroupId")
	}
	if !m.DeduplicationID.Set && !record.Attributes.ContentBasedDeduplication {
		return errNoDeduplication
	}
	if m.DelaySeconds.Value > 0 {
		return invalidParameter(strconv.FormatInt(m.DelaySeconds.Value, 10), "DelaySeconds",
			"The request include parameter that is not valid for this queue type.")
	}
	return nil
}

// checkSystemAttributes validates the system attributes of a message. SQS allows only one, the trace header.
func checkSystemAttributes(attributes []protocol.MessageAttribute) error {
	for i := range attributes {
		if attributes[i].Name != protocol.TraceAttribute {
			return invalidParameterText("Message system attribute name '" + attributes[i].Name + "' is invalid.")
		}
		if attributes[i].DataType != "String" || len(attributes[i].Value) == 0 {
			return invalidParameterText("Message system attribute '" + protocol.TraceAttribute +
				"' must contain a non-empty value of type 'String'.")
		}
		if len(attributes[i].Value) > protocol.TraceBytesMax {
			return invalidParameterText("Message system attribute '" + protocol.TraceAttribute + "' must be at most " +
				strconv.Itoa(protocol.TraceBytesMax) + " bytes long.")
		}
	}
	return protocol.CheckAttributes(attributes)
}

// checkID validates an optional message group ID, deduplication ID or receive attempt ID.
func checkID(id protocol.Optional[string], parameter string) error {
	if !id.Set {
		return nil
	}
	if id.Value != "" && len(id.Value) <= idBytesMax && onlyBytes(id.Value, isIDByte) {
		return nil
	}
	return invalidParameter(id.Value, parameter,
		parameter+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")
}

// isIDByte reports whether c is a letter, digit or punctuation mark of ASCII.
func isIDByte(c byte) bool { return c > ' ' && c < 0x7f }

// tooLarge returns the error for a message above the queue's MaximumMessageSize.
func tooLarge(record *catalog.Queue, prefix string) error {
	reason := "Message must be shorter than " + strconv.Itoa(record.Attributes.MaximumMessageSize) + " bytes."
	return apierror.Because(apierror.InvalidParameter, prefix, reason)
}

// intParameter describes an optional integer parameter of a request.
type intParameter struct {
	name         string
	defaultValue int
	min, max     int64  // inclusive
	reason       string // explains the range in the error for another value
}

// checkRange returns the given value of a parameter, or its default. It returns an error if the value is out of range.
func checkRange(given protocol.Optional[int64], parameter intParameter) (int64, error) {
	if !given.Set {
		return int64(parameter.defaultValue), nil
	}
	if given.Value < parameter.min || given.Value > parameter.max {
		return 0, invalidParameter(strconv.FormatInt(given.Value, 10), parameter.name, parameter.reason)
	}
	return given.Value, nil
}
