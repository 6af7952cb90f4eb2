package segmentkeeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// Normally a replica installs a Raft snapshot only after it has copied all segments that the snapshot refers to. But a
// segment may be damaged or missing on all reachable hosts. The slot may need this replica for its quorum, and
// rejecting the snapshot would then stop all its queues. So a voter installs the snapshot without the segment. Only the
// segment's own queue waits, and the repair task keeps asking for it.
//
// Two rules protect what may be the last copy of the messages:
//
//   - The replica's old state may have them in another form: in memory, in older segments, or in Raft entries that it
//     has not applied. So it first sets a copy of itself aside in another directory, which "chasqui export" can read.
//   - A non-voter rejects the snapshot, which is harmless because no commit waits for a non-voter. A non-voter that
//     caught up could replace an unreachable host, and that host may have the only intact copy of the segment.

// setAsideBatch is how many segments share one fsync when a replica is set aside.
const setAsideBatch = 16

// allowIncompleteInstall applies these rules, and returns nil if the snapshot may be installed. sender is the peer that
// offers the snapshot, normally the leader. lacking has the segments that no host has supplied. senderSums has the
// checksums of all segments in the sender's state.
func (k *Keeper) allowIncompleteInstall(ctx context.Context, sender replicas.MemberName, lacking []queue.Segment,
	senderSums map[queue.SegmentID]uint64) error {
	if isVoter, err := k.isVoter(ctx, sender); !isVoter {
		return errors.Join(&DamagedError{Segment: lacking[0]}, err)
	}
	if slices.ContainsFunc(lacking, k.mayHoldMessages) {
		if err := k.setAside(ctx, senderSums); err != nil {
			return fmt.Errorf("%w, and this replica cannot be set aside: %w", &DamagedError{Segment: lacking[0]}, err)
		}
	}
	k.installedWithout = lacking
	k.host.Log.Warn("accepting a snapshot without some stored messages, which no reachable host has", "slot", k.number,
		"runs", len(lacking), "partition", lacking[0].ID.Partition.String(), "run", lacking[0].ID.Number)
	return nil
}

// isVoter reports whether this replica is a voter. Its own Raft configuration may not show its promotion yet, so the
// leader is asked too.
func (k *Keeper) isVoter(ctx context.Context, leader replicas.MemberName) (bool, error) {
	if members := k.replica.Configuration(); members.Votes(k.replica.Name()) {
		return true, nil
	}
	voters, err := k.queryVoters(ctx, leader)
	return slices.Contains(voters, k.replica.Name()), err
}

// queryVoters returns the voters in the leader's Raft configuration.
func (k *Keeper) queryVoters(ctx context.Context, leader replicas.MemberName) (voters []replicas.MemberName, _ error) {
	var w msgpack.Writer
	writeQueryKind(&w, votersQuery)
	response, err := k.replica.QueryPeer(ctx, leader, w.Body())
	for name := range strings.Lines(string(response)) {
		voters = append(voters, replicas.MemberName(strings.TrimSuffix(name, "\n")))
	}
	return voters, err
}

// encodeVoters returns the response to queryVoters: one name per line.
func (k *Keeper) encodeVoters() (response []byte) {
	for _, name := range k.replica.Configuration().Voters {
		response = fmt.Appendln(response, name)
	}
	return response
}

// mayHoldMessages reports whether this replica may have the messages of a lacking segment in another form, and so must
// be set aside.
func (k *Keeper) mayHoldMessages(segment queue.Segment) bool {
	k.mu.Lock()
	records, inState := k.state.HasSegment(&segment)
	k.mu.Unlock()
	// If the state does not know the segment, it may have the messages from before they were spilled. If records is not
	// nil, the segment itself is still in memory.
	if !inState || records != nil {
		return true
	}
	// The state has the segment only on disk. If this process once had an intact copy there (wasIntact), the Raft log may
	// still have the messages. But if the previous install lacked the same segment, the replica need not be set aside a
	// second time.
	_, wasIntact := k.store.ReadDamaged(&segment)
	isSame := func(earlier queue.Segment) bool { return earlier.ID == segment.ID }
	return wasIntact && !slices.ContainsFunc(k.installedWithout, isSame)
}

// setAside copies the replica's snapshot, Raft log and readable segments into a new directory. It leaves out the
// segments in senderSums (those of the snapshot's sender), because they stay on this host anyway.
func (k *Keeper) setAside(ctx context.Context, senderSums map[queue.SegmentID]uint64) error {
	var dropped []queue.Segment // the segments that the install will drop
	bytes := int64(0)
	for segment := range k.stateSegments().All() {
		if senderSums[segment.ID] != segment.Sum {
			dropped = append(dropped, segment)
			bytes += int64(segment.Size)
		}
	}
	// SetAside copies the snapshot and the Raft log into dir. The callback then adds the dropped segments.
	return k.replica.SetAside(bytes, func(dir string) error {
		store, err := segmentstore.Open(k.host, dir, k.fileBytes)
		if err != nil {
			return err
		}
		defer store.Close()
		for batch := range slices.Chunk(dropped, setAsideBatch) {
			var readable []queue.Segment
			for _, segment := range batch {
				segment.Records, err = k.ReadLocal(&segment)
				if err == nil {
					readable = append(readable, segment)
				} else if !errors.Is(err, segmentstore.ErrMissing) {
					return err
				}
			}
			if err := errors.Join(store.Put(readable), ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	})
}

// describeSetAside returns a note for the warning about missing segments. It tells operators where this host has set
// copies aside. There is no note if it has set none aside.
func (k *Keeper) describeSetAside() (notes []string) {
	dirs, err := k.replica.DirsSetAside()
	if err != nil {
		return []string{"the data directory cannot be searched for older copies: " + err.Error()}
	}
	if len(dirs) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("\"chasqui export\" may find them in %s on %s", strings.Join(dirs, " or "),
		k.replica.Name().HostID())}
}
