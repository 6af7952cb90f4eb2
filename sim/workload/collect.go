package workload

import (
	"encoding/json"
	"time"

	"chasqui/linearizability"
)

const (
	// collectWait is how long a receive of Collect waits, in seconds, and collectHidden how long it hides what it may
	// bring.
	collectWait, collectHidden = 1, 5
)

// asker makes requests that are not in the history.
type asker struct{ *client }

func newAsker(env Env, endpoint string, key *Key, queue string) asker {
	c := newClient(env, randomNow(env, "collect/"+queue), endpoint)
	c.key = key
	return asker{c}
}

// ask reports whether a request certainly took effect once. answer may be nil.
func (a asker) ask(action string, request any, wait time.Duration, answer any) bool {
	r := a.call(action, encode(request), wait)
	return r.outcome == linearizability.OK && !r.doubtful && (answer == nil || json.Unmarshal(r.body, answer) == nil)
}

// Work is how many messages a service says that the consumers of a queue have received and deleted.
type Work struct{ Received, Deleted int }

// Consumers asks the service for the consumers of a queue, and returns what all of them did. It returns false if the
// service does not say it.
func Consumers(env Env, endpoint string, key *Key, queue string) (work Work, ok bool) {
	const attribute = "ChasquiConsumers"
	a := newAsker(env, endpoint, key, queue)
	defer a.close()
	var made createAnswer
	var answer attributesAnswer
	var said struct{ Consumers []Work }
	ok = a.ask("GetQueueUrl", createRequest{QueueName: queue}, 0, &made) &&
		a.ask("GetQueueAttributes", getAttributesRequest{QueueURL: made.QueueURL, AttributeNames: []string{attribute}},
			0, &answer) &&
		json.Unmarshal([]byte(answer.Attributes[attribute]), &said) == nil
	for _, one := range said.Consumers {
		work.Received += one.Received
		work.Deleted += one.Deleted
	}
	return work, ok
}

// Collected is what a queue has delivered.
type Collected struct {
	// Deleted has the ID of each message, as often as it was deleted.
	Deleted []string
	// Groups has the IDs of each message group, in the order of their first receives.
	Groups map[string][]string
}

// Collect receives and deletes all messages of a queue. Nothing of that is in the history. It returns false if the
// service did not answer, and may be called again.
func Collect(env Env, endpoint string, key *Key, queue string) (got Collected, ok bool) {
	a := newAsker(env, endpoint, key, queue)
	defer a.close()
	var made createAnswer
	if !a.ask("GetQueueUrl", createRequest{QueueName: queue}, 0, &made) {
		return got, false
	}
	got.Groups = map[string][]string{}
	received := map[string]bool{}
	hidden := collectHidden
	for empties := 0; empties < emptyPolls; {
		var answer receiveAnswer
		request := receiveRequest{QueueURL: made.QueueURL, MaxNumberOfMessages: 10, WaitTimeSeconds: collectWait,
			VisibilityTimeout: &hidden, MessageSystemAttributeNames: []string{"MessageGroupId"}}
		if !a.ask("ReceiveMessage", request, seconds(collectWait), &answer) {
			env.Sleep(seconds(collectHidden + 1)) // until what it may have brought is visible again
			continue
		}
		empties++
		for i := range answer.Messages {
			empties = 0
			m := &answer.Messages[i]
			if group := m.Attributes["MessageGroupId"]; !received[m.MessageID] {
				received[m.MessageID] = true
				got.Groups[group] = append(got.Groups[group], m.MessageID)
			}
			if a.ask("DeleteMessage", handleRequest{QueueURL: made.QueueURL, ReceiptHandle: m.ReceiptHandle}, 0, nil) {
				got.Deleted = append(got.Deleted, m.MessageID)
			}
		}
	}
	return got, true
}
