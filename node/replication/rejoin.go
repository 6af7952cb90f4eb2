package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"github.com/pingcap/failpoint"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/wal"
)

// A host that has lost its disk has lost its promises: the votes that it granted, and the entries that it acknowledged.
// If it bootstrapped the group again from its configuration, it could break them. For example, of three hosts L1 leads
// in term 1 and is cut off. L2 leads in term 2 and commits entry E on L2 and H, and the client is told so. Then H loses
// its disk, and L2 is briefly unreachable. H hears only L1. It has forgotten term 2, so it accepts L1's old term, and
// L1 commits another entry in E's place.
//
// So H queries the other members before it starts raft. Let the group have n members, of which m are a majority. Any
// election or commit that counted a promise of H also counted m-1 other members. H waits until n-m+1 others with intact
// state have responded: both others in a group of three, three of four in a group of five. At least one of them is in
// every such set of m-1. T is the greatest term in their responses. If a promise of H completed an election or a
// commit, its term is at most T, because the m-1 others had that term on disk before. Now there are two cases.
//
// In the usual case all others respond, and one of them leads in T. H stores term T with a vote for itself, and accepts
// appends from that leader and later ones. That leader may still count acknowledgements that H gave before it lost its
// disk, but only for entries up to the leader's last index X. Every later leader is elected without H, so by m of the
// others. Every entry that was committed with H is on m-1 of the others. There are only n-1 others, fewer than m and
// m-1 together. So one of them has the entry and voted for the later leader, which therefore has the entry too. Once H
// has committed up to X, it has everything that it may have acknowledged.
//
// Otherwise a leader of T may not have responded. It could still count lost acknowledgements of H, and H does not know
// up to which entry. So H stores term T+1 with a vote for itself, and that leader gets nothing more from H. The first
// leader of a later term has every committed entry, for the same reason as above, and appends an entry of its own term.
// Once H has committed an entry of a term above T, it has everything. This costs the group an election.
//
// Until then H gives no vote and asks for none, even after a restart. A small file next to the group's snapshots
// records this state: the rejoin mark. It is stored before the term. If the term came first and the host crashed
// between the two, the next start would treat H as a replica with intact state. The mark is removed when H has caught
// up.
//
// Members that rejoin at the same time do not count as intact. If there are f of them, all the sets above lose f
// members, and so do the n-1 others, so the arithmetic still holds.
//
// If all others respond that they hold no more than the first configuration, nothing was ever promised, and H
// bootstraps the group as they do.
//
// One gap remains in a group of five or more. A candidate that did not respond may hold a vote that H gave in a term
// above T+1. If the candidate is stopped until H has caught up, H can vote for another candidate of the same term, and
// both can win. In a group of three all others must respond, so there is no such candidate. It is also assumed that the
// process which had the lost disk does not run any more.
type rejoinMark struct {
	heardTerm uint64 // T
	index     uint64 // X, or 0 if there is none
}

// term is the term that the replica begins in.
func (m rejoinMark) term() uint64 {
	if m.index > 0 {
		return m.heardTerm
	}
	return m.heardTerm + 1
}

// The values of Replica.recovery: whether a replica still has all that it voted for and acknowledged.
const (
	stateIntact     int32 = iota // it is an ordinary member
	stateLost                    // it lost its disk and asks the others; raft is not running
	stateUnverified              // its folder may be an old copy (stalefolder.go), so it asks the others too
	stateCatchingUp              // raft is running and gives no votes
)

// allLost is logged by members that have all lost their data.
const allLost = "all members have lost the data of this group, so it is unavailable; " +
	"docs/disaster.md says what can be done"

// rejoinPause is the pause between two rounds of queries, and catchUpPoll between two looks at the log.
const rejoinPause, catchUpPoll = 250 * time.Millisecond, 100 * time.Millisecond

// ErrMayNotRejoin means that this host has state of the group, or is its only member.
var ErrMayNotRejoin = errors.New("replica may not rejoin")

// prepareRejoin decides how the replica starts: as an ordinary member, or by the rules above.
func (r *Replica) prepareRejoin() error {
	mark, marked, err := r.loadMark()
	if err != nil {
		return err
	}
	if marked {
		return r.resume(mark)
	}
	if !r.cfg.Rejoin {
		return nil
	}
	known, err := raft.HasExistingState(r.logs, r.stable, r.snapshots)
	switch {
	case err != nil:
		return fmt.Errorf("look for state of %s: %w", r.cfg.Name, err)
	case known:
		return fmt.Errorf("%w: this host holds state of %s, which only a host that lost its disk may do without",
			ErrMayNotRejoin, r.cfg.Name)
	case len(r.cfg.Members) == 1:
		return fmt.Errorf("%w: %s has no other member that holds what this host lost", ErrMayNotRejoin, r.cfg.Name)
	}
	r.setRecoveryState(stateLost)
	return nil
}

// resume makes the mark's term durable, if a crash came before that, and refuses votes from here on.
func (r *Replica) resume(mark rejoinMark) error {
	if err := r.stable.enterTerm(mark.term(), string(r.name)); err != nil {
		return fmt.Errorf("store the term in which %s rejoins: %w", r.cfg.Name, err)
	}
	r.mark = mark
	r.setRecoveryState(stateCatchingUp)
	return nil
}

// rejoin queries the members until enough have responded, and then starts raft. It returns early when ctx is done.
func (r *Replica) rejoin(ctx context.Context) {
	log := r.groups.host.Log.With("group", r.cfg.Name)
	log.Warn("this host has lost its data of the group and asks the other members")
	for said := false; ; {
		answers, missing, _ := r.queryMembers(ctx)
		given := slices.Collect(maps.Values(answers))
		mark, form, ok := decideRejoin(len(r.members.latest().Voters), given)
		lost := form && r.cfg.NeverRebootstrap && !slices.ContainsFunc(given, func(m memberState) bool { return !m.rejoins })
		if ok && !lost {
			if err := r.begin(ctx, mark, form); err != nil && ctx.Err() == nil {
				r.groups.host.Fail(fmt.Errorf("rejoin %s: %w", r.cfg.Name, err))
			}
			return
		}
		if all := len(answers) == len(r.otherVoters()); lost || all && !ok {
			r.reportDataLost(answers, lost)
		}
		if !said {
			said = true
			if lost {
				log.Error(allLost)
			} else {
				log.Warn("cannot rejoin before more members answer", "no_answer", missing)
			}
		}
		if node.Wait(ctx, r.groups.host.Clock, rejoinPause) != nil {
			return
		}
	}
}

// reportDataLost reports that the other members have too little state for this replica to rejoin, although all respond.
func (r *Replica) reportDataLost(answers map[string]memberState, all bool) {
	forgot, remember := []string{string(r.name)}, []string{}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if answers[id].rejoins {
			forgot = append(forgot, id)
		} else {
			remember = append(remember, id)
		}
	}
	text := "all of its replicas have lost their data: " + strings.Join(forgot, ", ")
	if !all {
		text = fmt.Sprintf("%s have lost their data, and %s cannot know all that they acknowledged",
			strings.Join(forgot, " and "), strings.Join(remember, " and "))
	}
	r.groups.host.Problems.Note(health.DataLost, r.cfg.Name, text)
}

// reportRewind is for an empty replica that is about to vote without having rejoined. It warns if the group has run
// before, and the members with data are too few to share a member with every majority. No host can tell then whether
// acknowledged entries are missing.
func (r *Replica) reportRewind(answers map[string]memberState) {
	latest, holders := "", 0
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		m := answers[id]
		if m.leads { // a majority follows it without this replica
			return
		}
		if m.isEmpty() {
			continue
		}
		if holders++; answers[latest].last.before(m.last) {
			latest = id
		}
	}
	if members := len(r.members.latest().Voters); holders == 0 || members-holders <= members/2 {
		return
	}
	host, last := r.groups.host, answers[latest].last.index
	host.Log.Warn("a group continues from the data of a minority, so its latest changes may be lost",
		"group", r.cfg.Name, "from", latest, "last_entry", last)
	host.Problems.Note(health.CatalogRewound, r.cfg.Name, fmt.Sprintf("at %s most of its hosts were empty or away, and "+
		"it continued from entry %d of %s. If that host was behind, later changes are lost",
		host.Clock.Now().UTC().Format(time.RFC3339), last, latest))
}

// decideRejoin decides how to proceed from the responses of the other members. If form is true, the replica bootstraps
// the group, and otherwise it rejoins the group with the mark. ok is false if more responses are needed.
func decideRejoin(members int, answers []memberState) (mark rejoinMark, form, ok bool) {
	all := len(answers) == members-1
	form, remember := all, 0
	for _, m := range answers {
		form = form && m.blank()
		mark.heardTerm = max(mark.heardTerm, m.term)
		if !m.rejoins {
			remember++
		}
	}
	if form {
		return rejoinMark{}, true, true
	}
	majority := members/2 + 1
	if remember < members-majority+1 {
		return rejoinMark{}, false, false
	}
	if remember == members-1 {
		for _, m := range answers {
			if m.leads && m.term == mark.heardTerm {
				mark.index = m.last.index
			}
		}
	}
	return mark, false, true
}

// begin starts raft. The mark comes first: see rejoinMark.
func (r *Replica) begin(ctx context.Context, mark rejoinMark, form bool) error {
	if form {
		if err := r.bootstrap(); err != nil {
			return err
		}
		r.setRecoveryState(stateIntact)
	} else {
		err := r.storeMark(mark)
		if errors.Is(err, node.ErrDiskFull) {
			r.groups.host.Log.Warn("cannot rejoin before the disk has room", "group", r.cfg.Name)
		}
		for errors.Is(err, node.ErrDiskFull) && node.Wait(ctx, r.groups.host.Clock, rejoinPause) == nil {
			err = r.groups.space.releaseReserve(reserveLeast, func() error { return r.storeMark(mark) })
		}
		if err != nil {
			return fmt.Errorf("store the mark: %w", err)
		}
		if err := r.resume(mark); err != nil {
			return err
		}
	}
	r.groups.host.Log.Info("rejoining a group", "group", r.cfg.Name, "formed", form, "term", mark.term(),
		"until_index", mark.index)
	return r.run()
}

// awaitCatchUp makes the replica an ordinary member, which votes, once it has caught up.
func (r *Replica) awaitCatchUp(ctx context.Context) {
	var err error
	for done := false; !done && err == nil; done, err = r.caughtUp() {
		if node.WaitAligned(ctx, r.groups.host.Clock, catchUpPoll) != nil || r.fsm.halted.Load() {
			return
		}
	}
	if err == nil {
		err = r.logs.flush() // an ordinary member must have on disk what it has caught up with
	}
	if err == nil {
		err = r.removeMark()
	}
	if err != nil {
		r.groups.host.Fail(fmt.Errorf("end the rejoining of %s: %w", r.cfg.Name, err))
		return
	}
	r.setRecoveryState(stateIntact)
	r.groups.host.Log.Info("rejoined a group", "group", r.cfg.Name, "term", r.currentRaft().raft.CurrentTerm())
}

func (r *Replica) caughtUp() (bool, error) {
	in := r.currentRaft().raft
	// A snapshot that was installed moves the applied index only.
	committed := max(in.CommitIndex(), in.AppliedIndex())
	if committed == 0 {
		return false, nil
	}
	if r.mark.index > 0 && committed >= r.mark.index {
		return true, nil
	}
	entry, err := r.logs.get(committed)
	if err == nil {
		return entry.Term > r.mark.heardTerm, nil
	}
	if !errors.Is(err, wal.ErrNotFound) {
		return false, err
	}
	metas, err := r.snapshots.List()
	if err != nil || len(metas) == 0 {
		return false, err
	}
	return metas[0].Term > r.mark.heardTerm, nil
}

// HasState reports whether this host has state of the replica with this number in its journal or snapshots.
func (n *Groups) HasState(number uint32) (bool, error) {
	group := n.journal.Group(number)
	if group.LastIndex() > 0 || group.HardState().Term > 0 {
		return true, nil
	}
	snapshots, err := openSnapshotStore(n.host, n.snapshotDir(number), n.snapshotLimiter)
	if err != nil {
		return false, err
	}
	return snapshots.NewestIndex() > 0, nil
}

// The mark of a replica that rejoins its group is the file "rejoin" beside the group's snapshots. Integers are
// little-endian.
//
//	+------------------+---------+------------+-------+--------------------------+
//	| magic "chqrjoin" | version | heard term | index | crc32c of all before it  |
//	| 8 bytes          | 1 byte  | 8          | 8     | 4                        |
//	+------------------+---------+------------+-------+--------------------------+
const (
	rejoinFile    = "rejoin"
	rejoinMagic   = "chqrjoin"
	rejoinVersion = 1
	rejoinBytes   = len(rejoinMagic) + 1 + 8 + 8 + 4
)

// errMark means that the file is damaged. The replica must not start: it does not know when it may vote.
var errMark = fmt.Errorf("%w: the mark of a rejoining replica does not verify", node.ErrDamaged)

func (r *Replica) markName() string { return path.Join(r.snapshots.dir, rejoinFile) }

// storeMark is durable on return.
func (r *Replica) storeMark(mark rejoinMark) error {
	e := encoder{b: append([]byte(rejoinMagic), rejoinVersion)}
	e.u64(mark.heardTerm)
	e.u64(mark.index)
	e.u32(crc32.Checksum(e.b, castagnoli))
	failpoint.Inject("replication/beforeRejoinMark", nil)
	return identity.WriteFile(r.groups.host.Disk, r.markName(), e.b)
}

// loadMark returns the mark if the replica has one.
func (r *Replica) loadMark() (mark rejoinMark, found bool, err error) {
	file, err := r.groups.host.Disk.Open(r.markName())
	if errors.Is(err, fs.ErrNotExist) {
		return mark, false, nil
	}
	if err != nil {
		return mark, false, fmt.Errorf("open %s: %w", r.markName(), err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	var b [rejoinBytes]byte
	if size, err := file.Size(); err != nil || size != int64(len(b)) {
		return mark, false, fmt.Errorf("%s has %d bytes, want %d: %w", r.markName(), size, len(b), errors.Join(errMark, err))
	}
	if _, err := file.ReadAt(b[:], 0); err != nil {
		return mark, false, fmt.Errorf("read %s: %w", r.markName(), err)
	}
	d := decoder{b: b[len(rejoinMagic)+1:]}
	mark.heardTerm, mark.index = d.u64(), d.u64()
	if string(b[:len(rejoinMagic)]) != rejoinMagic || b[len(rejoinMagic)] != rejoinVersion ||
		binary.LittleEndian.Uint32(b[rejoinBytes-4:]) != crc32.Checksum(b[:rejoinBytes-4], castagnoli) {
		return mark, false, fmt.Errorf("read %s: %w", r.markName(), errMark)
	}
	return mark, true, nil
}

// removeMark is durable on return.
func (r *Replica) removeMark() error {
	failpoint.Inject("replication/beforeRejoinMarkRemoval", nil)
	if err := r.groups.host.Disk.Remove(r.markName()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.groups.host.Disk.SyncDir(r.snapshots.dir)
}
