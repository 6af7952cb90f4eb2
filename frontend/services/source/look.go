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
	// LookTime bounds a look, beside the source's delay. The counts of Amazon SQS can be a minute old.
	LookTime = 90 * time.Second
	// LookTimeMax includes the longest delay.
	LookTimeMax = LookTime + delayMax
	// lookInterval is how often the source is asked for its counts during a look.
	lookInterval = 2 * time.Second
	// lookEarly is how far the clock of the frontend that has told the time may be ahead.
	lookEarly = 30 * time.Second
)

// look is the latest one that was asked for. source.mu guards it.
type look struct {
	asked     int64 // the attribute
	open      bool  // no marker is sent
	zeroSince time.Time
}

// looks begins, continues or ends a look, and reports whether markers must pause.
func (s *source) looks(ctx context.Context) bool {
	asked, _ := strconv.ParseInt(s.record.Attributes.SourceLook, 10, 64) // 0 if there is none
	age := node.Since(s.Host.Clock, time.Unix(asked, 0))
	if asked == 0 || age < -lookEarly {
		return false
	}
	s.mu.Lock()
	inTime := age < LookTime+s.there.delay()
	if asked != s.look.asked {
		s.look = look{asked: asked, open: inTime}
		s.told.Looked, s.told.Empty = 0, false
	}
	if !inTime {
		s.endLook()
	}
	open := s.look.open
	s.mu.Unlock()
	if open && node.Since(s.Host.Clock, s.counted) >= lookInterval {
		_ = s.count(ctx) // people see the error
	}
	return open
}

// endLook ends a look that has not led to the end of the move. s.mu is held.
func (s *source) endLook() {
	if s.look.open {
		s.look.open, s.told.Looked, s.told.Empty = false, s.look.asked, false
		s.inUse()
		s.show()
	}
}

// looked notes whether the source has said that it has no messages. Its counts may be too old to include the latest
// markers, and a marker may be lost. So it is empty when all markers are back, or after a minute. s.mu is held.
func (s *source) looked(zero bool) {
	if !s.look.open {
		return
	}
	now := s.Host.Clock.Now()
	if !zero || s.look.zeroSince.IsZero() {
		s.look.zeroSince = now
	}
	s.told.Looked, s.told.Empty = 0, zero && (s.markers.out == 0 || now.Sub(s.look.zeroSince) >= countInterval)
	if s.told.Empty {
		s.told.Looked = s.look.asked
	}
}
