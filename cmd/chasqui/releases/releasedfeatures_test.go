//go:build unix

package releases_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/metadata"
	"chasqui/node/level"
	"chasqui/node/nodetest"
	"chasqui/sim/scenario"
)

// Each release has two recordings of a cluster that has used all its features (releasedfeaturesrecord_test.go). They
// have the same queues and messages.
const (
	// featuresInJournal has no snapshot, so that every command is replayed with the rules of the release's level.
	featuresInJournal = "features-journal"
	// featuresInSnapshots has no such commands, so that the release's snapshots and spilled segments are read.
	featuresInSnapshots = "features-snapshots"
)

// The levels of the first releases that have some features.
const (
	sinceUsers    = 5  // also spilling, log queues, leaderless queues, migrations, pushes and backups
	sinceTopics   = 7  // also long delays, schedules and flow control
	sinceRoles    = 8  // also sources, webhooks, billing, counts of expiries and the growth of cells
	sinceCaps     = 10 // also removals of messages, and evicted bodies
	sinceBalances = 11 // the counts of where messages went
	sinceBatches  = 12 // the batch size of pushes
	sinceKept     = 13 // kept messages, archives, takes, reservations, compression, splits on disk and passphrases
)

// recordedFeatures is what a release was given, and what it reported. Recordings are never rewritten, so a check that
// is added later must accept a value without the new field.
type recordedFeatures struct {
	Level     int              `json:"level"`
	Addresses featureAddresses `json:"addresses"`
	// Callers has the credentials of the account's root, of users and of a role's session.
	Callers map[string]aws.Credentials `json:"callers"`
	// Replay is what the release logged when it applied the entries that the recording has after its snapshots.
	Replay replayLog `json:"replay"`

	// Settings and Messages are what the release reported and delivered, on a copy of the recording.
	Settings map[string]any               `json:"settings"`
	Messages map[string][]recordedMessage `json:"messages"`
	// Later has the bodies that each queue delivers within a day: delayed and scheduled messages, and those in flight.
	Later map[string][]string `json:"later"`
	// Handles has the receipt handle of a message in flight, by the name of its queue.
	Handles map[string]string `json:"handles"`
	// Webhook is the URL that posts to the queue "hooks".
	Webhook string `json:"webhook,omitempty"`
}

// featureAddresses are the addresses of the hosts, and of an HTTP server that gets pushes and subscribes to a topic.
type featureAddresses struct {
	Metadata, Backend, Frontend, Control, Application string
}

type recordedMessage struct {
	ID         string                                 `json:"id"`
	Body       string                                 `json:"body"`
	System     map[string]string                      `json:"system"`
	Attributes map[string]types.MessageAttributeValue `json:"attributes,omitempty"`
}

// hosts returns the command lines of the cluster's hosts, by their roles.
func (f *recordedFeatures) hosts() map[string]string {
	const tinyJournal = " --segment-bytes 262144" // after a snapshot, little of the journal remains to be archived
	a := f.Addresses
	lines := map[string]string{
		"metadata": "metadata --id metadata-1 --data data/metadata --members metadata-1=" + a.Metadata +
			" --slots 2 --expect-backends 1 --replicas 1" + tinyJournal,
		"backend":  "backend --id backend-1 --data data/backend --apply-log --listen " + a.Backend + tinyJournal,
		"frontend": "frontend --id frontend-1 --listen " + a.Frontend + " --control " + a.Control,
	}
	if f.Level >= sinceUsers {
		lines["backend"] += " --open-messages 16 --run-messages 8" // so that short backlogs are spilled
		lines["frontend"] += " --keyring data/keyring --push-allow 127.0.0.1/32"
	}
	return lines
}

// environment returns the variables of hosts and commands.
func (f *recordedFeatures) environment() map[string]string {
	variables := map[string]string{
		"CHASQUI_PLAIN_CLUSTER": "true",
		"CHASQUI_METADATA":      f.Addresses.Metadata,
		"CHASQUI_CONTROL":       f.Addresses.Control,
		"CHASQUI_ENDPOINT":      "http://" + f.Addresses.Frontend,
		"AWS_ACCESS_KEY_ID":     f.Callers["root"].AccessKeyID,
		"AWS_SECRET_ACCESS_KEY": f.Callers["root"].SecretAccessKey,
	}
	if f.Level < sinceUsers {
		variables["CHASQUI_AUTH"] = "off"
	}
	return variables
}

// replayFeatures starts the current version on a recording, and requires that it reaches the release's state.
func replayFeatures(d *drill.Drill, release scenario.Release, name, archive string) (featureClient, *nodetest.Output) {
	recorded := unpackRecording(d.T, archive, d.Folder)
	require.Equal(d, release.Commit, recorded.Commit)
	f := recorded.Features
	requireRecordedState(d.T, f, name)
	f.allowIntendedChanges()
	time.Sleep(time.Until(recorded.Time)) // virtual time begins in 2000, whatever today's date is
	for variable, value := range f.environment() {
		d.Setenv(variable, value)
	}
	c := featureClient{t: d.T, features: f, http: d.Browser(), run: d.Run}

	log := startFeatureHosts(d, c)
	replayed := parseReplayLog(d.T, log.String())
	requireSameReplay(d.T, f.Replay, replayed)
	require.Equal(d, name == featuresInJournal, slices.Contains(replayed.kinds(), "send"), "messages come from a replay")
	return c, log
}

// checkFeatures requires that the cluster of replayFeatures has all settings and messages at the newest level. It then
// restarts the cluster a day later, for the messages that were not visible.
func checkFeatures(d *drill.Drill, c featureClient, log *nodetest.Output) {
	f := c.features
	awaitNewestLevel(d)
	requireReported(d.T, "settings", f.Settings, withoutEncryptionOfURLs(d.T, c.settings()))
	c.deleteInFlight()
	c.retrySends()
	requireReported(d.T, "messages", f.Messages, c.drainAll())
	if f.Level >= sinceUsers {
		require.Contains(d, parseReplayLog(d.T, log.String()).kinds(), "unfold", "no backlog was read from the disk")
	}
	c.checkRoutes()

	d.Stop("frontend", "backend", "metadata")
	time.Sleep(24 * time.Hour)
	var notified nodetest.Output
	if f.Level >= sinceTopics {
		d.Application(f.Addresses.Application, nil, func(_ http.ResponseWriter, r *http.Request) {
			_, err := io.Copy(&notified, r.Body)
			assert.NoError(d, err)
		})
	}
	startFeatureHosts(d, c)
	time.Sleep(20 * time.Second) // a slot looks for due messages on its disk every 15 seconds
	for queue, messages := range c.drainAll() {
		assert.ElementsMatch(d, f.Later[queue], bodiesOf(messages), "queue %s, a day later", queue)
	}
	if f.Level >= sinceTopics {
		require.Equal(d, "alerts 0", notified.String(), "the message that waited in a topic for its HTTP subscriber")
	}
}

// allowIntendedChanges edits what the release reported, where later versions differ on purpose.
func (f *recordedFeatures) allowIntendedChanges() {
	if f.Level >= sinceKept {
		// The checks use the keys themselves. The digest of the catalog covers the recorded uses.
		for _, key := range f.Settings["key ls"].(map[string]any)["keys"].([]any) {
			delete(key.(map[string]any), "last_used")
		}
		// The encryption of its URL changes the queue.
		delete(f.Settings["attributes of tokened"].(map[string]any), "LastModifiedTimestamp")
	}
	if f.Level == 1 {
		// A digest is the hash of a snapshot, and the slots' snapshots of that release have a format that is only read.
		delete(f.Replay.Digests, "slot-0")
		delete(f.Replay.Digests, "slot-1")
		// As in SQS, a dead letter now reports its message ID as its deduplication ID.
		for _, m := range f.Messages["failed-dead.fifo"] {
			m.System["MessageDeduplicationId"] = m.ID
		}
	}
}

// requireRecordedState checks that the unpacked recording has what its name says, and so tests what it should.
func requireRecordedState(t *testing.T, f *recordedFeatures, name string) {
	for _, role := range []string{"metadata", "backend"} {
		snapshots := recordedFiles(t, role, ".snap")
		require.Equal(t, name == featuresInSnapshots, len(snapshots) > 0, "the snapshots of %s: %v", role, snapshots)
	}
	if f.Level >= sinceUsers {
		require.NotEmpty(t, recordedFiles(t, "backend", ".runs"), "no backlog is on disk")
	}
	if name == featuresInSnapshots {
		return
	}
	// The log calls a spill "fold", a reload "unfold", a migration's import "bring", and a backup's pause "withhold".
	kindsSince := map[int][]string{
		1: {
			"configure", "send", "receive", "delete", "visibility", "purge", "drop", "transfer", "settle", "move-task",
		},
		sinceUsers:  {"fold", "unfold", "seek", "migrate", "bring", "withhold"},
		sinceTopics: {"schedule"},
		sinceRoles:  {"fetch", "bill"},
		sinceCaps:   {"evict"},
		sinceKept:   {"take", "reserve", "erase", "divide", "split"},
	}
	if f.Level < sinceKept { // later releases use a take
		kindsSince[sinceCaps] = append(kindsSince[sinceCaps], "remove")
	}
	for since, kinds := range kindsSince {
		if f.Level >= since {
			require.Subset(t, f.Replay.kinds(), kinds, "the kinds of commands in the journal")
		}
	}
}

// recordedFiles returns the files of a host's Raft groups that have an extension, and some content.
func recordedFiles(t *testing.T, role, extension string) []string {
	files, err := filepath.Glob(filepath.Join("data", role, "snapshots", "*", "*"+extension))
	require.NoError(t, err)
	return slices.DeleteFunc(files, func(name string) bool {
		content, err := os.ReadFile(name)
		require.NoError(t, err)
		return len(bytes.Trim(content, "\x00")) == 0
	})
}

// startFeatureHosts returns when the cluster serves. The hosts go on writing to the returned server log.
func startFeatureHosts(d *drill.Drill, c featureClient) *nodetest.Output {
	var log nodetest.Output
	lines := c.features.hosts()
	lines["metadata"] += " --raise-after 0s"
	for role, line := range lines {
		d.Background(role, func(ctx context.Context) {
			assert.NoError(d, d.Execute(ctx, line, io.Discard, io.MultiWriter(&log, &d.Logs)), role)
		})
	}
	d.Await(c.ready)
	return &log
}

func awaitNewestLevel(d *drill.Drill) {
	d.Await(func() error {
		status := d.Said("status -o json")
		if !strings.Contains(status, fmt.Sprintf(`"level": %d`, level.Newest)) {
			return fmt.Errorf("the level does not rise: %s", status)
		}
		return nil
	})
}

// replayLog has the lines of a server log that show how Raft entries were applied, by the name of the Raft group.
type replayLog struct {
	// Applied has the commands and results of each entry of a slot (package applylog), by its index.
	Applied map[string]map[uint64]string `json:"applied"`
	// Digests has the first hash of the whole state, with its index. A replica may skip the later ones.
	Digests map[string]string `json:"digests"`
}

var (
	appliedLine = regexp.MustCompile(`msg=applied .*group=(\S+) index=(\d+) at=\d+ commands="?([^"\s]+)`)
	digestLine  = regexp.MustCompile(`msg="state digest" .*group=(\S+) (index=\d+ digest=\w+)`)
	// omitted matches what not all releases log (a mark of topics, and the names of fields), and IDs, which take space.
	omitted = regexp.MustCompile(`\+ofTopic=1|\w+=|\b[0-9a-f]{32,}\b`)
)

func parseReplayLog(t *testing.T, text string) replayLog {
	log := replayLog{Applied: map[string]map[uint64]string{}, Digests: map[string]string{}}
	for line := range strings.Lines(text) {
		if found := appliedLine.FindStringSubmatch(line); found != nil {
			index, err := strconv.ParseUint(found[2], 10, 64)
			require.NoError(t, err)
			if log.Applied[found[1]] == nil {
				log.Applied[found[1]] = map[uint64]string{}
			}
			log.Applied[found[1]][index] = omitted.ReplaceAllString(found[3], "")
		} else if found := digestLine.FindStringSubmatch(line); found != nil && log.Digests[found[1]] == "" {
			log.Digests[found[1]] = found[2]
		}
	}
	return log
}

// kinds returns the kinds of the applied commands.
func (l replayLog) kinds() []string {
	kinds := map[string]bool{}
	for _, entries := range l.Applied {
		for _, entry := range entries {
			for command := range strings.SplitSeq(entry, ";") {
				kind, _, _ := strings.Cut(command, "/")
				kinds[kind] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(kinds))
}

// requireSameReplay requires that each command had the same result as in the release, and led to the same state.
func requireSameReplay(t *testing.T, release, current replayLog) {
	for group, entries := range release.Applied {
		for _, index := range slices.Sorted(maps.Keys(entries)) {
			if replayed := current.Applied[group][index]; replayed != entries[index] {
				t.Errorf("entry %d of %s: the release logged\n%s\nand the current version\n%s",
					index, group, entries[index], replayed)
				break
			}
		}
	}
	require.NotEmpty(t, release.Digests)
	for group, digest := range release.Digests {
		if replayed := current.Digests[group]; replayed != digest {
			t.Errorf("the state of %s: the release had %q, and the current version has %q", group, digest, replayed)
		}
	}
}

// requireReported compares two values in their JSON form. The current version may add members to objects.
func requireReported(t *testing.T, name string, release, current any) {
	var compare func(name string, release, current any)
	compare = func(name string, release, current any) {
		object, isObject := release.(map[string]any)
		currentObject, _ := current.(map[string]any)
		list, isList := release.([]any)
		currentList, _ := current.([]any)
		switch {
		case isObject && currentObject != nil:
			for _, key := range slices.Sorted(maps.Keys(object)) {
				compare(name+" > "+key, object[key], currentObject[key])
			}
		case isList && len(list) == len(currentList):
			for i := range list {
				compare(fmt.Sprint(name, " > ", i), list[i], currentList[i])
			}
		case !assert.ObjectsAreEqual(release, current):
			t.Errorf("%s: the release had %v, and the current version has %v", name, release, current)
		}
	}
	compare(name, genericJSON(t, release), genericJSON(t, current))
}

// withoutEncryptionOfURLs removes the last events of the audit trail if the upgrade has encrypted a push URL in them.
func withoutEncryptionOfURLs(t *testing.T, settings map[string]any) map[string]any {
	text, hasTrail := settings["audit"].(json.RawMessage)
	if !hasTrail {
		return settings
	}
	var trail struct{ Records []metadata.EventRecord }
	require.NoError(t, json.Unmarshal(text, &trail))
	for _, last := range slices.Backward(trail.Records) {
		if last.UserIdentity.Type != "Service" || last.RequestParameters["PushUrl"] == "" {
			break
		}
		trail.Records = trail.Records[:len(trail.Records)-1]
	}
	settings["audit"] = trail
	return settings
}

// genericJSON converts a value to maps, slices, strings and numbers.
func genericJSON(t *testing.T, value any) (generic any) {
	text, err := json.Marshal(value)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &generic))
	return generic
}

// featureClient makes the same requests to a release and to the current version.
type featureClient struct {
	t        *testing.T
	features *recordedFeatures
	http     *http.Client
	run      func(command string) string // runs a command that must succeed, and returns its output
}

func (c featureClient) config(caller string) aws.Config {
	return aws.Config{
		BaseEndpoint: aws.String("http://" + c.features.Addresses.Frontend), Region: "us-east-1", HTTPClient: c.http,
		Credentials: credentials.StaticCredentialsProvider{Value: c.features.Callers[caller]},
	}
}

func (c featureClient) sqs() *sqs.Client { return sqs.NewFromConfig(c.config("root")) }

func (c featureClient) url(queue string) *string {
	return aws.String("http://" + c.features.Addresses.Frontend + "/" + drill.Account + "/" + queue)
}

// ready returns nil if the slots of the queue "wide" serve, and so have applied their journals.
func (c featureClient) ready() error {
	_, err := c.sqs().GetQueueAttributes(c.t.Context(), &sqs.GetQueueAttributesInput{
		QueueUrl: c.url("wide"), AttributeNames: []types.QueueAttributeName{"All"},
	})
	return err
}

func (c featureClient) queues() (names []string) {
	listed, err := c.sqs().ListQueues(c.t.Context(), &sqs.ListQueuesInput{})
	require.NoError(c.t, err)
	for _, url := range listed.QueueUrls {
		names = append(names, path.Base(url))
	}
	return names
}

// attributes returns those that "All" includes, and the named ones.
func (c featureClient) attributes(queue string, names ...types.QueueAttributeName) map[string]string {
	got, err := c.sqs().GetQueueAttributes(c.t.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: c.url(queue), AttributeNames: append(names, "All")})
	require.NoError(c.t, err, queue)
	return got.Attributes
}

// settings returns all that the API and the commands report, except for messages.
func (c featureClient) settings() map[string]any {
	ctx := c.t.Context()
	var counters []types.QueueAttributeName // "All" does not include them
	if c.features.Level >= sinceRoles {
		counters = append(counters, "ChasquiMessagesExpired")
	}
	if c.features.Level >= sinceBalances {
		counters = append(counters, "ChasquiBalance", "ChasquiStoredBytes", "ChasquiStoredBytesCap")
	}
	queues := c.queues()
	settings := map[string]any{"queues": queues}
	for _, queue := range queues {
		settings["attributes of "+queue] = c.attributes(queue, counters...)
		tags, err := c.sqs().ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: c.url(queue)})
		require.NoError(c.t, err, queue)
		settings["tags of "+queue] = tags.Tags
	}
	for _, queue := range []string{"redriven-dead", "mixed-dead"} {
		tasks, err := c.sqs().ListMessageMoveTasks(ctx,
			&sqs.ListMessageMoveTasksInput{SourceArn: aws.String(queueARN(queue)), MaxResults: aws.Int32(10)})
		require.NoError(c.t, err, queue)
		settings["move tasks of "+queue] = tasks.Results
	}
	for caller := range c.features.Callers {
		for _, queue := range []string{"orders", "shared", "wide"} {
			settings["access of "+caller+" to "+queue] = c.access(caller, queue)
		}
	}
	commandsSince := map[int][]string{
		sinceUsers:  {"queue ls --deleted", "account ls", "user ls", "key ls", "vip ls", "audit"},
		sinceTopics: {"schedule ls --queue reminders"},
		sinceRoles:  {"role ls"},
		sinceKept:   {"msg peek kept --deleted -n 100", "msg peek kept.fifo --deleted -n 100"},
	}
	for since, commands := range commandsSince {
		for _, command := range commands {
			if c.features.Level >= since {
				settings[command] = json.RawMessage(c.run(command + " -o json --metadata " + c.features.Addresses.Metadata))
			}
		}
	}
	if c.features.Level >= sinceTopics {
		c.addTopicSettings(settings)
	}
	return settings
}

func (c featureClient) addTopicSettings(settings map[string]any) {
	ctx := c.t.Context()
	client := sns.NewFromConfig(c.config("root"))
	topics, err := client.ListTopics(ctx, &sns.ListTopicsInput{})
	require.NoError(c.t, err)
	settings["topics"] = topics.Topics
	for _, topic := range topics.Topics {
		got, err := client.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: topic.TopicArn})
		require.NoError(c.t, err)
		settings["attributes of "+*topic.TopicArn] = got.Attributes
	}
	subscriptions, err := client.ListSubscriptions(ctx, &sns.ListSubscriptionsInput{})
	require.NoError(c.t, err)
	settings["subscriptions"] = subscriptions.Subscriptions
	for _, s := range subscriptions.Subscriptions {
		got, err := client.GetSubscriptionAttributes(ctx,
			&sns.GetSubscriptionAttributesInput{SubscriptionArn: s.SubscriptionArn})
		require.NoError(c.t, err)
		settings["attributes of "+*s.SubscriptionArn] = got.Attributes
	}
}

// access returns "allowed" if a caller may read the attributes of a queue, and otherwise the code of the error.
func (c featureClient) access(caller, queue string) string {
	_, err := sqs.NewFromConfig(c.config(caller)).GetQueueAttributes(c.t.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: c.url(queue), AttributeNames: []types.QueueAttributeName{"QueueArn"}})
	if rejection, ok := errors.AsType[smithy.APIError](err); ok {
		return rejection.ErrorCode()
	}
	require.NoError(c.t, err)
	return "allowed"
}

// deleteInFlight deletes messages with the receipt handles that the release has issued.
func (c featureClient) deleteInFlight() {
	for queue, handle := range c.features.Handles {
		_, err := c.sqs().DeleteMessage(c.t.Context(),
			&sqs.DeleteMessageInput{QueueUrl: c.url(queue), ReceiptHandle: &handle})
		require.NoError(c.t, err, queue)
	}
}

// retrySends sends duplicates of the first messages of two queues, which these must not store.
func (c featureClient) retrySends() {
	for _, queue := range []string{"payments.fifo", "refunds"} {
		_, err := c.sqs().SendMessage(c.t.Context(), &sqs.SendMessageInput{
			QueueUrl: c.url(queue), MessageBody: aws.String("a duplicate"),
			MessageGroupId: aws.String("group-0"), MessageDeduplicationId: aws.String("id-0"),
		})
		require.NoError(c.t, err, queue)
	}
}

// drainAll receives and deletes the visible messages of all queues.
func (c featureClient) drainAll() map[string][]recordedMessage {
	if c.features.Level >= sinceTopics {
		c.run("queue resume paused")
	}
	messages := map[string][]recordedMessage{}
	for _, queue := range c.queues() {
		messages[queue] = c.drain(queue)
	}
	return messages
}

// drain returns the messages in an order that does not depend on timing: a FIFO queue keeps the order of delivery
// within each message group, and other queues are sorted by body.
func (c featureClient) drain(queue string) []recordedMessage {
	began := time.Now()
	messages := []recordedMessage{}
	for received := c.receive(queue, 10, 60); len(received) > 0; received = c.receive(queue, 10, 60) {
		c.delete(queue, received)
		for _, m := range received {
			firstReceiveMs, err := strconv.ParseInt(m.Attributes["ApproximateFirstReceiveTimestamp"], 10, 64)
			require.NoError(c.t, err)
			if firstReceiveMs >= began.Add(-time.Second).UnixMilli() {
				m.Attributes["ApproximateFirstReceiveTimestamp"] = "now"
			}
			messages = append(messages,
				recordedMessage{ID: *m.MessageId, Body: *m.Body, System: m.Attributes, Attributes: m.MessageAttributes})
		}
	}
	slices.SortStableFunc(messages, func(a, b recordedMessage) int {
		if strings.HasSuffix(queue, ".fifo") {
			return cmp.Compare(a.System["MessageGroupId"], b.System["MessageGroupId"])
		}
		return cmp.Compare(a.Body, b.Body)
	})
	return messages
}

// receive waits up to a second for messages.
func (c featureClient) receive(queue string, count, visibilitySeconds int32) []types.Message {
	got, err := c.sqs().ReceiveMessage(c.t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: c.url(queue), MaxNumberOfMessages: count, VisibilityTimeout: visibilitySeconds, WaitTimeSeconds: 1,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"}, MessageAttributeNames: []string{"All"},
	})
	require.NoError(c.t, err, queue)
	return got.Messages
}

func (c featureClient) delete(queue string, messages []types.Message) {
	batch := &sqs.DeleteMessageBatchInput{QueueUrl: c.url(queue)}
	for i, m := range messages {
		batch.Entries = append(batch.Entries,
			types.DeleteMessageBatchRequestEntry{Id: aws.String(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle})
	}
	deleted, err := c.sqs().DeleteMessageBatch(c.t.Context(), batch)
	require.NoError(c.t, err, queue)
	require.Empty(c.t, deleted.Failed, queue)
}

// checkRoutes requires that new messages reach consumer groups and subscribers, and that the webhook's secret works.
func (c featureClient) checkRoutes() {
	expected := map[string][]string{}
	if c.features.Level >= sinceUsers {
		c.run("msg send sales new")
		expected["sales"] = []string{"new"}
		expected["taxes"] = []string{"new"}
		expected["forecast"] = []string{"new"}
	}
	if c.features.Level >= sinceTopics {
		c.run("topic publish news local --attribute country=DE")
		c.run("topic publish news foreign --attribute country=FR")
		expected["inbox"] = []string{"foreign", "local"}
		expected["filtered"] = []string{"local"}
		expected["undelivered"] = []string{"foreign", "local"}
	}
	if c.features.Level >= sinceRoles {
		c.postWebhook("new")
		expected["hooks"] = []string{"new"}
	}
	for queue, bodies := range expected {
		require.Equal(c.t, bodies, bodiesOf(c.drain(queue)), "the new messages of %s", queue)
	}
}

func (c featureClient) postWebhook(body string) {
	response, err := c.http.Post(c.features.Webhook, "text/plain", strings.NewReader(body))
	require.NoError(c.t, err)
	require.NoError(c.t, response.Body.Close())
	require.Equal(c.t, http.StatusOK, response.StatusCode)
}

func queueARN(queue string) string { return "arn:aws:sqs:us-east-1:" + drill.Account + ":" + queue }

func bodiesOf(messages []recordedMessage) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}
