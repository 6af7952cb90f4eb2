package metadata

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// DeleteRequest describes a deletion.
type DeleteRequest struct {
	// RequestID identifies the request in all its attempts. If it is zero, the client chooses one.
	RequestID     catalog.RequestID
	Account, Name string
	// Force deletes a queue that is protected.
	Force bool
	// Final means that the deletion cannot be undone.
	Final bool
}

// Delete deletes a queue and returns its last record. The record has the version of the deletion, and the time during
// which the queue can be restored. The caller must then tell the partitions (partitions.Client.Drop). Errors:
// ErrNoSuchQueue, ErrProtected, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Delete(ctx context.Context, request DeleteRequest) (*catalog.Queue, error) {
	command := catalog.Command{
		RequestID: request.RequestID, Kind: catalog.KindDeleteQueue, Account: request.Account, Name: request.Name,
	}
	command.Deletion.Force = request.Force
	if !request.Final {
		command.Deletion.RestoreMs = catalog.RestoreMax.Milliseconds() // the service shortens this to its own limit
	}
	return c.change(ctx, "delete", &command)
}

// RestoreQueue restores a deleted queue and returns its record. If several queues had this name, it restores the one
// with queueID, or the one deleted last if queueID is 0. The caller must then tell the partitions
// (partitions.Client.Configure). Errors: ErrNotRestorable, ErrNameTaken, ErrLimitReached, ErrInvalidRequest,
// ErrUnavailable, ErrUnknownOutcome.
func (c *Client) RestoreQueue(ctx context.Context, account, name string, queueID uint64) (*catalog.Queue, error) {
	return c.change(ctx, "restore", &catalog.Command{
		Kind: catalog.KindRestoreQueue, Account: account, Name: name, Deletion: catalog.Deletion{QueueID: queueID},
	})
}

// DeletedQueue is a queue that can be restored.
type DeletedQueue struct {
	ID   uint64
	Name string
	// Deleted is when the queue was deleted, and Until is when the time to restore it ends. Both are in the service's
	// time.
	Deleted, Until time.Time
}

// RestorableQueues returns the deleted queues of an account that can be restored and whose names begin with prefix, in
// the order of their names, up to ListLimitMax. The read is linearizable. Error: ErrUnavailable.
func (c *Client) RestorableQueues(ctx context.Context, account, prefix string) ([]DeletedQueue, error) {
	request := ListRequest{Account: account, Prefix: prefix, Limit: ListLimitMax}
	answer, err := callAndDecode[DeletedResponse](ctx, c, MethodListDeleted, msgpack.Encode(&request))
	if err != nil {
		return nil, fmt.Errorf("list deleted queues of %s: %w", account, err)
	}
	return *answer, nil
}

// DeletedResponse holds deleted queues in order.
type DeletedResponse []DeletedQueue

// Fields encodes or decodes the list.
func (l *DeletedResponse) Fields(f *msgpack.Fields) {
	msgpack.List(f, l, ListLimitMax, func(f *msgpack.Fields, q *DeletedQueue) {
		f.Begin(4)
		f.Uint64(&q.ID)
		f.String(&q.Name, catalog.NameBytesMax)
		f.Time(&q.Deleted)
		f.Time(&q.Until)
	})
}

// GiveUpRequest says which backend hosts never come back. It is sent in JSON.
type GiveUpRequest struct {
	Hosts []string `json:"hosts"`
	// Do is false for a dry run.
	Do bool `json:"do"`
	// Operator is who asks.
	Operator string `json:"operator"`
}

// SurvivingSlot is a slot that continues from its only surviving replica.
type SurvivingSlot struct {
	Slot       uint16 `json:"slot"`
	Partitions int    `json:"partitions"`
	// Keeps is the host of the surviving replica, and Entry is the index of the replica's last log entry.
	Keeps string `json:"keeps"`
	Entry uint64 `json:"last_entry"`
	// AlsoKeeps has the hosts of further survivors. Gap says which stored messages the replica on Keeps lacks.
	AlsoKeeps []string `json:"also_keeps,omitempty"`
	Gap       string   `json:"gap,omitempty"`
	// Ahead is the number of further entries that a lost host had in its last heartbeat, at LastHeard. It is 0 if no
	// metadata host remembers such a heartbeat.
	Ahead     uint64    `json:"entries_lost_at_least"`
	LastHeard time.Time `json:"others_last_heard"`
}

// GiveUpResponse has the slots that go on with one copy, or says why the hosts must not be given up.
type GiveUpResponse struct {
	Refusal string          `json:"refusal,omitempty"`
	Slots   []SurvivingSlot `json:"slots,omitempty"`
}

// GiveUp makes slots go on without backend hosts that never come back, although these had most of the replicas. Without
// do it only looks. It may be repeated after any error. Errors: ErrUnavailable, ErrInvalidRequest.
func (c *Client) GiveUp(ctx context.Context, hosts []string, do bool) (answer GiveUpResponse, err error) {
	body, err := json.Marshal(GiveUpRequest{Hosts: hosts, Do: do, Operator: c.Operator})
	if err != nil {
		return answer, err
	}
	text, err := c.callLeader(ctx, MethodGiveUp, body)
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	if err != nil {
		return answer, fmt.Errorf("give up hosts: %w", err)
	}
	return answer, nil
}
