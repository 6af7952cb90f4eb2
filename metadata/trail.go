package metadata

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// actorKey is the key of the actor in a context.
type actorKey struct{}

// WithActor returns a context whose changes are recorded as the actor's.
func WithActor(ctx context.Context, actor *catalog.Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, actor)
}

// ActorOf returns the actor of a context, or nil.
func ActorOf(ctx context.Context) *catalog.Actor {
	actor, _ := ctx.Value(actorKey{}).(*catalog.Actor)
	return actor
}

// EventCursor says which events have been read. It has the number of the latest one of the root and of each shard. The
// zero cursor is before all.
type EventCursor []uint64

// Events returns events of an account behind a cursor, the oldest first, and the cursor behind these. There may be more
// until it returns none. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Events(ctx context.Context, account string, after EventCursor) (events []*catalog.Event,
	next EventCursor, err error) {
	next = slices.Clone(after)
	for shard, last := 0, 0; shard <= last; shard++ {
		if shard == len(next) {
			next = append(next, 0)
		}
		request := &EventsRequest{Account: account, After: next[shard], Shard: shard}
		answer, err := callAndDecode[EventsResponse](ctx, c, MethodEvents, msgpack.Encode(request))
		if err != nil {
			return nil, nil, fmt.Errorf("get the events of account %s: %w", account, err)
		}
		for _, e := range answer.Events {
			next[shard] = e.Number
		}
		events, last = append(events, answer.Events...), max(last, answer.Shards)
	}
	slices.SortStableFunc(events, func(a, b *catalog.Event) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return events, next, nil
}

// EventsPage is the largest number of events in one EventsResponse.
const EventsPage = 500

// EventsRequest asks for the events of an account with numbers above After, in the root or in a shard.
type EventsRequest struct {
	Account string
	After   uint64
	Shard   int
}

// Fields implements msgpack.Record. Earlier versions know no shards.
func (r *EventsRequest) Fields(f *msgpack.Fields) {
	later := f.Begin(2, r.Shard > 0)
	f.String(&r.Account, catalog.AccountBytesMax)
	f.Uint64(&r.After)
	if later > 0 {
		msgpack.Number(f, &r.Shard, catalog.ShardsMax)
	}
}

// EventsResponse holds events in order, and whether there are more.
type EventsResponse struct {
	Events []*catalog.Event
	More   bool
	// Shards is how many shards have further events.
	Shards int
}

// Fields implements msgpack.Record.
func (a *EventsResponse) Fields(f *msgpack.Fields) {
	later := f.Begin(2, a.Shards > 0)
	msgpack.Pointers(f, &a.Events, EventsPage)
	f.Bool(&a.More)
	if later > 0 {
		msgpack.Number(f, &a.Shards, catalog.ShardsMax)
	}
}

// EventRecord is an event with the field names of AWS CloudTrail, so that programs that read its files can read this
// too.
type EventRecord struct {
	EventTime   time.Time `json:"eventTime"`
	EventSource string    `json:"eventSource"`
	EventName   string    `json:"eventName"`
	// EventID is unique in an installation. It is empty for a change that was refused.
	EventID         string       `json:"eventID,omitempty"`
	UserIdentity    UserIdentity `json:"userIdentity"`
	SourceIPAddress string       `json:"sourceIPAddress,omitempty"`
	RequestID       string       `json:"requestID,omitempty"`
	// RequestParameters name the queue or the identity, and what was changed.
	RequestParameters  map[string]string `json:"requestParameters,omitempty"`
	RecipientAccountID string            `json:"recipientAccountId,omitempty"`
	ErrorCode          string            `json:"errorCode,omitempty"`
	// AdditionalEventData has the host that sent the change to the metadata service.
	AdditionalEventData map[string]string `json:"additionalEventData,omitempty"`
}

// The sources of events, as AWS names them.
const (
	QueueEventSource    = "sqs.amazonaws.com"
	TopicEventSource    = "sns.amazonaws.com"
	identityEventSource = "iam.amazonaws.com"
)

// UserIdentity says who made a change.
type UserIdentity struct {
	// Type is IAMUser, AssumedRole, Root, Operator, Service for what chasqui does by itself, or Unknown if signatures are
	// not required.
	Type        string `json:"type"`
	ARN         string `json:"arn,omitempty"`
	AccessKeyID string `json:"accessKeyId,omitempty"`
	// UserName identifies an operator: alice@host.
	UserName string `json:"userName,omitempty"`
}

// RecordOf returns an event in the form of CloudTrail.
func RecordOf(e *catalog.Event) *EventRecord {
	r := &EventRecord{
		EventTime: time.UnixMilli(e.TimeMs).UTC(), EventSource: QueueEventSource, EventName: e.Name,
		UserIdentity: UserIdentity{Type: "Unknown", ARN: e.Actor.ARN, AccessKeyID: e.Actor.KeyID,
			UserName: e.Actor.Operator},
		SourceIPAddress: e.Actor.Address, RequestID: e.Actor.RequestID, RecipientAccountID: e.Account,
		RequestParameters: map[string]string{},
	}
	queue := e.Queue
	topic, subscription := catalog.ParseTopicRecord(queue)
	if topic != "" {
		r.EventSource, queue = TopicEventSource, ""
	}
	if e.Number != 0 {
		r.EventID = strconv.FormatUint(e.Number, 10)
	}
	switch {
	case e.Actor.Operator != "":
		r.UserIdentity.Type = "Operator"
	case strings.HasSuffix(e.Actor.ARN, ":root"):
		r.UserIdentity.Type = "Root"
	case strings.Contains(e.Actor.ARN, ":assumed-role/"):
		r.UserIdentity.Type = "AssumedRole"
	case e.Actor.ARN != "":
		r.UserIdentity.Type = "IAMUser"
	case e.Actor.RequestID == "":
		r.UserIdentity.Type = "Service"
	}
	if e.Actor.RequestID == "" { // the host itself made the change, and not a client of it
		r.SourceIPAddress = e.Actor.Host
	}
	if e.Actor.Host != "" {
		r.AdditionalEventData = map[string]string{"host": e.Actor.Host}
	}
	maps.Copy(r.RequestParameters, e.Changed)
	user, role := e.User, e.Role()
	if role != "" {
		user = ""
	}
	if e.Queue == "" {
		r.EventSource = identityEventSource
	}
	for name, value := range map[string]string{
		"queueName": queue, "topicName": topic, "subscriptionId": subscription, "userName": user, "roleName": role,
		"accessKeyId": e.Key,
	} {
		if value != "" {
			r.RequestParameters[name] = value
		}
	}
	return r
}

// LogValue returns the record as attributes of a log line, without those that are empty.
func (r *EventRecord) LogValue() slog.Value {
	attributes := []slog.Attr{slog.Time("eventTime", r.EventTime)}
	add := func(name, value string) {
		if value != "" {
			attributes = append(attributes, slog.String(name, value))
		}
	}
	add("eventSource", r.EventSource)
	add("eventName", r.EventName)
	add("eventID", r.EventID)
	add("userIdentity.type", r.UserIdentity.Type)
	add("userIdentity.arn", r.UserIdentity.ARN)
	add("userIdentity.accessKeyId", r.UserIdentity.AccessKeyID)
	add("userIdentity.userName", r.UserIdentity.UserName)
	add("sourceIPAddress", r.SourceIPAddress)
	add("requestID", r.RequestID)
	add("recipientAccountId", r.RecipientAccountID)
	add("errorCode", r.ErrorCode)
	add("additionalEventData.host", r.AdditionalEventData["host"])
	for _, name := range slices.Sorted(maps.Keys(r.RequestParameters)) {
		attributes = append(attributes, slog.String("requestParameters."+name, r.RequestParameters[name]))
	}
	return slog.GroupValue(attributes...)
}
