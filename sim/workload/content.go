package workload

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
)

// content is the body of a message of the network. It is JSON, so that filters can look into it.
type content struct {
	// ID is what Stripe gives to its events, and to all other things.
	ID     string `json:"id,omitempty"`
	Marked bool
	Weight int
	From   struct{ Country, IP string }
	// Text is a body as body.go has them.
	Text string
	// Pad has only the letter x.
	Pad string `json:",omitempty"`
}

// newContent returns the body of a message. All fields say whether the message is marked.
func newContent(t *thread, token, id string, bytesMax int) string {
	c := content{ID: id, Weight: 50, Text: newBody(token, t.random.IntN(bytesMax+1), t.random)}
	c.From.Country, c.From.IP = "FR", "10.1.0.7"
	if c.Marked = marks(token) != nil; c.Marked {
		c.Weight, c.From.Country, c.From.IP = 150, "DE", "10.0.0.7"
	}
	return string(encode(c))
}

// encode returns a value of strings and numbers as JSON.
func encode(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("%T cannot be written: %v", value, err))
	}
	return text
}

// envelope is the JSON object in which a topic gives a message.
type envelope struct {
	Type, TopicArn, Message, Token string
	MessageAttributes              map[string]struct{ Type, Value string }

	MessageID, Subject, SubscribeURL, Timestamp, SequenceNumber string
	Signature, SignatureVersion, SigningCertURL                 string
}

// unpack returns the token of a message of the network. If the message came in an envelope, it also returns the ARN of
// the topic. It is an error if the message is not as it was sent.
func unpack(body string, attributes map[string]attributeValue) (token, topic string, err error) {
	var around envelope
	if json.Unmarshal([]byte(body), &around) == nil && around.Type == "Notification" {
		if topic = around.TopicArn; topic == "" || len(attributes) > 0 {
			return "", "", fmt.Errorf("an envelope arrived from topic %q, with attributes %v", topic, attributes)
		}
		body, attributes = around.Message, map[string]attributeValue{}
		for name, value := range around.MessageAttributes {
			attributes[name] = attributeValue{DataType: value.Type, StringValue: value.Value}
			if strings.HasPrefix(value.Type, "Binary") {
				attributes[name] = attributeValue{DataType: value.Type, BinaryValue: value.Value}
			}
		}
	}
	if body, err = fromBucketEvent(body); err != nil {
		return "", "", err
	}
	var c content
	err = json.Unmarshal([]byte(body), &c)
	token, whole := TokenOf(c.Text)
	if err != nil || !whole || strings.Trim(c.Pad, "x") != "" || !maps.Equal(attributes, marks(token)) {
		return "", "", fmt.Errorf("a message arrived that was not sent: %.200q with attributes %v", body, attributes)
	}
	return token, topic, nil
}

const (
	markedByAttribute = `{"Token":[{"exists":true}]}`
	markedInBody      = `{"Marked":[true]}`
)

// filters are the filter policies that subscriptions can have. Each lets the marked messages pass, or the others.
// As at AWS, no filter of attributes passes a message that has none.
var filters = map[string]bool{
	markedByAttribute:                                    true,
	`{"TokenOfOthers":[{"exists":false}]}`:               true,
	`{"Token":[{"prefix":"prod"}]}`:                      true,
	`{"Token":["other",{"suffix":"+"}]}`:                 true,
	`{"Token":[{"anything-but":["a","b"]}]}`:             true,
	`{"Token":[{"anything-but":{"prefix":"consumer"}}]}`: true,
	`{"$or":[{"Token":[{"suffix":"+"}]},{"Other":[5]}]}`: true,

	// These have as many keys and combinations as there can be. A nested value counts twice.
	`{` + absentKeys(4) + `"Token":` + filterOf(combinationsMax, `{"suffix":"+"}`) + `}`:    true,
	`{` + absentKeys(4) + `"From":{"Country":` + filterOf(combinationsMax/2, `"FR"`) + `}}`: false,

	markedInBody:              true,
	`{"Marked":[false,null]}`: false,
	`{"Weight":[{"numeric":[">",100,"<=",150]}]}`:          true,
	`{"Weight":[{"numeric":["<",150]}]}`:                   false,
	`{"Weight":[{"numeric":["=",50]}]}`:                    false,
	`{"Weight":[{"anything-but":[50]}]}`:                   true,
	`{"From":{"IP":[{"cidr":"10.0.0.0/24"}]}}`:             true,
	`{"From":{"Country":["FR"]},"Weight":[50,150]}`:        false,
	`{"From":{"Country":[{"equals-ignore-case":"de"}]}}`:   true,
	`{"$or":[{"Weight":[1]},{"From":{"Country":["FR"]}}]}`: false,
}

// ofBody reports whether a filter looks into bodies.
func ofBody(filter string) bool { return filter != "" && !strings.Contains(filter, markAttribute) }

// passes reports whether a filter lets a message pass.
func passes(filter, token string) bool {
	return filter == "" || filters[filter] == (marks(token) != nil)
}
