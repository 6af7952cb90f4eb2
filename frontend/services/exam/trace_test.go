package exam

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/history"
)

// trace returns what "chasqui msg trace -o json" prints of a message: an event each second from a time on.
func trace(t *testing.T, queue string, from int64, events ...history.Event) string {
	t.Helper()
	var moments []tracedEvent
	for i := range events {
		at := time.Unix(from+int64(i), 0).UTC()
		moments = append(moments, tracedEvent{at, queue, events[i].Name(), events[i].String()})
	}
	text, err := json.MarshalIndent(moments, "", "  ")
	require.NoError(t, err)
	return string(text) + "\n"
}

func TestTheKindOfAnEventDecidesAndNotItsText(t *testing.T) {
	const reworded = `[{"queue": "q", "kind": "sent", "event": "a"}, {"queue": "q", "kind": "sent-again", "event": "b"}]`
	steps, left, err := Replay([]byte(reworded), []string{"q"})
	require.NoError(t, err)
	require.Equal(t, []Step{{Surprise: LostSend, Message: 1}}, steps)
	require.Empty(t, left)
}

func TestATraceOfLevel12HasOnlyTexts(t *testing.T) {
	for text, want := range map[string]history.Name{
		"sent":                                   history.NameSent,
		"sent again, and recognised as a repeat": history.NameSentAgain,
		"received, receive count 2":              history.NameReceived,
		"given back by its consumer":             history.NameReleased,
		"kept by its consumer for another 30 s":  history.NameExtended,
		"deleted":                                history.NameDeleted,
		"came from another queue":                history.NameArrived,

		"a delete was refused, because the consumer had taken too long": history.NameDeleteRefused,
		"received too often: on its way to the dead-letter queue d":     history.NameUnknown,
	} {
		require.Equal(t, want, kindOfText(text), text)
	}
}

func TestATraceBecomesSteps(t *testing.T) {
	sent, deleted := history.Event{Kind: history.Sent}, history.Event{Kind: history.Deleted}
	received := func(n uint32) history.Event { return history.Event{Kind: history.Received, Number: n} }
	back, kept := history.Event{Kind: history.Hidden}, history.Event{Kind: history.Hidden, Number: 30}
	for _, c := range []struct {
		name, traces string
		queues       []string
		steps, left  string
	}{
		{"a second delivery before the delete", trace(t, "orders", 1, sent, received(1), kept, received(2), deleted),
			[]string{"orders"}, "copy:1", ""},
		{"in tests that use another name", trace(t, "orders-prod", 1, sent, received(1), received(2), deleted),
			[]string{"orders"}, "copy:1", ""},
		{"one after it", trace(t, "orders", 1, sent, received(1), deleted, received(2), deleted), []string{"orders"},
			"again:1", ""},
		{"on a FIFO queue", trace(t, "a.fifo", 1, sent, history.Event{Kind: history.SentAgain}, received(1), received(2),
			history.Event{Kind: history.DeleteRefused}, deleted), []string{"a.fifo"}, "lost-send:1,refused-delete:1",
			"message 1: how long the work took"},
		{"a later message passes, and the traces have another order", trace(t, "orders", 3, sent, received(1), deleted) +
			trace(t, "orders", 1, sent, kept, kept, kept, received(1), deleted), []string{"orders"}, "overtaken:1", ""},
		{"what the consumer or an operator did", trace(t, "orders", 1, received(2), back, received(3),
			history.Event{Kind: history.Purged}), []string{"orders"}, "",
			"message 1: what happened before the first event of the trace; message 1: that the consumer released it, " +
				"which is up to the consumer; message 1: removed by a purge"},
		{"two queues", trace(t, "bills", 1, sent, received(1), received(2)) + trace(t, "orders", 2, sent, received(1),
			received(2), received(3)), []string{"orders", "bills"}, "copy:bills:1,copy:orders:1,copy:orders:1", ""},
	} {
		steps, left, err := Replay([]byte(c.traces), c.queues)
		require.NoError(t, err, c.name)
		require.Equal(t, c.steps, StepsText(steps), c.name)
		require.Equal(t, c.left, strings.Join(left, "; "), c.name)
		_, err = ParseSteps(StepsText(steps), c.queues)
		require.NoError(t, err, c.name)
	}
	for text, says := range map[string]string{
		"":                                  "no message events",
		"[]":                                "no message events",
		"TIME  QUEUE":                       "msg trace -o json",
		`[{"time": 7}]`:                     "msg trace -o json",
		trace(t, "bills", 1, sent, deleted): "name it with --queue",
	} {
		_, _, err := Replay([]byte(text), []string{"orders", "letters"})
		require.ErrorContains(t, err, says)
	}
}
