package server

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// catalogService serves client requests for one catalog, the root or a shard, and drives the migrations of its queues.
type catalogService struct {
	*group
	server   *Server
	shard    int // 0 is the root
	handlers map[rpc.Method]handler
	progress progressTexts
}

func newCatalogService(server *Server, group *group, shard int) *catalogService {
	cs := &catalogService{group: group, server: server, shard: shard}
	cs.handlers = cs.leaderHandlers()
	return cs
}

// read calls f with the catalog after a read barrier, so f sees every write that was acknowledged before.
func (cs *catalogService) read(ctx context.Context, f func(c *catalog.Catalog)) error {
	if err := cs.barrier(ctx); err != nil {
		return err
	}
	return cs.readNow(f)
}

func (cs *catalogService) readNow(f func(c *catalog.Catalog)) (err error) {
	cs.machine.read(func(c *catalog.Catalog) {
		if c.Ring() != nil { // this host has just started, and routed the request before it knew of shards
			err = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "the queues are in shards"}
			return
		}
		f(c)
	})
	return err
}

// changeBy returns the handler for the commands that must be sent with the given method.
func (cs *catalogService) changeBy(method rpc.Method) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		command, err := catalog.DecodeCommand(body)
		if err != nil {
			return nil, badRequest(err)
		}
		if want := metadata.ChangeMethod(command); want != method {
			return nil, badRequest(fmt.Errorf("this command comes by method %d", want))
		}
		return cs.change(ctx, command)
	}
}

// cachedResponse returns the response to an earlier attempt of the same command, or nil. A retry must not repeat the
// checks that precede the proposal, because their results may have changed since.
func (cs *catalogService) cachedResponse(ctx context.Context, command *catalog.Command) (answer []byte, err error) {
	if err := cs.barrier(ctx); err != nil {
		return nil, err
	}
	cs.machine.read(func(c *catalog.Catalog) {
		if result, ok := c.CachedResult(command.RequestID); ok {
			answer = msgpack.Encode(result)
		}
	})
	return answer, nil
}

// silentShard is the timeout for asking the shards whether an account has queues. It leaves time to respond to the
// client, which waits for two seconds.
const silentShard = time.Second

// change proposes a client's command. The cool-downs and the longest time to restore a queue come from this host's
// configuration and not from the client.
func (cs *catalogService) change(ctx context.Context, command *catalog.Command) ([]byte, error) {
	if cs.cfg.Cell != "" && command.Kind != catalog.KindSetHostState {
		return nil, badRequest(fmt.Errorf("%s manages the hosts of %s and nothing else: ask the metadata hosts",
			cs.cfg.HostID, cs.cfg.Cell))
	}
	switch command.Kind {
	case catalog.KindCreateQueue:
		command.CooldownMs = cs.cfg.DeleteCooldown.Milliseconds()
	case catalog.KindMarkPurged:
		command.CooldownMs = cs.cfg.PurgeCooldown.Milliseconds()
	case catalog.KindDeleteQueue:
		command.CooldownMs = 0
		command.Deletion.RestoreMs = min(command.Deletion.RestoreMs, cs.cfg.RestoreWindow.Milliseconds())
	case catalog.KindDeleteIdentity:
		if id := command.Identity.IdentityID; id == (catalog.IdentityID{Account: id.Account}) {
			if earlier, err := cs.cachedResponse(ctx, command); earlier != nil || err != nil {
				return earlier, err
			}
			name, err := cs.server.queueInShards(ctx, id.Account, false)
			if name != "" {
				name = "queue " + name
			} else if err == nil {
				name, err = cs.server.topicInShards(ctx, id.Account)
			}
			if err != nil {
				return nil, err
			}
			if name != "" {
				detail := fmt.Sprintf("account %s still has %s: delete what belongs to it first", id.Account, name)
				return msgpack.Encode(&catalog.Result{Code: catalog.InUse, Detail: detail}), nil
			}
		}
	case catalog.KindSetDataKey:
		if command.IfVersion != 0 { // AfterQueues is decided only for the account's first key
			break
		}
		if command.DataKey.ID != 0 && command.DataKey.AfterQueues { // a backup says so
			break
		}
		if err := cs.barrier(ctx); err != nil { // this host may not have heard of shards yet
			return nil, err
		}
		asked, cancel := context.WithTimeout(ctx, silentShard)
		name, err := cs.server.queueInShards(asked, command.DataKey.Account, true)
		cancel()
		command.DataKey.AfterQueues = name != "" || err != nil // a shard that does not answer may have some
	case catalog.KindSetAttributes, catalog.KindRestoreQueue, catalog.KindSetIdentity, catalog.KindSetVIPs,
		catalog.KindNoteBackup, catalog.KindImportQueue, catalog.KindFinishImport, catalog.KindNoteRemoval:
		command.CooldownMs = 0
	case catalog.KindSetHostState, catalog.KindBeginMigration, catalog.KindChangeCell: // the catalog decides
	case catalog.KindGrowQueue:
		if earlier, err := cs.cachedResponse(ctx, command); earlier != nil || err != nil {
			return earlier, err
		}
		if refusal := cs.maySplit(ctx, &command.Migration); refusal != "" {
			return msgpack.Encode(&catalog.Result{Code: catalog.Conflict, Detail: refusal}), nil
		}
		defer cs.notifyGrowth(&command.Migration)
	case catalog.KindInviteHost, catalog.KindRevokeHost:
		if refusal := cs.server.completeHostKeys(ctx, command); refusal != "" {
			return msgpack.Encode(&catalog.Result{Code: catalog.InUse, Detail: refusal}), nil
		}
	default:
		return nil, badRequest(fmt.Errorf("clients cannot propose commands of kind %d", command.Kind))
	}
	cs.sign(ctx, command)
	result, err := cs.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	cs.noteEvents()
	if command.Kind == catalog.KindRevokeHost {
		cs.server.cfg.Network.RefreshKeys(ctx)
	}
	if result.Code == catalog.NotReady {
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: result.Detail}
	}
	return msgpack.Encode(result), nil
}

func (cs *catalogService) getQueue(ctx context.Context, key *metadata.QueueKey) (*catalog.Result, error) {
	if err := cs.barrier(ctx); err != nil {
		return nil, err
	}
	return cs.lookUp(key)
}

// recentQueue serves the refreshes of caches. A barrier for each would be a synced write for each idle consumer.
func (cs *catalogService) recentQueue(ctx context.Context, key *metadata.QueueKey) (*catalog.Result, error) {
	if err := cs.recentRead(ctx); err != nil {
		return nil, err
	}
	return cs.lookUp(key)
}

func (cs *catalogService) lookUp(key *metadata.QueueKey) (*catalog.Result, error) {
	result := &catalog.Result{Code: catalog.NoSuchQueue}
	err := cs.readNow(func(c *catalog.Catalog) {
		if q, ok := c.Queue(key.Account, key.Name); ok {
			read := *q
			if c.Level >= feature.Migration {
				read.AsOf = c.LastVersion()
			}
			result = &catalog.Result{Queue: &read}
		}
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

// whereabouts returns a queue's current placement, and whether it is migrating.
func (cs *catalogService) whereabouts(
	ctx context.Context, request *metadata.LocateQueueRequest,
) (*metadata.QueueLocation, error) {
	var found metadata.QueueLocation
	err := cs.read(ctx, func(c *catalog.Catalog) {
		found = metadata.QueueLocation{Queue: c.QueueByID(request.Account, request.Name, request.ID),
			Migrates: c.Migration(request.ID) != nil, AsOf: c.LastVersion()}
	})
	if err != nil {
		return nil, err
	}
	return &found, nil
}

func (cs *catalogService) listQueues(ctx context.Context,
	request *metadata.ListRequest) (*metadata.ListResponse, error) {
	var queues []*catalog.Queue
	var more bool
	err := cs.read(ctx, func(c *catalog.Catalog) {
		queues, more = c.List(request.Account, request.Prefix, request.After, request.Limit)
	})
	if err != nil {
		return nil, err
	}
	return namesOf(queues, more), nil
}

func (cs *catalogService) listSources(
	ctx context.Context, request *metadata.SourcesRequest,
) (*metadata.ListResponse, error) {
	var queues []*catalog.Queue
	var more bool
	err := cs.read(ctx, func(c *catalog.Catalog) {
		queues, more = c.ListSources(request.Account, request.DeadLetter, request.After, request.Limit)
	})
	if err != nil {
		return nil, err
	}
	return namesOf(queues, more), nil
}

// namesOf returns the response with the names of queues.
func namesOf(queues []*catalog.Queue, more bool) *metadata.ListResponse {
	answer := &metadata.ListResponse{More: more}
	for _, q := range queues {
		answer.Names = append(answer.Names, q.Name)
	}
	return answer
}

// listPushed lists the queues whose messages frontends push, or fetch from a source. Each frontend polls up to twice a
// second, so it skips the read barrier, as identityChanges does.
func (cs *catalogService) listPushed(ctx context.Context, after *metadata.QueueKey) (*metadata.PushedResponse, error) {
	if err := cs.recentRead(ctx); err != nil {
		return nil, err
	}
	var answer metadata.PushedResponse
	cs.machine.read(func(c *catalog.Catalog) {
		var queues []*catalog.Queue
		queues, answer.More = c.ListPushed(after.Account, after.Name, metadata.PushedMax)
		for _, q := range queues {
			answer.Queues = append(answer.Queues, metadata.QueueKey{Account: q.Account, Name: q.Name})
		}
	})
	return &answer, nil
}

func (cs *catalogService) records(
	ctx context.Context, request *metadata.RecordsRequest,
) (*metadata.RecordsResponse, error) {
	var answer metadata.RecordsResponse
	err := cs.read(ctx, func(c *catalog.Catalog) {
		answer.Queues, answer.More = c.ListAll(request.After.Account, request.After.Name, metadata.RecordsMax)
	})
	if err != nil {
		return nil, err
	}
	return &answer, nil
}

// backups returns the record of backups, which the root keeps even if the queues are in shards.
func (cs *catalogService) backups(ctx context.Context, _ []byte) ([]byte, error) {
	if err := cs.barrier(ctx); err != nil {
		return nil, err
	}
	var backups catalog.Backups
	cs.machine.read(func(c *catalog.Catalog) { backups = c.Backups() })
	level, _ := ctx.Value(callerLevelKey{}).(int)
	return msgpack.EncodeFor(level, &backups), nil
}

// subscriptionsAtOnce bounds the subscriptions in one response. Each can have a large filter policy.
const subscriptionsAtOnce = 20

func (cs *catalogService) subscriptions(ctx context.Context,
	q *metadata.SubscriptionsRequest) (*metadata.RecordsResponse, error) {
	var answer metadata.RecordsResponse
	err := cs.read(ctx, func(c *catalog.Catalog) {
		answer.Queues, answer.More = c.Subscriptions(q.After.Account, q.After.Name, q.Endpoint, subscriptionsAtOnce)
	})
	if err != nil {
		return nil, err
	}
	return &answer, nil
}

func (cs *catalogService) listDeleted(
	ctx context.Context, request *metadata.ListRequest,
) (*metadata.DeletedResponse, error) {
	var answer metadata.DeletedResponse
	err := cs.read(ctx, func(c *catalog.Catalog) {
		for _, t := range c.Restorable(request.Account, request.Prefix, request.Limit) {
			answer = append(answer, metadata.DeletedQueue{
				ID: t.Queue.ID, Name: t.Queue.Name,
				Deleted: time.UnixMilli(t.DeletedMs), Until: time.UnixMilli(t.RestorableUntilMs()),
			})
		}
	})
	if err != nil {
		return nil, err
	}
	return &answer, nil
}
