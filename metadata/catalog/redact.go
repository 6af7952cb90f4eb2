package catalog

import (
	"maps"
	"net/url"
	"regexp"
	"strings"
)

// The URL of a push or a subscriber often has a token in its path, query or user name. This file hides those parts from
// logs and from people who only watch the cluster.

// queuePath matches the path of an SQS queue's URL, which has no secret.
var queuePath = regexp.MustCompile(`^/[0-9]{12}/[\w-]{1,80}(\.fifo)?$`)

// RedactURL hides all of a URL but its server, and the name of an SQS queue. Other texts stay, such as an ARN.
func RedactURL(address string) string {
	if !strings.Contains(address, "://") {
		return address
	}
	u, err := url.Parse(address)
	if err != nil {
		return "****"
	}
	server := u.Scheme + "://" + u.Host
	isBare := u.User == nil && u.RawQuery == "" && u.Fragment == ""
	if isBare && (u.Path == "" || u.Path == "/" || queuePath.MatchString(u.Path)) {
		return server + u.Path
	}
	return server + redactedPath
}

// PushURLTag is the key of the tag that sets PushUrl.
const PushURLTag = "chasqui:" + attributeNamePushURL

const redactedPath = "/****"

// IsRedactedURL reports whether a URL has the path that RedactURL puts in the place of a token. The stored form of an
// encrypted URL has it too.
func IsRedactedURL(address string) bool {
	if !strings.Contains(address, redactedPath) {
		return false
	}
	u, err := url.Parse(address)
	return err == nil && u.Path == redactedPath
}

// hiddenLogin matches the user of a subscriber whose password is stored apart from its URL.
var hiddenLogin = regexp.MustCompile(`://[^/?#@]*:\*{4}@`)

// MayHaveToken reports whether a URL is complete, and has more than RedactURL shows.
func MayHaveToken(address string) bool {
	address = hiddenLogin.ReplaceAllString(address, "://")
	return RedactURL(address) != address && !IsRedactedURL(address)
}

// urlInText matches a URL without the punctuation that follows it.
var urlInText = regexp.MustCompile(`(?i)https?://\S*[^\s.,:;"')]`)

// RedactURLs applies RedactURL to all URLs in a text.
func RedactURLs(text string) string { return urlInText.ReplaceAllStringFunc(text, RedactURL) }

// ShownChanges returns Changed as it may be logged and shown. The trail itself has URLs as the records of queues do,
// which may be in plain text.
func (e *Event) ShownChanges() map[string]string {
	shown := maps.Clone(e.Changed)
	for _, name := range []string{attributeNamePushURL, attributeNameSourceURL} {
		address := e.Changed[name]
		if address == "" {
			continue
		}
		shown[name] = RedactURL(address)
		if tags, ok := shown["tags"]; ok { // a tag can set the attribute
			shown["tags"] = strings.ReplaceAll(tags, address, shown[name])
		}
	}
	return shown
}
