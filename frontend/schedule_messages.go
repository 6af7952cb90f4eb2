package frontend

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/backend/timetable"
	"chasqui/frontend/peek"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// A schedule is a message that its queue sends repeatedly, by a cron expression. A client creates it with SendMessage
// and a special message attribute, and ends it by deleting the message. The queue's partitions do the sending. This
// file parses the attribute, and audits the creation and deletion of schedules.
//
// A schedule has two text forms:
//
//	"nightly; 0 3 * * *; Europe/Berlin"   the attribute: name, cron expression and optional time zone
//	"nightly\nEurope/Berlin 0 3 * * *"    the rule, which partitions store (queue.Send.Schedule)

// scheduleAttribute is the name of the message attribute. Consumers do not see it, so they can forward a message
// without creating another schedule.
const scheduleAttribute = protocol.ScheduleAttribute

// findScheduleAttribute returns a message's scheduleAttribute, or nil if it has none.
func findScheduleAttribute(m *protocol.OutgoingMessage) *protocol.MessageAttribute {
	if at := slices.IndexFunc(m.Attributes, protocol.IsSchedule); at >= 0 {
		return &m.Attributes[at]
	}
	return nil
}

// splitSchedule returns the parts of a scheduleAttribute. The zone defaults to UTC.
func splitSchedule(attribute *protocol.MessageAttribute) (name, expression, zone string) {
	name, rest, _ := strings.Cut(string(attribute.Value), ";")
	expression, zone, hasZone := strings.Cut(rest, ";")
	if !hasZone {
		zone = "UTC"
	}
	return strings.TrimSpace(name), strings.TrimSpace(expression), strings.TrimSpace(zone)
}

// setScheduleCondition makes the name of a new schedule available to policy conditions. So a policy can allow ordinary
// sends but forbid schedules. That is useful because a schedule keeps sending after its creator has lost the permission
// to send. Only SendMessage matters here, because a batch cannot create a schedule.
func (c *caller) setScheduleCondition(request protocol.Request) {
	if q, ok := request.(*protocol.SendMessageRequest); ok {
		if attribute := findScheduleAttribute(&q.Message); attribute != nil {
			name, _, _ := splitSchedule(attribute)
			c.conditions = map[string][]string{policy.KeySchedule: {name}}
		}
	}
}

// applySchedule validates the scheduleAttribute of m, if it has one. It then stores the rule in send, and delays send
// until the first scheduled time.
func (s *Server) applySchedule(record *catalog.Queue, m *protocol.OutgoingMessage, send *queue.Send) error {
	attribute := findScheduleAttribute(m)
	if attribute == nil {
		return nil
	}
	invalid := func(reason string) error { return invalidParameter(string(attribute.Value), scheduleAttribute, reason) }
	switch {
	case record.Attributes.MaximumDelay == 0: // a schedule waits as a message with a long delay
		return invalid("Schedules are not enabled for the queue: set its " + delayAttribute + " first.")
	case record.Attributes.Delivery == catalog.DeliverExactlyOnce:
		return invalid("The queue delivers exactly once, and a schedule has one MessageDeduplicationId for all its " +
			"messages.")
	case m.DelaySeconds.Set:
		return invalid("A message cannot have both a schedule and DelaySeconds.")
	}

	name, expression, zone := splitSchedule(attribute)
	validName := name != "" && len(name) <= entryIDBytesMax && onlyBytes(name, isWordByte)
	if !validName || len(expression) > idBytesMax {
		return invalid("Give a name of up to 80 letters, digits, hyphens and underscores, a cron expression, " +
			"and an optional time zone: nightly; 0 3 * * *; Europe/Berlin")
	}

	now := s.host.QueueClock().Now()
	next, err := timetable.Next(expression, zone, now)
	if err != nil {
		return invalid(err.Error())
	}
	// Stay below LongDelayMsMax. That value marks a schedule whose next time is not known.
	send.DelayMs = min(next.Sub(now).Round(time.Millisecond).Milliseconds(), queue.LongDelayMsMax-1)
	send.Schedule = name + "\n" + zone + " " + expression
	return nil
}

// scheduleEvent is the name of the audit event that creates or replaces a schedule. It goes only to the audit log,
// because any sender could otherwise push all other events out of the audit trail.
const scheduleEvent = "PutSchedule"

// eventOfSchedule returns the audit event for a send that creates or replaces the schedule with a stored rule.
func (s *Server) eventOfSchedule(c *caller, record *catalog.Queue, rule string) *catalog.Event {
	changed := map[string]string{"schedule": peek.FormatSchedule(rule)}
	return s.audit.Event(c.actor(scheduleEvent), record, scheduleEvent, changed)
}

// auditScheduleDeleteAttempts runs before a delete. It marks the entries that delete schedules, and writes these
// attempts to the audit log.
func (s *Server) auditScheduleDeleteAttempts(ctx context.Context, c *caller, record *catalog.Queue,
	entries []*handleEntry) error {
	for _, entry := range entries {
		// Recognizing a schedule costs an extra read, which ordinary deletes must not pay for.
		if h := entry.handle; mayBeSchedule(record, h) {
			query := queue.ScanQuery{Limit: 1, Follow: true, NoBodies: true, Seqs: []uint64{h.Seq}, Class: queue.Recurring}
			from := partitions.PartitionCursor(record, h.Partition)
			found, err := s.partitionsFor(&c.requestState, record).First(ctx, record, from, query)
			if err != nil {
				return err
			}
			if len(found) > 0 {
				entry.schedule = peek.FormatSchedule(found[0].Schedule)
			}
		}
		if entry.schedule != "" {
			removal := catalog.Removal{Schedule: entry.schedule}
			if err := s.audit.RemovalAttempt(ctx, c.actor("DeleteSchedule"), record, removal); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayBeSchedule reports whether a handle could belong to a schedule, without reading the message. The handle of a
// schedule comes from a listing and not from a receive. A schedule is stored as a message with a long delay, and only
// in a queue with a leader.
func mayBeSchedule(record *catalog.Queue, h partitions.Handle) bool {
	fromListing := h.Receive == queue.AnyReceipt
	hasLongDelay := queue.IsDeferred(h.Seq)
	return fromListing && hasLongDelay && record.HasLeader()
}

// auditDeletedSchedules records who has deleted the schedules that auditScheduleDeleteAttempts has marked. failure is
// the error of the whole delete.
func (s *Server) auditDeletedSchedules(ctx context.Context, c *caller, record *catalog.Queue, entries []handleEntry,
	failure error) {
	for i := range entries {
		entry := &entries[i]
		err := cmp.Or(failure, entry.err)
		if entry.schedule != "" && mayHaveTakenEffect(err) {
			removal := catalog.Removal{Schedule: entry.schedule}
			s.audit.RemovalOutcome(ctx, c.actor("DeleteSchedule"), record, removal, err != nil)
		}
	}
}
