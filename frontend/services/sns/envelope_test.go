package sns

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
)

var (
	orders = ARN{Region: "eu-1", Account: "111111111111", Topic: "orders"}
	first  = ARN{Region: "eu-1", Account: "111111111111", Topic: "orders", Subscription: "id"}
	noon   = FormatTimestamp(time.Date(2026, 12, 22, 13, 0, 0, 5e6, time.FixedZone("", 3600)))
)

const base = "https://host"

func notificationOf(t *testing.T, c Content) Envelope {
	t.Helper()
	m, err := c.Check(standard)
	require.NoError(t, err)
	e := m.Notification("sqs")
	e.MessageId, e.TopicArn, e.Timestamp = "m-1", orders.String(), noon
	e.UnsubscribeURL = UnsubscribeURL(base, first)
	return e
}

func TestANotificationHasTheFieldsAndOrderOfAWS(t *testing.T) {
	e := notificationOf(t, Content{
		Message: []byte("<a>&\"é"), Subject: protocol.Some("s"),
		MessageAttributes: []MessageAttribute{attribute("n", "Number", "1", ""), attribute("b", "Binary", "", "\xff")},
	})
	e.SignatureVersion, e.Signature, e.SigningCertURL = "1", "c2ln", base+"/x.pem"
	require.Equal(t, `{"Type":"Notification","MessageId":"m-1","TopicArn":"arn:aws:sns:eu-1:111111111111:orders",`+
		`"Subject":"s","Message":"<a>&\"é","Timestamp":"2026-12-22T12:00:00.005Z","SignatureVersion":"1",`+
		`"Signature":"c2ln","SigningCertURL":"https://host/x.pem",`+
		`"UnsubscribeURL":"https://host/?Action=Unsubscribe&SubscriptionArn=arn:aws:sns:eu-1:111111111111:orders:id",`+
		`"MessageAttributes":{"b":{"Type":"Binary","Value":"/w=="},"n":{"Type":"Number","Value":"1"}}}`, string(e.JSON()))
}

func TestANotificationOfAFIFOTopicHasANumberAndNoSignature(t *testing.T) {
	e := notificationOf(t, Content{Message: []byte("m")})
	e.SequenceNumber = "10000000000000000000"
	require.Equal(t, `{"Type":"Notification","MessageId":"m-1","SequenceNumber":"10000000000000000000",`+
		`"TopicArn":"arn:aws:sns:eu-1:111111111111:orders","Message":"m","Timestamp":"2026-12-22T12:00:00.005Z",`+
		`"UnsubscribeURL":"https://host/?Action=Unsubscribe&SubscriptionArn=arn:aws:sns:eu-1:111111111111:orders:id"}`,
		string(e.JSON()))
}

func TestConfirmations(t *testing.T) { // the texts are recorded on AWS
	const topic = "arn:aws:sns:eu-1:111111111111:orders"
	e := SubscriptionConfirmation(base, orders, "t")
	require.Equal(t, `{"Type":"SubscriptionConfirmation","MessageId":"","Token":"t","TopicArn":"`+topic+`",`+
		`"Message":"You have chosen to subscribe to the topic `+topic+`.\nTo confirm the subscription, visit the `+
		`SubscribeURL included in this message.",`+
		`"SubscribeURL":"https://host/?Action=ConfirmSubscription&TopicArn=`+topic+`&Token=t",`+
		`"Timestamp":""}`, string(e.JSON()))
	e = UnsubscribeConfirmation(base, first, "t")
	require.Equal(t, "UnsubscribeConfirmation", e.Type)
	require.Equal(t, topic, e.TopicArn)
	require.Equal(t, "You have chosen to deactivate subscription "+topic+":id.\nTo cancel this operation and restore the "+
		"subscription, visit the SubscribeURL included in this message.", e.Message)
	require.True(t, strings.HasSuffix(e.SubscribeURL, "&TopicArn="+topic+"&Token=t"))
}

// TestSubscribersCanCheckSignatures does what the documentation of AWS tells subscribers to do.
func TestSubscribersCanCheckSignatures(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	signer, err := NewSigner(key)
	require.NoError(t, err)
	again, err := NewSigner(key)
	require.NoError(t, err)
	require.Equal(t, signer, again, "frontends with one key have one certificate")
	require.Regexp(t, `^/SimpleNotificationService-[0-9a-f]{32}\.pem$`, signer.Path)
	block, rest := pem.Decode(signer.Certificate)
	require.Empty(t, rest)
	certificate, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)

	plain := notificationOf(t, Content{Message: []byte("m")})
	titled := notificationOf(t, Content{Message: []byte("m"), Subject: protocol.Some("s")})
	confirmation := SubscriptionConfirmation(base, orders, "t")
	confirmation.MessageId, confirmation.Timestamp = "m-1", noon
	at, topic := "Timestamp\n"+noon+"\n", "TopicArn\n"+orders.String()+"\n"
	for text, e := range map[string]Envelope{
		"Message\nm\nMessageId\nm-1\n" + at + topic + "Type\nNotification\n":             plain,
		"Message\nm\nMessageId\nm-1\nSubject\ns\n" + at + topic + "Type\nNotification\n": titled,
		"Message\n" + confirmation.Message + "\nMessageId\nm-1\nSubscribeURL\n" + confirmation.SubscribeURL + "\n" +
			at + "Token\nt\n" + topic + "Type\nSubscriptionConfirmation\n": confirmation,
	} {
		require.NoError(t, signer.Sign(&e, "1", base))
		require.Equal(t, base+signer.Path, e.SigningCertURL)
		signature, err := base64.StdEncoding.DecodeString(e.Signature)
		require.NoError(t, err)
		old := sha1.Sum([]byte(text))
		require.NoError(t, rsa.VerifyPKCS1v15(certificate.PublicKey.(*rsa.PublicKey), crypto.SHA1, old[:], signature))

		require.NoError(t, signer.Sign(&e, "2", base))
		signature, err = base64.StdEncoding.DecodeString(e.Signature)
		require.NoError(t, err)
		sum := sha256.Sum256([]byte(text))
		require.NoError(t, rsa.VerifyPKCS1v15(certificate.PublicKey.(*rsa.PublicKey), crypto.SHA256, sum[:], signature))
	}
}

func BenchmarkNotification(b *testing.B) {
	m := &Message{text: []byte(strings.Repeat("x", 1000))}
	b.ReportAllocs()
	for b.Loop() {
		e := m.Notification("sqs")
		e.JSON()
	}
}

func BenchmarkSign(b *testing.B) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(b, err)
	signer, err := NewSigner(key)
	require.NoError(b, err)
	e := Envelope{Message: strings.Repeat("x", 1000)}
	for b.Loop() {
		require.NoError(b, signer.Sign(&e, "2", base))
	}
}
