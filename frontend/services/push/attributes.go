package push

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/metadata/catalog"
)

// Attributes of queues whose rules this package knows.
const (
	attributePrefix = "ChasquiPush"
	urlAttribute    = attributePrefix + "Url"
	secretAttribute = attributePrefix + "Secret"
)

// SwitchedOff is why an address is refused if no frontend would connect to it.
const SwitchedOff = "Push delivery is disabled on this server. The operator can enable it with --push-allow."

// Extension returns what push adds to a frontend. Unless it is allowed, no queue can ask for it.
func Extension(allowed bool) extension.Service {
	return extension.Service{Attributes: extension.Attributes{
		Prefix: attributePrefix, Actions: []string{"ReceiveMessage", "DeleteMessage"},
		Parsers: map[string]extension.Parser{"PushUrl": parseURL, "PushSecret": parseSecret},
		Prepare: func(_ context.Context, _, _ string, values *catalog.Attributes) error {
			if values.PushUrl != "" && !allowed {
				return apierror.InvalidAttribute(urlAttribute, SwitchedOff)
			}
			return nil
		},
	}}
}

func parseURL(a *catalog.Attributes, text string) error {
	if reason := CheckURL(text); text != "" && reason != "" {
		return apierror.InvalidAttribute(urlAttribute, reason)
	}
	a.PushUrl = text
	return nil
}

// CheckURL returns why messages cannot be pushed to an address, in a sentence for people, or "" if they can.
func CheckURL(text string) string {
	u, err := url.Parse(text)
	switch {
	case len(text) > urlBytesMax:
		return fmt.Sprintf("It must not be longer than %d bytes.", urlBytesMax)
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "Give the URL of a server, such as https://shop.example.org/orders."
	case u.User != nil:
		return "It must not contain a user name or password. Requests are signed if the queue has a secret."
	case catalog.IsRedactedURL(text):
		return "The asterisks stand for a hidden path or token. Give the complete URL."
	}
	return ""
}

const urlBytesMax = 2048

func parseSecret(a *catalog.Attributes, text string) error {
	if _, err := ParseSecrets(text); err != nil {
		return apierror.InvalidAttribute(secretAttribute,
			"Give whsec_ followed by 24 to 64 random bytes in base64. To rotate the secret, first give the new and the old "+
				"secret, separated by a space, and later only the new secret.")
	}
	a.PushSecret = strings.Join(strings.Fields(text), " ") // so that the same secrets always give the same text
	return nil
}
