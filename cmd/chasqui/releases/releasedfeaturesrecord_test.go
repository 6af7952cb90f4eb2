//go:build unix

package releases_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/scenario"
)

// featureRecorder runs a release as processes, and uses each of its features. Many steps are there because a later
// release gives them another result, which a replay must not do. Their comments name the constant of that change.
type featureRecorder struct {
	featureClient
	program, root string
	hosts         map[string]*procs.Process
	// given has the bodies that each queue must deliver sooner or later. If a queue is missing, the release decides.
	given map[string][]string
	sent  map[string]int // how many messages were sent to each queue
}

const (
	hourSeconds = 3600
	// longestDelaySeconds is that of SQS. It does not end while a recording is made or opened.
	longestDelaySeconds = 900
)

// recordFeatures writes both recordings of a release into a directory. That takes about three minutes.
func recordFeatures(t *testing.T, release scenario.Release, program, directory string) {
	name, err := os.Hostname()
	require.NoError(t, err)
	require.Equal(t, "localhost", name, "the audit trail would have this machine's name: see docs/releasing.md")
	r := newFeatureRecorder(t, release, program)
	r.useFeatures()

	recordings := map[string]dataRecording{}
	recordings[featuresInJournal] = r.keepCopy(featuresInJournal)
	// The Raft log is truncated only up to the older of two snapshots. Requests for digests keep snapshots coming.
	r.start(" --snapshot-entries 1 --trailing-bytes 1 --digest-interval 1s")
	time.Sleep(10 * time.Second)
	awaitRecordedSnapshots(t, filepath.Join(r.root, "data"))
	r.kill()
	r.hosts = map[string]*procs.Process{} // the log of that run has commands that are now in snapshots
	recordings[featuresInSnapshots] = r.keepCopy(featuresInSnapshots)

	r.start("")
	r.observe() // within the five minutes in which retrySends sends duplicates
	require.NoError(t, os.MkdirAll(directory, 0o755))
	for name, recorded := range recordings {
		features := *r.features
		features.Replay = recorded.Features.Replay
		recorded.Features = &features
		recorded.Commit = release.Commit
		if name == featuresInSnapshots {
			recorded.Base = featuresInJournal + ".tar.gz"
			recorded.Shared = sharedFiles(t, filepath.Join(r.root, name), filepath.Join(r.root, featuresInJournal))
		}
		packed := packRecording(t, recorded, filepath.Join(r.root, name), []string{"data"})
		require.NoError(t, os.WriteFile(filepath.Join(directory, name+".tar.gz"), packed, 0o644))
	}
}

func newFeatureRecorder(t *testing.T, release scenario.Release, program string) *featureRecorder {
	r := &featureRecorder{program: program, root: t.TempDir(), hosts: map[string]*procs.Process{},
		given: map[string][]string{}, sent: map[string]int{}}
	r.featureClient = featureClient{t: t, http: http.DefaultClient, run: r.mustRun}
	r.features = &recordedFeatures{
		Level: release.Level, Handles: map[string]string{}, Later: map[string][]string{},
		Callers: map[string]aws.Credentials{"root": {AccessKeyID: recordingKey[0], SecretAccessKey: recordingKey[1]}},
		Addresses: featureAddresses{
			Metadata: r.freeAddress(), Backend: r.freeAddress(), Frontend: r.freeAddress(), Control: r.freeAddress(),
		},
	}
	require.NoError(t, os.Mkdir(filepath.Join(r.root, "data"), 0o700))
	return r
}

func (r *featureRecorder) freeAddress() string { return ports.ForTest(r.t) }

func (r *featureRecorder) command(line string) *exec.Cmd {
	cmd := exec.Command(r.program, drill.Words(line)...)
	cmd.Dir = r.root
	cmd.Env = []string{"HOME=" + r.root, "CHASQUI_ADMIN=127.0.0.1:0", "CHASQUI_CONTEXTS=" + r.root + "/contexts"}
	for variable, value := range r.features.environment() {
		cmd.Env = append(cmd.Env, variable+"="+value)
	}
	return cmd
}

func (r *featureRecorder) mustRun(line string) string {
	r.t.Helper()
	var stderr strings.Builder
	cmd := r.command(line)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	require.NoError(r.t, err, "%s\n%s%s", line, output, &stderr)
	return string(output)
}

func (r *featureRecorder) launch(name, line string) *procs.Process {
	process, err := procs.Run(r.command(line), filepath.Join(r.root, name+".log"))
	require.NoError(r.t, err)
	r.t.Cleanup(func() {
		select {
		case <-process.Ended():
		default:
			require.NoError(r.t, process.End(syscall.SIGKILL))
		}
	})
	return process
}

// start starts the hosts, with more flags for those that have replicas. It returns when they have applied the journal.
func (r *featureRecorder) start(replicaFlags string) {
	r.launchHosts(replicaFlags)
	r.await(r.ready)
}

func (r *featureRecorder) launchHosts(replicaFlags string) {
	for role, line := range r.features.hosts() {
		if role != "frontend" {
			line += replicaFlags
		}
		r.hosts[role] = r.launch(role, line)
	}
}

func (r *featureRecorder) kill() {
	for _, role := range []string{"frontend", "backend", "metadata"} {
		require.NoError(r.t, r.hosts[role].End(syscall.SIGKILL))
	}
}

func (r *featureRecorder) await(try func() error) {
	r.t.Helper()
	require.NoError(r.t, r.hosts["frontend"].Await(2*time.Minute, func() error {
		time.Sleep(200 * time.Millisecond)
		return try()
	}))
}

// hostLogs returns what the latest processes with replicas have logged.
func (r *featureRecorder) hostLogs() (text string) {
	for _, host := range r.hosts {
		text += host.Output() + "\n"
	}
	return text
}

// keepCopy restarts the killed hosts until each Raft group has logged a digest of its state, and kills them again.
// It then copies the data into the directory name.
func (r *featureRecorder) keepCopy(name string) dataRecording {
	earlier := r.hostLogs()
	r.start(" --digest-interval 3s")
	groups := 3 // the catalog and the slots
	if r.features.Level >= sinceRoles {
		groups++ // the cell has grown
	}
	r.await(func() error {
		if digests := parseReplayLog(r.t, r.hostLogs()).Digests; len(digests) < groups {
			return fmt.Errorf("only some groups have a digest: %v", digests)
		}
		return nil
	})
	r.kill()
	require.NoError(r.t, os.Mkdir(filepath.Join(r.root, name), 0o700))
	// Unlike os.CopyFS, cp keeps the permissions, which hosts check.
	output, err := exec.Command("cp", "-a", filepath.Join(r.root, "data"), filepath.Join(r.root, name)).CombinedOutput()
	require.NoError(r.t, err, "%s", output)
	eachDataFile(r.t, filepath.Join(r.root, name), func(file, content string) {
		require.False(r.t, strings.Contains(content, r.root), "%s has a path of this machine", file)
	})
	// The results of the first run come last, so that they replace those of the release's own replay.
	replay := parseReplayLog(r.t, r.hostLogs()+earlier)
	return dataRecording{Time: time.Now().UTC(), Features: &recordedFeatures{Replay: replay}}
}

// observe asks the release for its settings and messages, in the same steps as checkFeatures.
func (r *featureRecorder) observe() {
	f := r.features
	f.Settings = r.settings()
	r.deleteInFlight()
	r.retrySends()
	f.Messages = r.drainAll()
	for queue, bodies := range r.given {
		delivered := bodiesOf(f.Messages[queue])
		require.Subset(r.t, bodies, delivered, queue)
		if later := without(bodies, delivered); len(later) > 0 {
			f.Later[queue] = later
		}
	}
}

func without(bodies, removed []string) []string {
	return slices.DeleteFunc(slices.Clone(bodies), func(body string) bool { return slices.Contains(removed, body) })
}

// useFeatures starts a new cluster, uses it, and kills it.
func (r *featureRecorder) useFeatures() {
	// Each step runs if the release has its level. The steps that deduplicate come last, because of their window.
	steps := []struct {
		since int
		use   func()
	}{
		{1, r.startCluster},
		{1, r.startExpiries},
		{1, r.useStandardQueues},
		{1, r.useDeadLetters},
		{sinceUsers, r.useBacklogs},
		{sinceUsers, r.useLogQueues},
		{sinceUsers, r.useLeaderlessQueues},
		{sinceUsers, r.useIdentities},
		{sinceUsers, r.usePushesAndTopics},
		{sinceTopics, r.useSchedules},
		{sinceTopics, r.useFlowControl},
		{sinceRoles, r.useRoles},
		{sinceRoles, r.useSourcesAndWebhooks},
		{sinceCaps, r.useCapsAndRemovals},
		{sinceKept, r.useKeptMessages},
		{sinceKept, r.useTakesAndReservations},
		{sinceKept, r.useSecrets},
		{1, r.awaitExpiries},
		{1, r.useDeduplication},
		{sinceKept, r.useArchivesAndSplits},
		{sinceUsers, r.useMigrationsAndBackups},
	}
	for _, step := range steps {
		if r.features.Level >= step.since {
			step.use()
		}
	}
	r.kill()
}

// startOther starts "chasqui dev" as another installation, and returns a recorder for its queues.
func (r *featureRecorder) startOther(name string) (*featureRecorder, *procs.Process) {
	other := newFeatureRecorder(r.t, scenario.Release{Level: 1}, r.program) // no users, and so no authentication
	other.root = r.root
	line := "dev --slots 1 --data " + name + " --listen " + other.features.Addresses.Frontend
	other.hosts["frontend"] = other.launch(name, line)
	other.await(func() error { return other.command("queue create first").Run() })
	return other, other.hosts["frontend"]
}

// startCluster begins with the restore of a backup, because only an unused cluster accepts one.
func (r *featureRecorder) startCluster() {
	if r.features.Level < sinceUsers {
		r.launchHosts("")
		r.await(func() error { return r.command("queue create first").Run() })
		return
	}
	lost, process := r.startOther("lost")
	lost.create("restored")
	lost.send("restored", 3)
	lost.sendDelayed("restored", 2, longestDelaySeconds) // RestoredDelays
	lost.create("restored-log", "ChasquiRetention=log")
	lost.send("restored-log", 3) // LogRestore
	backup := lost.command("backup lost-backup --data lost")
	backup.Env = []string{"HOME=" + r.root} // the data directory says where the hosts are
	output, err := backup.CombinedOutput()
	require.NoError(r.t, err, "%s", output)
	require.NoError(r.t, process.End(syscall.SIGKILL))
	lostKeyring := filepath.Join(r.root, "lost", identity.KeyringName)
	require.NoError(r.t, os.Rename(lostKeyring, filepath.Join(r.root, "data", identity.KeyringName)))

	r.launchHosts("")
	r.await(func() error { return r.command("backup empty-backup").Run() }) // it succeeds once all hosts serve
	r.run("restore lost-backup --early")
	r.given["restored"] = lost.given["restored"]
	r.createKey("root", "--root")
	r.set("restored", "MessageRetentionPeriod=345600") // RetentionExtensions: the value stays the same
}

func (r *featureRecorder) startExpiries() {
	r.create("expiring", "MessageRetentionPeriod=60") // ExpiryCounts
	r.send("expiring", 3)
	r.given["expiring"] = nil
	if r.features.Level >= sinceUsers {
		r.create("readings", "ChasquiRetention=log")
		r.create("expiring-group", "ChasquiLog=readings", "MessageRetentionPeriod=60") // AllExpiries
		r.send("readings", 3)
		r.hold("expiring-group", 1, 1) // the group loads its messages
		r.create("shortened")
		r.send("shortened", 21)
	}
	if r.features.Level >= sinceTopics {
		r.create("ticks", "ChasquiMaximumDelay=86400")
		r.run("schedule create minutely --cron '* * * * *' --queue ticks tick")
	}
}

func (r *featureRecorder) awaitExpiries() {
	r.awaitVisible("expiring", 0)
	r.set("expiring", "MessageRetentionPeriod=345600") // only a command removes the expired messages
	if r.features.Level >= sinceUsers {
		time.Sleep(5 * time.Second) // the other queues got their messages a moment later
		r.set("expiring-group", "MessageRetentionPeriod=345600")
		r.given["expiring-group"] = nil
		// SpilledSettings: a segment has both messages that a shorter retention removes, and newer ones.
		r.send("shortened", 21)
		time.Sleep(time.Second)
		r.set("shortened", "MessageRetentionPeriod=60")
		r.send("shortened", 1)
		r.set("shortened", "MessageRetentionPeriod=345600")
		delete(r.given, "shortened")
	}
	if r.features.Level >= sinceTopics {
		r.hold("ticks", 1, 1)
		r.run("schedule rm minutely --queue ticks --metadata " + r.features.Addresses.Metadata)
	}
}

func (r *featureRecorder) useStandardQueues() {
	r.create("orders", "VisibilityTimeout=45", "MaximumMessageSize=4096", "ReceiveMessageWaitTimeSeconds=2")
	r.send("orders", 12)
	r.sendDelayed("orders", 2, longestDelaySeconds)
	r.consume("orders", 2)
	r.keepHandle("orders")
	r.hold("orders", 1, hourSeconds)
	r.release("orders", r.hold("orders", 2, hourSeconds)) // Command.Legacy: they lose their position
	r.consume("orders", 1)
	_, err := r.sqs().SendMessage(r.t.Context(), &sqs.SendMessageInput{
		QueueUrl: r.url("orders"), MessageBody: aws.String("with attributes: äß✓"),
		MessageAttributes: map[string]types.MessageAttributeValue{
			"text":   {DataType: aws.String("String.custom"), StringValue: aws.String("✓")},
			"number": {DataType: aws.String("Number"), StringValue: aws.String("1.5")},
			"bytes":  {DataType: aws.String("Binary"), BinaryValue: []byte{0, 1, 255}},
		},
	})
	require.NoError(r.t, err)
	r.given["orders"] = append(r.given["orders"], "with attributes: äß✓")

	r.create("wide", "ChasquiPartitions=4")
	for range 8 {
		r.send("wide", 1)
	}
	r.create("clicks", "ChasquiDelivery=atMostOnce")
	r.send("clicks", 4)
	r.given["clicks"] = without(r.given["clicks"], []string{*r.hold("clicks", 1, 1)[0].Body})

	r.create("protected", "ChasquiDeletionProtection=true")
	tags := map[string]string{"team": "shop", "chasqui:DeletionProtection": "true"}
	_, err = r.sqs().TagQueue(r.t.Context(), &sqs.TagQueueInput{QueueUrl: r.url("protected"), Tags: tags})
	require.NoError(r.t, err)
	if r.features.Level < sinceKept { // ProtectedRetention: later releases reject this
		r.set("protected", "MessageRetentionPeriod=172800")
	}
	r.set("protected", "ChasquiDeletionProtection=false") // AttributeTags

	r.create("purged")
	r.send("purged", 3)
	_, err = r.sqs().PurgeQueue(r.t.Context(), &sqs.PurgeQueueInput{QueueUrl: r.url("purged")})
	require.NoError(r.t, err)
	r.given["purged"] = nil
	r.send("purged", 1)

	for _, queue := range []string{"deleted", "undeleted"} {
		r.create(queue)
		r.send(queue, 2)
		r.deleteQueue(queue)
	}
	delete(r.given, "deleted")
	r.run("queue restore undeleted")
}

func (r *featureRecorder) useDeadLetters() {
	// LargeTransfers: a partition moves more than a hundred messages.
	r.failMessages("redriven", 104)
	r.redrive("redriven-dead")
	r.awaitVisible("redriven", 104)
	r.consume("redriven", 100)
	r.redrive("redriven-dead") // a task that has nothing to move
	r.failMessages("failed.fifo", 4)
	r.given["failed-dead.fifo"] = r.given["failed.fifo"]
	r.given["failed.fifo"] = nil

	// MoveTaskSkips: a message that came from no other queue is in the way of a redrive.
	r.create("mixed-dead")
	r.send("mixed-dead", 1)
	r.failMessages("mixed", 2)
	r.redrive("mixed-dead")
	delete(r.given, "mixed")
	delete(r.given, "mixed-dead")
}

// failMessages creates a queue and its dead-letter queue, and lets new messages move there.
func (r *featureRecorder) failMessages(queue string, count int, attributes ...string) {
	name, isFIFO := strings.CutSuffix(queue, ".fifo")
	dead := name + "-dead"
	if isFIFO {
		dead += ".fifo"
	}
	r.create(dead)
	policy := `RedrivePolicy={"deadLetterTargetArn":"` + queueARN(dead) + `","maxReceiveCount":"1"}`
	r.create(queue, append(attributes, policy)...)
	r.send(queue, count)
	r.await(func() error {
		r.receive(queue, 10, 1)
		return r.hasVisible(dead, r.sent[dead]+count)
	})
}

func (r *featureRecorder) redrive(queue string) {
	arn := aws.String(queueARN(queue))
	_, err := r.sqs().StartMessageMoveTask(r.t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: arn})
	require.NoError(r.t, err)
	r.await(func() error {
		tasks, err := r.sqs().ListMessageMoveTasks(r.t.Context(), &sqs.ListMessageMoveTasksInput{SourceArn: arn})
		if err == nil && *tasks.Results[0].Status == "RUNNING" {
			return fmt.Errorf("the redrive of %s does not end", queue)
		}
		return err
	})
}

func (r *featureRecorder) useBacklogs() {
	// EvictedBodies: messages that were delayed are spilled after older ones, and some messages belong to tenants.
	r.create("backlog")
	r.send("backlog", 40)
	r.sendDelayed("backlog", 20, 1)
	r.sendDelayed("backlog", 20, longestDelaySeconds)
	time.Sleep(2 * time.Second)
	r.send("backlog", 10)
	r.consume("backlog", 20)
	r.create("tenants")
	r.send("tenants", 30)

	// SpilledSettings: the delay of a FIFO queue changes while messages are on disk. The first delay is over
	// before the recording ends, because such messages get it back when the level rises to SpilledSettings.
	for _, queue := range []string{"backlog.fifo", "unread.fifo"} {
		r.create(queue, "DelaySeconds=30")
		r.send(queue, 32)
		time.Sleep(time.Second)
		r.set(queue, "DelaySeconds=0")
	}
	r.consume("backlog.fifo", 20)
}

func (r *featureRecorder) useLogQueues() {
	r.create("sales", "ChasquiRetention=log", "ChasquiRetentionPeriod=2592000")
	r.create("taxes", "ChasquiLog=sales")
	r.send("sales", 24)
	r.create("forecast", "ChasquiLog=sales", "ChasquiStart=earliest")
	r.consume("forecast", 5)
	r.run("log seek forecast --to earliest")
	r.given["taxes"] = r.given["sales"]
	r.given["forecast"] = r.given["sales"]
	r.consume("taxes", 5)
	r.consume("forecast", 2)
	r.keepHandle("taxes")

	// LogMessageDelay and NoGroupDelay: a consumer group gets a delay of its own, while it has delayed messages.
	r.create("journal.fifo", "ChasquiRetention=log", "DelaySeconds=900")
	r.create("reader.fifo", "ChasquiLog=journal.fifo")
	r.send("journal.fifo", 3)
	r.given["reader.fifo"] = r.given["journal.fifo"]
	require.Empty(r.t, r.receive("reader.fifo", 1, 1))
	require.Empty(r.t, r.receive("journal.fifo", 1, 1))
	r.set("journal.fifo", "DelaySeconds=1")
	r.receive("journal.fifo", 1, 1)
	if r.features.Level < sinceRoles {
		r.set("reader.fifo", "DelaySeconds=2")
	}
}

func (r *featureRecorder) useLeaderlessQueues() {
	for _, mode := range []string{"leaderless", "asynchronous"} {
		r.create(mode, "ChasquiReplication="+mode)
		r.send(mode, 8)
		r.sendDelayed(mode, 1, longestDelaySeconds)
		r.consume(mode, 2)
	}
	r.failMessages("sensors", 2, "ChasquiReplication=leaderless")
	r.given["sensors-dead"] = r.given["sensors"]
	r.given["sensors"] = nil
}

func (r *featureRecorder) useIdentities() {
	r.writePolicy("orders.json", `"Action":"sqs:*","Resource":"`+queueARN("orders")+`"`)
	for _, user := range []string{"alice", "bob", "disabled", "deleted"} {
		r.run("user create " + user)
	}
	r.run("user delete deleted")
	r.run("policy attach alice orders -f orders.json")
	r.run("policy attach disabled orders -f orders.json")
	for _, user := range []string{"alice", "bob", "disabled"} {
		r.createKey(user, user)
	}
	r.run("user disable disabled")
	r.createKey("disabled key", "alice")
	r.run("key disable " + r.features.Callers["disabled key"].AccessKeyID)
	r.create("shared", "Policy="+policyWith(`"Action":"sqs:*","Resource":"`+queueARN("shared")+`",`+principal("bob")))
	r.run("account create 111122223333")
	r.run("account set 111122223333 --rate 1000 --queue-rate 200")
	r.createKey("other account", "--root --account 111122223333")
	r.run("vip add 127.0.0.9")

	allowed := map[string]string{"alice": "orders", "bob": "shared"}
	for _, caller := range []string{"alice", "bob", "disabled", "disabled key", "other account"} {
		for _, queue := range []string{"orders", "shared"} {
			isAllowed := allowed[caller] == queue
			r.awaitAccess(caller, queue, func(access string) bool { return (access == "allowed") == isAllowed })
		}
	}
}

func (r *featureRecorder) useRoles() {
	r.writePolicy("trust.json", `"Action":"sts:AssumeRole",`+principal("bob"))
	r.run("role create worker --trust-policy trust.json --max-session 4h --tag team=shop")
	r.run("policy attach role/worker orders -f orders.json")
	r.await(func() error {
		session, err := sts.NewFromConfig(r.config("bob")).AssumeRole(r.t.Context(), &sts.AssumeRoleInput{
			RoleArn: aws.String("arn:aws:iam::" + drill.Account + ":role/worker"), RoleSessionName: aws.String("shift"),
		})
		if err == nil {
			c := session.Credentials
			r.features.Callers["session"] = aws.Credentials{
				AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken,
			}
		}
		return err
	})
	require.Equal(r.t, "allowed", r.access("session", "orders")) // RolePayers
}

func (r *featureRecorder) usePushesAndTopics() {
	var pushes, notifications atomic.Int32
	application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch request.Header.Get("X-Amz-Sns-Message-Type") {
		case "":
			pushes.Add(1)
			_, err := io.WriteString(w, `{"batchItemFailures":[]}`)
			assert.NoError(r.t, err)
		case "SubscriptionConfirmation":
			var confirmation struct{ TopicArn, Token string }
			assert.NoError(r.t, json.NewDecoder(request.Body).Decode(&confirmation))
			_, err := sns.NewFromConfig(r.config("root")).ConfirmSubscription(r.t.Context(),
				&sns.ConfirmSubscriptionInput{TopicArn: &confirmation.TopicArn, Token: &confirmation.Token})
			assert.NoError(r.t, err)
		default:
			notifications.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	r.t.Cleanup(application.Close)
	r.features.Addresses.Application = application.Listener.Addr().String()
	awaitRequests := func(count *atomic.Int32) {
		require.Eventually(r.t, func() bool { return count.Load() > 0 }, time.Minute, 100*time.Millisecond)
	}

	r.create("pushed", "ChasquiPushUrl="+application.URL, "ChasquiPushFormat=lambda", "ChasquiPushConcurrency=2",
		"ChasquiPushSecret=whsec_"+strings.Repeat("A", 32))
	if r.features.Level >= sinceBatches {
		r.set("pushed", "ChasquiPushBatchSize=2")
	}
	r.send("pushed", 1)
	r.given["pushed"] = nil
	awaitRequests(&pushes)
	if r.features.Level < sinceTopics {
		return
	}

	r.run("topic create alerts")
	client := sns.NewFromConfig(r.config("root"))
	subscription, err := client.Subscribe(r.t.Context(), &sns.SubscribeInput{
		TopicArn: aws.String("arn:aws:sns:us-east-1:" + drill.Account + ":alerts"), Protocol: aws.String("http"),
		Endpoint: &application.URL, ReturnSubscriptionArn: true,
		Attributes: map[string]string{
			"RawMessageDelivery": "true",
			"DeliveryPolicy":     `{"healthyRetryPolicy":{"minDelayTarget":1800,"maxDelayTarget":1800,"numRetries":2}}`,
		},
	})
	require.NoError(r.t, err)
	r.await(func() error {
		got, err := client.GetSubscriptionAttributes(r.t.Context(),
			&sns.GetSubscriptionAttributesInput{SubscriptionArn: subscription.SubscriptionArn})
		if err == nil && got.Attributes["PendingConfirmation"] == "true" {
			return fmt.Errorf("the subscription is not confirmed: %v", got.Attributes)
		}
		return err
	})
	r.run("topic publish alerts 'alerts 0'")
	awaitRequests(&notifications)
	r.useQueueSubscribers()
}

func (r *featureRecorder) useQueueSubscribers() {
	for _, queue := range []string{"inbox", "filtered", "gone", "undelivered", "ledger.fifo"} {
		r.create(queue)
	}
	r.run("topic create news")
	r.run("topic subscribe news inbox --raw")
	r.run(`topic subscribe news filtered --raw --filter {"country":["DE"]}`)
	r.run("topic subscribe news gone --raw --dead-letter undelivered")
	r.deleteQueue("gone")
	r.run("topic publish news first --attribute country=DE")
	r.run("topic publish news second --attribute country=FR")
	r.run("topic create bookings.fifo -a ContentBasedDeduplication=true")
	r.run("topic subscribe bookings.fifo ledger.fifo --raw")
	for _, body := range []string{"first", "second", "first"} {
		r.run("topic publish bookings.fifo " + body + " --group customer")
	}
	both := []string{"first", "second"}
	received := map[string][]string{"inbox": both, "filtered": {"first"}, "undelivered": both, "ledger.fifo": both}
	for queue, bodies := range received {
		r.given[queue] = bodies
		r.awaitVisible(queue, len(bodies))
	}

	if r.features.Level <= sinceRoles { // TopicsKeepAccount: later releases reject this
		r.run("account create 444455556666")
		r.createKey("deleted account", "--root --account 444455556666")
		_, err := sns.NewFromConfig(r.config("deleted account")).CreateTopic(r.t.Context(),
			&sns.CreateTopicInput{Name: aws.String("orphan")})
		require.NoError(r.t, err)
		r.run("key delete --account 444455556666 " + r.features.Callers["deleted account"].AccessKeyID)
		r.run("account delete 444455556666")
	}
}

func (r *featureRecorder) useSchedules() {
	policy := policyWith(`"Action":"sqs:*","Resource":"` + queueARN("reminders") + `",` + principal("bob"))
	r.create("reminders", "ChasquiMaximumDelay=31536000", "Policy="+policy)
	r.sendDelayed("reminders", 20, 20*hourSeconds)
	time.Sleep(time.Second)
	r.sendDelayed("reminders", 20, 16*hourSeconds) // EvictedBodies: a later segment is due first
	due := time.Now().UTC().Add(12 * time.Hour)
	cron := fmt.Sprintf("%d %d * * *", due.Minute(), due.Hour())
	if r.features.Level <= sinceBatches { // ScheduleOwners: later releases let only this user replace the schedule
		_, err := sqs.NewFromConfig(r.config("bob")).SendMessage(r.t.Context(), &sqs.SendMessageInput{
			QueueUrl: r.url("reminders"), MessageBody: aws.String("replaced"),
			MessageAttributes: map[string]types.MessageAttributeValue{
				"ChasquiSchedule": {DataType: aws.String("String"), StringValue: aws.String("daily; " + cron + "; UTC")},
			},
		})
		require.NoError(r.t, err)
	}
	r.run("schedule create daily --cron '" + cron + "' --zone UTC --queue reminders scheduled")
	r.given["reminders"] = append(r.given["reminders"], "scheduled")
}

func (r *featureRecorder) useFlowControl() {
	r.create("paused")
	r.send("paused", 3)
	r.run("queue pause paused")
	r.create("limited", "ChasquiReceiveRate=100/s", "ChasquiGroupConcurrency=2", "ChasquiRetryDelay=3600",
		"ChasquiMaximumRetryDelay=7200")
	r.send("limited", 8)
	r.hold("limited", 1, 1) // it comes back after the retry delay
}

func (r *featureRecorder) useSourcesAndWebhooks() {
	old, process := r.startOther("old")
	source := func(queue string) []string {
		return []string{"ChasquiSourceUrl=" + *old.url(queue), "ChasquiSourceKey=" + strings.Join(recordingKey[:], ":")}
	}
	old.create("moving")
	old.create("moved.fifo")
	old.send("moving", 3)
	r.create("moving", source("moving")...)
	r.given["moving"] = old.given["moving"]
	r.awaitVisible("moving", 3)
	old.await(func() error {
		if inFlight := old.attributes("moving")["ApproximateNumberOfMessagesNotVisible"]; inFlight != "0" {
			return fmt.Errorf("%s fetched messages are not deleted at their source", inFlight)
		}
		return nil
	})
	if r.features.Level == sinceRoles { // SourceOptions: later releases reject these
		r.create("moving-too", source("moving")...)
		old.create("moving-once")
		r.create("moving-once", append(source("moving-once"), "ChasquiDelivery=exactlyOnce")...)
		r.run("queue grow moving-once --partition 0")
	}
	require.NoError(r.t, process.End(syscall.SIGKILL))

	// SourceCopies: messages wait for a source until the move ends, in a queue with a delay.
	r.create("moved.fifo", append(source("moved.fifo"), "DelaySeconds=900")...)
	r.send("moved.fifo", 3)
	r.set("moved.fifo", "ChasquiSourceUrl=")

	r.create("hooks")
	r.features.Webhook = regexp.MustCompile(`http://\S+`).FindString(r.run("queue webhook hooks"))
	r.postWebhook("posted")
	r.given["hooks"] = []string{"posted"}
}

func (r *featureRecorder) useCapsAndRemovals() {
	r.run("account set " + drill.Account + " --bytes 100GiB --queue-bytes 10GiB")
	r.run("account set " + drill.Account + " --queue orders --queue-bytes 50GiB")
	r.create("stuck")
	r.send("stuck", 3)
	stuck := r.hold("stuck", 1, hourSeconds)[0]
	r.run("msg remove stuck " + *stuck.MessageId)
	r.given["stuck"] = without(r.given["stuck"], []string{*stuck.Body})

	// Messages in flight cannot be spilled, so their bodies are evicted.
	r.create("evicted")
	r.send("evicted", 40)
	r.hold("evicted", 36, hourSeconds)
}

func (r *featureRecorder) useKeptMessages() {
	for _, queue := range []string{"kept", "kept.fifo"} {
		r.create(queue, "ChasquiKeepDeleted=259200")
		r.send(queue, 40)
		r.consume(queue, 12)
	}
	r.run("msg replay kept.fifo --since 1h --yes")
	r.awaitVisible("kept.fifo", 40)
	r.consume("kept.fifo", 5)
	delete(r.given, "kept.fifo")

	r.run("queue purge kept --deleted --yes") // ErasedBytes
	removed := r.hold("kept", 1, hourSeconds)[0]
	r.run("msg remove kept " + *removed.MessageId)
	r.run("msg remove kept " + *removed.MessageId + " --deleted")
	r.consume("kept", 3)
	r.run("queue purge kept --yes")
	r.given["kept"] = nil
	r.send("kept", 2)
}

func (r *featureRecorder) useTakesAndReservations() {
	// A message leaves the middle of a segment, and its body is long enough to be compressed.
	r.create("taken")
	r.send("taken", 30)
	var sent *sqs.SendMessageOutput
	for _, word := range []string{"stays ", "leaves "} {
		var err error
		body := strings.Repeat(word, 300)
		sent, err = r.sqs().SendMessage(r.t.Context(), &sqs.SendMessageInput{QueueUrl: r.url("taken"), MessageBody: &body})
		require.NoError(r.t, err)
	}
	r.given["taken"] = append(r.given["taken"], strings.Repeat("stays ", 300))
	r.send("taken", 30)
	time.Sleep(2 * time.Second) // the backlog is spilled
	r.run("msg remove taken " + *sent.MessageId)

	// The leader reserves messages for a queue that gets many receives at once.
	const consumers, messagesEach = 32, 4
	r.create("busy")
	r.send("busy", consumers*messagesEach+10)
	delete(r.given, "busy")
	client := r.sqs()
	var group sync.WaitGroup
	for range consumers {
		group.Go(func() {
			for range messagesEach {
				got, err := client.ReceiveMessage(r.t.Context(),
					&sqs.ReceiveMessageInput{QueueUrl: r.url("busy"), WaitTimeSeconds: 5})
				if !assert.NoError(r.t, err) || !assert.Len(r.t, got.Messages, 1) {
					return
				}
				_, err = client.DeleteMessage(r.t.Context(),
					&sqs.DeleteMessageInput{QueueUrl: r.url("busy"), ReceiptHandle: got.Messages[0].ReceiptHandle})
				assert.NoError(r.t, err)
			}
		})
	}
	group.Wait()
}

func (r *featureRecorder) useSecrets() {
	// SealedPushURLs: the token is stored in plain text.
	r.create("tokened", "ChasquiPushUrl=http://"+r.features.Addresses.Application+"/hook?token=recorded")
	require.NoError(r.t, os.WriteFile(filepath.Join(r.root, "passphrase"), []byte("the words of a recording"), 0o600))
	r.run("keyring set-passphrase data/keyring --passphrase passphrase")
}

func (r *featureRecorder) useArchivesAndSplits() {
	r.create("archived.fifo")
	r.run(`topic create history.fifo -a ContentBasedDeduplication=true -a ArchivePolicy={"MessageRetentionPeriod":"30"}`)
	r.run("topic subscribe history.fifo archived.fifo --raw")
	r.given["archived.fifo"] = []string{"first", "second"}
	for _, body := range r.given["archived.fifo"] {
		r.run("topic publish history.fifo " + body + " --group customer")
	}
	r.awaitVisible("archived.fifo", 2)

	// The two halves of the split share the segments of the backlog.
	r.create("split.fifo", "DeduplicationScope=messageGroup")
	r.send("split.fifo", 60)
	time.Sleep(2 * time.Second)
	r.run("queue grow split.fifo --partition 0")

	// ScopeChanges: the change has no effect on the queue.
	r.create("rescoped.fifo")
	r.send("rescoped.fifo", 3)
	r.set("rescoped.fifo", "DeduplicationScope=messageGroup")
}

func (r *featureRecorder) useDeduplication() {
	r.create("payments.fifo")
	r.send("payments.fifo", 12)
	r.consume("payments.fifo", 1)
	r.keepHandle("payments.fifo")
	r.create("refunds", "ChasquiDelivery=exactlyOnce")
	r.send("refunds", 4)
	r.consume("refunds", 1)
	attributes := []string{"ChasquiPartitions=2"}
	if r.features.Level >= sinceUsers { // GroupScopeRequired
		attributes = append(attributes, "DeduplicationScope=messageGroup")
	}
	r.create("wide.fifo", attributes...)
	r.send("wide.fifo", 12)
}

func (r *featureRecorder) useMigrationsAndBackups() {
	r.run("queue grow wide.fifo --partition 0")
	r.run("queue grow wide --slot 1")
	r.create("migrated")
	r.send("migrated", 30)
	r.keepHandle("migrated")
	for _, slot := range []string{"0", "1"} { // the queue is in one of them
		_ = r.command("queue migrate migrated --to " + slot).Run() // requireRecordedState checks that it has migrated
	}
	if r.features.Level >= sinceRoles {
		r.run("cell grow cell-1 --slots 3")
		r.run("queue migrate sales --to 2")
	}
	r.run("backup backup")
}

func (r *featureRecorder) createKey(caller, owner string) {
	file := strings.ReplaceAll(caller, " ", "-") + ".key"
	r.run("key create " + owner + " --file " + file)
	text, err := os.ReadFile(filepath.Join(r.root, file))
	require.NoError(r.t, err)
	key := drill.KeyIn(string(text))
	r.features.Callers[caller] = aws.Credentials{AccessKeyID: key[0], SecretAccessKey: key[1]}
	r.awaitAccess(caller, "orders", func(access string) bool { return access != "InvalidClientTokenId" })
}

// awaitAccess waits until the frontend has learned of a change of keys or permissions.
func (r *featureRecorder) awaitAccess(caller, queue string, isExpected func(access string) bool) {
	r.t.Helper()
	r.await(func() error {
		if access := r.access(caller, queue); !isExpected(access) {
			return fmt.Errorf("the access of %s to %s: %s", caller, queue, access)
		}
		return nil
	})
}

func (r *featureRecorder) writePolicy(file, members string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.root, file), []byte(policyWith(members)), 0o600))
}

// policyWith returns a policy with one statement, which allows what its other JSON members say.
func policyWith(members string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` + members + `}]}`
}

func principal(user string) string {
	return `"Principal":{"AWS":"arn:aws:iam::` + drill.Account + `:user/` + user + `"}`
}

// attributeMap converts attributes of the form NAME=VALUE.
func attributeMap(attributes []string) map[string]string {
	values := map[string]string{}
	for _, attribute := range attributes {
		name, value, _ := strings.Cut(attribute, "=")
		values[name] = value
	}
	return values
}

func (r *featureRecorder) create(queue string, attributes ...string) {
	r.t.Helper()
	values := attributeMap(attributes)
	if strings.HasSuffix(queue, ".fifo") {
		values["FifoQueue"] = "true"
	}
	_, err := r.sqs().CreateQueue(r.t.Context(), &sqs.CreateQueueInput{QueueName: &queue, Attributes: values})
	require.NoError(r.t, err, queue)
}

func (r *featureRecorder) set(queue string, attributes ...string) {
	r.t.Helper()
	_, err := r.sqs().SetQueueAttributes(r.t.Context(),
		&sqs.SetQueueAttributesInput{QueueUrl: r.url(queue), Attributes: attributeMap(attributes)})
	require.NoError(r.t, err, queue)
}

func (r *featureRecorder) deleteQueue(queue string) {
	_, err := r.sqs().DeleteQueue(r.t.Context(), &sqs.DeleteQueueInput{QueueUrl: r.url(queue)})
	require.NoError(r.t, err, queue)
}

func (r *featureRecorder) send(queue string, count int) { r.sendDelayed(queue, count, 0) }

// sendDelayed sends numbered messages. Those of some queues are in three message groups.
func (r *featureRecorder) sendDelayed(queue string, count int, delaySeconds int32) {
	r.t.Helper()
	deduplicates := strings.HasSuffix(queue, ".fifo") || queue == "refunds"
	var entries []types.SendMessageBatchRequestEntry
	for range count {
		number := r.sent[queue]
		r.sent[queue]++
		body := fmt.Sprint(queue, " ", number)
		if queue == "evicted" {
			body += strings.Repeat(".", 200)
		}
		entry := types.SendMessageBatchRequestEntry{
			Id: aws.String(strconv.Itoa(number)), MessageBody: &body, DelaySeconds: delaySeconds,
		}
		if deduplicates || queue == "tenants" || queue == "limited" {
			entry.MessageGroupId = aws.String(fmt.Sprint("group-", number%3))
		}
		if deduplicates {
			entry.MessageDeduplicationId = aws.String(fmt.Sprint("id-", number))
		}
		entries = append(entries, entry)
		r.given[queue] = append(slices.Clip(r.given[queue]), body)
	}
	for batch := range slices.Chunk(entries, 10) {
		sent, err := r.sqs().SendMessageBatch(r.t.Context(),
			&sqs.SendMessageBatchInput{QueueUrl: r.url(queue), Entries: batch})
		require.NoError(r.t, err, queue)
		require.Empty(r.t, sent.Failed, queue)
	}
}

// hold receives a number of messages, and leaves them in flight.
func (r *featureRecorder) hold(queue string, count int, visibilitySeconds int32) (messages []types.Message) {
	r.t.Helper()
	r.await(func() error {
		messages = append(messages, r.receive(queue, int32(min(10, count-len(messages))), visibilitySeconds)...)
		if len(messages) < count {
			return fmt.Errorf("%s delivers only %d of %d messages", queue, len(messages), count)
		}
		return nil
	})
	return messages
}

// consume receives and deletes a number of messages.
func (r *featureRecorder) consume(queue string, count int) {
	r.t.Helper()
	r.await(func() error {
		if batch := r.receive(queue, int32(min(10, count)), hourSeconds); len(batch) > 0 {
			r.delete(queue, batch)
			count -= len(batch)
			for _, m := range batch {
				r.given[queue] = without(r.given[queue], []string{*m.Body})
			}
		}
		if count > 0 {
			return fmt.Errorf("%s does not deliver %d more messages", queue, count)
		}
		return nil
	})
}

// keepHandle leaves a message in flight, which deleteInFlight deletes.
func (r *featureRecorder) keepHandle(queue string) {
	m := r.hold(queue, 1, hourSeconds)[0]
	r.features.Handles[queue] = *m.ReceiptHandle
	r.given[queue] = without(r.given[queue], []string{*m.Body})
}

// release makes messages in flight visible again.
func (r *featureRecorder) release(queue string, messages []types.Message) {
	for _, m := range messages {
		_, err := r.sqs().ChangeMessageVisibility(r.t.Context(),
			&sqs.ChangeMessageVisibilityInput{QueueUrl: r.url(queue), ReceiptHandle: m.ReceiptHandle})
		require.NoError(r.t, err, queue)
	}
}

func (r *featureRecorder) awaitVisible(queue string, count int) {
	r.t.Helper()
	r.await(func() error { return r.hasVisible(queue, count) })
}

func (r *featureRecorder) hasVisible(queue string, count int) error {
	if visible := r.attributes(queue)["ApproximateNumberOfMessages"]; visible != strconv.Itoa(count) {
		return fmt.Errorf("%s has %s visible messages, not %d", queue, visible, count)
	}
	return nil
}
