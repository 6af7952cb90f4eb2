package sts_test

import (
	"encoding/json"
	"log/slog"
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
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/webtoken"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

func requireDenied(t *testing.T, denied bool, err error, about string) {
	t.Helper()
	if denied {
		require.ErrorContains(t, err, "AccessDenied", about)
	} else {
		require.NoError(t, err, about)
	}
}

func TestConditionKeysOfAssumeRole(t *testing.T) {
	t.Parallel()
	w := servicetest.NewRoleWorld(t)
	w.Set("", "", func(i *catalog.Identity) { i.Organisation = "o-1" })
	_, endpoint := protect(w)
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
			servicetest.Statements(t, policy.OfRole, allow, deny): servicetest.AllBut(t, `"Null":{"aws:userid":"true"}`),
			servicetest.Statements(t, policy.OfRole, allow):       servicetest.AllBut(t, condition),
		} {
			w.SetRole(func(i *catalog.Identity) { i.Trust.Policy, i.Tags = trust, map[string]string{"stage": "live"} })
			w.Set("ann", "", func(i *catalog.Identity) { i.Policies = map[string]string{"own": own} })
			_, err := stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(),
				&awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("ann")})
			requireDenied(t, denied, err, trust+own)
		}
	}
}

func TestASessionOfAUserHasNoSecondFactor(t *testing.T) {
	_, endpoint := protect(servicetest.NewRoleWorld(t))
	for present, denied := range map[string]bool{"false": true, "true": false} {
		session := assume(t, endpoint, servicetest.AllBut(t, `"Bool":{"aws:MultiFactorAuthPresent":"`+present+`"}`))
		_, err := queuesOf(endpoint, session).ListQueues(t.Context(), nil)
		requireDenied(t, denied, err, present)
	}
}

// TestConditionKeysOfATokenOfAnIssuerWithASlash spells the issuer as AWS does, and without the slash.
func TestConditionKeysOfATokenOfAnIssuerWithASlash(t *testing.T) {
	t.Parallel()
	w := servicetest.NewRoleWorld(t)
	from, err := issuer.Start()
	require.NoError(t, err)
	t.Cleanup(from.Close)
	_, endpoint := protect(w, withIssuers(webtoken.New(w.Host, "sts.amazonaws.com", []webtoken.Source{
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
			trust := servicetest.Statements(t, policy.OfRole,
				statement("Allow", name, `"StringEquals":{"NAME:sub":"`+podSubject+`"}`),
				statement("Deny", name, condition))
			w.SetRole(func(i *catalog.Identity) { i.Trust.Policy = trust })
			_, err := client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
				RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1"), WebIdentityToken: &token})
			requireDenied(t, denied, err, trust)
		}
	}
}

// scheduling returns a function that sends to a queue with schedules in a session with a policy, and the log of the
// frontend. The function sets no schedule if its rule is "".
func scheduling(t *testing.T, w *servicetest.RoleWorld) (send func(limits, rule string) error, log *nodetest.Output) {
	log = new(nodetest.Output)
	w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
	_, endpoint := protect(w)
	made, err := sdk.Client(endpoint, [2]string{"ROOT", "secret"}).CreateQueue(t.Context(),
		&sqs.CreateQueueInput{QueueName: aws.String("q"), Attributes: map[string]string{"ChasquiMaximumDelay": "86400"}})
	require.NoError(t, err)
	return func(limits, rule string) error {
		message := &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: aws.String("hidden")}
		if rule != "" {
			message.MessageAttributes = map[string]types.MessageAttributeValue{
				protocol.ScheduleAttribute: {DataType: aws.String("String"), StringValue: &rule}}
		}
		_, err := queuesOf(endpoint, assume(t, endpoint, limits)).SendMessage(t.Context(), message)
		return err
	}, log
}

func TestAPolicyForbidsSchedulesAndAllowsSends(t *testing.T) {
	send, log := scheduling(t, servicetest.NewRoleWorld(t))
	onlySends := servicetest.Statements(t, policy.OfUser, `{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*"}`,
		`{"Effect":"Deny","NotAction":"sqs:SendMessage","Resource":"*"}`)
	none := servicetest.AllBut(t, `"Null":{"sqs:ChasquiSchedule":"false"}`)
	notOfOperators := servicetest.AllBut(t, `"StringLike":{"sqs:ChasquiSchedule":"ops-*"}`)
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
	w := servicetest.NewRoleWorld(t)
	send, log := scheduling(t, w)
	before, _ := w.Catalog.Events(testAccount, 0, 100)
	require.NoError(t, send("", ""))
	require.Error(t, send("", "nightly; never"))
	require.NotContains(t, log.String(), "msg=audit")

	require.NoError(t, send("", "nightly; 0 3 * * *"))
	require.NoError(t, send("", "nightly; 0 4 * * *"))
	w.SetRefuse(func(uint16, *queue.Command) error { return backend.ErrUnknownOutcome })
	require.Error(t, send("", "nightly; 0 5 * * *"))
	for hour, outcome := range map[string]string{"3": "", "4": "", "5": "errorCode=ServiceUnavailable "} {
		require.Regexp(t, `msg=audit .*eventName=PutSchedule userIdentity.type=AssumedRole userIdentity.arn=\S+/deploy/pod-1 `+
			`userIdentity.accessKeyId=CHST\w+ sourceIPAddress=127.0.0.1 requestID=\S+ recipientAccountId=`+testAccount+` `+
			outcome+`requestParameters.queueName=q requestParameters.schedule="nightly; 0 `+hour+` \* \* \*; UTC"`, log.String())
	}
	require.NotContains(t, log.String(), "hidden")
	after, _ := w.Catalog.Events(testAccount, 0, 100)
	require.Len(t, after, len(before), "senders cannot fill the stored trail")
}

func TestThePathOfAPrincipalDoesNotCount(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	w.SetRole(func(i *catalog.Identity) { i.Policies = nil })
	s, endpoint := protect(w)
	root, arn := w.Root(s), strings.Replace(servicetest.RoleARN, "role/", "role/service-role/", 1)
	root.May("CreateQueue", document{"QueueName": "q"})
	naming := func(effect string) string {
		return `{"Effect":"` + effect + `","Action":"*","Principal":{"AWS":"` + arn + `"}}`
	}
	key, err := stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: &arn, RoleSessionName: aws.String("pod-1")})
	require.NoError(t, err)
	send := func() error {
		_, err := queuesOf(endpoint, key).SendMessage(t.Context(),
			&sqs.SendMessageInput{QueueUrl: aws.String(frontendtest.URLOfQ), MessageBody: aws.String("a")})
		return err
	}
	root.May("SetQueueAttributes", frontendtest.PolicyOfQ(naming("Allow")))
	require.NoError(t, send())
	shown := root.Do("GetQueueAttributes", document{"QueueUrl": frontendtest.URLOfQ, "AttributeNames": []string{"Policy"}})
	require.Contains(t, string(shown.Body), arn+`\"`)
	root.May("SetQueueAttributes", frontendtest.PolicyOfQ(naming("Allow"), naming("Deny")))
	require.ErrorContains(t, send(), "explicit deny")

	allow := frontendtest.PolicyOfQ(naming("Allow"))
	root.May("SetQueueAttributes", allow)
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	open := w.Frontend(t)
	open.OK("SetQueueAttributes", document{"QueueUrl": frontendtest.URLOfQ,
		"Attributes": document{"Policy": record.CreationAttributes().Policy}})
	require.NoError(t, send(), "a restored copy keeps the right")
	root.May("CreateQueue", document{"QueueName": "q", "Attributes": allow["Attributes"]})

	open.OK("SetQueueAttributes", allow) // as an earlier version stored it
	root.May("SetQueueAttributes", allow)
	require.ErrorContains(t, send(), "AccessDenied")
}

func TestNoSessionAndNoScheduleChangesWithoutItsAuditRecord(t *testing.T) {
	w, log := servicetest.NewRoleWorld(t), new(nodetest.LogQueue)
	w.Host.LogQueue = log
	_, endpoint := protect(w)
	client, once := sdk.Client(endpoint, [2]string{"ROOT", "secret"}), func(o *sqs.Options) { o.RetryMaxAttempts = 1 }
	made, err := client.CreateQueue(t.Context(),
		&sqs.CreateQueueInput{QueueName: aws.String("q"), Attributes: map[string]string{"ChasquiMaximumDelay": "86400"}})
	require.NoError(t, err)
	send := func(attribute, value string) error {
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: aws.String("m"),
			MessageAttributes: map[string]types.MessageAttributeValue{
				attribute: {DataType: aws.String("String"), StringValue: &value}}}, once)
		return err
	}
	type schedule struct {
		ReceiptHandle string `json:"receipt_handle"`
	}
	schedules := func() (all []schedule) {
		got, err := client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: made.QueueUrl,
			AttributeNames: []types.QueueAttributeName{"ChasquiSchedules"}})
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal([]byte(got.Attributes["ChasquiSchedules"]), &all))
		return all
	}
	require.NoError(t, send(protocol.ScheduleAttribute, "first; 0 3 * * *"))
	before := schedules()

	log.Stalled.Store(true)
	require.NoError(t, send("color", "red"))
	require.ErrorContains(t, send(protocol.ScheduleAttribute, "second; 0 3 * * *"), "audit record")
	_, err = client.DeleteMessage(t.Context(),
		&sqs.DeleteMessageInput{QueueUrl: made.QueueUrl, ReceiptHandle: &before[0].ReceiptHandle}, once)
	require.ErrorContains(t, err, "audit record")
	require.Equal(t, before, schedules())
	_, err = stsClient(endpoint, "ANN", "secret", "").AssumeRole(t.Context(),
		&awssts.AssumeRoleInput{RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1")},
		func(o *awssts.Options) { o.RetryMaxAttempts = 1 })
	require.ErrorContains(t, err, "audit record")
	log.Stalled.Store(false)
	assume(t, endpoint, "")
}
