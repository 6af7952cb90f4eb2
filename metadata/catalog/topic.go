package catalog

import (
	"fmt"
	"slices"
	"strings"
	"uuid"
)

// This file stores SNS topics and their subscriptions as queue records. Their names begin with "~", which SQS does not
// allow in names, so no client can reach them as queues:
//
//	~orders                        the topic orders
//	~~orders~0f8d7a2c-...          one of its subscriptions
//
// A FIFO topic is a log (a queue that keeps its messages), and its subscriptions are consumer groups that read the log.
// For a standard topic, the queue of a subscription holds the messages that could not be delivered at once.
//
// Every change of a subscription also increases the version of its topic. So a frontend only has to check the topic's
// version to know whether its cached subscriptions are current.

const (
	// topicTextBytesMax bounds the attribute Topic. Most of it is a filter policy, which may have 256 KiB.
	topicTextBytesMax = 640 << 10

	topicPrefix = "~"
	// SignerTopic is an internal topic whose record holds the key that signs notifications. No client can create or delete
	// a topic with this name.
	SignerTopic = ".signer"
)

// TopicRecord returns the name of a topic's record.
func TopicRecord(topic string) string { return topicPrefix + topic }

// SubscriptionRecord returns the name of a subscription's record. If id is "", it returns the common prefix of all
// subscriptions of the topic. If topic is "", it returns the common prefix of all subscriptions.
func SubscriptionRecord(topic, id string) string {
	if topic == "" {
		return topicPrefix + topicPrefix
	}
	return topicPrefix + topicPrefix + topic + topicPrefix + id
}

// uuidVersionRandom is the version field of a random UUID (RFC 9562), which is the ID of a subscription. Releases
// before level 8 derived the ID from the subscription's endpoint, so others can guess those IDs.
const uuidVersionRandom = 4

// SubscriptionID formats id, which must be random, as the UUID of a new subscription.
//
// http is true if the subscriber is an HTTP server, and false if it is a queue. Frontends may differ in which URLs they
// are allowed to call (--push-allow), and need to tell the two kinds apart by the record's name alone. So the flag is
// stored in the lowest bit of the UUID.
func SubscriptionID(id [16]byte, http bool) string {
	id[15] &^= 1
	if http {
		id[15] |= 1
	}
	id[6] = id[6]&0x0f | uuidVersionRandom<<4 // the UUID's version
	id[8] = id[8]&0x3f | 0x80                 // the UUID's variant
	return uuid.UUID(id).String()
}

// IsGuessableID reports whether the ID of a subscription is not a random UUID, and therefore cannot serve as a secret.
// Subscriptions that were created before level 8 have such IDs. If the cluster requires access keys, their old
// unsubscribe links do not unsubscribe: they only send the subscriber a new link.
func IsGuessableID(id string) bool {
	const versionIndex = len("00000000-0000-")
	return len(id) <= versionIndex || id[versionIndex] != '0'+uuidVersionRandom
}

// IsHTTPSubscription reports whether a record name is that of a subscription with an HTTP endpoint. The last
// hexadecimal digit of its ID is then odd; see SubscriptionID.
func IsHTTPSubscription(record string) bool {
	_, id := ParseTopicRecord(record)
	return id != "" && strings.ContainsRune("13579bdf", rune(id[len(id)-1]))
}

// BelongsToTopic reports whether a record name is that of a topic or a subscription.
func BelongsToTopic(record string) bool { return strings.HasPrefix(record, topicPrefix) }

// ParseTopicRecord splits a record name into the topic and the ID of the subscription. For a topic, id is "". For an
// ordinary queue, both results are "".
func ParseTopicRecord(record string) (topic, id string) {
	name, ok := strings.CutPrefix(record, topicPrefix)
	if !ok {
		return "", ""
	}
	name, isSubscription := strings.CutPrefix(name, topicPrefix)
	if !isSubscription {
		return name, ""
	}
	topic, id, _ = strings.Cut(name, topicPrefix)
	return topic, id
}

// DisplayName returns a record name as it is shown to people: the name of an ordinary queue, "topic orders", or
// "subscription orders:ID", which is how the subscription's ARN ends.
func DisplayName(record string) string {
	switch topic, id := ParseTopicRecord(record); {
	case id != "":
		return "subscription " + topic + ":" + id
	case topic != "":
		return "topic " + topic
	}
	return record
}

// isHiddenFromList reports whether a list of the names with this prefix omits the record. Topics and subscriptions are
// listed only if the prefix asks for them.
func isHiddenFromList(record, prefix string) bool {
	return BelongsToTopic(record) && !BelongsToTopic(prefix)
}

// Subscriptions returns up to limit subscriptions of one topic, sorted by name. more reports whether there is another
// page. afterName selects both the topic and the page. For the first page it is SubscriptionRecord(topic, ""). For a
// later page it is the name of the last record of the previous page.
//
// If endpoint is not "", subscriptions with a different PushUrl are omitted. Those without a PushUrl are still
// included, because a subscription from a backup has none until it is resumed.
func (c *Catalog) Subscriptions(account, afterName, endpoint string, limit int) (found []*Queue, more bool) {
	topic, _ := ParseTopicRecord(afterName)
	prefix := SubscriptionRecord(topic, "")
	key := Queue{Account: account}
	for e := range c.queues.encodedFrom(account, max(prefix, afterName)) {
		key.Name = string(e.name())
		if string(e.account()) != account || !strings.HasPrefix(key.Name, prefix) {
			break
		}
		q, isPushed := c.pushOrSourceQueues.Get(&key) // these are already decoded
		if !isPushed {
			q = e.decode()
		}
		url := q.Attributes.PushUrl
		hasOtherEndpoint := endpoint != "" && url != "" && url != endpoint
		if q.Name == afterName || hasOtherEndpoint {
			continue
		}
		if len(found) == limit {
			return found, true
		}
		found = append(found, q)
	}
	return found, false
}

// checkTopic applies the rules about topics to a command that creates a record, and returns a rejection or nil. The
// records of topics and subscriptions must have the attribute Topic, which holds their settings, and no other record
// may have it. A subscription needs an existing topic, and an endpoint that no other subscription of the topic has.
func (c *Catalog) checkTopic(command *Command) *Result {
	topic, id := ParseTopicRecord(command.Name)
	belongsToTopic := topic != ""
	if belongsToTopic != command.Patch.has(attributeNameTopic) {
		return invalidAttribute(attributeNameTopic, "only the records of topics and subscriptions have it")
	}
	if id == "" { // the record is no subscription
		return nil
	}
	if _, ok := c.Queue(command.Account, TopicRecord(topic)); !ok {
		return &Result{Code: NoSuchQueue}
	}

	endpoint := command.Patch.Values.PushUrl
	if c.old.uncheckedEndpoints || endpoint == "" {
		return nil
	}
	others, _ := c.Subscriptions(command.Account, SubscriptionRecord(topic, ""), endpoint, QueuesMax)
	if slices.ContainsFunc(others, func(q *Queue) bool { return q.Attributes.PushUrl == endpoint }) {
		return &Result{Code: QueueExists, Attribute: attributeNamePushURL}
	}
	return nil
}

// bumpTopicVersion gives the topic a new version if record is one of its subscriptions. Otherwise it does nothing.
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

// checkNoSubscriptions returns a rejection if record is a topic that still has subscriptions, or nil.
func (c *Catalog) checkNoSubscriptions(record *Queue) *Result {
	topic, id := ParseTopicRecord(record.Name)
	if topic == "" || id != "" {
		return nil
	}
	if found, _ := c.List(record.Account, SubscriptionRecord(topic, ""), "", 1); len(found) > 0 {
		return &Result{Code: InUse, Detail: fmt.Sprintf("topic %s has subscriptions", topic)}
	}
	return nil
}
