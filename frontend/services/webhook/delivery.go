package webhook

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"

	"chasqui/metadata/catalog"
)

// DeliveryID returns the deduplication ID of a delivery, which it has in common with its repeats. It is "" if the
// sender does not name its deliveries. A repeat may come to a frontend of another version, so the IDs are a format.
func DeliveryID(of *catalog.Attributes, header http.Header, body []byte) string {
	if name := cmp.Or(eventIn(of.WebhookFormat, body), header.Get("Webhook-Id"), header.Get("Svix-Id")); name != "" {
		return digest(name)
	}
	// GitHub gives this header to an event, of which each app gets another body. The digest of the header alone, which
	// frontends up to level 8 store, is not looked up: it does not tell which body was stored.
	if name := header.Get("X-Github-Delivery"); name != "" {
		return "github-" + digest(name+"\n"+string(body))
	}
	if name := header.Get("Idempotency-Key"); name != "" {
		return digest(name)
	}
	return ""
}

// eventIn returns what names the event in a body, or "" if the body is no event of the format.
func eventIn(format string, body []byte) string {
	switch format {
	case catalog.WebhookS3: // a sequencer and a time are in each event
		if _, ok := amazonEvents(body, ""); ok {
			return string(body)
		}
	case catalog.WebhookStripe: // a repeat can have another body
		var event object
		if json.Unmarshal(body, &event) != nil {
			return ""
		}
		// Any other id identifies an object, such as a customer, about which there are many deliveries.
		if id, _ := event["id"].(string); strings.HasPrefix(id, "evt_") || event["object"] == "event" {
			return id
		}
	}
	return ""
}

func digest(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:])
}
