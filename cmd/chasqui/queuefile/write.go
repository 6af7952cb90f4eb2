package queuefile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"chasqui/cmd/chasqui/cli"
)

// accountVariable stands in policies for the account of the queues, so that a file fits every account. It has the name
// that CloudFormation gives it.
const accountVariable = "${AWS::AccountId}"

// notSet begin the names of attributes that no declaration has: they are read only, or follow from the name of the
// queue.
var notSet = []string{"Approximate", "ChasquiSeek", "ChasquiSourceLook", "CreatedTimestamp", "FifoQueue",
	"LastModifiedTimestamp", "QueueArn"}

// awsTag begins the keys of tags that only AWS can set, such as those of CloudFormation.
const awsTag = "aws:"

// Describe declares a queue like the one of which a service shows these attributes and tags. Settings of every new
// queue are left out. leftOut names what cannot be declared, and why.
func Describe(name, account string, attributes, tags map[string]string) (q Queue, leftOut []string) {
	q = Queue{Name: name, Attributes: map[string]string{}, Tags: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		isBegin := func(begin string) bool { return strings.HasPrefix(key, begin) }
		if slices.ContainsFunc(notSet, isBegin) || attributes[key] == "" {
			continue
		}
		if err := q.describe(key, attributes[key], account); err != nil {
			leftOut = append(leftOut, fmt.Sprintf("%s: %v", key, err))
		}
	}
	if q.Attributes["KmsMasterKeyId"] != "" {
		delete(q.Attributes, "SqsManagedSseEnabled") // false, because the queue has a key
	}
	if q.Attributes["ChasquiLog"] != "" { // a new consumer group has another default than other queues
		q.Attributes["MessageRetentionPeriod"] = attributes["MessageRetentionPeriod"]
	}
	reserved := false
	for key, value := range tags {
		if len(key) >= len(awsTag) && strings.EqualFold(key[:len(awsTag)], awsTag) {
			reserved = true
		} else {
			q.Tags[key] = value
		}
	}
	if reserved {
		leftOut = append(leftOut, "tags that begin with aws:, which only AWS can set")
	}
	return q, leftOut
}

// describe adds what an attribute declares, unless every new queue has it or it has no effect.
func (q *Queue) describe(key, value, account string) (err error) {
	one := Queue{Name: q.Name, Attributes: map[string]string{}}
	if key == "RedrivePolicy" {
		one.DeadLetter, err = ParseRedrivePolicy(value)
	} else if row, ok := attributeNamed(key); !ok {
		err = errors.New("queue apply does not support it")
	} else if fifo := isFIFO(q.Name); value != row.usual(fifo) && (fifo || !row.FIFOOnly()) {
		one.Attributes[key], err = row.read(row.write(value))
	}
	if err == nil {
		err = one.check()
	}
	if err != nil {
		return err
	}
	if account != "" && strings.HasSuffix(key, "Policy") {
		one.Attributes = inAccount(one.Attributes, account, accountVariable)
	}
	maps.Copy(q.Attributes, one.Attributes)
	q.DeadLetter = cmp.Or(one.DeadLetter, q.DeadLetter)
	return nil
}

// inAccount returns attributes in which another account takes the place of one, where it stands alone or in an ARN.
func inAccount(attributes map[string]string, old, account string) map[string]string {
	accounts := strings.NewReplacer(`"`+old+`"`, `"`+account+`"`, ":"+old+":", ":"+account+":")
	changed := make(map[string]string, len(attributes))
	for name, value := range attributes {
		changed[name] = accounts.Replace(value)
	}
	return changed
}

// InAccount returns the declaration for a queue of an account.
func (q Queue) InAccount(account string) Queue {
	q.Attributes = inAccount(q.Attributes, accountVariable, account)
	return q
}

// TakePolicies takes those attributes out of a declaration that depend on the account, and returns them.
func (q *Queue) TakePolicies() Queue {
	taken := Queue{Name: q.Name, Attributes: map[string]string{}}
	for name, value := range q.Attributes {
		if strings.Contains(value, accountVariable) {
			taken.Attributes[name] = value
			delete(q.Attributes, name)
		}
	}
	return taken
}

// Content returns declarations as names and values.
func Content(queues []Queue, topics []Topic, identities ...Identity) map[string]any {
	all := make(map[string]any, len(queues))
	isDeadLetterQueue := deadLetterQueues(queues, topics)
	for i := range queues {
		q, declared := &queues[i], map[string]any{}
		if isDeadLetterQueue[q.Name] && q.Source == "" { // Describe has left out the default, but a file would mean 14 days
			row, _ := attributeNamed("MessageRetentionPeriod")
			declared[row.written()] = row.write(row.usual(isFIFO(q.Name)))
		}
		for name, value := range q.Attributes {
			row, _ := attributeNamed(name)
			declared[row.written()] = row.write(value)
		}
		if q.DeadLetter != nil {
			declared["dlq"] = oneLine{"name": q.DeadLetter.Name, "maxReceives": q.DeadLetter.MaxReceives}
		}
		if len(q.Tags) > 0 {
			declared["tags"] = q.Tags
		}
		all[q.Name] = declared
	}
	content := map[string]any{Section: all}
	if len(topics) > 0 {
		declared := map[string]any{}
		for i := range topics {
			declared[topics[i].Name] = topics[i].content()
		}
		content[TopicSection] = declared
	}
	for i := range identities {
		section, name := identities[i].Section()
		declared, _ := content[section].(map[string]any)
		if declared == nil {
			declared = map[string]any{}
			content[section] = declared
		}
		declared[name] = identities[i].content()
	}
	return content
}

// Write writes declarations as Read reads them. Equal ones always give the same text.
func Write(w io.Writer, queues []Queue, topics []Topic, identities ...Identity) error {
	const noFolding = -1
	text, err := yaml.Dump(Content(queues, topics, identities...),
		yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(noFolding))
	if err != nil {
		return err
	}
	_, err = w.Write(text)
	return err
}

// oneLine is a map that YAML has on one line.
type oneLine map[string]any

// MarshalYAML is called by the encoder.
func (m oneLine) MarshalYAML() (any, error) { return inFlowStyle(map[string]any(m)) }

// listOnOneLine is a list that YAML has on one line.
type listOnOneLine []string

// MarshalYAML is called by the encoder.
func (l listOnOneLine) MarshalYAML() (any, error) { return inFlowStyle([]string(l)) }

func inFlowStyle(value any) (*yaml.Node, error) {
	var node yaml.Node
	err := node.Encode(value)
	node.Style = yaml.FlowStyle
	return &node, err
}

// write returns a value as people write it: the first form that is read as this value.
func (a attribute) write(value string) any {
	var forms []any
	if n, err := strconv.Atoi(value); err == nil {
		forms = append(forms, cli.ShortDuration(time.Duration(n)*time.Second), n)
	}
	if flag, err := strconv.ParseBool(value); err == nil {
		forms = append(forms, flag)
	}
	var document map[string]any
	if json.Unmarshal([]byte(value), &document) == nil {
		forms = append(forms, document)
	}
	for _, form := range forms {
		if read, err := a.read(form); err == nil && Same(read, value) {
			return form
		}
	}
	return value
}
