//go:build unix

package commands_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
)

// overtaken runs a command, and a colleague's step just before the command's first request with an action.
func overtaken(d *drill.Drill, command, action string, colleague func()) string {
	d.Helper()
	const address = "127.0.0.9:8080"
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:9324"})
	proxy.Transport = d.Browser().Transport
	var came atomic.Bool
	d.Application(address, nil, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(d, err)
		if strings.Contains(r.Header.Get("X-Amz-Target")+string(body), action) && !came.Swap(true) {
			colleague()
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	})
	defer d.Stop(address)
	said := d.Said(command + " --endpoint http://" + address)
	require.True(d, came.Load(), "%s: %s", command, said)
	return said
}

func connect(d *drill.Drill) *access.Connection {
	service := access.Service{Endpoint: drill.Endpoint, Region: "us-east-1", AccessKey: access.AnyKey,
		SecretKey: access.AnyKey, Timeout: time.Minute, Transport: d.Browser().Transport.(*http.Transport)}
	return service.Connect(0)
}

func TestACommandKeepsAConcurrentChange(t *testing.T) {
	const ofQueue, ofSubscription, done = "SetQueueAttributes", "SetSubscriptionAttributes", "<nil>"
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for i, c := range []struct{ before, command, action, colleague, says, show, shows string }{
			{"", "topic subscribe a# q#", ofQueue, "topic subscribe b# q#", done, "queue show q#", ":b#.*:a#"},
			{"", "queue apply policy.yaml", ofQueue, "topic subscribe b# q#", done, "queue show q#", "Mine.*:b#"},
			{"", "topic subscribe a# q#", "=Subscribe", "queue apply policy.yaml", done, "queue show q#", "Mine.*:a#"},
			{"topic subscribe a# q#;topic unsubscribe a# q#", "queue apply policy.yaml", ofQueue, "topic subscribe a# q#",
				done, "queue show q#", "Mine.*:a#"},
			{"queue set q# --dlq old", "queue set q# --max-receives 9", ofQueue, "queue set q# --dlq new", done,
				"queue show q#", `:new","maxReceiveCount":9`},
			{"queue set q# --dlq old", "queue set q# --dlq new", ofQueue, "queue set q# --max-receives 9", done,
				"queue show q#", `:new","maxReceiveCount":9`},
			{"", "schedule create s --cron '0 3 * * *' --queue q# x", ofQueue, "queue set q# ChasquiMaximumDelay=2d", done,
				"queue show q#", "MaximumDelay +172800"},
			{"", "queue webhook q#", ofQueue, "queue webhook q# --format github", "run the command again",
				"queue show q#", "github"},
			{"", "topic webhook a#", "SetTopicAttributes", "topic webhook a# --format github", "run the command again",
				"topic show a#", "github"},
			{`topic subscribe a# q# --filter {"x":[1]}`, `topic set-subscription a# q# --filter {"y":[1]}`, ofSubscription,
				`topic set-subscription a# q# --raw --filter-body {"z":[1]}`, done, "topic show a#", `raw messages +{"y"`},
			{"topic subscribe a# q#", "topic subscribe a# q# --raw", ofSubscription,
				"topic set-subscription a# q# --dead-letter new", "removes the dead-letter queue new", "topic show a#", "raw"},
			{"queue set q# ChasquiSourceUrl=http://127.0.0.9:1/1/old", "move end q# --force", ofQueue,
				"queue set q# ChasquiSourceUrl=http://127.0.0.9:1/1/new", "run the command again", "queue show q#", "1/new"},
		} {
			own := strings.NewReplacer("#", fmt.Sprint(i)).Replace
			d.Write("policy.yaml", own(`queues: {q#: {policy: {Statement: {Sid: Mine, Resource: "*", Effect: Allow, `+
				`Principal: {AWS: "000000000000"}, Action: "sqs:ReceiveMessage"}}}}`))
			setup := strings.TrimSuffix("queue create q#;topic create a#;topic create b#;"+c.before, ";")
			for command := range strings.SplitSeq(own(setup), ";") {
				d.Run(command)
			}
			said := overtaken(d, own(c.command), c.action, func() { assert.Contains(d, d.Said(own(c.colleague)), done) })
			assert.Contains(d, said, c.says, c.command)
			assert.Regexp(d, own(c.shows), d.Run(own(c.show)), c.command)
		}
		d.Run("queue create all")
		var commands sync.WaitGroup
		for i := range 10 {
			commands.Go(func() { assert.Contains(d, d.Said(fmt.Sprintf("topic subscribe b%d all", i)), done) })
		}
		commands.Wait()
		require.Equal(d, 10, strings.Count(d.Run("queue show all"), "aws:SourceArn"))
	})
}

func TestAPreconditionNamesValuesAsTheyWereRead(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		c, ctx := connect(d), d.Context()
		queue, topic := d.Run("queue create q.fifo --dlq dead.fifo"), d.Run("topic create t.fifo")
		subscription := regexp.MustCompile(topic + `:[\w-]+`).FindString(
			d.Run(`topic subscribe t.fifo q.fifo --filter {"a":[1]} -o json`))
		ofQueue, err := c.Attributes(ctx, &queue)
		require.NoError(d, err)
		ofTopic, err := c.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &topic})
		require.NoError(d, err)
		ofSubscription, err := c.Topics.GetSubscriptionAttributes(ctx,
			&sns.GetSubscriptionAttributesInput{SubscriptionArn: &subscription})
		require.NoError(d, err)
		check := func(read map[string]string, names string, set func(value string, u access.Unchanged) error) {
			u := access.AsRead(read, strings.Fields(names)...)
			for name := range u {
				stale := maps.Clone(u)
				stale[name] += "x"
				require.ErrorContains(d, set("1", stale), name+" has been changed")
			}
			require.NoError(d, set("1", u))
			require.NoError(d, set("1", u), "a repeat")
			require.ErrorContains(d, set("2", u), "PreconditionFailed")
			for _, name := range []string{"Polcy", "ChasquiWebhookSecret", "Token", "a b"} {
				require.ErrorContains(d, set("2", access.Unchanged{name: ""}), "Invalid header")
			}
		}
		check(ofQueue, "DelaySeconds Policy RedrivePolicy KmsMasterKeyId", func(value string, u access.Unchanged) error {
			return c.Change(ctx, queue, map[string]string{"DelaySeconds": value}, u)
		})
		check(ofTopic.Attributes, "DisplayName Policy FifoTopic ContentBasedDeduplication",
			func(value string, u access.Unchanged) error {
				_, err := c.Topics.SetTopicAttributes(ctx, &sns.SetTopicAttributesInput{TopicArn: &topic,
					AttributeName: aws.String("DisplayName"), AttributeValue: &value}, u.InSNS)
				return err
			})
		check(ofSubscription.Attributes, "FilterPolicy FilterPolicyScope RawMessageDelivery RedrivePolicy",
			func(value string, u access.Unchanged) error {
				_, err := c.Topics.SetSubscriptionAttributes(ctx, &sns.SetSubscriptionAttributesInput{
					SubscriptionArn: &subscription, AttributeName: aws.String("FilterPolicy"),
					AttributeValue: aws.String(`{"b":[` + value + `]}`)}, u.InSNS)
				return err
			})
		c.SkipReview()
		_, err = c.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: &queue}, access.Unchanged{"Policy": ""}.InSQS)
		require.ErrorContains(d, err, "Invalid header")
	})
}
