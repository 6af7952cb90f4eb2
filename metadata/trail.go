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

// This file is the client side of the audit trail. The catalog records an event for every change: who made it (the
// actor), what it was, and when. This file attaches the actor to a request, reads the events, and converts them to the
// format of AWS CloudTrail.

// actorKey is the key of the actor in a context.
type actorKey struct{}

// WithActor returns a context that makes a Client record actor as the author of its writes.
func WithActor(ctx context.Context, actor *catalog.Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, actor)
}

// ActorOf returns the actor of a context, or nil.
func ActorOf(ctx context.Context) *catalog.Actor {
	actor, _ := ctx.Value(actorKey{}).(*catalog.Actor)
	return actor
}

// EventCursor is a position in the audit trail. A very large catalog is split into a root and several shards, and each
// of them numbers its own events. So the cursor has one element for each: index 0 for the root, and index i for shard
// i. An element is the number of the last event that was read there. An empty cursor is the beginning.
type EventCursor []uint64

// Events returns the next events of an account after a cursor, the oldest first, and the cursor for the next call. To
// read all events, call it until it returns none. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Events(ctx context.Context, account string, after EventCursor) (events []*catalog.Event,
	next EventCursor, err error) {
	next = slices.Clone(after)
	// The loop starts with the root, which counts as shard 0. The root's response then raises lastShard.
	lastShard := 0
	for shard := 0; shard <= lastShard; shard++ {
		if shard == len(next) { // the cursor has no element for this shard yet
			next = append(next, 0)
		}
		request := &EventsRequest{Account: account, After: next[shard], Shard: shard}
		response, err := callAndDecode[EventsResponse](ctx, c, MethodEvents, msgpack.Encode(request))
		if err != nil {
			return nil, nil, fmt.Errorf("get the events of account %s: %w", account, err)
		}
		for _, e := range response.Events {
			next[shard] = e.Number
		}
		events = append(events, response.Events...)
		lastShard = max(lastShard, response.Shards)
	}
	slices.SortStableFunc(events, func(a, b *catalog.Event) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return events, next, nil
}

// EventsPageMax is the largest number of events in one EventsResponse.
const EventsPageMax = 500

// EventsRequest asks for the events of an account with numbers above After, in the root or in a shard.
type EventsRequest struct {
	Account string
	After   uint64
	Shard   int
}

// Fields implements msgpack.Record. Shard is written only if it is set, because earlier releases cannot decode it.
func (r *EventsRequest) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, r.Shard > 0)
	f.String(&r.Account, catalog.AccountBytesMax)
	f.Uint64(&r.After)
	if optional > 0 {
		f.Number(&r.Shard, catalog.ShardsMax)
	}
}

// EventsResponse holds one page of events, the oldest first. More is true if there is another page.
type EventsResponse struct {
	Events []*catalog.Event
	More   bool
	// Shards is set in the root's response. It is the number of shards, which the client must ask for their events too.
	Shards int
}

// Fields implements msgpack.Record.
func (a *EventsResponse) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, a.Shards > 0)
	f.Pointers(&a.Events, EventsPageMax)
	f.Bool(&a.More)
	if optional > 0 {
		f.Number(&a.Shards, catalog.ShardsMax)
	}
}

// EventRecord is an event with the field names of AWS CloudTrail, so that tools for CloudTrail files can read it.
type EventRecord struct {
	EventTime   time.Time `json:"eventTime"`
	EventSource string    `json:"eventSource"`
	EventName   string    `json:"eventName"`
	// EventID is unique in an installation. It is empty if the change was rejected.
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
	// Type is IAMUser, AssumedRole, Root or Operator. It is Service if chasqui made the change by itself, and Unknown if
	// the request was not signed, because the cluster does not require signatures.
	Type        string `json:"type"`
	ARN         string `json:"arn,omitempty"`
	AccessKeyID string `json:"accessKeyId,omitempty"`
	// UserName identifies an operator: alice@host.
	UserName string `json:"userName,omitempty"`
}

// RecordOf converts an event to the format of CloudTrail.
func RecordOf(e *catalog.Event) *EventRecord {
	r := &EventRecord{
		EventTime: time.UnixMilli(e.TimeMs).UTC(),
		EventName: e.Name,
		UserIdentity: UserIdentity{
			Type: identityType(&e.Actor), ARN: e.Actor.ARN, AccessKeyID: e.Actor.KeyID, UserName: e.Actor.Operator,
		},
		SourceIPAddress:    e.Actor.Address,
		RequestID:          e.Actor.RequestID,
		RecipientAccountID: e.Account,
		RequestParameters:  map[string]string{},
	}
	if e.Number != 0 { // a rejected change has no number
		r.EventID = strconv.FormatUint(e.Number, 10)
	}
	// Only the request of a frontend's client has a RequestID. Without one, the host itself is the source of the change.
	if e.Actor.RequestID == "" {
		r.SourceIPAddress = e.Actor.Host
	}
	if e.Actor.Host != "" {
		r.AdditionalEventData = map[string]string{"host": e.Actor.Host}
	}

	// The parameters are the changed values, and the names of the changed object.
	maps.Copy(r.RequestParameters, e.ShownChanges())
	addParameter := func(name, value string) {
		if value != "" {
			r.RequestParameters[name] = value
		}
	}
	topic, subscription := catalog.ParseTopicRecord(e.Queue) // SNS topics and subscriptions are stored as queues
	switch {
	case topic != "":
		r.EventSource = TopicEventSource
	case e.Queue != "":
		r.EventSource = QueueEventSource
		addParameter("queueName", e.Queue)
	default:
		r.EventSource = identityEventSource
	}
	addParameter("topicName", topic)
	addParameter("subscriptionId", subscription)
	if role := e.Role(); role != "" { // a role is stored as a user with a special name
		addParameter("roleName", role)
	} else {
		addParameter("userName", e.User)
	}
	addParameter("accessKeyId", e.Key)
	return r
}

// identityType returns the UserIdentity.Type of an actor.
func identityType(actor *catalog.Actor) string {
	switch {
	case actor.Operator != "":
		return "Operator"
	case strings.HasSuffix(actor.ARN, ":root"):
		return "Root"
	case strings.Contains(actor.ARN, ":assumed-role/"):
		return "AssumedRole"
	case actor.ARN != "":
		return "IAMUser"
	case actor.RequestID == "": // no client has requested the change
		return "Service"
	}
	return "Unknown"
}

// LogValue returns the record as the attributes of a log line. Empty fields are omitted.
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
