package webhook

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

func headerOf(pairs ...string) http.Header {
	header := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		header.Set(pairs[i], pairs[i+1])
	}
	return header
}

// The first two are the examples in the documentation of GitHub and of Standard Webhooks.
func TestOnlyTheSenderWithTheSecretPosts(t *testing.T) {
	const whsec = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	standard := headerOf("webhook-id", "msg_p5jXN8AQM9LWM0D4loKWxJek", "webhook-timestamp", "1614265330",
		"webhook-signature", "v1a,bm9ldmVy v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
	svix := http.Header{}
	for _, name := range []string{"id", "timestamp", "signature"} {
		svix.Set("svix-"+name, standard.Get("webhook-"+name))
	}
	stripe := headerOf("Stripe-Signature", "t=1614265330,v1=00,"+
		"v1=53ef5345aa2b4cac602db36a125e7c11b2f06ada4d1ba767b0039c9a0e2914d7,v0=00")
	at := time.Unix(1614265330, 0)
	for name, test := range map[string]struct {
		format, secret, body string
		header               http.Header
		late                 time.Duration
		want                 bool
	}{
		"GitHub": {format: catalog.WebhookGitHub, secret: "It's a Secret to Everybody", body: "Hello, World!",
			header: headerOf("X-Hub-Signature-256",
				"sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"), want: true},
		"Standard Webhooks": {format: catalog.WebhookStandard, secret: whsec, body: `{"test": 2432232314}`,
			header: standard, want: true},
		"Svix": {format: catalog.WebhookStandard, secret: whsec, body: `{"test": 2432232314}`, header: svix, want: true},
		"another body": {format: catalog.WebhookStandard, secret: whsec, body: `{"test": 2432232315}`,
			header: standard},
		"a repeat after six minutes": {format: catalog.WebhookStandard, secret: whsec, body: `{"test": 2432232314}`,
			header: standard, late: 6 * time.Minute},
		"a clock that is wrong": {format: catalog.WebhookStandard, secret: whsec, body: `{"test": 2432232314}`,
			header: standard, late: -6 * time.Minute},
		"no signature":         {format: catalog.WebhookGitHub, secret: whsec, body: "a", header: http.Header{}},
		"Stripe":               {format: catalog.WebhookStripe, secret: whsec, body: "a", header: stripe, want: true},
		"Stripe, another body": {format: catalog.WebhookStripe, secret: whsec, body: "b", header: stripe},
		"Stripe, too late":     {format: catalog.WebhookStripe, secret: whsec, body: "a", header: stripe, late: time.Hour},
		"a bearer": {format: catalog.WebhookBody, secret: whsec, header: headerOf("Authorization", "Bearer "+whsec),
			want: true},
		"the secret alone": {format: catalog.WebhookS3, secret: whsec, header: headerOf("Authorization", whsec), want: true},
		"another bearer":   {format: catalog.WebhookBody, secret: whsec, header: headerOf("Authorization", "Bearer x")},
		"nothing":          {format: catalog.WebhookBody, secret: whsec, header: http.Header{}},
	} {
		t.Run(name, func(t *testing.T) {
			post := Post{Header: test.header, At: at.Add(test.late),
				Body: func() ([]byte, error) { return []byte(test.body), nil }}
			for _, secrets := range [][]string{{test.secret}, {"0123456789abcdef", test.secret}} {
				got, err := post.Proves(test.format, secrets)
				require.NoError(t, err)
				require.Equal(t, test.want, got)
			}
			got, err := post.Proves(test.format, nil)
			require.NoError(t, err)
			require.False(t, got, "without a secret there is no address")
		})
	}
}

func TestTheBodyOfAStrangerIsNotRead(t *testing.T) {
	post := Post{Header: http.Header{}, Address: Address{Secret: "guess"},
		Body: func() ([]byte, error) { return nil, errors.New("it was read") }}
	got, err := post.Proves(catalog.WebhookBody, []string{"0123456789abcdef"})
	require.NoError(t, err)
	require.False(t, got)
}

func TestAddresses(t *testing.T) {
	for path, want := range map[string]Address{
		"/webhook/000000000000/orders/s":       {"000000000000", "orders", "s"},
		"/webhook/000000000000/orders":         {"000000000000", "orders", ""},
		"/sqs/webhook/000000000000/~news/a/b=": {"000000000000", "~news", "a/b="},
	} {
		got, ok := ParseAddress(path)
		require.True(t, ok, path)
		require.Equal(t, want, got)
	}
	for _, path := range []string{"/", "/000000000000/webhook", "/000000000000/webhook/", "/webhook/000000000000"} {
		_, ok := ParseAddress(path)
		require.False(t, ok, path)
	}
}

// TestARepeatHasTheIDThatReleasesGave holds what lets a frontend recognise a delivery that an earlier version has
// stored.
func TestARepeatHasTheIDThatReleasesGave(t *testing.T) {
	const event = `{"Records":[{"eventName":"s3:a","s3":{}}]}`
	for _, test := range []struct{ format, header, body, name string }{
		{catalog.WebhookStandard, "webhook-id", "a", "k"},
		{catalog.WebhookStandard, "svix-id", "a", "k"},
		{catalog.WebhookBody, "Idempotency-Key", "a", "k"},
		{catalog.WebhookStripe, "Idempotency-Key", `{"id":"evt_1"}`, "evt_1"},
		{catalog.WebhookS3, "Idempotency-Key", event, event},
	} {
		got := Delivery(&catalog.Attributes{WebhookFormat: test.format}, headerOf(test.header, "k"), []byte(test.body))
		require.Equal(t, fmt.Sprintf("%x", sha256.Sum256([]byte(test.name))), got, test)
	}
}

func TestEventsOfS3StoresAreThoseOfAmazon(t *testing.T) {
	for _, store := range []string{"minio", "rustfs", "rustfs-alpha"} {
		t.Run(store, func(t *testing.T) {
			sent, err := os.ReadFile("testdata/" + store + ".json")
			require.NoError(t, err)
			want, err := os.ReadFile("testdata/" + store + ".amazon.json")
			require.NoError(t, err)
			s3, body := &catalog.Attributes{WebhookFormat: catalog.WebhookS3}, &catalog.Attributes{}
			require.JSONEq(t, string(want), string(Message(s3, nil, sent, "eu-central-1").Body))
			require.Equal(t, sent, Message(body, nil, sent, "").Body)
		})
	}
	for _, other := range []string{`{"Service":"Amazon S3","Event":"s3:TestEvent"}`, `{"Records":[{"eventName":"x"}]}`,
		`{"Records":[{"s3":{}}]}`, `{"Records":[]}`, "{", "[]"} {
		of := &catalog.Attributes{WebhookFormat: catalog.WebhookS3}
		require.Equal(t, other, string(Message(of, nil, []byte(other), "").Body))
	}
}
