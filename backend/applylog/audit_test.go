package applylog

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chasqui/backend/queue"
	"chasqui/linearizability"

	"github.com/stretchr/testify/require"
)

// TestTheNaiveQueueAgrees gives random commands to a state machine, and has the simulator's naive queue check its
// answers. Both must have the same rules for turns, moves between queues and move tasks.
func TestTheNaiveQueueAgrees(t *testing.T) {
	for seed := range uint64(auditedSeeds()) {
		run := newAuditedRun(seed)
		for range 300 {
			run.step()
		}
		verdict := linearizability.Audit(run.entries, nil)
		require.Empty(t, verdict.Violations, "seed %d", seed)
	}
}

// auditedSeeds returns how many random runs the naive queue checks in one test.
func auditedSeeds() int {
	if testing.Short() {
		return 25
	}
	return 100
}

// TestTheNaiveQueueAgreesOnSchedules has a queue with schedules, which people delete, and whose next times the leader
// tells late, twice or never. It migrates, and gets schedules from a backup.
func TestTheNaiveQueueAgreesOnSchedules(t *testing.T) {
	copies := 0
	seeds := auditedSeeds()
	for seed := range uint64(seeds) {
		r := newAuditedRun(seed)
		id := queue.PartitionID{Queue: 13}
		r.configure(id, queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000, Flow: queue.Flow{MaxDelayMs: 60_000}})
		scheduled := func() queue.Send {
			r.sent++
			message := queue.Send{
				MessageID: [16]byte{byte(r.sent >> 8), byte(r.sent), 15: 1}, DelayMs: int64(r.IntN(9000)),
			}
			if r.IntN(2) == 0 {
				message.Schedule = fmt.Sprintf("name-%d\nUTC @every 3s", r.IntN(4))
			}
			return message
		}
		var latest []uint64 // messages
		var served []int64  // the times of copies
		for range 200 {
			r.nowMs += []int64{0, 1, 100, 1000, 5000}[r.IntN(5)]
			switch r.IntN(10) {
			case 0, 1:
				for _, sent := range r.apply(
					id, queue.Command{Kind: queue.KindSend, Sends: []queue.Send{scheduled()}},
				).Sent {
					latest = append(latest[max(0, len(latest)-5):], sent.Seq)
				}
			case 2, 3, 4:
				for _, m := range r.apply(
					id, queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 10, VisibilityMs: 2000}},
				).Messages {
					copies += int(m.MessageID[6] >> 7)
					served = append(served[max(0, len(served)-2):], m.SentMs)
					r.apply(id, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{m.Handle()}})
				}
			case 5, 6, 7:
				for i := range latest {
					for _, at := range served {
						next := &queue.AdvanceSchedule{Seq: latest[i], AfterMs: at, NextMs: at + int64(r.IntN(3))*3000}
						r.apply(id, queue.Command{Kind: queue.KindSchedule, AdvanceSchedule: next})
					}
				}
			case 8:
				if n := len(latest); n > 0 {
					r.apply(id, queue.Command{
						Kind:    queue.KindDelete,
						Deletes: []queue.Handle{{Seq: latest[r.IntN(n)], Receive: queue.AnyReceipt}},
					})
				}
			case 9:
				switch r.IntN(3) {
				case 0:
					r.apply(id, queue.Command{Kind: queue.KindPurge})
				case 1:
					r.migrate(id)
				case 2:
					moved := queue.Moved{Number: r.sent, Send: scheduled()}
					if moved.Schedule != "" && r.IntN(2) == 0 {
						moved.DelayMs = queue.LongDelayMsMax // it rests
						served = append(served, r.nowMs+int64(r.at[id])*r.aheadMs)
					}
					r.apply(id, queue.Command{
						Kind:     queue.KindTransfer,
						Transfer: &queue.Transfer{Origin: queue.BackupOrigin(1, 0), Messages: []queue.Moved{moved}},
					})
				}
			}
		}
		verdict := linearizability.Audit(r.entries, nil)
		require.Empty(t, verdict.Violations, "seed %d", seed)
	}
	require.Greater(t, copies, 30*seeds) // half of them if none went on
}

// auditedRun is a state with a queue, its dead-letter queue and a log with a group, and a log of the applied commands.
// Partitions migrate to another state and back.
type auditedRun struct {
	*rand.Rand
	machines [2]*queue.State
	at       map[queue.PartitionID]int
	settings map[queue.PartitionID]*queue.Settings
	version  uint64
	nowMs    int64
	aheadMs  int64 // of the clock of the second slot
	sent     uint64
	handles  map[queue.PartitionID][]queue.Handle
	entries  []linearizability.Applied
}

var (
	auditedSource = queue.PartitionID{Queue: 7}
	auditedDead   = queue.PartitionID{Queue: 9}
	// auditedLog is a log, and auditedGroup reads it.
	auditedLog   = queue.PartitionID{Queue: 11}
	auditedGroup = queue.PartitionID{Queue: 12}
)

func newAuditedRun(seed uint64) *auditedRun {
	r := &auditedRun{Rand: rand.New(rand.NewPCG(seed, 1)), version: 1, nowMs: 1000, aheadMs: int64(seed%3) * 700,
		at:       map[queue.PartitionID]int{},
		settings: map[queue.PartitionID]*queue.Settings{}, handles: map[queue.PartitionID][]queue.Handle{}}
	for i := range r.machines {
		r.machines[i] = queue.NewState()
	}
	settings := queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000}
	r.configure(auditedDead, settings)
	redriven := settings
	redriven.Redrive = queue.Redrive{MaxReceives: 1 + r.Uint32N(4), Target: queue.Target{Account: "1", Name: "dead"},
		SourceARN: "arn:aws:sqs:r:1:source"}
	r.configure(auditedSource, redriven)
	log := settings
	log.Log = queue.LogSettings{Queue: auditedLog.Queue, StartMs: queue.LogEnd, RetentionMs: 120_000}
	r.configure(auditedLog, log)
	redriven.Log = queue.LogSettings{Queue: auditedLog.Queue}
	r.configure(auditedGroup, redriven)
	return r
}

// readBodies reads evicted bodies, whose segments the states hold.
func (r *auditedRun) readBodies(messages ...queue.Evictable) {
	for _, m := range messages {
		if ref := m.BodyRef(); ref != nil {
			segment, _ := r.machines[r.at[ref.Segment.Partition]].BodySegment(ref.Segment)
			m.SetBody(ref.In(segment.Records, 0))
		}
	}
}

// configure gives a partition settings, which make it serve where it is.
func (r *auditedRun) configure(id queue.PartitionID, settings queue.Settings) {
	r.settings[id] = &settings
	r.apply(id, queue.Command{Kind: queue.KindConfigure, Settings: &settings})
}

func (r *auditedRun) apply(id queue.PartitionID, c queue.Command) *queue.Result {
	return r.applyIn(r.at[id], id, c)
}

func (r *auditedRun) applyIn(slot int, id queue.PartitionID, c queue.Command) *queue.Result {
	c.Partition, c.SettingsVersion = id, r.settings[id].Version
	operations := [][]byte{c.Encode()}
	atMs := r.nowMs + int64(slot)*r.aheadMs
	results := r.machines[slot].Apply(atMs, operations)
	var line bytes.Buffer
	index, group := uint64(len(r.entries)+1), fmt.Sprint("slot-", slot)
	New(slog.New(slog.NewTextHandler(&line, nil)), group)(index, atMs, operations, results)
	_, quoted, _ := strings.Cut(strings.TrimSpace(line.String()), "commands=")
	commands, err := strconv.Unquote(quoted)
	if err != nil {
		panic(err) // slog has quoted it
	}
	r.entries = append(r.entries, linearizability.Applied{Group: group, Index: index, AtMs: atMs, Seen: int64(index),
		Commands: commands})
	return results[0].(*queue.Result)
}

// migrate lets a partition go to the other slot, with those that read its log. It may stay after all.
func (r *auditedRun) migrate(id queue.PartitionID) {
	r.version++
	migration, from := r.version, r.at[id]
	r.apply(id, queue.Command{Kind: queue.KindMigrate, Migrate: &queue.Migrate{Step: queue.Freeze, Migration: migration}})
	r.step() // commands that arrive now are rejected
	rest := r.machines[from].UnitSnapshot(id, migration)
	if rest == nil {
		return
	}
	var encoded bytes.Buffer
	_, _ = rest.WriteTo(&encoded) // to memory
	goes := r.IntN(4) > 0
	for _, part := range queue.ImportCommands(migration, encoded.Bytes(), 1000) {
		goes = r.applyIn(1-from, id, queue.Command{Kind: queue.KindImport, Import: &part}).Code == queue.OK && goes
	}
	if goes {
		r.apply(id, queue.Command{Kind: queue.KindMigrate, Migrate: &queue.Migrate{Step: queue.Release,
			Migration: migration}})
	}
	r.version++
	for _, member := range r.members(id) {
		if goes {
			r.at[member] = 1 - from
		}
		settings := *r.settings[member]
		settings.Version, settings.PlacementVersion = r.version, r.version
		r.configure(member, settings)
	}
	for _, m := range r.machines[1-r.at[id]].Migrants() {
		leave := &queue.Migrate{Step: queue.Discard, Migration: migration, AsOf: r.version, State: m.State}
		r.applyIn(1-r.at[id], m.Unit, queue.Command{Kind: queue.KindMigrate, Migrate: leave})
	}
}

func (r *auditedRun) members(id queue.PartitionID) []queue.PartitionID {
	if id == auditedLog {
		return []queue.PartitionID{auditedLog, auditedGroup}
	}
	return []queue.PartitionID{id}
}

func (r *auditedRun) step() {
	r.nowMs += []int64{0, 1, 100, 1000, 5000}[r.IntN(5)]
	id := auditedSource
	if r.IntN(3) == 0 {
		id = auditedDead
	}
	if r.IntN(30) == 0 {
		r.migrate([]queue.PartitionID{auditedSource, auditedDead, auditedLog}[r.IntN(3)])
		return
	}
	if r.IntN(3) == 0 {
		r.read()
		return
	}
	if r.IntN(4) == 0 {
		r.spill(id)
		return
	}
	switch r.IntN(12) {
	case 0, 1, 2:
		r.send(id)
	case 3, 4, 5:
		receive := &queue.Receive{Max: 1 + r.IntN(4), VisibilityMs: int64(r.IntN(3)) * 2000}
		result := r.apply(id, queue.Command{Kind: queue.KindReceive, Receive: receive})
		for i := range result.Messages {
			r.handles[id] = append(r.handles[id], result.Messages[i].Handle())
		}
	case 6, 7:
		if n := len(r.handles[id]); n > 0 {
			change := queue.VisibilityChange{Handle: r.handles[id][r.IntN(n)], VisibilityMs: int64(r.IntN(2)) * 3000}
			r.apply(id, queue.Command{Kind: queue.KindVisibility, Changes: []queue.VisibilityChange{change}})
		}
	case 8:
		if n := len(r.handles[id]); n > 0 {
			r.apply(id, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{r.handles[id][r.IntN(n)]}})
		}
	case 9, 10:
		r.carry()
	case 11:
		r.task()
	}
}

// spill spills or reloads, as a leader may at any time.
func (r *auditedRun) spill(id queue.PartitionID) {
	if r.settings[id] == nil {
		return // it was never used
	}
	state := r.machines[r.at[id]]
	switch r.IntN(4) {
	case 0:
		r.apply(id, queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 1 + r.IntN(4)}})
	case 1:
		keep := queue.Keep{
			Messages: r.IntN(2), Bodies: 1, SegmentMessages: 1 + r.IntN(4), FreedBytesMin: 1, LongFromMs: 1, ShortFromMs: 1,
		}
		for _, c := range state.PlanSpills(0, func(of queue.PartitionID) (queue.Keep, bool) { return keep, of == id }) {
			r.apply(id, c)
		}
	default:
		latest := queue.DueTimes{LongMs: r.nowMs + 2000, ShortMs: r.nowMs + 2000}
		reloads := state.DueSegments(latest, func(queue.PartitionID, bool) int64 { return r.nowMs + 2000 },
			func(of queue.PartitionID) bool { return of == id }, 2)
		if next, ok := state.NextReload(id); ok {
			reloads = append(reloads, next)
		}
		for _, next := range append(reloads, state.TenantReloads(id, 1, true, 2)...) {
			r.apply(id, next.Command(next.Segment.Records))
		}
		for _, repack := range state.Repacks(0) {
			bodies := repack.Next(0)
			for i := range bodies {
				r.readBodies(&bodies[i])
			}
			r.apply(repack.Partition, queue.Command{Kind: queue.KindInline, Inline: &queue.Inline{Bodies: bodies}})
		}
	}
}

func (r *auditedRun) send(id queue.PartitionID) {
	if id == auditedDead && r.IntN(20) > 0 {
		return // a message that was sent here fails a task
	}
	r.sent++
	send := queue.Send{MessageID: [16]byte{byte(r.sent >> 8), byte(r.sent)}, DelayMs: int64(r.IntN(4)/3) * 3000}
	if r.IntN(4) == 0 {
		send.Group = fmt.Sprint("tenant-", r.IntN(3))
	}
	r.apply(id, queue.Command{Kind: queue.KindSend, Sends: []queue.Send{send}})
}

// read uses the log: a producer sends to it, a reader receives or seeks, or the leader loads a segment.
func (r *auditedRun) read() {
	id := []queue.PartitionID{auditedLog, auditedGroup}[r.IntN(2)]
	switch r.IntN(6) {
	case 0, 1:
		r.send(auditedLog)
	case 2, 3:
		receive := &queue.Receive{Max: 1 + r.IntN(4), VisibilityMs: int64(r.IntN(3)) * 2000}
		for _, m := range r.apply(id, queue.Command{Kind: queue.KindReceive, Receive: receive}).Messages {
			if r.IntN(2) == 0 {
				r.apply(id, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{m.Handle()}})
			}
		}
	case 4:
		r.apply(id, queue.Command{Kind: queue.KindSeek,
			Seek: &queue.Seek{ToMs: []int64{0, r.nowMs - 10_000, queue.LogEnd}[r.IntN(3)]}})
	case 5:
		if next, ok := r.machines[r.at[id]].NextReload(id); ok {
			r.apply(id, next.Command(next.Segment.Records))
		}
	}
}

// carry executes the pending moves, as the leader does.
func (r *auditedRun) carry() {
	for _, outgoing := range slices.Concat(r.machines[0].PendingMoves(), r.machines[1].PendingMoves()) {
		r.readBodies(&outgoing)
		target := auditedDead
		if outgoing.Target.Name == "source" {
			target = auditedSource
		}
		transfer := &queue.Transfer{Origin: outgoing.Partition, Messages: []queue.Moved{outgoing.Moved}}
		if r.apply(target, queue.Command{Kind: queue.KindTransfer, Transfer: transfer}).Code != queue.OK {
			return // it migrates
		}
		r.apply(outgoing.Partition, queue.Command{Kind: queue.KindFinishMoves,
			FinishMoves: &queue.FinishMoves{Through: outgoing.Moved.Number}})
	}
}

func (r *auditedRun) task() {
	task := queue.MoveTask{Operation: queue.TaskOperation(1 + r.IntN(4))}
	if task.Operation == queue.TaskStart {
		task.ID, task.RateMilli = queue.TaskID{byte(r.sent), byte(len(r.entries))}, r.Uint32N(2)*2000
		if r.IntN(2) == 0 {
			task.Target = queue.Target{Account: "1", Name: "source"}
		}
	}
	r.apply(auditedDead, queue.Command{Kind: queue.KindMoveTask, MoveTask: &task})
	r.apply(auditedDead, queue.Command{Kind: queue.KindMoveTask, MoveTask: &queue.MoveTask{Operation: queue.TaskList}})
}

// A FIFO queue and one that delivers exactly once get more partitions while they are used.
func TestTheNaiveQueueAgreesOnSplits(t *testing.T) {
	for seed := range uint64(auditedSeeds()) {
		r := newAuditedRun(seed)
		settings := queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1, Delivery: queue.ExactlyOnce,
			FIFO: seed%2 == 0, DedupPerGroup: seed%2 == 0,
			Redrive: queue.Redrive{MaxReceives: 1 + r.Uint32N(4), Target: queue.Target{Account: "1", Name: "dead"},
				SourceARN: "arn:aws:sqs:r:1:source"}}
		id := func(partition uint16) queue.PartitionID { return queue.PartitionID{Queue: 13, Partition: partition} }
		do := func(partition uint16, c queue.Command) *queue.Result {
			known := settings
			r.settings[id(partition)] = &known
			result := r.apply(id(partition), c)
			for range 3 {
				if result.Code == queue.NeedSettings {
					r.apply(id(partition), queue.Command{Kind: queue.KindConfigure, Settings: &known})
					result = r.apply(id(partition), c)
				}
			}
			return result
		}
		for range 200 {
			r.nowMs += []int64{0, 1, 1, 100, 1000}[r.IntN(5)]
			partition := uint16(r.IntN(int(settings.Partitions)))
			switch r.IntN(13) {
			case 0:
				if settings.Partitions < 8 {
					settings.Version, settings.Partitions = settings.Version+1, settings.Partitions+1
					settings.SplitFrom = append(slices.Clone(settings.SplitFrom), partition)
				}
			case 1, 2, 3, 4:
				r.sent++
				send := queue.Send{MessageID: [16]byte{byte(r.sent >> 8), byte(r.sent)}, Group: fmt.Sprint("g", r.IntN(6)),
					DedupID: fmt.Sprint(r.sent - uint64(r.IntN(2)))}
				key := send.Group
				if !settings.FIFO {
					key = send.DedupID
				}
				layout := queue.Layout{Partitions: settings.Partitions, SplitFrom: settings.SplitFrom}
				do(layout.Of(key), queue.Command{Kind: queue.KindSend, Sends: []queue.Send{send}})
			case 5, 6:
				receive := &queue.Receive{Max: 1 + r.IntN(4), VisibilityMs: 3000, AttemptID: []string{"", "a", "b"}[r.IntN(3)]}
				if receive.Max == 4 && receive.AttemptID == "b" && settings.FIFO {
					receive.Max = 0 // only the repeat
				}
				for _, m := range do(partition, queue.Command{Kind: queue.KindReceive, Receive: receive}).Messages {
					r.handles[id(partition)] = append(r.handles[id(partition)], m.Handle())
				}
			case 7, 8:
				if n := len(r.handles[id(partition)]); n > 0 {
					do(partition, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{r.handles[id(partition)][r.IntN(n)]}})
				}
			case 9:
				if r.IntN(2) == 0 {
					r.spill(id(partition))
				} else {
					r.carry()
				}
			case 10:
				do(partition, queue.Command{Kind: queue.KindMoveTask, MoveTask: &queue.MoveTask{
					Operation: queue.TaskStart, ID: queue.TaskID{byte(r.sent), byte(len(r.entries))}, RateMilli: 1000,
					Target: queue.Target{Account: "1", Name: "source"},
				}})
			case 11, 12:
				r.nowMs += 1000 // the task uses its rate to the full
				do(partition, queue.Command{Kind: queue.KindMoveTask, MoveTask: &queue.MoveTask{Operation: queue.TaskStep}})
			}
		}
		require.Greater(t, settings.Partitions, uint16(2))
		verdict := linearizability.Audit(r.entries, nil)
		require.Empty(t, verdict.Violations, "seed %d", seed)
	}
}
