package source

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// part is a part of the work that can fail for a reason of its own.
type part int

const (
	opening part = iota
	receiving
	storing
	refusing
	deleting
	sharing
	counting
	marking
	parts
)

// lapse is how long a trouble with certain messages counts. They come again within that time if they are still at the
// source.
const lapse = 2 * visibilityTimeout

var errRefused = errors.New("some messages stay at the source, because they are too large for a queue here, or " +
	"arrived damaged: receive them there")

var errShared = errors.New("another queue fetches from the source too, so each gets only a part of the messages, and " +
	"their order is lost: end one of the moves")

// status is what people learn of a source. source.mu guards it.
type status struct {
	over     bool // another frontend may fetch by now, or none
	troubles [parts]error
	noted    [parts]time.Time
	outage   node.Outage
	told     backend.Source
	look     look
}

// note says how a part of the work went.
func (s *source) note(p part, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p == storing {
		s.stores = err == nil
	}
	s.troubles[p], s.noted[p] = err, s.Host.Clock.Now()
	s.show()
}

// show tells people how the source is. s.mu is held.
func (s *source) show() {
	if s.over {
		return
	}
	var trouble error
	for p, err := range s.troubles {
		if slices.Contains([]part{refusing, deleting, sharing}, part(p)) &&
			node.Since(s.Host.Clock, s.noted[p]) > lapse {
			err = nil
		}
		if trouble == nil {
			trouble = err
		}
	}
	subject := s.Queue.Account + "/" + s.Queue.Name
	if s.told.Trouble = ""; trouble != nil {
		s.told.Trouble = trouble.Error()
		s.Host.Problems.Set(health.SourceFails, subject, s.told.Trouble)
	} else {
		s.Host.Problems.Clear(health.SourceFails, subject)
	}
	s.outage.Record(s.Host, trouble, "messages of a source do not move", "messages of a source move again", "account",
		s.Queue.Account, "queue", s.Queue.Name)
	s.service.tell(s.record, s.told)
}

// arrive notes that messages have come.
func (s *source) arrive(record *catalog.Queue, messages []Message) {
	senders := map[string]int{}
	for i := range messages {
		switch m := &messages[i]; {
		case !m.isMarker():
			senders[m.SenderID]++
		case m.strayed && m.DeadLetterOf == "" && m.SentMs > s.began.UnixMilli():
			s.note(sharing, errShared)
		}
	}
	if len(senders) == 0 {
		return
	}
	for _, sender := range slices.Sorted(maps.Keys(senders)) {
		s.service.arrived(record, sender, senders[sender])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.told.LastArrivalMs = s.Host.Clock.Now().UnixMilli()
	s.inUse()
	s.endLook()
	s.show()
}

// inUse notes that the source has or has had a message that is no marker, or that this is not known. s.mu is held.
func (s *source) inUse() {
	if s.told.QuietSinceMs = 0; s.service.level() >= feature.SourceOptions {
		s.told.IdleSinceMs = s.Host.Clock.Now().UnixMilli()
	}
}

// count asks the source how many messages it has, and what its settings are.
func (s *source) count(ctx context.Context) error {
	s.counted = s.Host.Clock.Now()
	there, err := s.client.attributes(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.told.Visible, s.told.Delayed, s.told.InFlight = 0, 0, 0; err == nil {
		s.there = there
		s.told.Visible, s.told.Delayed, s.told.InFlight, err = there.counts()
	}
	s.troubles[counting] = cmp.Or(err, there.paused())
	zero := err == nil && s.told.Visible+s.told.Delayed+s.told.InFlight == 0
	mayBeMarkers := s.markers.out > 0 || node.Since(s.Host.Clock, s.markers.back) < 2*countInterval
	if err != nil || !zero && !mayBeMarkers || s.told.IdleSinceMs == 0 && s.told.QuietSinceMs == 0 {
		s.inUse()
	}
	switch {
	case !zero || s.markers.out > 0:
		s.told.QuietSinceMs = 0
	case s.told.QuietSinceMs == 0:
		s.told.QuietSinceMs = s.Host.Clock.Now().UnixMilli()
	}
	if s.looked(zero); err == nil && !zero && !mayBeMarkers {
		s.endLook()
	}
	s.show()
	return err
}

// leave ends what people see of the source.
func (s *source) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = true
	s.Host.Problems.Clear(health.SourceFails, s.Queue.Account+"/"+s.Queue.Name)
}
