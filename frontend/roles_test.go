package frontend

import (
	"log/slog"
	"net/http"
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
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/chaos/sdk"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/nodetest"
)

// endedCodes are the codes for sessions that have ended.
var endedCodes = []string{"InvalidClientTokenId", "ExpiredToken"}

const roleARN = "arn:aws:iam::" + testAccount + ":role/deploy"

// roleWorld is a world with an account, its root key ROOT, its user ann with the key ANN, and the role deploy, which
// trusts ann and may use all queues.
type roleWorld struct {
	*world
	t *testing.T
}

func newRoleWorld(t *testing.T) *roleWorld {
	w := &roleWorld{newWorld(t), t}
	w.set("", "", nil)
	w.set("ann", "", nil)
	w.set("", "ROOT", nil)
	w.set("ann", "ANN", nil)
	w.setRole(func(i *catalog.Identity) {
		i.Trust.Policy = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole",` +
			`"Principal":{"AWS":"arn:aws:iam::` + testAccount + `:user/ann#ann"}}}` // as the command writes it
		i.Trust.MaxSessionMs = (2 * time.Hour).Milliseconds()
		i.Policies = map[string]string{"all": `{"Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*"}}`}
	})
	return w
}

// set makes or changes an identity. The unique ID of a user is the same as its name.
func (w *roleWorld) set(user, key string, change func(i *catalog.Identity)) {
	w.t.Helper()
	command := &catalog.Command{Kind: catalog.KindSetIdentity,
		Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: testAccount, User: user, Key: key},
			UniqueID: user}}
	w.mu.Lock()
	if known, ok := w.catalog.Identity(command.Identity.IdentityID); ok {
		command.Identity, command.IfVersion = *known, known.Version
	}
	w.mu.Unlock()
	if key != "" {
		command.Identity.Secret = w.keyring.EncryptSecret(w.host.Random, command.Identity.IdentityID, "secret")
	}
	if change != nil {
		change(&command.Identity)
	}
	w.change(w.t, command)
}

func (w *roleWorld) setRole(change func(i *catalog.Identity)) {
	w.t.Helper()
	w.set(catalog.RoleUser("deploy"), "", change)
}

// protect returns a frontend that knows the identities of the world, and its URL.
func (w *roleWorld) protect(adjust ...func(*setup)) (s *testServer, endpoint string) {
	s = w.protected(adjust...)
	return s, listenOn(w.t, s.Server)
}

// protected returns such a frontend without a URL.
func (w *roleWorld) protected(adjust ...func(*setup)) *testServer {
	known := identities.New(w.host, w, w.keyring)
	w.t.Cleanup(known.Close)
	require.NoError(w.t, known.Refresh(w.t.Context())) // otherwise the first requests may come too early, and get a 503
	s := w.withServices(w.t, append(adjust, func(c *setup) { c.services.STS.Roles = known })...)
	s.EnableAuth(known)
	return s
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
	request := &awssts.AssumeRoleInput{RoleArn: aws.String(roleARN), RoleSessionName: aws.String("pod-1")}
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

func TestAUserHasASessionOfARole(t *testing.T) {
	w := newRoleWorld(t)
	_, endpoint := w.protect()
	_, other := w.protect()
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
			`"Principal":{"AWS":"` + roleARN + `"}}}`}})
	require.NoError(t, err)
	_, err = narrow.SendMessage(t.Context(), send)
	require.ErrorContains(t, err, "User: arn:aws:sts::"+testAccount+":assumed-role/deploy/pod-1 is not authorized to "+
		"perform: sqs:sendmessage")
	require.ErrorContains(t, err, "because no session policy allows")
	received, err := narrow.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl})
	require.NoError(t, err)
	require.Len(t, received.Messages, 1)

	w.setRole(func(i *catalog.Identity) { i.Policies = nil })
	_, err = queues.SendMessage(t.Context(), send)
	require.NoError(t, err, "the queue allows it")
	_, err = queues.ListQueues(t.Context(), nil)
	for until := time.Now().Add(5 * time.Second); err == nil && time.Now().Before(until); {
		_, err = queues.ListQueues(t.Context(), nil)
	}
	require.Contains(t, codeOf(t, err), "AccessDenied")
}

func TestWhoGetsNoSession(t *testing.T) {
	w := newRoleWorld(t)
	w.set("bob", "", nil)
	w.set("bob", "BOB", nil)
	_, endpoint := w.protect()
	session := assume(t, endpoint, "").Credentials
	good := awssts.AssumeRoleInput{RoleArn: aws.String(roleARN), RoleSessionName: aws.String("pod-1")}
	for _, test := range []struct {
		name, key, code, reason string
		change                  func(q *awssts.AssumeRoleInput)
	}{
		{"root", "ROOT", "AccessDenied", "Roles may not be assumed by root accounts.", nil},
		{"a stranger", "BOB", "AccessDenied", "Not authorized to perform sts:AssumeRole", nil},
		{"no role", "ANN", "AccessDenied", "Not authorized to perform sts:AssumeRole",
			func(q *awssts.AssumeRoleInput) { q.RoleArn = aws.String(roleARN + "x") }},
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
	w, log := newRoleWorld(t), new(nodetest.Output)
	w.host.Log = slog.New(slog.NewTextHandler(log, nil))
	w.setRole(func(i *catalog.Identity) {
		i.Trust.Policy = strings.TrimSuffix(i.Trust.Policy, "}}") +
			`,"Condition":{"StringEquals":{"sts:ExternalId":"a:right/one"}}}}`
		i.Trust.MaxSessionMs = (30 * time.Minute).Milliseconds()
	})
	_, endpoint := w.protect()
	client, right := stsClient(endpoint, "ANN", "secret", ""), aws.String("a:right/one")
	for reason, request := range map[string]awssts.AssumeRoleInput{
		`tested sts:externalid \(not in the request\)"`: {},
		`allows it; .* sts:externalid"`:                 {ExternalId: aws.String("a:wrong/one")},
		`asks for 1h0m0s, .* is 30m0s`:                  {ExternalId: right, DurationSeconds: aws.Int32(3600)},
		`Session tags`:                                  {TransitiveTagKeys: []string{"a"}},
	} {
		request.RoleArn, request.RoleSessionName = aws.String(roleARN), aws.String("pod-1")
		_, err := client.AssumeRole(t.Context(), &request)
		require.Error(t, err)
		require.Regexp(t, `msg=refused .*user/ann .* role=.*deploy.* session=pod-1 reason=.*`+reason, log.String())
	}
	before := time.Now().Truncate(time.Second)
	key, err := client.AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: aws.String(roleARN), RoleSessionName: aws.String("pod-1"), ExternalId: right})
	require.NoError(t, err)
	require.WithinRange(t, key.Credentials.Expiration.Add(-30*time.Minute), before, time.Now())
	require.NotContains(t, log.String(), "/one")
}

func TestMessagesAndUsageNameWhoHasSent(t *testing.T) {
	w := newRoleWorld(t)
	w.set("ann", "", func(i *catalog.Identity) {
		i.Policies = map[string]string{"all": `{"Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*"}}`}
	})
	s, endpoint := w.protect()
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
	require.Contains(t, w.billed(t), testAccount+"/deploy "+testAccount+"/q CreateQueue 1")
	sent := map[string]uint64{}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, slot := range w.slots {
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
	for name, revoke := range map[string]func(w *roleWorld){
		"revoked":              func(w *roleWorld) { w.setRole(func(i *catalog.Identity) { i.Trust.Epoch++ }) },
		"disabled":             func(w *roleWorld) { w.setRole(disable(true)) },
		"its user is disabled": func(w *roleWorld) { w.set("ann", "", disable(true)) },
		"its account is disabled": func(w *roleWorld) {
			w.set("", "", disable(true))
		},
		"made again": func(w *roleWorld) {
			id := catalog.IdentityID{Account: testAccount, User: catalog.RoleUser("deploy")}
			w.mu.Lock()
			known, _ := w.catalog.Identity(id)
			w.mu.Unlock()
			w.change(w.t, &catalog.Command{Kind: catalog.KindDeleteIdentity, Identity: catalog.Identity{IdentityID: id}})
			w.setRole(func(i *catalog.Identity) { *i = *known; i.UniqueID = "another" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newRoleWorld(t)
			_, endpoint := w.protect()
			_, other := w.protect()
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
			time.Sleep(2 * time.Second) // the promise
			for _, at := range []string{endpoint, other} {
				_, err = queuesOf(at, key).ListQueues(t.Context(), nil)
				require.Contains(t, endedCodes, codeOf(t, err))
			}
			sender := w.withServices(t) // without keys
			sent := sender.send("SendMessage", `{"QueueUrl":"`+*made.QueueUrl+`","MessageBody":"secret"}`)
			require.Equal(t, http.StatusOK, sent.status, "%s", sent.body)
			require.Contains(t, endedCodes, codeOf(t, <-polled))
		})
	}
}

// TestASessionOutlivesTheKeyOfTheKeyring replaces the key in its three steps, with a new frontend after each.
func TestASessionOutlivesTheKeyOfTheKeyring(t *testing.T) {
	w := newRoleWorld(t)
	_, endpoint := w.protect()
	key := assume(t, endpoint, "")
	next, err := w.keyring.WithNext(w.host.Random)
	require.NoError(t, err)
	promoted, err := next.Promoted()
	require.NoError(t, err)
	for _, keyring := range []*encryption.Keyring{next, promoted} {
		w.keyring = keyring
		_, endpoint := w.protect()
		_, err := queuesOf(endpoint, key).ListQueues(t.Context(), nil)
		require.NoError(t, err)
	}
}

// TestARoleDoesNotTrustANamesake replaces the user whom a role trusts by another one of this name.
func TestARoleDoesNotTrustANamesake(t *testing.T) {
	w := newRoleWorld(t)
	_, endpoint := w.protect()
	session := assume(t, endpoint, "")
	for _, key := range []string{"ANN", ""} {
		w.change(t, &catalog.Command{Kind: catalog.KindDeleteIdentity,
			Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: testAccount, User: "ann", Key: key}}})
	}
	w.set("ann", "", func(i *catalog.Identity) { i.UniqueID = "another" })
	w.set("ann", "ANN2", nil)
	_, err := stsClient(endpoint, "ANN2", "secret", "").AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: aws.String(roleARN), RoleSessionName: aws.String("pod-1")})
	require.Equal(t, "AccessDenied", codeOf(t, err))
	_, err = queuesOf(endpoint, session).ListQueues(t.Context(), nil)
	require.Contains(t, endedCodes, codeOf(t, err))
}

// TestARevokedSessionEndsBesideALockedMessage: a poll that meets only undecryptable messages waits by itself.
func TestARevokedSessionEndsBesideALockedMessage(t *testing.T) {
	w := newRoleWorld(t)
	_, endpoint := w.protect()
	queues := queuesOf(endpoint, assume(t, endpoint, ""))
	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("q")})
	require.NoError(t, err)
	sender, keyring := w.withServices(t), w.keyring
	w.keyring = nil
	forger := w.withServices(t)
	w.keyring = keyring
	send := func(s *testServer, text string) {
		t.Helper()
		sent := s.send("SendMessage", `{"QueueUrl":"`+*made.QueueUrl+`","MessageBody":"`+text+`"}`)
		require.Equal(t, http.StatusOK, sent.status, "%s", sent.body)
	}
	send(forger, "forged")
	polled := make(chan error, 1)
	go func() {
		_, err := queues.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: made.QueueUrl, WaitTimeSeconds: 20})
		polled <- err
	}()
	time.Sleep(100 * time.Millisecond)
	w.setRole(func(i *catalog.Identity) { i.Trust.Epoch++ })
	time.Sleep(3 * time.Second)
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
	w := newRoleWorld(t)
	clock := &leapingClock{Clock: w.host.Clock}
	w.host.Clock = clock
	_, endpoint := w.protect()
	clock.ahead.Store(int64(time.Minute))
	assume(t, endpoint, "")
}
