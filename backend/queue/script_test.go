package queue

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the results in testdata/*.txt and the golden bytes")

// TestScripts runs every testdata/*.txt. A script is a list of commands, each followed by what it gives ("  => ..."
// lines); see testdata/standard.txt for the language. Every command is encoded and goes through Apply, as in a slot.
// A second state gets the same commands, and is replaced by its own snapshot after each. A script passes only if both
// give the same results.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			got := newScript(t).run(string(want))
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

// script is the progress of one script: two states that get the same commands, one of which is restored from a
// snapshot every time, and the meaning of the words in the commands.
type script struct {
	t              *testing.T
	kept, restored *State
	nowMs          int64
	partition      PartitionID
	version        uint64
	session        uint64
	seq, lowWater  uint64
	nextMessageID  uint64
	// earlier says that the command has the format of an earlier program ("program=earlier").
	earlier bool
	// payer is the account that pays ("payer=2"), empty for the queue's own.
	payer string
	// reloaded is the latest segment that was reloaded.
	reloaded Reload
}

func newScript(t *testing.T) *script {
	s := &script{
		t: t, kept: NewState(), restored: NewState(), partition: PartitionID{Queue: 1}, version: 1,
	}
	return s
}

func (s *script) run(text string) string {
	s.t.Helper()
	var out strings.Builder
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if strings.HasPrefix(line, "  => ") {
			continue
		}
		out.WriteString(line + "\n")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		for _, result := range s.line(strings.Fields(line)) {
			out.WriteString("  => " + result + "\n")
		}
	}
	return out.String()
}

// line executes one line: a word, then name=value arguments and plain ones.
func (s *script) line(fields []string) []string {
	named := map[string]string{}
	var plain []string
	for _, field := range fields[1:] {
		if name, value, ok := strings.Cut(field, "="); ok {
			named[name] = value
		} else {
			plain = append(plain, field)
		}
	}
	duration := func(name string, fallback time.Duration) int64 {
		if named[name] == "" {
			return fallback.Milliseconds()
		}
		d, err := time.ParseDuration(named[name])
		require.NoError(s.t, err, fields)
		return d.Milliseconds()
	}
	s.header(named)
	switch fields[0] {
	case "at":
		d, err := time.ParseDuration(plain[0])
		require.NoError(s.t, err, fields)
		s.nowMs = d.Milliseconds()
		return nil
	case "session":
		s.session, s.seq, s.lowWater = s.number(plain[0]), 0, 0
		return nil
	case "partition":
		s.partition = PartitionID{Queue: s.number(plain[0])}
		return nil
	case "stats":
		return s.stats()
	case "counters":
		return s.counters()
	case "snapshot":
		return []string{fmt.Sprintf("%d bytes, digest %016x", len(s.snapshot()), s.kept.Digest())}
	case "configure":
		settings := s.settings(named, duration("retention", 4*24*time.Hour))
		return s.apply(Command{Kind: KindConfigure, Settings: &settings})
	case "send":
		return s.apply(Command{Kind: KindSend, Sends: s.sends(plain, named, duration("delay", 0))})
	case "receive":
		messagesMax := 1
		if len(plain) > 0 {
			messagesMax = int(s.number(plain[0]))
		}
		receive := Receive{Max: messagesMax, VisibilityMs: duration("visibility", 30*time.Second),
			AttemptID: named["attempt"], Keys: s.keys(named["keys"])}
		return s.apply(Command{Kind: KindReceive, Receive: &receive})
	case "delete":
		return s.apply(Command{Kind: KindDelete, Deletes: s.handles(plain)})
	case "visibility":
		var changes []VisibilityChange
		for _, handle := range s.handles(plain) {
			changes = append(changes, VisibilityChange{Handle: handle, VisibilityMs: duration("timeout", 0)})
		}
		return s.apply(Command{Kind: KindVisibility, Changes: changes})
	case "purge":
		return s.apply(Command{Kind: KindPurge})
	case "drop":
		if named["keep"] == "" {
			return s.apply(Command{Kind: KindDrop})
		}
		settings := s.settings(named, duration("retention", 4*24*time.Hour))
		return s.apply(Command{Kind: KindDrop, SoftDelete: &SoftDelete{Settings: settings, KeepMs: duration("keep", 0)}})
	case "expiry":
		if at, ok := s.kept.NextExpiry(s.partition); ok {
			return []string{(time.Duration(at) * time.Millisecond).String()}
		}
		return []string{"never"}
	case "expire":
		return s.apply(Command{Kind: KindExpire})
	case "open-gap":
		return s.apply(Command{Kind: KindOpenGap, Gap: &Gap{LengthMs: duration("length", 0)}})
	case "shorten-gap":
		return s.apply(Command{Kind: KindShortenGap, Gap: &Gap{LengthMs: duration("length", 0)}})
	case "fold":
		return s.apply(Command{Kind: KindSpill,
			Spill: &Spill{MaxMessages: int(s.number(plain[0])), DueMs: duration("due", 0)}})
	case "unfold":
		if first, ok := s.kept.FirstSegment(s.partition); ok && len(plain) == 0 {
			s.reloaded = Reload{Segment: first.ID.Number, Records: first.Records}
		}
		if due := s.kept.dueBy(duration("due", 0), 1); len(due) > 0 {
			s.reloaded = Reload{Segment: due[0].Segment.ID.Number, Records: due[0].Segment.Records}
		}
		return s.apply(Command{Kind: KindReload, Reload: &s.reloaded})
	case "line":
		return s.segments()
	case "seek":
		return s.apply(Command{Kind: KindSeek, Seek: &Seek{ToMs: s.place(plain[0])}})
	case "next":
		return s.apply(Command{Kind: KindSchedule, AdvanceSchedule: &AdvanceSchedule{
			Seq: s.number(plain[0]), AfterMs: s.place(named["after"]), NextMs: s.place(named["at"]),
		}})
	case "load":
		next, ok := s.kept.NextReload(s.partition)
		require.True(s.t, ok, "nothing is to load")
		command := next.Command(next.Segment.Records)
		return s.apply(command)
	default:
		s.t.Fatalf("unknown script command %q", fields)
		return nil
	}
}

func (s *script) settings(named map[string]string, retentionMs int64) Settings {
	settings := Settings{
		Name: cmp.Or(named["name"], "q"), Version: s.version, FIFO: named["fifo"] == "true", DedupPerGroup: named["dedup"] ==
			"group", RetentionMs: retentionMs,
	}
	if named["log"] != "" {
		settings.Log = LogSettings{Queue: s.number(named["log"]), StartMs: s.place(named["start"])}
		if settings.Log.Queue == s.partition.Queue {
			keep, err := time.ParseDuration(named["keep"])
			require.NoError(s.t, err)
			settings.Log.RetentionMs = keep.Milliseconds()
		}
		if named["bytes"] != "" {
			settings.Log.RetentionBytes = int64(s.number(named["bytes"]))
		}
	}
	if named["every"] != "" {
		every, err := time.ParseDuration(named["every"])
		require.NoError(s.t, err)
		settings.Flow.IntervalUs = every.Microseconds()
	}
	if named["retry"] != "" { // such as 10s-1h
		first, longest, _ := strings.Cut(named["retry"], "-")
		settings.Flow.RetryMs, settings.Flow.RetryMaxMs = s.place(first), s.place(longest)
	}
	if named["delays"] != "" {
		settings.Flow.MaxDelayMs = s.place(named["delays"])
	}
	if named["each"] != "" {
		settings.Flow.GroupInFlightMax = uint32(s.number(named["each"]))
	}
	settings.Flow.Paused = named["paused"] == "true"
	for settings.Delivery < deliveryMax && named["delivery"] != "" && settings.Delivery.String() != named["delivery"] {
		settings.Delivery++
	}
	return settings
}

// place reads a place in a log: a time, or the end.
func (s *script) place(word string) int64 {
	if word == "end" {
		return LogEnd
	}
	at, err := time.ParseDuration(word)
	require.NoError(s.t, err)
	return at.Milliseconds()
}

// header reads the arguments that any command may have.
func (s *script) header(named map[string]string) {
	if named["version"] != "" {
		s.version = s.number(named["version"])
	}
	s.earlier, s.payer = named["program"] == "earlier", named["payer"]
	s.seq++
	if named["seq"] != "" {
		s.seq = s.number(named["seq"])
	}
	if named["low"] != "" {
		s.lowWater = s.number(named["low"])
	}
}

// sends makes one message per word, whose body is the word.
func (s *script) sends(bodies []string, named map[string]string, delayMs int64) []Send {
	var sends []Send
	for _, body := range bodies {
		send := Send{
			Body: []byte(body), Schedule: named["schedule"], Group: named["group"], DelayMs: delayMs, SenderID: "AIDA",
			DedupID: named["dedup"], PlaintextDedupID: named["earlier"],
		}
		if named["size"] != "" {
			send.SizeBytes = uint32(s.number(named["size"]))
		}
		if named["key"] != "" {
			send.DataKey = s.number(named["key"])
		}
		if send.Group != "" && send.DedupID == "" {
			send.DedupID = body
		}
		s.nextMessageID++
		binary.BigEndian.PutUint64(send.MessageID[8:], s.nextMessageID)
		sends = append(sends, send)
	}
	return sends
}

// keys reads a list of data keys.
func (s *script) keys(list string) []uint64 {
	var keys []uint64
	for word := range strings.SplitSeq(list, ",") {
		if word != "" {
			keys = append(keys, s.number(word))
		}
	}
	return keys
}

// handles reads words like 3.1: message 3, its first receive.
func (s *script) handles(words []string) []Handle {
	var handles []Handle
	for _, word := range words {
		seq, receive, ok := strings.Cut(word, ".")
		require.True(s.t, ok, "handle %q", word)
		if receive == "any" {
			handles = append(handles, Handle{Seq: s.number(seq), Receive: AnyReceipt})
			continue
		}
		handles = append(handles, Handle{Seq: s.number(seq), Receive: uint32(s.number(receive))})
	}
	return handles
}

func (s *script) number(word string) uint64 {
	n, err := strconv.ParseUint(word, 10, 64)
	require.NoError(s.t, err)
	return n
}

// apply gives the command to both states, and replaces the restored one by its own snapshot.
func (s *script) apply(c Command) []string {
	c.Session, c.Seq, c.LowWater = s.session, s.seq, s.lowWater
	c.Partition, c.SettingsVersion, c.Payer = s.partition, s.version, s.payer
	operation := c.Encode()
	if s.earlier {
		operation[0] = stableOrderCommandVersion - 1
	}
	result := s.kept.Apply(s.nowMs, [][]byte{operation})[0].(*Result)
	other := s.restored.Apply(s.nowMs, [][]byte{operation})[0].(*Result)
	require.Equal(s.t, result.Encode(), other.Encode(), "the restored machine answers differently")
	checkIndexes(s.t, s.kept)
	snapshot := snapshotOf(s.t, s.restored)
	require.NoError(s.t, s.restored.Restore(bytes.NewReader(snapshot)))
	require.Equal(s.t, snapshotOf(s.t, s.kept), snapshotOf(s.t, s.restored))
	return describe(result)
}

func (s *script) snapshot() []byte { return snapshotOf(s.t, s.kept) }

func (s *script) stats() []string {
	stats, ok := s.kept.Stats(s.partition, s.nowMs)
	if !ok {
		return []string{"no partition"}
	}
	next := "never"
	if at, ok := s.kept.NextEvent(s.partition, s.nowMs); ok {
		next = (time.Duration(at) * time.Millisecond).String()
	}
	return []string{fmt.Sprintf("visible=%d inflight=%d delayed=%d receivable=%t next=%s",
		stats.Visible, stats.InFlight, stats.Delayed, s.kept.Receivable(s.partition, s.nowMs), next)}
}

// segments prints the spilled segments, each with its messages.
func (s *script) segments() []string {
	p := s.kept.partition(s.partition)
	if p.spilledMain == nil && p.spilledDelayed == nil {
		return []string{"no line"}
	}
	var lines []string
	list := func(r segment) bool {
		messages, err := p.decodeSegment(r.records, r.removed)
		require.NoError(s.t, err)
		line := strings.Repeat("far ", boolToInt(r.position >= delayedPositionBit)) + fmt.Sprintf("run %d:", r.number)
		for _, m := range messages {
			line += " " + string(m.content.body)
		}
		lines = append(lines, line)
		return true
	}
	for _, l := range p.segmentLists() {
		l.ascend(list)
	}
	return lines
}

// counters prints what each account pays for in the partition, and then the records of the hours that are over.
func (s *script) counters() []string {
	var lines []string
	show := func(payer string, c *Counters) {
		lines = append(lines,
			fmt.Sprintf("%s: sent=%d deduplicated=%d received=%d deleted=%d bytes=%d/%d requests=%d/%d/%d/%d", payer,
				c.Sent, c.Deduplicated, c.Received, c.Deleted, c.SentBytes, c.ReceivedBytes,
				c.SendRequests, c.ReceiveRequests, c.DeleteRequests, c.VisibilityRequests))
	}
	if p := s.kept.partition(s.partition); p != nil {
		for i := range p.payers {
			show(cmp.Or(p.payers[i].name, "owner"), &p.payers[i].total)
		}
	}
	for _, chunk := range s.kept.usage {
		records, err := DecodeUsage(chunk.records)
		require.NoError(s.t, err)
		for i := range records {
			show(fmt.Sprintf("hour %d, %v of %s, %s", chunk.hour, records[i].Partition, records[i].Name,
				cmp.Or(records[i].Payer, "owner")), &records[i].Counters)
		}
	}
	return lines
}

// describe prints a result, one line per entry.
func describe(result *Result) []string {
	var lines []string
	for _, sent := range result.Sent {
		line := fmt.Sprintf("seq %d", sent.Seq)
		if sent.Duplicate {
			line += " (duplicate)"
		}
		if sent.Code != OK {
			line = sent.Code.String()
		}
		lines = append(lines, line)
	}
	for _, m := range result.Messages {
		lines = append(lines, fmt.Sprintf("%d.%d %s", m.Seq, m.Receive, m.Body))
	}
	for _, code := range result.Codes {
		lines = append(lines, code.String())
	}
	if len(lines) == 0 {
		lines = append(lines, result.Code.String())
	}
	if len(result.MissingKeys) > 0 {
		lines = append(lines, fmt.Sprint("locked by key ", result.MissingKeys))
	}
	return lines
}

func snapshotOf(t require.TestingT, m *State) []byte {
	snapshot, err := m.Snapshot()
	require.NoError(t, err)
	defer snapshot.Release()
	var buffer bytes.Buffer
	n, err := snapshot.WriteTo(&buffer)
	require.NoError(t, err)
	require.Equal(t, int64(buffer.Len()), n)
	return buffer.Bytes()
}

func restore(t require.TestingT, snapshot []byte) *State {
	m := NewState()
	require.NoError(t, m.Restore(bytes.NewReader(snapshot)))
	return m
}

func checkIndexes(t require.TestingT, m *State) {
	_, err := m.checkIndexes()
	require.NoError(t, err)
}
