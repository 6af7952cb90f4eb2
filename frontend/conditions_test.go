package frontend

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/chaos/issuer"
	"chasqui/chaos/sdk"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/webtoken"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// statements returns a policy that may be a new policy of a kind.
func statements(t *testing.T, kind policy.Kind, list ...string) string {
	t.Helper()
	text := `{"Version":"2012-10-17","Statement":[` + strings.Join(list, ",") + `]}`
	require.NoError(t, policy.Check(text, kind))
	return text
}

// allBut returns the policy of a user that allows everything unless a condition holds.
func allBut(t *testing.T, condition string) string {
	t.Helper()
	return statements(t, policy.OfUser, `{"Effect":"Allow","Action":"*","Resource":"*"}`,
		`{"Effect":"Deny","Action":"*","Resource":"*","Condition":{`+condition+`}}`)
}

func requireDenied(t *testing.T, denied bool, err error, about string) {
	t.Helper()
	if denied {
		require.ErrorContains(t, err, "AccessDenied", about)
	} else {
		require.NoError(t, err, about)
	}
}

func TestConditionKeysOfAssumeRole(t *testing.T) {
	w := newRoleWorld(t)
	w.set("", "", func(i *catalog.Identity) { i.Organisation = "o-1" })
	_, endpoint := w.protect()
	const allow = `{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"` + testAccount + `"}}`
	for condition, denied := range map[string]bool{
		`"StringEquals":{"sts:RoleSessionName":"ann"}`:                true,
		`"StringNotEquals":{"sts:RoleSessionName":"${aws:username}"}`: false,
		`"StringEquals":{"aws:ResourceTag/stage":"live"}`:             true,
		`"StringEquals":{"iam:ResourceTag/stage":"live"}`:             true,
		`"StringEquals":{"iam:ResourceTag/stage":"test"}`:             false,
		`"StringEquals":{"aws:ResourceOrgID":"o-1"}`:                  true,
		`"Null":{"aws:MultiFactorAuthPresent":"false"}`:               false,
	} {
		deny := `{"Effect":"Deny","Action":"sts:AssumeRole","Principal":"*","Condition":{` + condition + `}}`
		for trust, own := range map[string]string{
			statements(t, policy.OfRole, allow, deny): allBut(t, `"Null":{"aws:userid":"true"}`),
			statements(t, policy.OfRole, allow):       allBut(t, condition),
		} {
			w.setRole(func(i *catalog.Identity) { i.Trust.Policy, i.Tags = trust, map[string]string{"stage": "live"} })
			w.set("ann", "", func(i *catalog.Identity) { i.Policies = map[string]string{"own": own} })
			_, err := stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(),
				&awssts.AssumeRoleInput{RoleArn: aws.String(roleARN), RoleSessionName: aws.String("ann")})
			requireDenied(t, denied, err, trust+own)
		}
	}
}

func TestASessionOfAUserHasNoSecondFactor(t *testing.T) {
	_, endpoint := newRoleWorld(t).protect()
	for present, denied := range map[string]bool{"false": true, "true": false} {
		session := assume(t, endpoint, allBut(t, `"Bool":{"aws:MultiFactorAuthPresent":"`+present+`"}`))
		_, err := queuesOf(endpoint, session).ListQueues(t.Context(), nil)
		requireDenied(t, denied, err, present)
	}
}

// TestConditionKeysOfATokenOfAnIssuerWithASlash spells the issuer as AWS does, and without the slash.
func TestConditionKeysOfATokenOfAnIssuerWithASlash(t *testing.T) {
	w := newRoleWorld(t)
	from, err := issuer.Start()
	require.NoError(t, err)
	t.Cleanup(from.Close)
	_, endpoint := w.protect(withIssuers(webtoken.New(w.host, "sts.amazonaws.com", []webtoken.Source{
		webtoken.FromFile("https://t.example/", func() ([]byte, error) { return json.Marshal(from.Keys()) })})))
	claims := from.Claims(podSubject)
	claims["iss"], claims["azp"] = "https://t.example/", "shop"
	token, err := from.Signed(claims)
	require.NoError(t, err)
	client := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1})
	statement := func(effect, name, condition string) string {
		return strings.ReplaceAll(`{"Effect":"`+effect+`","Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":"`+
			policy.ProviderARN(testAccount, "NAME")+`"},"Condition":{`+condition+`}}`, "NAME", name)
	}
	for condition, denied := range map[string]bool{
		`"StringEquals":{"t.example/:sub":"` + podSubject + `"}`:                       true,
		`"StringEquals":{"t.example:sub":"` + podSubject + `"}`:                        true,
		`"StringNotEquals":{"NAME:sub":"` + podSubject + `"}`:                          false,
		`"StringEquals":{"NAME:aud":"shop"}`:                                           true,
		`"StringNotEquals":{"NAME:aud":"sts.amazonaws.com"}`:                           false,
		`"StringEquals":{"NAME:oaud":"sts.amazonaws.com"}`:                             true,
		`"StringEquals":{"NAME:oaud":"shop"}`:                                          false,
		`"StringLike":{"sts:RoleSessionName":"pod-*"}`:                                 true,
		`"StringLike":{"sts:RoleSessionName":"job-*"}`:                                 false,
		`"StringLike":{"aws:FederatedProvider":"arn:aws:iam::*:oidc-provider/NAME"}`:   true,
		`"ArnNotEquals":{"aws:FederatedProvider":"arn:aws:iam::*:oidc-provider/NAME"}`: false,
	} {
		for _, name := range []string{"t.example", "t.example/"} {
			trust := statements(t, policy.OfRole, statement("Allow", name, `"StringEquals":{"NAME:sub":"`+podSubject+`"}`),
				statement("Deny", name, condition))
			w.setRole(func(i *catalog.Identity) { i.Trust.Policy = trust })
			_, err := client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
				RoleArn: aws.String(roleARN), RoleSessionName: aws.String("pod-1"), WebIdentityToken: &token})
			requireDenied(t, denied, err, trust)
		}
	}
}

// onTopic executes an action of SNS, and returns the answer.
func (s signer) onTopic(action string, parameters ...string) (status int, answer string) {
	s.t.Helper()
	form := url.Values{"Version": {sns.Version}, "Action": {action}}
	for i := 0; i < len(parameters); i += 2 {
		form.Add(parameters[i], parameters[i+1])
	}
	s.service = policy.SNS
	got := s.post(http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte(form.Encode()))
	return got.status, string(got.body)
}

func TestConditionKeysOfSubscribe(t *testing.T) {
	_, root, _, foreign := protectedWithServices(t, newWorld(t))
	const topic = "arn:aws:sns:" + testRegion + ":" + testAccount + ":news"
	arn := func(region, name string) string { return "arn:aws:sqs:" + region + ":" + foreignAccount + ":" + name }
	statement := `{"Effect":"%s","Principal":{"AWS":"*"},"Action":["sns:Subscribe","sns:Receive"],"Resource":"` + topic +
		`","Condition":{"StringLike":{"%s":"%s"}}}`
	status, answer := root.onTopic("CreateTopic", "Name", "news",
		"Attributes.entry.1.key", "Policy", "Attributes.entry.1.value", statements(t, policy.OfTopic,
			fmt.Sprintf(statement, "Allow", "sns:Endpoint", arn("eu-west-1", "shop-*")), // as terraform-aws-sns has it
			fmt.Sprintf(statement, "Deny", "sns:Endpoint", arn("eu-west-1", "shop-old")),
			fmt.Sprintf(statement, "Allow", "sns:Endpoint", "http*://shop.example/*"),
			fmt.Sprintf(statement, "Deny", "sns:Protocol", "http")))
	require.Equal(t, http.StatusOK, status, answer)
	for _, test := range []struct{ protocol, endpoint, want string }{
		{"sqs", arn("eu-west-1", "shop-new"), "SubscriptionArn"},
		{"sqs", arn("eu-west-1", "bank"), "no resource-based policy allows"},
		{"sqs", arn("eu-west-1", "shop-old"), "explicit deny"},
		{"sqs", arn("us-east-2", "shop-old"), "explicit deny"},
		{"sqs", "arn:other:sqs:eu-west-1:" + foreignAccount + ":shop-old", "explicit deny"},
		{"http", "http://shop.example/a", "explicit deny"},
		{"https", "https://shop.example/a", "HTTP subscriptions are switched off"}, // behind the policy
	} {
		_, answer := foreign.onTopic("Subscribe", "TopicArn", topic,
			"Protocol", test.protocol, "Endpoint", test.endpoint)
		require.Contains(t, answer, test.want, test.endpoint)
	}
	require.Contains(t, root.mayNot("CreateQueue", document{"QueueName": "q", "Attributes": document{
		"Policy": `{"Statement":` + fmt.Sprintf(statement, "Deny", "sns:Protocol", "http") + `}`}}), "key sns:protocol")
}

func TestADenyMeetsAnEndpointAsGivenAndInTheLocalRegion(t *testing.T) {
	identities, root, ann, _ := protectedWithServices(t, newWorld(t))
	status, answer := root.onTopic("CreateTopic", "Name", "news")
	require.Equal(t, http.StatusOK, status, answer)
	on := func(operator, pattern string) string { return `"` + operator + `":{"sns:Endpoint":"` + pattern + `"}` }
	only := func(condition string) string {
		return statements(t, policy.OfUser,
			`{"Effect":"Allow","Action":"sns:Subscribe","Resource":"*","Condition":{`+condition+`}}`)
	}
	const local, given = "arn:aws:sqs:" + testRegion + ":*", "arn:aws:sqs:eu-west-1:*"
	for own, want := range map[string]int{
		allBut(t, on("StringLike", given)):                                       http.StatusForbidden,
		allBut(t, on("ForAllValues:StringLike", given)):                          http.StatusForbidden,
		allBut(t, on("StringLike", "arn:aws:sqs:eu-*")):                          http.StatusForbidden,
		allBut(t, on("StringLike", "*:eu-west-1:*")):                             http.StatusForbidden,
		allBut(t, on("StringLike", "*:sqs:eu-west-1:${aws:PrincipalAccount}:*")): http.StatusForbidden,
		allBut(t, on("StringLike", local)):                                       http.StatusForbidden,
		allBut(t, on("StringLike", "arn:aws:sqs:ap-*")):                          http.StatusOK,
		allBut(t, on("StringNotLike", local)):                                    http.StatusOK,
		only(on("StringLike", local)):                                            http.StatusOK,
		only(on("StringNotLike", given)):                                         http.StatusForbidden,
		only(on("StringLike", "*:eu-*")):                                         http.StatusForbidden,
	} {
		identities.set(func() { identities.policies[testAccount+"/ann"] = policy.Load(own, policy.OfUser) })
		status, answer := ann.onTopic("Subscribe", "TopicArn", "arn:aws:sns:"+testRegion+":"+testAccount+":news",
			"Protocol", "sqs", "Endpoint", "arn:aws:sqs:eu-west-1:"+testAccount+":q2")
		require.Equal(t, want, status, "%s: %s", own, answer)
	}
}

func TestConditionKeysOfTheTagsOfATopic(t *testing.T) {
	identities, _, ann, _ := protectedWithServices(t, newWorld(t))
	const topic = "arn:aws:sns:" + testRegion + ":" + testAccount + ":news"
	for _, test := range []struct {
		condition, action string
		parameters        []string // the last one has the name of the tag as its value
	}{
		{`"StringEquals":{"aws:RequestTag/owner":"ann"}`, "CreateTopic",
			[]string{"Name", "news", "Tags.member.1.Value", "ann", "Tags.member.1.Key"}},
		{`"StringEquals":{"aws:RequestTag/owner":"ann"}`, "TagResource",
			[]string{"ResourceArn", topic, "Tags.member.1.Value", "ann", "Tags.member.1.Key"}},
		{`"ForAnyValue:StringEquals":{"aws:TagKeys":"owner"}`, "UntagResource",
			[]string{"ResourceArn", topic, "TagKeys.member.1"}},
	} {
		own := policy.Load(allBut(t, test.condition), policy.OfUser)
		identities.set(func() { identities.policies[testAccount+"/ann"] = own })
		for tag, want := range map[string]int{"owner": http.StatusForbidden, "author": http.StatusOK} {
			status, answer := ann.onTopic(test.action, append(test.parameters, tag)...)
			require.Equal(t, want, status, "%s: %s", test.action, answer)
		}
	}
}

func TestConditionKeysOfTheSendOfATopic(t *testing.T) {
	_, root, _, _ := protectedWithServices(t, newWorld(t))
	topic := sns.ARN{Region: testRegion, Account: foreignAccount, Topic: "news"}
	for condition, denied := range map[string]bool{
		`"DateGreaterThan":{"aws:CurrentTime":"1999-01-01"}`:                               true,
		`"DateLessThan":{"aws:CurrentTime":"1999-01-01"}`:                                  false,
		`"DateGreaterThan":{"aws:EpochTime":"100000"}`:                                     true,
		`"StringEquals":{"aws:RequestedRegion":"` + testRegion + `"}`:                      true,
		`"StringEquals":{"aws:SourceOrgID":"o-` + foreignAccount + `"}`:                    true,
		`"StringEquals":{"aws:SourceOrgID":"o-` + testAccount + `"}`:                       false,
		`"StringEquals":{"aws:SourceAccount":"` + foreignAccount + `"}`:                    true,
		`"ForAnyValue:StringEquals":{"aws:PrincipalServiceNamesList":"sns.amazonaws.com"}`: true,
	} {
		to := &catalog.Queue{Account: testAccount, Name: "q", Attributes: catalog.Attributes{
			Policy: statements(t, policy.OfQueue, `{"Effect":"Allow","Principal":"*","Action":"*"}`,
				`{"Effect":"Deny","Principal":"*","Action":"*","Condition":{`+condition+`}}`)}}
		require.Equal(t, !denied, root.installed.Topics.PolicyAllows(to, topic), condition)
	}
}

// scheduling returns a function that sends to a queue with schedules in a session with a policy, and the log of the
// frontend. The function sets no schedule if its rule is "".
func scheduling(t *testing.T, w *roleWorld) (send func(limits, rule string) error, log *nodetest.Output) {
	log = new(nodetest.Output)
	w.host.Log = slog.New(slog.NewTextHandler(log, nil))
	_, endpoint := w.protect()
	made, err := sdk.Client(endpoint, [2]string{"ROOT", "secret"}).CreateQueue(t.Context(),
		&sqs.CreateQueueInput{QueueName: aws.String("q"), Attributes: map[string]string{delayAttribute: "86400"}})
	require.NoError(t, err)
	return func(limits, rule string) error {
		message := &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: aws.String("hidden")}
		if rule != "" {
			message.MessageAttributes = map[string]types.MessageAttributeValue{
				scheduleAttribute: {DataType: aws.String("String"), StringValue: &rule}}
		}
		_, err := queuesOf(endpoint, assume(t, endpoint, limits)).SendMessage(t.Context(), message)
		return err
	}, log
}

func TestAPolicyForbidsSchedulesAndAllowsSends(t *testing.T) {
	send, log := scheduling(t, newRoleWorld(t))
	onlySends := statements(t, policy.OfUser, `{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*"}`,
		`{"Effect":"Deny","NotAction":"sqs:SendMessage","Resource":"*"}`)
	none := allBut(t, `"Null":{"sqs:ChasquiSchedule":"false"}`)
	notOfOperators := allBut(t, `"StringLike":{"sqs:ChasquiSchedule":"ops-*"}`)
	for _, test := range []struct {
		limits, rule string
		denied       bool
	}{
		{onlySends, "ops-nightly; 0 3 * * *", false},
		{none, "", false},
		{none, "nightly; 0 3 * * *", true},
		{notOfOperators, "nightly; 0 3 * * *", false},
		{notOfOperators, " ops-nightly ; 0 4 * * *", true},
	} {
		requireDenied(t, test.denied, send(test.limits, test.rule), test.limits+test.rule)
	}
	require.Equal(t, 2, strings.Count(log.String(), "msg=audit"))
	require.Regexp(t, `msg=refused .*eventName=PutSchedule .*assumed-role/deploy/pod-1 .*queueName=q`, log.String())
}

func TestTheLogSaysWhoSetsASchedule(t *testing.T) {
	w := newRoleWorld(t)
	send, log := scheduling(t, w)
	before, _ := w.catalog.Events(testAccount, 0, 100)
	require.NoError(t, send("", ""))
	require.Error(t, send("", "nightly; never"))
	require.NotContains(t, log.String(), "msg=audit")

	require.NoError(t, send("", "nightly; 0 3 * * *"))
	require.NoError(t, send("", "nightly; 0 4 * * *"))
	w.setRefuse(func(uint16, *queue.Command) error { return backend.ErrUnknownOutcome })
	require.Error(t, send("", "nightly; 0 5 * * *"))
	for hour, outcome := range map[string]string{"3": "", "4": "", "5": "errorCode=ServiceUnavailable "} {
		require.Regexp(t, `msg=audit .*eventName=PutSchedule userIdentity.type=AssumedRole userIdentity.arn=\S+/deploy/pod-1 `+
			`userIdentity.accessKeyId=CHST\w+ sourceIPAddress=127.0.0.1 requestID=\S+ recipientAccountId=`+testAccount+` `+
			outcome+`requestParameters.queueName=q requestParameters.schedule="nightly; 0 `+hour+` \* \* \*; UTC"`, log.String())
	}
	require.NotContains(t, log.String(), "hidden")
	after, _ := w.catalog.Events(testAccount, 0, 100)
	require.Len(t, after, len(before), "senders cannot fill the stored trail")
}
