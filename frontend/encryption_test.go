package frontend

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/encryption"
	"chasqui/frontend/frontendtest"
	"chasqui/node/filler"
)

// marker is in everything of a message that must not be readable behind the frontend.
const marker = "canary-7f3a"

// commandsWithout checks that no command so far contains any of the texts.
func (w *world) commandsWithout(t *testing.T, texts ...string) {
	t.Helper()
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for i := range w.Commands {
		for _, text := range texts {
			require.NotContains(t, string(w.Commands[i].Encode()), text, "%v", w.Commands[i].Kind)
		}
	}
}

func TestMessagesAreSealedBehindTheFrontend(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": marker, "MessageGroupId": "g",
		"MessageDeduplicationId":  marker,
		"MessageAttributes":       document{marker: document{"DataType": "String", "StringValue": marker}},
		"MessageSystemAttributes": document{"AWSTraceHeader": document{"DataType": "String", "StringValue": marker}}})
	s.OK("SendMessageBatch",
		document{"QueueUrl": url, "Entries": []document{{"Id": "a", "MessageBody": marker, "MessageGroupId": "g"}}})
	messages := s.Receive(url, "MessageAttributeNames", []string{"All"}, "MessageSystemAttributeNames", []string{"All"})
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
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "other", "MessageGroupId": "g",
		"MessageDeduplicationId": hash})
	require.Equal(t, "2", s.OK("GetQueueAttributes", document{"QueueUrl": url,
		"AttributeNames": []string{"All"}})["Attributes"].(document)["ApproximateNumberOfMessagesNotVisible"])
}

func TestTheLargestMessageFitsWhenSealed(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	attributes := document{}
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"} {
		attributes[name] = document{"DataType": "String", "StringValue": "x"}
	}
	body := filler.Text(1<<20 - 10*(1+6+1))
	send := document{"QueueUrl": url, "MessageBody": body, "MessageAttributes": attributes}
	s.OK("SendMessage", send)
	require.Equal(t, []string{body}, frontendtest.Bodies(s.Receive(url)))
	send["MessageBody"] = body + "x"
	require.Contains(t, s.Fails("SendMessage", send), "Message must be shorter than 1048576 bytes")
}

// TestMessagesFromBeforeAreReceived upgrades a system whose frontends had no keyring.
func TestMessagesFromBeforeAreReceived(t *testing.T) {
	w := newWorld(t)
	keyring := w.Keyring
	w.Keyring = nil
	before := w.frontend(t)
	standard, fifo := before.Create("q"), before.Create("q.fifo", "FifoQueue", "true")
	before.OK("SendMessage", document{"QueueUrl": standard, "MessageBody": "plain"})
	send := document{"QueueUrl": fifo, "MessageBody": "once", "MessageGroupId": "g", "MessageDeduplicationId": "d"}
	first := before.OK("SendMessage", send)
	w.Keyring = keyring
	require.True(t, w.Pause(2*time.Millisecond), "the queues are older than the account's first data key")
	s := w.frontend(t)
	s.OK("SendMessage", document{"QueueUrl": standard, "MessageBody": "sealed"})
	require.ElementsMatch(t, []string{"plain", "sealed"}, frontendtest.Bodies(s.Receive(standard)))
	require.Equal(t, first["SequenceNumber"], s.OK("SendMessage", send)["SequenceNumber"],
		"a send is repeated across the upgrade")
	require.Equal(t, []string{"once"}, frontendtest.Bodies(s.Receive(fifo)))

	// A frontend without a keyring gets no encrypted message, and takes none away.
	s.OK("SendMessage", document{"QueueUrl": standard, "MessageBody": "sealed too"})
	require.Contains(t, before.Fails("ReceiveMessage", document{"QueueUrl": standard}), "no keyring")
	require.Equal(t, []string{"sealed too"}, frontendtest.Bodies(s.Receive(standard)))
}

// TestAForeignKeyringTakesNothing uses queues of every delivery from a frontend with another keyring.
func TestAForeignKeyringTakesNothing(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	own := w.Keyring
	var err error
	w.Keyring, err = encryption.NewKeyring(w.Host.Random)
	require.NoError(t, err)
	foreign := w.frontend(t)
	w.Keyring = own
	for _, delivery := range []string{"atLeastOnce", "atMostOnce", "exactlyOnce"} {
		url := s.Create(delivery, "ChasquiDelivery", delivery)
		send := document{"QueueUrl": url, "MessageBody": "m"}
		if delivery == "exactlyOnce" {
			send["MessageDeduplicationId"] = "d"
		}
		s.OK("SendMessage", send)
		for range 3 {
			require.Contains(t, foreign.Fails("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20}),
				"not carried out")
		}
		require.Contains(t, foreign.Fails("SendMessage", send), "not carried out")
		messages := s.Receive(url, "MessageSystemAttributeNames", []string{"All"})
		require.Equal(t, []string{"m"}, frontendtest.Bodies(messages))
		require.Equal(t, "1", messages[0]["Attributes"].(document)["ApproximateReceiveCount"])
	}
}

func TestDeadLettersStayReadable(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	dead := s.Create("dead")
	source := s.Create("q", "VisibilityTimeout", "0",
		"RedrivePolicy", `{"maxReceiveCount":1,"deadLetterTargetArn":"arn:aws:sqs:us-west-2:`+testAccount+`:dead"}`)
	s.OK("SendMessage", document{"QueueUrl": source, "MessageBody": marker})
	require.Len(t, s.Receive(source), 1)
	require.Empty(t, s.Receive(source))
	s.OK("DeleteQueue", document{"QueueUrl": source})
	require.Equal(t, []string{marker}, frontendtest.Bodies(w.frontend(t).Receive(dead)))
	w.commandsWithout(t, marker)
}

func TestDataKeysAreKnownWhileMetadataIsAway(t *testing.T) {
	w := newWorld(t)
	s, late := w.frontend(t), w.frontend(t)
	url := s.Create("q")
	late.OK("GetQueueUrl", document{"QueueName": "q"})
	w.Mu.Lock()
	w.Unreachable = true
	w.Mu.Unlock()
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	require.Contains(t, late.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": "m"}), "not carried out")
	require.Equal(t, []string{"m"}, frontendtest.Bodies(s.Receive(url)))
}

// TestADamagedMessageIsLeftOut changes a bit of one message of three.
func TestADamagedMessageIsLeftOut(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	sends := 0
	w.Refuse = func(_ uint16, command *queue.Command) error {
		if command.Kind == queue.KindSend {
			if sends++; sends == 3 { // the first one came too early for the partition, and was repeated
				command.Sends[0].Body[40] ^= 1
			}
		}
		return nil
	}
	for _, body := range []string{"a", "b", "c"} {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body})
	}
	require.Equal(t, []string{"a", "c"}, frontendtest.Bodies(s.Receive(url)))
	require.NotEmpty(t, w.Host.Problems.Problems())
}

// TestKeyErrorsAreThoseOfSQS uses queues whose KMS keys cannot be used. Others go on.
func TestKeyErrorsAreThoseOfSQS(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	keys := encryption.NewDataKeys(w.Host, w, w.Keyring,
		map[string]encryption.KMS{"alias/shop": frontendtest.RefusingKMS{}})
	t.Cleanup(keys.Close)
	s.EnableEncryption(keys)
	for key, want := range map[string]string{
		"alias/shop": "Bad Request KmsAccessDenied: permission denied",
		"alias/missing": "Bad Request KmsNotFound: No key named alias/missing is configured. Add it with --kms when you " +
			"start chasqui.",
	} {
		url := s.Create("q-"+key[len("alias/"):], "KmsMasterKeyId", key)
		require.Equal(t, want, s.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": "m"}))
		require.Empty(t, s.Receive(url))
	}
	url := s.Create("q", "KmsMasterKeyId", "alias/aws/sqs")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	require.Equal(t, []string{"m"}, frontendtest.Bodies(s.Receive(url)))
}

// TestABacklogUnderAnotherKeyIsDelivered has a queue leave its KMS key. The next frontend has not unwrapped this key,
// and the queue is never empty.
func TestABacklogUnderAnotherKeyIsDelivered(t *testing.T) {
	w := newWorld(t)
	start := func() *testServer {
		s := w.frontend(t)
		keys := encryption.NewDataKeys(w.Host, w, w.Keyring,
			map[string]encryption.KMS{"alias/shop": frontendtest.WrappingKMS{}})
		t.Cleanup(keys.Close)
		s.EnableEncryption(keys)
		return s
	}
	before := start()
	url := before.Create("q", "KmsMasterKeyId", "alias/shop")
	before.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "oldest"})
	before.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"KmsMasterKeyId": ""}})
	s := start()
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "newer"})
	require.Eventually(t, func() bool {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "newer"})
		return frontendtest.Bodies(s.Receive(url, "MaxNumberOfMessages", 1))[0] == "oldest"
	}, time.Minute, time.Millisecond)
}

// TestADeadLetterFromBeforeIsKept moves a message from before the upgrade to its dead-letter queue and back, again and
// again. Each move begins a new retention.
func TestADeadLetterFromBeforeIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.Host.Tasks.Stop()
		keyring := w.Keyring
		w.Keyring = nil
		before := w.frontend(t)
		dead := before.Create("dead", "MessageRetentionPeriod", "1209600")
		url := before.Create("q", "MessageRetentionPeriod", "1209600", "VisibilityTimeout", "0",
			"RedrivePolicy", `{"maxReceiveCount":1,"deadLetterTargetArn":"arn:aws:sqs:us-west-2:`+testAccount+`:dead"}`)
		before.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "old"})
		w.Keyring = keyring
		s := w.frontend(t)
		for range 4 {
			require.Equal(t, []string{"old"}, frontendtest.Bodies(s.Receive(url)))
			require.Empty(t, s.Receive(url), "it moves")
			time.Sleep(13 * 24 * time.Hour)
			s.OK("StartMessageMoveTask", document{"SourceArn": "arn:aws:sqs:us-west-2:" + testAccount + ":dead"})
			require.NoError(t, w.Move())
			require.NoError(t, w.Move())
		}
		require.Empty(t, s.Receive(dead))
		require.Equal(t, []string{"old"}, frontendtest.Bodies(s.Receive(url)))
	})
}

// TestALongPollWaitsBesideAForgedMessage puts a message that is not encrypted into a queue of an account whose messages
// always were.
func TestALongPollWaitsBesideAForgedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.Host.Tasks.Stop()
		s := w.frontend(t)
		url := s.Create("q")
		keyring := w.Keyring
		w.Keyring = nil
		w.frontend(t).OK("SendMessage", document{"QueueUrl": url, "MessageBody": "forged"})
		w.Keyring = keyring
		began := time.Now()
		require.Empty(t, s.Receive(url, "WaitTimeSeconds", 5))
		require.InDelta(t, 5, time.Since(began).Seconds(), 0.1)
	})
}
