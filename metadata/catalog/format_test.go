package catalog_test

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// sampleCommands has one command of each kind, with every field of it set.
func sampleCommands() []struct {
	name    string
	command catalog.Command
} {
	values := catalog.Attributes{
		DelaySeconds: 1, MaximumMessageSize: 2048, MessageRetentionPeriod: 3600, ReceiveMessageWaitTimeSeconds: 20,
		VisibilityTimeout: 43200, Policy: `{"Id":"p"}`, RedrivePolicy: `{"maxReceiveCount":3}`,
		RedriveAllowPolicy: `{"redrivePermission":"allowAll"}`, KmsMasterKeyId: "key", KmsDataKeyReusePeriodSeconds: 60,
		FifoQueue: true, ContentBasedDeduplication: true, DeduplicationScope: catalog.ScopeMessageGroup,
		FifoThroughputLimit: catalog.ThroughputPerGroupID, Partitions: 5, DeletionProtection: true,
		Delivery: catalog.DeliverAtMostOnce,
	}
	key := [32]byte{}
	for i := range key {
		key[i] = byte(i)
	}
	id := catalog.RequestID{0: 0xaa, 15: 0xbb}
	return []struct {
		name    string
		command catalog.Command
	}{
		{"register-host", catalog.Command{Kind: catalog.KindRegisterHost,
			Host: catalog.Host{ID: "backend-1", Incarnation: 1 << 60, Address: "10.0.0.1:7000", Zone: "dc-1"}}},
		{"assign-slots", catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"backend-1"},
			{"backend-1"}}}},
		{"create-queue", catalog.Command{Kind: catalog.KindCreateQueue, RequestID: id, Account: "111122223333",
			Name:  "all.fifo",
			Patch: catalog.Patch{Given: catalog.AttributeNames()[:18], Values: values},
			Tags:  map[string]string{"b": "2", "a": "", "c": "3"}, ReceiptKey: key, CooldownMs: 60_000}},
		{"set-attributes", catalog.Command{Kind: catalog.KindSetAttributes, RequestID: catalog.RequestID{1},
			Account: "111122223333",
			Name:    "all.fifo", Patch: catalog.Patch{Given: []string{"DelaySeconds"},
				Values: catalog.Attributes{DelaySeconds: 900}},
			Tags: map[string]string{"d": "4"}, RemoveTags: []string{"a", "b"}}},
		{"mark-purged", catalog.Command{Kind: catalog.KindMarkPurged, RequestID: catalog.RequestID{2},
			Account: "111122223333",
			Name:    "all.fifo", CooldownMs: 1}},
		{"set-attributes-if", catalog.Command{Kind: catalog.KindSetAttributes, RequestID: catalog.RequestID{5},
			Account: "111122223333",
			Name:    "all.fifo", Patch: catalog.Patch{Given: []string{"Policy"}, Values: catalog.Attributes{Policy: "{}"}},
			IfVersion: 7}},
		{"delete-queue", catalog.Command{Kind: catalog.KindDeleteQueue, RequestID: catalog.RequestID{3},
			Account: "111122223333", Name: "gone",
			Deletion: catalog.Deletion{Force: true, RestoreMs: 86_400_000}}},
		{"replace-host", catalog.Command{Kind: catalog.KindRegisterHost,
			Host: catalog.Host{ID: "backend-1", Incarnation: 1 << 61, Address: "10.0.0.1:7000", Zone: "dc-1",
				RejoinMs: 1_700_000_000_000}}},
		{"restore-queue", catalog.Command{Kind: catalog.KindRestoreQueue, RequestID: catalog.RequestID{6},
			Account: "111122223333", Name: "gone",
			Deletion: catalog.Deletion{QueueID: 1}}},
		{"note-processes", catalog.Command{Kind: catalog.KindNoteProcesses,
			Processes: []catalog.Process{{HostID: "backend-1", Incarnation: 1 << 60, Boot: 1<<24 | 5, DurableFrame: 300}}}},
		{"set-account", catalog.Command{Kind: catalog.KindSetIdentity, RequestID: catalog.RequestID{7},
			Identity: catalog.Identity{
				IdentityID: catalog.IdentityID{Account: "111122223333"}, Name: "shop", Organisation: "o-1"}}},
		{"set-user", catalog.Command{Kind: catalog.KindSetIdentity, RequestID: catalog.RequestID{8},
			Identity: catalog.Identity{
				IdentityID: catalog.IdentityID{Account: "111122223333", User: "alice"}, UniqueID: "U1", Disabled: true,
				Tags: map[string]string{"team": "blue"}, Policies: map[string]string{"send": `{"Statement":[]}`, "all": "{}"}}}},
		{"set-key", catalog.Command{Kind: catalog.KindSetIdentity, RequestID: catalog.RequestID{9},
			Identity: catalog.Identity{
				IdentityID: catalog.IdentityID{Account: "111122223333", User: "alice", Key: "K1"}, Secret: []byte("sealed"),
				ExpiresMs: 1_800_000_000_000}}},
		{"set-role", catalog.Command{Kind: catalog.KindSetIdentity, RequestID: catalog.RequestID{20},
			Identity: catalog.Identity{
				IdentityID: catalog.IdentityID{Account: "111122223333", User: catalog.RoleUser("deploy")}, UniqueID: "R1",
				Trust: catalog.Trust{Policy: `{"Statement":[]}`, MaxSessionMs: 3_600_000, Epoch: 2}}}},
		{"delete-key", catalog.Command{Kind: catalog.KindDeleteIdentity, RequestID: catalog.RequestID{10},
			Identity: catalog.Identity{
				IdentityID: catalog.IdentityID{Account: "111122223333", User: "alice", Key: "K1"}}}},
		{"untag-queue-by-alice", catalog.Command{Kind: catalog.KindSetAttributes, RequestID: catalog.RequestID{11},
			Account: "111122223333",
			Name:    "all.fifo", RemoveTags: []string{"a"}, LoggedUpTo: 5,
			Actor: &catalog.Actor{ARN: "arn:aws:iam::111122223333:user/alice", KeyID: "K1",
				Operator: "root@console", Address: "203.0.113.7", RequestID: "r-1", Action: "UntagQueue", Host: "frontend-1"}}},
		{"set-data-key", catalog.Command{Kind: catalog.KindSetDataKey, RequestID: catalog.RequestID{11},
			DataKey: catalog.DataKey{
				Account: "111122223333", KMS: "alias/shop", Wrapped: []byte("wrapped")}}},
		{"invite-host", catalog.Command{Kind: catalog.KindInviteHost, RequestID: catalog.RequestID{12},
			HostKeys: []catalog.HostKey{
				{ID: "frontend-3", Role: "frontend", Address: "10.0.0.3:9341", InvitedBy: "alice", Secret: key[:],
					ExpiresMs: 3_600_000},
				{ID: "metadata-1", Role: "metadata", Address: "10.0.0.1:9351", Fingerprint: "SHA256:a"}}}},
		{"begin-change", catalog.Command{Kind: catalog.KindBeginChange, Change: catalog.SlotChange{Slot: 1,
			Add: catalog.Replica{HostID: "backend-1"}, Remove: catalog.Replica{HostID: "backend-1"}}}},
		{"settle-slot", catalog.Command{Kind: catalog.KindSettleSlot, Change: catalog.SlotChange{Slot: 1,
			Add:      catalog.Replica{HostID: "backend-1", Number: replicas.FirstAdded(0)},
			Remove:   catalog.Replica{HostID: "backend-1"},
			Replicas: []catalog.Replica{{HostID: "backend-1", Number: replicas.FirstAdded(0)}}}}},
		{"drain-host", catalog.Command{Kind: catalog.KindSetHostState, HostState: catalog.HostState{HostID: "backend-1",
			State: catalog.Drained}}},
		{"revoke-host", catalog.Command{Kind: catalog.KindRevokeHost, RequestID: catalog.RequestID{13},
			HostKeys: []catalog.HostKey{
				{Fingerprint: "SHA256:b"}}}},
		{"set-vips", catalog.Command{Kind: catalog.KindSetVIPs, RequestID: catalog.RequestID{14},
			VIPs: catalog.VIPs{List: []catalog.VIP{
				{Address: "10.0.0.9:9324", Zone: "dc-1", Primary: "balancer-1", Secondary: "balancer-2"},
				{Address: "[2001:db8::9]:9324"}}}}},
		{"create-pushed", catalog.Command{Kind: catalog.KindCreateQueue, RequestID: catalog.RequestID{15},
			Account: "111122223333", Name: "pushed",
			Actor: &catalog.Actor{Operator: "root@console"}, Patch: catalog.Patch{Given: catalog.AttributeNames()[18:23],
				Values: catalog.Attributes{
					PushUrl: "https://shop.example.org/orders", PushFormat: catalog.PushLambda, PushConcurrency: 5, PushTimeout: 20,
					PushSecret: "sealed"}}}},
		{"create-log", catalog.Command{Kind: catalog.KindCreateQueue, RequestID: catalog.RequestID{16},
			Account: "111122223333", Name: "log",
			Actor: &catalog.Actor{Operator: "root@console"}, Patch: catalog.Patch{Given: catalog.AttributeNames()[23:26],
				Values: catalog.Attributes{
					Retention: catalog.RetainLog, RetentionPeriod: 31_536_000, RetentionBytes: "100000000000"}}}},
		{"create-topic", catalog.Command{Kind: catalog.KindCreateQueue, RequestID: catalog.RequestID{19},
			Account: "111122223333",
			Name:    catalog.TopicRecord("orders"), Actor: &catalog.Actor{Operator: "root@console"},
			Patch: catalog.Patch{Given: []string{"Topic"}, Values: catalog.Attributes{Topic: `{"DisplayName":"Orders"}`}}}},
		{"begin-migration", catalog.Command{Kind: catalog.KindBeginMigration, RequestID: catalog.RequestID{17},
			Actor:     &catalog.Actor{Operator: "root@console"},
			Migration: catalog.Migration{Account: "111122223333", Name: "all.fifo", Partition: 4, To: 0, Reason: "it is hot"}}},
		{"grow-queue", catalog.Command{Kind: catalog.KindGrowQueue, RequestID: catalog.RequestID{18},
			Actor:     &catalog.Actor{Operator: "root@console"},
			Migration: catalog.Migration{Account: "111122223333", Name: "all.fifo", Partition: 1}}},
		{"assign-shards", catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"backend-1"},
			{"backend-1"}},
			Ring: catalog.NewRing([]replicas.Member{{ID: "metadata-1", Address: "10.0.0.1:9351"}}, nil, 2)}},
		{"grow-cell", catalog.Command{Kind: catalog.KindChangeCell, RequestID: catalog.RequestID{21},
			CellChange: catalog.CellChange{ID: catalog.FirstCell, TotalSlots: 4}}},
		{"end-migration", catalog.Command{Kind: catalog.KindEndMigration,
			Migration: catalog.Migration{ID: 300, Moved: true}}},
		{"note-backup", catalog.Command{Kind: catalog.KindNoteBackup, Note: catalog.BackupNote{
			Step: catalog.IdentitiesRestored, Backup: 7, AgeMs: 1000, FirstIndex: 1, FilledQueues: []byte{5},
			Identities: []*catalog.Identity{{IdentityID: catalog.IdentityID{Account: "111122223333"}}}}}},
		{"bring-queue", catalog.Command{Kind: catalog.KindImportQueue, Account: "111122223333", Name: "brought",
			ReceiptKey: key, Imported: catalog.ImportedFields{CreatedMs: 1, ModifiedMs: 2, DedupPerGroup: true,
				SuspendedURLs: catalog.ExternalURLs{PushUrl: "https://a", SourceUrl: "https://b"}}}},
		{"open-queue", catalog.Command{Kind: catalog.KindFinishImport, Account: "111122223333", Name: "brought",
			IfVersion: 9}},
	}
}

// sampleCatalog has a record of every type.
func sampleCatalog(t *testing.T) *catalog.Catalog {
	t.Helper()
	c := catalog.New()
	create := catalog.Command{Kind: catalog.KindCreateQueue, RequestID: catalog.RequestID{4},
		Account: "111122223333", Name: "gone"}
	commands := sampleCommands()
	operations := [][]byte{commands[0].command.Encode(), commands[1].command.Encode(), create.Encode()}
	for _, sample := range commands[2:] {
		if sample.name == "replace-host" || sample.name == "set-attributes-if" || sample.name == "restore-queue" ||
			sample.command.Ring != nil ||
			sample.command.Kind >= catalog.KindSetIdentity || sample.command.Actor != nil {
			continue // deletions need a tombstone; other records have their own sample, so these bytes stay the same
		}
		operations = append(operations, sample.command.Encode())
	}
	for i, result := range c.Apply(1_700_000_000_000, operations) {
		require.Equal(t, catalog.OK, result.(*catalog.Result).Code, "%d: %s", i, result.(*catalog.Result).Detail)
	}
	return c
}

// sampleIdentities has an account, a user, a key, and the deletion of another.
func sampleIdentities(t *testing.T) *catalog.Catalog {
	t.Helper()
	var operations [][]byte
	for _, sample := range sampleCommands() {
		if (sample.command.Kind == catalog.KindSetIdentity || sample.command.Kind == catalog.KindDeleteIdentity) &&
			sample.name != "set-role" {
			operations = append(operations, sample.command.Encode())
		}
		if sample.name == "set-key" {
			sample.command.RequestID, sample.command.Identity.Key = catalog.RequestID{}, "K2"
			operations = append(operations, sample.command.Encode())
		}
	}
	c := catalog.New()
	for i, result := range c.Apply(1_700_000_000_000, operations) {
		require.Equal(t, catalog.OK, result.(*catalog.Result).Code, "%d: %s", i, result.(*catalog.Result).Detail)
	}
	return c
}

// sampleRoles has a role too.
func sampleRoles(t *testing.T) *catalog.Catalog { return applied(t, sampleIdentities(t), "set-role") }

// applied applies the sample of a name to c.
func applied(t *testing.T, c *catalog.Catalog, name string) *catalog.Catalog {
	t.Helper()
	for _, sample := range sampleCommands() {
		if sample.name == name {
			result := c.Apply(1_700_000_000_001, [][]byte{sample.command.Encode()})[0].(*catalog.Result)
			require.Equal(t, catalog.OK, result.Code, result.Detail)
		}
	}
	return c
}

// samplePushed has a queue whose messages are pushed.
func samplePushed(t *testing.T) *catalog.Catalog {
	return applied(t, sampleCatalog(t), "create-pushed")
}

// sampleLogs has a log.
func sampleLogs(t *testing.T) *catalog.Catalog {
	c := sampleCatalog(t)
	return applied(t, c, "create-log")
}

// sampleMigrations has a queue that has got another partition. One of its partitions has migrated, and another one
// migrates.
func sampleMigrations(t *testing.T) *catalog.Catalog {
	c := sampleCatalog(t)
	applied(t, applied(t, c, "grow-queue"), "begin-migration")
	applyOne(t, c, catalog.Command{Kind: catalog.KindEndMigration,
		Migration: catalog.Migration{ID: c.Migrations()[0].ID, Moved: true}})
	applyOne(t, c, catalog.Command{Kind: catalog.KindBeginMigration, Migration: catalog.Migration{Account: "111122223333",
		Name: "all.fifo", Partition: 4, To: 1, Reason: "it is hot"}})
	return c
}

// sampleGrown has a cell that has got two slots, one of which has had a leader.
func sampleGrown(t *testing.T) *catalog.Catalog {
	c := sampleCatalog(t)
	applied(t, c, "grow-cell")
	applyOne(t, c, catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{nil, nil, {"backend-1"},
		{"backend-1"}}})
	applyOne(t, c, catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{ID: catalog.FirstCell,
		UsableAdded: 1}})
	return c
}

// sampleTrail has an event, and the catalog's notes about it.
func sampleTrail(t *testing.T) *catalog.Catalog {
	return applied(t, sampleCatalog(t), "untag-queue-by-alice")
}

// sampleDataKeys has a data key.
func sampleDataKeys(t *testing.T) *catalog.Catalog { return applied(t, catalog.New(), "set-data-key") }

// sampleHostKeys has an invitation, a key from a file of pins, and a revoked key.
func sampleHostKeys(t *testing.T) *catalog.Catalog {
	return applied(t, applied(t, catalog.New(), "invite-host"), "revoke-host")
}

// sampleVIPs has two virtual IPs.
func sampleVIPs(t *testing.T) *catalog.Catalog { return applied(t, catalog.New(), "set-vips") }

// sampleReplicas has a slot that has changed, one that is changing, and a drained host.
func sampleReplicas(t *testing.T) *catalog.Catalog {
	c := applied(t, applied(t, applied(t, sampleCatalog(t), "begin-change"), "settle-slot"), "drain-host")
	applyOne(t, c, catalog.Command{Kind: catalog.KindBeginChange, Change: catalog.SlotChange{
		Add: catalog.Replica{HostID: "backend-1"}, Remove: catalog.Replica{HostID: "backend-1"}}})
	return c
}

func snapshotBytes(t require.TestingT, c *catalog.Catalog) []byte {
	var b bytes.Buffer
	n, err := c.Snapshot().WriteTo(&b)
	require.NoError(t, err)
	require.EqualValues(t, b.Len(), n)
	return b.Bytes()
}

// TestGoldenBytes pins the formats, because the logs and snapshots of running clusters have them.
func TestGoldenBytes(t *testing.T) {
	golden := map[string][]byte{"snapshot": snapshotBytes(t, sampleCatalog(t)), "snapshot-identities": snapshotBytes(t,
		sampleIdentities(t)),
		"snapshot-roles": snapshotBytes(t, sampleRoles(t)),
		"snapshot-trail": snapshotBytes(t, sampleTrail(t)), "snapshot-data-keys": snapshotBytes(t, sampleDataKeys(t)),
		"snapshot-host-keys": snapshotBytes(t, sampleHostKeys(t)), "snapshot-vips": snapshotBytes(t, sampleVIPs(t)),
		"snapshot-replicas": snapshotBytes(t, sampleReplicas(t)), "snapshot-pushed": snapshotBytes(t, samplePushed(t)),
		"snapshot-shards": snapshotBytes(t, sampleShards(t)), "snapshot-logs": snapshotBytes(t, sampleLogs(t)),
		"snapshot-migrations": snapshotBytes(t, sampleMigrations(t)), "snapshot-grown": snapshotBytes(t, sampleGrown(t))}
	for _, sample := range sampleCommands() {
		golden["command-"+sample.name] = sample.command.Encode()
	}
	for name, got := range golden {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join("testdata", name+".hex")
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(hexLines(got)), 0o644))
			}
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Equal(t, string(want), hexLines(got))
		})
	}
}

// TestOldestFormat reads commands and snapshots of version 1.
func TestOldestFormat(t *testing.T) {
	for _, sample := range sampleCommands() {
		if sample.name == "restore-queue" || sample.name == "set-attributes-if" || sample.command.Ring != nil ||
			sample.command.Kind >= catalog.KindNoteProcesses || sample.command.Actor != nil {
			continue // there was none
		}
		want := sample.command
		want.Deletion = catalog.Deletion{}
		if want.Kind == catalog.KindCreateQueue {
			want.Patch.Given = want.Patch.Given[:len(want.Patch.Given)-2]
			want.Patch.Values.DeletionProtection, want.Patch.Values.Delivery = false, ""
		}
		got, err := catalog.DecodeCommand(fromHexLines(t, "command-"+sample.name+"-1.hex"))
		require.NoError(t, err, sample.name)
		require.Equal(t, want.Encode(), got.Encode(), sample.name)
	}

	c := catalog.New()
	require.NoError(t, c.Restore(bytes.NewReader(fromHexLines(t, "snapshot-1.hex"))))
	q, ok := c.Queue("111122223333", "all.fifo")
	require.True(t, ok)
	require.Equal(t, 900, q.Attributes.DelaySeconds)
	require.Equal(t, 5, q.Attributes.Partitions)
	require.False(t, q.Attributes.DeletionProtection)
	require.Equal(t, catalog.DeliverExactlyOnce, q.Attributes.Delivery, "what a FIFO queue of that time does")
	restore := catalog.Command{Kind: catalog.KindRestoreQueue, Account: "111122223333", Name: "gone"}
	create := catalog.Command{Kind: catalog.KindCreateQueue, Account: "111122223333", Name: "gone", CooldownMs: 60_000}
	results := c.Apply(1_700_000_000_001, [][]byte{restore.Encode(), create.Encode()})
	require.Equal(t, catalog.NotRestorable, results[0].(*catalog.Result).Code)
	require.Equal(t, catalog.DeletedRecently, results[1].(*catalog.Result).Code)
	again := catalog.New()
	require.NoError(t, again.Restore(bytes.NewReader(snapshotBytes(t, c))))
	require.Equal(t, snapshotBytes(t, c), snapshotBytes(t, again))
}

// TestFirstDataKeys reads the command of a program that did not note whether an account had queues.
func TestFirstDataKeys(t *testing.T) {
	command, err := catalog.DecodeCommand(fromHexLines(t, "command-set-data-key-1.hex"))
	require.NoError(t, err)
	require.Equal(t, catalog.DataKey{Account: "111122223333", KMS: "alias/shop", Wrapped: []byte("wrapped"),
		CreatedAfterQueues: true}, command.DataKey)
}

func fromHexLines(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	require.NoError(t, err)
	b, err := hex.DecodeString(strings.ReplaceAll(string(text), "\n", ""))
	require.NoError(t, err)
	return b
}

func hexLines(b []byte) string {
	var out strings.Builder
	for len(b) > 0 {
		n := min(32, len(b))
		out.WriteString(hex.EncodeToString(b[:n]) + "\n")
		b = b[n:]
	}
	return out.String()
}

func TestCommandRoundTrip(t *testing.T) {
	for _, sample := range sampleCommands() {
		t.Run(sample.name, func(t *testing.T) {
			back, err := catalog.DecodeCommand(sample.command.Encode())
			require.NoError(t, err)
			require.Equal(t, sample.command.Encode(), back.Encode())
			require.Equal(t, sample.command.Tags, back.Tags)
			require.Equal(t, sample.command.Patch.Given, back.Patch.Given)
			require.Equal(t, sample.command.Host, back.Host)
			require.Equal(t, sample.command.Deletion, back.Deletion)
			require.Equal(t, sample.command.Processes, back.Processes)
			require.Equal(t, sample.command.Identity, back.Identity)
			require.Equal(t, sample.command.Actor, back.Actor)
			require.Equal(t, sample.command.LoggedUpTo, back.LoggedUpTo)
			require.Equal(t, sample.command.DataKey, back.DataKey)
			require.Equal(t, sample.command.VIPs, back.VIPs)
			require.Equal(t, sample.command.HostState, back.HostState)
			require.Equal(t, sample.command.Migration, back.Migration)
			require.Equal(t, sample.command.Ring, back.Ring)
		})
	}
}

// TestDamagedCommands applies commands that are cut off or have a changed byte. Apply must not panic.
func TestDamagedCommands(t *testing.T) {
	for _, sample := range sampleCommands() {
		whole := sample.command.Encode()
		for i := range whole {
			_, err := catalog.DecodeCommand(whole[:i])
			require.Error(t, err, "%s cut at %d", sample.name, i)
			for _, flip := range []byte{0x01, 0x80, 0xff} {
				damaged := bytes.Clone(whole)
				damaged[i] ^= flip
				result := catalog.New().Apply(1, [][]byte{damaged})[0].(*catalog.Result)
				require.LessOrEqual(t, result.Code, catalog.TooManyKeys)
			}
		}
	}
}

func TestCommandLimits(t *testing.T) {
	queue := func(change func(c *catalog.Command)) catalog.Command {
		c := catalog.Command{Kind: catalog.KindCreateQueue, Account: "1", Name: "q"}
		change(&c)
		return c
	}
	tags := map[string]string{}
	for i := range catalog.TagsMax + 1 {
		tags[string(rune('a'+i))] = ""
	}
	const account = "111122223333"
	identity := func(i catalog.Identity) catalog.Command {
		return catalog.Command{Kind: catalog.KindSetIdentity, Identity: i}
	}
	vips := func(list ...catalog.VIP) catalog.Command {
		return catalog.Command{Kind: catalog.KindSetVIPs, VIPs: catalog.VIPs{List: list}}
	}
	elevenPolicies := map[string]string{}
	for i := range 11 {
		elevenPolicies[string(rune('a'+i))] = "{}"
	}
	for _, test := range []struct {
		want    string
		command catalog.Command
	}{
		{"unknown kind", catalog.Command{Kind: 99}},
		{"account of 0 bytes", queue(func(c *catalog.Command) { c.Account = "" })},
		{"queue name of 81 bytes", queue(func(c *catalog.Command) { c.Name = strings.Repeat("x", 81) })},
		{"51 tags", queue(func(c *catalog.Command) { c.Tags = tags })},
		{"tag with a key of 1 and a value of 2000 bytes", queue(func(c *catalog.Command) {
			c.Tags = map[string]string{"a": strings.Repeat("x", 2000)}
		})},
		{"key of 2000 bytes", queue(func(c *catalog.Command) { c.RemoveTags = []string{strings.Repeat("x", 2000)} })},
		{"cool-down of 600001 ms", queue(func(c *catalog.Command) { c.CooldownMs = 600_001 })},
		{"time to restore of 2592000001 ms", queue(func(c *catalog.Command) { c.Deletion.RestoreMs = 2_592_000_001 })},
		{"incarnation must not be 0", catalog.Command{Kind: catalog.KindRegisterHost,
			Host: catalog.Host{ID: "a", Address: "a:1"}}},
		{"address of 0 bytes", catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "a", Incarnation: 1}}},
		{"assignment of 0 slots", catalog.Command{Kind: catalog.KindAssignSlots}},
		{"slot 1 has 0 hosts", catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"a"}, {}}}},
		{`account "1": must have 12 digits`, identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: "1"}})},
		{`user "a/b": must have up to 64`,
			identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "a/b"}})},
		{`key "K 1": must have up to 128`,
			identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, Key: "K 1"}})},
		{"key K1 has no secret", identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, Key: "K1"}})},
		{"11 policies", identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "a"},
			Policies: elevenPolicies})},
		{"at most 16384", identity(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "a"},
			Policies: map[string]string{"p": strings.Repeat("x", 16<<10)}})},
		{"the actor has a text of 300 bytes", queue(func(c *catalog.Command) {
			c.Actor = &catalog.Actor{ARN: strings.Repeat("x", 300)}
		})},
		{"wrapped data key of 0 bytes", catalog.Command{Kind: catalog.KindSetDataKey,
			DataKey: catalog.DataKey{Account: account}}},
		{"65 virtual IPs", catalog.Command{Kind: catalog.KindSetVIPs,
			VIPs: catalog.VIPs{List: make([]catalog.VIP, catalog.VIPsMax+1)}}},
		{`virtual IP "10.0.0.9"`, vips(catalog.VIP{Address: "10.0.0.9"})},
		{`virtual IP "0.0.0.0:1"`, vips(catalog.VIP{Address: "0.0.0.0:1"})},
		{"is given twice", vips(catalog.VIP{Address: "10.0.0.9:1"}, catalog.VIP{Address: "10.0.0.9:1"})},
		{"are no pair", vips(catalog.VIP{Address: "10.0.0.9:1", Primary: "a", Secondary: "a"})},
		{"too long a name", vips(catalog.VIP{Address: "10.0.0.9:1", Zone: strings.Repeat("z", 129)})},
		{"a change begins with the host", catalog.Command{Kind: catalog.KindBeginChange}},
		{"0 replicas are left", catalog.Command{Kind: catalog.KindSettleSlot}},
		{"begins with the name of a queue", catalog.Command{Kind: catalog.KindBeginMigration}},
		{"no migration has the number 0", catalog.Command{Kind: catalog.KindEndMigration}},
		{"slot 1024, must be below 1024", catalog.Command{Kind: catalog.KindSettleSlot,
			Change: catalog.SlotChange{Slot: 1024}}},
		{"given twice", catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"a", "a"}}}},
	} {
		t.Run(test.want, func(t *testing.T) { require.ErrorContains(t, test.command.Validate(), test.want) })
	}
}

func TestResultRoundTrip(t *testing.T) {
	q, ok := sampleCatalog(t).Queue("111122223333", "all.fifo")
	require.True(t, ok)
	for _, result := range []catalog.Result{
		{Queue: q},
		{Code: catalog.QueueExists, Attribute: "DelaySeconds"},
		{Code: catalog.BadCommand, Detail: "why"},
	} {
		var back catalog.Result
		require.NoError(t, msgpack.Decode(msgpack.Encode(&result), &back))
		require.Equal(t, result, back)
	}
}
