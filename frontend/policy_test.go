package frontend

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
)

func TestAStoredPolicyCanBeDeclaredAgain(t *testing.T) {
	const ofTopic = `{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage"}`
	for _, elements := range []string{
		`"NotAction":"sqs:Purge"`,
		`"Action":"*","NotResource":"arn:aws-cn:sqs:*"`,
		`"Action":"*","Condition":{"StringLike":{"aws:SourceOrgPaths":"o-x/*"}}`,
		`"Action":"*","Condition":{"NumericLessThan":{"aws:EpochTime":1}}`,
	} {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		root.May("CreateQueue", document{"QueueName": "q"})
		old := `{"Effect":"Allow","Principal":"*",` + elements + `}`
		root.MayNot("SetQueueAttributes", frontendtest.PolicyOfQ(old))
		w.frontend(t).OK("SetQueueAttributes", frontendtest.PolicyOfQ(old)) // as an earlier version took it

		root.May("CreateQueue", document{"QueueName": "q", "Attributes": frontendtest.PolicyOfQ(old)["Attributes"]})
		root.May("SetQueueAttributes", frontendtest.PolicyOfQ(ofTopic, `{`+elements+`, "Principal":"*", "Effect":"Allow"}`))
		root.May("SetQueueAttributes", frontendtest.PolicyOfQ(old))
		problems := w.Host.Problems.Problems()
		require.Len(t, problems, 1)
		require.False(t, problems[0].Code.Unhealthy())
		require.Contains(t, root.MayNot("SetQueueAttributes",
			frontendtest.PolicyOfQ(old, strings.NewReplacer("Send", "Sent", "Allow", "Deny").Replace(ofTopic))),
			"Statement 2: unknown action")
	}
}

func TestAPolicyThatIsDeclaredAgainKeepsTheIDOfADeletedUser(t *testing.T) {
	identities, root, ann, _ := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	set := frontendtest.PolicyOfQ(`{"Effect":"Allow","Action":"*","Principal":{"AWS":"arn:aws:iam::` + testAccount + `:user/ann"}}`)
	root.May("SetQueueAttributes", set)
	identities.Set(func() { delete(identities.Policies, testAccount+"/ann") })
	root.May("SetQueueAttributes", set)
	identities.Set(func() { identities.Policies[testAccount+"/ann"], identities.UserID = nil, "CHSU2" })
	ann.MayNot("SendMessage", document{"QueueUrl": frontendtest.URLOfQ, "MessageBody": "a"})
}

func TestAnAllowWithoutEffectIsStoredWithANotice(t *testing.T) {
	w := newWorld(t)
	_, root, ann, _ := protected(t, w)
	root.May("CreateQueue", document{"QueueName": "q"})
	root.May("SetQueueAttributes", frontendtest.PolicyOfQ(`{"Effect":"Allow","Principal":"*","Action":"kms:Decrypt"}`))
	require.Contains(t, w.Host.Problems.Problems()[0].Text, "kms:decrypt")
	ann.MayNot("SendMessage", document{"QueueUrl": frontendtest.URLOfQ, "MessageBody": "a"})
}
