//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
)

// These tests follow "From development to production" in docs/one-machine.md.

// counter is a client that sends numbered messages, and remembers which were acknowledged.
type counter struct {
	*drill.Drill
	url *string

	mu           sync.Mutex // guards all below
	sent         int
	acknowledged []string
}

// use makes the client send with a key, and waits until some sends have succeeded.
func (c *counter) use(key [2]string) {
	c.Helper()
	client := c.Client(key)
	c.SQS = client
	c.Repeat("the counter", func(ctx context.Context) {
		c.sent++
		body := fmt.Sprint(c.sent)
		if _, err := client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: c.url, MessageBody: &body}); err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.acknowledged = append(c.acknowledged, body)
		}
	})
	before := len(c.bodies())
	c.Await(func() error {
		if len(c.bodies()) < before+3 {
			return fmt.Errorf("sends to %s fail", *c.url)
		}
		return nil
	})
}

func (c *counter) bodies() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acknowledged[:len(c.acknowledged):len(c.acknowledged)]
}

// check requires that the queue delivers each acknowledged message, and none twice.
func (c *counter) check() {
	c.Stop("the counter")
	var received []string
	for {
		got, err := c.SQS.ReceiveMessage(c.Context(), &sqs.ReceiveMessageInput{QueueUrl: c.url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 5, VisibilityTimeout: 3600})
		require.NoError(c, err)
		if len(got.Messages) == 0 {
			break
		}
		for _, message := range got.Messages {
			require.NotContains(c, received, *message.Body)
			received = append(received, *message.Body)
		}
	}
	require.Subset(c, received, c.bodies())
}

func TestOneDirectoryGoesFromDevelopmentToProduction(t *testing.T) {
	drill.SkipLong(t)
	const where = " --data 127.0.0.1 --listen 127.0.0.1:9324 --slots 1"
	const serve = "serve --alone --self 127.0.0.1" + where + drill.SmallJournal
	for _, c := range []struct{ name, first, account, region string }{
		{"dev", "dev" + where, drill.Account, "us-east-1"},
		{"no keys", serve + " --auth off --allow-anyone", drill.Account, "elasticmq"},
		{"no keys, another account", serve + " --auth off --allow-anyone", "111122223333", "eu-west-1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			drill.Run(t, "", func(d *drill.Drill) {
				names := " --account " + c.account + " --region " + c.region
				d.StartAndRead(drill.MachineA, c.first+names)
				d.Run("queue create orders")
				d.Run("queue create mail")
				d.Run("topic create news")
				d.Run("topic subscribe news mail")
				client := &counter{Drill: d, url: aws.String(drill.Endpoint + "/" + c.account + "/orders")}
				client.use([2]string{"any", "any"})
				if c.name == "dev" {
					d.Stop(drill.MachineA)
					d.Adopt(drill.MachineA, serve+" --auth off")
					client.use([2]string{"any", "any"})
					require.NotContains(d, d.Run("status"), "last good backup", "the adoption has deleted its backup")
				}

				// Access keys.
				printed := d.StartAndRead(drill.MachineA, serve+names)
				require.Contains(d, d.Said("queue ls --access-key any --secret-key any"), "InvalidClientTokenId")
				require.NotContains(d, d.Run(d.PrintedCommand(printed, "first access key: ")), "warning")
				key := drill.KeyIn(d.Run("context env"))
				client.use(key)

				// Backups, and a restore with all messages. The client pauses, because later sends would be lost.
				d.Stop("the counter")
				production := serve + names + " --backup-to backups"
				require.NotContains(d, d.StartAndRead(drill.MachineA, production), "first access key")
				awaitStatus(d, "the last good backup began")
				d.Stop(drill.MachineA)
				require.NoError(d, os.Rename(drill.MachineA, "lost"))
				d.StartAndRead(drill.MachineA, production+" --keyring lost/keyring")
				d.Run("restore backups --take-over")
				require.Equal(d, key, drill.KeyIn(d.Run("context env")))
				client.use(key)

				// Three machines.
				for _, name := range []string{drill.MachineB, drill.MachineC} {
					d.Machine(name, "--auth on --backup-to backups --join "+d.Run("host invite "+name+" --role all")+names)
				}
				awaitStatus(d, drill.SurvivesOne)
				d.StartAndRead(drill.MachineA, strings.Replace(production, "--alone", drill.ThreeHosts, 1))
				awaitStatus(d, drill.SurvivesOne)
				d.Stop(drill.MachineB)
				client.use(key)
				client.check()
				d.Run("topic publish news extra")
				require.Contains(d, d.Run("msg receive mail --wait 20s"), "extra")
			})
		})
	}
}

func TestARootKeyWarnsOfQueuesInOtherAccounts(t *testing.T) {
	const serve = "serve --alone --data data --slots 1 --listen 127.0.0.1:9324" + drill.SmallJournal
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("host", serve+" --auth off --account 111122223333")
		d.Run("queue create orders")
		require.Contains(d, d.StartAndRead("host", serve), "key create --root --account 111122223333")
		advice := regexp.MustCompile(`warning: .*: chasqui (.*)`).FindStringSubmatch(d.Run("key create --root"))
		require.NotNil(d, advice)
		d.Run(advice[1])
		require.Contains(d, d.Said("key create --root --account 444455556666 --file other"), "there is no account")
	})
}

func TestAnAdoptionThatFailsLosesNothing(t *testing.T) {
	const dev = "dev --slots 1 --auth on --data "
	const serve = "serve --alone --data data --slots 1 --listen 127.0.0.1:9324" + drill.SmallJournal
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("host", dev+"data")
		d.Run("queue create q -a ChasquiDelivery=atMostOnce")
		d.Run("msg send q first")
		_, err := d.Fails(serve + " --adopt-dev")
		require.ErrorContains(d, err, "runs a server on it")
		d.Stop("host")

		d.Free.Store(1 << 20) // too little for a new machine
		_, err = d.Fails(serve + " --adopt-dev")
		require.ErrorContains(d, err, `was not adopted, and "chasqui dev" can still use it`)
		require.NoDirExists(d, filepath.Join("data", datadir.AdoptingDir))
		require.Contains(d, d.Said("status"), "has started to convert")
		d.Free.Store(0)
		d.StartAndRead("host", dev+"data")
		d.Run("msg send q second")
		d.Stop("host")

		obstacle := filepath.Join("data", datadir.Journal)
		require.NoError(d, os.MkdirAll(filepath.Join(obstacle, "file"), 0o700))
		_, err = d.Fails(serve + " --adopt-dev")
		require.ErrorContains(d, err, "the next start continues it")
		_, err = d.Fails(dev + "data")
		require.ErrorContains(d, err, `created by "chasqui serve"`)
		require.NoError(d, os.RemoveAll(obstacle))

		for _, server := range []string{serve, dev + filepath.Join("data", datadir.BeforeAdoptionDir)} {
			d.StartAndRead("host", server)
			require.Regexp(d, `(?s)first.*second`, d.Run("msg receive q --wait 5s")+d.Run("msg receive q --wait 5s"))
		}
	})
}
