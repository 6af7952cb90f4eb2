package report

import (
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// kept says where a backend host has a message from a moment on.
type kept struct {
	host  int
	at    time.Duration
	where outcome.Place
}

// findCopies sorts what the simulator saw of copies by the messages of the history.
func (f *facts) findCopies() {
	f.kept = map[int][]kept{}
	for _, c := range f.result.Copies {
		if message, ok := f.messages.named[c.Body]; ok {
			f.kept[message] = append(f.kept[message], kept{f.host(c.Host), c.At, c.Where})
		}
	}
}

// lacks reports whether a host did not have a message at a moment although others had, and no consumer had deleted it.
func (f *facts) lacks(host, message int, at time.Duration) bool {
	known, where := false, outcome.Gone
	for _, k := range f.kept[message] {
		if k.at <= at {
			known = true
			if k.host == host {
				where = k.where
			}
		}
	}
	return known && where == outcome.Gone && !f.deleted(message, at)
}

// deleted reports whether a client had deleted a message before some moment.
func (f *facts) deleted(message int, at time.Duration) bool {
	return slices.ContainsFunc(f.messages.all[message].operations, func(i int) bool {
		op := &f.result.History[i]
		return op.Kind == linearizability.Delete && op.Outcome == linearizability.OK && time.Duration(op.Return) <= at
	})
}

// tellCopies says which hosts have the message of an operation at a moment, and where; nothing if that is not known.
func (f *facts) tellCopies(operation int, at time.Duration) string {
	if len(f.messages.of[operation]) != 1 {
		return ""
	}
	places := map[int]outcome.Place{}
	for _, k := range f.kept[f.messages.of[operation][0]] {
		if k.at <= at {
			places[k.host] = k.where
		}
	}
	var onDisk, inMemory []string
	for i := range f.hosts {
		switch places[i] {
		case outcome.OnDisk:
			onDisk = append(onDisk, f.hosts[i].name)
		case outcome.InMemory:
			inMemory = append(inMemory, f.hosts[i].name)
		}
	}
	said := ""
	if len(onDisk) == 1 && !slices.Contains(f.asynchronous(), f.result.History[operation].Queue) {
		said = " It should be on two disks."
	}
	if len(onDisk) > 0 {
		said += " On disk: " + enumerate(onDisk) + "."
	}
	if len(inMemory) > 0 {
		said += " In memory only: " + enumerate(inMemory) + "."
	}
	return said
}
