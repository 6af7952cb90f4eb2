package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	backendserver "chasqui/backend/server"
	"chasqui/frontend"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/frontend/rates"
	"chasqui/frontend/services"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sts"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	metadataserver "chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// The hosts of a cluster are known by their addresses.
const (
	metadataAt = "10.0.0.1:1"
	frontendAt = "10.0.0.2:1"
	operatorAt = "10.0.0.3:1"
)

func backendAt(n int) string { return fmt.Sprintf("10.0.1.%d:1", n+1) }

// cluster is an installation in virtual time, with the servers of the product. It has a network of its own, and each
// slot has one replica.
type cluster struct {
	t               *testing.T
	keyring         *encryption.Keyring
	backends, slots int
	network         nodetest.MemoryNetwork
	outside         outside
	kms             fakeKMS
	// beforeSend, if set, is called before the frontend sends to a queue. The send fails with its error.
	beforeSend atomic.Pointer[func(ctx context.Context, queue uint64) error]
	// transfersFail keeps the messages in transit that backend hosts move.
	transfersFail atomic.Bool
	// level is the level that the cluster holds, and memoryBytes limits the messages of a host. 0 is the default.
	level       int
	memoryBytes int64
	// copies is the number of replicas of a slot, if there are several.
	copies int
	// shards is the number of shards of the catalog.
	shards int

	disks map[string]*memdisk.Disk
	boots uint64
	stops []func()
	// lastBackend is the range of stops that belongs to the last backend host.
	lastBackend [2]int
	// catalog is the operator's client, and api the frontend.
	catalog *metadata.Client
	api     *frontend.Server
}

// newCluster starts a cluster with a new keyring. It must be called in a bubble of synctest.
func newCluster(t *testing.T, backends, slots int, options ...func(*cluster)) *cluster {
	keyring, err := encryption.NewKeyring(nodetest.RealHostIn(t, "keyring", "").Random)
	require.NoError(t, err)
	return (&cluster{t: t, keyring: keyring}).another(backends, slots, options...)
}

// another starts an empty cluster with the same keyring.
func (c *cluster) another(backends, slots int, options ...func(*cluster)) *cluster {
	next := &cluster{t: c.t, keyring: c.keyring, backends: backends, slots: slots, disks: map[string]*memdisk.Disk{}}
	for _, option := range options {
		option(next)
	}
	next.start()
	return next
}

func atLevel(level int) func(*cluster) { return func(c *cluster) { c.level = level } }

// start starts all hosts, on the disks that they had before.
func (c *cluster) start() {
	c.boots++
	c.startMetadata()
	for n := range c.backends {
		c.lastBackend[0] = len(c.stops)
		c.startBackend(backendAt(n))
		c.lastBackend[1] = len(c.stops)
	}
	operator := c.host(operatorAt)
	c.catalog = metadata.NewClient(operator, c.client(operator), metadata.At(metadataAt))
	c.await("the slots are assigned", func() bool {
		slots, err := c.catalog.Slots(c.soon())
		return err == nil && len(slots) == c.slots
	})
	listener, err := c.network.Listen(outsideHost + ":80")
	require.NoError(c.t, err)
	server := &http.Server{Handler: &c.outside}
	operator.Tasks.Go("outside", func(context.Context) {
		assert.ErrorIs(c.t, server.Serve(listener), http.ErrServerClosed)
	})
	c.atStop(func() { assert.NoError(c.t, server.Close()) })
	time.Sleep(2 * time.Second) // for the elections
	c.startFrontend()
	c.await("the frontend is ready", func() bool {
		ready, _ := c.api.Ready(c.soon())
		return ready
	})
}

// stop stops all hosts. While none runs, virtual time passes without work.
func (c *cluster) stop() {
	for _, stop := range slices.Backward(c.stops) {
		stop()
	}
	c.stops = nil
}

func (c *cluster) atStop(stop func()) {
	c.stops = append(c.stops, stop)
	c.t.Cleanup(c.stop) // before the cleanup of each host
}

// soon returns the context of one request.
func (c *cluster) soon() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	c.t.Cleanup(cancel)
	return ctx
}

// await waits in virtual time. It asks less often the longer it waits, because most questions are requests.
func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	began := time.Now()
	for !done() {
		waited := time.Since(began)
		require.Less(c.t, waited, 2*time.Minute, "waited in vain until %s", what)
		time.Sleep(max(100*time.Millisecond, waited/20))
	}
}

func (c *cluster) host(address string) node.Host {
	host := nodetest.MemoryHost(c.t, address, &c.network)
	if c.disks[address] == nil {
		c.disks[address] = memdisk.New()
	}
	host.Disk, host.Log = c.disks[address], slog.New(slog.DiscardHandler)
	c.atStop(host.Tasks.Stop)
	return host
}

func (c *cluster) client(host node.Host) *rpc.Client {
	client := rpc.NewClient(host, rpc.DefaultConfig())
	c.atStop(client.Close)
	return client
}

// serve lets the RPC server of a host answer.
func (c *cluster) serve(host node.Host, server *rpc.Server) {
	listener, err := host.Network.Listen(host.Name)
	require.NoError(c.t, err)
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) }) // it ends with the listener
	c.atStop(func() {
		server.Close()
		_ = listener.Close() // the server may have closed it
	})
}

// segmentBytes keeps journals small.
const segmentBytes = 1 << 20

func (c *cluster) groups(host node.Host, server *rpc.Server, client *rpc.Client) *replication.Groups {
	config := wal.DefaultConfig()
	config.SegmentBytes = segmentBytes
	journal, err := wal.Open(host, "journal", config)
	require.NoError(c.t, err)
	c.atStop(func() { assert.NoError(c.t, journal.Close()) })
	groups := replication.NewGroups(host, server, client, journal, "snapshots",
		func(id string) (string, bool) { return id, true })
	c.atStop(groups.Close)
	return groups
}

func (c *cluster) startMetadata() {
	host := c.host(metadataAt)
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), c.client(host)
	config := metadataserver.DefaultConfig()
	config.HostID, config.Members = metadataAt, []replicas.Member{{ID: metadataAt, Address: metadataAt}}
	config.ExpectBackends, config.Slots, config.Replicas = c.backends, c.slots, max(1, c.copies)
	config.Shards = c.shards
	config.FoundLevel, config.HoldLevel = c.level, c.level != 0
	config.Replication.BatchBytesMax = segmentBytes / 4
	config.Migrate = func(ctx context.Context, address string, m *catalog.Migration) (metadataserver.Progress, error) {
		progress, err := backend.Migrate(ctx, client, address, backend.Migration{Number: m.ID, Account: m.Account,
			Name: m.Name, Partition: queue.PartitionID{Queue: m.QueueID, Partition: m.Partition}, From: m.From, To: m.To})
		return metadataserver.Progress{Ended: progress.State != backend.Leaving, Moved: progress.State == backend.Left}, err
	}
	config.FetchLoad = func(context.Context, string, uint16) (load placement.SlotLoad, known bool) { return load, false }
	config.RefreshPartition = func(ctx context.Context, address string, q *catalog.Queue, partition uint16) error {
		return backend.Refresh(ctx, client, address, backend.Migration{Account: q.Account, Name: q.Name,
			Partition: queue.PartitionID{Queue: q.ID, Partition: partition}, From: q.Slots[partition]})
	}
	config.PrepareSplit = func(ctx context.Context, address string, q *catalog.Queue,
		partition uint16) (metadataserver.SplitProgress, error) {
		progress, err := backend.PrepareSplit(ctx, client, address, backend.Migration{Account: q.Account, Name: q.Name,
			Partition: queue.PartitionID{Queue: q.ID, Partition: partition}, From: q.Slots[partition]})
		return metadataserver.SplitProgress(progress), err
	}
	service, err := metadataserver.New(host, server, client, c.groups(host, server, client), config)
	require.NoError(c.t, err)
	c.atStop(service.Close)
	c.serve(host, server)
}

// reach returns the clients with which a host reaches the others.
func (c *cluster) reach(host node.Host, client *rpc.Client,
	caller metadata.Caller) (*metadata.Client, *metadata.Cache, *backend.Client) {
	records := metadata.NewClient(host, caller, metadata.At(metadataAt))
	cache, err := metadata.NewCache(host, records, metadata.DefaultCacheConfig())
	require.NoError(c.t, err)
	c.atStop(cache.Close)
	return records, cache, backend.NewClient(host, client, cache)
}

// openMax is how many messages of a partition wait in memory. Further ones wait on the disk.
const openMax = 16

func (c *cluster) startBackend(address string) {
	host := c.host(address)
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), c.client(host)
	config, groups := backendserver.DefaultConfig(), c.groups(host, server, client)
	config.Replication.HostID, config.Replication.BatchBytesMax, config.Incarnation = address, segmentBytes/4, 1
	config.Backlog.ResidentMax, config.Backlog.SegmentMessages, config.Backlog.FileBytes = openMax, openMax/2, segmentBytes
	config.MaxStateBytes = cmp.Or(c.memoryBytes, config.MaxStateBytes)
	service := backendserver.New(host, server, groups, config)
	c.atStop(service.Close)
	records, cache, slots := c.reach(host, client, client)
	mover := partitions.NewClient(host, cache, hinderedSlots{slots, c})
	c.atStop(mover.Close)
	service.SetMovers(mover, &partitions.Migrator{Catalog: records, Backend: slots})
	boot := c.boots
	registrar := metadata.NewRegistrar(host, client, metadata.At(metadataAt), func() metadata.HeartbeatInfo {
		return metadata.HeartbeatInfo{Host: catalog.Host{ID: address, Address: address, Zone: "local", Incarnation: 1},
			Boot: boot, DurableFrame: groups.JournalSequence(), Groups: service.Status(),
			Vitals: hoststatus.Vitals{Level: level.Newest}}
	}, func(topology metadata.Topology) {
		var placed []backendserver.Placement
		for _, s := range topology.Slots {
			placed = append(placed, backendserver.Placement{Slot: s.Slot, Members: s.Members, Replicas: s.Replicas,
				Changed: s.Changed})
		}
		assert.NoError(c.t, service.Ensure(placed))
	}, func(topology *metadata.Topology) {
		service.ObserveVersion(topology.Latest, topology.Latest != metadata.LatestUnknown)
		service.ObserveLevel(topology.Level)
	})
	c.serve(host, server)
	heartbeats := host.Tasks.Group()
	c.atStop(heartbeats.Stop)
	heartbeats.Go("heartbeats", func(ctx context.Context) { assert.NoError(c.t, registrar.Run(ctx)) })
}

func (c *cluster) startFrontend() {
	host := c.host(frontendAt)
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), c.client(host)
	records, cache, slots := c.reach(host, client, client)
	known := identities.New(host, records, c.keyring)
	c.atStop(known.Close)
	api, err := frontend.NewServer(host, frontend.DefaultConfig(), records, cache, hinderedSlots{slots, c})
	require.NoError(c.t, err)
	keys := encryption.NewDataKeys(host, records, c.keyring, map[string]encryption.KMS{kmsKey: &c.kms})
	c.atStop(keys.Close)
	c.atStop(api.Close)
	api.EnableEncryption(keys)
	api.EnableAuth(known)
	installed := services.Install(api.ForServices(),
		services.Config{Push: true, STS: sts.Config{Roles: known, PlainSessions: true}}, records)
	limits := rates.New(host.Clock, known)
	api.SetRateLimits(limits)
	keys.Serve(server)
	encryption.ServeBackups(server, c.keyring, known.WrongKeyring)
	c.serve(host, server)
	targets, err := push.ParseTargets([]string{outsideHost + "/32"})
	require.NoError(c.t, err)
	c.atStop(installed.StartWorkers(host, push.Config{Region: region, Targets: targets, Draining: api.Draining},
		records, cache).Close)
	c.atStop(metadata.NewAnnouncer(host, client, metadata.At(metadataAt), func() metadata.EdgeInfo {
		return metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: frontendAt, Address: frontendAt, Control: frontendAt,
			Pushes: true, Demands: limits.Demands(), Vitals: hoststatus.Vitals{Level: level.Newest}}
	}, limits.Take, func(err error) { c.t.Error(err) }).Close)
	c.api = api
}

// hinderedSlots follows cluster.beforeSend and cluster.transfersFail.
type hinderedSlots struct {
	*backend.Client
	cluster *cluster
}

// Do executes a command.
func (s hinderedSlots) Do(ctx context.Context, call backend.Call, slot uint16,
	c *queue.Command) (*queue.Result, error) {
	if c.Kind == queue.KindTransfer && s.cluster.transfersFail.Load() {
		return nil, backend.ErrUnavailable
	}
	if before := s.cluster.beforeSend.Load(); before != nil && c.Kind == queue.KindSend {
		if err := (*before)(ctx, c.Partition.Queue); err != nil {
			return nil, err
		}
	}
	return s.Client.Do(ctx, call, slot, c)
}

// block lets all sends to some queues fail. So the messages of their topics wait in the subscriptions.
func (c *cluster) block(names ...string) {
	var ids []uint64
	for _, name := range names {
		ids = append(ids, c.record(name).ID)
	}
	before := func(_ context.Context, id uint64) error {
		if slices.Contains(ids, id) {
			return backend.ErrUnavailable
		}
		return nil
	}
	c.beforeSend.Store(&before)
}

func (c *cluster) record(name string) *catalog.Queue {
	q, err := c.catalog.GetQueue(c.soon(), account, name)
	require.NoError(c.t, err)
	return q
}

// records returns those of all queues, topics and subscriptions.
func (c *cluster) records() (all []*catalog.Queue) {
	require.NoError(c.t, c.catalog.EachRecord(c.soon(), 0, func(q *catalog.Queue) error {
		all = append(all, q)
		return nil
	}))
	return all
}

// installation returns the cluster as the commands backup and restore see it. They reach the backend hosts with the
// addresses in far only after a delay.
func (c *cluster) installation(far ...string) *Installation {
	host := c.host(operatorAt)
	host.Network = &nodetest.FaultyNetwork{Network: host.Network, SendDelay: func(address string) time.Duration {
		if slices.Contains(far, address) {
			return farDelay
		}
		return 0
	}}
	client := c.client(host)
	records, cache, slots := c.reach(host, client, client)
	mover := partitions.NewClient(host, cache, slots)
	c.atStop(mover.Close)
	mover.AllowRestoring = true
	return &Installation{Reporter: quiet, Host: host, Catalog: records, Slots: slots, Partitions: mover,
		Keys: func(ctx context.Context, id uint64) ([][]byte, error) {
			return encryption.FetchBackupKeys(ctx, host.Tasks, client, []string{frontendAt}, id)
		},
		SigningKey: func(ctx context.Context, id uint64, dataKeys []*catalog.DataKey) ([]byte, error) {
			key, _, err := encryption.ChooseBackupKey(ctx, host.Tasks, client, []string{frontendAt}, id, dataKeys)
			return key, err
		},
		Opens: func(ctx context.Context, key *catalog.DataKey) error {
			_, err := encryption.RewrapAt(ctx, client, []string{frontendAt}, key)
			return err
		}}
}

// take makes a complete backup at the first attempt.
func (c *cluster) take(in *Installation) Store {
	c.t.Helper()
	in.Say = func(text string) { c.t.Error(text) }
	store := NewFolder(memdisk.New(), "monday")
	made, err := in.Take(c.t.Context(), store)
	require.NoError(c.t, err)
	require.NoError(c.t, made.Lacks)
	return store
}

// restore restores a backup without waiting for the end of deduplication, and returns what is not whole.
func (c *cluster) restore(store Store, choices RestoreOptions) (failed []string) {
	c.t.Helper()
	choices.Early = true
	done, err := c.installation().Restore(c.t.Context(), store, choices)
	require.NoError(c.t, err)
	for _, f := range done.Failures {
		failed = append(failed, f.Name+": "+f.Cause)
	}
	time.Sleep(identityLag)
	return failed
}

// farDelay is how long bytes take to a host that is far away.
const farDelay = 400 * time.Millisecond

// kmsKey is the only key of fakeKMS.
const kmsKey = "alias/a"

// fakeKMS is a key management service whose key can be retired.
type fakeKMS struct{ retired atomic.Bool }

// Wrap hides a data key behind a random text.
func (k *fakeKMS) Wrap(_ context.Context, _ *catalog.DataKey, key []byte) ([]byte, error) {
	return append([]byte(rand.Text()[:8]), key...), k.refusal()
}

// Unwrap returns a data key.
func (k *fakeKMS) Unwrap(_ context.Context, record *catalog.DataKey) ([]byte, error) {
	return slices.Clone(record.Wrapped[8:]), k.refusal()
}

func (k *fakeKMS) refusal() error {
	if k.retired.Load() {
		return &encryption.KMSError{Kind: encryption.KeyDisabled, Reason: "the key is retired"}
	}
	return nil
}
