package metadata

import (
	"context"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// The RPC methods of a metadata host. Bodies are msgpack records.
const (
	// MethodChange carries a catalog.Command and answers a catalog.Result. Leader only.
	MethodChange rpc.Method = 20
	// MethodGetQueue carries a QueueKey and answers a catalog.Result. Leader only.
	MethodGetQueue rpc.Method = 21
	// MethodRecentQueue is MethodGetQueue without an entry in the log. Its answer may be two seconds old.
	MethodRecentQueue rpc.Method = 46
	// MethodListQueues carries a ListRequest and answers a ListResponse. Leader only.
	MethodListQueues rpc.Method = 22
	// MethodHeartbeat carries a HeartbeatInfo and answers a HeartbeatResponse. Any host.
	MethodHeartbeat rpc.Method = 23
	// MethodTopology answers a Topology. With an empty body any host does, as far as it knows. With another body only the
	// leader does, after a read barrier.
	MethodTopology rpc.Method = 24
	// MethodStatus carries nothing and answers a Status. Any host, and each describes what it sees itself.
	MethodStatus rpc.Method = 25
	// MethodListSources carries a SourcesRequest and answers a ListResponse. Leader only.
	MethodListSources rpc.Method = 26
	// MethodListPushed carries the QueueKey after which the list begins, and answers a PushedResponse. Leader only.
	MethodListPushed rpc.Method = 37
	// MethodLocateQueue carries a LocateQueueRequest and answers a QueueLocation. Leader only.
	MethodLocateQueue rpc.Method = 38
	// MethodReport carries a CellReport and answers a CellResponse. Any host.
	MethodReport rpc.Method = 39
	// MethodRouted carries a Routed request and answers what its method answers. Leader of the shard only.
	MethodRouted rpc.Method = 40
	// MethodShards carries ShardReports and answers nothing. Any host.
	MethodShards rpc.Method = 41
	// MethodRecords carries a RecordsRequest, and answers a RecordsResponse. Leader only.
	MethodRecords rpc.Method = 42
	// MethodListDeleted carries a ListRequest and answers a DeletedResponse. Leader only.
	MethodListDeleted rpc.Method = 27
	// MethodIdentityChanges carries a ChangesRequest and answers a ChangesResponse. Leader only.
	MethodIdentityChanges rpc.Method = 28
	// MethodAnnounce carries a EdgeInfo and answers a EdgeResponse. Any host.
	MethodAnnounce rpc.Method = 31
	// MethodEvents carries an EventsRequest and answers an EventsResponse. Leader only.
	MethodEvents rpc.Method = 34
	// MethodDataKeys carries a DataKeysRequest and answers a DataKeysResponse. Leader only.
	MethodDataKeys rpc.Method = 36
	// MethodKnownKeys carries a ChangesRequest and answers a secure.Known, or nothing if there is nothing newer. Any host.
	MethodKnownKeys rpc.Method = 113
	// MethodListHosts carries nothing and answers a HostKeys. Leader only.
	MethodListHosts rpc.Method = 114
	// MethodGiveUp carries a GiveUpRequest and answers a GiveUpResponse, both in JSON. Leader only.
	MethodGiveUp rpc.Method = 115
	// MethodSubscriptions carries a SubscriptionsRequest, and returns a RecordsResponse.
	MethodSubscriptions rpc.Method = 43
	// MethodBackups carries nothing and answers a catalog.Backups. Leader only.
	MethodBackups rpc.Method = 44
	// MethodStored carries a StoredReport and answers a StoredResponse. Any host.
	MethodStored rpc.Method = 45
	// MethodAdminister is MethodChange for the commands that only operators may propose; see ChangeMethod.
	MethodAdminister rpc.Method = 112
)

// ChangeMethod returns the method that carries a command. Frontends do what clients ask for. What no client can ask for
// has a method of its own, so that frontends need not be allowed to do it: changes of identities and of data keys, and
// deletions that are forced or final. Only topics and subscriptions are always deleted for good.
func ChangeMethod(c *catalog.Command) rpc.Method {
	switch c.Kind {
	case catalog.KindSetIdentity, catalog.KindDeleteIdentity, catalog.KindInviteHost, catalog.KindRevokeHost,
		catalog.KindSetVIPs, catalog.KindSetHostState,
		catalog.KindBeginMigration, catalog.KindGrowQueue, catalog.KindChangeCell,
		catalog.KindNoteBackup, catalog.KindImportQueue, catalog.KindFinishImport:
		return MethodAdminister
	case catalog.KindSetDataKey:
		if c.IfVersion != 0 || c.DataKey.ID != 0 {
			return MethodAdminister
		}
	case catalog.KindDeleteQueue:
		topic, _ := catalog.ParseTopicRecord(c.Name)
		if c.Deletion.Force || c.Deletion.RestoreMs == 0 && topic == "" {
			return MethodAdminister
		}
	}
	return MethodChange
}

// changes reports whether a method changes the catalog.
func changes(m rpc.Method) bool { return m == MethodChange || m == MethodAdminister }

// ListLimitMax is the largest number of names in one answer of ListQueues.
const ListLimitMax = 1000

// Caller makes RPCs. *rpc.Client is one. Its errors keep three outcomes apart: rpc.ErrNotSent, rpc.ErrUnknown, and
// *rpc.RemoteError if the host answered with an error.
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
	msgpack.Number(f, &l.Limit, ListLimitMax)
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
	msgpack.Number(f, &l.Limit, ListLimitMax)
}

// ListResponse holds names in order, and whether there are more.
type ListResponse struct {
	Names []string
	More  bool
}

// Fields implements msgpack.Record.
func (l *ListResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Strings(f, &l.Names, ListLimitMax, catalog.NameBytesMax)
	f.Bool(&l.More)
}
