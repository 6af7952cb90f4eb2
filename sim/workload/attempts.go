package workload

import (
	"slices"
	"time"
)

// A FIFO source repeats its answer to a receive with the same ReceiveRequestAttemptId, and does not count the repeat.

// attempt is the latest answer with messages that a ReceiveRequestAttemptId has got.
type attempt struct {
	at     time.Duration
	answer receiveAnswer
}

// repeat returns the answer that a receive must repeat, if there is one. began is when the receive came.
func (s *source) repeat(ask *sourceRequest, began, now time.Duration) (answer receiveAnswer, ok bool) {
	earlier, known := s.attempts[ask.ReceiveRequestAttemptID]
	if !known {
		return answer, false
	}
	if slices.ContainsFunc(earlier.answer.Messages, func(got receivedMessage) bool {
		m := s.handles[got.ReceiptHandle]
		return m.deleted || m.hiddenUntil <= now || s.handleOf(m) != got.ReceiptHandle
	}) {
		return answer, began < earlier.at // an older request of this attempt gets no other messages
	}
	for _, got := range earlier.answer.Messages {
		s.hide(s.handles[got.ReceiptHandle], now, ask)
	}
	return earlier.answer, true
}

// remember keeps an answer for repeats.
func (s *source) remember(ask *sourceRequest, answer receiveAnswer, now time.Duration) {
	if s.fifo && ask.ReceiveRequestAttemptID != "" && len(answer.Messages) > 0 {
		s.attempts[ask.ReceiveRequestAttemptID] = attempt{now, answer}
	}
}
