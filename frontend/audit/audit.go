// Package audit records what callers do to the messages of a queue. Audit events go to two places:
//
// The audit trail is stored in the catalog, and has a limited size. The metadata service adds every change of a queue
// to it, and a frontend only says who has made the change (the actor). Operators' removals of messages go there too.
//
// The audit log consists of lines in a frontend's own log. It gets all removals, and the events with which a client
// could push all others out of the trail, such as moves, new schedules and rejected requests.
package audit

import (
	"context"

	"chasqui/frontend/apierror"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Trail is the audit trail. *metadata.Client implements it.
type Trail interface {
	// NoteRemoval adds the removal of a message to the trail.
	NoteRemoval(ctx context.Context, record *catalog.Queue, removal catalog.Removal) error
}

// Log writes the audit events of one frontend. Its methods may be called concurrently.
type Log struct {
	host  node.Host
	trail Trail
}

// New returns a Log that writes to the host's log and to a trail.
func New(host node.Host, trail Trail) *Log { return &Log{host: host, trail: trail} }

// Event returns an event that happens now. name says what the actor does to a queue, and changed has the details.
func (l *Log) Event(actor *catalog.Actor, record *catalog.Queue, name string,
	changed map[string]string) *catalog.Event {
	return &catalog.Event{
		TimeMs:  l.host.Clock.Now().UnixMilli(),
		Name:    name,
		Account: record.Account,
		Queue:   record.Name,
		Actor:   *actor.Bounded(),
		Changed: changed,
	}
}

// Attempt logs an action before it begins, and waits until the line is written. It is for actions whose only record is
// the audit log. If it returns an error, the caller must not execute the action.
func (l *Log) Attempt(ctx context.Context, event *catalog.Event) error {
	if l.host.Audit(ctx, "attempt", "", metadata.RecordOf(event)) != nil { // the host itself reports why its log fails
		return apierror.ErrNoAudit
	}
	return nil
}

// Outcome logs an action that has succeeded. If isUnknown is true, it has failed but may have taken effect.
func (l *Log) Outcome(ctx context.Context, event *catalog.Event, isUnknown bool) {
	line := metadata.RecordOf(event)
	if isUnknown {
		line.ErrorCode = apierror.ErrUnknownOutcome.Kind.Type
	}
	l.host.Log.Log(ctx, node.LevelAudit, "audit", "", line) // with an empty key, slog inlines the line's fields
}

// RemovalAttempt is Attempt for the removal of a message. It logs nothing if the trail is going to record the removal.
func (l *Log) RemovalAttempt(ctx context.Context, actor *catalog.Actor, record *catalog.Queue,
	removal catalog.Removal) error {
	if trailRecordsRemovals(actor) {
		return nil
	}
	name, changed := removal.Describe()
	return l.Attempt(ctx, l.Event(actor, record, name, changed))
}

// RemovalOutcome is Outcome for the removal of a message. It also adds an operator's successful removal to the trail.
func (l *Log) RemovalOutcome(ctx context.Context, actor *catalog.Actor, record *catalog.Queue,
	removal catalog.Removal, isUnknown bool) {
	name, changed := removal.Describe()
	l.Outcome(ctx, l.Event(actor, record, name, changed), isUnknown)
	if isUnknown || !trailRecordsRemovals(actor) {
		return
	}
	if err := l.trail.NoteRemoval(metadata.WithActor(ctx, actor), record, removal); err != nil {
		l.host.Log.Warn("the removal of a message is in this server log, but may be missing from the audit trail",
			"error", err)
	}
}

// trailRecordsRemovals reports whether an actor's removals go to the audit trail. Removals by a user with an access key
// do not, because a consumer could then push all other events out of the trail.
func trailRecordsRemovals(actor *catalog.Actor) bool { return actor.KeyID == "" }
