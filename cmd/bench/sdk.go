package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/chaos/load"
	"chasqui/chaos/sdk"
)

const sdkBatch = 10

// sdkClient is a load.Client that uses the AWS SDK for Go. It is not in package bench, so that the module chaos/peers
// does not depend on the SDK.
type sdkClient struct {
	api    *sqs.Client
	url    string
	bodies *load.Source
}

func newSDKClient(service load.SQS, url string, number int, bodies load.Bodies) load.Client {
	endpoint := "http://" + service.Endpoints[number%len(service.Endpoints)]
	api := sdk.Client(endpoint, [2]string{service.Key.ID, service.Key.Secret})
	return &sdkClient{api: api, url: url, bodies: bodies.Source(number)}
}

// Send implements load.Client.
func (c *sdkClient) Send(due time.Time) (int, error) {
	request := &sqs.SendMessageBatchInput{QueueUrl: &c.url}
	for i := range sdkBatch {
		body := string(c.bodies.Append(nil, due))
		entry := types.SendMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), MessageBody: &body}
		request.Entries = append(request.Entries, entry)
	}
	response, err := c.api.SendMessageBatch(context.Background(), request)
	if err != nil {
		return 0, err
	}
	if len(response.Failed) > 0 {
		return 0, fmt.Errorf("%d of %d messages were rejected", len(response.Failed), sdkBatch)
	}
	return len(response.Successful), nil
}

// ReceiveDelete implements load.Client.
func (c *sdkClient) ReceiveDelete(arrived func(time.Time)) (int, error) {
	ctx := context.Background()
	receive := &sqs.ReceiveMessageInput{QueueUrl: &c.url, MaxNumberOfMessages: sdkBatch, WaitTimeSeconds: 1}
	received, err := c.api.ReceiveMessage(ctx, receive)
	if err != nil || len(received.Messages) == 0 {
		return 0, err
	}
	request := &sqs.DeleteMessageBatchInput{QueueUrl: &c.url}
	for i, m := range received.Messages {
		if arrived != nil {
			load.ReadStamp([]byte(*m.Body), arrived)
		}
		entry := types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle}
		request.Entries = append(request.Entries, entry)
	}
	response, err := c.api.DeleteMessageBatch(ctx, request)
	if err != nil {
		return 0, err
	}
	if len(response.Failed) > 0 {
		return 0, fmt.Errorf("%d of %d deletes failed", len(response.Failed), len(request.Entries))
	}
	return len(response.Successful), nil
}

// Close implements load.Client. The SDK closes idle connections by itself.
func (*sdkClient) Close() {}
