package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// ways are the ways to a restored cluster.
var ways = []struct {
	name    string
	restore func(p *twins, store Store)
}{
	{"take over", func(p *twins, store Store) { p.finish(store, RestoreOptions{TakeOver: true}) }},
	{"copy", (*twins).restoreCopy},
	{"copy takes over", func(p *twins, store Store) {
		p.finish(store, RestoreOptions{})
		p.finish(store, RestoreOptions{TakeOver: true, Again: true})
	}},
	{"interrupted", func(p *twins, store Store) {
		steps := []string{"queues created", "identities restored", "messages restored", "messages restored", "queues opened"}
		step, after := steps[p.random.IntN(len(steps))], int64(1)
		if step != "identities restored" {
			after += p.random.Int64N(int64(len(kinds)))
		}
		p.restored.interrupt(store, step, after)
		p.finish(store, RestoreOptions{TakeOver: true, Again: true})
	}},
	{"damaged", func(p *twins, store Store) {
		require.NotEmpty(p.t, p.restored.restore(damaged(p.t, store, uint16(p.random.IntN(p.slots))),
			RestoreOptions{TakeOver: true, AtMostOnce: p.atMostOnce}))
		p.finish(store, RestoreOptions{TakeOver: true, Again: true})
	}},
}

// An installation is drawn, backed up and restored. Then clients do the same with the original and the restored one,
// and both answer alike. Each exception here is a row of docs/backup.md.
func TestARestoredInstallationAnswersLikeTheOriginal(t *testing.T) {
	draws := 3 * len(ways)
	if testing.Short() {
		draws = 2
	}
	for seed := range draws {
		way := ways[seed%len(ways)]
		t.Run(fmt.Sprint(seed, " ", way.name), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(seed), 73))
				p := &twins{drawn: draw(newCluster(t, 1, 3), random), atMostOnce: seed%4 == 3}
				store := p.take(p.installation())
				p.stop()
				p.beforeSend.Store(nil)
				time.Sleep(deduplicated + time.Minute) // and what was in flight is visible again in the original too

				p.restored = p.another(1, 2+2*random.IntN(2))
				p.connect(p.restored)
				way.restore(p, store)
				p.connect(p.cluster)
				p.start()
				p.compare()
			})
		})
	}
}

// twins are a drawn cluster and the one that was restored from its backup.
type twins struct {
	*drawn
	restored *cluster
	// atMostOnce is the choice of all runs, and isCopy says that none has taken over.
	atMostOnce, isCopy bool
}

// connect opens the world around a cluster. Its sources have messages that are older than those of the cluster.
func (p *twins) connect(c *cluster) {
	elsewhere := c.another(1, 1).withRoot()
	elsewhere.create("target")
	for _, name := range []string{"source", "source.fifo"} {
		elsewhere.create(name)
		elsewhere.send(name, "g0:source#1", "g1:source#2", "g0:source#3")
	}
	c.outside.change(func(o *outside) { o.open, o.queues = true, elsewhere })
}

func (p *twins) finish(store Store, choices RestoreOptions) {
	choices.AtMostOnce = p.atMostOnce
	require.Empty(p.t, p.restored.restore(store, choices))
}

// restoreCopy makes a copy, sees that it leaves the world alone, and gives it its addresses again.
func (p *twins) restoreCopy(store Store) {
	c := p.restored.withRoot()
	p.isCopy = true
	p.finish(store, RestoreOptions{})
	time.Sleep(5 * time.Second)
	asked, _ := c.outside.seen()
	require.Zero(p.t, asked, "a copy does not act on the world")
	require.Len(p.t, c.identities(), 2, "a copy has only its own account and key")
	require.Empty(p.t, c.receive("fetching.fifo", 1, 0), "its messages wait for the source")
	for _, name := range p.queues {
		for _, attribute := range []string{"ChasquiPushUrl", "ChasquiSourceUrl"} {
			if address := p.given[name][attribute]; address != "" {
				c.sqs("SetQueueAttributes", name, document{"Attributes": texts{attribute: address}})
			}
		}
	}
	for _, s := range subscribers {
		c.subscribe(s[0], s[1])
	}
}

// both gives each cluster the same questions, and compares the answers.
func (p *twins) both(when string, ask func(c *cluster, answers document)) {
	p.t.Helper()
	original, restored := document{}, document{}
	ask(p.cluster, original)
	ask(p.restored, restored)
	assert.ElementsMatch(p.t, slices.Collect(maps.Keys(original)), slices.Collect(maps.Keys(restored)), when)
	for _, question := range slices.Sorted(maps.Keys(original)) {
		want, _ := json.MarshalIndent(original[question], "", " ") // of records and texts
		got, _ := json.MarshalIndent(restored[question], "", " ")
		if !assert.True(p.t, string(want) == string(got), "%s: %s", when, question) {
			p.t.Log(difference(string(want), string(got)))
		}
	}
	if p.t.Failed() {
		p.t.FailNow()
	}
}

// difference shows two texts around the first line in which they differ.
func difference(original, restored string) string {
	a, b, at := strings.Split(original, "\n"), strings.Split(restored, "\n"), 0
	for at < min(len(a), len(b)) && a[at] == b[at] {
		at++
	}
	around := func(lines []string) string {
		return strings.Join(strings.Fields(strings.Join(lines[max(0, at-6):min(len(lines), at+6)], "")), " ")
	}
	return fmt.Sprintf("original: %s\nrestored: %s", around(a), around(b))
}

// settle is longer than all short delays that are drawn, and than the rounds of a pusher.
const settle = 12 * time.Second

// pass lets time pass while no host runs.
func (p *twins) pass(d time.Duration) {
	all := []*cluster{p.cluster, p.restored, p.outside.queues, p.restored.outside.queues}
	for _, c := range all {
		c.stop()
	}
	time.Sleep(d)
	for _, c := range slices.Backward(all) {
		c.start()
	}
	time.Sleep(settle)
}

func (p *twins) compare() {
	time.Sleep(settle)
	for _, name := range p.queues {
		if p.record(name).Attributes.Delivery == catalog.DeliverAtMostOnce && !p.atMostOnce {
			p.emptyOnce(name)
		}
	}
	for name, handle := range p.handles {
		status, answer := p.restored.try(root, "DeleteMessage", name, document{"ReceiptHandle": handle})
		require.Contains(p.t, answer, "ReceiptHandleIsInvalid", "%s answers %d", name, status)
	}
	p.both("at once", func(c *cluster, answers document) {
		p.askForSettings(c, answers)
		p.askAsUsers(c, answers)
	})
	some := slices.DeleteFunc(slices.Clone(p.queues), func(name string) bool {
		return p.random.IntN(2) == 0 && p.given[name]["ChasquiLog"] == "" // only a receive shows the delays in a log
	})
	p.both("at once", func(c *cluster, answers document) {
		for _, name := range p.queues { // so that the speed of the test decides nothing
			if a := c.record(name).Attributes; a.Paused || a.ReceiveRate != "" {
				c.sqs("SetQueueAttributes", name, document{"Attributes": texts{"ChasquiPaused": "false", "ChasquiReceiveRate": ""}})
			}
		}
		p.consume(c, some, answers)
		p.produce(c, answers)
	})
	for _, later := range []time.Duration{20 * time.Minute, 24 * time.Hour, 90 * 24 * time.Hour} {
		p.pass(later)
		p.both(fmt.Sprint(later, " later"), func(c *cluster, answers document) {
			p.consume(c, p.queues, answers)
			p.askOutside(c, answers)
			p.askAsUsers(c, answers)
		})
	}
}

// emptyOnce takes the visible messages out of a queue of the original that delivers at most once.
func (p *twins) emptyOnce(name string) {
	if a := p.record(name).Attributes; a.Paused || a.ReceiveRate != "" {
		free := document{"Attributes": texts{"ChasquiPaused": "false", "ChasquiReceiveRate": ""}}
		p.sqs("SetQueueAttributes", name, free)
		p.restored.sqs("SetQueueAttributes", name, free)
	}
	p.drain(name)
}

// askForSettings asks for all that was configured, and for the numbers of messages.
func (p *twins) askForSettings(c *cluster, answers document) {
	for _, name := range p.queues {
		declaration := creation(name)
		maps.Copy(declaration["Attributes"].(texts), p.given[name])
		answers["declaration of "+name], _ = c.try(root, "CreateQueue", name, declaration)
		a := c.sqs("GetQueueAttributes", name, document{"AttributeNames": []string{"All", "ChasquiSchedules"}}).Attributes
		a["ChasquiSchedules"] = receiptHandles.ReplaceAllString(a["ChasquiSchedules"], "")
		delete(a, "ChasquiSourceLook") // which is no setting, but a question of a command that has ended
		if modified := p.record(name).ModifiedMs; modified > deduplicated.Milliseconds()+epochMs || p.isCopy && p.acts(name) {
			delete(a, "LastModifiedTimestamp") // by this test
		}
		if p.given[name]["ChasquiPushUrl"] != "" { // its pusher is at work
			maps.DeleteFunc(a, func(name, _ string) bool { return strings.HasPrefix(name, "Approximate") })
		}
		answers["attributes of "+name], answers["tags of "+name] = a, c.sqs("ListQueueTags", name, nil).Tags
	}
	answers["topics"], answers["subscriptions"] = c.sns("ListTopics"), c.sns("ListSubscriptions")
	for _, topic := range drawnTopics {
		answers["attributes of "+topic] = c.sns("GetTopicAttributes", "TopicArn", topicARN(topic))
		answers["tags of "+topic] = c.sns("ListTagsForResource", "ResourceArn", topicARN(topic))
	}
	for i, arn := range p.subscriptions {
		answers[fmt.Sprint("subscription ", subscribers[i])] = c.sns("GetSubscriptionAttributes", "SubscriptionArn", arn)
	}
	for _, q := range c.records() { // which has the secrets too
		a := q.Attributes
		if a.SourceLook = ""; p.isCopy {
			a.Policy = catalog.PolicyWithUserNames(a.Policy)
		}
		answers["record of "+q.Name] = []any{a, q.Tags, q.CreatedMs, q.DedupPerGroup, len(q.Slots), q.SuspendedURLs,
			q.Restoring}
	}
	if !p.isCopy {
		answers["identities"] = c.identities()
	}
}

// epochMs is when a bubble of synctest begins.
var epochMs = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

var receiptHandles = regexp.MustCompile(`(?i)"receipt_?handle":"[^"]*"`)

func (p *twins) acts(name string) bool {
	return cmp.Or(p.given[name]["ChasquiPushUrl"], p.given[name]["ChasquiSourceUrl"]) != ""
}

// identities returns all identities, without what changes in a restoration.
func (c *cluster) identities() (all []catalog.Identity) {
	identities, err := metadata.Identities(c.soon(), c.catalog)
	require.NoError(c.t, err)
	for _, i := range identities {
		i.Version, i.Trust.Epoch = 0, 0
		all = append(all, *i)
	}
	return all
}

// askAsUsers uses each access key, and a new session.
func (p *twins) askAsUsers(c *cluster, answers document) {
	if p.isCopy {
		return
	}
	session := c.assume(keyNamed("GUEST"), "worker")
	require.NotEmpty(p.t, session.token)
	for i, key := range append([]accessKey{session}, p.keys...) {
		_, who := c.form(key, "sts", "GetCallerIdentity")
		_, tags := c.try(key, "ListQueueTags", "plain", nil)
		answers[fmt.Sprint("key ", i)] = []string{who, tags}
	}
	for _, name := range p.queues {
		answers["guest at "+name], _ = c.try(keyNamed("GUEST"), "ListQueueTags", name, nil)
	}
}

// produce sends to all queues and topics, also by webhooks.
func (p *twins) produce(c *cluster, answers document) {
	answers["confirmation"] = c.sns("ConfirmSubscription", "TopicArn", topicARN("news"), "Token", p.token)
	for _, name := range p.queues {
		answers["send to "+name], _ = c.try(root, "SendMessage", name, p.sending(name, "g0:"+name+"#new"))
		w := httptest.NewRecorder()
		c.api.ServeHTTP(w, httptest.NewRequest(http.MethodPost,
			"http://"+apiHost+"/webhook/"+account+"/"+name+"/"+webhookSecret, strings.NewReader("g0:"+name+"#posted")))
		answers["post to "+name] = w.Code
	}
	for _, topic := range drawnTopics {
		c.publish(topic, "g0:"+topic+"#new")
	}
}

// consume takes the messages out of queues.
func (p *twins) consume(c *cluster, names []string, answers document) {
	for _, name := range names {
		if p.given[name]["ChasquiPushUrl"] == "" {
			answers["messages of "+name] = p.comparable(name, c.drain(name))
		}
	}
}

// ofThisPublish are the parts of an envelope that differ between two publishes.
var ofThisPublish = regexp.MustCompile(`"(MessageId|Timestamp|Signature|SequenceNumber)" ?: ?"[^"]*"`)

// sequenceBase is the part of a number in an envelope to which a restore adds its time, in whole milliseconds.
var sequenceBase = regexp.MustCompile(`"SequenceNumber":"\d{14}`)

// comparable returns messages in an order that their queue promises, without what may differ.
func (p *twins) comparable(name string, messages []message) []message {
	leaderless := cmp.Or(p.given[name]["ChasquiReplication"], catalog.ReplicateLeader) != catalog.ReplicateLeader
	for i := range messages {
		m := &messages[i]
		m.ReceiptHandle = ""
		delete(m.Attributes, "SequenceNumber")
		m.Body = sequenceBase.ReplaceAllString(m.Body, `"SequenceNumber":"`)
		delete(m.Attributes, "ApproximateFirstReceiveTimestamp")          // the clusters are asked one after the other
		if leaderless || m.Attributes["DeadLetterQueueSourceArn"] != "" { // their new retention counts from this time
			delete(m.Attributes, "SentTimestamp")
		}
		if !p.sent[m.MessageId] { // each cluster has made it on its own
			m.MessageId = ""
			delete(m.Attributes, "SentTimestamp")
			delete(m.Attributes, "MessageDeduplicationId")
		}
		if strings.Contains(m.Body, "#new") {
			m.Body = ofThisPublish.ReplaceAllString(m.Body, "")
		}
	}
	slices.SortStableFunc(messages, func(a, b message) int {
		if isFIFO(name) {
			return cmp.Compare(a.Attributes["MessageGroupId"], b.Attributes["MessageGroupId"])
		}
		return cmp.Compare(drawnBodies.FindString(a.Body), drawnBodies.FindString(b.Body))
	})
	return messages
}

var drawnBodies = regexp.MustCompile(`g\d:[\w.-]+#[\w-]+`)

// askOutside asks what has come out of a cluster.
func (p *twins) askOutside(c *cluster, answers document) {
	_, posts := c.outside.seen()
	var got []string
	for _, post := range posts {
		for _, body := range drawnBodies.FindAllString(post.body, -1) {
			got = append(got, fmt.Sprintf("%s: %s in %.2q, signed: %t", post.path, body, post.body, post.signed))
		}
	}
	require.NotEmpty(p.t, got)
	answers["posts"] = slices.Sorted(slices.Values(got))
	for _, name := range []string{"target", "source", "source.fifo"} {
		answers["elsewhere in "+name] = slices.Sorted(slices.Values(bodiesOf(c.outside.queues.drain(name))))
	}
}

// interrupt begins to take over, and ends that when a step has counted so often.
func (c *cluster) interrupt(store Store, step string, after int64) {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	in, counts := c.installation(), atomic.Int64{}
	in.Count = func(counted string, _, _ int64) {
		if counted == step && counts.Add(1) == after {
			cancel()
		}
	}
	_, err := in.Restore(ctx, store, RestoreOptions{TakeOver: true, Early: true})
	require.ErrorContains(c.t, err, "--again")
}

// damagedStore has another byte in one file.
type damagedStore struct {
	Store
	name string
}

// damaged returns a backup in which the file of a slot is damaged.
func damaged(t *testing.T, store Store, slot uint16) Store {
	m, err := ReadManifest(t.Context(), store)
	require.NoError(t, err)
	return damagedStore{store, m.Slots[slot].Name}
}

// Open opens a file.
func (s damagedStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	file, err := s.Store.Open(ctx, name)
	if err != nil || name != s.name {
		return file, err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	content[len(content)/2]++
	return io.NopCloser(strings.NewReader(string(content))), err
}
