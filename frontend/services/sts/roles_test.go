package sts_test

import (
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	ststypes "github.com/aws/aws-sdk-go-v2/service/sts/types"
	smithy "github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/chaos/sdk"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/nodetest"
)

// endedCodes are the codes for sessions that have ended.
var endedCodes = []string{"InvalidClientTokenId", "ExpiredToken"}

// protect returns a frontend that knows the identities of the world, and its URL.
func protect(w *servicetest.RoleWorld, adjust ...func(*servicetest.Setup)) (s *servicetest.Server, endpoint string) {
	s = w.Protected(adjust...)
	return s, w.ListenTCP(w.T, s)
}

func queuesOf(endpoint string, key *awssts.AssumeRoleOutput) *sqs.Client {
	return sdk.Client(endpoint, [2]string{}, func(o *sqs.Options) {
		o.RetryMaxAttempts = 1
		o.Credentials = credentials.NewStaticCredentialsProvider(*key.Credentials.AccessKeyId,
			*key.Credentials.SecretAccessKey, *key.Credentials.SessionToken)
	})
}

func assume(t *testing.T, endpoint, policy string) *awssts.AssumeRoleOutput {
	t.Helper()
	request := &awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1")}
	if policy != "" {
		request.Policy = &policy
	}
	answer, err := stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(), request)
	require.NoError(t, err)
	return answer
}

func codeOf(t *testing.T, err error) string {
	t.Helper()
	var refused smithy.APIError
	require.ErrorAs(t, err, &refused)
	return refused.ErrorCode()
}

// awaitEnded waits until the frontend rejects the session of a client. The tests of package identities bound that delay
// in virtual time.
func awaitEnded(t *testing.T, queues *sqs.Client) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, err := queues.ListQueues(t.Context(), nil)
		rejection, ok := errors.AsType[smithy.APIError](err)
		return ok && slices.Contains(endedCodes, rejection.ErrorCode())
	}, time.Minute, 50*time.Millisecond, "the session ends")
}

func TestAUserHasASessionOfARole(t *testing.T) {
	t.Parallel()
	w := servicetest.NewRoleWorld(t)
	_, endpoint := protect(w)
	_, other := protect(w)
	key := assume(t, endpoint, "")
	require.Equal(t, "arn:aws:sts::"+testAccount+":assumed-role/deploy/pod-1", *key.AssumedRoleUser.Arn)
	require.WithinDuration(t, time.Now().Add(time.Hour), *key.Credentials.Expiration, time.Minute)
	who, err := stsClient(other, *key.Credentials.AccessKeyId, *key.Credentials.SecretAccessKey,
		*key.Credentials.SessionToken).GetCallerIdentity(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, *key.AssumedRoleUser.Arn, *who.Arn)
	require.Equal(t, "role/deploy:pod-1", *who.UserId)

	queues := queuesOf(other, key)
	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	send := &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: aws.String("a")}
	_, err = queues.SendMessage(t.Context(), send)
	require.NoError(t, err)

	narrow := queuesOf(endpoint, assume(t, endpoint,
		`{"Statement":{"Effect":"Allow","Action":"sqs:ReceiveMessage","Resource":"*"}}`))
	_, err = queues.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: made.QueueUrl,
		Attributes: map[string]string{"Policy": `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sqs:*",` +
			`"Principal":{"AWS":"` + servicetest.RoleARN + `"}}}`}})
	require.NoError(t, err)
	_, err = narrow.SendMessage(t.Context(), send)
	require.ErrorContains(t, err, "User: arn:aws:sts::"+testAccount+":assumed-role/deploy/pod-1 is not authorized to "+
		"perform: sqs:sendmessage")
	require.ErrorContains(t, err, "because no session policy allows")
	received, err := narrow.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl})
	require.NoError(t, err)
	require.Len(t, received.Messages, 1)

	w.SetRole(func(i *catalog.Identity) { i.Policies = nil })
	_, err = queues.SendMessage(t.Context(), send)
	require.NoError(t, err, "the queue allows it")
	_, err = queues.ListQueues(t.Context(), nil)
	for until := time.Now().Add(5 * time.Second); err == nil && time.Now().Before(until); {
		_, err = queues.ListQueues(t.Context(), nil)
	}
	require.Contains(t, codeOf(t, err), "AccessDenied")
}

func TestAPolicyCanNameOneSessionOfARole(t *testing.T) {
	t.Parallel()
	w := servicetest.NewRoleWorld(t)
	w.SetRole(func(i *catalog.Identity) { i.Policies = nil })
	_, endpoint := protect(w)
	root := sdk.Client(endpoint, [2]string{"ROOT", "secret"})
	made, err := root.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	policyFor := func(session string) string {
		return `{"Statement":{"Effect":"Allow","Action":"sqs:SendMessage",` +
			`"Principal":{"AWS":"arn:aws:sts::` + testAccount + `:assumed-role/` + session + `"}}}`
	}
	allow := func(client *sqs.Client, session string) error {
		_, err := client.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: made.QueueUrl,
			Attributes: map[string]string{"Policy": policyFor(session)}})
		return err
	}
	send := func() error {
		_, err := queuesOf(endpoint, assume(t, endpoint, "")).SendMessage(t.Context(),
			&sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: aws.String("a")})
		return err
	}
	require.ErrorContains(t, allow(root, "missing/pod-1"), "There is no")
	require.Error(t, allow(root, "deploy/*"))
	require.NoError(t, allow(root, "deploy/pod-2"))
	require.ErrorContains(t, send(), "AccessDenied")
	require.NoError(t, allow(root, "deploy/pod-1"))
	require.NoError(t, send())
	shown, err := root.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: made.QueueUrl,
		AttributeNames: []types.QueueAttributeName{"Policy"}})
	require.NoError(t, err)
	require.JSONEq(t, policyFor("deploy/pod-1"), shown.Attributes["Policy"])

	w.SetRole(func(i *catalog.Identity) { i.UniqueID = "a new role of the same name" })
	require.ErrorContains(t, send(), "AccessDenied")
}

func TestWhoGetsNoSession(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	w.Set("bob", "", nil)
	w.Set("bob", "BOB", nil)
	_, endpoint := protect(w)
	session := assume(t, endpoint, "").Credentials
	good := awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1")}
	for _, test := range []struct {
		name, key, code, reason string
		change                  func(q *awssts.AssumeRoleInput)
	}{
		{"root", "ROOT", "AccessDenied", "Roles may not be assumed by root accounts.", nil},
		{"a stranger", "BOB", "AccessDenied", "Not authorized to perform sts:AssumeRole", nil},
		{"no role", "ANN", "AccessDenied", "Not authorized to perform sts:AssumeRole",
			func(q *awssts.AssumeRoleInput) { q.RoleArn = aws.String(servicetest.RoleARN + "x") }},
		{"no ARN", "ANN", "ValidationError", "arn:aws:iam::1:user/deploy is invalid",
			func(q *awssts.AssumeRoleInput) { q.RoleArn = aws.String("arn:aws:iam::1:user/deploy") }},
		{"no name", "ANN", "ValidationError", "1 validation error detected: Value 'a:b' at 'roleSessionName' failed to " +
			`satisfy constraint: Member must satisfy regular expression pattern: [\w+=,.@-]*`,
			func(q *awssts.AssumeRoleInput) { q.RoleSessionName = aws.String("a:b") }},
		{"too long", "ANN", "ValidationError", "exceeds the MaxSessionDuration set for this role.",
			func(q *awssts.AssumeRoleInput) { q.DurationSeconds = aws.Int32(7201) }},
		{"too short", "ANN", "ValidationError", "greater than or equal to 900",
			func(q *awssts.AssumeRoleInput) { q.DurationSeconds = aws.Int32(899) }},
		{"an empty policy", "ANN", "ValidationError", "greater than or equal to 1",
			func(q *awssts.AssumeRoleInput) { q.Policy = aws.String("") }},
		{"a bad policy", "ANN", "MalformedPolicyDocument", "Effect",
			func(q *awssts.AssumeRoleInput) { q.Policy = aws.String(`{"Statement":{}}`) }},
		{"an external ID", "ANN", "ValidationError", "at 'externalId'",
			func(q *awssts.AssumeRoleInput) { q.ExternalId = aws.String("x 1") }},
		{"tags", "ANN", "ValidationError", "role-skip-session-tagging", func(q *awssts.AssumeRoleInput) {
			q.Tags = []ststypes.Tag{{Key: aws.String("GitHub"), Value: aws.String("Actions")}}
		}},
		{"a source", "ANN", "ValidationError", "has SourceIdentity",
			func(q *awssts.AssumeRoleInput) { q.SourceIdentity = aws.String("ann") }},
	} {
		request := good
		if test.change != nil {
			test.change(&request)
		}
		_, err := stsClient(endpoint, test.key, "secret", "").AssumeRole(t.Context(), &request)
		require.ErrorContains(t, err, test.reason, test.name)
		require.Equal(t, test.code, codeOf(t, err), test.name)
	}
	_, err := stsClient(endpoint, *session.AccessKeyId, *session.SecretAccessKey, *session.SessionToken).AssumeRole(
		t.Context(), &good)
	require.ErrorContains(t, err, "cannot assume another role")
	for _, key := range [][3]string{
		{*session.AccessKeyId, *session.SecretAccessKey, ""},
		{*session.AccessKeyId, *session.SecretAccessKey, "x" + *session.SessionToken},
		{"ANN", "secret", *session.SessionToken},
	} {
		_, err := stsClient(endpoint, key[0], key[1], key[2]).GetCallerIdentity(t.Context(), nil)
		require.Equal(t, "InvalidClientTokenId", codeOf(t, err))
	}
	_, err = stsClient(endpoint, *session.AccessKeyId, "secret", *session.SessionToken).GetCallerIdentity(t.Context(), nil)
	require.Equal(t, "SignatureDoesNotMatch", codeOf(t, err))
}

func TestARoleDemandsAnExternalIDAndLimitsItsSessions(t *testing.T) {
	w, log := servicetest.NewRoleWorld(t), new(nodetest.Output)
	w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
	w.SetRole(func(i *catalog.Identity) {
		i.Trust.Policy = strings.TrimSuffix(i.Trust.Policy, "}}") +
			`,"Condition":{"StringEquals":{"sts:ExternalId":"a:right/one"}}}}`
		i.Trust.MaxSessionMs = (30 * time.Minute).Milliseconds()
	})
	_, endpoint := protect(w)
	client, right := stsClient(endpoint, "ANN", "secret", ""), aws.String("a:right/one")
	for reason, request := range map[string]awssts.AssumeRoleInput{
		`tested sts:externalid \(not in the request\)"`: {},
		`allows it; .* sts:externalid"`:                 {ExternalId: aws.String("a:wrong/one")},
		`asks for 1h0m0s, .* is 30m0s`:                  {ExternalId: right, DurationSeconds: aws.Int32(3600)},
		`Session tags`:                                  {TransitiveTagKeys: []string{"a"}},
	} {
		request.RoleArn, request.RoleSessionName = aws.String(servicetest.RoleARN), aws.String("pod-1")
		_, err := client.AssumeRole(t.Context(), &request)
		require.Error(t, err)
		require.Regexp(t, `msg=refused .*user/ann .* role=.*deploy.* session=pod-1 reason=.*`+reason, log.String())
	}
	before := time.Now().Truncate(time.Second)
	key, err := client.AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1"),
			ExternalId: right})
	require.NoError(t, err)
	require.WithinRange(t, key.Credentials.Expiration.Add(-30*time.Minute), before, time.Now())
	require.NotContains(t, log.String(), "/one")
}

func TestMessagesAndUsageNameWhoHasSent(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	w.Set("ann", "", func(i *catalog.Identity) {
		i.Policies = map[string]string{"all": `{"Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*"}}`}
	})
	s, endpoint := protect(w)
	root, role := sdk.Client(endpoint, [2]string{"ROOT", "secret"}), queuesOf(endpoint, assume(t, endpoint, ""))
	made, err := role.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	for want, client := range map[string]*sqs.Client{testAccount: root, "role/deploy:pod-1": role,
		"ann": sdk.Client(endpoint, [2]string{"ANN", "secret"})} {
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: &want})
		require.NoError(t, err)
		got, err := root.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl, WaitTimeSeconds: 20,
			VisibilityTimeout: 3600, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"SenderId"}})
		require.NoError(t, err)
		require.Equal(t, want, got.Messages[0].Attributes["SenderId"])
	}
	require.NoError(t, s.Shutdown(t.Context()))
	require.Contains(t, w.Billed(t), testAccount+"/deploy "+testAccount+"/q CreateQueue 1")
	sent := map[string]uint64{}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, slot := range w.Slots {
		encoded, _ := slot.UsageNow()
		records, err := queue.DecodeUsage(encoded)
		require.NoError(t, err)
		for _, r := range records {
			sent[r.Payer] += r.Sent
		}
	}
	require.Equal(t, map[string]uint64{testAccount: 2, testAccount + "/deploy": 1}, sent)
}

// TestARevokedSessionIsRefused also tries a long poll that waits at another frontend.
func TestARevokedSessionIsRefused(t *testing.T) {
	disable := func(disabled bool) func(*catalog.Identity) {
		return func(i *catalog.Identity) { i.Disabled = disabled }
	}
	for name, revoke := range map[string]func(w *servicetest.RoleWorld){
		"revoked":              func(w *servicetest.RoleWorld) { w.SetRole(func(i *catalog.Identity) { i.Trust.Epoch++ }) },
		"disabled":             func(w *servicetest.RoleWorld) { w.SetRole(disable(true)) },
		"its user is disabled": func(w *servicetest.RoleWorld) { w.Set("ann", "", disable(true)) },
		"its account is disabled": func(w *servicetest.RoleWorld) {
			w.Set("", "", disable(true))
		},
		"made again": func(w *servicetest.RoleWorld) {
			id := catalog.IdentityID{Account: testAccount, User: catalog.RoleUser("deploy")}
			w.Mu.Lock()
			known, _ := w.Catalog.Identity(id)
			w.Mu.Unlock()
			w.Change(w.T, &catalog.Command{Kind: catalog.KindDeleteIdentity, Identity: catalog.Identity{IdentityID: id}})
			w.SetRole(func(i *catalog.Identity) { *i = *known; i.UniqueID = "another" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := servicetest.NewRoleWorld(t)
			_, endpoint := protect(w)
			_, other := protect(w)
			key := assume(t, endpoint, "")
			queues := queuesOf(other, key)
			made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
			require.NoError(t, err)
			polled := make(chan error, 1)
			go func() {
				_, err := queues.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl,
					WaitTimeSeconds: 20})
				polled <- err
			}()
			time.Sleep(100 * time.Millisecond) // the poll should wait by then, and is refused in either case
			revoke(w)
			for _, at := range []string{endpoint, other} {
				awaitEnded(t, queuesOf(at, key))
			}
			sender := w.WithServices(t) // without keys
			sent := sender.Send("SendMessage", `{"QueueUrl":"`+*made.QueueUrl+`","MessageBody":"secret"}`)
			require.Equal(t, http.StatusOK, sent.Status, "%s", sent.Body)
			require.Contains(t, endedCodes, codeOf(t, <-polled))
		})
	}
}

// TestASessionOutlivesTheKeyOfTheKeyring replaces the key in its three steps, with a new frontend after each.
func TestASessionOutlivesTheKeyOfTheKeyring(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	_, endpoint := protect(w)
	key := assume(t, endpoint, "")
	next, err := w.Keyring.WithNext(w.Host.Random)
	require.NoError(t, err)
	promoted, err := next.Promoted()
	require.NoError(t, err)
	for _, keyring := range []*encryption.Keyring{next, promoted} {
		w.Keyring = keyring
		_, endpoint := protect(w)
		_, err := queuesOf(endpoint, key).ListQueues(t.Context(), nil)
		require.NoError(t, err)
	}
}

// TestARoleDoesNotTrustANamesake replaces the user whom a role trusts by another one of this name.
func TestARoleDoesNotTrustANamesake(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	_, endpoint := protect(w)
	session := assume(t, endpoint, "")
	for _, key := range []string{"ANN", ""} {
		w.Change(t, &catalog.Command{Kind: catalog.KindDeleteIdentity,
			Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: testAccount, User: "ann", Key: key}}})
	}
	w.Set("ann", "", func(i *catalog.Identity) { i.UniqueID = "another" })
	w.Set("ann", "ANN2", nil)
	_, err := stsClient(endpoint, "ANN2", "secret", "").AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1")})
	require.Equal(t, "AccessDenied", codeOf(t, err))
	_, err = queuesOf(endpoint, session).ListQueues(t.Context(), nil)
	require.Contains(t, endedCodes, codeOf(t, err))
}

// TestARevokedSessionEndsBesideALockedMessage: a poll that meets only undecryptable messages waits by itself.
func TestARevokedSessionEndsBesideALockedMessage(t *testing.T) {
	t.Parallel()
	w := servicetest.NewRoleWorld(t)
	_, endpoint := protect(w)
	queues := queuesOf(endpoint, assume(t, endpoint, ""))
	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	sender, keyring := w.WithServices(t), w.Keyring
	w.Keyring = nil
	forger := w.WithServices(t)
	w.Keyring = keyring
	send := func(s *servicetest.Server, text string) {
		t.Helper()
		sent := s.Send("SendMessage", `{"QueueUrl":"`+*made.QueueUrl+`","MessageBody":"`+text+`"}`)
		require.Equal(t, http.StatusOK, sent.Status, "%s", sent.Body)
	}
	send(forger, "forged")
	polled := make(chan error, 1)
	go func() {
		_, err := queues.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl, WaitTimeSeconds: 20})
		polled <- err
	}()
	time.Sleep(100 * time.Millisecond)
	w.SetRole(func(i *catalog.Identity) { i.Trust.Epoch++ })
	awaitEnded(t, queues)
	send(sender, "secret")
	require.Contains(t, endedCodes, codeOf(t, <-polled))
}

// leapingClock is a clock that leaps ahead.
type leapingClock struct {
	node.Clock
	ahead atomic.Int64
}

func (c *leapingClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.ahead.Load())) }

// TestAHostThatStoodStillAsksForKeys: all that it knows is old, and its first clients come before the next answer.
func TestAHostThatStoodStillAsksForKeys(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	clock := &leapingClock{Clock: w.Host.Clock}
	w.Host.Clock = clock
	_, endpoint := protect(w)
	clock.ahead.Store(int64(time.Minute))
	assume(t, endpoint, "")
}
