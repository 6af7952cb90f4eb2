package backend

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// switchHostInterval is how long a client stays with a host whose receives are empty. Such a host may be partitioned
// from the hosts that have messages.
const switchHostInterval = 5 * time.Second

// leaderlessClient implements Partitions for leaderless queues, which any host of the slot serves without Raft (package
// backend/leaderless). It shares the connections and the failure detector of its Client.
type leaderlessClient struct {
	reader
	local *localHosts

	mu sync.Mutex // guards switchHostAt
	// switchHostAt has for each slot the time from which an empty receive makes the client try another host.
	switchHostAt map[uint16]time.Time
}

func newLeaderlessClient(c *Client) *leaderlessClient {
	anyHost := func(slot uint16) *leader.Group { return &c.slot(slot).hostFinder }
	return &leaderlessClient{reader: reader{client: c, finder: anyHost}, local: newLocalHosts(c),
		switchHostAt: map[uint16]time.Time{}}
}

// Leaderless returns the client for the partitions of leaderless queues.
func (c *Client) Leaderless() Partitions { return c.leaderless }

// Do executes a command on any host of a slot. A leaderless queue has no sessions, and so cannot detect a retry. A send
// whose outcome is unknown is therefore not retried.
func (l *leaderlessClient) Do(ctx context.Context, call Call, slot uint16,
	command *queue.Command) (*queue.Result, error) {
	command.Request = call.Request
	command.Session = 0
	command.Seq = 0
	command.LowWater = 0
	isVisit := false
	switch command.Kind {
	case queue.KindSend:
		if result, err := l.sendLocally(ctx, call, slot, command); result != nil || err != nil {
			return result, err
		}
	case queue.KindReceive:
		isVisit = l.local.isVisiting(slot)
		if !isVisit {
			l.returnToZone(slot)
		}
	}
	response, err := l.execute(ctx, call, slot, command)
	if err != nil {
		return nil, err
	}
	result, err := decodeResult(slot, response)
	if err != nil {
		return nil, err
	}
	isEmptyReceive := command.Kind == queue.KindReceive && len(result.Messages) == 0
	switch {
	case isEmptyReceive && l.shouldSwitchHost(slot):
		l.local.beginVisit(slot)
		l.finder(slot).Forget() // drops the cached host, so that the next command goes to the next host in turn
	case isEmptyReceive && isVisit:
		l.local.endVisit(slot)
	}
	return result, nil
}

// execute sends a command to the hosts of a slot in turn, until one responds.
func (l *leaderlessClient) execute(ctx context.Context, call Call, slot uint16,
	command *queue.Command) ([]byte, error) {
	isSend := command.Kind == queue.KindSend
	method := leaderlessMethod(call, command)
	body := call.encode(slot, command)
	search := l.finder(slot).Search()
	search.End = call.LeaderDeadline // when the search for a host gives up
	rejections := 0                  // by overloaded hosts
	silentHost := ""                 // the first host that has not responded
	for search.Next(ctx) {
		if search.Unknown {
			body = MarkRetry(body)
		}
		response, err := l.attempt(ctx, search.Address, method, body)
		if err == nil {
			search.Answered() // caches the host for later commands
			if silentHost != "" && silentHost != search.Address {
				l.client.forgetLeader(silentHost)
			}
			return response, nil
		}
		if silentHost == "" && !errors.As(err, new(*rpc.RemoteError)) {
			silentHost = search.Address
		}
		l.local.recordFailure(ctx, search.Address, err)
		mayBeExecuted := search.Failed(err)
		if mayBeExecuted && isSend {
			break // another host would store the message again
		}
		if IsOverloaded(err) {
			rejections++
			if rejections >= len(l.client.topology.SlotMembers(slot)) {
				break // all hosts are overloaded
			}
		}
	}
	return nil, outcomeError(slot, search.Unknown, search.Err())
}

// leaderlessMethod returns the RPC that executes a command.
func leaderlessMethod(call Call, command *queue.Command) rpc.Method {
	if command.Kind == queue.KindSend && call.Admission == ToDeleted {
		return MethodSendToDeleted
	}
	return MethodExecute
}

// attempt makes one RPC. Other hosts can serve it too, so it gives up early on a silent host (monitor.go).
func (l *leaderlessClient) attempt(ctx context.Context, address string, method rpc.Method,
	body []byte) ([]byte, error) {
	if l.client.isSuspected(address) {
		return nil, fmt.Errorf("%w: %s is unreachable", rpc.ErrNotSent, address)
	}
	const expectsReply = true
	monitor, abort := l.client.beginCall(address, expectsReply)
	defer l.client.endCall(monitor)
	part := rpc.Part{Data: body, Immutable: true}
	return l.client.rpc.CallWhile(ctx, abort.leaderless, attemptTimeout, address, method, part)
}

// shouldSwitchHost reports whether the client should try another host after an empty receive. It returns true at most
// once per switchHostInterval.
func (l *leaderlessClient) shouldSwitchHost(slot uint16) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.client.host.Clock.Now()
	if now.Before(l.switchHostAt[slot]) {
		return false
	}
	l.switchHostAt[slot] = now.Add(switchHostInterval)
	return true
}
