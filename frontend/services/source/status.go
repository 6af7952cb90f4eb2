package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

// stage is a part of the work that can fail for a reason of its own.
type stage int

const (
	stageConnect stage = iota
	stageReceive
	stageStore
	stageReject
	stageDelete
	stageShared
	stageAttributes
	stageMarkers
	stageCount
)

// errorTTL is how long a trouble with certain messages counts. They come again within that time if they are still at
// the source.
const errorTTL = 2 * visibilityTimeout

var errUnstorable = errors.New("some messages remain in the source, because they are too large for this queue, " +
	"or arrived damaged: receive them from the source")

var errShared = errors.New("another queue fetches from the source too, so each gets only some of the messages, " +
	"and their order is lost: end one of the moves")

// status is what people learn of a source. source.mu guards it.
type status struct {
	stopped    bool // another frontend may fetch by now, or none
	errs       [stageCount]error
	updated    [stageCount]time.Time
	outage     node.Outage
	report     backend.Source
	emptyCheck emptyCheck
}

// setStatus says how a part of the work went.
func (s *fetchLoop) setStatus(p stage, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p == stageStore {
		s.duty.Record(push.Writing, s.Host.Clock.Now(), err)
		if s.storeOK = err == nil; !s.storeOK {
			err = s.service.ownFault("the local queue is unavailable", err)
		}
	}
	s.errs[p], s.updated[p] = err, s.Host.Clock.Now()
	s.publishStatus()
}

// publishStatus tells people how the source is. s.mu is held.
func (s *fetchLoop) publishStatus() {
	if s.stopped {
		return
	}
	var trouble error
	for p, err := range s.errs {
		if slices.Contains([]stage{stageReject, stageDelete, stageShared}, stage(p)) &&
			node.Since(s.Host.Clock, s.updated[p]) > errorTTL {
			err = nil
		}
		if trouble == nil {
			trouble = err
		}
	}
	subject := s.Queue.Account + "/" + s.Queue.Name
	if s.report.Trouble = ""; trouble != nil {
		s.report.Trouble = trouble.Error()
		s.Host.Problems.Set(health.SourceFails, subject, s.report.Trouble)
	} else {
		s.Host.Problems.Clear(health.SourceFails, subject)
	}
	if r, ok := errors.AsType[*redacted](trouble); ok { // the log is for operators
		trouble = fmt.Errorf("%w (%w)", trouble, r.cause)
	}
	s.outage.Record(s.Host, trouble, "cannot import messages from a source",
		"messages can be imported from a source again",
		"account", s.Queue.Account, "queue", s.Queue.Name)
	s.service.publishStatus(s.record, s.report)
}

// recordReceived notes that messages have come.
func (s *fetchLoop) recordReceived(record *catalog.Queue, messages []Message) {
	senders := map[string]int{}
	for i := range messages {
		switch m := &messages[i]; {
		case !m.isMarker():
			senders[m.SenderID]++
		case m.foreignMarker && m.DeadLetterOf == "" && m.SentMs > s.began.UnixMilli():
			s.setStatus(stageShared, errShared)
		}
	}
	if len(senders) == 0 {
		return
	}
	for _, sender := range slices.Sorted(maps.Keys(senders)) {
		s.service.countArrivals(record, sender, senders[sender])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.LastArrivalMs = s.Host.Clock.Now().UnixMilli()
	s.inUse()
	s.endEmptyCheck()
	s.publishStatus()
}

// inUse notes that the source has or has had a message that is no marker, or that this is not known. s.mu is held.
func (s *fetchLoop) inUse() {
	s.report.QuietSinceMs = 0
	s.report.IdleSinceMs = s.Host.Clock.Now().UnixMilli()
}

// fetchAttributes asks the source how many messages it has, and what its settings are.
func (s *fetchLoop) fetchAttributes(ctx context.Context) error {
	s.attributesAt = s.Host.Clock.Now()
	there, err := s.client.attributes(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.Visible, s.report.Delayed, s.report.InFlight = 0, 0, 0; err == nil {
		s.remote = there
		s.report.Visible, s.report.Delayed, s.report.InFlight, err = there.counts()
	}
	s.errs[stageAttributes] = cmp.Or(err, there.paused())
	zero := err == nil && s.report.Visible+s.report.Delayed+s.report.InFlight == 0
	mayBeMarkers := s.markers.out > 0 || node.Since(s.Host.Clock, s.markers.back) < 2*attributesInterval
	if err != nil || !zero && !mayBeMarkers || s.report.IdleSinceMs == 0 && s.report.QuietSinceMs == 0 {
		s.inUse()
	}
	switch {
	case !zero || s.markers.out > 0:
		s.report.QuietSinceMs = 0
	case s.report.QuietSinceMs == 0:
		s.report.QuietSinceMs = s.Host.Clock.Now().UnixMilli()
	}
	if s.recordEmptyCheck(zero); err == nil && !zero && !mayBeMarkers {
		s.endEmptyCheck()
	}
	s.publishStatus()
	return err
}

// clearStatus ends what people see of the source.
func (s *fetchLoop) clearStatus() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	s.Host.Problems.Clear(health.SourceFails, s.Queue.Account+"/"+s.Queue.Name)
}
