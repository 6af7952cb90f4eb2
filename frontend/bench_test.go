package frontend

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services"
	"chasqui/metadata/catalog"
)

// instant is a backend and a cache that answer at once.
type instant struct {
	*world
	record *catalog.Queue
	result queue.Result
}

func (b *instant) Queue(context.Context, string, string) (*catalog.Queue, error) {
	return b.record, nil
}

func (b *instant) Cached(string, string) (*catalog.Queue, bool) { return b.record, true }

func (b *instant) Store(*catalog.Queue) {}

func (b *instant) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return b.Queue(ctx, account, name)
}

func (b *instant) Invalidate(string, string, uint64) {}

func (b *instant) Refresh(context.Context) error { return nil }

func (b *instant) Slots() []uint16 { return []uint16{0} }

func (b *instant) ConfirmLevel(context.Context) error { return nil }

func (b *instant) Level() int { return 0 }

func (b *instant) Do(_ context.Context, _ backend.Call, _ uint16, command *queue.Command) (*queue.Result, error) {
	command.Encode()
	result := b.result // the caller may change it
	result.Messages = slices.Clone(result.Messages)
	for i := range result.Messages {
		result.Messages[i].Body = bytes.Clone(result.Messages[i].Body)
	}
	return &result, nil
}

// discard is a ResponseWriter that keeps nothing.
type discard struct {
	header http.Header
	status int // of the last answer
}

func (d *discard) Header() http.Header { return d.header }

func (d *discard) Write(p []byte) (int, error) { return len(p), nil }

func (d *discard) WriteHeader(status int) { d.status = status }

// body is a request body that can be read again.
type body struct{ bytes.Reader }

func (*body) Close() error { return nil }

// BenchmarkSendMessageBatch measures a frontend alone: ten messages of 1 KiB in one request, without connections and
// with a backend that only encodes the command.
func BenchmarkSendMessageBatch(b *testing.B) {
	var request bytes.Buffer
	request.WriteString(`{"QueueUrl":"http://localhost:9324/` + testAccount + `/q","Entries":[`)
	for i := range 10 {
		if i > 0 {
			request.WriteByte(',')
		}
		request.WriteString(`{"Id":"m` + strconv.Itoa(i) + `","MessageBody":"` + strings.Repeat("lazy dog", 128) + `"}`)
	}
	request.WriteString(`]}`)
	benchmarkRequests(b, "SendMessageBatch", request.String(), queue.Result{Sent: make([]queue.Sent, 10)})
}

// sealed encrypts the messages of a result, as they come from a partition.
func sealed(b *testing.B, keys *encryption.DataKeys, record *catalog.Queue, result *queue.Result) {
	encrypter, err := keys.Encrypter(b.Context(), record)
	if err != nil {
		b.Fatal(err)
	}
	for i := range result.Messages {
		m := &result.Messages[i]
		m.DataKey = encrypter.DataKey()
		m.Body, _ = encrypter.Encrypt(&encryption.Message{Body: m.Body, BodyDigest: protocol.BodyDigest(m.Body)})
	}
}

// BenchmarkReceiveMessage is its counterpart: ten messages of 1 KiB in one answer.
func BenchmarkReceiveMessage(b *testing.B) {
	result := queue.Result{Messages: make([]queue.Message, 10)}
	for i := range result.Messages {
		result.Messages[i] = queue.Message{Seq: uint64(i), Receive: 1, Body: bytes.Repeat([]byte("lazy dog"), 128)}
	}
	benchmarkRequests(b, "ReceiveMessage", `{"QueueUrl":"http://localhost:9324/`+testAccount+
		`/q","MaxNumberOfMessages":10}`, result)
}

// benchmarkRequests sends the same request again and again, to which the backend has one result. It does so with
// messages as they are, and with encrypted ones.
func benchmarkRequests(b *testing.B, action, request string, result queue.Result) {
	b.Run("plain", func(b *testing.B) { benchmarkServer(b, action, request, result, false) })
	b.Run("sealed", func(b *testing.B) { benchmarkServer(b, action, request, result, true) })
}

func benchmarkServer(b *testing.B, action, request string, result queue.Result, seals bool) {
	w := newWorld(b)
	record := &catalog.Queue{ID: 1, Account: testAccount, Version: 1, Slots: []uint16{0},
		Attributes: catalog.DefaultAttributes(false)}
	keys := encryption.NewDataKeys(w.Host, w, w.Keyring, nil)
	defer keys.Close()
	result.Messages = slices.Clone(result.Messages)
	if seals {
		sealed(b, keys, record, &result)
	}
	backend := &instant{world: w, record: record, result: result}
	s, err := NewServer(w.Host, DefaultConfig(), w, backend, backend)
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	if seals {
		s.EnableEncryption(keys)
	}
	var content body
	bodyBytes := []byte(request)
	r, err := http.NewRequest(http.MethodPost, "http://localhost:9324/", &content)
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	r.ContentLength = int64(len(request))
	writer := &discard{header: make(http.Header)}
	b.ReportAllocs()
	b.SetBytes(r.ContentLength)
	for b.Loop() {
		content.Reset(bodyBytes)
		s.ServeHTTP(writer, r)
	}
	if headers := map[string][]string(writer.header); headers["x-amzn-query-error"] != nil {
		b.Fatal(writer.header)
	}
	b.ReportMetric(float64(b.N)*10/b.Elapsed().Seconds(), "messages/s")
}

// BenchmarkSignedSend measures a frontend alone with what most programs send: one message of 1 KiB in a signed request,
// which it stores encrypted.
func BenchmarkSignedSend(b *testing.B) { benchmarkSend(b, signedSend(b)) }

func benchmarkSend(b *testing.B, send func()) {
	b.ReportAllocs()
	for b.Loop() {
		send()
	}
}

func signedSend(b testing.TB) func() {
	text := `{"QueueUrl":"http://localhost:9324/` + testAccount + `/q","MessageBody":"` + strings.Repeat("lazy dog", 128) +
		`"}`
	r, err := http.NewRequest(http.MethodPost, "http://localhost:9324/", strings.NewReader(text))
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("X-Amz-Target", "AmazonSQS.SendMessage")
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("User-Agent", "aws-sdk-go-v2/1.41.0 ua/2.1 os/linux lang/go")
	sum := sha256.Sum256([]byte(text))
	credentials := aws.Credentials{AccessKeyID: "ROOT", SecretAccessKey: "secret"}
	if err := v4.NewSigner().SignHTTP(b.Context(), credentials, r, hex.EncodeToString(sum[:]), "sqs", frontendtest.Region,
		time.Now()); err != nil {
		b.Fatal(err)
	}
	return sender(b, r, text)
}

// BenchmarkWebhook does the same with a webhook.
func BenchmarkWebhook(b *testing.B) {
	text := strings.Repeat("lazy dog", 128)
	r, err := http.NewRequest(http.MethodPost, "http://localhost:9324/webhook/"+testAccount+"/q/"+frontendtest.WebhookSecret,
		strings.NewReader(text))
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "MinIO (linux; amd64) minio-go/v7.0.82")
	benchmarkSend(b, sender(b, r, text))
}

// sender returns a function that lets a frontend answer a request.
func sender(b testing.TB, r *http.Request, text string) func() {
	w := newWorld(b)
	record := &catalog.Queue{ID: 1, Account: testAccount, Name: "q", Version: 1, Slots: []uint16{0},
		Attributes: catalog.DefaultAttributes(false)}
	backend := &instant{world: w, record: record, result: queue.Result{Sent: make([]queue.Sent, 1)}}
	s, err := NewServer(w.Host, DefaultConfig(), w, backend, backend)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { s.Close() })
	keys := encryption.NewDataKeys(w.Host, w, w.Keyring, nil)
	b.Cleanup(keys.Close)
	s.EnableEncryption(keys)
	s.EnableAuth(&frontendtest.Identities{Keys: map[string]*auth.Key{"ROOT": auth.NewKey("ROOT", "secret", testAccount,
		"")}})
	services.Install(s.ForServices(), services.Config{}, w)
	if record.Attributes.WebhookSecret, err = keys.EncryptQueueSecret(b.Context(), testAccount, "q",
		frontendtest.WebhookSecret); err !=
		nil {
		b.Fatal(err)
	}
	r.Header.Set("Content-Length", strconv.Itoa(len(text))) // as it arrives at a server
	r.RemoteAddr = "203.0.113.7:4242"
	content, unread, address := new(body), []byte(text), r.URL
	r.Body = content
	writer := &discard{header: make(http.Header)}
	return func() {
		content.Reset(unread)
		r.URL = address // which the server hides from its logs
		s.ServeHTTP(writer, r)
		if writer.status != http.StatusOK {
			b.Fatal("the request was refused with status ", writer.status)
		}
	}
}
