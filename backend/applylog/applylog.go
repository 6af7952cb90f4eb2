// Package applylog writes one line to the server log for each Raft entry that a replica of a slot has applied.
// linearizability.Audit uses these lines to compare the responses that clients got with the commands that were
// executed, on a simulated or a real cluster. The lines contain no message bodies and no receipt handles. A line is
//
//	msg=applied group=slot-3 index=17 at=1700000000000 commands="COMMAND;COMMAND..."
//
// where at is the entry's timestamp in milliseconds. A COMMAND consists of its kind, its partition and client session,
// its input, its result code, and its output:
//
//	delete/queue=7/partition=0/session=9/seq=4/lowWater=2/settings=1/seq=1:receive=1+seq=2:receive=3/ok/ok+handle-expired
//
// Slashes separate these parts. The input and the output are lists of entries, for example one for each message. Plus
// signs separate the entries, and colons the fields of an entry. IDs are hexadecimal, and booleans are 0 or 1. In names
// that clients choose, every byte except letters, digits, '.', '_' and '-' is written as %XX.
//
// The simulator compares the lines of two releases. So existing fields must keep their order, and new fields come last.
package applylog

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"chasqui/backend/queue"
)

// New returns a function for replication.Config.Audit that writes the lines to log. group is the name of the slot's
// Raft group.
func New(log *slog.Logger, group string) func(index uint64, nowMs int64, operations [][]byte, results []any) {
	return func(index uint64, nowMs int64, operations [][]byte, results []any) {
		var text appliedText
		for i, operation := range operations {
			command, err := queue.DecodeCommand(operation)
			if err != nil {
				continue // its result was BadCommand, and it changed nothing
			}
			if len(text) > 0 {
				text = append(text, ';')
			}
			text.command(&command, results[i].(*queue.Result))
		}
		if len(text) > 0 {
			log.Info("applied", "group", group, "index", index, "at", nowMs, "commands", string(text))
		}
	}
}

// appliedText builds the text of the commands of one Raft entry. The names of its fields are a stable format, so some
// of them are older words than those in the code.
//
// Its methods take a field as two arguments: a name and a value. Some entries of an input or output begin with a value
// that has noName, such as "deleted", which says what kind of entry it is. An optional field is also written if a later
// one is, so that each keeps its position.
type appliedText []byte

// noName is the name of a field of which only the value is written.
const noName = ""

// command writes one COMMAND.
func (t *appliedText) command(c *queue.Command, r *queue.Result) {
	*t = append(*t, c.Kind.String()...)
	*t = append(*t, '/')
	t.fields('/', "queue", c.Partition.Queue, "partition", uint64(c.Partition.Partition),
		"session", c.Session, "seq", c.Seq, "lowWater", c.LowWater, "settings", c.SettingsVersion)
	*t = append(*t, '/')
	t.input(c)
	*t = append(*t, '/')
	*t = append(*t, r.Code.String()...)
	*t = append(*t, '/')
	t.output(r)
}

// input writes the parameters of a command.
func (t *appliedText) input(c *queue.Command) {
	switch c.Kind {
	case queue.KindConfigure:
		t.entry(settingsFields(c.Settings)...)
		if c.Settings.BelongsToTopic {
			t.entry("ofTopic", true)
		}
	case queue.KindDrop:
		if c.SoftDelete != nil {
			t.entry(append(settingsFields(&c.SoftDelete.Settings), "keepMs", c.SoftDelete.KeepMs)...)
		}
	case queue.KindSend:
		t.sends(c.Sends)
	case queue.KindReceive:
		t.entry("max", int64(c.Receive.Max), "visibilityMs", c.Receive.VisibilityMs, "attempt", c.Receive.AttemptID)
		t.fieldIf(c.Receive.NoRedrive, "spares", true) // the receive moves no messages to the dead-letter queue
		if claim := c.Receive.Claim; claim != nil {
			t.entry("claimedAtMs", claim.AtMs, "seqs", claim.Seqs)
		}
	case queue.KindReserve:
		r := c.Reserve
		t.entry("step", r.Step, "from", r.From, "count", r.Count, "visibilityMs", r.VisibilityMs)
	case queue.KindDelete:
		for _, handle := range c.Deletes {
			t.entry("seq", handle.Seq, "receive", handle.Receive)
		}
	case queue.KindVisibility:
		for _, change := range c.Changes {
			t.entry("seq", change.Handle.Seq, "receive", change.Handle.Receive, "visibilityMs", change.VisibilityMs)
			t.fieldIf(change.Failed, "failed", true)
		}
	case queue.KindRemove:
		t.entry("seq", c.Remove.Seq, "deadLetter", c.Remove.DeadLetter)
	case queue.KindTake:
		for i := range c.Take.Messages {
			m := &c.Take.Messages[i]
			t.entry("seq", m.Seq, "action", uint64(c.Take.Action), "states", uint64(c.Take.States), "id", m.MessageID[:])
			if m.Replacement != nil {
				t.fieldIf(true, "group", m.Replacement.Group)
			}
		}
	case queue.KindTransfer:
		t.transfer(c.Transfer)
	case queue.KindFetch:
		t.fetch(c.Fetch)
	case queue.KindFinishMoves:
		t.entry("through", c.FinishMoves.Through, "returned", c.FinishMoves.Cancelled)
	case queue.KindMoveTask:
		m := c.MoveTask
		targeted := m.Target != queue.Target{}
		t.entry("operation", m.Operation, "id", m.ID[:], "rateMilli", m.RateMilli, "targeted", targeted)
		// Such a task returns each message to the queue that it came from, and continues if one of these queues is missing.
		returnsAll := m.ReturnPolicy != nil && m.ReturnPolicy.Prefix == ""
		t.fieldIf(returnsAll, "goesOn", true)
	case queue.KindSeek:
		t.entry("toMs", c.Seek.ToMs, "version", c.Seek.Version)
	case queue.KindMigrate:
		m := c.Migrate
		t.entry("step", m.Step, "migration", m.Migration, "asOf", m.AsOf, "state", m.State)
	case queue.KindImport:
		t.entry("migration", c.Import.Migration, "part", c.Import.Part, "parts", c.Import.Parts)
	case queue.KindPauseMoves:
		t.entry("backup", c.PauseMoves.Backup, "forMs", c.PauseMoves.ForMs)
	case queue.KindOpenGap, queue.KindShortenGap:
		t.entry("lengthMs", c.Gap.LengthMs)
	case queue.KindBill:
		for _, a := range c.Bill.Counts {
			t.entry("name", a.Name, "payer", a.Payer, "action", a.Action, "requests", a.Requests)
		}
	case queue.KindSpill:
		if c.Spill.ShortDelays || c.Spill.Tenant != "" {
			t.entry("short", c.Spill.ShortDelays, "tenant", c.Spill.Tenant)
		}
	case queue.KindGiveUp:
		t.entry("run", c.GiveUp.Segment) // the older word for a segment
	case queue.KindSchedule:
		t.entry("seq", c.AdvanceSchedule.Seq, "afterMs", c.AdvanceSchedule.AfterMs, "nextMs", c.AdvanceSchedule.NextMs)
	}
}

// sends writes the input of a KindSend.
func (t *appliedText) sends(sends []queue.Send) {
	for i := range sends {
		s := &sends[i]
		sent := []any{"id", s.MessageID[:], "group", s.Group, "dedup", s.DedupID, "delayMs", s.DelayMs}
		// The sender ID shows whether this is a dead letter of an SNS subscription.
		_, ofSubscription := queue.OriginOf("", s.SenderID)
		if s.Schedule != "" || ofSubscription {
			sent = append(sent, "schedule", s.Schedule)
		}
		t.entry(sent...)
		t.fieldIf(ofSubscription, "ofSubscription", true)
	}
}

// transfer writes the input of a KindTransfer.
func (t *appliedText) transfer(transfer *queue.Transfer) {
	t.entry("origin", fmt.Sprintf("%d.%d", transfer.Origin.Queue, transfer.Origin.Partition))
	for i := range transfer.Messages {
		m := &transfer.Messages[i]
		moved := []any{
			"move", m.Number, "id", m.MessageID[:], "group", m.Group, "sentMs", m.SentMs, "receives", m.Receives,
			"source", m.SourceARN,
		}
		if m.DelayMs != 0 || m.Schedule != "" {
			moved = append(moved, "delayMs", m.DelayMs)
		}
		if m.Schedule != "" {
			moved = append(moved, "schedule", m.Schedule)
		}
		if m.Trail.IsDeleted() { // it comes from a backup, and is kept instead of delivered
			moved = []any{"kept", m.Number}
		}
		t.entry(moved...)
	}
}

// fetch writes the input of a KindFetch, with which a queue imports messages from its source, a queue at another
// service. queue.Fetch explains the lists.
func (t *appliedText) fetch(fetch *queue.Fetch) {
	for i := range fetch.Messages {
		m := &fetch.Messages[i]
		fetched := []any{noName, "message", "id", m.MessageID[:], "group", m.Group, "dedup", m.DedupID, "sentMs", m.SentMs}
		hasCopyID := m.CopyID != [16]byte{}
		if m.SourceARN != "" || hasCopyID {
			fetched = append(fetched, "source", m.SourceARN)
		}
		if hasCopyID {
			fetched = append(fetched, "copy", m.CopyID[:])
		}
		t.entry(fetched...)
	}
	for i := range fetch.DeletedWithoutCopyID {
		t.entry(noName, "deleted", "id", fetch.DeletedWithoutCopyID[i][:])
	}
	for i := range fetch.DeletedWithCopyID {
		t.entry(noName, "gone", "id", fetch.DeletedWithCopyID[i][:])
	}
	for i := range fetch.Lookups {
		t.entry(noName, "asked", "id", fetch.Lookups[i][:])
	}
	for _, released := range fetch.Released {
		t.entry(noName, "freed", "group", released.Group, "through", released.Through)
		t.fieldIf(fetch.DelayMs != 0, "delayMs", fetch.DelayMs)
	}
}

// settingsFields returns the names and values of a queue's settings. The fields for a message log, for the placement of
// partitions and for flow control are included only if they are set.
func settingsFields(s *queue.Settings) []any {
	delayMs := s.DelayMs
	if s.HasSource { // new messages wait for the older ones of the source
		delayMs = queue.SourceWaitMs
	}
	fields := []any{
		"version", s.Version, "fifo", s.FIFO, "retentionMs", s.RetentionMs, "dedupPerGroup", s.DedupPerGroup,
		"delivery", s.Delivery, "maxReceives", s.Redrive.MaxReceives, "delayMs", delayMs,
	}
	if s.DedupScopeFromMs != 0 {
		fields = append(fields, "scope", "changed", "scopeFromMs", s.DedupScopeFromMs)
	}
	if s.Log.Queue != 0 {
		fields = append(fields, "log", s.Log.Queue, "startMs", s.Log.StartMs, "logRetentionMs", s.Log.RetentionMs)
	}
	hasPlacement := s.PlacementVersion != 0 || s.AsOf != 0 || len(s.SplitFrom) > 0
	if hasPlacement {
		// The list [1 2 3] is written as 1.2.3.
		grown := strings.Trim(strings.ReplaceAll(fmt.Sprint(s.SplitFrom), " ", "."), "[]")
		fields = append(fields, "placed", s.PlacementVersion, "asOf", s.AsOf, "partitions", s.Partitions, "grown", grown)
	}
	return append(fields, s.Flow.LogFields()...)
}

// output writes the result of a command, except for its code.
func (t *appliedText) output(r *queue.Result) {
	if r.Forfeit != nil {
		t.entry(noName, "forfeit", "visibleAtMs", r.Forfeit.VisibleAtMs, "seqs", r.Forfeit.Seqs)
	}
	if r.GivenUp > 0 {
		t.entry("messages", r.GivenUp)
	}
	for i := range r.Sent {
		s := &r.Sent[i]
		t.entry("id", s.MessageID[:], "seq", s.Seq, "duplicate", s.Duplicate, "code", s.Code)
	}
	for i := range r.Messages {
		m := &r.Messages[i]
		t.entry("id", m.MessageID[:], "seq", m.Seq, "receive", m.Receive)
	}
	for _, code := range r.Codes {
		t.entry(noName, code)
	}
	for i := range r.Tasks {
		s := &r.Tasks[i]
		t.entry("id", s.ID[:], "status", s.Status, "moved", s.Moved)
	}
	// Spilled messages went to disk or were reloaded from it. Evicted messages had their bodies removed from memory, and
	// inlined messages got them back.
	for _, seq := range r.SpilledSeqs {
		t.entry("seq", seq)
	}
	for _, seq := range r.EvictedSeqs {
		t.entry(noName, "evicted", "seq", seq)
	}
	for _, seq := range r.InlinedSeqs {
		t.entry(noName, "inlined", "seq", seq)
	}
	for _, move := range r.MovesStarted { // messages that were set aside for a move to another queue
		t.entry(noName, "aside", "move", move.Number, "seq", move.Seq)
	}
	if r.LoadedFromLog != nil { // the range of messages that were copied from a message log
		t.entry(noName, "opened", "from", r.LoadedFromLog.From, "to", r.LoadedFromLog.To)
	}
	if len(r.MissingKeys) > 0 {
		t.entry(noName, "locked") // the receiver could not decrypt some messages
	}
}

// entry adds an entry to the input or the output. fields alternates between names and values.
func (t *appliedText) entry(fields ...any) {
	isFirst := (*t)[len(*t)-1] == '/' // the input and the output each begin after a slash
	if !isFirst {
		*t = append(*t, '+')
	}
	t.fields(':', fields...)
}

// fieldIf adds a field to the last entry if condition is true.
func (t *appliedText) fieldIf(condition bool, name string, value any) {
	if condition {
		*t = append(*t, ':')
		t.fields(':', name, value)
	}
}

// fields writes name=value pairs, joined by separator. Its arguments alternate between names and values.
func (t *appliedText) fields(separator byte, fields ...any) {
	b := *t
	for i := 0; i < len(fields); i += 2 {
		if i > 0 {
			b = append(b, separator)
		}
		if name := fields[i].(string); name != noName {
			b = append(append(b, name...), '=')
		}
		switch value := fields[i+1].(type) {
		case uint64:
			b = strconv.AppendUint(b, value, 10)
		case uint32:
			b = strconv.AppendUint(b, uint64(value), 10)
		case int64:
			b = strconv.AppendInt(b, value, 10)
		case bool:
			digit := byte('0')
			if value {
				digit = '1'
			}
			b = append(b, digit)
		case []byte:
			b = hex.AppendEncode(b, value)
		case []uint64: // the list [1 2 3] is written as 1.2.3
			for i, number := range value {
				if i > 0 {
					b = append(b, '.')
				}
				b = strconv.AppendUint(b, number, 10)
			}
		case string:
			b = appendName(b, value)
		case queue.Code:
			b = append(b, value.String()...)
		case queue.Delivery:
			b = append(b, value.String()...)
		default: // other integers
			b = fmt.Appendf(b, "%d", value)
		}
	}
	*t = b
}

// appendName appends a name that a client has chosen. It escapes all bytes that could be mistaken for separators.
func appendName(b []byte, name string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(name) {
		switch c := name[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
			b = append(b, c)
		default:
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return b
}
