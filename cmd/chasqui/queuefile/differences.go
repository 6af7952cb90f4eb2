package queuefile

import (
	"encoding/json"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"chasqui/frontend/policy"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// Difference is something in which a queue is not as it is declared.
type Difference struct {
	// What is the name of an attribute, "tag" and its key, or DeadLetterQueue.
	What string `json:"what"`
	// From is how it is, and To how it is declared. They are empty for nothing.
	From string `json:"from,omitempty"`
	To   string `json:"to"`
	// IsRemoval says that a subscription, a policy or a tag is removed.
	IsRemoval bool `json:"removed,omitempty"`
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
			if name == "KmsDataKeyReusePeriodSeconds" && attributes["KmsMasterKeyId"]+q.Attributes["KmsMasterKeyId"] == "" {
				continue // without a key it has no effect, and is never shown
			}
			is = q.unless(name)
		}
		if to := q.Attributes[name]; !SameAttribute(name, is, to) {
			found, left.Attributes[name] = append(found, Difference{What: name, From: is, To: to}), to
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Tags)) {
		is, tagged := tags[key]
		if to := q.Tags[key]; !tagged || is != to {
			found, left.Tags[key] = append(found, Difference{What: "tag " + key, From: is, To: to}), to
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

// DefaultPolicy is in the policy that every topic has at first.
const DefaultPolicy = "__default_policy_ID"

// SameAttribute reports whether a queue or a topic that shows an attribute is as declared. Services show many values in
// another form than they were given.
func SameAttribute(name, shown, declared string) bool {
	return Same(shown, declared) || Same(normalized(name, shown), normalized(name, declared))
}

// normalized returns a text that is equal for values of an attribute with the same meaning.
func normalized(name, value string) string {
	switch name {
	case "Policy":
		return normalizedPolicy(value)
	case "RedriveAllowPolicy":
		var policy struct {
			RedrivePermission string
			SourceQueueArns   []string
		}
		if json.Unmarshal([]byte(value), &policy) == nil {
			return policy.RedrivePermission + " " + strings.Join(policy.SourceQueueArns, " ")
		}
	case "ArchivePolicy":
		if retention, err := sns.ParseArchivePolicy(value); err == nil {
			return retention.String()
		}
	case "DeliveryPolicy":
		return sns.WholePolicy(value)
	case "FifoTopic", "ContentBasedDeduplication":
		return strings.TrimPrefix(strings.ToLower(value), "false")
	}
	var stored catalog.Attributes
	if row, ok := attributeNamed(name); ok && row.Set(&stored, value) {
		return row.Text(&stored)
	}
	return value
}

// normalizedPolicy returns the parts of a policy in a fixed order, and "" for the policy of a new topic.
func normalizedPolicy(text string) string {
	arn, err := sns.ParseTopicARN("Resource", topicARN.FindString(text))
	if err == nil && Same(text, sns.DefaultPolicy(arn)) {
		return ""
	}
	return strings.Join(policy.NormalizedParts(text), "\n")
}

var topicARN = regexp.MustCompile(`arn:aws:sns:[^"]+`)

// Same reports whether two values are equal, also if one is written differently in JSON.
func Same(a, b string) bool {
	var first, second any
	return a == b || json.Unmarshal([]byte(a), &first) == nil && json.Unmarshal([]byte(b), &second) == nil &&
		reflect.DeepEqual(first, second)
}
