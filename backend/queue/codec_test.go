package queue

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

// everyCommand has one command of each kind with every field set.
func everyCommand() []Command {
	base := Command{Session: 1 << 63, Seq: 300, LowWater: 299, Partition: PartitionID{Queue: 70_000, Partition: 3},
		SettingsVersion: 2}
	var all []Command
	for kind := KindConfigure; kind <= KindExpire; kind++ {
		c := base
		c.Kind = kind
		switch kind {
		case KindConfigure:
			c.Settings = &Settings{Version: 2, FIFO: true, RetentionMs: 345_600_000, DedupPerGroup: true, Delivery: AtMostOnce}
		case KindSend:
			c.Sends = []Send{
				{MessageID: [16]byte{1, 2, 3}, Body: []byte("body"), Attributes: []byte("attributes"),
					SystemAttributes: []byte("system"),
					SenderID:         "sender", Group: "group", DedupID: "dedup", DelayMs: 900_000},
				{Body: []byte("only a body")},
			}
		case KindReceive:
			c.Receive = &Receive{Max: 10, VisibilityMs: 43_200_000, AttemptID: "attempt"}
		case KindDelete:
			c.Deletes = []Handle{{Seq: 1, Receive: 1}, {Seq: 1 << 40, Receive: 1<<32 - 1}}
		case KindVisibility:
			c.Changes = []VisibilityChange{{Handle: Handle{Seq: 7, Receive: 2}, VisibilityMs: 30_000}}
		}
		all = append(all, c)
	}
	more := func(kind Kind, fill func(c *Command)) {
		c := base
		c.Kind = kind
		fill(&c)
		all = append(all, c)
	}
	redrive := Redrive{MaxReceives: 5, Target: Target{Account: "1", Name: "dead"}, SourceARN: "arn:aws:sqs:r:1:q"}
	more(KindConfigure, func(c *Command) {
		c.Settings = &Settings{Version: 3, RetentionMs: 60_000, Delivery: ExactlyOnce, Redrive: redrive}
	})
	more(KindConfigure, func(c *Command) {
		c.Settings = &Settings{Version: 3, FIFO: true, RetentionMs: 60_000, DelayMs: 900_000}
	})
	more(KindConfigure, func(c *Command) {
		c.Settings = &Settings{Version: 3, FIFO: true, RetentionMs: 60_000, DelayMs: 1, Redrive: Redrive{MaxReceives: 1,
			Target: Target{Account: "1", Name: "d"}, SourceARN: "a"}}
	})
	more(KindTransfer, func(c *Command) {
		c.Transfer = &Transfer{Origin: PartitionID{Queue: 9, Partition: 2}, Messages: []Moved{
			{Number: 4, SentMs: 1_700_000_000_000, Receives: 6, SourceARN: "arn", Send: all[1].Sends[1]},
			{Number: 7, Send: Send{MessageID: [16]byte{7}, Group: "group"}},
		}}
	})
	more(KindFinishMoves, func(c *Command) { c.FinishMoves = &FinishMoves{Through: 7, Cancelled: true} })
	more(KindMoveTask, func(c *Command) {
		c.MoveTask = &MoveTask{Operation: TaskStart, ID: TaskID{1, 2}, Target: Target{Account: "1", Name: "q"},
			RateMilli: 500_000}
	})
	more(KindMoveTask, func(c *Command) { c.MoveTask = &MoveTask{Operation: TaskList} })
	more(KindDrop, func(c *Command) {
		c.SoftDelete = &SoftDelete{Settings: Settings{Version: 9, RetentionMs: 60_000, Delivery: ExactlyOnce,
			Redrive: redrive}, KeepMs: 86_400_000}
	})
	return all
}

// everySealed has the commands that version 4 added: those about encrypted messages.
func everySealed() []Command {
	base := Command{Session: 1, Seq: 2, Partition: PartitionID{Queue: 7}, SettingsVersion: 2}
	sealed := Send{MessageID: [16]byte{1}, Body: []byte("sealed"), DedupID: "hmac", DataKey: 300,
		PlaintextDedupID: "dedup"}
	send, receive, transfer := base, base, base
	send.Kind, send.Sends = KindSend, []Send{sealed, {Body: []byte("plain")}}
	receive.Kind, receive.Receive = KindReceive, &Receive{Max: 10, VisibilityMs: 30_000, Keys: []uint64{0, 300}}
	transfer.Kind, transfer.Transfer = KindTransfer,
		&Transfer{Messages: []Moved{{Number: 4, Send: Send{Body: []byte("sealed"), DataKey: 300}}}}
	return []Command{send, receive, transfer}
}

// everyCounted has what version 5 added: names in settings, payers and sizes.
func everyCounted() []Command {
	base := Command{Partition: PartitionID{Queue: 7}, SettingsVersion: 2, Payer: "2"}
	configure, send := base, base
	configure.Kind, configure.Settings = KindConfigure, &Settings{Version: 3, RetentionMs: 60_000, Account: "1", Name: "q",
		Partitions: 64}
	send.Kind, send.Sends = KindSend, []Send{{Body: []byte("sealed"), DataKey: 300, SizeBytes: 1 << 20},
		{Body: []byte("plain"), SizeBytes: 5}}
	return []Command{configure, send}
}

// everySpill has what level 2 added.
func everySpill() []Command {
	id := PartitionID{Queue: 7}
	return []Command{
		{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: 512}},
		{Partition: id, Kind: KindReload, Reload: &Reload{Segment: 300, Records: []byte("records")}},
	}
}

// everyLogged has what level 3 added.
func everyLogged() []Command {
	id := PartitionID{Queue: 7}
	settings := Settings{Version: 3, Account: "111122223333", Name: "q", Partitions: 1, RetentionMs: 60_000,
		Log: LogSettings{Queue: 7, StartMs: 300, RetentionMs: 90_000, RetentionBytes: 1 << 30}}
	return []Command{
		{Partition: id, Kind: KindConfigure, Settings: &settings},
		{Partition: id, Kind: KindSeek, Seek: &Seek{ToMs: 300, Version: 4}},
		{Partition: id, Kind: KindLoad, Load: &Load{Offset: 1000, Segment: 2, Records: []byte("records")}},
	}
}

// everyMigrated has what level 4 added.
func everyMigrated() []Command {
	id := PartitionID{Queue: 7}
	plain := Settings{Version: 3, Account: "111122223333", Name: "q", Partitions: 1, RetentionMs: 60_000,
		PlacementVersion: 3, AsOf: 300}
	grown, log := plain, plain
	grown.Partitions, grown.SplitFrom = 3, []uint16{0, 1}
	log.Log = LogSettings{Queue: 7, StartMs: 300, RetentionMs: 90_000, RetentionBytes: 1 << 30}
	return []Command{
		{Partition: id, Kind: KindConfigure, Settings: &plain},
		{Partition: id, Kind: KindConfigure, Settings: &grown},
		{Partition: id, Kind: KindConfigure, Settings: &log},
		{Partition: id, Kind: KindMigrate, Migrate: &Migrate{Step: Discard, Migration: 300, AsOf: 301, State: Released}},
		{Partition: id, Kind: KindImport, Import: &Import{Migration: 300,
			Segment: Segment{ID: SegmentID{PartitionID{Queue: 7, Partition: logPartitionBit}, 5}, Sum: 6},
			Data:    []byte("records")}},
		{Partition: id, Kind: KindImport, Import: &Import{Migration: 300, Part: 1, Parts: 2, Sum: 7, Data: []byte("part")}},
	}
}

// everyWithheld has what level 5 added.
func everyWithheld() []Command {
	return []Command{{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 300, ForMs: 5000}}}
}

// everyGivenUp has what level 6 added.
func everyGivenUp() []Command {
	return []Command{{Partition: PartitionID{Queue: 7}, Kind: KindGiveUp, GiveUp: &GiveUp{Segment: 300, Sum: 1 << 63}}}
}

// everyLater has what level 7 added.
func everyLater() []Command {
	id := PartitionID{Queue: 7}
	return []Command{
		{Partition: id, Kind: KindSchedule,
			AdvanceSchedule: &AdvanceSchedule{Seq: deferredSeqBit | 5, AfterMs: 3000, NextMs: 4000}},
		{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: 512, DueMs: 3000}},
		{Partition: id, Kind: KindSend, Sends: []Send{
			{Body: []byte("tick"), DelayMs: DelayMsMax + 1, Schedule: "nightly\nUTC 0 3 * * *"},
		}},
	}
}

func everyEvicted() []Command {
	id := PartitionID{Queue: 7}
	return []Command{
		{Partition: id, Kind: KindEvict, Evict: &Evict{MaxMessages: 512, Log: true}},
		{Partition: id, Kind: KindInline, Inline: &Inline{[]InlinedBody{{Seq: 5, Data: []byte("data")}}}},
		{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: 512, DueMs: 3000, ShortDelays: true}},
		{Partition: id, Kind: KindSpill, Spill: &Spill{MaxMessages: 512, Tenant: "t", FromMs: 3000, FromSeq: 5}},
		{Partition: id, Kind: KindReload, Reload: &Reload{Segment: 300, Records: []byte("headers"), Sum: 1 << 63}},
	}
}

// everyGap has what level 13 added.
func everyGap() []Command {
	return []Command{{Kind: KindOpenGap, Gap: &Gap{LengthMs: 300}}, {Kind: KindShortenGap, Gap: &Gap{}}}
}

// everySplit has what level 13 added for splits.
func everySplit() []Command {
	id := PartitionID{Queue: 7}
	divide := &Divide{segment: 300, splits: 2, removedHash: 1 << 63, division: division{
		leaving: removedRecords{5}, bytes: 400, pins: []pin{{segment: 3, messages: 2, bytes: 430}},
		stayingMs: timeRange{1000, 2000}, leavingMs: timeRange{1001, 1999},
	}}
	return []Command{{Partition: id, Kind: KindDivide, Divide: divide}, {Partition: id, Kind: KindSplit}}
}

// everyReserved has what level 13 added for reservations.
func everyReserved() []Command {
	id := PartitionID{Queue: 7}
	reserve := &Reserve{ID: 1 << 63, Step: ReserveRenew, Claimed: 3, From: 300, Count: 20, VisibilityMs: 30_000}
	claim := &Receive{Max: 3, VisibilityMs: 30_000, Keys: []uint64{0}, Claim: &Claim{AtMs: 1000, Seqs: []uint64{5, 300}}}
	return []Command{
		{Partition: id, Kind: KindReserve, Reserve: reserve}, {Partition: id, Kind: KindReceive, Receive: claim},
	}
}

// allCommands has what all levels have.
func allCommands() []Command {
	return slices.Concat(everyCommand(), everySealed(), everyCounted(), everySpill(), everyLogged(), everyMigrated(),
		everyWithheld(), everyGivenUp(), everyLater(), everyEvicted(), everyGap(), everySplit(), everyReserved())
}

func everyResult() []Result {
	return []Result{
		{},
		{Code: QueueDropped},
		{Sent: []Sent{{MessageID: [16]byte{9}, Seq: 12}, {Seq: 3, Duplicate: true}, {Code: BadCommand}}},
		{Messages: []Message{{
			MessageID: [16]byte{1}, Seq: 5, Receive: 2, Body: []byte("body"), Attributes: []byte("a"),
			SystemAttributes: []byte("s"), SenderID: "sender", Group: "group", DedupID: "dedup", SentMs: 1_700_000_000_000,
			FirstReceiveMs: 1_700_000_000_001,
		}}},
		{Codes: []Code{OK, HandleExpired, NotInFlight, VisibilityTooLong}},
		{Messages: []Message{{Seq: 5, Receive: 2, SentMs: 1, FirstReceiveMs: 2, EarlierReceives: 3, SourceARN: "arn"}}},
		{Code: TaskRunning},
		{Tasks: []TaskState{
			{ID: TaskID{5}, Target: Target{Account: "1", Name: "q"}, RateMilli: 1000, StartedMs: 3, ToMove: 4, Moved: 2},
			{ID: TaskID{4}, Status: TaskFailed, Failure: failureNoQueue},
		}},
		{Messages: []Message{{Seq: 5, Receive: 2, DataKey: 300}, {Seq: 6, Receive: 2, EarlierReceives: 3, SourceARN: "arn",
			DataKey: 300}}},
		{MissingKeys: []uint64{0, 300}},
		{Messages: []Message{{Seq: 5, Receive: 2, LogSeq: 300}}},
		{Code: Misrouted},
		{Code: MovesPaused},
		{Codes: []Code{OK}, HeldMs: 400},
		{Messages: []Message{{Seq: 5, Receive: 2, ReceivedMs: 7}, {Seq: 6, Receive: 1, ReceivedMs: 7}}},
		{Messages: []Message{{Seq: 5, Receive: 2, ReceivedMs: 7}}, MissingKeys: []uint64{300}},
		{Codes: []Code{OK}, HeldMs: 400, Lateness: Lateness{Late: 3, Refused: 2, Gone: 1, LongestMs: 300}},
	}
}

// TestGoldenBytes pins the formats, because journals and other hosts hold bytes in them.
func TestGoldenBytes(t *testing.T) {
	var got strings.Builder
	for _, c := range allCommands() {
		encoded := c.Encode()
		fmt.Fprintf(&got, "command %v\n%s\n", c.Kind, hex.EncodeToString(encoded))
		decoded, err := DecodeCommand(encoded)
		require.NoError(t, err)
		require.Equal(t, c, decoded)
		decoded.Uncounted = true // most settings have no name here
		require.NoError(t, decoded.Check())
	}
	for i, res := range everyResult() {
		encoded := res.Encode()
		fmt.Fprintf(&got, "result %d\n%s\n", i, hex.EncodeToString(encoded))
		decoded, err := DecodeResult(encoded)
		require.NoError(t, err)
		require.Equal(t, res, decoded)
	}
	requireGolden(t, "testdata/codec.golden", []byte(got.String()))
}

func TestUncountedCommandsStaySo(t *testing.T) {
	c := Command{Session: 1, Seq: 2, Partition: PartitionID{Queue: 7}, SettingsVersion: 2, Kind: KindDelete,
		Deletes: []Handle{{Seq: 3, Receive: 1}}, Uncounted: true, Payer: "2"}
	decoded, err := DecodeCommand(c.Encode())
	require.NoError(t, err)
	require.Equal(t, c, decoded)
}

// TestOlderFormats reads commands in each earlier format. They must decode to the values that were encoded.
func TestOlderFormats(t *testing.T) {
	first := everyCommand()[:KindExpire]
	require.Equal(t, KindExpire, first[KindExpire-1].Kind, "the last kind of version 1")
	first[0].Settings.Delivery = AtLeastOnce
	for file, commands := range map[string][]Command{"codec-1.golden": first, "codec-2.golden": everyCommand(),
		"codec-3.golden": everyCommand(),
		"codec-4.golden": append(everyCommand(), everySealed()...)} {
		golden, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		lines := strings.Split(string(golden), "\n")
		for i, want := range commands {
			want.Legacy, want.Uncounted = file < "codec-3.golden", true
			require.Equal(t, fmt.Sprintf("command %v", want.Kind), lines[2*i])
			encoded, err := hex.DecodeString(lines[2*i+1])
			require.NoError(t, err)
			got, err := DecodeCommand(encoded)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func requireGolden(t *testing.T, file string, got []byte) {
	t.Helper()
	if *update {
		require.NoError(t, os.WriteFile(file, got, 0o644))
		return
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got), "the format has changed: that needs a new version")
}

func TestDecodeRefuses(t *testing.T) {
	command := everyCommand()[1]
	good := command.Encode()
	tooMany := command
	tooMany.Sends = make([]Send, BatchMax+1)
	longBody := command
	longBody.Sends = []Send{{Body: make([]byte, BodyBytesMax+1)}}
	longGroup := command
	longGroup.Sends = []Send{{Group: strings.Repeat("g", NameBytesMax+1)}}
	unknownKind := command
	unknownKind.Kind = kindMax + 1
	for name, encoded := range map[string][]byte{
		"nothing":         nil,
		"a later version": append([]byte{commandVersion + 1}, good[1:]...),
		"version 0":       append([]byte{0}, good[1:]...),
		"cut off":         good[:len(good)-1],
		"bytes left over": append(bytes.Clone(good), 0),
		"too many sends":  tooMany.Encode(),
		"body too long":   longBody.Encode(),
		"group too long":  longGroup.Encode(),
		"unknown kind":    unknownKind.Encode(),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := DecodeCommand(encoded)
			require.ErrorIs(t, err, msgpack.ErrMalformed)
			m := NewState()
			require.Equal(t, []any{&Result{Code: BadCommand}}, m.Apply(5, [][]byte{encoded}))
			require.Equal(t, Totals{}, m.Totals())
		})
	}
	_, err := DecodeResult(append([]byte{2}, everyResult()[0].Encode()[1:]...))
	require.ErrorIs(t, err, msgpack.ErrMalformed)
}

// TestInvalidCommandsChangeNothing covers commands that decode but make no sense. None of them changes anything.
func TestInvalidCommandsChangeNothing(t *testing.T) {
	for name, c := range map[string]Command{
		"low water above seq": {Session: 1, Seq: 1, LowWater: 2, Kind: KindPurge},
		"no kind":             {},
		"no sends":            {Kind: KindSend},
		"eleven deletes":      {Kind: KindDelete, Deletes: make([]Handle, BatchMax+1)},
		"settings version 0":  {Kind: KindConfigure, Settings: &Settings{Name: "q", RetentionMs: 1}},
		"no name":             {Kind: KindConfigure, Settings: &Settings{Version: 1, RetentionMs: 1}},
		"no retention":        {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1}},
		"retention too long": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1,
			RetentionMs: RetentionMsMax + 1}},
		"negative delay":      {Kind: KindSend, Sends: []Send{{DelayMs: -1}}},
		"delay too long":      {Kind: KindSend, Sends: []Send{{DelayMs: LongDelayMsMax + 1}}},
		"receive of none":     {Kind: KindReceive, Receive: &Receive{}},
		"receive of eleven":   {Kind: KindReceive, Receive: &Receive{Max: BatchMax + 1}},
		"visibility too long": {Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: VisibilityMsMax + 1}},
		"redrive after 0": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 1,
			Redrive: Redrive{SourceARN: "a"}}},
		"redrive after 1001": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 1,
			Redrive: Redrive{MaxReceives: 1001}}},
		"transfer of none":        {Kind: KindTransfer, Transfer: &Transfer{}},
		"transfer without number": {Kind: KindTransfer, Transfer: &Transfer{Messages: []Moved{{}}}},
		"transfer out of order":   {Kind: KindTransfer, Transfer: &Transfer{Messages: []Moved{{Number: 2}, {Number: 2}}}},
		"transfer with a long delay": {Kind: KindTransfer,
			Transfer: &Transfer{Messages: []Moved{{Number: 1, Send: Send{DelayMs: LongDelayMsMax + 1}}}}},
		"no operation":          {Kind: KindMoveTask, MoveTask: &MoveTask{}},
		"cancel with a rate":    {Kind: KindMoveTask, MoveTask: &MoveTask{Operation: TaskCancel, RateMilli: 1}},
		"withheld for backup 0": {Kind: KindPauseMoves, PauseMoves: &PauseMoves{ForMs: 1}},
		"withheld for too long": {Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 1, ForMs: PauseMovesMsMax + 1}},
		"fold of none":          {Kind: KindSpill, Spill: &Spill{}},
		"fold of too many":      {Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax + 1}},
		"unknown delivery": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 1,
			Delivery: deliveryMax + 1}},
		"keep for no time": {Kind: KindDrop,
			SoftDelete: &SoftDelete{Settings: Settings{Version: 1, RetentionMs: 1}}},
		"keep for too long": {Kind: KindDrop, SoftDelete: &SoftDelete{Settings: Settings{Version: 1, RetentionMs: 1},
			KeepMs: KeepMsMax + 1}},
		"keep without settings": {Kind: KindDrop, SoftDelete: &SoftDelete{KeepMs: 1}},
		"delay of a standard queue": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1,
			RetentionMs: 1, DelayMs: 1}},
		"queue delay too long": {Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, FIFO: true,
			RetentionMs: 1, DelayMs: DelayMsMax + 1}},
		"too many data keys":      {Kind: KindReceive, Receive: &Receive{Max: 1, Keys: make([]uint64, KeysMax+1)}},
		"earlier ID without seal": {Kind: KindSend, Sends: []Send{{PlaintextDedupID: "x"}}},
		"negative timeout":        {Kind: KindVisibility, Changes: []VisibilityChange{{VisibilityMs: -1}}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Error(t, c.Check())
			m := NewState()
			require.Equal(t, &Result{Code: BadCommand}, m.ApplyCommand(1, &c))
			require.Equal(t, Totals{}, m.Totals())
		})
	}
}

func FuzzDecodeCommand(f *testing.F) {
	for _, c := range allCommands() {
		f.Add(c.Encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		NewState().Apply(1, [][]byte{data})
		c, err := DecodeCommand(data)
		if err != nil {
			return
		}
		again, err := DecodeCommand(c.Encode())
		require.NoError(t, err)
		require.Equal(t, c, again)
	})
}

func FuzzDecodeResult(f *testing.F) {
	for _, res := range everyResult() {
		f.Add(res.Encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		res, err := DecodeResult(data)
		if err != nil {
			return
		}
		again, err := DecodeResult(res.Encode())
		require.NoError(t, err)
		require.Equal(t, res, again)
	})
}

// A command of a client's request begins with its id. Without one it looks as if there were no such thing, so that
// older commands can be read.
func TestTheRequestStandsBeforeTheCommand(t *testing.T) {
	plain := Command{Session: 1, Seq: 2, Partition: PartitionID{Queue: 7}, SettingsVersion: 2, Kind: KindPurge}
	asked := plain
	asked.Request = RequestID{0x0e, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
	require.Equal(t, "c4100e0102030405060708090a0b0c0d0e0f"+hex.EncodeToString(plain.Encode()),
		hex.EncodeToString(asked.Encode()))
	decoded, err := DecodeCommand(asked.Encode())
	require.NoError(t, err)
	require.Equal(t, asked, decoded)
	require.Equal(t, KindPurge, KindOf(asked.Encode()))
	require.Equal(t, asked.Request, RequestOf(asked.Encode()))
	require.Zero(t, RequestOf(plain.Encode()))
	require.Equal(t, "0e010203-0405-0607-0809-0a0b0c0d0e0f", asked.Request.String())
}

// TestSettingsHaveTheirOwnSums looks at settings with any sections. The length must say which they have.
func TestSettingsHaveTheirOwnSums(t *testing.T) {
	for redrive := range 2 {
		for delay := range 2 {
			for others := range 16 {
				s := Settings{Redrive: Redrive{MaxReceives: uint32(redrive)}, DelayMs: int64(delay)}
				if others > 0 { // only settings with a name have them
					s.Name, s.Log.Queue, s.PlacementVersion, s.Flow.Paused = "q", uint64(others&1), uint64(others>>1&1),
						others>>2&1 == 1
				}
				var read Settings
				require.NoError(t, msgpack.Decode(msgpack.Encode(&s), &read))
				require.Equal(t, s, read)
			}
		}
	}
}
