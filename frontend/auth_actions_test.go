package frontend

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/auth"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// protected returns a protected frontend, with an account's root, its user ann, and another account's root.
func protected(t *testing.T, w *world) (identities *frontendtest.Identities, root, ann, foreign frontendtest.Signer) {
	t.Helper()
	return protect(w, w.frontend(t))
}

// protect is like protected, for a frontend that has been started.
func protect(w *world, s *testServer) (identities *frontendtest.Identities, root, ann, foreign frontendtest.Signer) {
	identities, root, ann, foreign = s.Signers(w.Host.Clock.Now())
	s.EnableAuth(identities)
	return identities, root, ann, foreign
}

func TestAnOutageStopsAdministrationOnly(t *testing.T) {
	identities, root, _, foreign := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	byName := document{"QueueName": "q", "QueueOwnerAWSAccountId": testAccount}
	require.Contains(t, foreign.MayNot("GetQueueUrl", byName), "QueueDoesNotExist")
	identities.Outage = true
	require.Contains(t, foreign.MayNot("GetQueueUrl", byName), "ServiceUnavailable", "the queue may exist")
	url := "http://sqs.test/" + testAccount + "/q"
	root.May("SendMessageBatch", document{"QueueUrl": url, "Entries": []document{{"Id": "1", "MessageBody": "a"}}})
	root.May("ReceiveMessage", document{"QueueUrl": url})
	require.Contains(t, root.MayNot("GetQueueAttributes", document{"QueueUrl": url}), "ServiceUnavailable")
}

func TestSignatures(t *testing.T) {
	_, root, _, _ := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	url := "http://sqs.test/" + testAccount + "/q"
	send := document{"QueueUrl": url, "MessageBody": "a"}
	root.May("SendMessage", send)

	anonymous := frontendtest.Signer{Client: root.Client}
	require.Equal(t,
		"Forbidden AccessDeniedException: User: anonymous is not authorized to perform: sqs:sendmessage on resource: "+
			"arn:aws:sqs:us-west-2:123456789012:q because no resource-based policy allows the sqs:sendmessage action",
		anonymous.MayNot("SendMessage", send))
	for name, test := range map[string]struct {
		change func(s *frontendtest.Signer)
		want   string
	}{
		"another secret": {func(s *frontendtest.Signer) { s.Secret = "secret-2" },
			"Forbidden InvalidSignatureException: The request signature we calculated does not match"},
		"an unknown key": {func(s *frontendtest.Signer) { s.ID = "NOBODY" },
			"Forbidden UnrecognizedClientException: The security token included in the request is invalid."},
		"an old date": {func(s *frontendtest.Signer) { s.At = s.At.Add(-16 * time.Minute) },
			"Forbidden InvalidSignatureException: Signature expired"},
		"another body": {func(s *frontendtest.Signer) {
			s.Change = func(r *http.Request) {
				r.Body = io.NopCloser(strings.NewReader(`{"QueueUrl":"q"}`))
				r.ContentLength = 16
			}
		}, "Forbidden InvalidSignatureException"},
		"another target": {func(s *frontendtest.Signer) {
			s.Change = func(r *http.Request) { r.Header.Set("X-Amz-Target", "AmazonSQS.PurgeQueue") }
		}, "Forbidden InvalidSignatureException"},
		"another host": {func(s *frontendtest.Signer) { s.Change = func(r *http.Request) { r.Host = "other.test" } },
			"Forbidden InvalidSignatureException"},
		"half a header": {func(s *frontendtest.Signer) {
			s.Change = func(r *http.Request) { r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=ROOT") }
		}, "Bad Request IncompleteSignatureException"},
		"a Basic header": {func(s *frontendtest.Signer) {
			s.Change = func(r *http.Request) { r.Header.Set("Authorization", "Basic eDp5") }
		}, "Bad Request IncompleteSignatureException"},
		"not much earlier": {func(s *frontendtest.Signer) { s.At = s.At.Add(-14 * time.Minute) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := root
			s.Client = &frontendtest.Client{T: t, Handler: root.Handler}
			test.change(&s)
			if test.want == "" {
				s.May("SendMessage", send)
				return
			}
			require.Contains(t, s.MayNot("SendMessage", send), test.want)
		})
	}
	require.Equal(t, "No such queue", strings.Replace(anonymous.MayNot("SendMessage",
		document{"QueueUrl": "http://sqs.test/" + testAccount + "/none", "MessageBody": "a"}),
		gone, "No such queue", 1), "a missing queue is named before the right is looked at")
}

// The body of a form is decoded in place, and the signature covers the body as it was sent. So this one has escaped
// characters.
func TestSignaturesOfTheQueryProtocol(t *testing.T) {
	_, root, _, _ := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	form := http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}}
	body := "Action=SendMessage&QueueUrl=http%3A%2F%2Fsqs.test%2F" + testAccount + "%2Fq&MessageBody=a+b%21"
	answer := root.Post(form, []byte(body))
	require.Equal(t, http.StatusOK, answer.Status, "%s", answer.Body)
}

func TestRights(t *testing.T) {
	identities, root, ann, foreign := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	url := "http://sqs.test/" + testAccount + "/q"
	send, receive := document{"QueueUrl": url, "MessageBody": "a"}, document{"QueueUrl": url}
	allow := func(principal, action string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":` + principal + `,"Action":"` +
			action + `"}]}`
	}
	set := func(text string) {
		t.Helper()
		root.May("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"Policy": text}})
	}
	require.Contains(t, ann.MayNot("SendMessage", send),
		"because no identity-based policy allows the sqs:sendmessage action")
	require.Contains(t, foreign.MayNot("SendMessage", send),
		"because no resource-based policy allows the sqs:sendmessage action")

	set(allow(`{"AWS":"`+frontendtest.ForeignAccount+`"}`, "sqs:*"))
	foreign.May("SendMessage", send)
	foreign.May("SendMessageBatch", document{"QueueUrl": url, "Entries": []document{{"Id": "1", "MessageBody": "a"}}})
	require.Contains(t, foreign.MayNot("DeleteQueue", receive), "AccessDenied", "whatever the policy says")
	require.Contains(t, foreign.MayNot("GetQueueUrl",
		document{"QueueName": "none", "QueueOwnerAWSAccountId": testAccount}), "QueueDoesNotExist")
	require.Contains(t, ann.MayNot("SendMessage", send), "AccessDenied")

	mayReceive, err := policy.Parse(
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sqs:ReceiveMessage","Resource":"*:q"}}`,
		policy.OfUser,
	)
	require.NoError(t, err)
	identities.Mu.Lock()
	identities.Policies[testAccount+"/ann"] = mayReceive
	identities.Mu.Unlock()
	ann.May("ReceiveMessage", receive)
	require.Contains(t, ann.MayNot("CreateQueue", document{"QueueName": "mine"}),
		"on resource: arn:aws:sqs:us-west-2:123456789012:mine")
	require.Contains(t, ann.MayNot("ListQueues", document{}), "AccessDenied")
	root.May("ListQueues", document{})

	set(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"*"}}`)
	require.Contains(t, root.MayNot("ReceiveMessage", receive), "with an explicit deny in a resource-based policy")
	set("") // root can repair it
	root.May("ReceiveMessage", receive)

	unknown := document{
		"Policy": `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"*","Unless":"x"}}`,
	}
	require.Contains(t, root.MayNot("SetQueueAttributes", document{"QueueUrl": url, "Attributes": unknown}), "Unless")
	require.Contains(t, root.MayNot("CreateQueue", document{"QueueName": "other", "Attributes": unknown}), "Unless")
}

// meeting is a Catalog in which two records of source queues can only be read at the same time.
type meeting struct {
	Catalog
	place chan struct{}
}

func (m *meeting) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if strings.HasPrefix(name, "source") {
		select {
		case m.place <- struct{}{}:
		case <-m.place:
		case <-ctx.Done():
			return nil, metadata.ErrUnavailable
		}
	}
	return m.Catalog.GetQueue(ctx, account, name)
}

// TestANewRightHoldsAtOnce gives a key and a policy to a user by another frontend.
func TestANewRightHoldsAtOnce(t *testing.T) {
	identities, root, ann, _ := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	url := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q"}
	require.Contains(t, ann.MayNot("ReceiveMessage", url), "AccessDenied")
	all, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*"}}`,
		policy.OfUser)
	require.NoError(t, err)
	identities.Set(func() {
		identities.Renew = func() {
			identities.Policies[testAccount+"/ann"] = all
			identities.Keys["NEW"] = auth.NewKey("NEW", "secret-4", testAccount, "ann")
		}
	})
	ann.May("ReceiveMessage", url)
	identities.Set(func() { delete(identities.Keys, "NEW") })
	ann.ID, ann.Secret = "NEW", "secret-4"
	ann.May("ReceiveMessage", url)
}

// Schedules have the bodies of messages, and the handles that delete them.
func TestSchedulesAreForThoseWhoMayReceive(t *testing.T) {
	w := newWorld(t)
	identities, root, ann, _ := protect(w, w.withServices(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	asked := document{
		"QueueUrl": "http://sqs.test/" + testAccount + "/q", "AttributeNames": []string{schedulesAttribute},
	}
	for actions, may := range map[string]bool{`"sqs:Get*"`: false, `["sqs:Get*","sqs:ReceiveMessage"]`: true} {
		allowed, err := policy.Parse(
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":`+actions+`,"Resource":"*"}}`, policy.OfUser,
		)
		require.NoError(t, err)
		identities.Set(func() { identities.Policies[testAccount+"/ann"] = allowed })
		if may {
			ann.May("GetQueueAttributes", asked)
		} else {
			require.Contains(t, ann.MayNot("GetQueueAttributes", asked), "AccessDenied")
		}
	}
}

func TestEveryActionNeedsARight(t *testing.T) {
	w := newWorld(t)
	_, root, ann, _ := protect(w, w.withServices(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	arn := serverOf(root).config.queueARN(testAccount, "q")
	request := document{
		"QueueUrl": "http://sqs.test/" + testAccount + "/q", "QueueName": "q", "SourceArn": arn,
		"TaskHandle": encodeTaskHandle(queue.TaskID{}, arn),
	}
	files, err := filepath.Glob("protocol/testdata/sdk/*.request.snap")
	require.NoError(t, err)
	files = append(files, protocol.ScanAction, protocol.TakeAction, protocol.TraceAction) // no SDK has them
	require.Len(t, serverOf(root).services.operations, len(files))
	for _, caller := range []frontendtest.Signer{ann, root} {
		for _, file := range files {
			action, _, _ := strings.Cut(filepath.Base(file), ".")
			answer := caller.Do(action, request)
			require.NotEqual(t, http.StatusInternalServerError, answer.Status, "%s: %s", action, answer.Body)
			require.Equal(
				t, caller.ID == "ANN", strings.Contains(string(answer.Body), "AccessDenied"), "%s: %s", action,
				answer.Body,
			)
		}
	}
}

// A dead-letter queue may have thousands of sources, and a request has five seconds.
func TestTheSourcesOfAMoveAreReadTogether(t *testing.T) {
	_, root, _, _ := protected(t, newWorld(t))
	root.May("CreateQueue", document{"QueueName": "dead"})
	for _, name := range []string{"source-1", "source-2"} {
		attributes := document{"RedrivePolicy": frontendtest.RedriveTo("dead", 1)}
		root.May("CreateQueue", document{"QueueName": name, "Attributes": attributes})
	}
	own := &serverOf(root).resolver.own
	own.catalog = &meeting{own.catalog, make(chan struct{})}
	root.May("StartMessageMoveTask", document{"SourceArn": "arn:aws:sqs:us-west-2:" + testAccount + ":dead"})
}

// A long policy must not hold up requests to other queues.
func TestAPolicyIsParsedOutsideOfTheLock(t *testing.T) {
	cache, parsed := new(policyCache), 0
	cache.byQueueID = map[uint64]cachedPolicy{1: {text: "a", load: func() *policy.Policy {
		require.True(t, cache.mu.TryLock())
		cache.mu.Unlock()
		parsed++
		return nil
	}}}
	cache.get(&catalog.Queue{ID: 1, Attributes: catalog.Attributes{Policy: "a"}})
	require.Equal(t, 1, parsed)
	require.NotNil(t, cache.get(&catalog.Queue{ID: 1, Attributes: catalog.Attributes{Policy: "b"}}))
	require.Equal(t, 1, parsed, "the policy was changed")
}

// Otherwise the rights would pass to a later user of that name.
func TestAPolicyNamesOnlyThoseWhoExist(t *testing.T) {
	w := newWorld(t)
	identities, root, _, _ := protected(t, w)
	root.May("CreateQueue", document{"QueueName": "q"})
	url := "http://sqs.test/" + testAccount + "/q"
	naming := func(element, principal string) document {
		return document{"Policy": `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"sqs:PurgeQueue"},{"Effect":"Deny","` + element + `":` + principal + `,"Action":"sqs:PurgeQueue"}]}`}
	}
	const user = "arn:aws:iam::" + testAccount + ":user/"
	for _, principal := range []string{`{"AWS":"*"}`, `{"AWS":["` + frontendtest.ForeignAccount + `","` + user + `ann"]}`,
		`{"Service":"sns.amazonaws.com"}`} {
		root.May("SetQueueAttributes", document{"QueueUrl": url, "Attributes": naming("Principal", principal)})
	}
	const refused = "Bad Request InvalidAttributeValue: Invalid value for the parameter Policy. Reason: There is no "
	for principal, missing := range map[string]string{
		`{"AWS":["` + user + `ann","` + user + `bob"]}`: user + "bob",
		`{"AWS":"999999999999"}`:                        "arn:aws:iam::999999999999:root",
	} {
		for _, element := range []string{"Principal", "NotPrincipal"} {
			require.Equal(t, refused+missing+".", root.MayNot("SetQueueAttributes",
				document{"QueueUrl": url, "Attributes": naming(element, principal)}))
			require.Equal(t, refused+missing+".",
				root.MayNot("CreateQueue", document{"QueueName": "r", "Attributes": naming(element, principal)}))
		}
	}
	add := func(account string) document {
		return document{"QueueUrl": url, "Label": "l" + account, "AWSAccountIds": []string{account},
			"Actions": []string{"SendMessage"}}
	}
	require.Contains(t, root.MayNot("AddPermission", add("999999999999")),
		"Value 999999999999 for parameter PrincipalId is invalid. Reason: Unable to verify.")

	// Permissions can still be changed after a user whom the policy names was deleted.
	identities.Set(func() { delete(identities.Policies, testAccount+"/ann") })
	root.May("AddPermission", add(frontendtest.ForeignAccount))
	root.May("RemovePermission", document{"QueueUrl": url, "Label": "l" + frontendtest.ForeignAccount})

	open := w.frontend(t)
	open.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": naming("Principal", `{"AWS":"999999999999"}`)})
}

// A Deny with a key that no request has would never apply.
func TestConditionKeysThatNoRequestHas(t *testing.T) {
	w := newWorld(t)
	_, root, ann, _ := protected(t, w)
	root.May("CreateQueue", document{"QueueName": "q"})
	url := "http://sqs.test/" + testAccount + "/q"
	deny := func(condition string) document {
		return document{"QueueUrl": url, "Attributes": document{"Policy": `{"Version":"2012-10-17","Statement":[` +
			`{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::` + testAccount + `:user/ann"},"Action":"sqs:SendMessage"},` +
			`{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Condition":{"StringEquals":{` + condition + `}}}]}`}}
	}
	send := document{"QueueUrl": url, "MessageBody": "a"}
	for condition, denies := range map[string]bool{
		`"aws:RequestedRegion":"` + frontendtest.Region + `"`: true, `"aws:ResourceAccount":"` + testAccount + `"`: true,
		`"aws:PrincipalType":"User"`: true, `"aws:ViaAWSService":"false"`: true, `"aws:RequestedRegion":"eu-west-1"`: false,
		`"aws:SourceVpc":"vpc-1"`: false,
	} {
		root.May("SetQueueAttributes", deny(condition))
		if denies {
			require.Contains(t, ann.MayNot("SendMessage", send), "explicit deny", condition)
		} else {
			ann.May("SendMessage", send)
		}
	}
	misspelt := deny(`"aws:RequestedRegoin":"us-east-1"`)
	require.Contains(t, root.MayNot("SetQueueAttributes", misspelt),
		"No request has the condition key aws:requestedregoin.")

	w.frontend(t).OK("SetQueueAttributes", misspelt) // as an earlier version took it
	root.May("SetQueueAttributes", misspelt)
	ann.May("SendMessage", send)
	problems := w.Host.Problems.Problems()
	require.Len(t, problems, 1)
	require.Equal(t, health.PolicyKeyUnknown, problems[0].Code)
	require.Equal(t, "arn:aws:sqs:"+frontendtest.Region+":"+testAccount+":q", problems[0].Subject)
}

// A user who gets the name of a deleted one must not get the rights that queues have given to that one.
func TestANewUserDoesNotInheritTheRightsOfAnOldOne(t *testing.T) {
	w := newWorld(t)
	identities, root, ann, _ := protected(t, w)
	const arn = "arn:aws:iam::" + testAccount + ":user/ann"
	allow := func(principal string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":` + principal + `},` +
			`"Action":"sqs:SendMessage","Condition":{"ArnEquals":{"aws:PrincipalArn":"` + arn + `"}}}]}`
	}
	shown := func(queueURL string) string {
		answer := root.Do("GetQueueAttributes", document{"QueueUrl": queueURL, "AttributeNames": []string{"Policy"}})
		var response struct{ Attributes map[string]string }
		require.NoError(t, json.Unmarshal(answer.Body, &response))
		return response.Attributes["Policy"]
	}
	for name, principal := range map[string]string{
		"one": `"` + arn + `"`, "two": `["` + arn + `","arn:aws:iam::` + frontendtest.ForeignAccount + `:root"]`,
	} {
		queueURL := "http://sqs.test/" + testAccount + "/" + name
		send := document{"QueueUrl": queueURL, "MessageBody": "a"}
		set := func(policy string) document {
			return document{"QueueUrl": queueURL, "Attributes": document{"Policy": policy}}
		}
		identities.Set(func() { identities.UserID = "CHSU1" })
		create := document{"QueueName": name, "Attributes": document{"Policy": allow(principal)}}
		root.May("CreateQueue", create)
		root.May("CreateQueue", create)
		root.May("SetQueueAttributes", set(allow(principal)))
		require.Equal(t, allow(principal), shown(queueURL))
		ann.May("SendMessage", send)

		identities.Set(func() { identities.UserID = "CHSU2" })
		require.Contains(t, ann.MayNot("SendMessage", send), "AccessDenied")
		require.Equal(t, allow(strings.Replace(principal, arn, "CHSU1", 1)), shown(queueURL))
		require.Contains(t, root.MayNot("SetQueueAttributes", set(shown(queueURL))), "CHSU1")
		root.May("SetQueueAttributes", set(allow(principal)))
		ann.May("SendMessage", send)
	}

	// Policies that were stored before have only names.
	w.Change(t, &catalog.Command{Kind: catalog.KindCreateQueue, Account: testAccount, Name: "old",
		Patch: catalog.Patch{Given: []string{"Policy"}, Values: catalog.Attributes{Policy: allow(`"` + arn + `"`)}}})
	ann.May("SendMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/old", "MessageBody": "a"})
	root.May("CreateQueue", document{"QueueName": "old", "Attributes": document{"Policy": allow(`"` + arn + `"`)}})
}

// TestARevokedRightEndsALongPoll takes the right to receive away while a receive waits on another frontend. The
// receive must not get messages that arrive afterwards.
func TestARevokedRightEndsALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		_, _, _, foreign := protected(t, w)
		root.May("CreateQueue", document{"QueueName": "q"})
		url := "http://sqs.test/" + testAccount + "/q"
		set := func(text string) {
			root.May("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"Policy": text}})
		}
		set(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"` + frontendtest.ForeignAccount +
			`"},"Action":"sqs:ReceiveMessage"}}`)
		answered := make(chan frontendtest.Reply, 1)
		go func() { answered <- foreign.Do("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20}) }()
		synctest.Wait() // its first receive has found nothing
		set("")
		root.May("SendMessage", document{"QueueUrl": url, "MessageBody": "secret"})
		answer := <-answered
		require.Equal(t, http.StatusForbidden, answer.Status, "%s", answer.Body)
		message := root.Do("ReceiveMessage", document{"QueueUrl": url, "MessageSystemAttributeNames": []string{"All"}})
		require.Contains(t, string(message.Body), `"ApproximateReceiveCount":"1"`, "this is the first receive")
	})
}

// A frontend that has an old queue in its cache must not let those who could use it into a new one of the same name.
func TestRightsEndWithTheQueue(t *testing.T) {
	w := newWorld(t)
	_, root, _, _ := protected(t, w)
	_, _, _, foreign := protected(t, w)
	policy := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:*Message"}}`
	root.May("CreateQueue", document{"QueueName": "q", "Attributes": document{"Policy": policy}})
	url := "http://sqs.test/" + testAccount + "/q"
	receive, send := document{"QueueUrl": url}, document{"QueueUrl": url, "MessageBody": "secret"}
	foreign.May("ReceiveMessage", receive)
	root.May("DeleteQueue", document{"QueueUrl": url})
	_, err := w.Apply(&catalog.Command{Kind: catalog.KindCreateQueue, Account: testAccount, Name: "q"})
	require.NoError(t, err)
	root.May("SendMessage", send)
	require.Contains(t, foreign.MayNot("ReceiveMessage", receive), "AccessDenied")
	require.Contains(t, foreign.MayNot("SendMessage", send), "AccessDenied")
	answer := root.Do("ReceiveMessage", document{"QueueUrl": url, "MessageSystemAttributeNames": []string{"All"}})
	require.Contains(t, string(answer.Body), `"ApproximateReceiveCount":"1"`, "this is the first receive")
}

func TestADisabledKeyEndsALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		identities, root, ann, _ := protected(t, newWorld(t))
		root.May("CreateQueue", document{"QueueName": "q"})
		url := "http://sqs.test/" + testAccount + "/q"
		second := root
		second.ID, second.Secret = "ROOT-2", ann.Secret
		identities.Set(func() { identities.Keys["ROOT-2"] = auth.NewKey("ROOT-2", ann.Secret, testAccount, "") })
		answered := make(chan frontendtest.Reply, 1)
		go func() { answered <- second.Do("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20}) }()
		synctest.Wait() // its first receive has found nothing
		identities.Set(func() { delete(identities.Keys, "ROOT-2") })
		root.May("SendMessage", document{"QueueUrl": url, "MessageBody": "secret"})
		answer := <-answered
		require.Equal(t, http.StatusForbidden, answer.Status, "%s", answer.Body)
		require.Contains(t, string(root.Do("ReceiveMessage", document{"QueueUrl": url}).Body), "secret")
	})
}

// TestTagsDecide has a user that may do everything, except what the tags of queues and requests forbid.
func TestTagsDecide(t *testing.T) {
	identities, root, ann, _ := protected(t, newWorld(t))
	deny := func(action, condition string) string {
		return `{"Effect":"Deny","Action":"` + action + `","Resource":"*","Condition":{` + condition + `}}`
	}
	own, err := policy.Parse(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},`+
		strings.Join([]string{
			deny("sqs:SendMessage", `"StringEquals":{"aws:ResourceTag/Env":"prod"}`),
			deny("sqs:CreateQueue", `"StringNotEquals":{"aws:RequestTag/team":"blue"}`),
			deny("sqs:*tagQueue", `"ForAnyValue:StringEquals":{"aws:TagKeys":"env"}`),
			deny("sqs:PurgeQueue", `"StringNotEquals":{"aws:PrincipalOrgID":"o-`+testAccount+`"}`),
		}, ",")+`]}`, policy.OfUser)
	require.NoError(t, err)
	identities.Set(func() { identities.Policies[testAccount+"/ann"] = own })

	require.Contains(t, ann.MayNot("CreateQueue", document{"QueueName": "q"}), "explicit deny")
	ann.May("CreateQueue", document{"QueueName": "q", "tags": document{"team": "blue"}})
	queue := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q"}
	ann.May("PurgeQueue", queue)
	send := document{"QueueUrl": queue["QueueUrl"], "MessageBody": "a"}
	ann.May("SendMessage", send)
	tag := document{"QueueUrl": queue["QueueUrl"], "Tags": document{"env": "prod"}}
	require.Contains(t, ann.MayNot("TagQueue", tag), "explicit deny")
	root.May("TagQueue", tag)
	require.Contains(t, ann.MayNot("SendMessage", send), "explicit deny")
	require.Contains(t, ann.MayNot("UntagQueue", document{"QueueUrl": queue["QueueUrl"], "TagKeys": []string{"env"}}),
		"explicit deny")
	ann.May("UntagQueue", document{"QueueUrl": queue["QueueUrl"], "TagKeys": []string{"team"}})

	// A second tag with nearly the same name hides nothing.
	require.Contains(t, ann.MayNot("CreateQueue", document{"QueueName": "r", "tags": document{"team": "blue"},
		"Tags": document{"team": "red"}}), "explicit deny")
	require.Contains(t, ann.MayNot("CreateQueue",
		document{"QueueName": "r", "tags": document{"team": "blue", "Team": "red"}}), "explicit deny")
	root.May("TagQueue", document{"QueueUrl": queue["QueueUrl"], "Tags": document{"ENV": "test"}})
	require.Contains(t, ann.MayNot("SendMessage", send), "explicit deny")
	onlyTest, err := policy.Parse(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*",
		"Condition":{"StringEquals":{"aws:ResourceTag/env":"test"}}}}`, policy.OfUser)
	require.NoError(t, err)
	identities.Set(func() { identities.Policies[testAccount+"/ann"] = onlyTest })
	require.Contains(t, ann.MayNot("SendMessage", send), "AccessDenied")
	root.May("UntagQueue", document{"QueueUrl": queue["QueueUrl"], "TagKeys": []string{"env"}})
	ann.May("SendMessage", send)
}

func TestSignaturesOfVersion2(t *testing.T) {
	_, root, _, _ := protected(t, newWorld(t))
	r := httptest.NewRequest(http.MethodPost, "http://sqs.test/",
		strings.NewReader("Action=ListQueues&SignatureVersion=2&AWSAccessKeyId=ROOT&Signature=x"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	serverOf(root).ServeHTTP(w, r)
	require.Equal(t, http.StatusForbidden, w.Code)
	require.Contains(t, w.Body.String(), "<Code>InvalidSecurity</Code>")
}
