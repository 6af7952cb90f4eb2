package exam

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// at returns an event of message a, with its second receive if the name is a2.
func at(seconds int, happened what, message string, receive int) event {
	moment := time.Unix(int64(seconds), 0)
	return event{at: moment, what: happened, message: message, receive: receive, until: moment.Add(10 * time.Second),
		request: message, content: content{number: uint64(message[0]-'a') + 1}}
}

func TestOnlyWhatIsProvenIsAFault(t *testing.T) {
	first := func(e event) event { e.request = "one answer"; return e }
	inGroup := func(message string) event {
		e := at(0, sent, message, 0)
		e.group, e.bodyIdentity, e.deduplication = "g", message, message
		return e
	}
	repeat := func(happened what, message, deduplication string) event {
		e := at(1, happened, message, 0)
		e.group, e.bodyIdentity, e.deduplication = "g", "the same", deduplication
		return e
	}
	for _, c := range []struct {
		name   string
		queue  Promise
		events []event
		rules  []Rule
	}{
		{"a delete in time", Standard, []event{at(0, received, "a", 1), at(9, deleted, "a", 1)}, nil},
		{"late, but the message had not come again", Standard, []event{at(0, received, "a", 1), at(12, deleted, "a", 1)},
			nil},
		{"late, and another consumer has it", Standard,
			[]event{at(0, received, "a", 1), at(10, received, "a", 2), at(12, deleted, "a", 1)}, []Rule{InTime}},
		{"a late extension", Standard,
			[]event{at(0, received, "a", 1), at(10, received, "a", 2), at(12, extended, "a", 1)}, []Rule{InTime}},
		{"a late delete that a FIFO queue refuses", FIFO,
			[]event{at(0, received, "a", 1), at(10, received, "a", 2), at(12, expired, "a", 1)}, []Rule{InTime}},
		{"an extension in time", Standard,
			[]event{at(0, received, "a", 1), at(9, extended, "a", 1), at(12, deleted, "a", 1)}, nil},
		{"in time, and a copy of the exam is out", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2), at(9, deleted, "a", 1)}, nil},
		{"late, and a copy of the exam is out", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2),
				at(12, deleted, "a", 1)}, []Rule{InTime}},
		{"in time, and asked again because the exam has kept it", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, kept, "a", 1),
				at(2, received, "a", 2), at(12, deleted, "a", 1)}, nil},
		{"late, after the copy came again by itself", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2), at(11, received, "a", 3),
				at(12, deleted, "a", 1)}, []Rule{InTime}},
		{"late, after an extension in time failed because the consumer of the copy had deleted the message", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2), at(2, deleted, "a", 2),
				at(5, expired, "a", 1), at(11, expired, "a", 1), at(12, deleted, "a", 1)}, nil},
		{"late, after the consumer of the copy had deleted the message, and without an extension", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2), at(2, deleted, "a", 2),
				at(12, deleted, "a", 1)}, []Rule{InTime}},
		{"in time, and repeated late because the answer got lost", Standard,
			[]event{at(0, received, "a", 1), at(0, copied, "a", 1), at(1, received, "a", 2), at(9, deleted, "a", 1),
				at(9, deleteLost, "a", 1), at(12, deleted, "a", 1)}, nil},
		{"late, because the exam has refused the delete", Standard,
			[]event{at(0, received, "a", 1), at(9, refused, "a", 1), at(10, received, "a", 2), at(12, deleted, "a", 1)}, nil},
		{"late, because the exam has refused a request about another message, for which the consumer tried again", Standard,
			[]event{at(0, received, "a", 1), at(0, received, "b", 1), at(9, refused, "b", 1), at(10, received, "a", 2),
				at(11, deleted, "b", 1), at(12, deleted, "a", 1)}, nil},
		{"late, because the answer to the delete of another message got lost", FIFO,
			[]event{at(0, received, "a", 1), at(0, received, "b", 1), at(9, deleted, "b", 1), at(9, deleteLost, "b", 1),
				at(10, received, "a", 2), at(11, deleted, "b", 1), at(12, expired, "a", 1)}, nil},
		{"late, before the exam has refused a request about another message", Standard,
			[]event{at(0, received, "a", 1), at(1, received, "b", 1), at(10, received, "a", 2), at(10, refused, "b", 1),
				at(12, deleted, "a", 1)}, []Rule{InTime}},

		{"a later message of the group is deleted, and the earlier one comes again", FIFO, []event{
			inGroup("a"), inGroup("b"), first(at(1, received, "a", 1)), first(at(1, received, "b", 1)),
			at(2, deleted, "b", 1), at(11, received, "a", 2),
		}, []Rule{InOrder}},
		{"deletes that overtake one another", FIFO, []event{
			inGroup("a"), inGroup("b"), first(at(1, received, "a", 1)), first(at(1, received, "b", 1)),
			at(2, deleted, "b", 1), at(3, deleted, "a", 1),
		}, nil},
		{"a consumer is done with a later message after the earlier one has come again", FIFO, []event{
			inGroup("a"), inGroup("b"), first(at(1, received, "a", 1)), first(at(1, received, "b", 1)),
			at(2, received, "a", 2), at(3, deleted, "b", 1),
		}, nil},
		{"the exam has refused the delete of the earlier one", FIFO, []event{
			inGroup("a"), inGroup("b"), first(at(1, received, "a", 1)), first(at(1, received, "b", 1)),
			at(2, entryFailed, "a", 1), at(2, deleted, "b", 1),
			at(11, received, "a", 2),
		}, nil},

		{"a repeat with another deduplication ID", FIFO, []event{repeat(sendLost, "a", "1"), repeat(sent, "b", "2")},
			[]Rule{SameID}},
		{"a repeat with the same one, and then the same body again", FIFO,
			[]event{repeat(sendLost, "a", "1"), repeat(sent, "a", "1"), repeat(sent, "b", "2")}, nil},
		{"an equal body of another producer comes before the repeat", FIFO,
			[]event{repeat(sendLost, "a", "1"), repeat(sent, "b", "2"), repeat(sent, "a", "1")}, nil},
		{"a body that is sent again and again", FIFO,
			[]event{repeat(sendLost, "a", "1"), repeat(sent, "b", "2"), repeat(sent, "c", "3")}, nil},
	} {
		var rules []Rule
		for _, fault := range faultsOf(c.queue, c.events) {
			rules = append(rules, fault.rule)
		}
		require.Equal(t, c.rules, rules, c.name)
	}
}
