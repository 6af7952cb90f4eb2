package access

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/services/webhook"
	"chasqui/metadata/catalog"
)

// Webhook has what the commands share that make addresses for webhooks.
type Webhook struct {
	Format     string  `help:"Request format: any body (body), S3 event notifications (s3), or requests signed by Standard Webhooks (standard), GitHub (github) or Stripe (stripe). Default: unchanged, or body." enum:",body,s3,standard,github,stripe" default:"" placeholder:"FORMAT"`
	Headers    *string `help:"Comma-separated headers to copy into message attributes. Default: unchanged, or none." placeholder:"NAME,..."`
	Secret     string  `help:"Secret that the sender generated, as Stripe does. Prefer the environment variable, because flags are visible in process lists." env:"CHASQUI_WEBHOOK_SECRET"`
	EndEarlier bool    `help:"Revoke the previous secret without creating a new one."`
}

// ExplainWebhook is what the help of these commands says about secrets.
const ExplainWebhook = `The secret is shown only once. It is the last part of the URL, but the sender can pass it in a
header instead, as Authorization: Bearer SECRET. Signed requests (standard, github, stripe) do not contain the secret,
so it is printed below the URL.

The previous secret stays valid, so that you can update the sender without downtime. Revoke it with --end-earlier
afterwards, or immediately after a leak. Creating another secret also revokes it.

With --headers, an existing secret is kept and no new one is created, unless the format changes.

Some senders verify the URL first. A GET or HEAD gets 200, unless it has a body or Gitea's parameter "payload". All
other requests that are not a POST get 405. With --format body and the secret in the URL, chasqui responds to Slack's
url_verification challenge, and does not store it. Any other challenge in a POST is stored as a message.`

// secretBytes is the size of new secrets.
const secretBytes = 32

// PresentWebhook is how a queue or a topic takes webhooks before a command changes it.
type PresentWebhook struct {
	Format    string
	HasSecret bool
}

// WebhookChange is a new value of an attribute, whose name is without the prefix of attributes about webhooks.
type WebhookChange struct{ Name, Value string }

// change sets a secret, unless it is "", and what the flags name. A refused command must change nothing, and earlier
// versions take one attribute of a topic in a request. So the headers are checked here, and the secret comes first:
// only the service knows whether it can be stored.
func (w *Webhook) change(secret string, set func([]WebhookChange) error) error {
	var changes []WebhookChange
	if secret != "" {
		changes = append(changes, WebhookChange{"Secret", secret})
	}
	if w.Headers != nil {
		for _, f := range catalog.Settings() {
			if f.Name == "WebhookHeaders" && !f.Set(new(catalog.Attributes), *w.Headers) {
				return fmt.Errorf("--headers %s: %s", *w.Headers, f.Form)
			}
		}
		changes = append(changes, WebhookChange{"Headers", *w.Headers})
	}
	if w.Format != "" {
		changes = append(changes, WebhookChange{"Format", w.Format})
	}
	if len(changes) == 0 {
		return nil
	}
	return set(changes)
}

// Make gives a queue or a topic another secret, unless only headers are to change, and prints where the sender must
// post. url is the URL of the named queue. set makes all changes at once, or in their order until one fails.
func (w *Webhook) Make(
	g *cli.Global, output, url, name string, present PresentWebhook, set func([]WebhookChange) error,
) error {
	format := cmp.Or(w.Format, present.Format, catalog.WebhookBody)
	if w.EndEarlier {
		if err := w.change(webhook.Latest, set); err != nil {
			return err
		}
		return g.Say(output, map[string]any{}, "only the latest secret is valid")
	}
	var shown struct {
		Address string `json:"address"`
		Secret  string `json:"secret,omitempty"`
	}
	secret := w.Secret
	// A queue has two secrets at most, so each new one brings the end of the secret that the sender uses nearer.
	keeps := secret == "" && w.Headers != nil && present.HasSecret && format == present.Format
	if secret == "" && !keeps && format != catalog.WebhookStripe {
		host, err := cli.OpenHost(g, "console", "")
		if err != nil {
			return err
		}
		defer host.Tasks.Stop()
		random := make([]byte, secretBytes)
		_, _ = host.Random.Read(random) // a Host's Random never fails
		if secret = base64.RawURLEncoding.EncodeToString(random); format == catalog.WebhookStandard {
			secret = "whsec_" + base64.StdEncoding.EncodeToString(random)
		}
		shown.Secret = secret
	}
	secrets := ""
	if secret != "" {
		secrets = secret + " " + webhook.Latest
	}
	if err := w.change(secrets, set); err != nil {
		return err
	}
	base, account := strings.TrimSuffix(url, "/"+QueueName(url)), ""
	if at := strings.LastIndex(base, "/"); at >= 0 {
		base, account = base[:at], base[at+1:]
	}
	to := webhook.Address{Account: account, Name: name}
	secretInAddress := format == catalog.WebhookBody || format == catalog.WebhookS3
	if secretInAddress {
		to.Secret, shown.Secret = secret, ""
	}
	shown.Address = base + to.String()
	rows := [][]string{{shown.Address}}
	if keeps && secretInAddress { // the whole address is not known here
		rows = [][]string{{"the headers are set, and the URL is unchanged"}}
	}
	if shown.Secret != "" {
		rows = append(rows, []string{shown.Secret})
	}
	return cli.Show(g.Stdout, output, shown, nil, rows)
}
