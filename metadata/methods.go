package metadata

import (
	"context"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// This file lists the RPC methods of a metadata host, and has the messages of the basic requests. The service stores
// the catalog, which is the table of queues and backend hosts. A very large catalog is split into shards, each with its
// own leader.

// The RPC methods of a metadata host. Each comment gives the request, the response, and which host serves the method.
// Bodies are msgpack records, unless noted otherwise.
const (
	// MethodChange executes a write: catalog.Command -> catalog.Result. Leader only.
	MethodChange rpc.Method = 20
	// MethodAdminister is MethodChange for the commands that only operators may propose; see ChangeMethod.
	MethodAdminister rpc.Method = 112

	// MethodGetQueue is a linearizable read of a queue's record: QueueKey -> catalog.Result. Leader only.
	MethodGetQueue rpc.Method = 21
	// MethodRecentQueue is MethodGetQueue without the Raft log entry that makes the read linearizable. Its response may be
	// two seconds old.
	MethodRecentQueue rpc.Method = 46
	// MethodDeletedQueue is MethodGetQueue for the most recently deleted queue of a name, while it can be restored.
	MethodDeletedQueue rpc.Method = 47
	// MethodPresentQueues selects the queues that exist or can be restored: QueueKeys -> QueueKeys. Leader only.
	MethodPresentQueues rpc.Method = 50
	// MethodLocateQueue finds a queue, even a deleted one, by its ID: LocateQueueRequest -> QueueLocation. Leader only.
	MethodLocateQueue rpc.Method = 38

	// MethodListQueues lists the names of an account's queues: ListRequest -> ListResponse. Leader only.
	MethodListQueues rpc.Method = 22
	// MethodListSources lists the queues with a given dead-letter queue: SourcesRequest -> ListResponse. Leader only.
	MethodListSources rpc.Method = 26
	// MethodListDeleted lists the queues that can be restored: ListRequest -> DeletedResponse. Leader only.
	MethodListDeleted rpc.Method = 27
	// MethodListPushed lists the queues that push to, or fetch from, an external server: the last QueueKey of the previous
	// page -> PushedResponse. Leader only.
	MethodListPushed rpc.Method = 37
	// MethodRecords lists the records of all queues: RecordsRequest -> RecordsResponse. Leader only.
	MethodRecords rpc.Method = 42
	// MethodSubscriptions lists the subscriptions of an SNS topic: SubscriptionsRequest -> RecordsResponse.
	MethodSubscriptions rpc.Method = 43

	// MethodHeartbeat is the heartbeat of a backend host: HeartbeatInfo -> HeartbeatResponse. Any host.
	MethodHeartbeat rpc.Method = 23
	// MethodAnnounce is the heartbeat of a frontend or a balancer: EdgeInfo -> EdgeResponse. Any host.
	MethodAnnounce rpc.Method = 31
	// MethodLogouts stores logouts from the web console, and returns all that are stored: AllLogins -> AllLogins. Any
	// host.
	MethodLogouts rpc.Method = 49
	// MethodReport reports on a cell (a further group of backend hosts): CellReport -> CellResponse. Any host.
	MethodReport rpc.Method = 39
	// MethodShards reports on the shards that the sender leads: ShardReports -> empty. Any host.
	MethodShards rpc.Method = 41
	// MethodStored reports stored bytes, for storage quotas: StoredReport -> StoredResponse. Any host.
	MethodStored rpc.Method = 45

	// MethodTopology returns the Topology. If the request is empty, any host responds with its own view. Otherwise only
	// the leader responds, and the read is linearizable.
	MethodTopology rpc.Method = 24
	// MethodStatus returns the responding host's own view of the cluster: empty -> Status. Any host.
	MethodStatus rpc.Method = 25
	// MethodRouted wraps a request for a shard: Routed -> the response of the wrapped method. Leader of the shard only.
	MethodRouted rpc.Method = 40

	// MethodIdentityChanges lists changed accounts, users and keys: ChangesRequest -> ChangesResponse. Leader only.
	MethodIdentityChanges rpc.Method = 28
	// MethodLastUses lists when keys were last used: catalog.KeyUseID with the first key -> LastUsesResponse. Leader only.
	MethodLastUses rpc.Method = 51
	// MethodKeyUses lists the uses of one key: the first catalog.KeyUseID -> KeyUsesResponse. Leader only.
	MethodKeyUses rpc.Method = 52
	// MethodEvents reads the audit trail: EventsRequest -> EventsResponse. Leader only.
	MethodEvents rpc.Method = 34
	// MethodDataKeys lists the keys that encrypt messages: DataKeysRequest -> DataKeysResponse. Leader only.
	MethodDataKeys rpc.Method = 36
	// MethodBackups returns the state of backups and restores: empty -> catalog.Backups. Leader only.
	MethodBackups rpc.Method = 44
	// MethodKnownKeys polls the accepted keys of hosts: ChangesRequest -> secure.Known, or empty if nothing has changed.
	// Any host.
	MethodKnownKeys rpc.Method = 113
	// MethodListHosts lists the keys and invitations of hosts: empty -> HostKeys. Leader only.
	MethodListHosts rpc.Method = 114
	// MethodGiveUp continues without lost hosts: GiveUpRequest -> GiveUpResponse, both as JSON. Leader only.
	MethodGiveUp rpc.Method = 115
)

// ChangeMethod returns the method with which a command must be sent. Permissions are granted per method. Frontends may
// call MethodChange, which covers everything that their clients can ask for. All other commands need MethodAdminister,
// which frontends need not be allowed to call.
func ChangeMethod(c *catalog.Command) rpc.Method {
	if c.Proposer() == catalog.ByOperator {
		return MethodAdminister
	}
	return MethodChange
}

// isWrite reports whether a method changes the catalog.
func isWrite(m rpc.Method) bool { return m == MethodChange || m == MethodAdminister }

// ListLimitMax is the largest number of names in one response of ListQueues.
const ListLimitMax = 1000

// Caller makes RPCs. *rpc.Client implements it. Its errors must distinguish three outcomes: rpc.ErrNotSent if the
// request was certainly not sent, rpc.ErrUnknown if it may have been executed, and *rpc.RemoteError if the host
// responded with an error.
type Caller interface {
	Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error)
}

var _ Caller = (*rpc.Client)(nil)

// QueueKey names a queue.
type QueueKey struct{ Account, Name string }

// Fields implements msgpack.Record.
func (k *QueueKey) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&k.Account, catalog.AccountBytesMax)
	f.String(&k.Name, catalog.NameBytesMax)
}

// ListRequest asks for the names of an account's queues that begin with Prefix and come after the name After.
type ListRequest struct {
	Account, Prefix, After string
	Limit                  int // up to ListLimitMax
}

// Fields implements msgpack.Record.
func (l *ListRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.String(&l.Account, catalog.AccountBytesMax)
	f.String(&l.Prefix, catalog.NameBytesMax)
	f.String(&l.After, catalog.NameBytesMax)
	f.Number(&l.Limit, ListLimitMax)
}

// SourcesRequest asks for the names of an account's queues that come after the name After and whose dead-letter queue
// is DeadLetter.
type SourcesRequest struct {
	Account, DeadLetter, After string
	Limit                      int // up to ListLimitMax
}

// Fields implements msgpack.Record.
func (l *SourcesRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.String(&l.Account, catalog.AccountBytesMax)
	f.String(&l.DeadLetter, catalog.NameBytesMax)
	f.String(&l.After, catalog.NameBytesMax)
	f.Number(&l.Limit, ListLimitMax)
}

// ListResponse holds one page of sorted names. More is true if there is another page.
type ListResponse struct {
	Names []string
	More  bool
}

// Fields implements msgpack.Record.
func (l *ListResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Strings(&l.Names, ListLimitMax, catalog.NameBytesMax)
	f.Bool(&l.More)
}
