package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAStatementAppliesOrIsRefused(t *testing.T) {
	const (
		deny, allow = `"Effect":"Deny","Principal":"*",`, `"Effect":"Allow","Principal":"*",`
		denyUser    = `"Effect":"Deny","Resource":"*",`
		on          = `"Action":"*","Resource":`
		when        = `"Action":"*","Condition":`
		local, gov  = `"arn:aws:sqs:r:` + own + `:q"`, `"arn:aws-us-gov:sqs:r:` + own + `:q"`
		withPath    = `"arn:aws:iam::` + own + `:role/service-role/w"`
	)
	for _, test := range []struct {
		kind           Kind
		elements, want string
	}{
		{OfTopic, deny + `"Action":["sns:Subscribe","sns:Publsh"]`, "unknown action sns:publsh"},
		{OfTopic, allow + `"NotAction":"sns:Publsh*"`, "unknown action"},
		{OfTopic, deny + `"Action":"sqs:*"`, "out of service scope"},
		{OfTopic, deny + `"Action":"sns:Receive"`, "no policy can deny"},
		{OfTopic, deny + `"Action":["SNS:PublishBatch","SNS:Receive","sns:PutDataProtectionPolicy"]`, ""},
		{OfQueue, deny + `"Action":"PurgeQueue"`, "unknown action"},
		{OfQueue, deny + `"Action":"sqs:*Batch"`, "unknown action"},
		{OfQueue, deny + `"Action":"sns:Publish"`, "out of service scope"},
		{OfQueue, allow + `"Action":["sqs:Send*","kms:Decrypt"]`, ""},
		{OfRole, deny + `"Action":"sts:AsumeRole"`, "unknown action"},
		{OfUser, denyUser + `"Action":"sts:AsumeRole"`, "unknown action"},
		{OfUser, denyUser + `"Action":"sqss:PurgeQueue"`, "unknown action"},
		{OfUser, denyUser + `"Action":["iot:Publish","sns:SetSMSAttributes","sts:TagSession"]`, ""},
		{OfQueue, deny + `"Action":["sqs:CreateQueue","sqs:ListQueues"]`, "a user or role policy"},
		{OfTopic, deny + `"Action":["sns:ListSubscriptions","sns:Receive"]`, "a user or role policy"},
		{OfTopic, deny + `"Action":"sns:CreateT*"`, "a user or role policy"},
		{OfTopic, deny + `"Action":"sns:Confirm*"`, "no policy can deny"},
		{OfQueue, deny + `"Action":["sqs:CreateQueue","sqs:DeleteQueue"]`, ""},
		{OfQueue, deny + `"Action":"sqs:List*"`, ""},
		{OfUser, denyUser + `"Action":"sqs:CreateQueue"`, ""},

		{OfUser, `"Effect":"Deny",` + on + `"arn:aws:sqs:*:*:q/*"`, "no queue or topic"},
		{OfUser, `"Effect":"Deny",` + on + `"arn:aws:sns:r:` + own + `:t:*"`, "no queue or topic"},
		{OfUser, `"Effect":"Deny",` + on + `["arn:aws:sns:*:*:t","arn:aws:sns:*:*:t:*"]`, ""},
		{OfQueue, deny + when + `{"ArnLike":{"aws:PrincipalArn":"arn:aws:sts::*:assumed-role/w/*"}}`, "of its role"},
		{OfQueue, deny + when + `{"ArnLike":{"aws:PrincipalArn":["arn:aws:sts::*:assumed-role/w/*","arn:*"]}}`, ""},

		{OfQueue, deny + on + gov, "the partition aws"},
		{OfQueue, allow + `"Action":["sqs:Describe*","sqs:Get*"],"NotResource":` + gov, "the partition aws"},
		{OfQueue, allow + on + gov + `,"Condition":{"ArnNotLike":{"aws:PrincipalArn":` + withPath + `}}`, ":role/w"},
		{OfQueue, allow + `"Action":"*","NotResource":` + gov, "the partition aws"},
		{OfQueue, deny + on + `[` + gov + `,` + local + `]`, ""},
		{OfQueue, deny + on + `"arn:*:sqs:*"`, ""},
		{OfQueue, deny + on + `"https://sqs.test/` + own + `/q"`, "matches no ARN"},
		{OfQueue, deny + on + `"arn:aws:sqs:r:` + foreign + `:q"`, "does not match"},
		{OfQueue, deny + on + `"arn:aws:sqs:*:*:other"},{` + deny + on + local, ""},
		{OfQueue, deny + on + `"arn:aws:sqs:*:*:${aws:username}"`, "needs the Version"},
		{OfTopic, deny + on + local, "does not match"},
		{OfUser, `"Effect":"Deny","Action":"sns:Publish","Resource":` + local, "none of its actions"},
		{OfUser, `"Effect":"Deny",` + on + `"arn:aws:sqs:::q"`, "matches no ARN"},
		{OfUser, `"Effect":"Deny",` + on + withPath, ":role/w"},
		{OfUser, `"Effect":"Deny",` + on + `"arn:aws:s3:::bucket"`, ""},
		{OfUser, `"Effect":"Deny","Action":"s3:*","Resource":"arn:aws-cn:s3:::bucket"`, ""},

		{OfQueue, deny + when + `{"ArnLike":{"aws:SourceArn":"arn:aws-cn:sns:*:*:t"}}`, "the partition aws"},
		{OfQueue, deny + when + `{"ArnEquals":{"aws:PrincipalArn":` + withPath + `}}`, ":role/w"},
		{OfQueue, `"Effect":"Deny","Action":"*","Principal":{"Service":"sns.amazonaws.com.cn"}`, "topics send as"},
		{OfQueue, `"Effect":"Deny","Action":"*","Principal":{"AWS":"arn:aws-cn:iam::` + own + `:root"}`, "partition"},
		{OfQueue, `"Effect":"Allow","Action":"*"`, ""},
	} {
		text := `{"Statement":[{` + test.elements + `}]}`
		p := LoadOf(text, test.kind, own, "q")
		if test.want == "" {
			require.NoError(t, p.Refusal(), text)
			continue
		}
		require.ErrorContains(t, p.Refusal(), test.want, text)
		require.NoError(t, p.Without(text).Refusal(), text)
		require.Error(t, p.Without(strings.Replace(text, `"Effect"`, `"Sid":"a","Effect"`, 1)).Refusal(), text)
	}
}

// Earlier versions stored these statements, and they gave the role no right.
func TestAStoredAllowIsNotWidened(t *testing.T) {
	const role = `{"AWS":"arn:aws:iam::` + own + `:role/service-role/w"}`
	request := &Request{Principal: Principal{Account: own, User: "role/w", UniqueID: "ID"}, Action: "SendMessage",
		Account: own, Queue: "q"}
	for _, elements := range []string{
		`"Resource":"*"`,
		`"Principal":"*","Resource":"arn:aws-us-gov:sqs:*:*:q"`,
		`"Principal":{"AWS":"arn:aws-cn:iam::` + own + `:role/w"}`,
		`"Principal":` + role,
		`"Principal":"*"},{"Effect":"Deny","Action":"*","NotPrincipal":` + role,
		`"Principal":"*"},{"Effect":"Deny","Action":"*"`,
	} {
		stored := Load(`{"Statement":[{"Effect":"Allow","Action":"*",`+elements+`}]}`, OfQueue)
		require.False(t, Decide(stored, nil, request).Allowed, elements)
	}
}

func TestCommonStatementsAreAccepted(t *testing.T) {
	const (
		deny, allow = `"Effect":"Deny","Principal":{"AWS":"*"},`, `"Effect":"Allow","Principal":{"AWS":"*"},`
		queue       = `"Resource":"arn:aws:sqs:eu-west-1:` + own + `:q"`
		topic       = `"Resource":"arn:aws:sns:eu-west-1:` + own + `:q"`
		withoutTLS  = `,"Condition":{"Bool":{"aws:SecureTransport":"false"}}`
		ofTopic     = `"Action":["SNS:GetTopicAttributes","SNS:SetTopicAttributes","SNS:AddPermission",
			"SNS:RemovePermission","SNS:DeleteTopic","SNS:Subscribe","SNS:ListSubscriptionsByTopic","SNS:Publish",
			"SNS:Receive"],`
	)
	for kind, statements := range map[Kind][]string{
		OfTopic: {
			allow + ofTopic + topic + `,"Condition":{"StringEquals":{"AWS:SourceOwner":"` + own + `"}}`,
			deny + ofTopic + topic + withoutTLS,
			allow + `"Action":"SNS:Publish",` + topic + `,"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:*:*:b"}}`,
		},
		OfQueue: {
			`"Effect":"Allow","Principal":{"AWS":"` + own + `"},"Action":"SQS:*",` + queue,
			deny + `"Action":"sqs:*",` + queue + withoutTLS,
			deny + `"Action":"sqs:SendMessage",` + queue + `,"Condition":{"StringNotEquals":{"aws:sourceVpce":"v"}}`,
			deny + `"Action":"sqs:SendMessage",` + queue +
				`,"Condition":{"ArnNotLike":{"aws:SourceArn":"arn:aws:events:*:*:rule/bus/r"}}`,
			allow + `"Action":["sqs:DeleteMessageBatch","sqs:ChangeMessageVisibilityBatch"],` + queue,
		},
		OfUser: {
			`"Effect":"Allow","Action":["sns:Check*","sqs:Receive*","sms-voice:Describe*","ses:*"],"Resource":"*"`,
			`"Effect":"Deny","Action":"sns:Publish","Resource":"arn:aws:sns:*:*:*"`,
			`"Effect":"Deny","Action":"sns:Publish","Resource":"arn:aws:sns:*:*:endpoint/GCM/*"`,
			`"Effect":"Deny","Action":"sqs:*","Resource":"arn:aws:sqs:*:*:${aws:PrincipalTag/team}-*"`,
			`"Effect":"Allow","NotAction":["iam:*","organizations:*"],"Resource":"*"`,
		},
		OfRole: {
			`"Effect":"Allow","Principal":{"AWS":"` + own + `"},"Action":["sts:AssumeRole","sts:TagSession"]`,
		},
	} {
		for _, elements := range statements {
			text := `{"Version":"2012-10-17","Statement":{` + elements + `}}`
			require.NoError(t, LoadOf(text, kind, own, "q").Refusal(), text)
		}
	}
}

func TestAnAllowThatGrantsLessIsAcceptedWithAWarning(t *testing.T) {
	const everybody, withPath = `"Principal":"*",`, `"arn:aws:iam::` + own + `:role/service-role/w"`
	request := &Request{Principal: Principal{Account: own, User: "role/w"}, Action: "SendMessage", Account: own,
		Queue: "q"}
	for elements, kind := range map[string]Kind{
		`"Action":["sqs:Get*","sqs:Describe*"],"Resource":"*"`:       OfUser,
		`"Action":"sqs:*Batch","Resource":"*"`:                       OfUser,
		`"Action":"*","Resource":` + withPath:                        OfUser,
		everybody + `"Action":"kms:Decrypt"`:                         OfQueue,
		`"Action":"*","Resource":"arn:aws-cn:sqs:*:*:q"`:             OfUser,
		everybody + `"Action":["sns:Publish","sqs:Get*"]`:            OfTopic,
		`"Principal":{"AWS":"` + own + `"},"Action":"sts:AsumeRole"`: OfRole,

		everybody + `"Action":"*","Condition":{"ArnLike":{"aws:PrincipalArn":` + withPath + `}}`: OfQueue,
	} {
		text := `{"Statement":{"Effect":"Allow",` + elements + `}}`
		p := Load(text, kind)
		require.NoError(t, p.Refusal(), text)
		require.ErrorContains(t, p.Warning(), "statement 1 grants less", text)
		require.False(t, Decide(p, []*Policy{p}, request).Allowed, text)
		require.Error(t, Check(strings.Replace(text, "Allow", "Deny", 1), kind), text)
	}
}

func TestADenyOnAnUnknownClaimGetsAWarning(t *testing.T) {
	const gitHub = "token.actions.githubusercontent.com"
	for key, warned := range map[string]bool{
		gitHub + ":subb": true, gitHub + ":email": true, gitHub + "/acme:repo": true, "gitlab.com:repository": true,
		"id.example:subb": true, "id.example:email": false, gitHub + ":sub": false, gitHub + ":repo_property_a": false,
	} {
		issuer, _, _ := strings.Cut(key, ":")
		p := Load(`{"Statement":{"Effect":"Deny","Action":"sts:*","Principal":{"Federated":"`+ProviderARN(own, issuer)+
			`"},"Condition":{"StringLike":{"`+key+`":"x"}}}}`, OfRole)
		require.NoError(t, p.Refusal(), key)
		require.Equal(t, warned, p.Warning() != nil, key)
	}
}

func TestAnAllowOfAQueueForAnotherPartitionIsRefused(t *testing.T) {
	const topics = `"Principal":{"Service":"sns.amazonaws.com"},`
	for elements, want := range map[string]string{
		topics + `"Resource":"arn:aws-cn:sqs:*:*:q"`:                                  "aws-cn",
		topics + `"Condition":{"ArnEquals":{"aws:SourceArn":"arn:aws-cn:sns:*:*:t"}}`: "aws-cn",
		`"Principal":{"Service":"sns.amazonaws.com.cn"}`:                              "topics send as",
		topics + `"Resource":["arn:aws-cn:sqs:*:*:q","arn:aws:sqs:*:*:q"]`:            "",
	} {
		err := Check(`{"Statement":{"Effect":"Allow","Action":"sqs:SendMessage",`+elements+`}}`, OfQueue)
		if want == "" {
			require.NoError(t, err, elements)
		} else {
			require.ErrorContains(t, err, want, elements)
		}
	}
}

func TestARestrictionMustNameAnAccountThatExists(t *testing.T) {
	const (
		deny, allow = `"Effect":"Deny","Action":"*",`, `"Effect":"Allow","Action":"*",`
		foreign     = "444455556666"
		here, there = `"arn:aws:sqs:r:` + own + `:q"`, `"arn:aws:sqs:eu-west-1:` + foreign + `:q"`
		when        = `"Resource":"*","Condition":`
	)
	for elements, isRefused := range map[string]bool{
		deny + `"Resource":` + there:                                                           true,
		deny + `"Resource":[` + there + `,"arn:aws:sqs:r:` + own + `:other"]`:                  true,
		deny + `"Resource":"arn:aws:iam::` + foreign + `:role/admin"`:                          true,
		allow + `"NotResource":` + there:                                                       true,
		deny + when + `{"StringEquals":{"aws:ResourceAccount":"` + foreign + `"}}`:             true,
		deny + when + `{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::` + foreign + `:user/*"}}`: true,

		deny + `"Resource":[` + there + `,` + here + `]`:                                    false,
		deny + `"Resource":"arn:aws:sqs:*:*:q"`:                                             false,
		deny + `"NotResource":` + there:                                                     false,
		allow + `"Resource":` + there:                                                       false,
		deny + when + `{"StringNotEquals":{"aws:ResourceAccount":"` + foreign + `"}}`:       false,
		`"Effect":"Deny","Action":"kms:*","Resource":"arn:aws:kms:r:` + foreign + `:key/k"`: false,
	} {
		p := Load(`{"Statement":{`+elements+`}}`, OfUser)
		require.NoError(t, p.Refusal(), elements)
		err := p.CheckAccounts(func(account string) (bool, error) { return account == own, nil })
		require.Equal(t, isRefused, err != nil, "%s: %v", elements, err)
	}
}
