package source

import (
	"context"
	"strconv"
	"time"

	"chasqui/node"
)

// A source is asked for its counts once a minute, and while producers send to a FIFO queue here, its source always has
// some markers. The counts cannot tell these from a message that is delayed there, or that a consumer holds. So before
// a move ends, "chasqui move end" asks for a look: it sets the attribute SourceLook to the present time. Then no marker
// is sent, and new counts must be 0. Messages that are sent to a FIFO queue here wait meanwhile. A look ends by itself,
// also if the command was interrupted.

const (
	// EmptyCheckTime bounds a look, beside the source's delay. The counts of Amazon SQS can be a minute old.
	EmptyCheckTime = 90 * time.Second
	// EmptyCheckTimeMax includes the longest delay.
	EmptyCheckTimeMax = EmptyCheckTime + delayMax
	// emptyCheckInterval is how often the source is asked for its counts during a look.
	emptyCheckInterval = 2 * time.Second
	// emptyCheckSkew is how far the clock of the frontend that has told the time may be ahead.
	emptyCheckSkew = 30 * time.Second
)

// emptyCheck is the latest one that was asked for. source.mu guards it.
type emptyCheck struct {
	asked     int64 // the attribute
	open      bool  // no marker is sent
	zeroSince time.Time
}

// runEmptyCheck begins, continues or ends a look, and reports whether markers must pause.
func (s *fetchLoop) runEmptyCheck(ctx context.Context) bool {
	asked, _ := strconv.ParseInt(s.record.Attributes.SourceLook, 10, 64) // 0 if there is none
	age := node.Since(s.Host.Clock, time.Unix(asked, 0))
	if asked == 0 || age < -emptyCheckSkew {
		return false
	}
	s.mu.Lock()
	inTime := age < EmptyCheckTime+s.remote.delay()
	if asked != s.emptyCheck.asked {
		s.emptyCheck = emptyCheck{asked: asked, open: inTime}
		s.report.Looked, s.report.Empty = 0, false
	}
	if !inTime {
		s.endEmptyCheck()
	}
	open := s.emptyCheck.open
	s.mu.Unlock()
	if open && node.Since(s.Host.Clock, s.attributesAt) >= emptyCheckInterval {
		_ = s.fetchAttributes(ctx) // people see the error
	}
	return open
}

// endEmptyCheck ends a look that has not led to the end of the move. s.mu is held.
func (s *fetchLoop) endEmptyCheck() {
	if s.emptyCheck.open {
		s.emptyCheck.open, s.report.Looked, s.report.Empty = false, s.emptyCheck.asked, false
		s.inUse()
		s.publishStatus()
	}
}

// recordEmptyCheck notes whether the source has said that it has no messages. Its counts may be too old to include the
// latest markers, and a marker may be lost. So it is empty when all markers are back, or after a minute. s.mu is held.
func (s *fetchLoop) recordEmptyCheck(zero bool) {
	if !s.emptyCheck.open {
		return
	}
	now := s.Host.Clock.Now()
	if !zero || s.emptyCheck.zeroSince.IsZero() {
		s.emptyCheck.zeroSince = now
	}
	s.report.Looked, s.report.Empty = 0, zero && (s.markers.out == 0 ||
		now.Sub(s.emptyCheck.zeroSince) >= attributesInterval)
	if s.report.Empty {
		s.report.Looked = s.emptyCheck.asked
	}
}
