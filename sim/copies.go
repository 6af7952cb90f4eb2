package sim

import (
	"slices"

	"chasqui/sim/outcome"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// copies is where a backend host has messages. The simulator finds them in the bytes that other backend hosts send to
// it and that it writes, and asks no program. It finds nothing in sealed or encrypted bytes. That a host has cut the
// end off its log shows only when the host starts.
type copies struct {
	where map[string]outcome.Place // by body
	order []string                 // the bodies, as they came
}

// followCopies returns what looks for messages in the bytes that others send to a host. What the host writes is
// followed on its disk.
func (r *run) followCopies(m *member) func(from *world.Host, p []byte) {
	m.copies = &copies{where: map[string]outcome.Place{}}
	has := func(bodies []string, durable bool) {
		for _, body := range bodies {
			if durable {
				r.noteCopy(m, body, outcome.OnDisk)
			} else if m.copies.where[body] == outcome.Gone {
				r.noteCopy(m, body, outcome.InMemory)
			}
		}
	}
	m.disk.Follow(workload.BodiesIn, has)
	return func(from *world.Host, p []byte) {
		// A host that does not lead refuses what a frontend sends to it.
		if from != nil && slices.ContainsFunc(r.members, func(other *member) bool {
			return other.host == from && other.copies != nil
		}) {
			has(workload.BodiesIn(p), false)
		}
	}
}

// noteCopy notes where a host has a message from now on.
func (r *run) noteCopy(m *member, body string, where outcome.Place) {
	before, known := m.copies.where[body]
	if before == where {
		return
	}
	if !known {
		m.copies.order = append(m.copies.order, body)
	}
	m.copies.where[body] = where
	r.result.Copies = append(r.result.Copies, outcome.Copy{At: r.world.Now(), Host: m.spec.Name, Body: body, Where: where})
}

// recount looks on the disk of a host that has stopped or started for the messages that it had in a place until then.
func (r *run) recount(m *member, where outcome.Place) {
	if m.copies == nil {
		return
	}
	sought := slices.DeleteFunc(slices.Clone(m.copies.order), func(body string) bool {
		return m.copies.where[body] != where
	})
	if len(sought) == 0 {
		return
	}
	there := map[string]bool{}
	for _, body := range m.disk.Texts() {
		there[body] = true
	}
	for _, body := range sought {
		place := outcome.Gone
		if there[body] {
			place = outcome.OnDisk
		}
		r.noteCopy(m, body, place)
	}
}
