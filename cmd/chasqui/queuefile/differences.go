package queuefile

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
)

// Difference is something in which a queue is not as it is declared.
type Difference struct {
	// What is the name of an attribute, "tag" and its key, or DeadLetterQueue.
	What string `json:"what"`
	// From is how it is, and To how it is declared. They are empty for nothing.
	From string `json:"from,omitempty"`
	To   string `json:"to"`
}

// DeadLetterQueue is a difference in the dead-letter queue.
const DeadLetterQueue = "dead-letter queue"

// Differences compares a queue with the attributes and the tags that a service shows of it. Both are nil if the service
// has no such queue. left is the part of the declaration that is still to be carried out.
func (q *Queue) Differences(attributes, tags map[string]string) (found []Difference, left Queue) {
	left = Queue{Name: q.Name, Attributes: map[string]string{}, Tags: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(q.Attributes)) {
		is, shown := attributes[name]
		if !shown && attributes != nil {
			is = q.unless(name)
		}
		if to := q.Attributes[name]; !same(is, to) {
			found, left.Attributes[name] = append(found, Difference{name, is, to}), to
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Tags)) {
		is, tagged := tags[key]
		if to := q.Tags[key]; !tagged || is != to {
			found, left.Tags[key] = append(found, Difference{"tag " + key, is, to}), to
		}
	}
	if q.DeadLetter != nil {
		is, err := ParseRedrivePolicy(attributes["RedrivePolicy"])
		if err != nil { // the declared one replaces whatever this is
			is = &DeadLetter{}
		}
		if *is != *q.DeadLetter {
			difference := Difference{What: DeadLetterQueue, To: q.DeadLetter.String()}
			if attributes != nil {
				difference.From = is.String()
			}
			found, left.DeadLetter = append(found, difference), q.DeadLetter
		}
	}
	return found, left
}

// unless returns the value of an attribute that a service does not show.
func (q *Queue) unless(name string) string {
	if row, _ := attributeNamed(name); name != "SqsManagedSseEnabled" { // which a key has switched off
		return row.usual(isFIFO(q.Name))
	}
	return "false"
}

// Fixed reports whether this cannot be changed after the queue was created.
func (d *Difference) Fixed() bool {
	row, ok := attributeNamed(d.What)
	return ok && row.ImmutableReason != ""
}

// same reports whether two values of an attribute are equal, also if one is written differently in JSON.
func same(a, b string) bool {
	var first, second any
	return a == b || json.Unmarshal([]byte(a), &first) == nil && json.Unmarshal([]byte(b), &second) == nil &&
		reflect.DeepEqual(first, second)
}
