package server

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// This file serves the writes of clients. A write is a command for the catalog, the replicated state machine of the
// metadata service. The catalog must be deterministic, so it can neither read this host's configuration nor call other
// hosts. The leader therefore completes or checks some commands before it proposes them. For example, it asks the
// shards (further catalogs that hold the queues of a large installation) whether an account still has queues.

// changeHandler returns the handler of an RPC method for writes. Permissions are granted per method, so the handler
// rejects commands that must be sent with a different method.
func (cs *catalogService) changeHandler(method rpc.Method) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		command, err := catalog.DecodeCommand(body)
		if err != nil {
			return nil, badRequest(err)
		}
		if want := metadata.ChangeMethod(command); want != method {
			return nil, badRequest(fmt.Errorf("this command must be sent with method %d", want))
		}
		return cs.change(ctx, command)
	}
}

// change completes and checks a client's command, proposes it, and returns the encoded catalog.Result.
func (cs *catalogService) change(ctx context.Context, command *catalog.Command) ([]byte, error) {
	// The managers of a further cell store no queues. Their clients may only drain or remove that cell's hosts.
	if cs.cfg.managesFurtherCell() && command.Kind != catalog.KindSetHostState {
		return nil, badRequest(fmt.Errorf("%s manages the hosts of %s and nothing else: ask the metadata hosts",
			cs.cfg.HostID, cs.cfg.Cell))
	}

	if response, err := cs.prepare(ctx, command); response != nil || err != nil {
		return response, err
	}
	if command.Kind == catalog.KindGrowQueue {
		defer cs.notifyGrowth(&command.Migration) // tells the partition after the proposal
	}

	cs.setActor(ctx, command) // names the sender in the audit trail
	result, err := cs.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	cs.wakeAuditLog()
	if command.Kind == catalog.KindRevokeHost {
		cs.server.cfg.Network.RefreshKeys(ctx) // closes this host's connections that use the revoked key
	}
	if result.Code == catalog.NotReady { // the client must retry later
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: result.Detail}
	}
	return msgpack.Encode(result), nil
}

// prepare completes and checks a client's command. If it returns a response or an error, the command must not be
// proposed.
func (cs *catalogService) prepare(ctx context.Context, command *catalog.Command) (response []byte, err error) {
	if command.Proposer() == catalog.ByService {
		return nil, badRequest(fmt.Errorf("clients cannot propose commands of kind %d", command.Kind))
	}

	// A cooldown is the wait before a deleted queue's name can be reused, or before a queue can be purged again. Its
	// length comes from this host's configuration, and not from the client. It is 0 for commands without a cooldown.
	command.CooldownMs = 0
	switch command.Kind {
	case catalog.KindCreateQueue:
		command.CooldownMs = cs.cfg.DeleteCooldown.Milliseconds()
	case catalog.KindMarkPurged:
		command.CooldownMs = cs.cfg.PurgeCooldown.Milliseconds()
	case catalog.KindDeleteQueue:
		// The restore window is the time for which the deletion can be undone. The configuration limits it.
		command.Deletion.RestoreMs = min(command.Deletion.RestoreMs, cs.cfg.RestoreWindow.Milliseconds())
	case catalog.KindSetIdentity:
		// Access keys expire by the real time. If a test has advanced the catalog's time, they must not be deleted early.
		command.CooldownMs = cs.host.QueueTimeAhead().Milliseconds()

	// These commands depend on facts outside this catalog.
	case catalog.KindDeleteIdentity:
		return cs.checkAccountDeletion(ctx, command)
	case catalog.KindSetDataKey:
		return nil, cs.completeDataKey(ctx, command)
	case catalog.KindGrowQueue:
		return cs.checkQueueGrowth(ctx, command)
	case catalog.KindInviteHost, catalog.KindRevokeHost:
		// completeHostKeys adds the TLS keys from this host's configuration to the command. It rejects a revocation that
		// would lock out the operator or the cluster.
		if rejection := cs.server.completeHostKeys(ctx, command); rejection != "" {
			return msgpack.Encode(&catalog.Result{Code: catalog.InUse, Detail: rejection}), nil
		}
	}
	return nil, nil
}

// checkQueueGrowth rejects another partition for a queue that must split a partition to get one, and cannot do so now
// (split.go). Its results are those of prepare.
func (cs *catalogService) checkQueueGrowth(ctx context.Context, command *catalog.Command) ([]byte, error) {
	if earlier, err := cs.cachedResponse(ctx, command); earlier != nil || err != nil {
		return earlier, err
	}
	if rejection := cs.prepareSplit(ctx, &command.Migration); rejection != nil {
		return msgpack.Encode(rejection), nil
	}
	return nil, nil
}

// cachedResponse returns the response to an earlier attempt of the same command, or nil. A retry must not repeat the
// checks that precede the proposal, because their results may have changed since the first attempt.
func (cs *catalogService) cachedResponse(ctx context.Context, command *catalog.Command) (response []byte, err error) {
	if err := cs.readBarrier(ctx); err != nil {
		return nil, err
	}
	cs.machine.read(func(c *catalog.Catalog) {
		if result, ok := c.CachedResult(command.RequestID); ok {
			response = msgpack.Encode(result)
		}
	})
	return response, nil
}

// checkAccountDeletion rejects the deletion of an account that still has a queue or a topic in a shard. Its results
// are those of prepare.
func (cs *catalogService) checkAccountDeletion(ctx context.Context, command *catalog.Command) ([]byte, error) {
	id := command.Identity.IdentityID
	isAccount := id == catalog.IdentityID{Account: id.Account} // and not a user or a key of the account
	if !isAccount {
		return nil, nil
	}
	if earlier, err := cs.cachedResponse(ctx, command); earlier != nil || err != nil {
		return earlier, err
	}

	leftover, err := cs.server.queueOrTopicInShards(ctx, id.Account)
	if err != nil || leftover == "" {
		return nil, err
	}
	detail := fmt.Sprintf("account %s still has %s: delete what belongs to it first", id.Account, leftover)
	return msgpack.Encode(&catalog.Result{Code: catalog.InUse, Detail: detail}), nil
}

// queueOrTopicInShards describes any queue or topic that an account has in the shards. It returns "" if there is none.
func (s *Server) queueOrTopicInShards(ctx context.Context, account string) (string, error) {
	name, err := s.queueInShards(ctx, account, withoutDeleted)
	if err != nil {
		return "", err
	}
	if name != "" {
		return "queue " + name, nil
	}
	return s.topicInShards(ctx, account)
}

// shardQueryTimeout bounds the query of the shards in completeDataKey. It leaves time to respond to the client, which
// waits for two seconds.
const shardQueryTimeout = time.Second

// completeDataKey sets DataKey.CreatedAfterQueues in a command that creates an account's key for encrypting messages.
// That flag says that the account had queues before its first key, so that unencrypted messages may exist.
func (cs *catalogService) completeDataKey(ctx context.Context, command *catalog.Command) error {
	if command.IfVersion != 0 { // the command replaces an existing key, which keeps its flag
		return nil
	}
	// A key that is restored from a backup arrives with its ID and its flag. Other new keys have no ID yet.
	fromBackup := command.DataKey.ID != 0
	if fromBackup && command.DataKey.CreatedAfterQueues {
		return nil
	}
	// The catalog checks its own queues when it applies the command, so only the shards must be asked here. Without a read
	// barrier, this host might not know yet that there are shards.
	if err := cs.readBarrier(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shardQueryTimeout)
	defer cancel()
	name, err := cs.server.queueInShards(ctx, command.DataKey.Account, withDeleted)
	command.DataKey.CreatedAfterQueues = name != "" || err != nil // a shard that does not respond may have queues
	return nil
}

// These constants are the values of queueInShards's parameter includeDeleted.
const (
	withDeleted    = true
	withoutDeleted = false
)

// queueInShards returns the name of any queue that an account has in the shards, or "" if it has none. If
// includeDeleted is true, deleted queues that can still be restored count too. A queue that is created concurrently may
// be missed.
//
// Without shards it returns "", because the catalog then has the queues, and does the check itself.
func (s *Server) queueInShards(ctx context.Context, account string, includeDeleted bool) (name string, err error) {
	ring := s.ring()
	if ring == nil {
		return "", nil
	}
	request := &metadata.ListRequest{Account: account, Limit: 1}
	var existing metadata.ListResponse
	if err := s.listInShards(ctx, ring, metadata.MethodListQueues, request, &existing); err != nil {
		return "", err
	}
	if len(existing.Names) > 0 {
		return existing.Names[0], nil
	}
	if !includeDeleted {
		return "", nil
	}

	var deleted metadata.DeletedResponse
	if err := s.listInShards(ctx, ring, metadata.MethodListDeleted, request, &deleted); err != nil || len(deleted) == 0 {
		return "", err
	}
	return deleted[0].Name, nil
}

// listInShards sends a request to all shards, and decodes their merged lists into response.
func (s *Server) listInShards(ctx context.Context, ring *catalog.Ring, method rpc.Method,
	request, response msgpack.Record) error {
	body, err := s.queryAllShards(ctx, len(ring.Shards), method, msgpack.Encode(request))
	if err != nil {
		return err
	}
	return msgpack.Decode(body, response)
}

// topicInShards returns the display name of any SNS topic that an account has in the shards, or "" if it has none. The
// catalog stores topics as queues with a special prefix.
func (s *Server) topicInShards(ctx context.Context, account string) (string, error) {
	ring := s.ring()
	if ring == nil {
		return "", nil
	}
	// The limit is 2 because one of the names may be the internal catalog.SignerTopic, which does not count.
	request := &metadata.ListRequest{Account: account, Prefix: catalog.TopicRecord(""), Limit: 2}
	var topics metadata.ListResponse
	if err := s.listInShards(ctx, ring, metadata.MethodListQueues, request, &topics); err != nil {
		return "", err
	}
	for _, name := range topics.Names {
		if name != catalog.TopicRecord(catalog.SignerTopic) {
			return catalog.DisplayName(name), nil
		}
	}
	return "", nil
}
