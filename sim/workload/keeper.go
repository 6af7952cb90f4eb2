package workload

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"chasqui/linearizability"
	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

// ShardOf returns the shard of the catalog, from 1 on, that has the record of a queue of the workload.
func ShardOf(queue string, shards int) int {
	oneHost := make([]replicas.Member, 1) // the hosts decide only where the shards are
	return catalog.NewRing(oneHost, nil, shards).Route(account, queue)
}

// keeper looks after a queue: it reads and changes attributes, and empties or replaces queues that no other client
// depends on.
type keeper struct {
	*Keeper
	number  int // of the keeper in its plan
	changes int
	// alone says that no other keeper changes the queue. Then settled is the number of its latest change that was
	// acknowledged, 0 if there is none since the queue was made, and late has the changes of which a try may still be on
	// its way.
	alone   bool
	settled int
	late    map[int]bool
	// refused has the names of settings that the queue cannot have.
	refused []string
}

// The attribute that keepers change, and its values: retention periods, in seconds, so long that they never end, each
// of them set once in a run. A reader who sees one knows which change it saw.
const (
	changedAttribute = "MessageRetentionPeriod"
	retentionFirst   = 400_000
	retentionsEach   = 20_000 // values of one keeper; 40 keepers fit under SQS's limit of 1,209,600
)

// replacePause is the mean time between the delete of a queue and its new beginning.
const replacePause = 2 * time.Second

func (k *keeper) run(t *thread) {
	if !t.createQueue() {
		return
	}
	for {
		t.env.Sleep(t.exponential(time.Duration(k.EveryMs) * time.Millisecond))
		if !t.working() {
			return
		}
		dice := t.random.Float64()
		switch {
		case dice < k.Change && k.changes < retentionsEach:
			k.changes++
			attributes := map[string]string{changedAttribute: strconv.Itoa(k.value(k.changes))}
			limit := 0
			if k.Limits {
				limit = limitLeast + t.random.IntN(limitLeast)
				attributes[limitAttribute] = strconv.Itoa(limit)
			}
			if k.Flow {
				maps.Copy(attributes, k.draw(t))
			}
			if !t.run.knownToAll(k.Queue) { // a late client's CreateQueue with the first values would be refused
				for declared := range t.queue.Attributes("") {
					delete(attributes, declared)
				}
			} else if k.Delay {
				attributes["DelaySeconds"] = strconv.Itoa(t.random.IntN(t.queue.DelaySeconds + 1))
			}
			r := t.change(linearizability.SetAttributes, "SetQueueAttributes", setAttributesRequest{QueueURL: t.url,
				Attributes: attributes}, attributes)
			if r.outcome == linearizability.Failed && r.code == invalidAttribute {
				k.leaveOut(t, attributes, string(r.body))
			}
			if r.outcome == linearizability.OK {
				k.settled = k.changes
			}
			if r.doubtful || r.outcome == linearizability.Unknown {
				k.late[k.changes] = true
			}
			if k.Limits && r.outcome == linearizability.OK && len(k.late) == 0 {
				k.try(t, limit)
			}
		case dice < k.Change:
		case dice < k.Change+k.Purge:
			t.change(linearizability.PurgeQueue, "PurgeQueue", queueRequest{QueueURL: t.url}, nil)
		case dice < k.Change+k.Purge+k.Replace:
			k.replace(t)
		case dice < k.Change+k.Purge+k.Replace+k.Pause:
			k.pause(t)
		default:
			k.read(t)
		}
	}
}

// lateMost is longer than an abandoned change can still take effect.
const lateMost = 30 * time.Second

// pause keeps consumers from getting messages for a while. It ends the pause for certain, because the run must drain.
func (k *keeper) pause(t *thread) {
	set := func(paused string) reply {
		attributes := map[string]string{"ChasquiPaused": paused}
		request := setAttributesRequest{QueueURL: t.url, Attributes: attributes}
		return t.change(linearizability.SetAttributes, "SetQueueAttributes", request, attributes)
	}
	paused := set("true")
	t.env.Sleep(t.jitter(time.Duration(k.PauseMs) * time.Millisecond / 2))
	if paused.doubtful || paused.outcome == linearizability.Unknown {
		t.env.Sleep(lateMost)
	}
	for t.run.phase() != over && set("false").outcome != linearizability.OK {
		t.env.Sleep(time.Second)
	}
}

// ownedSettings begin the names of those that other threads set, or that the judge must know of the whole run.
var ownedSettings = []string{
	"Paused", "RetryDelay", "MaximumRetryDelay", "DeletionProtection", "Push", "Source", "Webhook",
}

// draw returns values for all other settings that SQS does not have and that can change, half of them the usual ones.
// Of the examples it takes the first, the highest rate, because every queue must drain in the end.
func (k *keeper) draw(t *thread) map[string]string {
	attributes, usual := map[string]string{}, catalog.DefaultAttributes(t.queue.FIFO())
	for _, f := range catalog.Settings() {
		owned := slices.ContainsFunc(ownedSettings, func(begin string) bool { return strings.HasPrefix(f.Name, begin) })
		switch name := f.API(); {
		case !f.IsExtension() || f.ImmutableReason != "" || !f.IsReadable() || owned || slices.Contains(k.refused, name):
		case t.chance(0.5):
			attributes[name] = f.Text(&usual)
		case f.Examples != nil:
			attributes[name] = f.Examples[0]
		default:
			attributes[name] = f.RandomValue(t.random.IntN)
		}
	}
	return attributes
}

const invalidAttribute = "InvalidAttributeValue"

// leaveOut sees to it that a refused setting is not tried again. The answer must name it.
func (k *keeper) leaveOut(t *thread, attributes map[string]string, answer string) {
	for name := range attributes {
		if strings.Contains(answer, name+".") {
			k.refused = append(k.refused, name)
			return
		}
	}
	t.violation("settings were rejected, but the response does not say which: %s", answer)
}

// The attribute that some keepers change too, and its least value. The largest is twice that.
const (
	limitAttribute = "MaximumMessageSize"
	limitLeast     = 16 << 10
)

// try sends a message that the queue has just begun to accept or to refuse. Its new connection may lead to a frontend
// that knows an earlier limit.
func (k *keeper) try(t *thread, limit int) {
	t.client.close()
	m := outgoing{token: fmt.Sprintf("%s%s/%d.0", Canary, t.name, k.changes)}
	if t.queue.exact() {
		m.group, m.dedupID, m.explicit = "group-0", "id-"+m.token, true
	}
	fits := t.chance(0.5)
	if !fits {
		limit += utf8.UTFMax // newBody may return less than it is asked for
	}
	m.body = newBody(m.token, limit, t.random)
	sent := t.send([]outgoing{m})[0]
	switch {
	case fits && sent.outcome == linearizability.Failed && sent.code == invalidValue:
		t.violation("a message of %d bytes was rejected after %s was set to %d", len(m.body), limitAttribute, limit)
	case !fits && sent.outcome == linearizability.OK:
		t.violation("a message of %d bytes was accepted after %s was set to %d", len(m.body), limitAttribute,
			limit-utf8.UTFMax)
	}
}

// value is what the n-th change sets, from 1 on.
func (k *keeper) value(n int) int { return retentionFirst + k.number*retentionsEach + n }

// replace deletes the queue and makes it anew. SQS refuses the name for 60 s.
func (k *keeper) replace(t *thread) {
	k.settled = 0
	t.change(linearizability.DeleteQueue, "DeleteQueue", queueRequest{QueueURL: t.url}, nil)
	for t.working() {
		t.env.Sleep(t.jitter(replacePause))
		if t.create() {
			return
		}
	}
}

// read reads all attributes.
func (k *keeper) read(t *thread) {
	if attributes, r := t.attributes(); r.outcome == linearizability.OK {
		k.compare(t, attributes[changedAttribute])
	}
}

// attributes reads all attributes of the queue.
func (t *thread) attributes() (map[string]string, reply) {
	o := t.begin(linearizability.Operation{Kind: linearizability.GetAttributes})
	var answer attributesAnswer
	r := t.call("GetQueueAttributes", getAttributesRequest{QueueURL: t.url, AttributeNames: []string{"All"}}, 0, &answer)
	t.end(o, 0, &r, r.outcome, r.code, func(operation *linearizability.Operation) {
		if r.outcome == linearizability.OK {
			operation.Values = answer.Attributes
		}
	})
	return answer.Attributes, r
}

// compare looks whether what was read is older than what was acknowledged.
func (k *keeper) compare(t *thread, read string) {
	if !k.alone || k.settled == 0 {
		return
	}
	value, err := strconv.Atoi(read)
	n := value - k.value(0)
	if err != nil || n < k.settled && !k.late[n] {
		t.violation("%s was read as %q after %d had been acknowledged", changedAttribute, read, k.value(k.settled))
	}
}
