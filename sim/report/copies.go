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

// placeOn returns where a host has a message at a moment.
func (f *facts) placeOn(host, message int, at time.Duration) outcome.Place {
	where := outcome.Gone
	for _, k := range f.kept[message] {
		if k.host == host && k.at <= at {
			where = k.where
		}
	}
	return where
}

// lacks reports whether a host did not have a message at a moment although others had, and no consumer had deleted it.
func (f *facts) lacks(host, message int, at time.Duration) bool {
	known := slices.ContainsFunc(f.kept[message], func(k kept) bool { return k.at <= at })
	return known && f.placeOn(host, message, at) == outcome.Gone && !f.deleted(message, at)
}

// deleted reports whether a client had deleted a message before some moment.
func (f *facts) deleted(message int, at time.Duration) bool {
	return len(f.succeeded(linearizability.Delete, message, at)) > 0
}

// succeeded returns the clients whose operations of a kind on a message had succeeded at a moment.
func (f *facts) succeeded(kind linearizability.Kind, message int, at time.Duration) (clients []string) {
	for _, i := range f.messages.all[message].operations {
		op := &f.result.History[i]
		if op.Kind == kind && op.Outcome == linearizability.OK && time.Duration(op.Return) <= at {
			clients = append(clients, op.Client)
		}
	}
	return clients
}

// tellCopies says which hosts have the message of an operation at a moment, and where; nothing if that is not known.
func (f *facts) tellCopies(operation int, at time.Duration) string {
	if len(f.messages.of[operation]) != 1 {
		return ""
	}
	var onDisk, inMemory []string
	for i := range f.hosts {
		switch f.placeOn(i, f.messages.of[operation][0], at) {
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
