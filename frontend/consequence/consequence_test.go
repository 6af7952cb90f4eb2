package consequence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// The tables of actions, and the attributes of topics, are compared with their sources by tests in the packages
// frontend and frontend/services/topics, which both import this one.

func TestEveryAttributeOfAQueueIsClassified(t *testing.T) {
	var names []string
	for _, setting := range catalog.Settings() {
		if !setting.IsHarmless() {
			names = append(names, setting.Name)
		}
	}
	require.ElementsMatch(t, names, slices.Collect(maps.Keys(queueRules)),
		"each attribute needs a rule in queueRules, unless the catalog's table marks it as harmless")
}

func TestEveryActionOfATakeIsClassified(t *testing.T) {
	source, err := os.ReadFile("../peek/take.go")
	require.NoError(t, err)
	var actions []peek.Action
	for _, found := range regexp.MustCompile(`\w+ +Action = "(.*)"`).FindAllSubmatch(source, -1) {
		actions = append(actions, peek.Action(found[1]))
	}
	require.ElementsMatch(t, actions, slices.Collect(maps.Keys(takeRules)))
}

const (
	account = "000000000000"
	base    = "http://sqs.test/" + account + "/"
	news    = "arn:aws:sns:us-east-1:" + account + ":news"
	toMail  = news + ":1"
	sendAll = `{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*"}`
	receive = `{"Effect":"Allow","Principal":"*","Action":"sqs:ReceiveMessage","Resource":"*"}`
	deny    = `{"Effect":"Deny","Principal":"*","Action":"sqs:PurgeQueue","Resource":"*"}`
	ifOpen  = `{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*",` +
		`"Condition":{"StringEquals":{"aws:ResourceTag/open":"yes"}}}`
)

func policyOf(statements ...string) string {
	return `{"Statement":[` + strings.Join(statements, ",") + `]}`
}

func arnOf(queue string) string { return "arn:aws:sqs:us-east-1:" + account + ":" + queue }

func redriveTo(queue string) string { return `{"deadLetterTargetArn":"` + arnOf(queue) + `"}` }

type values = map[string]string

// now is the time of the queues. It is far from that of any machine.
var now = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

// fake is a service with queues by their names, and with topics and subscriptions by their ARNs.
type fake struct {
	queues, sns map[string]values
	// deleted is when the oldest message that any queue keeps was deleted.
	deleted time.Time
}

func newFake() *fake {
	f := &fake{deleted: now.Add(-48 * time.Hour)}
	f.queues = map[string]values{
		"empty":     {},
		"orders":    {visibleAttribute: "3", redriveAttribute: redriveTo("dead"), "ChasquiKeepDeleted": "259200"},
		"young":     {visibleAttribute: "1", "CreatedTimestamp": strconv.FormatInt(now.Unix()-60, 10)},
		"dead":      {retentionAttribute: "1209600", originsAttribute: `["orders"]`},
		"short":     {retentionAttribute: "3600", sizeAttribute: "1024"},
		"refused":   {originsAttribute: `["subscriber mail of topic news"]`, policyAttribute: policyOf(sendAll)},
		"mail":      {policyAttribute: policyOf(sendAll, deny), sizeAttribute: "262144"},
		"tagged":    {policyAttribute: policyOf(ifOpen)},
		"sales":     {"ChasquiRetention": "log", "ChasquiRetentionPeriod": "2592000", storedAttribute: "4096"},
		"billing":   {"ChasquiLog": "sales", visibleAttribute: "2", balanceAttribute: `{"moved_in":1}`},
		"taxes":     {"ChasquiLog": "sales", visibleAttribute: "2", balanceAttribute: `{"moved_in":0}`},
		"safe":      {"ChasquiDeletionProtection": "true", "ChasquiKeepDeleted": "60", "ChasquiPaused": "true"},
		"keyed":     {"KmsMasterKeyId": "alias/a", "RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`},
		"fetching":  {"ChasquiSourceUrl": "https://old/1/a"},
		"jobs.fifo": {"DeduplicationScope": "messageGroup"},
	}
	f.sns = map[string]values{
		news: {"ArchivePolicy": `{"MessageRetentionPeriod":"30"}`, "FifoThroughputScope": "MessageGroup",
			"KmsMasterKeyId": "alias/a", WaitingAttribute: "2", KeptAttribute: "true",
			RemovedAttribute: WithRemoved(WithRemoved("", arnOf("partner")), "https://a:****@shop/")},
		toMail:      {"Endpoint": arnOf("mail"), redriveAttribute: redriveTo("refused"), WaitingAttribute: "0"},
		news + ":2": {"Endpoint": arnOf("tagged")},
	}
	return f
}

func (f *fake) QueueAttributes(_ context.Context, url string, _ ...string) (values, error) {
	own, exists := f.queues[nameIn(url)]
	if !exists {
		return nil, ErrNotFound
	}
	shown := values{retentionAttribute: "345600", sizeAttribute: "1048576", originsAttribute: "[]"}
	maps.Copy(shown, own)
	return shown, nil
}

func (f *fake) QueueTags(context.Context, string) (values, error) { return values{"open": "yes"}, nil }

func (f *fake) DeadLetterSources(_ context.Context, url string) (urls []string, err error) {
	for name, shown := range f.queues {
		if shown[redriveAttribute] == redriveTo(nameIn(url)) {
			urls = append(urls, base+name)
		}
	}
	return urls, nil
}

func (f *fake) Scan(_ context.Context, _ string, scan *peek.Scan) (*peek.Page, error) {
	page := &peek.Page{Now: now, Progress: peek.Progress{Done: true}}
	if scan.State == peek.Deleted && (scan.DeletedUntil.IsZero() || f.deleted.Before(scan.DeletedUntil)) {
		page.Messages = []peek.Message{{}}
	}
	return page, nil
}

func (f *fake) SNSAttributes(_ context.Context, arn, _ string) (values, error) {
	return f.sns[arn], nil
}

func (f *fake) Subscriptions(context.Context) (all []Subscription, err error) {
	for arn, shown := range f.sns {
		if arn != news {
			all = append(all, Subscription{ARN: arn, TopicARN: news, Endpoint: shown["Endpoint"]})
		}
	}
	return all, nil
}

func set(queue, name, value string) Change {
	return Change{Action: "SetQueueAttributes", Target: base + queue, Attributes: values{name: value}}
}

func tag(queue, key, value string) Change {
	return Change{Action: "TagQueue", Target: base + queue, Tags: values{key: value}}
}

func setTopic(name, value string) Change {
	return Change{Action: "SetTopicAttributes", Target: news, Attributes: values{name: value}}
}

func setSubscription(name, value string) Change {
	return Change{Action: "SetSubscriptionAttributes", Target: toMail, Attributes: values{name: value}}
}

func subscribe(endpoint string, before values) Change {
	return Change{Action: "Subscribe", Target: news, Attributes: values{"Endpoint": endpoint}, Before: before}
}

func take(queue string, action peek.Action, to string) Change {
	request := &peek.Take{Action: action, State: peek.Deleted, To: to}
	return Change{Action: protocol.TakeAction, Target: base + queue, Take: request}
}

// The outcomes of a change. A start skips all but a harmless one.
const (
	harmless = "harmless"
	asks     = "asks"
	rejected = "rejected"
	skipped  = "skipped"
	withKeys = "skipped with authentication"
)

func outcomeOf(found []Consequence) string {
	switch {
	case len(found) == 0:
		return harmless
	case slices.ContainsFunc(found, func(c Consequence) bool { return c.IsRejected }):
		return rejected
	case len(Questions(found)) > 0:
		return asks
	case slices.ContainsFunc(found, func(c Consequence) bool { return !c.NeedsAuth }):
		return skipped
	}
	return withKeys
}

var examples = []struct {
	change        Change
	outcome, says string
}{
	{set("orders", retentionAttribute, "60"), asks, "older than 1m from orders, which holds about 3 messages"},
	{set("orders", retentionAttribute, "1209600"), harmless, ""},
	{set("orders", retentionAttribute, "soon"), harmless, ""},
	{set("missing", retentionAttribute, "60"), harmless, ""},
	{set("empty", retentionAttribute, "60"), harmless, ""},
	{set("young", retentionAttribute, "7200"), harmless, ""},
	{set("young", retentionAttribute, "3600"), asks, "older than 1h from young"},
	{set("safe", retentionAttribute, "60"), rejected, "protected"},
	{set("dead", retentionAttribute, "345600"), harmless, ""},
	{set("dead", retentionAttribute, "3600"), asks, "dead letters of orders that are older than 1h"},
	{set("orders", redriveAttribute, redriveTo("short")), asks, "dead letters of orders that are older than 1h"},
	{set("orders", redriveAttribute, redriveTo("missing")), harmless, ""},
	{set("orders", redriveAttribute, ""), skipped, "expire instead"},

	{set("orders", "ChasquiKeepDeleted", "0"), asks, "erase the deleted messages"},
	{set("orders", "ChasquiKeepDeleted", "10800"), asks, "more than 3h ago"},
	{set("orders", "ChasquiKeepDeleted", "216000"), harmless, ""},
	{tag("orders", "chasqui:KeepDeleted", "60"), asks, "more than 1m ago"},
	{Change{Action: "UntagQueue", Target: base + "safe", RemovedTags: []string{"chasqui:KeepDeleted"}}, rejected, ""},
	{set("sales", "ChasquiRetentionPeriod", ""), asks, "older than 4d from the log sales"},
	{set("sales", retentionAttribute, "60"), harmless, ""},
	{set("sales", "ChasquiRetentionBytes", "1024"), asks, "beyond"},
	{set("sales", "ChasquiRetentionBytes", "8192"), harmless, ""},
	{set("billing", "ChasquiSeek", "latest"), asks, "redriven"},
	{set("taxes", "ChasquiSeek", "latest"), harmless, ""},

	{set("mail", policyAttribute, ""), asks, "topic news could no longer deliver to mail"},
	{set("refused", policyAttribute, ""), asks, "topic news could no longer deliver to refused"},
	{set("mail", policyAttribute, policyOf(sendAll)), withKeys, "revoked"},
	{set("mail", policyAttribute, policyOf(deny, receive, sendAll)), withKeys, "revoked"},
	{set("mail", policyAttribute, policyOf(deny, sendAll)), harmless, ""},
	{set("refused", policyAttribute, policyOf(deny, sendAll)), harmless, ""},
	{tag("tagged", "open", "no"), asks, "no longer deliver to tagged"},
	{tag("tagged", "team", "blue"), withKeys, "tags"},
	{tag("orders", "team", "blue"), harmless, ""},
	{set("keyed", "RedriveAllowPolicy", ""), withKeys, "more queues"},
	{set("keyed", "RedriveAllowPolicy", `{"redrivePermission":"byQueue","sourceQueueArns":["a"]}`), withKeys, ""},
	{set("orders", "RedriveAllowPolicy", `{"redrivePermission":"byQueue","sourceQueueArns":["a"]}`), harmless, ""},
	{set("mail", sizeAttribute, "1024"), asks, "messages of topic news that are larger than 1024 bytes"},
	{set("tagged", sizeAttribute, "262144"), harmless, ""},
	{set("orders", sizeAttribute, "1024"), harmless, ""},

	{set("safe", "ChasquiPaused", "false"), skipped, "resume"},
	{set("orders", "ChasquiPaused", "true"), skipped, "pause"},
	{set("safe", "ChasquiDeletionProtection", "false"), skipped, "turn off"},
	{set("orders", "ChasquiDeletionProtection", "true"), harmless, ""},
	{set("orders", "SqsManagedSseEnabled", "false"), skipped, "encryption"},
	{set("keyed", "KmsMasterKeyId", ""), skipped, "KMS"},
	{set("orders", "KmsMasterKeyId", "alias/a"), harmless, ""},
	{set("jobs.fifo", "DeduplicationScope", "queue"), skipped, "deduplication ID"},
	{set("orders", "ChasquiPushUrl", "https://shop/?key=hunter2"), withKeys, "another server"},
	{set("orders", "ChasquiSourceUrl", "https://old/1/a"), skipped, "remote queue"},
	{set("fetching", "ChasquiSourceUrl", ""), skipped, "no longer fetch"},
	{set("orders", "ChasquiWebhookFormat", "s3"), skipped, "authenticated"},
	{set("orders", "ChasquiWebhookSecret", "hunter2"), skipped, "secret"},
	{set("orders", "ChasquiPushSecret", "hunter2"), skipped, "secret"},
	{set("orders", "ChasquiPushKey", "hunter2"), skipped, "secret"},
	{set("orders", "ChasquiSourceKey", "hunter2"), skipped, "secret"},
	{set("orders", "VisibilityTimeout", "1"), harmless, ""},

	{Change{Action: "PurgeQueue", Target: base + "orders"}, asks, "3 visible, 0 in flight and 0 delayed"},
	{Change{Action: "PurgeQueue", Target: base + "safe"}, rejected, "protected"},
	{take("orders", peek.EraseAll, ""), asks, "all deleted messages"},
	{take("safe", peek.Delete, ""), rejected, "protected"},
	{take("safe", peek.Move, "orders"), rejected, "protected"},
	{take("safe", peek.Move, "safe"), harmless, ""},
	{Change{Action: "DeleteQueue", Target: base + "orders"}, harmless, ""},
	{Change{Action: "DeleteQueue", Target: base + "dead"}, asks, "the dead-letter queue of orders"},
	{Change{Action: "DeleteQueue", Target: base + "refused"}, asks, "of a subscription of topic news"},
	{Change{Action: "DeleteQueue", Target: base + "empty", IsFinal: true}, harmless, ""},
	{Change{Action: "DeleteQueue", Target: base + "orders", IsFinal: true}, asks, "3 messages.*deleted messages"},
	{Change{Action: "DeleteQueue", Target: base + "sales", IsFinal: true}, asks, "the log sales"},
	{Change{Action: "DeleteQueue", Target: base + "mail", IsFinal: true}, asks, "messages of topic news"},
	{Change{Action: "AddPermission", Target: base + "orders"}, withKeys, "grant"},
	{Change{Action: "ShredQueue", Target: base + "orders"}, asks, "unknown"},

	{setTopic("ArchivePolicy", "{}"), asks, "erase the archive of topic news"},
	{setTopic("ArchivePolicy", `{"MessageRetentionPeriod":1}`), asks, "older than 1d from the archive"},
	{setTopic("ArchivePolicy", `{"MessageRetentionPeriod":30}`), harmless, ""},
	{setTopic(policyAttribute, policyOf(receive)), withKeys, "revoked"},
	{setTopic(sizeAttribute, "1048576"), asks, "too large for mail"},
	{setTopic(sizeAttribute, "1024"), harmless, ""},
	{setTopic("FifoThroughputScope", "Topic"), skipped, "deduplication ID"},
	{setTopic("KmsMasterKeyId", ""), skipped, "KMS"},
	{setTopic("ChasquiWebhookSecret", "hunter2"), skipped, "secret"},
	{setTopic("ChasquiWebhookFormat", "body"), skipped, "authenticated"},
	{setSubscription("FilterPolicy", `{"a":[1]}`), withKeys, "filter"},
	{setSubscription("FilterPolicyScope", "MessageBody"), withKeys, "filter"},
	{setSubscription("ReplayPolicy", `{"PointType":"Timestamp"}`), skipped, "archived"},
	{setSubscription(redriveAttribute, ""), skipped, "dead-letter queue"},
	{setSubscription(redriveAttribute, redriveTo("short")), asks, "would expire in short after 1h"},
	{setSubscription(redriveAttribute, redriveTo("orders")), harmless, ""},
	{setSubscription("RawMessageDelivery", "true"), harmless, ""},
	{subscribe(arnOf("orders"), nil), harmless, ""},
	{subscribe("arn:aws-cn:sqs:cn-north-1:"+account+":partner", nil), skipped, "was removed"},
	{subscribe("https://a:hunter2@shop/", nil), skipped, "was removed"},
	{subscribe("https://b:hunter2@shop/", values{}), skipped, "secret"},
	{Change{Action: "DeleteTopic", Target: news}, asks, "2 undelivered messages.*failed messages"},
	{Change{Action: "Unsubscribe", Target: toMail}, harmless, ""},
	{Change{Action: "Unsubscribe", Target: news + ":2"}, asks, "cannot be counted"},
}

func noUserReadsTags(context.Context) bool { return false }

func TestExamples(t *testing.T) {
	for _, example := range examples {
		review := &Review{Service: newFake(), UserPoliciesReadTags: noUserReadsTags}
		found := review.Of(t.Context(), example.change)
		assert.Equal(t, example.outcome, outcomeOf(found), "%+v: %v", example.change, found)
		assert.Regexp(t, example.says, fmt.Sprint(found), "%+v", example.change)
		assert.NotContains(t, fmt.Sprint(found), "hunter2")
	}
}

func TestEveryRuleOfAnAttributeHasAnExample(t *testing.T) {
	fires := map[string]bool{}
	for _, example := range examples {
		for _, c := range (&Review{Service: newFake()}).Of(t.Context(), example.change) {
			fires[example.change.Action+" "+c.Setting] = true
		}
	}
	for _, setting := range catalog.Settings() {
		assert.Equal(t, !setting.IsHarmless(), fires["SetQueueAttributes "+setting.API()], setting.Name)
	}
	for name, rule := range topicRules {
		assert.Equal(t, rule != nil, fires["SetTopicAttributes "+name], name)
	}
	for name, rule := range subscriptionRules {
		assert.Equal(t, rule != nil, fires["SetSubscriptionAttributes "+name], name)
	}
}

// denying is a fake that denies one kind of request.
type denying struct {
	*fake
	denied string
}

var errDenied = errors.New("access denied")

func (d denying) QueueAttributes(ctx context.Context, url string, names ...string) (values, error) {
	if d.denied == "attributes" {
		return nil, errDenied
	}
	return d.fake.QueueAttributes(ctx, url, names...)
}

func (d denying) QueueTags(ctx context.Context, url string) (values, error) {
	if d.denied == "tags" {
		return nil, errDenied
	}
	return d.fake.QueueTags(ctx, url)
}

func (d denying) DeadLetterSources(ctx context.Context, url string) ([]string, error) {
	if d.denied == "sources" {
		return nil, errDenied
	}
	return d.fake.DeadLetterSources(ctx, url)
}

func (d denying) Scan(ctx context.Context, url string, scan *peek.Scan) (*peek.Page, error) {
	if d.denied == "scans" {
		return nil, errDenied
	}
	return d.fake.Scan(ctx, url, scan)
}

func (d denying) SNSAttributes(ctx context.Context, arn, include string) (values, error) {
	if d.denied == "topics" {
		return nil, errDenied
	}
	return d.fake.SNSAttributes(ctx, arn, include)
}

func (d denying) Subscriptions(ctx context.Context) ([]Subscription, error) {
	if d.denied == "subscriptions" {
		return nil, errDenied
	}
	return d.fake.Subscriptions(ctx)
}

func TestAnUnknownFactNeverMakesAChangeLookSafer(t *testing.T) {
	services := map[string]Service{"everything": nil}
	for _, denied := range []string{"attributes", "tags", "sources", "scans", "topics", "subscriptions"} {
		services[denied] = denying{newFake(), denied}
	}
	for denied, service := range services {
		for _, example := range examples {
			outcome := outcomeOf((&Review{Service: service}).Of(t.Context(), example.change))
			switch example.outcome {
			case asks:
				assert.Equal(t, asks, outcome, "without %s: %+v", denied, example.change)
			case skipped, withKeys, rejected:
				assert.NotEqual(t, harmless, outcome, "without %s: %+v", denied, example.change)
			}
		}
	}
}

func TestAStartAssumesThatAnEmptyQueueHasOldMessages(t *testing.T) {
	review := &Review{Service: newFake(), AssumesMessages: true}
	for _, change := range []Change{
		set("empty", retentionAttribute, "345599"), set("orders", "ChasquiKeepDeleted", "216000"),
		set("sales", "ChasquiRetentionBytes", "8192"),
	} {
		require.Equal(t, asks, outcomeOf(review.Of(t.Context(), change)), "%+v", change)
	}
}

func TestTagsMayGrantAccessIfThePolicyOfAUserReadsThem(t *testing.T) {
	ofTopic := Change{Action: "TagResource", Target: news, Tags: values{"team": "blue"}}
	for _, change := range []Change{tag("orders", "team", "blue"), ofTopic} {
		require.Equal(t, withKeys, outcomeOf((&Review{Service: newFake()}).Of(t.Context(), change)))
		require.Empty(t, (&Review{Service: newFake(), UserPoliciesReadTags: noUserReadsTags}).Of(t.Context(), change))
	}
}

func TestChangesAreJudgedByTheStateAfterAllOfThem(t *testing.T) {
	for _, changes := range [][]Change{
		{set("dead", retentionAttribute, "86400"), set("orders", retentionAttribute, "86400")},
		{set("orders", redriveAttribute, redriveTo("short")), set("short", retentionAttribute, "345600")},
		{set("mail", sizeAttribute, "1024"), {Action: "Unsubscribe", Target: toMail}},
	} {
		require.NotEmpty(t, (&Review{Service: newFake()}).Of(t.Context(), changes[0]))
		review := &Review{Service: newFake()}
		review.Plan(changes)
		require.Empty(t, review.Of(t.Context(), changes[0]))
	}
}

func TestATopicForgetsNoRemovedSubscriberAndMistakesFewOthers(t *testing.T) {
	attribute, mistaken := "", 0
	for i := range 5000 {
		attribute = WithRemoved(attribute, arnOf(fmt.Sprint("removed-", i)))
		for other := 0; i == 99 && other < 10_000; other++ {
			if WasRemoved(attribute, arnOf(fmt.Sprint("new-", other))) {
				mistaken++
			}
		}
	}
	require.Less(t, mistaken, 5)
	require.Less(t, len(attribute), 700)
	for i := range 5000 {
		require.True(t, WasRemoved(attribute, arnOf(fmt.Sprint("removed-", i))))
	}
}
