package queuefile

import (
	"maps"
	"slices"
	"strconv"
)

// ElasticMQ creates its queues anew at each start, so a setting ends when it leaves the file. chasqui's queues last,
// and get the same result from a comparison with the previous file.

// ResetRemoved adds to a declaration the defaults of the settings that only q.Previous declares, for a queue that shows
// these attributes and tags. It returns the keys of the tags to remove. A setting keeps its value if somebody has
// changed it since.
func (q *Queue) ResetRemoved(attributes, tags map[string]string) (removedTags []string) {
	if q.Previous == nil {
		return nil
	}
	for name, value := range q.Previous.Attributes {
		row, isKnown := attributeNamed(name)
		if _, isDeclared := q.Attributes[name]; isDeclared || !isKnown || !SameAttribute(name, attributes[name], value) {
			continue
		}
		q.Attributes[name] = row.usual(isFIFO(q.Name))
		if name == "MessageRetentionPeriod" { // the longest is the default of such a server, and deletes nothing
			q.Attributes[name] = strconv.Itoa(row.Max)
		}
	}
	if previous := q.Previous.DeadLetter; previous != nil && q.DeadLetter == nil {
		present, err := ParseRedrivePolicy(attributes["RedrivePolicy"])
		if err == nil && *present == *previous {
			q.DeadLetter = &DeadLetter{}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Previous.Tags)) {
		present, isTagged := tags[key]
		_, isDeclared := q.Tags[key]
		if isTagged && !isDeclared && present == q.Previous.Tags[key] {
			removedTags = append(removedTags, key)
		}
	}
	return removedTags
}
