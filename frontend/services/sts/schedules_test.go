package sts_test

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

func TestAScheduleBelongsToItsUserOrRole(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	w.Set("ann", "", func(i *catalog.Identity) {
		i.Policies = map[string]string{"send": `{"Statement":{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*"}}`}
	})
	setLevel := func(level int) {
		w.Mu.Lock()
		defer w.Mu.Unlock()
		for i := range w.Slots {
			w.Slots[i].SetLevel(level)
		}
	}
	setLevel(12)
	_, endpoint := protect(w)
	root, ann := sdk.Client(endpoint, [2]string{"ROOT", "secret"}), sdk.Client(endpoint, [2]string{"ANN", "secret"})
	session := func(name string) *sqs.Client {
		key, err := stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(),
			&awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: &name})
		require.NoError(t, err)
		return queuesOf(endpoint, key)
	}
	made, err := root.CreateQueue(t.Context(),
		&sqs.CreateQueueInput{QueueName: aws.String("q"), Attributes: map[string]string{"ChasquiMaximumDelay": "86400"}})
	require.NoError(t, err)
	put := func(by *sqs.Client, name, body string) error {
		_, err := by.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: &body,
			MessageAttributes: map[string]types.MessageAttributeValue{
				protocol.ScheduleAttribute: {DataType: aws.String("String"), StringValue: aws.String(name + "; 0 3 1 1 *")}}})
		return err
	}
	require.NoError(t, put(ann, "nightly", "old"))
	require.NoError(t, put(session("pod-1"), "nightly", "old"), "an earlier level must keep its result")
	require.NoError(t, put(ann, "weekly", "old"))

	setLevel(13)
	for name, other := range map[string]*sqs.Client{"nightly": ann, "weekly": session("pod-1")} {
		require.ErrorContains(t, put(other, name, "stolen"), "belongs to another user or role")
		require.ErrorContains(t, put(root, name, "stolen"), "belongs to another user or role")
	}
	require.NoError(t, put(session("pod-2"), "nightly", "new"))
	require.NoError(t, put(ann, "weekly", "new"))
	got, err := root.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: made.QueueUrl,
		AttributeNames: []types.QueueAttributeName{"ChasquiSchedules"}})
	require.NoError(t, err)
	listed := got.Attributes["ChasquiSchedules"]
	require.Equal(t, 2, strings.Count(listed, `"body":`), listed)
	require.Equal(t, 2, strings.Count(listed, `"body":"new"`), listed)
}
