// Package webhook turns incoming webhooks into messages. For each supported provider, it knows how requests are
// authenticated, which header or field identifies a delivery, and the format of events. It has no state, and makes no
// requests.
package webhook

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Path begins the path of an address for webhooks. A proxy may have added something before it.
const Path = "/webhook/"

// Address is where a service posts. Name names a queue or a topic's record. The secret can also come in a
// header, and signed webhooks have none here.
//
//	/webhook/000000000000/orders/4yZ0...      the queue orders
//	/webhook/000000000000/~orders/4yZ0...     the topic orders
type Address struct{ Account, Name, Secret string }

// ParseAddress returns false if a path is no address for webhooks.
func ParseAddress(path string) (a Address, ok bool) {
	_, rest, ok := strings.Cut(path, Path)
	if !ok {
		return a, false
	}
	a.Account, rest, ok = strings.Cut(rest, "/")
	a.Name, a.Secret, _ = strings.Cut(rest, "/")
	return a, ok && a.Name != ""
}

// String returns the path of the address.
func (a Address) String() string {
	path := Path + a.Account + "/" + a.Name
	if a.Secret != "" {
		path += "/" + a.Secret
	}
	return (&url.URL{Path: path}).EscapedPath()
}

// PayloadField has the event if GitHub or Gitea send a form, or Gitea sends a GET.
const PayloadField = "payload"

// SlackChallenge returns the answer to a body by which Slack tests an address, or nil if the body is a message.
//
//	{"token": "..", "challenge": "3eZb", "type": "url_verification"}      {"challenge":"3eZb"}
func SlackChallenge(format string, body []byte) []byte {
	const kind = "url_verification"
	var test object
	if signatures[format] != nil || !bytes.Contains(body, []byte(kind)) || json.Unmarshal(body, &test) != nil {
		return nil
	}
	challenge, ok := test["challenge"].(string)
	if !ok || test["type"] != kind {
		return nil
	}
	answer, _ := json.Marshal(object{"challenge": challenge}) // a text always has a JSON form
	return answer
}

const (
	// encodingAttribute says that the body of a message is in base64, because SQS does not allow the bytes that came.
	encodingAttribute = "ChasquiEncoding"
	// FIFOGroupID is the message group of all webhooks to a FIFO queue, because they come in one order.
	FIFOGroupID = "webhook"
)

// describing are the headers without which a body that is no text cannot be read.
var describing = []string{"Content-Type", "Content-Encoding"}

// Message returns the message that a posted body becomes in a queue or topic with these attributes. It is the body byte
// for byte, unless the format says otherwise. region is the one that bucket events get if they have none.
func Message(of *catalog.Attributes, header http.Header, body []byte, region string) protocol.OutgoingMessage {
	if of.WebhookFormat == catalog.WebhookS3 {
		body, _ = amazonEvents(body, region)
	}
	var m protocol.OutgoingMessage
	names := strings.FieldsFunc(of.WebhookHeaders, func(c rune) bool { return c == ',' })
	text := utf8.Valid(body) && protocol.ValidText(body)
	if !text || strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), "multipart/") {
		for _, name := range describing {
			if !containsFold(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		value, kind := strings.Join(header.Values(name), ", "), "String"
		if value == "" { // SQS has no empty attributes
			continue
		}
		if !utf8.ValidString(value) || !protocol.ValidText(value) {
			kind = "Binary"
		}
		m.Attributes = append(m.Attributes, protocol.MessageAttribute{Name: name, DataType: kind, Value: []byte(value)})
	}
	if !text {
		body = base64.StdEncoding.AppendEncode(nil, body)
		m.Attributes = append(m.Attributes,
			protocol.MessageAttribute{Name: encodingAttribute, DataType: "String", Value: []byte("base64")})
	}
	m.Body = body
	return m
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(one string) bool { return strings.EqualFold(one, name) })
}
