package source

import (
	"time"

	"chasqui/frontend/protocol"
)

// If the answer to a receive is lost, its messages are hidden at the source, and the receive has counted there. They
// would come two minutes later, or not at all: the source may move them to its dead-letter queue, and the next messages
// of their groups overtake them. A FIFO queue repeats its answer if it is asked with the same ReceiveRequestAttemptId,
// and does not count that. So each receive first repeats one that has failed.

// attempt is a receive from a FIFO source, with its repeats. It has no ID for other sources.
type attempt struct {
	id string
	// over is when the source has ended the requests that were not answered. Until then these may still get messages.
	over time.Time
}

// nextAttempt returns the attempt of the next receive, and how long that may wait for messages. A new attempt begins
// only if none is to be repeated, so there are at most receivesMax.
func (s *source) nextAttempt() (attempt, time.Duration) {
	if !s.client.isFIFO() {
		return attempt{}, pollTime
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.attempts) == 0 {
		s.attempts = append(s.attempts, attempt{id: protocol.RandomID(s.Host.Random).String()})
	}
	first := s.attempts[0]
	if s.attempts = s.attempts[1:]; len(s.attempts) > 0 || s.over {
		return first, pause
	}
	return first, pollTime
}

// repeat has an attempt repeated.
func (s *source) repeat(a attempt) {
	if a.id == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts = append(s.attempts, a)
}
