package exam

import (
	"fmt"
	"strings"
)

// run is the messages of one group in the answer to one receive.
type run struct{ request, group string }

// runs returns the run of each delivery, on a FIFO queue.
func (s *subject) runs() map[delivery]run {
	if s.Promise != FIFO {
		return nil
	}
	groups, all := map[string]string{}, map[delivery]run{}
	for i := range s.events {
		if e := &s.events[i]; e.group != "" {
			groups[e.message] = e.group
		}
	}
	for i := range s.events {
		if e := &s.events[i]; e.what == received && groups[e.message] != "" {
			all[delivery{e.message, e.receive}] = run{e.request, groups[e.message]}
		}
	}
	return all
}

// followed returns the numbers of the messages that came in one answer with a later one of their group.
func (s *subject) followed() (all []uint64) {
	runs, last := s.runs(), map[run]uint64{}
	for i := range s.events {
		e := &s.events[i]
		if r, known := runs[delivery{e.message, e.receive}]; known && e.what == received {
			if last[r] > 0 {
				all = append(all, last[r])
			}
			last[r] = e.number
		}
	}
	return all
}

// wentOn tells of a consumer that knew that a delete had failed, and went on with the group. That proves no fault: it
// may recognise the message when it comes again.
func (s *subject) wentOn() string {
	runs, done, failed := s.runs(), map[delivery]bool{}, map[run]*event{}
	for i := range s.events {
		if e := &s.events[i]; e.what == deleted {
			done[delivery{e.message, e.receive}] = true
		}
	}
	for i := range s.events {
		e := &s.events[i]
		d := delivery{e.message, e.receive}
		r, known := runs[d]
		switch before := failed[r]; {
		case !known:
		case (e.what == refused || e.what == entryFailed) && strings.HasPrefix(e.action, "Delete") && !done[d]:
			failed[r] = e
		case e.what == deleted && before != nil && before.request != e.request:
			if first, later := s.lives[before.message].number, s.lives[e.message].number; first < later {
				return fmt.Sprintf("The delete of message %d failed, and the consumer went on with message %d of the "+
					"same group. So the earlier one comes again after the later one. That is right only if the "+
					"consumer recognises work that is done. Do the tests check the order?", first, later)
			}
		}
	}
	return ""
}
