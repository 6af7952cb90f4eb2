package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/rpc"
	"chasqui/node/wakeup"
)

// This file is the follower's side of InstallSnapshot. The leader sends a snapshot as a sequence of chunks, one RPC
// each, and then polls for the result (snapshot_send.go has the protocol). hashicorp/raft expects a single request with
// an io.Reader instead. So the first chunk starts a task that passes such a request to Raft, and all chunks are written
// into a pipe from which Raft reads.
//
// Raft's main loop is blocked while it reads the pipe. A second task therefore aborts the transfer if the sender goes
// silent.
//
// A poll is an empty chunk after the last one.

const (
	// snapshotPollInterval is how long a poll waits for Raft's result before it gets an empty response.
	snapshotPollInterval = time.Second
	// snapshotIdleTimeout is how long the follower waits for the next chunk before it aborts the transfer.
	snapshotIdleTimeout = 10 * time.Second
	// snapshotStallTimeout replaces snapshotIdleTimeout if a candidate or a newer leader is waiting for Raft's main
	// loop.
	snapshotStallTimeout = 2 * time.Second
)

// incomingSnapshot is a transfer that this host is receiving. Its chunks arrive one after another.
type incomingSnapshot struct {
	from     rpc.Peer
	id       uint64 // random, chosen by the sender
	term     uint64 // the sender's term
	pipe     *io.PipeWriter
	activity wakeup.Signal // signals that a chunk has arrived
	received chan struct{} // closed when all chunks have arrived
	finished chan struct{} // closed when Raft has responded, and response and err are set
	response any
	err      error

	// Groups.mu guards the fields below.
	offset     uint64    // the offset that the next chunk must have
	blocksRead uint64    // the value of snapshotStore.blocksRead at the last progress check
	progressAt time.Time // when blocksRead last increased
}

func (s *incomingSnapshot) isReceived() bool { return isClosed(s.received) }
func (s *incomingSnapshot) isFinished() bool { return isClosed(s.finished) }

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (g *Groups) handleSnapshotChunk(call *rpc.Call) {
	response, err := g.receiveChunk(call)
	if err != nil {
		call.Fail(err)
		return
	}
	call.Reply(response)
}

// snapshotChunk is one decoded request of a transfer.
type snapshotChunk struct {
	number     uint32 // the number of the receiving replica
	transferID uint64
	offset     uint64
	request    *raft.InstallSnapshotRequest // nil except in the first chunk
	data       []byte
	isLast     bool
}

func (c *snapshotChunk) isFirst() bool { return c.request != nil }

func decodeChunk(b []byte) (*snapshotChunk, error) {
	d := &decoder{b: b}
	chunk := &snapshotChunk{number: d.u32(), transferID: d.u64(), offset: d.u64()}
	flags := d.u8()
	chunk.isLast = flags&chunkLast != 0
	if flags&chunkFirst != 0 {
		chunk.request = d.installHeader()
	}
	chunk.data = d.bytes()
	return chunk, d.end()
}

// receiveChunk handles one chunk, and returns the body of the response. The body is empty until the transfer has a
// result.
func (g *Groups) receiveChunk(call *rpc.Call) ([]byte, error) {
	chunk, err := decodeChunk(call.Body())
	if err != nil {
		return nil, &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
	}

	var incoming *incomingSnapshot
	if chunk.isFirst() {
		if response, err := g.screenSnapshot(call, chunk); response != nil || err != nil {
			return response, err
		}
		// Let the state machine fetch the files that the snapshot refers to.
		sender := MemberName(chunk.request.ID)
		if err := g.prepareInstall(call, chunk.number, sender, chunk.request.LastLogIndex); err != nil {
			return nil, err
		}
		incoming, err = g.startTransfer(call.Peer(), chunk)
	} else {
		incoming, err = g.findTransfer(call.Peer(), chunk)
	}
	if err != nil {
		return nil, err
	}
	if incoming.isReceived() { // the chunk is a poll
		return g.awaitInstall(call, chunk, incoming)
	}

	incoming.activity.Notify()
	if _, err := incoming.pipe.Write(chunk.data); err != nil {
		return nil, fmt.Errorf("snapshot transfer was aborted: %w", err)
	}
	g.mu.Lock()
	incoming.offset += uint64(len(chunk.data))
	if chunk.isLast && !incoming.isReceived() {
		close(incoming.received)
	}
	g.mu.Unlock()
	if !chunk.isLast {
		return nil, nil
	}

	if err := incoming.pipe.Close(); err != nil {
		return nil, err
	}
	return g.awaitInstall(call, chunk, incoming)
}

// screenSnapshot checks the first chunk of a transfer. If the transfer may begin, both results are nil.
//
// The transfer is unnecessary if the sender is a deposed leader, or if the replica already has all entries that the
// snapshot covers (snapshot_overlap.go). screenSnapshot then returns the final response in place of Raft.
func (g *Groups) screenSnapshot(call *rpc.Call, chunk *snapshotChunk) (finalResponse []byte, err error) {
	req := chunk.request
	r, instance, err := g.targetReplica(call, chunk.number, req.RPCHeader)
	if err != nil {
		return nil, err
	}
	last := logEnd{term: req.LastLogTerm, index: req.LastLogIndex}
	term := instance.raft.CurrentTerm()
	senderIsDeposed := req.Term < term
	if senderIsDeposed || r.hasEntry(instance, last) {
		// Success acknowledges the entries that the snapshot covers, so the log is flushed to make them durable.
		response := &raft.InstallSnapshotResponse{Term: term, Success: !senderIsDeposed}
		return encodeInstallResponse(response), r.logs.flush()
	}
	return nil, r.checkSnapshot(last) // fails if the installation would lose acknowledged entries
}

// awaitInstall waits for Raft's result after all chunks have arrived. After snapshotPollInterval it returns an empty
// response, or an error if the installation is stuck.
func (g *Groups) awaitInstall(call *rpc.Call, chunk *snapshotChunk, incoming *incomingSnapshot) ([]byte, error) {
	timer := g.host.Clock.NewTimer(snapshotPollInterval)
	defer timer.Stop()
	select {
	case <-incoming.finished:
	case <-timer.C():
		return nil, g.checkInstallProgress(chunk.number, incoming)
	case <-call.Context().Done():
		return nil, errNotAccepting
	}
	if incoming.err != nil {
		return nil, incoming.err
	}
	return encodeInstallResponse(incoming.response.(*raft.InstallSnapshotResponse)), nil
}

// checkInstallProgress returns an error if the replica has read no block of a snapshot for snapshotRestoreTimeout.
func (g *Groups) checkInstallProgress(number uint32, incoming *incomingSnapshot) error {
	replica, err := g.replica(number)
	if err != nil {
		return err
	}
	now := g.host.Clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if read := replica.snapshots.blocksRead.Load(); read > incoming.blocksRead || incoming.progressAt.IsZero() {
		incoming.blocksRead = read
		incoming.progressAt = now
	}
	if stalled := now.Sub(incoming.progressAt); stalled >= snapshotRestoreTimeout {
		message := fmt.Sprintf("this host has made no progress with the snapshot for %s", stalled)
		return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: message}
	}
	return nil
}

// findTransfer returns the transfer that a chunk from the given peer continues.
func (g *Groups) findTransfer(from rpc.Peer, chunk *snapshotChunk) (*incomingSnapshot, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	incoming := g.receiving[chunk.number]
	isSameTransfer := incoming != nil && incoming.id == chunk.transferID && incoming.from == from
	if !isSameTransfer || incoming.offset != chunk.offset {
		return nil, &rpc.RemoteError{Code: rpc.CodeConflict, Message: "no such snapshot transfer at this offset"}
	}
	return incoming, nil
}

// startTransfer starts a new transfer for a first chunk from the given peer.
//
// If the same replica is still receiving an earlier transfer, that one is aborted, because its sender must have died or
// started over. But if the earlier transfer has arrived completely and is still being installed, the new transfer is
// rejected.
func (g *Groups) startTransfer(from rpc.Peer, chunk *snapshotChunk) (*incomingSnapshot, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	number := chunk.number
	req := chunk.request
	replica := g.replicas[number]
	if replica == nil || g.closed || replica.snapshots.abandoned() {
		return nil, errNoSuchReplica
	}
	instance := replica.currentRaft()
	if instance == nil {
		return nil, errNotAccepting
	}
	earlier := g.receiving[number]
	if earlier != nil {
		if earlier.isReceived() && !earlier.isFinished() {
			return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "this host is still installing the " +
				"previous snapshot"}
		}
		earlier.pipe.CloseWithError(errors.New("a newer transfer began"))
	}

	reader, writer := io.Pipe()
	incoming := &incomingSnapshot{
		from:     from,
		id:       chunk.transferID,
		term:     req.Term,
		pipe:     writer,
		activity: wakeup.New(),
		received: make(chan struct{}),
		finished: make(chan struct{}),
	}
	g.receiving[number] = incoming
	g.host.Tasks.Go("install snapshot", func(ctx context.Context) {
		if earlier != nil {
			<-earlier.finished // Replica.installingIndex can describe only one snapshot at a time
		}
		replica.installSnapshot(ctx, instance, incoming, req, reader)
	})
	g.host.Tasks.Go("watch snapshot transfer", func(ctx context.Context) {
		g.watchTransfer(ctx, number, incoming, instance.transport)
	})
	return incoming, nil
}

// installSnapshot passes req to Raft, which reads the snapshot from reader. It stores Raft's result in incoming.
func (r *Replica) installSnapshot(ctx context.Context, instance *raftInstance, incoming *incomingSnapshot,
	req *raft.InstallSnapshotRequest, reader *io.PipeReader) {
	// Delayed appends may still reach Raft before the snapshot does. The log stops changing only once Raft's main loop
	// reads the snapshot. So the snapshot is compared with the log at the first read.
	last := logEnd{term: req.LastLogTerm, index: req.LastLogIndex}
	mustRestart := false
	check := sync.OnceValues(func() (io.Reader, error) {
		// Raft must be restarted if the snapshot replaces a longer log (snapshot_restart.go).
		mustRestart = r.needsRestartAfterInstall(last.index)
		if err := r.checkSnapshot(last); err != nil {
			return nil, err
		}
		history, complete := peekHistory(reader)
		return complete, r.checkHistory(history)
	})

	if r.snapshotMu.TryLock() { // fails while the replica writes its own snapshot
		r.installingIndex.Store(req.LastLogIndex)
		message := raft.RPC{Command: req, Reader: checkedReader(check)}
		incoming.response, incoming.err = instance.transport.deliver(ctx, message)
		r.installingIndex.Store(0)
		r.snapshotMu.Unlock()
	} else {
		incoming.err = errors.New("this host is still writing a snapshot of its own")
	}

	// Raft may not have read all data. Close the pipe, so that the handlers of further chunks do not block on it.
	reader.CloseWithError(cmp.Or(incoming.err, errors.New("raft has responded")))
	close(incoming.finished)
	if resp, ok := incoming.response.(*raft.InstallSnapshotResponse); ok && resp.Success && mustRestart {
		r.restart("a snapshot replaced a longer log")
	}
}

// checkedReader is called before each read. It returns the reader to use, or the error with which the read fails.
type checkedReader func() (io.Reader, error)

func (check checkedReader) Read(p []byte) (int, error) {
	reader, err := check()
	if err != nil {
		return 0, err
	}
	return reader.Read(p)
}

// endTransfer aborts the transfer to a replica that is stopping. Otherwise Raft's shutdown would wait for the remaining
// chunks.
func (g *Groups) endTransfer(number uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if incoming := g.receiving[number]; incoming != nil {
		incoming.pipe.CloseWithError(ErrClosed)
	}
}

// watchTransfer aborts a transfer if the sender goes silent before all chunks have arrived. After Raft has responded,
// it keeps the transfer registered for another snapshotIdleTimeout, because the sender may still poll for the result. t
// is the transport of the receiving replica.
func (g *Groups) watchTransfer(ctx context.Context, number uint32, incoming *incomingSnapshot, t *transport) {
	timer := g.host.Clock.NewTimer(snapshotIdleTimeout)
	defer timer.Stop()
	lastChunkAt := g.host.Clock.Now()

	// Each of these channels is set to nil while its case is disabled.
	received := incoming.received
	finished := incoming.finished
	idle := timer.C()
	arrivals := t.arrivals // the other messages that arrive for Raft's blocked main loop
	for done := false; !done; {
		select {
		case <-incoming.activity:
			timer.Reset(snapshotIdleTimeout)
			lastChunkAt = g.host.Clock.Now()
		case message := <-arrivals:
			req, isAppend := message.(*raft.AppendEntriesRequest)
			fromRival := !isAppend || req.Term > incoming.term // for example from a candidate, or from a newer leader
			if fromRival && node.Since(g.host.Clock, lastChunkAt) >= snapshotStallTimeout {
				incoming.pipe.CloseWithError(errors.New("the sender is unresponsive, and another member wants to lead"))
			}
		case <-received:
			// Raft has all data and no longer depends on the sender, so wait for it without a timeout.
			received = nil
			idle = nil
			arrivals = nil
		case <-finished:
			// Only the timer is left, after which the transfer is unregistered.
			received = nil
			finished = nil
			idle = timer.C()
			arrivals = nil
			timer.Reset(snapshotIdleTimeout)
		case <-idle:
			incoming.pipe.CloseWithError(fmt.Errorf("no chunk for %s", snapshotIdleTimeout))
			done = true
		case <-ctx.Done():
			incoming.pipe.CloseWithError(ctx.Err())
			done = true
		}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.receiving[number] == incoming {
		delete(g.receiving, number)
	}
}
