package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consumers"
	"chasqui/metadata/catalog"
)

// This file tells the owner of a queue which applications use it. The frontend counts the messages of each client,
// which it identifies by access key and address. Package consumers reports the counts to the slot (the Raft group) that
// stores the queue's first partition. Any frontend can read the combined counts from there, and shows them as the
// attribute ChasquiConsumers. A consumers.Consumer holds the counts of one client, whether it receives or sends.

// consumerStats returns the counts of the caller's receives and deletes in a queue, or nil if the caller is not
// counted.
func (o *observer) consumerStats(c *caller, record *catalog.Queue) *consumers.Consumer {
	return o.clientStatsOf(c, record, asConsumer)
}

// countSent counts messages that a caller has sent to a queue.
func (o *observer) countSent(c *caller, record *catalog.Queue, messages int) {
	if messages == 0 {
		return
	}
	if sender := o.clientStatsOf(c, record, asSender); sender != nil {
		sender.Send(messages, c.began)
	}
}

// clientRole selects one of the two separate counts of a client.
type clientRole uint8

const (
	asConsumer clientRole = iota
	asSender
	clientRoles // the number of roles
)

// clientStatsOf returns the caller's counts in a queue. It returns nil for a request without a client connection, such
// as one from the web console. The connection caches the result, so most requests need no lock.
func (o *observer) clientStatsOf(c *caller, record *catalog.Queue, role clientRole) *consumers.Consumer {
	slot := record.Slots[0] // the slot to which the counts are reported
	// Temporary access keys change with each session, so the session's name identifies the client better.
	key := cmp.Or(c.principal.RoleAndSession(), c.claimedKeyID)
	id := consumers.ID{Queue: record.ID, Key: key[:min(len(key), consumers.KeyBytesMax)], Sends: role == asSender}

	conn := connectionOf(c.httpRequest)
	if conn == nil {
		return nil
	}
	if cached := conn.clientStats[role]; cached.Matches(id.Queue, slot, id.Key) { // false if nothing is cached yet
		return cached
	}

	id.Address, _, _ = net.SplitHostPort(c.remoteAddr) // "" behind an HTTP proxy
	userAgent := cmp.Or(c.httpRequest.UserAgent(), c.httpRequest.Header.Get("X-Amz-User-Agent"))
	conn.clientStats[role] = o.consumers.Find(id, slot, userAgent)
	return conn.clientStats[role]
}

// consumersView is the JSON value of the attribute ChasquiConsumers. The web console and "chasqui queue show" display
// it.
type consumersView struct {
	// Summary is a sentence about whether the consumers keep up, or "" if there are none.
	Summary   string         `json:"summary"`
	Consumers []consumerView `json:"consumers"`
	Senders   []senderView   `json:"senders,omitempty"`
	// Source describes the import from a queue at another SQS service, if there is one.
	Source any `json:"source,omitempty"`
}

// clientView has the fields that consumers and senders have in common.
type clientView struct {
	AccessKey string `json:"access_key"`
	// Account and User own the access key. Both are omitted if the owner is unknown. User is also omitted if the key
	// belongs to the account itself, or if that account does not own the queue.
	Account  string    `json:"account,omitempty"`
	User     string    `json:"user,omitempty"`
	Address  string    `json:"address"`
	Client   string    `json:"client"`
	LastSeen time.Time `json:"last_seen"`
}

type senderView struct {
	clientView
	Sent uint64 `json:"sent"`
	// PerSecond is the recent rate of sent messages.
	PerSecond float64 `json:"per_second"`
}

type consumerView struct {
	clientView
	Received uint64 `json:"received"`
	Deleted  uint64 `json:"deleted"`
	// Seconds is the average time from the receive to the delete of a message, over about the last minute. It is omitted
	// if no message was deleted in that time.
	Seconds *float64 `json:"seconds_per_message,omitempty"`
}

// describeConsumers returns a queue's consumersView in JSON.
func (s *Server) describeConsumers(ctx context.Context, record *catalog.Queue, stats *queue.Stats) (string, error) {
	reports, err := s.partitions.Consumers(ctx, record)
	if err != nil {
		return "", err
	}

	// The summary uses the growth of the queue to estimate how many more consumers are needed. If the trend cannot be
	// fetched, the summary does without the estimate.
	var trend partitions.QueueTrend
	queues := []partitions.QueueStats{{ID: record.ID, Stats: *stats}}
	trends, err := partitions.QueueTrends(ctx, s.partitions, record.Slots, s.host.Clock.Now().UnixMilli(), queues)
	if err == nil && len(trends) > 0 {
		trend = trends[0]
	}

	view := consumersView{
		Summary:   partitions.DescribeCapacity(reports, &trend),
		Consumers: []consumerView{},
		Source:    s.services.describeSource(record, reports),
	}
	for i := range reports {
		report := &reports[i]
		if report.Source != nil { // about the import from another SQS service, which view.Source describes
			continue
		}
		client := clientView{
			AccessKey: report.Key, Address: report.Address, Client: report.Client,
			LastSeen: time.UnixMilli(report.LastMs).UTC(),
		}
		s.access.addKeyOwner(&client, record)
		if report.Sends {
			view.Senders = append(view.Senders, newSenderView(client, report))
		} else {
			view.Consumers = append(view.Consumers, newConsumerView(client, report))
		}
	}
	text, err := json.Marshal(view)
	return string(text), err
}

// newSenderView describes a sender. In its report, the fields named Received count sent messages.
func newSenderView(client clientView, report *backend.Consumer) senderView {
	recent := &report.Recent // the counts of about the last minute
	period := recent.Over
	perSecond := float64(recent.Received) / max(1, period.Seconds())
	return senderView{clientView: client, Sent: report.Received, PerSecond: perSecond}
}

func newConsumerView(client clientView, report *backend.Consumer) consumerView {
	view := consumerView{clientView: client, Received: report.Received, Deleted: report.Deleted}
	recent := &report.Recent
	if recent.Deleted > 0 && recent.Held > 0 { // Held is the total time from receive to delete
		seconds := recent.PerMessage().Seconds()
		view.Seconds = &seconds
	}
	return view
}

// addKeyOwner sets the Account and User of a client of a queue, if its access key is still valid.
func (a *accessControl) addKeyOwner(client *clientView, record *catalog.Queue) {
	if a.identities == nil {
		return
	}
	key, err := a.identities.Key(client.AccessKey)
	if err != nil {
		return
	}
	client.Account = key.Account()
	if client.Account == record.Account {
		client.User = key.User()
	}
}
