package linearizability

import (
	"cmp"
	"maps"
	"slices"
)

// This file translates the metadata operations on one queue into steps for the model in model_register.go, and divides
// them into windows, the small parts of a history that porcupine checks one at a time.
//
// A request without a response may take effect at any later time, or never. It becomes an optional step, whose interval
// ends at forever. Optional steps make the search expensive, so most of this file finds those that can be left out.

// registerWindows returns the windows for the queue called name. operations are its metadata operations, in order of
// Call. alwaysRestored is Queue.Restored.
func registerWindows(name string, operations []*Operation, alwaysRestored bool) []window {
	b := &registerBuilder{
		registerModel: registerModel{
			names: trackedAttributes(operations), attributeValues: []string{"not known"}, alwaysRestored: alwaysRestored,
		},
		operations: operations,
		numbers:    map[string]int{},
	}
	b.indexValues()
	var steps []entry
	for _, op := range operations {
		steps = append(steps, b.entriesOf(op)...)
	}

	var windows []window
	for _, part := range splitWhenQuiet(steps) {
		part = withoutUnreadWrites(part)
		w := window{rule: PorcupineMetadata, title: "the metadata of " + name, history: part, specification: &b.registerModel}
		var last int64
		for _, e := range part {
			if e.to < forever {
				last = max(last, e.to)
				w.covers = append(w.covers, e.op)
			}
		}
		w.end(last+1, &registerStep{kind: stepLast, description: "the end of what is certain"})
		windows = append(windows, w)
	}
	return windows
}

// trackedAttributes chooses up to registersMax attributes for the model: those that the operations set most often.
func trackedAttributes(operations []*Operation) []string {
	weight := map[string]int{}
	for _, op := range operations {
		for name := range op.Attributes {
			weight[name]++
			if op.Kind == SetAttributes {
				weight[name] += len(operations) // prefer attributes that change to those that are set only at creation
			}
		}
	}
	names := slices.SortedFunc(maps.Keys(weight), func(a, b string) int {
		return cmp.Or(cmp.Compare(weight[b], weight[a]), cmp.Compare(a, b))
	})
	return names[:min(len(names), registersMax)]
}

// registerBuilder translates operations into steps.
type registerBuilder struct {
	registerModel
	operations []*Operation
	numbers    map[string]int // the index of each value in attributeValues
	// firstRead has the earliest Return of a read of each value.
	firstRead map[attributeValue]int64
	// writers counts the requests that may have written each value.
	writers map[attributeValue]int
}

// attributeValue is one value of one attribute.
type attributeValue struct{ name, value string }

// indexValues fills in firstRead and writers.
func (b *registerBuilder) indexValues() {
	b.firstRead = map[attributeValue]int64{}
	b.writers = map[attributeValue]int{}
	for _, op := range b.operations {
		if op.mayHaveEffect() {
			for name, value := range op.Attributes {
				b.writers[attributeValue{name, value}] += op.requests()
			}
		}
		for name, value := range op.Values {
			key := attributeValue{name, value}
			if first, ok := b.firstRead[key]; !ok || op.Return < first {
				b.firstRead[key] = op.Return
			}
		}
	}
}

// entriesOf returns the steps of one operation: a required step if it certainly took effect, and an optional step for
// each of its other requests, unless those can be left out.
func (b *registerBuilder) entriesOf(op *Operation) []entry {
	kind, ok := kindOfStep(op)
	if !ok {
		return nil
	}
	step := registerStep{kind: kind, description: describe(op)}
	for i, name := range b.names {
		if value, ok := op.Attributes[name]; ok {
			step.values[i] = b.number(value)
		} else if value, ok := op.Values[name]; ok {
			step.values[i] = b.number(value)
		}
	}
	optional := step
	optional.optional = true

	// doneBy is the time by which the operation had certainly taken effect, or forever if there is no such time.
	doneBy := op.Return
	if op.Outcome != OK && op.mayHaveEffect() {
		doneBy = b.certainBy(op, kind)
	}
	required := doneBy < forever
	var entries []entry
	if required {
		entries = append(entries, entry{op: op, from: op.Call, to: doneBy, step: &step})
	}
	if kind == stepRead || !op.mayHaveEffect() || b.needsNoOptionalStep(op, kind, required) {
		return entries
	}
	for range op.requests() - len(entries) {
		entries = append(entries, entry{op: op, from: op.Call, to: forever, step: &optional})
	}
	return entries
}

// certainBy returns the time by which an unacknowledged SetAttributes had certainly taken effect. The proof is a read
// of a value that only this operation writes. The result is the earliest Return of such a read, or forever if there is
// none.
func (b *registerBuilder) certainBy(op *Operation, kind registerStepKind) int64 {
	by := forever
	if kind != stepSet {
		return by
	}
	for _, name := range b.names {
		value, ok := op.Attributes[name]
		first, seen := b.firstRead[attributeValue{name, value}]
		isOnlyWriter := ok && b.writers[attributeValue{name, value}] == op.requests()
		if isOnlyWriter && seen {
			by = min(by, first)
		}
	}
	return by
}

// needsNoOptionalStep reports whether op is a SetAttributes whose optional steps can be left out. Such steps are needed
// only to explain a read of one of op's values. So they can be left out if no such value was ever read.
//
// They can also be left out if op certainly took effect once (tookEffect), and no value that was read can have been
// written a second time (mayBeRewritten). That one effect then explains all the reads.
func (b *registerBuilder) needsNoOptionalStep(op *Operation, kind registerStepKind, tookEffect bool) bool {
	if kind != stepSet {
		return false
	}
	for _, name := range b.names {
		value, ok := op.Attributes[name]
		_, seen := b.firstRead[attributeValue{name, value}]
		if !ok || !seen {
			continue
		}
		if !tookEffect || b.mayBeRewritten(op, name, value) {
			return false
		}
	}
	return true
}

// mayBeRewritten reports whether a value may have been replaced and then written again by a late request. setter is a
// SetAttributes operation that writes the value to the named attribute.
//
// Take the period from setter.Call to the last read of the value. The result is true if an operation in that period may
// have written or read another value, or may have created, deleted or restored the queue.
func (b *registerBuilder) mayBeRewritten(setter *Operation, name, value string) bool {
	var lastRead int64
	for _, op := range b.operations {
		if seen, ok := op.Values[name]; ok && seen == value {
			lastRead = max(lastRead, op.Return)
		}
	}
	return slices.ContainsFunc(b.operations, func(op *Operation) bool {
		_, isStep := kindOfStep(op)
		if !isStep || op.effectSpan().to < setter.Call || op.Call > lastRead {
			return false
		}
		written, writes := op.Attributes[name]
		seen, reads := op.Values[name]
		switch op.Kind {
		case SetAttributes, GetAttributes:
			return (writes && written != value) || (reads && seen != value)
		case PurgeQueue:
			return false
		}
		return true
	})
}

// number returns the index of an attribute value in b.attributeValues, adding it if it is new.
func (b *registerBuilder) number(text string) int {
	n, ok := b.numbers[text]
	if !ok {
		n = len(b.attributeValues)
		b.numbers[text] = n
		b.attributeValues = append(b.attributeValues, text)
	}
	return n
}

// withoutUnreadWrites removes optional SetAttributes steps from a window if no step of the window observes their
// values. Assuming that they never happened explains the responses just as well.
func withoutUnreadWrites(part []entry) []entry {
	type value struct{ attribute, number int }
	seen := map[value]bool{}
	for _, e := range part {
		// Every other kind of step may observe values.
		if step := e.step.(*registerStep); step.kind != stepSet {
			for i, number := range step.values {
				if number != noValue {
					seen[value{i, number}] = true
				}
			}
		}
	}
	return slices.DeleteFunc(part, func(e entry) bool {
		step := e.step.(*registerStep)
		if step.kind != stepSet || !step.optional {
			return false
		}
		for i, number := range step.values {
			if seen[value{i, number}] {
				return false
			}
		}
		return true
	})
}

// registerStepsMax is the approximate number of steps in a window of metadata.
const registerStepsMax = 100

// splitWhenQuiet divides steps, sorted by their start, into windows of about registerStepsMax steps. It splits only at
// a moment when no required step is in progress. An optional step can take effect at any later time, so it is copied
// into all later windows.
func splitWhenQuiet(steps []entry) [][]entry {
	var windows [][]entry
	var current []entry
	var pending []entry // all optional steps so far
	carried := 0        // how many steps of current were copied from earlier windows
	var busyUntil int64
	for _, e := range steps {
		if len(current)-carried >= registerStepsMax && busyUntil < e.from {
			windows = append(windows, current)
			current = slices.Clone(pending)
			carried = len(pending)
		}
		current = append(current, e)
		if e.to >= forever {
			pending = append(pending, e)
		} else {
			busyUntil = max(busyUntil, e.to)
		}
	}
	if len(current) == 0 {
		return windows
	}
	return append(windows, current)
}
