package peek

import (
	"cmp"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// Cause is the last delivery of a dead letter in the queue or subscription in which it has failed.
type Cause struct {
	Consumer string `json:"consumer,omitempty"`
	// Failure is set if chasqui has seen the failure itself, such as the status of a push. It never has a response's body.
	Failure string `json:"failure,omitempty"`
}

// String returns the cause for people, or "" if it is unknown.
func (c Cause) String() string {
	switch {
	case c.Failure != "":
		return c.Failure
	case c.Consumer != "":
		return "not deleted by " + c.Consumer
	}
	return ""
}

// CauseCount says how many dead letters have a cause.
type CauseCount struct {
	Cause    string `json:"cause"`
	Messages int    `json:"messages"`
}

// causesMax bounds the result of CountCauses.
const causesMax = 5

// CountCauses returns the most frequent of the known causes of some dead letters.
func CountCauses(messages []Message) (counts []CauseCount) {
	byCause := map[string]int{}
	for i := range messages {
		if cause := messages[i].Cause.String(); cause != "" {
			byCause[cause]++
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		counts = append(counts, CauseCount{Cause: cause, Messages: byCause[cause]})
	}
	slices.SortStableFunc(counts, func(a, b CauseCount) int { return cmp.Compare(b.Messages, a.Messages) })
	return counts[:min(len(counts), causesMax)]
}

// OriginName returns a dead letter's origin for display: the name of a queue, or "a subscriber of topic X".
func OriginName(from queue.Target) string {
	if topic, _ := catalog.ParseTopicRecord(from.Name); topic != "" {
		return "a subscriber of topic " + topic
	}
	return from.Name
}
