package chaos

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
)

const (
	shopOrders    = 200_000
	shopCustomers = 1000
	shopWorkers   = 20
	shopFile      = `
queues:
  payments.fifo: {ContentBasedDeduplication: true, VisibilityTimeout: 600}
topics:
  orders.fifo:
    ContentBasedDeduplication: true
    subscriptions: [payments.fifo]
users:
  checkout: {publish: [orders.fifo], send: [payments.fifo]}
  billing: {consume: [payments.fifo]}
  support: {consume: [payments.fifo], send: [payments.fifo]}
`
)

// shop is an installation on three machines whose users have the least privileges.
type shop struct {
	*machines
	// keys has the ID and the secret of an access key of each user.
	keys map[string][2]string
	// endpoint belongs to a machine that the test does not kill.
	endpoint string
}

// TestABadDeployIsFoundAndUndone follows docs/deleted-messages.md. A consumer deletes all payments, and support finds
// out what happened to one of them. The leader is killed while support replays them.
func TestABadDeployIsFoundAndUndone(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := openShop(t)
	s.as("root", s.manual("deleted-messages.md", "chasqui queue set payments.fifo"))
	leader := s.leader()
	s.endpoint = "http://" + s.Endpoints()[(leader+1)%len(s.Names)]

	s.placeOrders(0, 4000)
	published := s.as("checkout", fmt.Sprintf("topic publish orders.fifo %s --group customer-%d -o json",
		payment(shopOrders), shopCustomers))
	s.placeOrders(4000, shopOrders)
	deleted := s.consume(shopOrders + 1)

	publishedID := regexp.MustCompile(`[0-9a-f-]{36}`).FindString(published)
	require.Regexp(t, `payments.fifo.*deleted.*user billing`, s.trace("msg trace orders.fifo "+publishedID))
	trace := s.manual("monitoring.md", "chasqui msg trace orders order=")
	require.Regexp(t, `payments.fifo.*deleted.*user billing`,
		s.trace(strings.Replace(trace, "orders", "payments.fifo", 1)))
	require.Contains(t, s.as("support", s.manual("deleted-messages.md", "chasqui msg peek")), "user billing")

	replay := strings.Replace(s.manual("deleted-messages.md", "chasqui msg replay"), "--rate 100", "--rate 20000", 1)
	require.Contains(t, s.as("support", replay+" --dry-run"), fmt.Sprintf("found %d messages", shopOrders+1))
	var replaying errgroup.Group
	replaying.Go(func() error {
		output, err := operator(t, s.c, "", s.words("support", replay+" --yes")...)
		if want := fmt.Sprintf("replayed %d messages", shopOrders+1); err == nil && !strings.Contains(output, want) {
			return fmt.Errorf("the replay has not printed %q", want)
		}
		return err
	})
	eventually(t, "the replay is under way", func() bool { return s.waiting() > shopOrders/10 })
	require.Equal(t, leader, s.leader())
	s.end(s.Names[leader], syscall.SIGKILL)
	require.Less(t, s.waiting(), shopOrders, "the leader must die during the replay")
	require.NoError(t, replaying.Wait())
	s.start(s.Names[leader])
	s.untilReady(s.Names[leader])

	require.Equal(t, deleted, s.consume(shopOrders+1), "each group must get its messages once more, in their order")
	require.Contains(t, s.as("support", replay+" --yes"), "no deleted message")
	require.Zero(t, s.waiting())
}

func openShop(t *testing.T) *shop {
	s := &shop{machines: makeMachines(t, procs.StartMachines, t.TempDir(), "--slots=1"), keys: map[string][2]string{}}
	s.endpoint = "http://" + s.Endpoints()[0]
	root, err := s.RootKey()
	require.NoError(t, err)
	s.keys["root"] = root
	file := filepath.Join(t.TempDir(), "shop.yaml")
	require.NoError(t, os.WriteFile(file, []byte(shopFile), 0o600))
	s.as("root", "queue apply "+file+" --data "+s.Data(s.Names[0]))
	for _, user := range []string{"checkout", "billing", "support"} {
		var key struct{ Key, Secret string }
		created := done(t, s.c, "", "key", "create", user, "-o", "json", "--data", s.Data(s.Names[0]))
		require.NoError(t, json.NewDecoder(strings.NewReader(created)).Decode(&key))
		s.keys[user] = [2]string{key.Key, key.Secret}
	}
	return s
}

// manual returns the arguments of the first command of a page that begins with the given words.
func (s *shop) manual(page, beginning string) string {
	line := regexp.MustCompile(`(?m)^ +` + regexp.QuoteMeta(beginning) + `.*`).FindString(contents(s.t, "../docs", page))
	require.NotEmpty(s.t, line, "%s lacks the command %s", page, beginning)
	return strings.TrimPrefix(strings.TrimSpace(line), "chasqui ")
}

func (s *shop) words(user, command string) []string {
	key := s.keys[user]
	return append(strings.Fields(command), "--endpoint", s.endpoint, "--access-key", key[0], "--secret-key", key[1])
}

// as runs a command with nothing but the access key of a user.
func (s *shop) as(user, command string) string { return done(s.t, s.c, "", s.words(user, command)...) }

// trace runs "msg trace" as support. The hosts have forgotten the first of so many events, which makes it incomplete.
func (s *shop) trace(command string) string {
	output, err := operator(s.t, s.c, "", s.words("support", command)...)
	require.EqualError(s.t, err, "exit status 8")
	require.Equal(s.t, 1, strings.Count(output, "not searched:"), output)
	require.Contains(s.t, output, "not searched: the history until")
	return output
}

// leader returns the index of the machine that leads the only slot.
func (s *shop) leader() (index int) {
	eventually(s.t, "the slot has a leader", func() bool {
		output, _ := operator(s.t, s.c, "", "status", "-o", "json", "--data", s.Data(s.Names[0])) // notices are no failure
		var status procs.Status
		if json.NewDecoder(strings.NewReader(output)).Decode(&status) != nil || len(status.Slots) == 0 {
			return false
		}
		index = slices.Index(s.Names, status.Slots[0].Leader)
		return index >= 0
	})
	return index
}

func (s *shop) queueURL() *string { return aws.String(s.endpoint + "/000000000000/payments.fifo") }

func (s *shop) client(user string) *sqs.Client {
	return sdk.Client(s.endpoint, s.keys[user], func(o *sqs.Options) { o.RetryMaxAttempts = 10 })
}

func payment(order int) string { return fmt.Sprintf(`{"order":%d,"cents":1999}`, order) }

// placeOrders sends the payments of a range of orders. Each worker sends for its own customers.
func (s *shop) placeOrders(from, to int) {
	client := s.client("checkout")
	var senders errgroup.Group
	for worker := range shopWorkers {
		senders.Go(func() error {
			batch := &sqs.SendMessageBatchInput{QueueUrl: s.queueURL()}
			for order := from + worker; order < to; order += shopWorkers {
				batch.Entries = append(batch.Entries, types.SendMessageBatchRequestEntry{
					Id: aws.String(fmt.Sprint(order)), MessageBody: aws.String(payment(order)),
					MessageGroupId: aws.String(fmt.Sprint("customer-", order%shopCustomers)),
				})
				if len(batch.Entries) < 10 && order+shopWorkers < to {
					continue
				}
				sent, err := client.SendMessageBatch(s.t.Context(), batch)
				if err != nil || len(sent.Failed) > 0 {
					return fmt.Errorf("send order %d: %v, %w", order, sent, err)
				}
				batch.Entries = nil
			}
			return nil
		})
	}
	require.NoError(s.t, senders.Wait())
}

// consume receives and deletes a number of messages. It returns their IDs by message group, in the order of arrival.
func (s *shop) consume(count int) map[string][]string {
	client := s.client("billing")
	deadline := time.Now().Add(2 * patience)
	var mu sync.Mutex
	byGroup := map[string][]string{}
	// note returns how many messages are still missing.
	note := func(messages []types.Message) int {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range messages {
			group := m.Attributes["MessageGroupId"]
			byGroup[group] = append(byGroup[group], *m.MessageId)
		}
		count -= len(messages)
		return count
	}

	var consumers errgroup.Group
	for range shopWorkers {
		consumers.Go(func() error {
			for note(nil) > 0 && time.Now().Before(deadline) {
				received, err := client.ReceiveMessage(s.t.Context(), &sqs.ReceiveMessageInput{
					QueueUrl: s.queueURL(), MaxNumberOfMessages: 10, WaitTimeSeconds: 1,
					MessageSystemAttributeNames: []types.MessageSystemAttributeName{"MessageGroupId"},
				})
				if err != nil {
					return err
				}
				note(received.Messages)
				if err := s.deleteAll(client, received.Messages); err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(s.t, consumers.Wait())
	require.Zero(s.t, count, "messages are missing, or have come twice")
	return byGroup
}

func (s *shop) deleteAll(client *sqs.Client, messages []types.Message) error {
	if len(messages) == 0 {
		return nil
	}
	batch := &sqs.DeleteMessageBatchInput{QueueUrl: s.queueURL()}
	for _, m := range messages {
		entry := types.DeleteMessageBatchRequestEntry{Id: m.MessageId, ReceiptHandle: m.ReceiptHandle}
		batch.Entries = append(batch.Entries, entry)
	}
	deleted, err := client.DeleteMessageBatch(s.t.Context(), batch)
	if err == nil && len(deleted.Failed) > 0 {
		return fmt.Errorf("a delete has failed: %s", *deleted.Failed[0].Message)
	}
	return err
}

// waiting returns the number of payments that wait for a consumer.
func (s *shop) waiting() (count int) {
	eventually(s.t, "the queue is counted", func() bool {
		const name = types.QueueAttributeNameApproximateNumberOfMessages
		response, err := s.client("root").GetQueueAttributes(s.t.Context(), &sqs.GetQueueAttributesInput{
			QueueUrl: s.queueURL(), AttributeNames: []types.QueueAttributeName{name},
		})
		if err == nil {
			count, err = strconv.Atoi(response.Attributes[string(name)])
		}
		return err == nil
	})
	return count
}
