package queue

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// walk is a random walk through migrations of one partition between three slots. The states are real. The catalog, the
// clients and the leaders that carry migrations out are as simple as possible: every command lies in flight until the
// walk picks it, perhaps more than once, and its sender may be gone by then.
type walk struct {
	*testing.T
	random *rand.Rand
	nowMs  int64
	slots  [3]*State
	disk   map[SegmentID][]byte
	flight []flying

	// The catalog: its version, where the partition is, since which version, and the migration in progress.
	version, placed    uint64
	at, to             int
	migration          uint64
	settings           uint64 // version of the queue's record
	clients            [2]walkClient
	exporters          [2]exporter
	seen               [3][]Migrant
	ended, given, sent int
}

// flying is a command in flight, and what happens with its answer.
type flying struct {
	slot    int
	command Command
	answer  func(*Result)
}

// walkClient sends numbered messages, one after the other, with a record that may be old.
type walkClient struct {
	record  *Settings
	at      int
	session uint64
	seq     uint64
	text    string // of the message that is being sent, or ""
	next    int
	acked   []string
}

// exporter is a leader that executes a migration. It may end at any step.
type exporter struct {
	on        bool
	life      uint64
	migration uint64
	from, to  int
	step      int
	parts     []Import
}

var walked = PartitionID{Queue: 7}

func newWalk(t *testing.T, seed uint64) *walk {
	w := &walk{T: t, random: rand.New(rand.NewPCG(seed, 1)), nowMs: 1_000_000, disk: map[SegmentID][]byte{},
		version: 1, settings: 1}
	for i := range w.slots {
		w.slots[i] = NewState()
		w.slots[i].SegmentsOnDisk = true
	}
	for i := range w.clients {
		w.clients[i].session = uint64(i+1) << 32
	}
	return w
}

// record returns the queue's settings as a client reads them now.
func (w *walk) record() *Settings {
	return &Settings{Version: w.settings, Account: "1", Name: "q", Partitions: 1, FIFO: true, RetentionMs: RetentionMsMax,
		PlacementVersion: w.placed, AsOf: w.version}
}

func (w *walk) change() uint64 {
	w.version++
	return w.version
}

func (w *walk) send(slot int, c Command, answer func(*Result)) {
	c.Partition = walked
	w.flight = append(w.flight, flying{slot, c, answer})
}

// deliver applies a command in flight, which may stay in flight.
func (w *walk) deliver(i int) {
	f := w.flight[i]
	if w.random.IntN(8) > 0 {
		w.flight = slices.Delete(w.flight, i, i+1)
	}
	w.nowMs += int64(w.random.IntN(20))
	result := w.slots[f.slot].Apply(w.nowMs, [][]byte{f.command.Encode()})[0].(*Result)
	if f.answer != nil {
		f.answer(result)
	}
	w.store(w.slots[f.slot])
	open := 0
	for _, s := range w.slots {
		open += boolToInt(s.partitions[walked] != nil)
	}
	require.LessOrEqual(w, open, 1, "two slots serve the partition")
}

// store stores the closed segments of a slot, as its host would.
func (w *walk) store(s *State) {
	for _, run := range s.TakeClosedSegments() {
		if s.HoldsRecords(&run) {
			w.disk[run.ID] = bytes.Clone(run.Records)
			s.ReleaseRecords(&run)
		}
	}
}

// client lets a client go on: it reads the record, begins a send, or sends the same once more.
func (w *walk) client(c *walkClient) {
	switch {
	case c.record == nil:
		c.record, c.at = w.record(), w.at
	case c.text == "" && c.next < 9:
		c.next++
		c.seq++
		c.text = fmt.Sprintf("%d-%d", c.session>>32, c.next)
		w.ask(c)
	case c.text != "":
		w.ask(c)
	}
}

func (w *walk) ask(c *walkClient) {
	text, seq, record := c.text, c.seq, c.record
	command := Command{Session: c.session + uint64(c.at), Seq: seq, LowWater: seq, SettingsVersion: record.Version,
		Kind:  KindSend,
		Sends: []Send{{Body: []byte(text), Group: "g", DedupID: text}}}
	w.send(c.at, command, func(result *Result) {
		if c.seq != seq || c.record != record || c.text != text {
			return // an earlier attempt
		}
		switch result.Code {
		case OK:
			c.acked = append(c.acked, text)
			c.text = ""
			w.sent++
		case NeedSettings:
			w.send(c.at, Command{Kind: KindConfigure, Settings: record}, func(result *Result) {
				if result.Code != OK && c.record == record {
					c.record = nil
				}
			})
		default:
			c.record = nil
		}
		if c.text != "" {
			c.seq++ // a refused command has changed nothing, so the next one is a new one
		}
	})
}

// export lets an exporter go on.
func (w *walk) export(e *exporter) {
	if !e.on {
		if w.migration != 0 {
			*e = exporter{on: true, life: w.random.Uint64(), migration: w.migration, from: w.at, to: w.to}
		}
		return
	}
	from, step, life := w.slots[e.from], e.step, e.life
	next := func(result *Result) {
		if e.life == life && e.step == step && result.Code == OK {
			e.step++
		}
	}
	switch migrant := from.migrants[walked]; e.step {
	case 0: // the partition may never have been used
		if from.partitions[walked] == nil && migrant == nil && w.at == e.from {
			w.send(e.from, Command{Kind: KindConfigure, Settings: w.record()}, nil)
		}
		w.bringSegments(e, from.UnitSegments(walked))
		w.send(e.from, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Freeze, Migration: e.migration}}, next)
	case 1:
		unit := from.UnitSnapshot(walked, e.migration)
		if unit == nil {
			*e = exporter{}
			return
		}
		w.bringSegments(e, unit.Segments())
		var encoded bytes.Buffer
		_, err := unit.WriteTo(&encoded)
		require.NoError(w, err)
		e.parts = ImportCommands(e.migration, encoded.Bytes(), encoded.Len()/3+1)
		e.step++
	case 2:
		for i := range e.parts {
			answer := next
			if i < len(e.parts)-1 {
				answer = nil
			}
			w.send(e.to, Command{Kind: KindImport, Import: &e.parts[i]}, answer)
		}
	case 3:
		w.send(e.from, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Release, Migration: e.migration}}, next)
	default:
		w.end(e.migration, true)
		*e = exporter{}
	}
}

func (w *walk) bringSegments(e *exporter, runs SegmentLists) {
	for run := range runs.All() {
		data := run.Records
		if data == nil {
			data = w.disk[run.ID]
		}
		run.Records = nil
		w.send(e.to, Command{Kind: KindImport,
			Import: &Import{Migration: e.migration, Segment: Segment{ID: run.ID, Sum: run.Sum},
				Data: data}}, nil)
	}
}

// end ends a migration in the catalog, if it is still in progress.
func (w *walk) end(migration uint64, done bool) {
	if w.migration != migration || migration == 0 {
		return
	}
	if done {
		w.at = w.to
		w.ended++
	} else {
		w.given++
	}
	w.placed = w.change()
	w.settings, w.migration = w.placed, 0
}

// keep does what the leader of a slot does for a migrant. It has seen the migrant some time ago.
func (w *walk) keep(slot int) {
	seen := w.seen[slot]
	w.seen[slot] = w.slots[slot].Migrants()
	for _, migrant := range seen {
		switch {
		case migrant.State == Frozen && w.random.IntN(10) == 0:
			w.send(slot, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Unfreeze, Migration: migrant.Migration}}, nil)
		case w.migration != 0 && (w.at == slot || w.to == slot):
		case w.at == slot && migrant.State != Arriving:
			w.send(slot, Command{Kind: KindConfigure, Settings: w.record()}, nil)
		default:
			w.send(slot, Command{Kind: KindMigrate,
				Migrate: &Migrate{Step: Discard, Migration: migrant.Migration, AsOf: w.version,
					State: migrant.State}}, nil)
		}
	}
}

func (w *walk) step() {
	switch n := w.random.IntN(1000); {
	case n < 600:
		if len(w.flight) > 0 {
			w.deliver(w.random.IntN(len(w.flight)))
		}
	case n < 700:
		w.client(&w.clients[w.random.IntN(len(w.clients))])
	case n < 890:
		w.export(&w.exporters[w.random.IntN(len(w.exporters))])
	case n < 895:
		w.exporters[w.random.IntN(len(w.exporters))] = exporter{}
	case n < 930:
		if w.migration == 0 {
			w.migration, w.to = w.change(), (w.at+1+w.random.IntN(2))%3
		}
	case n < 933:
		w.end(w.migration, false)
	case n < 940:
		w.settings = w.change() // a client has set an attribute
	case n < 950:
		w.send(w.at, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}}, nil)
	case n < 960: // a replica begins with a snapshot
		slot := w.random.IntN(3)
		restored := NewState()
		restored.SegmentsOnDisk = true
		require.NoError(w, restored.Restore(bytes.NewReader(snapshotOf(w, w.slots[slot]))))
		require.Equal(w, w.slots[slot].Digest(), restored.Digest())
		w.slots[slot] = restored
	default:
		w.keep(w.random.IntN(3))
	}
}

// finish lets everything come to rest, and compares what the partition has with what was acknowledged.
func (w *walk) finish() {
	w.end(w.migration, false)
	for len(w.flight) > 0 && w.random.IntN(50) > 0 {
		w.deliver(w.random.IntN(len(w.flight)))
	}
	home := w.slots[w.at]
	result := home.ApplyCommand(w.nowMs, &Command{Partition: walked, Kind: KindConfigure, Settings: w.record()})
	require.Equal(w, OK, result.Code)
	for first, ok := home.FirstSegment(walked); ok; first, ok = home.FirstSegment(walked) {
		records := first.Records
		if records == nil {
			records = w.disk[first.ID]
		}
		unfold := first.ReloadCommand(records)
		require.Equal(w, OK, home.ApplyCommand(w.nowMs, &unfold).Code)
	}
	var texts []string
	home.partitions[walked].messages.Ascend(func(m message) bool {
		texts = append(texts, string(m.content.body))
		return true
	})
	for i := range w.clients {
		last := -1
		for _, text := range w.clients[i].acked {
			at := slices.Index(texts, text)
			require.GreaterOrEqual(w, at, 0, "%s was acknowledged and is lost: %v", text, texts)
			require.Greater(w, at, last, "%s is out of order: %v", text, texts)
			require.NotContains(w, texts[at+1:], text, "it was stored twice")
			last = at
		}
	}
}

// A partition migrates between slots, back and forth, while clients use it with old records. Nothing acknowledged may
// be lost, stored twice or out of order, and never may two slots serve it.
func TestMigrationsLoseNothing(t *testing.T) {
	ended, given, sent := 0, 0, 0
	walks := walkCount()
	for seed := range uint64(walks) {
		w := newWalk(t, seed)
		func() {
			defer func() {
				if t.Failed() {
					t.Logf("seed %d", seed)
				}
			}()
			for range 500 {
				w.step()
			}
			w.finish()
		}()
		ended, given, sent = ended+w.ended, given+w.given, sent+w.sent
	}
	t.Logf("%d migrations, %d given up, %d sends", ended, given, sent)
	require.Greater(t, ended, walks/2)
	require.Greater(t, sent, 4*walks)
}

// walkCount returns how many walks a test makes. In 2,000 of them each rule of migrate.go was missed when it was left
// out.
func walkCount() int {
	if testing.Short() {
		return 60
	}
	return 300
}

// listMembers returns what a list of all queues shows of some partitions.
func listMembers(s *State, members []PartitionID, nowMs int64) []PartitionStats {
	list := s.List(&Query{Max: PageMax})
	list.Sort()
	for left := true; left; {
		left = list.Step(s, nowMs)
	}
	found, _, _ := list.Found()
	return slices.DeleteFunc(found, func(p PartitionStats) bool { return !slices.Contains(members, p.ID) })
}

// migrateAll lets a partition go from one slot to another, with those that read its log. disk has the segments that
// slots have stored.
func migrateAll(t require.TestingT, from, to *State, unit PartitionID, nowMs int64, disk map[SegmentID][]byte) {
	number := max(from.LastMigration(unit), to.versionFloors.of(unit)) + 1
	do := func(s *State, c Command) {
		c.Partition = unit
		require.Equal(t, OK, s.Apply(nowMs, [][]byte{c.Encode()})[0].(*Result).Code, "%v", c.Kind)
	}
	members := from.UnitMembers(unit)
	do(from, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Freeze, Migration: number}})
	before, frozen := from.migrants[unit], listMembers(from, members, nowMs)
	require.Len(t, frozen, len(members))
	rest := from.UnitSnapshot(unit, number)
	for run := range rest.Segments().All() {
		if run.Records == nil {
			run.Records = disk[run.ID]
		}
		do(to, Command{Kind: KindImport, Import: &Import{Migration: number, Segment: Segment{ID: run.ID, Sum: run.Sum},
			Data: run.Records}})
	}
	var encoded bytes.Buffer
	_, err := rest.WriteTo(&encoded)
	require.NoError(t, err)
	for _, part := range ImportCommands(number, encoded.Bytes(), 1000) {
		do(to, Command{Kind: KindImport, Import: &part})
	}
	arrived := to.migrants[unit]
	require.Len(t, arrived.partitions, len(members))
	for i, p := range arrived.partitions {
		require.Equal(t, before.partitions[i].hash(), p.hash())
	}
	do(from, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Release, Migration: number}})
	require.Empty(t, listMembers(from, members, nowMs), "the new slot may list it from now on")
	require.Empty(t, listMembers(to, members, nowMs), "the new slot does not know whether the old slot lists it")
	do(from, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Discard, Migration: number, AsOf: number + 1,
		State: Released}})
	to.activateMigrant(unit, arrived)
	require.Equal(t, listMembers(to, members, nowMs), frozen)
	for _, run := range to.TakeClosedSegments() {
		if to.HoldsRecords(&run) {
			disk[run.ID] = bytes.Clone(run.Records)
			to.ReleaseRecords(&run)
		}
	}
}

// Random commands must have the same results whether their partitions stay in one slot or go to others in between.
func TestMigrationsChangeNoResult(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stays, slots, at := NewState(), [2]*State{NewState(), NewState()}, map[PartitionID]int{}
		stored := rapid.Bool().Draw(t, "disk")
		for _, s := range slots {
			s.SegmentsOnDisk = stored
		}
		disk, nowMs := map[SegmentID][]byte{}, int64(1_000_000)
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			nowMs += rapid.SampledFrom([]int64{0, 1, 300, 1000, 30_000, 90_000}).Draw(t, "pass ms")
			c := drawCommand(t)
			for _, s := range append(slots[:], stays) {
				s.AdvanceTime(nowMs) // clocks of slots may differ, but the results of this test may not
			}
			if settings := c.settings(); settings != nil {
				settings.AsOf = 1 << 40 // read just now
			}
			here := slots[at[c.Partition]]
			if first, ok := stays.FirstSegment(c.Partition); ok && c.Kind == KindReload {
				c.Reload = first.ReloadCommand(first.Records).Reload
			}
			operations := [][]byte{c.Encode()}
			require.Equal(t, stays.Apply(nowMs, operations)[0].(*Result).Encode(),
				here.Apply(nowMs, operations)[0].(*Result).Encode())
			for _, run := range here.TakeClosedSegments() {
				if here.HoldsRecords(&run) {
					disk[run.ID] = bytes.Clone(run.Records)
					here.ReleaseRecords(&run)
				}
			}
			if p := here.partitions[c.Partition]; p != nil && !p.softDeleted() && rapid.IntRange(0, 4).Draw(t, "migrate") == 0 {
				at[c.Partition] = 1 - at[c.Partition]
				migrateAll(t, here, slots[at[c.Partition]], c.Partition, nowMs, disk)
			}
			checkIndexes(t, here)
		}
	})
}

func TestShardsCountVersionsByThemselves(t *testing.T) {
	busy, quiet := PartitionID{Queue: 1<<ShardBits | 1}, PartitionID{Queue: 2<<ShardBits | 1}
	m := NewState()
	m.versionFloors.raise(busy, 1000) // a partition has left
	snapshot, err := m.Snapshot()
	require.NoError(t, err)
	var written bytes.Buffer
	_, err = snapshot.WriteTo(&written)
	require.NoError(t, err)
	m = NewState()
	require.NoError(t, m.Restore(&written))
	configure := func(id PartitionID, version uint64) Code {
		return m.ApplyCommand(1, &Command{Kind: KindConfigure, Partition: id, Settings: &Settings{Account: "1", Name: "q",
			Partitions: 1, Version: version, RetentionMs: RetentionMsMax}}).Code
	}
	require.Equal(t, Misrouted, configure(busy, 3), "these settings are older than the migration")
	require.Equal(t, OK, configure(quiet, 3), "they are of another shard")
	require.Equal(t, OK, configure(busy, 1001))
}
