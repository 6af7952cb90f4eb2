package linearizability

import (
	"cmp"
	"slices"
)

// Visit says where an operation on a message was carried out.
type Visit struct {
	// Group is the group of replicas that has the message; empty if that is not known.
	Group string
	// At is when the first replica applied the operation, in nanoseconds since the beginning of the run. It is 0 if none
	// did while the client waited: a host that answers a receive like that has not asked the others.
	At int64
}

// Visits returns for each operation of a history where it was carried out. entries are what the replicas applied, in
// the order of Seen.
func Visits(entries []Applied, h []Operation) []Visit {
	type step struct {
		Visit
		taken bool // an operation was found for it
	}
	steps, ids := map[string][]step{}, map[place]string{} // steps is keyed by message
	for i := range entries {
		e := &entries[i]
		commands, err := parseCommands(e.Commands)
		if err != nil {
			continue // Audit says so
		}
		for _, c := range commands {
			for _, m := range c.out {
				ids[place{c.partition, m.seq}] = m.id
				steps[m.id] = append(steps[m.id], step{Visit: Visit{e.Group, e.Seen}})
			}
			for _, m := range c.handles {
				id := ids[place{c.partition, m.seq}]
				steps[id] = append(steps[id], step{Visit: Visit{e.Group, e.Seen}})
			}
		}
	}
	order := make([]int, len(h))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(h[a].Return, h[b].Return) })
	visits := make([]Visit, len(h))
	for _, i := range order {
		op := &h[i]
		id := op.MessageID
		if len(op.Messages) > 0 {
			id = op.Messages[0].MessageID
		}
		found := steps[plainID(id)]
		for k := len(found) - 1; k >= 0; k-- {
			s := &found[k]
			if s.At > op.Return {
				continue
			}
			visits[i].Group = s.Group
			if s.At >= op.Call && !s.taken {
				visits[i].At, s.taken = s.At, true
				break
			}
		}
	}
	return visits
}
