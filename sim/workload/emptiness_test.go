package workload

import (
	"testing"
	"time"

	"chasqui/linearizability"

	"github.com/stretchr/testify/require"
)

func TestAQueueIsKnownToBeEmpty(t *testing.T) {
	const s = time.Second
	type step = func(*emptiness)
	receive := func(id, token, handle string, until time.Duration) func(*emptiness) {
		return func(l *emptiness) {
			l.received(&linearizability.Message{MessageID: id, Body: token, Handle: handle}, until)
		}
	}
	polls := func(began ...time.Duration) func(*emptiness) {
		return func(l *emptiness) {
			for _, at := range began {
				l.empty(at)
			}
		}
	}
	coming := func(id, handle string, until time.Duration) func(*emptiness) {
		return func(l *emptiness) { l.mayCome(&linearizability.Message{MessageID: id, Handle: handle}, until) }
	}
	deleted := func(id, handle string) func(*emptiness) { return func(l *emptiness) { l.deleted(id, handle) } }
	for name, test := range map[string]struct {
		steps   []step
		drained bool
	}{
		"nothing happened":     {nil, false},
		"three empty polls":    {[]step{polls(1*s, 2*s, 3*s)}, true},
		"two empty polls":      {[]step{polls(1*s, 2*s)}, false},
		"received and deleted": {[]step{receive("1", "a", "h", s), deleted("1", "h"), polls(1*s, 2*s, 3*s)}, true},
		"received and held":    {[]step{receive("1", "a", "h", 5*s), polls(1*s, 2*s, 3*s)}, false},
		"held until the polls": {[]step{receive("1", "a", "h", 5*s), polls(6*s, 7*s, 8*s)}, true},
		"deleted with an old handle": {[]step{receive("1", "a", "g", 2*s), receive("1", "a", "h", 5*s),
			deleted("1", "g"), polls(3*s, 4*s, 5*s)}, false},
		"held longer": {[]step{receive("1", "a", "h", 1*s), func(l *emptiness) {
			l.changed("1", 9*s)
		}, polls(3*s, 4*s, 5*s)}, false},
		"it may still move here": {[]step{coming("1", "h", 9*s), polls(2*s, 3*s, 4*s)}, false},
		"it would have come":     {[]step{coming("1", "h", 1*s), polls(2*s, 3*s, 4*s)}, true},
		"it came": {[]step{coming("1", "g", 9*s), receive("1", "a", "h", 2*s),
			polls(3*s, 4*s, 5*s)}, true},
		"it was deleted in the source": {[]step{coming("1", "h", 9*s), func(l *emptiness) { l.stays("1", "h") },
			polls(2*s, 3*s, 4*s)}, true},
		"deleted there with an old handle": {[]step{coming("1", "h", 9*s), func(l *emptiness) { l.stays("1", "g") },
			polls(2*s, 3*s, 4*s)}, false},
		"an unanswered receive":           {[]step{func(l *emptiness) { l.unsettled(1 * s) }, polls(4*s, 5*s, 6*s)}, false},
		"an unanswered receive, long ago": {[]step{func(l *emptiness) { l.unsettled(1 * s) }, polls(7*s, 8*s, 9*s)}, true},
		"a message between the polls":     {[]step{polls(1*s, 2*s), receive("1", "a", "h", 0), polls(3 * s)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newEmptiness()
			for _, step := range test.steps {
				step(l)
			}
			require.Equal(t, test.drained, l.drained())
		})
	}
}

func TestAQueueIsNotEmptyWhileAnEarlierReceiveHasNoResponse(t *testing.T) {
	l, earlier, later := newEmptiness(), new(thread), new(thread)
	l.receiving[earlier] = false
	for range emptyPolls {
		l.empty(time.Second)
		l.receiving[later] = false
	}
	require.False(t, l.drained())
	delete(l.receiving, earlier)
	require.True(t, l.drained())
}
