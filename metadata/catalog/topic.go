package catalog

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/node/level/feature"
)

// A topic is the record of a queue, and so is each of its subscriptions. Their names begin with a sign that no queue's
// name has, so no client reaches them as queues. A topic of FIFO messages is a log, and its subscriptions are consumer
// groups of this log. The queue of any other subscription has the messages that could not be delivered at once.
//
//	~orders                        the topic orders
//	~~orders~0f8d7a2c-...          a subscription of it
//
// A change of a subscription gives the topic another version. So one look at the topic shows whether a frontend knows
// all subscriptions.

const (
	// topicTextBytesMax bounds the attribute Topic. Most of it is a filter policy, which may have 256 KiB.
	topicTextBytesMax = 640 << 10

	topicSign = "~"
	// SignerTopic names the record with the key that signs notifications. No client can make or delete such a topic.
	SignerTopic = ".signer"
)

// TopicRecord returns the name of a topic's record.
func TopicRecord(topic string) string { return topicSign + topic }

// SubscriptionRecord returns the name of the record of a subscription. With an empty id it is the beginning of the
// names of all subscriptions of the topic, and without a topic that of all subscriptions of an account.
func SubscriptionRecord(topic, id string) string {
	if topic == "" {
		return topicSign + topicSign
	}
	return topicSign + topicSign + topic + topicSign + id
}

// The versions of UUIDs (RFC 9562) that subscriptions have as ids. Before feature.RandomSubscriptionIDs the id was a
// hash, which others can guess.
const (
	randomID = 4
	hashedID = 8
)

// SubscriptionID returns the id of a new subscription, which is a UUID of random bytes, or of a hash before
// feature.RandomSubscriptionIDs. http says that an HTTP server gets the messages, and not a queue. Frontends must see
// that in the name, because --push-allow can differ between them: then the last digit is odd.
func SubscriptionID(id [16]byte, level int, http bool) string {
	id[15] &^= 1
	if http {
		id[15] |= 1
	}
	version := byte(randomID)
	if level < feature.RandomSubscriptionIDs {
		version = hashedID
	}
	id[6], id[8] = id[6]&0x0f|version<<4, id[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// Guessable reports whether the id of a subscription is no secret.
func Guessable(id string) bool {
	const version = len("00000000-0000-")
	return len(id) <= version || id[version] != '0'+randomID
}

// ToHTTP reports whether a record is a subscription with an HTTP endpoint.
func ToHTTP(record string) bool {
	_, id := ParseTopicRecord(record)
	return id != "" && strings.ContainsRune("13579bdf", rune(id[len(id)-1]))
}

// BelongsToTopic reports whether a record is a topic or a subscription.
func BelongsToTopic(record string) bool { return strings.HasPrefix(record, topicSign) }

// ParseTopicRecord returns the topic and the subscription to which a record belongs. The topic is "" if it is a queue,
// and the id if it is the topic itself.
func ParseTopicRecord(record string) (topic, id string) {
	name, ok := strings.CutPrefix(record, topicSign)
	if !ok {
		return "", ""
	}
	if name, ok = strings.CutPrefix(name, topicSign); !ok {
		return name, ""
	}
	topic, id, _ = strings.Cut(name, topicSign)
	return topic, id
}

// DisplayName returns the name of a queue for people. If a record belongs to a topic, it returns "topic orders" or
// "subscription orders:ID", with the end of the ARN.
func DisplayName(record string) string {
	switch topic, id := ParseTopicRecord(record); {
	case id != "":
		return "subscription " + topic + ":" + id
	case topic != "":
		return "topic " + topic
	}
	return record
}

// hidden reports whether a record belongs to a topic, and a list of names with this prefix leaves it out.
func hidden(record, prefix string) bool {
	return BelongsToTopic(record) && !BelongsToTopic(prefix)
}

// Subscriptions is like List for the subscriptions of the topic in the record name after. Unless endpoint is "", it
// leaves out the subscriptions that deliver elsewhere. A subscription from a backup may deliver nowhere yet.
func (c *Catalog) Subscriptions(account, after, endpoint string, limit int) (found []*Queue, more bool) {
	topic, _ := ParseTopicRecord(after)
	prefix := SubscriptionRecord(topic, "")
	c.queues.AscendGreaterOrEqual(&Queue{Account: account, Name: max(prefix, after)}, func(q *Queue) bool {
		if q.Account != account || !strings.HasPrefix(q.Name, prefix) {
			return false
		}
		if to := q.Attributes.PushUrl; q.Name == after || endpoint != "" && to != "" && to != endpoint {
			return true
		}
		if more = len(found) == limit; !more {
			found = append(found, q)
		}
		return !more
	})
	return found, more
}

// checkTopic returns a Result that refuses a new record, or nil.
func (c *Catalog) checkTopic(command *Command) *Result {
	topic, id := ParseTopicRecord(command.Name)
	if (topic != "") != command.Patch.has(attributeNameTopic) {
		return &Result{
			Code:      InvalidAttribute,
			Attribute: attributeNameTopic,
			Detail:    "only the records of topics and subscriptions have it",
		}
	}
	if id == "" {
		return nil
	}
	if _, ok := c.Queue(command.Account, TopicRecord(topic)); !ok {
		return &Result{Code: NoSuchQueue}
	}
	endpoint := command.Patch.Values.PushUrl
	if c.Level < feature.RandomSubscriptionIDs || endpoint == "" {
		return nil
	}
	others, _ := c.Subscriptions(command.Account, SubscriptionRecord(topic, ""), endpoint, QueuesMax)
	if slices.ContainsFunc(others, func(q *Queue) bool { return q.Attributes.PushUrl == endpoint }) {
		return &Result{Code: QueueExists, Attribute: attributeNamePushURL}
	}
	return nil
}

// bumpTopicVersion gives the topic of a subscription that was changed another version.
func (c *Catalog) bumpTopicVersion(record *Queue) {
	topic, id := ParseTopicRecord(record.Name)
	if id == "" {
		return
	}
	if q, ok := c.Queue(record.Account, TopicRecord(topic)); ok {
		next := *q
		next.Version = c.nextVersion()
		c.putQueue(&next)
	}
}

// checkNoSubscriptions returns a Result that refuses to delete a topic that has subscriptions, or nil.
func (c *Catalog) checkNoSubscriptions(record *Queue) *Result {
	topic, id := ParseTopicRecord(record.Name)
	if topic == "" || id != "" {
		return nil
	}
	if some, _ := c.List(record.Account, SubscriptionRecord(topic, ""), "", 1); len(some) > 0 {
		return &Result{Code: InUse, Detail: fmt.Sprintf("topic %s has subscriptions", topic)}
	}
	return nil
}
