package topics

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

func TestAClockThatIsFarAheadEndsNoRetries(t *testing.T) {
	const day = 24 * time.Hour
	s := &Service{host: nodetest.RealHost(t)}
	for age, expires := range map[time.Duration]bool{
		13 * day: false, 14*day - time.Minute: true, 20 * day: true, 365 * day: false,
	} {
		m := &protocol.ReceivedMessage{
			SystemAttributes: []protocol.Pair{{Name: "SentTimestamp", Value: "0"}},
			QueueTime:        time.Unix(0, 0).Add(age), LocalTime: s.host.Clock.Now(),
		}
		require.Equal(t, expires, s.expiresSoon(m), age)
	}
}

func TestAClockThatJumpsWhileAMessageIsHeldEndsNoRetries(t *testing.T) {
	s := &Service{host: nodetest.RealHost(t)}
	require.False(t, s.expiresSoon(&protocol.ReceivedMessage{
		SystemAttributes: []protocol.Pair{{Name: "SentTimestamp", Value: "0"}},
		QueueTime:        time.Unix(1, 0), LocalTime: s.host.Clock.Now().Add(-20 * 24 * time.Hour),
	}))
}

// A release before level 10 may have delivered the message already, so its retries must keep that release's scope.
func TestAnUnscopedMessageKeepsItsDeduplicationScope(t *testing.T) {
	sub := &subscription{record: &catalog.Queue{}, settings: settings{
		subscriptionRaw: isTrue, subscriptionEndpoint: "arn:aws:sqs:us-east-1:000000000000:q.fifo",
	}}
	m := &published{Message: &sns.Message{}, sequence: "7"}
	entry, err := new(Service).queueMessage(t.Context(), sub, sub.queue(), m)
	require.NoError(t, err)
	require.Equal(t, "7", entry.DedupScope)
}

func TestAMessageAgesWhileItIsHeld(t *testing.T) {
	s := &Service{host: nodetest.RealHost(t)}
	m := &protocol.ReceivedMessage{
		SystemAttributes: []protocol.Pair{{Name: "SentTimestamp", Value: "0"}},
		QueueTime:        time.Unix(retentionSeconds-2*expiryMarginSeconds, 0), LocalTime: s.host.Clock.Now(),
	}
	require.False(t, s.expiresSoon(m))
	m.LocalTime = m.LocalTime.Add(-90 * time.Minute)
	require.True(t, s.expiresSoon(m))
}
