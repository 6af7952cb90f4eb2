package frontend

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"

	"github.com/stretchr/testify/require"
)

// marker is in everything of a message that must not be readable behind the frontend.
const marker = "canary-7f3a"

// commandsWithout checks that no command so far contains any of the texts.
func (w *world) commandsWithout(t *testing.T, texts ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.commands {
		for _, text := range texts {
			require.NotContains(t, string(w.commands[i].Encode()), text, "%v", w.commands[i].Kind)
		}
	}
}

func TestMessagesAreSealedBehindTheFrontend(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true")
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": marker, "MessageGroupId": "g",
		"MessageDeduplicationId":  marker,
		"MessageAttributes":       document{marker: document{"DataType": "String", "StringValue": marker}},
		"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": marker}}})
	s.ok("SendMessageBatch",
		document{"QueueUrl": url, "Entries": []document{{"Id": "a", "MessageBody": marker, "MessageGroupId": "g"}}})
	messages := s.receive(url, "MessageAttributeNames", []string{"All"}, "MessageSystemAttributeNames", []string{"All"})
	require.Len(t, messages, 2)
	require.Equal(t, marker, messages[0]["Body"])
	require.Equal(t, marker, messages[0]["MessageAttributes"].(document)[marker].(document)["StringValue"])
	attributes := messages[0]["Attributes"].(document)
	require.Equal(t, marker, attributes["MessageDeduplicationId"])
	require.Equal(t, marker, attributes["AWSTraceHeader"])
	// The hash of the body, which content-based deduplication uses, could be guessed.
	hash := messages[1]["Attributes"].(document)["MessageDeduplicationId"].(string)
	require.Len(t, hash, 64)
	w.commandsWithout(t, marker, hash)
	// An explicit id that is equal to the hash still matches it.
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "other", "MessageGroupId": "g",
		"MessageDeduplicationId": hash})
	require.Equal(t, "2", s.ok("GetQueueAttributes", document{"QueueUrl": url,
		"AttributeNames": []string{"All"}})["Attributes"].(document)["ApproximateNumberOfMessagesNotVisible"])
}

func TestTheLargestMessageFitsWhenSealed(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.create("q")
	attributes := document{}
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"} {
		attributes[name] = document{"DataType": "String", "StringValue": "x"}
	}
	body := string(bytes.Repeat([]byte("x"), 1<<20-10*(1+6+1)))
	send := document{"QueueUrl": url, "MessageBody": body, "MessageAttributes": attributes}
	s.ok("SendMessage", send)
	require.Equal(t, []string{body}, bodies(s.receive(url)))
	send["MessageBody"] = body + "x"
	require.Contains(t, s.fails("SendMessage", send), "Message must be shorter than 1048576 bytes")
}

// TestMessagesFromBeforeAreReceived upgrades a system whose frontends had no keyring.
func TestMessagesFromBeforeAreReceived(t *testing.T) {
	w := newWorld(t)
	keyring := w.keyring
	w.keyring = nil
	before := w.frontend(t)
	standard, fifo := before.create("q"), before.create("q.fifo", "FifoQueue", "true")
	before.ok("SendMessage", document{"QueueUrl": standard, "MessageBody": "plain"})
	send := document{"QueueUrl": fifo, "MessageBody": "once", "MessageGroupId": "g", "MessageDeduplicationId": "d"}
	first := before.ok("SendMessage", send)
	w.keyring = keyring
	require.True(t, pause(w, 2*time.Millisecond), "the queues are older than the account's first data key")
	s := w.frontend(t)
	s.ok("SendMessage", document{"QueueUrl": standard, "MessageBody": "sealed"})
	require.ElementsMatch(t, []string{"plain", "sealed"}, bodies(s.receive(standard)))
	require.Equal(t, first["SequenceNumber"], s.ok("SendMessage", send)["SequenceNumber"],
		"a send is repeated across the upgrade")
	require.Equal(t, []string{"once"}, bodies(s.receive(fifo)))

	// A frontend without a keyring gets no encrypted message, and takes none away.
	s.ok("SendMessage", document{"QueueUrl": standard, "MessageBody": "sealed too"})
	require.Contains(t, before.fails("ReceiveMessage", document{"QueueUrl": standard}), "no keyring")
	require.Equal(t, []string{"sealed too"}, bodies(s.receive(standard)))
}

// TestAForeignKeyringTakesNothing uses queues of every delivery from a frontend with another keyring.
func TestAForeignKeyringTakesNothing(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	own := w.keyring
	var err error
	w.keyring, err = encryption.NewKeyring(w.host.Random)
	require.NoError(t, err)
	foreign := w.frontend(t)
	w.keyring = own
	for _, delivery := range []string{"atLeastOnce", "atMostOnce", "exactlyOnce"} {
		url := s.create(delivery, "ChasquiDelivery", delivery)
		send := document{"QueueUrl": url, "MessageBody": "m"}
		if delivery == "exactlyOnce" {
			send["MessageDeduplicationId"] = "d"
		}
		s.ok("SendMessage", send)
		for range 3 {
			require.Contains(t, foreign.fails("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20}),
				"not carried out")
		}
		require.Contains(t, foreign.fails("SendMessage", send), "not carried out")
		messages := s.receive(url, "MessageSystemAttributeNames", []string{"All"})
		require.Equal(t, []string{"m"}, bodies(messages))
		require.Equal(t, "1", messages[0]["Attributes"].(document)["ApproximateReceiveCount"])
	}
}

func TestDeadLettersStayReadable(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	dead := s.create("dead")
	source := s.create("q", "VisibilityTimeout", "0",
		"RedrivePolicy", `{"maxReceiveCount":1,"deadLetterTargetArn":"arn:aws:sqs:us-west-2:`+testAccount+`:dead"}`)
	s.ok("SendMessage", document{"QueueUrl": source, "MessageBody": marker})
	require.Len(t, s.receive(source), 1)
	require.Empty(t, s.receive(source))
	s.ok("DeleteQueue", document{"QueueUrl": source})
	require.Equal(t, []string{marker}, bodies(w.frontend(t).receive(dead)))
	w.commandsWithout(t, marker)
}

func TestDataKeysAreKnownWhileMetadataIsAway(t *testing.T) {
	w := newWorld(t)
	s, late := w.frontend(t), w.frontend(t)
	url := s.create("q")
	late.ok("GetQueueUrl", document{"QueueName": "q"})
	w.mu.Lock()
	w.unreachable = true
	w.mu.Unlock()
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	require.Contains(t, late.fails("SendMessage", document{"QueueUrl": url, "MessageBody": "m"}), "not carried out")
	require.Equal(t, []string{"m"}, bodies(s.receive(url)))
}

// TestADamagedMessageIsLeftOut changes a bit of one message of three.
func TestADamagedMessageIsLeftOut(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.create("q")
	sends := 0
	w.refuse = func(_ uint16, command *queue.Command) error {
		if command.Kind == queue.KindSend {
			if sends++; sends == 3 { // the first one came too early for the partition, and was repeated
				command.Sends[0].Body[40] ^= 1
			}
		}
		return nil
	}
	for _, body := range []string{"a", "b", "c"} {
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": body})
	}
	require.Equal(t, []string{"a", "c"}, bodies(s.receive(url)))
	require.NotEmpty(t, w.host.Problems.Problems())
}

// refusing is a key management service that denies all use of its keys.
type refusing struct{}

func (refusing) Wrap(context.Context, *catalog.DataKey, []byte) ([]byte, error) {
	return nil, &encryption.KMSError{Kind: encryption.KeyAccessDenied, Reason: "permission denied"}
}
func (refusing) Unwrap(context.Context, *catalog.DataKey) ([]byte, error) {
	return nil, encryption.ErrUnavailable
}

// TestKeyErrorsAreThoseOfSQS uses queues whose KMS keys cannot be used. Others go on.
func TestKeyErrorsAreThoseOfSQS(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	keys := encryption.NewDataKeys(w.host, w, w.keyring, map[string]encryption.KMS{"alias/shop": refusing{}})
	t.Cleanup(keys.Close)
	s.EnableEncryption(keys)
	for key, want := range map[string]string{
		"alias/shop": "Bad Request KmsAccessDenied: permission denied",
		"alias/missing": "Bad Request KmsNotFound: No key of the name alias/missing is known here. Start chasqui " +
			"with --kms for it.",
	} {
		url := s.create("q-"+key[len("alias/"):], "KmsMasterKeyId", key)
		require.Equal(t, want, s.fails("SendMessage", document{"QueueUrl": url, "MessageBody": "m"}))
		require.Empty(t, s.receive(url))
	}
	url := s.create("q", "KmsMasterKeyId", "alias/aws/sqs")
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	require.Equal(t, []string{"m"}, bodies(s.receive(url)))
}

// wrapping is a key management service that gives every key.
type wrapping struct{}

func (wrapping) Wrap(_ context.Context, _ *catalog.DataKey, key []byte) ([]byte, error) {
	return bytes.Clone(key), nil
}
func (wrapping) Unwrap(_ context.Context, record *catalog.DataKey) ([]byte, error) {
	return bytes.Clone(record.Wrapped), nil
}

// TestABacklogUnderAnotherKeyIsDelivered has a queue leave its KMS key. The next frontend has not unwrapped this key,
// and the queue is never empty.
func TestABacklogUnderAnotherKeyIsDelivered(t *testing.T) {
	w := newWorld(t)
	start := func() *testServer {
		s := w.frontend(t)
		keys := encryption.NewDataKeys(w.host, w, w.keyring, map[string]encryption.KMS{"alias/shop": wrapping{}})
		t.Cleanup(keys.Close)
		s.EnableEncryption(keys)
		return s
	}
	before := start()
	url := before.create("q", "KmsMasterKeyId", "alias/shop")
	before.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "oldest"})
	before.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"KmsMasterKeyId": ""}})
	s := start()
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "newer"})
	require.Eventually(t, func() bool {
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "newer"})
		return bodies(s.receive(url, "MaxNumberOfMessages", 1))[0] == "oldest"
	}, 10*time.Second, time.Millisecond)
}

// TestADeadLetterFromBeforeIsKept moves a message from before the upgrade to its dead-letter queue and back, again and
// again. Each move begins a new retention.
func TestADeadLetterFromBeforeIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.host.Tasks.Stop()
		keyring := w.keyring
		w.keyring = nil
		before := w.frontend(t)
		dead := before.create("dead", "MessageRetentionPeriod", "1209600")
		url := before.create("q", "MessageRetentionPeriod", "1209600", "VisibilityTimeout", "0",
			"RedrivePolicy", `{"maxReceiveCount":1,"deadLetterTargetArn":"arn:aws:sqs:us-west-2:`+testAccount+`:dead"}`)
		before.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "old"})
		w.keyring = keyring
		s := w.frontend(t)
		for range 4 {
			require.Equal(t, []string{"old"}, bodies(s.receive(url)))
			require.Empty(t, s.receive(url), "it moves")
			time.Sleep(13 * 24 * time.Hour)
			s.ok("StartMessageMoveTask", document{"SourceArn": "arn:aws:sqs:us-west-2:" + testAccount + ":dead"})
			require.NoError(t, w.move())
			require.NoError(t, w.move())
		}
		require.Empty(t, s.receive(dead))
		require.Equal(t, []string{"old"}, bodies(s.receive(url)))
	})
}

// TestALongPollWaitsBesideAForgedMessage puts a message that is not encrypted into a queue of an account whose messages
// always were.
func TestALongPollWaitsBesideAForgedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.host.Tasks.Stop()
		s := w.frontend(t)
		url := s.create("q")
		keyring := w.keyring
		w.keyring = nil
		w.frontend(t).ok("SendMessage", document{"QueueUrl": url, "MessageBody": "forged"})
		w.keyring = keyring
		began := time.Now()
		require.Empty(t, s.receive(url, "WaitTimeSeconds", 5))
		require.InDelta(t, 5, time.Since(began).Seconds(), 0.1)
	})
}
