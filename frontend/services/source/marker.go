package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// While a FIFO queue has a source, messages that are sent here wait until everything older of their group has come from
// there (backend/queue/source_wait.go). This file sends the markers that prove it. The frontend remembers which it has
// sent. If another one takes over, it sends them again, and markers of both are good.
//
// Consumers of the source would take the markers. So these stop first, and a marker that does not return is sent again.

const (
	// markerAttribute is the message attribute that only markers have. Its value says for which queue and message.
	markerAttribute = "ChasquiMarker"
	markerBody      = "A chasqui that fetches the messages of this queue has put this marker here. It can be deleted."
	// markerInterval is the time between two looks at messages that wait.
	markerInterval = 100 * time.Millisecond
	// requestTime is what each request for markers takes of the pace: their send, their receive and their delete. The next
	// markers wait for that, but no longer than markWaitMax. So they cost ten requests a second, and more only if more
	// than 30 groups get messages in a second.
	requestTime = 100 * time.Millisecond
	markWaitMax = time.Second
	// markAgain is when a marker is sent again that has not returned, beside the source's delay. The wait doubles up to
	// markAgainMax, because a backlog may be in front of it.
	markAgain    = time.Minute
	markAgainMax = time.Hour
	// groupsMax bounds the groups that are remembered. Messages of others wait until some of these are done.
	groupsMax = 100_000
)

// markers are the message groups with messages that wait. source.mu guards them.
type markers struct {
	after  uint64 // the last message that was looked at
	groups map[string]*marked
	due    []string // groups that need a marker, in turn
	looked time.Time
	// out is how many groups have a marker at the source, and back when the latest marker has returned.
	out  int
	back time.Time
	// paced is until when the requests so far last.
	paced time.Time
	// After a failure no marker is sent until next. The wait grows with each failure.
	next time.Time
	wait time.Duration
}

// These errors stand for the refusal of a marker, because receives need other rights.
var (
	errMayNotMark = errors.New("messages sent to this queue are held back: the access key lacks the permission " +
		"sqs:SendMessage, which the source of a FIFO queue needs, or the policy of the source denies it")
	errMayNotEncrypt = errors.New("messages sent to this queue are held back: the access key lacks the permission " +
		"kms:GenerateDataKey for the KMS key of the source, which a FIFO queue needs")
)

type marked struct {
	last  uint64 // the group's last message that waits
	sent  uint64 // what the latest marker was sent for, 0 if none is under way
	again time.Time
	wait  time.Duration
	// dueSince is when the group was added to those that are due, and zero if it is not among them.
	dueSince time.Time
}

// need adds a group to those that are due, unless it is among them.
func (m *markers) need(group string, now time.Time) {
	if g := m.groups[group]; g != nil && g.dueSince.IsZero() {
		g.dueSince, m.due = now, append(m.due, group)
	}
}

// pace counts requests.
func (m *markers) pace(requests int, now time.Time) {
	ahead := max(0, m.paced.Sub(now)) + time.Duration(requests)*requestTime
	m.paced = now.Add(min(ahead, markWaitMax))
}

// isMarker reports whether a message is a marker, for any queue.
func (m *Message) isMarker() bool { return m.MarkerSeq > 0 || m.foreignMarker }

// markerOf returns what the markers for a queue begin with. Another queue that gets its name later has other ones.
// So does a restored queue, because its messages have other numbers.
func markerOf(record *catalog.Queue) string {
	return fmt.Sprintf("%s/%s/%d/", record.Account, record.Name, cmp.Or(record.ImportedMs, record.CreatedMs))
}

// identifyMarkers marks the messages that are markers. Those for another queue are of no use: one that was received too
// often is in a dead-letter queue, and an earlier queue of this name may have left some.
func identifyMarkers(record *catalog.Queue, messages []Message) {
	for i := range messages {
		m := &messages[i]
		if len(m.Attributes) != 1 || m.Attributes[0].Name != markerAttribute {
			continue
		}
		if number, own := strings.CutPrefix(string(m.Attributes[0].Value), markerOf(record)); own {
			m.MarkerSeq, _ = strconv.ParseUint(number, 10, 64) // which we have written
		}
		m.foreignMarker = m.MarkerSeq == 0 && string(m.Body) == markerBody
	}
}

// nextBatchLen returns how many of the next messages can be stored together: no more than a client can send in one
// request, and a marker waits for what is in front of it.
func nextBatchLen(messages []Message) int {
	size := 0
	for i := range messages {
		size += len(messages[i].Body) + protocol.AttributesSize(messages[i].Attributes)
		if i > 0 && (size > sendBytesMax || messages[i].MarkerSeq > 0 && messages[i-1].MarkerSeq == 0) {
			return i
		}
	}
	return len(messages)
}

// sendMarkers looks which messages wait here, and sends markers for them.
func (s *fetchLoop) sendMarkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.mu.Lock()
	after, full := s.markers.after, len(s.markers.groups) >= groupsMax
	now := s.Host.Clock.Now()
	rests, there := now.Before(s.markers.next) || now.Before(s.retryAt), s.remote
	s.mu.Unlock()
	if rests {
		return
	}
	if !full {
		waiting, err := s.service.waiting(ctx, s.record, after)
		if err != nil {
			return // the next look shows them
		}
		s.trackWaiting(waiting)
	}
	if why := WhyNoMarkers(there); why != "" && s.markersDue() {
		s.setStatus(stageMarkers,
			errors.New("messages sent to this queue are held back until the move ends, because of the source: "+why))
		return
	}
	for {
		groups, batch := s.nextMarkers()
		if len(batch) == 0 {
			return
		}
		refused, err := s.client.send(ctx, batch)
		switch r, isRefusal := errors.AsType[*refusal](err); {
		case !isRefusal:
		case strings.HasPrefix(r.code, "AccessDenied"):
			err = errMayNotMark
		case strings.Contains(r.code, "AccessDenied"): // KmsAccessDenied, or KMS.AccessDeniedException
			err = errMayNotEncrypt
		}
		s.setStatus(stageMarkers, err)
		s.markers.rest(s.Host.Clock.Now(), err)
		for i, group := range groups {
			if refused == nil || refused[batch[i].ID] != nil {
				s.retryMarker(group)
			}
		}
		if err != nil {
			return
		}
	}
}

// rest has the source left alone for a time after a failure. Only the loop that sends markers uses it.
func (m *markers) rest(now time.Time, err error) {
	if m.wait = min(backoffMax, max(retryInterval, 2*m.wait)); err == nil {
		m.wait = 0
	}
	m.next = now.Add(m.wait)
}

// trackWaiting notes messages that wait.
func (s *fetchLoop) trackWaiting(waiting []queue.ReleasedGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.markers.groups == nil {
		s.markers.groups = map[string]*marked{}
	}
	for _, m := range waiting {
		s.markers.after = m.Through
		g := s.markers.groups[m.Group]
		if g == nil {
			g = &marked{wait: markAgain}
			s.markers.groups[m.Group] = g
		}
		// One marker at a time keeps them from piling up behind a backlog. But a message must not wait for two delays.
		if g.last = m.Through; g.sent == 0 || s.remote.delay() > 0 {
			s.markers.need(m.Group, s.Host.Clock.Now())
		}
	}
}

// markersDue reports whether a group needs a marker.
func (s *fetchLoop) markersDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.markers.due) > 0
}

// nextMarkers returns the markers to send now, and their groups.
func (s *fetchLoop) nextMarkers() (groups []string, batch []outgoing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Host.Clock.Now()
	if now.Sub(s.markers.looked) >= markAgain {
		s.markers.looked = now
		for _, group := range slices.Sorted(maps.Keys(s.markers.groups)) {
			if g := s.markers.groups[group]; g.sent > 0 && !now.Before(g.again) {
				g.wait = min(2*g.wait, markAgainMax)
				s.markers.need(group, now)
			}
		}
	}
	for len(batch) < batchMax && len(s.markers.due) > 0 {
		group := s.markers.due[0]
		g := s.markers.groups[group]
		isDue := g != nil && !g.dueSince.IsZero()
		if isDue && len(batch) == 0 && now.Before(s.markers.paced) && now.Sub(g.dueSince) < markWaitMax {
			break
		}
		if s.markers.due = s.markers.due[1:]; !isDue {
			continue
		}
		if g.sent == 0 {
			s.markers.out++
		}
		g.sent, g.again, g.dueSince = g.last, now.Add(s.remote.delay()+g.wait), time.Time{}
		groups = append(groups, group)
		batch = append(batch, outgoing{ID: strconv.Itoa(len(batch)), MessageBody: markerBody, MessageGroupID: group,
			MessageDeduplicationID: protocol.RandomID(s.Host.Random).String(),
			MessageAttributes: map[string]value{markerAttribute: {DataType: "String",
				StringValue: markerOf(s.record) + strconv.FormatUint(g.last, 10)}}})
	}
	if len(batch) > 0 {
		s.markers.pace(1, now)
		s.report.QuietSinceMs = 0
	}
	return groups, batch
}

// retryMarker has a marker sent again soon that the source did not take.
func (s *fetchLoop) retryMarker(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markers.need(group, s.Host.Clock.Now())
}

// markersReturned notes that markers have come back in one answer, and that the messages before them wait no longer.
func (s *fetchLoop) markersReturned(messages []Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Host.Clock.Now()
	if len(messages) > 0 && !slices.ContainsFunc(messages, func(m Message) bool { return !m.isMarker() }) {
		s.markers.pace(2, now)
	}
	for i := range messages {
		m := &messages[i]
		if m.isMarker() {
			s.markers.back = now
		}
		g := s.markers.groups[m.GroupID.Value]
		if m.MarkerSeq == 0 || g == nil || m.MarkerSeq < g.sent {
			continue
		}
		if g.sent > 0 {
			s.markers.out--
		}
		if m.MarkerSeq >= g.last {
			delete(s.markers.groups, m.GroupID.Value)
			continue
		}
		g.sent, g.wait = 0, markAgain
		s.markers.need(m.GroupID.Value, now)
	}
}

// drainTime is how long markers may need to come back, beside the source's delay.
const drainTime = 5 * time.Second

// drainMarkers fetches the markers that are at the source when it has ended, or has lost its key. Otherwise consumers
// there would get them. After the end each receive hides other messages there for a time, so the first that brings no
// marker is the last.
func (s *fetchLoop) drainMarkers(ctx context.Context) {
	s.mu.Lock()
	delay := s.remote.delay()
	s.mu.Unlock()
	until := s.Host.Clock.Now().Add(delay + drainTime)
	ctx, cancel := context.WithTimeout(ctx, delay+requestTimeout)
	defer cancel()
	for left := s.markersOut(); left > 0 && !s.refreshRecord(ctx); left = s.markersOut() {
		if s.hasInFlight() { // which may bring them
			if node.Wait(ctx, s.Host.Clock, markerInterval) != nil {
				return
			}
			continue
		}
		_, err := s.fetch(ctx, s.record)
		if s.markersOut() >= left && (err != nil || !s.sourceUnchanged(ctx) || s.Host.Clock.Now().After(until)) {
			return
		}
	}
}

// markersOut returns how many groups have a marker at the source.
func (s *fetchLoop) markersOut() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.markers.out
}
