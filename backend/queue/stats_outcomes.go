package queue

import "chasqui/node/msgpack"

// Outcomes count the less common ways in which messages enter or leave a partition. Sends and deletes are in Counters,
// and messages that expire before their first receive are in Stats.Missed. With Outcomes, Counters and Stats.Missed
// together, an operator can account for every message. The counts are replicated, and do not include what happened
// below level 11.
type Outcomes struct {
	// MovedIn counts the messages that arrived as dead letters, by a move task, or from a backup. MovedOut counts those
	// that a move task took to another queue.
	MovedIn, MovedOut uint64
	// Dead counts the messages that have reached the dead-letter queue.
	Dead uint64
	// Taken counts the messages that a receive removed, on a queue that delivers at most once.
	Taken uint64
	// Abandoned counts the messages that expired after a consumer had received them.
	Abandoned uint64
	// Purged counts the messages that PurgeQueue removed.
	Purged uint64
}

// values returns pointers to the counts, in the order in which they are encoded.
func (o *Outcomes) values() [6]*uint64 {
	return [...]*uint64{&o.MovedIn, &o.MovedOut, &o.Dead, &o.Taken, &o.Abandoned, &o.Purged}
}

// Add adds other counts.
func (o *Outcomes) Add(other Outcomes) {
	for i, value := range other.values() {
		*o.values()[i] += *value
	}
}

// Fields writes or reads the counts.
func (o *Outcomes) Fields(f *msgpack.Fields) {
	f.Begin(len(o.values()))
	for _, value := range o.values() {
		f.Uint64(value)
	}
}

// write adds the counts to a snapshot, unless they are all zero.
func (o *Outcomes) write(out *chunkWriter) {
	if *o != (Outcomes{}) {
		out.encode(recordOutcomes, 1, func(w *msgpack.Writer) { w.Value(o) })
	}
}

// countOutcome adds a number of messages to one of the counts in p.outcomes. The argument field points to that count.
func (p *partition) countOutcome(field *uint64, messages int) {
	if !p.old.noOutcomes {
		*field += uint64(messages)
	}
}
