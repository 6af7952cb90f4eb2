package queue

import "slices"

// refuses returns why the partition does not execute a command from a client that knows other settings, or OK.
func (p *partition) refuses(c *Command) Code {
	switch {
	case c.SettingsVersion > p.settings.Version:
		return NeedSettings
	case p.closed():
		return QueueDropped
	case c.SettingsVersion < p.settings.Version:
		return StaleSettings
	case p.settings.Name == "" && !c.Uncounted:
		return NeedSettings // an earlier program gave the settings, without the queue's name
	case c.Kind == KindReceive && p.unsplit(), p.misplaced(c):
		return Elsewhere
	}
	return OK
}

// closed reports whether the partition's queue is deleted while its data is still kept.
func (p *partition) closed() bool { return p.dropAtMs != 0 }

// dropDue drops partition id if it is closed and its time has come.
func (m *State) dropDue(id PartitionID) {
	if p := m.partitions[id]; p != nil && p.closed() && p.dropAtMs <= m.nowMs {
		m.drop(id)
	}
}

// dropped reports whether id has a tombstone. It forgets a tombstone that is past its time.
func (m *State) dropped(id PartitionID) bool {
	droppedMs, ok := m.tombstones[id]
	if ok && droppedMs+TombstoneMs <= m.nowMs {
		delete(m.tombstones, id)
		return false
	}
	return ok
}

// unsplit reports whether a partition has still to be split.
func (p *partition) unsplit() bool {
	return int(p.splits) < len(p.settings.Grown) && p.settings.exact()
}

// misplaced reports whether a command brings messages that belong to another partition since a split. Its sender chose
// the partition before.
func (p *partition) misplaced(c *Command) bool {
	if len(p.settings.Grown) == 0 || !p.settings.exact() {
		return false
	}
	layout := p.settings.layout(len(p.settings.Grown))
	for i := range c.Sends {
		if layout.Of(p.keyOf(c.Sends[i].Group, c.Sends[i].DedupID)) != p.id.Partition {
			return true
		}
	}
	return c.Transfer != nil && p.settings.FIFO && slices.ContainsFunc(c.Transfer.Messages, func(m Moved) bool {
		return layout.Of(m.Group) != p.id.Partition
	})
}

// split carries out the splits of a partition that its settings ask for, if nothing stands in the way.
func (m *State) split(p *partition) {
	for p.unsplit() {
		own := p.settings.Grown[p.splits] == p.id.Partition
		if own && (p.moves.Len() > 0 || p.line != nil) {
			return
		}
		if p.splits++; own {
			m.splitOff(p, p.settings.layout(int(p.splits)))
		}
	}
}
