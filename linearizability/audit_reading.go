package linearizability

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// This file parses the text in which a replica logs the commands that it applied (see backend/applylog). Semicolons
// separate commands. A command has ten parts:
//
//	kind/queue/partition/session/seq/lowWater/settings/input/code/output
//
// The input and the output are lists of entries, separated by "+". An entry is a list of fields, separated by ":". A
// field is "name=value", or only the value in the logs of older versions. So fields are read by position, and a name is
// checked only if it is present. audit_applied.go explains the kinds of commands and their fields.

// parseCommands parses the commands of one Raft log entry.
func parseCommands(text string) ([]appliedCommand, error) {
	var commands []appliedCommand
	for one := range strings.SplitSeq(text, ";") {
		c, err := parseCommand(one)
		if err != nil {
			return nil, fmt.Errorf("applied command %q: %w", one, err)
		}
		commands = append(commands, c)
	}
	return commands, nil
}

// appliedParts is the number of parts of a command.
const appliedParts = 10

func parseCommand(text string) (appliedCommand, error) {
	parts := strings.Split(text, "/")
	if len(parts) != appliedParts {
		return appliedCommand{}, fmt.Errorf("%d parts, %d expected", len(parts), appliedParts)
	}
	r := appliedReader{}
	c := appliedCommand{kind: parts[0], code: parts[8]}
	var queue, partition string
	// The arguments after the first are pairs: a field's name, and a pointer for its value.
	r.scanAll(parts[1:7], "queue", &queue, "partition", &partition, "session", &c.session, "seq", &c.sessionSeq,
		"lowWater", &c.lowWater, "settings", &c.version)
	c.partition = queue + "/" + partition
	c.readInput(&r, entriesOf(parts[7]))
	for _, entry := range entriesOf(parts[9]) {
		c.readOutput(&r, entry)
	}
	return c, r.err
}

// entriesOf splits the input or the output of a command into entries, and each entry into fields.
func entriesOf(part string) (entries [][]string) {
	if part != "" {
		for entry := range strings.SplitSeq(part, "+") {
			entries = append(entries, strings.Split(entry, ":"))
		}
	}
	return entries
}

// readInput parses the input of a command. It handles the kinds that may have any number of entries itself.
func (c *appliedCommand) readInput(r *appliedReader, entries [][]string) {
	switch c.kind {
	case "send":
		for _, entry := range entries {
			var m appliedMsg
			rest := r.scanPrefix(entry, "id", &m.id, "group", &m.group, "dedup", &m.dedup, "delayMs", &m.delayMs)
			if len(rest) > 0 {
				rest = r.scanPrefix(rest, "schedule", &m.schedule)
				rest = r.scanOptional(rest, "ofSubscription", &m.ofSubscription)
				r.requireEnd(rest)
			}
			c.sends = append(c.sends, m)
		}
		return
	case "delete", "visibility":
		for _, entry := range entries {
			var m appliedMsg
			entry = r.scanPrefix(entry, "seq", &m.seq, "receive", &m.receiveCount)
			if c.kind == "visibility" {
				entry = r.scanPrefix(entry, "visibilityMs", &m.timeoutMs)
				entry = r.scanOptional(entry, "failed", &m.failed)
			}
			r.requireEnd(entry)
			c.handles = append(c.handles, m)
		}
		return
	case "take":
		for _, entry := range entries {
			var m appliedChosen
			rest := r.scanPrefix(entry, "seq", &m.seq, "action", &m.action, "states", &m.states, "id", &m.id)
			m.replaced = len(rest) > 0
			r.requireEnd(r.scanOptional(rest, "group", &m.group))
			c.chosen = append(c.chosen, m)
		}
		return
	case "fetch":
		for _, entry := range entries {
			c.fetch.read(r, entry)
		}
		return
	case "fold":
		// A "fold" spills messages to disk. Without input, they join the partition's backlog. With input, they get
		// segments of their own.
		c.separateSegments = len(entries) > 0
		return
	case "purge", "expire", "evict", "inline", "unfold", "load", "give-up", "bill", "skip", "divide", "split", "erase":
		return
	}

	if len(entries) == 0 {
		if c.kind != "drop" { // a drop without input deletes the queue permanently
			r.fail("nothing is asked for")
		}
		return
	}
	c.readRequiredInput(r, entries)
}

// readRequiredInput parses the input of the kinds that need at least one entry. Most of them have no other.
func (c *appliedCommand) readRequiredInput(r *appliedReader, entries [][]string) {
	first := entries[0]
	switch c.kind {
	case "configure", "drop":
		c.readSettings(r, first)
		if len(entries) > 1 {
			r.scanAll(entries[1], "ofTopic", &c.settings.ofTopic)
		}
	case "receive":
		rest := r.scanPrefix(first, "max", &c.receive.max, "visibilityMs", &c.receive.visibilityMs,
			"attempt", &c.receive.attempt)
		r.requireEnd(r.scanOptional(rest, "spares", &c.receive.noRedrive))
		if len(entries) > 1 {
			r.scanAll(entries[1], "claimedAtMs", &c.receive.claimedAtMs, "seqs", &c.receive.claimed)
		}
	case "reserve":
		r.scanAll(first, "step", &c.reserve.step, "from", &c.reserve.from, "count", &c.reserve.count,
			"visibilityMs", &c.reserve.visibilityMs)
	case "transfer":
		r.scanAll(first, "origin", &c.transfer.origin)
		c.transfer.origin = strings.Replace(c.transfer.origin, ".", "/", 1) // the log has "queue.partition"
		for _, entry := range entries[1:] {
			var m appliedMoved
			if strings.HasPrefix(entry[0], "kept=") { // a deleted message from a backup, which no consumer gets
				continue
			}
			rest := r.scanPrefix(entry, "move", &m.number, "id", &m.id, "group", &m.group, "sentMs", &m.sentMs,
				"receives", &m.receives, "source", &m.source)
			if len(rest) > 0 {
				rest = r.scanPrefix(rest, "delayMs", &m.delayMs)
			}
			if len(rest) > 0 {
				r.scanAll(rest, "schedule", &m.schedule)
			}
			c.transfer.moved = append(c.transfer.moved, m)
		}
	case "settle":
		r.scanAll(first, "through", &c.settle.through, "returned", &c.settle.cancelled)
	case "move-task":
		rest := r.scanPrefix(first, "operation", &c.task.operation, "id", &c.task.id, "rateMilli", &c.task.rateMilli,
			"targeted", &c.task.targeted)
		r.requireEnd(r.scanOptional(rest, "goesOn", &c.task.skipsOrphans))
	case "withhold":
		r.scanAll(first, "backup", &c.pause.backup, "forMs", &c.pause.forMs)
	case "open-gap", "shorten-gap":
		r.scanAll(first, "lengthMs", &c.gapMs)
	case "seek":
		r.scanAll(first, "toMs", &c.seek.toMs, "version", &c.seek.version)
	case "migrate":
		r.scanAll(first, "step", &c.migration.step, "migration", &c.migration.number, "asOf", &c.migration.catalogVersion,
			"state", &c.migration.state)
	case "bring":
		var part, parts uint64
		r.scanAll(first, "migration", &c.migration.number, "part", &part, "parts", &parts)
		c.migration.isLastPart = part+1 == parts
	case "schedule":
		r.scanAll(first, "seq", &c.next.seq, "afterMs", &c.next.afterMs, "nextMs", &c.next.nextMs)
	default:
		r.fail("kind %q is not known", c.kind)
	}
}

// A queue's settings end with up to three optional blocks of fields, in this order. Each combination has a different
// total length, so the number of remaining fields shows which blocks are present.
const (
	logFields   = 3 // the message log that the queue reads
	placeFields = 4 // the placement of its partitions
	flowFields  = 6 // the limits on deliveries
)

// readSettings parses the entry with a queue's settings.
func (c *appliedCommand) readSettings(r *appliedReader, entry []string) {
	s := &c.settings
	if c.kind == "drop" {
		last := len(entry) - 1
		r.scanAll(entry[last:], "keepMs", &s.restorableMs)
		entry = entry[:last]
	}
	entry = r.scanPrefix(entry, "version", &s.version, "fifo", &s.fifo, "retentionMs", &s.retentionMs,
		"dedupPerGroup", &s.perGroup, "delivery", &s.delivery, "maxReceives", &s.maxReceives, "delayMs", &s.delayMs)
	if len(entry) > 0 && strings.TrimPrefix(entry[0], "scope=") == "changed" {
		entry = r.scanPrefix(entry[1:], "scopeFromMs", &s.scopeFromMs)
	}
	switch len(entry) {
	case logFields, logFields + placeFields, logFields + flowFields, logFields + placeFields + flowFields:
		var queue string
		entry = r.scanPrefix(entry, "log", &queue, "startMs", &s.startMs, "logRetentionMs", &s.logRetentionMs)
		_, partition, _ := strings.Cut(c.partition, "/")
		s.log = queue + "/" + partition // a partition reads the log's partition with the same number
	}
	if len(entry) == placeFields || len(entry) == placeFields+flowFields {
		// grown lists the parent of each added partition, separated by dots.
		var grown string
		entry = r.scanPrefix(entry, "placed", &s.placedVersion, "asOf", &s.catalogVersion,
			"partitions", &s.partitionCount, "grown", &grown)
		for parent := range strings.SplitSeq(grown, ".") {
			if parent != "" {
				s.parents = append(s.parents, int(r.number(parent)))
			}
		}
	}
	if len(entry) > 0 {
		f := &s.flow
		r.scanAll(entry, "paused", &f.paused, "retryMs", &f.retryMs, "retryMaxMs", &f.retryMaxMs, "everyUs", &f.intervalUs,
			"perGroup", &f.groupInFlightMax, "longestDelayMs", &f.longestDelayMs)
	}
	if !slices.Contains([]string{deliveredAtLeastOnce, deliveredAtMostOnce, deliveredExactlyOnce}, s.delivery) {
		r.fail("delivery %q is not known", s.delivery)
	}
}

// readOutput parses one entry of a command's output. Some entries start with a word that says what they are. The
// meaning of the others depends on the kind of command.
func (c *appliedCommand) readOutput(r *appliedReader, entry []string) {
	switch entry[0] {
	case "aside": // a message was marked for a move to another queue
		var mark appliedMove
		r.scanAll(entry[1:], "move", &mark.number, "seq", &mark.seq)
		c.marked = append(c.marked, mark)
		return
	case "evicted":
		var seq uint64
		r.scanAll(entry[1:], "seq", &seq)
		c.evicted = append(c.evicted, seq)
		return
	case "inlined":
		var seq uint64
		r.scanAll(entry[1:], "seq", &seq)
		c.inlined = append(c.inlined, seq)
		return
	case "forfeit":
		c.forfeit = &appliedForfeit{}
		r.scanAll(entry[1:], "visibleAtMs", &c.forfeit.visibleAtMs, "seqs", &c.forfeit.seqs)
		return
	case "locked": // messages were skipped because the receiver cannot decrypt them
		c.undecryptable = true
		return
	case "opened": // messages were loaded from a message log
		c.loaded = &logRange{}
		r.scanAll(entry[1:], "from", &c.loaded.from, "to", &c.loaded.to)
		return
	}
	switch c.kind {
	case "send", "fetch":
		var m appliedMsg
		r.scanAll(entry, "id", &m.id, "seq", &m.seq, "duplicate", &m.duplicate, "code", &m.code)
		c.results = append(c.results, m)
	case "receive":
		var m appliedMsg
		r.scanAll(entry, "id", &m.id, "seq", &m.seq, "receive", &m.receiveCount)
		c.results = append(c.results, m)
	case "delete", "visibility", "take":
		c.handleCodes = append(c.handleCodes, entry[0])
	case "move-task":
		var t appliedTask
		r.scanAll(entry, "id", &t.id, "status", &t.status, "moved", &t.moved)
		c.tasks = append(c.tasks, t)
	case "fold", "unfold":
		var seq uint64
		r.scanAll(entry, "seq", &seq)
		c.spilledOrReloaded = append(c.spilledOrReloaded, seq)
	case "give-up":
		r.scanAll(entry, "messages", &c.givenUp)
	}
}

// appliedReader parses fields, and keeps the first error.
type appliedReader struct{ err error }

func (r *appliedReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// scanAll parses a whole entry, and fails if fields are left over. The arguments alternate between the name of a field
// and a pointer for its value.
func (r *appliedReader) scanAll(entry []string, fields ...any) {
	if rest := r.scanPrefix(entry, fields...); len(rest) > 0 {
		r.fail("%d fields more than expected: %q", len(rest), entry)
	}
}

// requireEnd fails if rest, the unparsed part of an entry, has any fields.
func (r *appliedReader) requireEnd(rest []string) { r.scanAll(rest) }

// scanOptional parses one field if the entry has any left, and returns the remaining fields.
func (r *appliedReader) scanOptional(entry []string, name string, to any) (rest []string) {
	if len(entry) == 0 {
		return nil
	}
	return r.scanPrefix(entry, name, to)
}

// scanPrefix parses the leading fields of an entry, and returns the remaining ones. Its arguments are like those of
// scanAll.
func (r *appliedReader) scanPrefix(entry []string, fields ...any) (rest []string) {
	if len(entry) < len(fields)/2 {
		r.fail("%q has %d fields, %d expected", entry, len(entry), len(fields)/2)
		return nil
	}
	for i := 0; i < len(fields); i += 2 {
		text := entry[i/2]
		if name, value, named := strings.Cut(text, "="); named {
			text = value
			if name != fields[i] {
				r.fail("field %q is called %s", fields[i], name)
			}
		}
		switch to := fields[i+1].(type) {
		case *string:
			unescaped, err := url.PathUnescape(text)
			if err != nil {
				r.fail("%q is not a name", text)
			}
			*to = unescaped
		case *[]uint64: // numbers, separated by dots
			for number := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '.' }) {
				*to = append(*to, uint64(r.number(number)))
			}
		case *bool:
			*to = text == "1"
		case *uint64:
			n, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				r.fail("%q is not a number", text)
			}
			*to = n
		case *int64:
			*to = r.number(text)
		case *int:
			*to = int(r.number(text))
		}
	}
	return entry[len(fields)/2:]
}

func (r *appliedReader) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		r.fail("%q is not a number", text)
	}
	return n
}
