package workload

import (
	"strconv"
	"time"
)

const (
	// longDelayTime outlasts a run with its restoration. The delays of producers are over before a restoration begins.
	longDelayTime = time.Hour
	// longDelayLooks is how often the counts may lack the message, because they are approximate.
	longDelayLooks = 20
)

// longDelay sends the message that LostDelay looks for.
func (e *episode) longDelay() {
	attributes := []string{"ChasquiMaximumDelay", inSeconds(longDelayTime)}
	if e.chance(0.5) { // such a queue is restored with only the messages that no consumer can have got
		attributes = append(attributes, "ChasquiDelivery", "atMostOnce")
	}
	url := e.make("queue", attributes...)
	fields := sendFields{MessageBody: e.body(), DelaySeconds: new(int(longDelayTime.Seconds()))}
	if e.do("SendMessage", sendRequest{QueueURL: url, sendFields: fields}, nil) {
		e.run.locked(func() { e.run.delayedAt = e.env.Now() })
	}
}

// LostDelay reports whether a restored cluster lacks the message of LongDelay, or no longer delays it. began is when
// the backup began. It asks until the service answers, so the caller must bound the time.
func (r *Run) LostDelay(env Env, key *Key, began time.Duration) bool {
	const name, attribute = EpisodePrefix + string(LongDelay) + "-queue", "ApproximateNumberOfMessagesDelayed"
	saved := false
	r.locked(func() { saved = r.delayedAt > 0 && r.delayedAt < began })
	if !saved || env.Now() > longDelayTime/2 {
		return false
	}
	a := newAsker(env, r.options.Endpoint, key, name)
	defer a.close()
	request := getAttributesRequest{QueueURL: "/" + account + "/" + name, AttributeNames: []string{attribute}}
	for looks := 0; looks < longDelayLooks; env.Sleep(agingPause) {
		var answer attributesAnswer
		if a.ask("GetQueueAttributes", request, 0, &answer) {
			looks++
		}
		if delayed, _ := strconv.Atoi(answer.Attributes[attribute]); delayed > 0 { // 0 without an answer
			return false
		}
	}
	return true
}
