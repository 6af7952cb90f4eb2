package queue

// Replicas that have applied the same Raft entries must have the same state. To detect a divergence without comparing
// whole snapshots, they can compare a digest: a cheap hash of the most important parts of the state.

// Digest returns a hash of the state. It covers the messages and their states, moves between queues, usage counters and
// the load of consumers. If replicas differ in any of these, their digests almost certainly differ. Digests are
// comparable only after the same command.
//
// The cost does not depend on the number of messages, because each partition keeps the sum of its messages' hashes up
// to date. Sessions and tombstones are not included, because replicas may free them at different times.
func (s *State) Digest() uint64 {
	// Begin with what the slot remembers of migrations, backups and recoveries.
	sum := s.versionFloors.hash() + s.movePause.hash() + s.skippedNumbers
	for key, requests := range s.requestCounts {
		sum += mix(key.hash(), requests)
	}
	for _, p := range s.partitions { // in any order, since a sum does not depend on it
		sum += p.hash()
	}
	for _, l := range s.logs {
		sum += l.hash()
	}
	for unit, migrating := range s.migrants {
		sum += migrating.hash(unit)
	}
	return sum
}

// hash returns the partition's contribution to the digest. h chains the fields that have a fixed order. sum adds up
// those whose order may differ between replicas.
func (p *partition) hash() uint64 {
	var sum uint64
	h := mix(mix(p.id.Queue, uint64(p.id.Partition)), p.settings.Version)
	h = mix(mix(h, uint64(p.dropAtMs)), p.lastMove)
	if p.fairness.loads.Len() > 0 { // the time in flight is measured only while message groups have loads (fair.go)
		h = mix(h, uint64(p.fairness.processingTime.recent(p.clockMs, p.inFlight())))
	}
	if len(p.tasks) > 0 {
		h = mix(mix(h, uint64(p.tasks[0].Status)), p.tasks[0].Moved)
	}
	for origin, latest := range p.lastMoveByOrigin {
		sum += mix(h, mix(mix(origin.Queue, uint64(origin.Partition)), latest.number))
	}
	for i := range p.payers {
		total := &p.payers[i].total
		sum += mix(h, mix(mix(total.Sent, total.Received), mix(total.Deleted, total.SentBytes)))
	}
	for _, l := range p.segmentLists() {
		h = mix(h, l.hash())
	}
	if p.log != nil {
		h = mix(h, uint64(p.logOffset)+p.removedInLog.hash())
	}
	for i := range p.schedules {
		h = mix(mix(h, p.schedules[i].seq), uint64(p.schedules[i].firedMs))
	}
	seqs := p.lastSeq + p.lastSeqAtSplit<<32 // two numbers in one value; the second is 0 unless the partition was split
	return sum + mix(mix(h, seqs), p.digest) // p.digest is the sum of the hashes of the messages in memory
}

// hash returns the contribution of a migrant (a copy of partitions that are migrating between slots). unit is its key
// in State.migrants.
func (m *migrant) hash(unit PartitionID) uint64 {
	h := mix(mix(unit.Queue, uint64(unit.Partition)), m.migration)
	h = mix(mix(h, uint64(m.state)), uint64(len(m.parts)))
	if m.log != nil {
		h = mix(h, m.log.hash())
	}
	var sum uint64
	for _, p := range m.partitions {
		sum += p.hash()
	}
	for id, l := range m.segmentLists {
		sum += mix(uint64(id.Partition), l.digest)
	}
	return mix(h, sum)
}
