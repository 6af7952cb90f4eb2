package linearizability

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// How the text of applied commands is read. Names of fields are checked if they are there.

// parseCommands reads the commands of an entry.
func parseCommands(text string) ([]appliedCommand, error) {
	var commands []appliedCommand
	for _, one := range strings.Split(text, ";") {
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
	r, c := appliedReader{}, appliedCommand{kind: parts[0], code: parts[8]}
	var queue, partition string
	r.fields(
		parts[1:7], "queue", &queue, "partition", &partition, "session", &c.session, "seq", &c.seq, "lowWater",
		&c.lowWater, "settings", &c.version,
	)
	c.partition = queue + "/" + partition
	c.readInput(&r, entriesOf(parts[7]))
	for _, entry := range entriesOf(parts[9]) {
		c.readOutput(&r, entry)
	}
	return c, r.err
}

// entriesOf returns the entries of a part, each with its fields.
func entriesOf(part string) (entries [][]string) {
	if part != "" {
		for entry := range strings.SplitSeq(part, "+") {
			entries = append(entries, strings.Split(entry, ":"))
		}
	}
	return entries
}

// readInput reads what a command asks for.
func (c *appliedCommand) readInput(r *appliedReader, entries [][]string) {
	switch c.kind {
	case "send":
		for _, entry := range entries {
			var m appliedMsg
			if rest := r.first(entry, "id", &m.id, "group", &m.group, "dedup", &m.dedup, "delayMs", &m.ms); len(rest) > 0 {
				r.fields(r.further(r.first(rest, "schedule", &m.schedule), "ofSubscription", &m.ofSubscription))
			}
			c.sends = append(c.sends, m)
		}
		return
	case "delete", "visibility":
		for _, entry := range entries {
			var m appliedMsg
			if entry = r.first(entry, "seq", &m.seq, "receive", &m.receive); c.kind == "visibility" {
				entry = r.further(r.first(entry, "visibilityMs", &m.ms), "failed", &m.failed)
			}
			r.fields(entry)
			c.handles = append(c.handles, m)
		}
		return
	case "fetch":
		for _, entry := range entries {
			c.fetch.read(r, entry)
		}
		return
	case "fold":
		c.ownSegments = len(entries) > 0
		return
	case "purge", "expire", "evict", "inline", "unfold", "load", "give-up", "bill", "skip":
		return
	}
	if len(entries) == 0 {
		if c.kind != "drop" { // of a queue that never comes back
			r.fail("nothing is asked for")
		}
		return
	}
	switch only := entries[0]; c.kind {
	case "configure", "drop":
		if c.readSettings(r, only); len(entries) > 1 {
			r.fields(entries[1], "ofTopic", &c.settings.ofTopic)
		}
	case "receive":
		rest := r.first(only, "max", &c.receive.max, "visibilityMs", &c.receive.visibility, "attempt", &c.receive.attempt)
		r.fields(r.further(rest, "spares", &c.receive.spares))
	case "transfer":
		r.fields(only, "origin", &c.transfer.origin)
		c.transfer.origin = strings.Replace(c.transfer.origin, ".", "/", 1)
		for _, entry := range entries[1:] {
			var m appliedMoved
			rest := r.first(
				entry, "move", &m.number, "id", &m.id, "group", &m.group, "sentMs", &m.sentMs, "receives", &m.receives,
				"source", &m.source,
			)
			if len(rest) > 0 {
				rest = r.first(rest, "delayMs", &m.delay)
			}
			if len(rest) > 0 {
				r.fields(rest, "schedule", &m.schedule)
			}
			c.transfer.moved = append(c.transfer.moved, m)
		}
	case "settle":
		r.fields(only, "through", &c.settle.through, "returned", &c.settle.returned)
	case "move-task":
		rest := r.first(
			only, "operation", &c.task.operation, "id", &c.task.id, "rateMilli", &c.task.rateMilli, "targeted",
			&c.task.targeted,
		)
		r.fields(r.further(rest, "goesOn", &c.task.goesOn))
	case "withhold":
		r.fields(only, "backup", &c.pause.backup, "forMs", &c.pause.forMs)
	case "seek":
		r.fields(only, "toMs", &c.seek.toMs, "version", &c.seek.version)
	case "migrate":
		r.fields(
			only, "step", &c.migration.step, "migration", &c.migration.number, "asOf", &c.migration.asOf, "state",
			&c.migration.state,
		)
	case "bring":
		var part, parts uint64
		r.fields(only, "migration", &c.migration.number, "part", &part, "parts", &parts)
		c.migration.last = part+1 == parts
	case "schedule":
		r.fields(only, "seq", &c.next.seq, "afterMs", &c.next.afterMs, "nextMs", &c.next.nextMs)
	default:
		r.fail("kind %q is not known", c.kind)
	}
}

// The numbers of fields that only some settings have: those of a log, of a place, and of what holds messages back.
const logFields, placeFields, flowFields = 3, 4, 6

func (c *appliedCommand) readSettings(r *appliedReader, entry []string) {
	s := &c.settings
	if c.kind == "drop" {
		last := len(entry) - 1
		r.fields(entry[last:], "keepMs", &s.keep)
		entry = entry[:last]
	}
	entry = r.first(entry, "version", &s.version, "fifo", &s.fifo, "retentionMs", &s.retention, "dedupPerGroup",
		&s.perGroup, "delivery", &s.delivery,
		"maxReceives", &s.maxReceives, "delayMs", &s.delay)
	if slices.Contains([]int{0, placeFields, flowFields, placeFields + flowFields}, len(entry)-logFields) {
		var queue string
		entry = r.first(entry, "log", &queue, "startMs", &s.startMs, "logRetentionMs", &s.logRetention)
		_, partition, _ := strings.Cut(c.partition, "/")
		s.log = queue + "/" + partition
	}
	if len(entry) == placeFields || len(entry) == placeFields+flowFields {
		var grown string
		entry = r.first(entry, "placed", &s.placed, "asOf", &s.asOf, "partitions", &s.partitions, "grown", &grown)
		for of := range strings.SplitSeq(grown, ".") {
			if of != "" {
				s.grown = append(s.grown, int(r.number(of)))
			}
		}
	}
	if f := &s.flow; len(entry) > 0 {
		r.fields(entry, "paused", &f.paused, "retryMs", &f.retry, "retryMaxMs", &f.retryMost, "everyUs", &f.everyUs,
			"perGroup", &f.perGroup, "longestDelayMs", &f.longest)
	}
	if !slices.Contains([]string{deliveredAtLeastOnce, deliveredAtMostOnce, deliveredExactlyOnce}, s.delivery) {
		r.fail("delivery %q is not known", s.delivery)
	}
}

// readOutput reads an entry of what a command has done.
func (c *appliedCommand) readOutput(r *appliedReader, entry []string) {
	switch entry[0] {
	case "aside":
		var aside appliedAside
		r.fields(entry[1:], "move", &aside.number, "seq", &aside.seq)
		c.asides = append(c.asides, aside)
		return
	case "evicted":
		c.evicted = append(c.evicted, 0)
		r.fields(entry[1:], "seq", &c.evicted[len(c.evicted)-1])
		return
	case "inlined":
		c.inlined = append(c.inlined, 0)
		r.fields(entry[1:], "seq", &c.inlined[len(c.inlined)-1])
		return
	case "locked":
		c.locked = true
		return
	case "opened":
		c.opened = make([]int, 2)
		r.fields(entry[1:], "from", &c.opened[0], "to", &c.opened[1])
		return
	}
	switch c.kind {
	case "send", "fetch":
		var m appliedMsg
		r.fields(entry, "id", &m.id, "seq", &m.seq, "duplicate", &m.duplicate, "code", &m.code)
		c.out = append(c.out, m)
	case "receive":
		var m appliedMsg
		r.fields(entry, "id", &m.id, "seq", &m.seq, "receive", &m.receive)
		c.out = append(c.out, m)
	case "delete", "visibility":
		c.codes = append(c.codes, entry[0])
	case "move-task":
		var t appliedTask
		r.fields(entry, "id", &t.id, "status", &t.status, "moved", &t.moved)
		c.tasks = append(c.tasks, t)
	case "fold", "unfold":
		var seq uint64
		r.fields(entry, "seq", &seq)
		c.folded = append(c.folded, seq)
	case "give-up":
		r.fields(entry, "messages", &c.givenUp)
	}
}

// appliedReader reads fields and keeps the first error.
type appliedReader struct{ err error }

func (r *appliedReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// fields reads all fields of an entry. Names, and pointers to where the values belong, follow by turns.
func (r *appliedReader) fields(entry []string, fields ...any) {
	if rest := r.first(entry, fields...); len(rest) > 0 {
		r.fail("%d fields more than expected: %q", len(rest), entry)
	}
}

// further is first for a field that most entries lack.
func (r *appliedReader) further(entry []string, name string, to any) (rest []string) {
	if len(entry) == 0 {
		return nil
	}
	return r.first(entry, name, to)
}

// first reads the first fields of an entry, and returns the others.
func (r *appliedReader) first(entry []string, fields ...any) (rest []string) {
	if len(entry) < len(fields)/2 {
		r.fail("%q has %d fields, %d expected", entry, len(entry), len(fields)/2)
		return nil
	}
	for i := 0; i < len(fields); i += 2 {
		text := entry[i/2]
		if name, value, named := strings.Cut(text, "="); named {
			if text = value; name != fields[i] {
				r.fail("field %q is called %s", fields[i], name)
			}
		}
		switch to := fields[i+1].(type) {
		case *string:
			name, err := url.PathUnescape(text)
			if err != nil {
				r.fail("%q is no name", text)
			}
			*to = name
		case *bool:
			*to = text == "1"
		case *uint64:
			n, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				r.fail("%q is no number", text)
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
		r.fail("%q is no number", text)
	}
	return n
}
