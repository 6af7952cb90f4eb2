package fields

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/sns"
)

const topicARN = "arn:aws:sns:us-east-1:000000000000:orders"

// notification returns a message as a topic delivers it.
func notification(message string) *Message {
	e := sns.Envelope{
		Type: "Notification", MessageId: "1", TopicArn: topicARN, Subject: "order", Message: message, Timestamp: "noon",
		SignatureVersion: "1", Signature: "c2ln", SigningCertURL: "https://a/b.pem", UnsubscribeURL: "https://a/?b&c",
		MessageAttributes: map[string]sns.ShownAttribute{
			"shop.name": {Type: "String", Value: "web"}, "image": {Type: "Binary", Value: "AA=="},
			"weight": {Type: "Number", Value: "1"},
		},
	}
	return &Message{Body: string(e.JSON()), Attributes: map[string]string{"own": "1"}}
}

// fromAmazon is laid out as Amazon SNS does it.
const fromAmazon = `{
  "Type" : "Notification",
  "TopicArn" : "` + topicARN + `",
  "Message" : "{\"currency\": \"CHF\"}"
}`

func TestTheFieldsOfANotificationAreThoseOfItsMessage(t *testing.T) {
	m := notification(`{"currency":"CHF","Type":"sale"}`)
	require.Equal(t, []Field{
		{"Subject", "order"}, {"TopicArn", topicARN}, {"Type", "sale"}, {"attribute:own", "1"},
		{"attribute:shop.name", "web"}, {"attribute:weight", "1"}, {"currency", "CHF"}, {form, "JSON"},
	}, Of(m))
	for _, f := range append(Of(m), Field{"Type", "Notification"}, Field{"MessageAttributes.weight.Value", "1"}) {
		require.True(t, m.Has(f), f)
		require.True(t, NewFilter(f.String()).Match(m), f)
		require.False(t, m.Meets(Condition{Field{Name: f.Name}, true}), f)
		require.False(t, m.Has(Field{f.Name, "order1"}), f)
	}
	require.True(t, NewFilter("shop.name=web").Match(m))
	require.True(t, (&Message{Body: fromAmazon}).Has(Field{"currency", "CHF"}))
	for _, name := range []string{"region", "Timestamp", "attribute:region", Group} {
		require.True(t, m.Meets(Condition{Field{Name: name}, true}), name)
	}
	require.True(t, (&Message{Body: fromAmazon}).Meets(Condition{Field{Name: "Subject"}, true}))

	text := notification("hello")
	require.True(t, text.Has(Field{form, "text"}))
	require.False(t, text.Has(Field{form, "JSON"}))
	require.True(t, text.Has(Field{"Message", "hello"}))
	require.False(t, text.Meets(Condition{Field{Name: "region"}, true}), "it could not get one")

	other := &Message{Body: `{"Type":"Notification","Message":"{\"a\":1}"}`}
	require.False(t, other.Has(Field{"a", "1"}), "no topic has sent it")
	require.Contains(t, Of(other), Field{"Type", "Notification"})
}

func TestAComparisonLeavesOutTheEnvelope(t *testing.T) {
	var dead [][]Field
	for i := range 4 {
		dead = append(dead, Of(notification(fmt.Sprintf(`{"order":%d,"currency":"CHF"}`, i))))
	}
	var names []string
	for _, trait := range Compare(dead, nil).Traits {
		names = append(names, trait.Name)
	}
	require.Equal(t, []string{"Subject", "attribute:own", "attribute:shop.name", "attribute:weight", "currency"}, names)
}

func TestAChangeKeepsTheEnvelope(t *testing.T) {
	const message = `{"currency": "CHF", "Type":"sale", "text":"` + "\uffff" + `"}`
	inMessage := func(old, new string) func(*sns.Envelope) {
		return func(e *sns.Envelope) { e.Message = strings.Replace(message, old, new, 1) }
	}
	attribute := func(name, value string) func(*sns.Envelope) {
		return func(e *sns.Envelope) { e.MessageAttributes[name] = sns.ShownAttribute{Type: "String", Value: value} }
	}
	chf, noTime := is("currency", "CHF"), Condition{Field{Name: "Timestamp"}, true}
	isNotification := is("Type", "Notification")
	for _, c := range []struct {
		change Change
		want   func(*sns.Envelope)
		says   string
	}{
		{change: Change{&chf, &Field{"currency", `"E"`}}, want: inMessage(`"CHF"`, `"\"E\""`)},
		{change: Change{nil, &Field{"Type", "refund"}}, want: inMessage("sale", "refund")},
		{change: Change{nil, &Field{"n", "1"}}, want: inMessage("}", `,"n":1}`)},
		{change: Change{&noTime, &Field{"Timestamp", "1"}}, want: inMessage("}", `,"Timestamp":1}`)},
		{change: Change{&chf, &Field{"Subject", "new"}}, want: func(e *sns.Envelope) { e.Subject = "new" }},
		{change: Change{nil, &Field{"attribute:shop.name", "app"}}, want: attribute("shop.name", "app")},
		{change: Change{nil, &Field{"attribute:new", "1"}}, want: attribute("new", "1")},
		{change: Change{nil, &Field{"attribute:own", "1"}}, want: func(*sns.Envelope) {}},
		{change: Change{nil, &Field{"attribute:image", "1"}}, says: "is binary"},
		{change: Change{nil, &Field{"attribute:weight", "heavy"}}, says: "must be a number"},
		{change: Change{nil, &Field{"a.b", "1"}}, says: "in the SNS notification, the body has no field a.b"},
		{change: Change{&isNotification, &Field{"Type", "x"}}, says: "no longer be an SNS notification"},
	} {
		m := notification(message)
		var want, got sns.Envelope
		require.NoError(t, json.Unmarshal([]byte(m.Body), &want))
		chosen, err := c.change.Apply(m)
		require.True(t, chosen, c.change.Set)
		if c.says != "" {
			require.ErrorContains(t, err, c.says)
		} else {
			require.NoError(t, err)
			c.want(&want)
		}
		require.NoError(t, json.Unmarshal([]byte(m.Body), &got))
		require.Equal(t, want, got, c.change.Set)
		require.Equal(t, map[string]string{"own": "1"}, m.Attributes)
		require.NotContains(t, m.Body, "\uffff", "a queue would reject it")
	}

	m := &Message{Body: fromAmazon}
	for _, f := range []Field{{"currency", "EUR"}, {"attribute:a", "1"}} {
		_, err := Change{Set: &f}.Apply(m)
		require.NoError(t, err)
	}
	const added = "\n" + `,"MessageAttributes":{"a":{"Type":"String","Value":"1"}}}`
	require.Equal(t, strings.NewReplacer("CHF", "EUR", "\n}", added).Replace(fromAmazon), m.Body)
}

func TestAnAnchorRejectsNoMatch(t *testing.T) {
	parts := []string{
		"a", "B", "ab", "k", "i", "u", "0041", "=", "\u0130", "\u212a", "ü", "/", `"`, `\`, `\\`, `\/`, `\"`, `\n`, "n",
		`\u0041`, `\u005c`, `\u0075`, `\u003d`, `\u00fc`, `\u0130`, `\u212A`, `\u0026`, "&", "@", "`", " ",
	}
	random := rand.New(rand.NewPCG(1, 2))
	text := func(length int) (text string) {
		for range length {
			text += parts[random.IntN(len(parts))]
		}
		return text
	}
	for at := range 2100 {
		require.True(t, NewFilter("needle").Match(&Message{Body: strings.Repeat("x", at) + "NEEDLE"}), at)
	}
	for range 50_000 {
		body, filter := text(12), NewFilter(text(1+random.IntN(3)))
		plain := Filter{text: filter.text}
		if plain.occursIn(body) != filter.occursIn(body) {
			t.Fatalf("%q in %q", filter.text, body)
		}
	}
}

func BenchmarkMatchOfOtherMessages(b *testing.B) {
	item := `{"sku":"A-1234","name":"Blue M\u00fcsli Bowl","price":12.5},`
	order := func(items int) string {
		return `{"order":17,"currency":"EUR","items":[` + strings.Repeat(item, items) + `{}]}`
	}
	for kind, m := range map[string]*Message{"json": {Body: order(16)}, "envelope": notification(order(8))} {
		for _, text := range []string{"chf", "currency=CHF", "order=1", "6f1c0e0a-52b1-4c6e-9d55-0b7a3e1f2c4d", "東京"} {
			b.Run(kind+"/"+text, func(b *testing.B) {
				filter := NewFilter(text)
				b.SetBytes(int64(len(m.Body)))
				b.ReportAllocs()
				for b.Loop() {
					if filter.Match(m) {
						b.Fatal("found")
					}
				}
			})
		}
	}
}
