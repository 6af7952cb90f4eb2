package integrations_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"chasqui/chaos/sdk"
)

// clientFor returns a client for an endpoint as an example names it. Its connections go to the cluster of the test.
func (c *cluster) clientFor(endpoint, region string) *sqs.Client {
	return sdk.Client(endpoint, c.Key, func(o *sqs.Options) {
		o.Region = region
		o.HTTPClient = &http.Client{Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, c.Endpoint)
			},
		}}
	})
}

// readYAML reads the first document of a file.
func readYAML(t *testing.T, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, into))
}

// testKEDA does what getAwsSqsQueueLength does in pkg/scalers/aws_sqs_queue_scaler.go of github.com/kedacore/keda. KEDA
// itself needs Kubernetes.
func (c *cluster) testKEDA(t *testing.T) {
	var object struct {
		Spec struct {
			Triggers []struct{ Metadata map[string]string }
		}
	}
	readYAML(t, "keda/scaledobject.yaml", &object)
	trigger := object.Spec.Triggers[0].Metadata
	client, queue := c.clientFor(trigger["awsEndpoint"], trigger["awsRegion"]), aws.String(trigger["queueURL"])

	_, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("letters")})
	require.NoError(t, err)
	for range 3 {
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: queue, MessageBody: aws.String("a letter")})
		require.NoError(t, err)
	}
	received, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: queue, WaitTimeSeconds: 20})
	require.NoError(t, err)
	require.Len(t, received.Messages, 1)

	names := []types.QueueAttributeName{types.QueueAttributeNameApproximateNumberOfMessages,
		types.QueueAttributeNameApproximateNumberOfMessagesNotVisible}
	answer, err := client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: queue,
		AttributeNames: names})
	require.NoError(t, err)
	length := 0
	for _, name := range names {
		number, err := strconv.Atoi(answer.Attributes[string(name)])
		require.NoError(t, err, name)
		length += number
	}
	require.Equal(t, 3, length, "messages that wait or are worked on")
}

// testSpring does what Spring Cloud AWS does for an SqsTemplate and an @SqsListener of a queue that does not exist yet.
// The classes named below are in spring-cloud-aws-sqs of github.com/awspring/spring-cloud-aws.
func (c *cluster) testSpring(t *testing.T) {
	var application struct {
		Spring struct {
			Cloud struct {
				AWS struct {
					Region struct{ Static string }
					SQS    struct{ Endpoint string }
				}
			}
		}
	}
	readYAML(t, "spring/application.yml", &application)
	settings := application.Spring.Cloud.AWS
	client, name := c.clientFor(settings.SQS.Endpoint, settings.Region.Static), aws.String("invoices")

	// QueueAttributesResolver
	_, err := client.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: name})
	var absent *types.QueueDoesNotExist
	require.ErrorAs(t, err, &absent)
	queue, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: name, Attributes: map[string]string{}})
	require.NoError(t, err)

	// SqsTemplate
	text := func(value string) types.MessageAttributeValue {
		return types.MessageAttributeValue{DataType: aws.String("String"), StringValue: &value}
	}
	attributes := map[string]types.MessageAttributeValue{"JavaType": text("org.example.Invoice"),
		"contentType": text("application/json")}
	_, err = client.SendMessage(t.Context(), &sqs.SendMessageInput{
		QueueUrl: queue.QueueUrl, MessageBody: aws.String(`{"total":12}`), MessageAttributes: attributes,
	})
	require.NoError(t, err)

	// AbstractSqsMessageSource asks for system attributes by the old parameter, AttributeNames.
	received, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: queue.QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 10, MessageAttributeNames: []string{"All"},
		//lint:ignore SA1019 Spring sends it.
		AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameAll},
	})
	require.NoError(t, err)
	require.Len(t, received.Messages, 1)
	message := received.Messages[0]
	require.Equal(t, attributes, message.MessageAttributes)
	require.Equal(t, "1", message.Attributes["ApproximateReceiveCount"])

	// SqsAcknowledgementExecutor
	deleted, err := client.DeleteMessageBatch(t.Context(), &sqs.DeleteMessageBatchInput{QueueUrl: queue.QueueUrl,
		Entries: []types.DeleteMessageBatchRequestEntry{
			{Id: aws.String("0b0c8b0e-5f0e-4a43-9d6e-3f3f0a7c1a55"), ReceiptHandle: message.ReceiptHandle},
		}})
	require.NoError(t, err)
	require.Len(t, deleted.Successful, 1)
	require.True(t, c.isEmpty(t, "invoices"))
}
