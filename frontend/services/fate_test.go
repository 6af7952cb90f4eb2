package services_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/encryption"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// What an error does to a message.
const (
	// waits: the message is tried again, and chasqui status shows the cause.
	waits = iota
	// final: a message of a topic goes to the dead-letter queue of its subscription. A push, a source and a move task
	// leave the message where it is.
	final
	// foreign: only other requests get the error.
	foreign
)

// errorRow is an error, which is nil if it is foreign, and what it does to a message.
type errorRow struct {
	fate int
	err  error
}

func ofKind(kind *apierror.Kind) error { return apierror.New(kind, "a text") }

// allErrors is the table of all errors of the API, and of the packages by which messages reach queues. The keys are
// their names in the source.
var allErrors = map[string]errorRow{
	// The message is at fault.
	"apierror.InvalidParameter": {final, ofKind(apierror.InvalidParameter)},
	"apierror.MissingParameter": {final, ofKind(apierror.MissingParameter)},
	"apierror.InvalidContents":  {final, ofKind(apierror.InvalidContents)},
	"apierror.BatchTooLong":     {final, ofKind(apierror.BatchTooLong)},
	"apierror.Unsupported":      {final, ofKind(apierror.Unsupported)},
	"protocol.AttributeError":   {final, &protocol.AttributeError{Reason: "a text"}},
	// A push cannot delete the message any more.
	"apierror.ReceiptHandleInvalid": {final, ofKind(apierror.ReceiptHandleInvalid)},
	// docs/topics.md names these.
	"apierror.QueueDoesNotExist": {final, ofKind(apierror.QueueDoesNotExist)},
	"metadata.ErrNoSuchQueue":    {final, metadata.ErrNoSuchQueue},
	"apierror.AccessDenied":      {final, ofKind(apierror.AccessDenied)},

	// Vault, OpenBao, AWS KMS and the keyring.
	"push.ApplicationError": {fate: foreign},
	"encryption.KMSError": {waits, &encryption.KMSError{Kind: encryption.KeyAccessDenied,
		Reason: "permission denied"}},
	"encryption.ErrUnavailable":   {waits, encryption.ErrUnavailable},
	"encryption.ErrCannotDecrypt": {waits, encryption.ErrCannotDecrypt},
	"partitions.MissingKeysError": {waits, &partitions.MissingKeysError{DataKeys: []uint64{99}}},
	"apierror.KeyNotFound":        {waits, ofKind(apierror.KeyNotFound)},
	"apierror.KeyAccessDenied":    {waits, ofKind(apierror.KeyAccessDenied)},
	"apierror.KeyDisabled":        {waits, ofKind(apierror.KeyDisabled)},
	"apierror.KeyInvalidState":    {waits, ofKind(apierror.KeyInvalidState)},
	"apierror.KeyInvalidUsage":    {waits, ofKind(apierror.KeyInvalidUsage)},

	// Limits.
	"apierror.Throttled":       {waits, ofKind(apierror.Throttled)},
	"apierror.OverLimit":       {waits, ofKind(apierror.OverLimit)},
	"backend.ErrThrottled":     {waits, backend.ErrThrottled},
	"backend.CapError":         {waits, backend.CapError("the queue is full")},
	"partitions.ErrOverloaded": {waits, partitions.ErrOverloaded},
	"partitions.ErrOverLimit":  {waits, partitions.ErrOverLimit},
	"metadata.ErrLimitReached": {waits, metadata.ErrLimitReached},
	"bulkhead.ErrFull":         {waits, bulkhead.ErrFull},
	"rpc.ErrOverloaded":        {waits, rpc.ErrOverloaded},
	"node.ErrLocalResource":    {waits, node.ErrLocalResource},
	"node.ErrDiskFull":         {waits, node.ErrDiskFull},

	// Failures of hosts, and changes in flight.
	"apierror.Unavailable":       {waits, apierror.ErrNotDone},
	"apierror.InternalFailure":   {waits, apierror.ErrInternal},
	"backend.ErrUnavailable":     {waits, backend.ErrUnavailable},
	"backend.ErrUnknownOutcome":  {waits, backend.ErrUnknownOutcome},
	"backend.ErrLocationUnknown": {waits, backend.ErrLocationUnknown},
	"backend.ErrMovesPaused":     {waits, backend.ErrMovesPaused},
	"partitions.ErrReplaced":     {waits, partitions.ErrReplaced}, // the next attempt finds out what has the name now
	"partitions.ErrChanged":      {waits, partitions.ErrChanged},
	"partitions.ErrRestoring":    {waits, partitions.ErrRestoring},
	"partitions.ErrInvalid":      {waits, partitions.ErrInvalid},
	"partitions.ErrPartial":      {waits, partitions.ErrPartial},
	"metadata.ErrUnavailable":    {waits, metadata.ErrUnavailable},
	"metadata.ErrUnknownOutcome": {waits, metadata.ErrUnknownOutcome},
	"metadata.ErrConflict":       {waits, metadata.ErrConflict},
	"metadata.ErrPreparing":      {fate: foreign},
	"metadata.ErrInvalidRequest": {waits, metadata.ErrInvalidRequest},
	"metadata.ErrRefused":        {waits, metadata.ErrRefused},
	"metadata.LevelError":        {waits, &metadata.LevelError{Level: 99}},
	"rpc.ErrTooOld":              {waits, rpc.ErrTooOld},
	"rpc.ErrNotSent":             {waits, rpc.ErrNotSent},
	"rpc.ErrUnknown":             {waits, rpc.ErrUnknown},
	"rpc.ErrClosed":              {waits, rpc.ErrClosed},
	"rpc.ErrKeyRefused":          {waits, rpc.ErrKeyRefused},
	"rpc.RemoteError":            {waits, &rpc.RemoteError{Code: rpc.CodeForbidden}},
	"a deadline":                 {waits, context.DeadlineExceeded},
	"a frontend that stops":      {waits, context.Canceled},
	"an error without a name":    {waits, errors.New("a text")},

	// These only wrap other errors, or make the caller read a record again.
	"partitions.PartialError": {fate: foreign}, "extension.ErrQueueChanged": {fate: foreign},
	"extension.ErrNoDeadLetterQueue": {fate: foreign},
	// The form and the signature of a client's request.
	"apierror.EmptyBatch": {fate: foreign}, "apierror.TooManyEntries": {fate: foreign},
	"apierror.IDsNotDistinct": {fate: foreign},
	"apierror.InvalidEntryID": {fate: foreign}, "apierror.UnknownKey": {fate: foreign},
	"apierror.WrongSignature":     {fate: foreign},
	"apierror.MalformedSignature": {fate: foreign}, "apierror.ExpiredKey": {fate: foreign},
	"apierror.OldSignature": {fate: foreign},
	"apierror.NoSignature":  {fate: foreign}, "apierror.InvalidAction": {fate: foreign},
	"apierror.UnknownOperation": {fate: foreign},
	"apierror.Serialization":    {fate: foreign}, "apierror.BodyTooLarge": {fate: foreign},
	"apierror.RequestTimeout":  {fate: foreign},
	"apierror.TooManyRequests": {fate: foreign}, "protocol.DecodeError": {fate: foreign},
	"apierror.WrongMethod": {fate: foreign}, "apierror.PreconditionFailed": {fate: foreign},
	// Changes of queues, tasks and schedules.
	"apierror.QueueNameExists": {fate: foreign}, "apierror.QueueDeletedRecently": {fate: foreign},
	"apierror.PurgeInProgress": {fate: foreign}, "apierror.InvalidAttributeName": {fate: foreign},
	"apierror.InvalidAttributeValue": {fate: foreign}, "apierror.NoSuchResource": {fate: foreign},
	"metadata.ErrQueueExists": {fate: foreign}, "metadata.QueueExistsError": {fate: foreign},
	"metadata.ErrDeletedRecently": {fate: foreign}, "metadata.ErrPurgeInProgress": {fate: foreign},
	"metadata.ErrInvalidAttribute": {fate: foreign}, "metadata.InvalidAttributeError": {fate: foreign},
	"metadata.ErrTooManyTags": {fate: foreign}, "metadata.ErrProtected": {fate: foreign},
	"metadata.ErrNotRestorable": {fate: foreign}, "metadata.ErrNameTaken": {fate: foreign},
	"metadata.ErrMissingTarget": {fate: foreign},
	"partitions.ErrTaskRunning": {fate: foreign}, "partitions.ErrNoSuchTask": {fate: foreign},
	"partitions.ErrTaskEnded": {fate: foreign}, "partitions.ErrTooManySchedules": {fate: foreign},
	"partitions.ErrNotScheduleOwner": {fate: foreign},
	// Users, backups, and the start of a host.
	"metadata.ErrIdentityExists": {fate: foreign}, "metadata.ErrNoSuchIdentity": {fate: foreign},
	"metadata.ErrInUse": {fate: foreign}, "metadata.ErrTooManyKeys": {fate: foreign},
	"partitions.ErrBadCursor": {fate: foreign},
	"backend.ErrCaptureGone":  {fate: foreign}, "metadata.ErrOutdated": {fate: foreign},
	"node.ErrAddressInUse": {fate: foreign}, "node.ErrLocked": {fate: foreign}, "node.ErrDamaged": {fate: foreign},
}

// declared returns the names that a pattern finds in the product's files of a folder.
func declared(t *testing.T, folder string, pattern *regexp.Regexp) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, files, folder)
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") }) {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, found := range pattern.FindAllStringSubmatch(string(text), -1) {
			names = append(names, strings.Join(found[1:], ""))
		}
	}
	return names
}

func TestEveryErrorHasARow(t *testing.T) {
	var names []string
	for _, kind := range declared(t, "../apierror", regexp.MustCompile(`(\w+) += &Kind\{`)) {
		names = append(names, "apierror."+kind)
	}
	exported := regexp.MustCompile(`(?m)^(?:var |\t)(Err[A-Z]\w*) += |^func \(\w* ?\*?([A-Z]\w*)\) Error\(\) string`)
	for _, folder := range []string{
		"../protocol", "../encryption", "../extension", "push", "../bulkhead", "../../backend", "../../backend/partitions",
		"../../metadata", "../../node", "../../node/rpc",
	} {
		for _, name := range declared(t, folder, exported) {
			names = append(names, filepath.Base(folder)+"."+name)
		}
	}
	for _, name := range names {
		_, ok := allErrors[name]
		require.True(t, ok, "add %s to allErrors: does a message wait after it?", name)
	}
	for name := range allErrors {
		require.True(t, slices.Contains(names, name) || strings.Contains(name, " "), "there is no error %s", name)
	}
}

// failCommands lets commands of some kinds fail at some queues.
func failCommands(t *testing.T, w *servicetest.World, err error, kinds map[string]queue.Kind) {
	t.Helper()
	byID := map[uint64]queue.Kind{}
	for name, kind := range kinds {
		record, err := w.GetQueue(t.Context(), testAccount, name)
		require.NoError(t, err)
		byID[record.ID] = kind
	}
	w.SetRefuse(func(_ uint16, command *queue.Command) error {
		if kind, ok := byID[command.Partition.Queue]; ok && kind == command.Kind {
			return err
		}
		return nil
	})
}

// TestEachErrorDoesWhatItsRowSays lets each error last for a minute.
func TestEachErrorDoesWhatItsRowSays(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(allErrors)) {
		if row := allErrors[name]; row.fate != foreign {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { failATopic(t, row, "") })
				if testing.Short() {
					return
				}
				synctest.Test(t, func(t *testing.T) { failATopic(t, row, ".fifo") })
				synctest.Test(t, func(t *testing.T) { failAPushAndASource(t, row) })
				synctest.Test(t, func(t *testing.T) { failAMoveTask(t, row) })
			})
		}
	}
}

// failATopic has a subscriber fail, and the dead-letter queue of a subscriber that is deleted.
func failATopic(t *testing.T, row errorRow, suffix string) {
	var fifo, publish []string
	if suffix != "" {
		fifo, publish = []string{"FifoQueue", "true"}, []string{"MessageGroupId", "g", "MessageDeduplicationId", "d"}
	}
	w, c, topic := servicetest.NewTopic(t, "t"+suffix)
	dead, last := c.Create("dead"+suffix, fifo...), c.Create("last"+suffix, fifo...)
	url, first := c.SubscribeQueue(topic, "q"+suffix, servicetest.RawAndDeadLetter("dead"+suffix)...)
	gone, second := c.SubscribeQueue(topic, "gone"+suffix, servicetest.RawAndDeadLetter("last"+suffix)...)
	c.OK("DeleteQueue", document{"QueueUrl": gone})
	failCommands(t, w, row.err, map[string]queue.Kind{"q" + suffix: queue.KindSend, "last" + suffix: queue.KindSend})
	c.PushTo(w, nil)
	c.Topic("Publish", append(publish, "TopicArn", topic, "Message", "m")...)
	time.Sleep(time.Minute)
	waiting := slices.Collect(maps.Keys(w.Shown(health.DeliveryWaits)))
	w.SetRefuse(nil)
	time.Sleep(time.Minute)
	got := [][]string{frontendtest.Bodies(c.Receive(url)), frontendtest.Bodies(c.Receive(dead)),
		frontendtest.Bodies(c.Receive(last))}
	if row.fate == final {
		require.Equal(t, [][]string{nil, {"m"}, nil}, got)
		require.Empty(t, waiting)
		require.Contains(t, w.Shown(health.TopicKept), second)
		return
	}
	require.Equal(t, [][]string{{"m"}, nil, {"m"}}, got)
	require.ElementsMatch(t, []string{first, second}, waiting)
	require.Empty(t, w.Shown(health.DeliveryWaits))
	require.Empty(t, w.Shown(health.TopicLost))
	require.Empty(t, w.Shown(health.TopicKept))
}

// failAPushAndASource has a push fail to receive, another fail to delete, and a source fail to store.
func failAPushAndASource(t *testing.T, row errorRow) {
	w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
	s := w.WithServices(t, servicetest.AllowPush)
	dead, here := s.Create("dead"), s.Create("here", servicetest.Fed("q")...)
	old.OK("SendMessage", document{"QueueUrl": old.URL, "MessageBody": "m"})
	for _, name := range []string{"pushed", "served"} {
		url := s.Create(name, "ChasquiPushUrl", "http://shop/orders", "RedrivePolicy", frontendtest.RedriveTo("dead", 1),
			"VisibilityTimeout", "300")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	}
	failing := map[string]queue.Kind{"pushed": queue.KindReceive, "here": queue.KindFetch}
	if row.fate == waits {
		failing["served"] = queue.KindDelete
	}
	failCommands(t, w, row.err, failing)
	var served atomic.Int32
	s.PushTo(w, func(response http.ResponseWriter, r *http.Request) {
		if r.Host == "shop" {
			served.Add(1)
		} else {
			old.ServeHTTP(response, r)
		}
	})
	time.Sleep(time.Minute)
	if row.fate == waits {
		require.Contains(t, w.Shown(health.DeliveryWaits), testAccount+"/pushed")
		require.Contains(t, w.Shown(health.SourceFails), testAccount+"/here")
	}
	w.SetRefuse(nil)
	time.Sleep(6 * time.Minute)
	require.EqualValues(t, 2, served.Load())
	require.Empty(t, s.Receive(dead))
	require.Equal(t, map[string]int{"m": 1}, s.ReceiveAll(here))
	require.Empty(t, w.Host.Problems.Problems())
}

// failAMoveTask has the target of a move task fail. TestAMoveThatWaitsIsAProblem in backend/slot looks at the problem.
func failAMoveTask(t *testing.T, row errorRow) {
	w := servicetest.NewWorld(t)
	s := w.WithServices(t)
	dead := s.Create("dead")
	url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1))
	s.OK("SendMessage", document{"QueueUrl": dead, "MessageBody": "m"})
	s.OK("StartMessageMoveTask", document{"SourceArn": frontendtest.ARNOf("dead"),
		"DestinationArn": frontendtest.ARNOf("q")})
	failCommands(t, w, row.err, map[string]queue.Kind{"q": queue.KindTransfer})
	require.Error(t, errors.Join(w.Move(), w.Move()), "the first step only sets the message aside")
	w.SetRefuse(nil)
	require.NoError(t, w.Move())
	require.Equal(t, []string{"m"}, frontendtest.Bodies(s.Receive(url)))
	require.Empty(t, s.Receive(dead))
}

// moody is a key management service that refuses while it has an error.
type moody struct {
	frontendtest.WrappingKMS
	err atomic.Pointer[error]
}

func (m *moody) Unwrap(ctx context.Context, record *catalog.DataKey) ([]byte, error) {
	if err := m.err.Load(); err != nil {
		return nil, *err
	}
	return m.WrappingKMS.Unwrap(ctx, record)
}

// TestMessagesOfATopicWaitForAKeyService has the key of a subscriber and of its dead-letter queue fail for a short
// time, in each way in which a service can refuse.
func TestMessagesOfATopicWaitForAKeyService(t *testing.T) {
	for kind := encryption.KeyNotFound; kind <= encryption.KeyInvalidUsage; kind++ {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
			service, refusal := new(moody), error(&encryption.KMSError{Kind: kind, Reason: "the token has expired"})
			service.err.Store(&refusal)
			keys := encryption.NewDataKeys(w.Host, w, w.Keyring, map[string]encryption.KMS{"alias/k": service})
			t.Cleanup(keys.Close)
			c.EnableEncryption(keys)
			url := c.Create("q.fifo", "FifoQueue", "true", "KmsMasterKeyId", "alias/k")
			c.Create("dead.fifo", "FifoQueue", "true", "KmsMasterKeyId", "alias/k")
			_, arn := c.SubscribeQueue(topic, "q.fifo", servicetest.RawAndDeadLetter("dead.fifo")...)
			c.PushTo(w, nil)
			for _, text := range []string{"1", "2", "3"} {
				c.Topic("Publish", "TopicArn", topic, "Message", text, "MessageGroupId", "g")
				time.Sleep(6 * time.Second)
			}
			require.Contains(t, w.Shown(health.DeliveryWaits)[arn], "queue q.fifo: key management service: the token has")
			require.Contains(t, w.Shown(health.KeyServiceFails), "alias/k")
			service.err.Store(nil)
			time.Sleep(6 * time.Second)
			require.Equal(t, []string{"1", "2", "3"}, frontendtest.Bodies(c.Receive(url)),
				"a short failure causes a short delay")
		})
	}
}

// TestAFailureOfTheFrontendCostsAServerNoAttempt has a frontend that cannot connect for an hour. Then the server fails
// as often as its delivery policy permits.
func TestAFailureOfTheFrontendCostsAServerNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		got := c.SubscribeServer(w, topic, servicetest.Answering(http.StatusServiceUnavailable))
		w.Short.Store(true)
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		time.Sleep(time.Hour)
		require.Len(t, w.Host.Problems.Problems(), 1)
		require.Len(t, w.Shown(health.DeliveryWaits), 1)
		w.Short.Store(false)
		time.Sleep(time.Hour)
		require.Len(t, got(), 4)
	})
}

// TestMessagesWaitVisiblyIfNoFrontendMayPush has a push, an HTTP subscription and a source, and for an hour only a
// frontend without --push-allow.
func TestMessagesWaitVisiblyIfNoFrontendMayPush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.SubscribeQueue(topic, "served")
		c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/topic")
		c.Create("dead")
		url := c.Create("q", "ChasquiPushUrl", "http://shop/orders", "RedrivePolicy", frontendtest.RedriveTo("dead", 1))
		c.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
		here := c.Create("here", servicetest.Fed("old")...)
		idle := c.Installed.StartWorkers(w.Host, push.Config{Region: frontendtest.Region,
			Draining: func() bool { return false }}, w,
			c.ForServices().Records)
		t.Cleanup(idle.Close)
		time.Sleep(time.Hour)
		shown := w.Shown(health.DeliveryWaits)
		require.Len(t, shown, 3)
		require.Contains(t, shown, testAccount+"/q")
		require.Contains(t, shown, testAccount+"/here")
		for _, text := range shown {
			require.Contains(t, text, "need a frontend with --push-allow")
		}

		idle.Close()
		c.OK("DeleteQueue", document{"QueueUrl": here})
		got := make(chan string, 2)
		c.PushTo(w, func(_ http.ResponseWriter, r *http.Request) {
			got <- r.Header.Get("X-Aws-Sqsd-Receive-Count") + r.Header.Get("X-Amz-Sns-Message-Type")
		})
		require.ElementsMatch(t, []string{"1", "SubscriptionConfirmation"}, []string{<-got, <-got})
		time.Sleep(time.Minute)
		require.Empty(t, w.Shown(health.DeliveryWaits))
	})
}

// TestAFailureOfTheFrontendMakesNoDeadLetter has messages that are dead letters after one receive. The frontend cannot
// connect for an hour, and then lacks the keyring for their secret.
func TestAFailureOfTheFrontendMakesNoDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		dead := s.Create("dead")
		secret := "whsec_" + strings.Repeat("a", 32)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/orders", "ChasquiPushSecret", secret,
			"RedrivePolicy", frontendtest.RedriveTo("dead", 1))
		var served atomic.Int32
		serve := func(http.ResponseWriter, *http.Request) { served.Add(1) }
		sendAndWait := func() {
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
			time.Sleep(time.Hour)
		}
		pusher := s.PushTo(w, serve)
		sendAndWait()
		w.Short.Store(true)
		sendAndWait()
		require.Contains(t, w.Shown(health.DeliveryWaits)[testAccount+"/q"], node.ErrLocalResource.Error())
		w.Short.Store(false)
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 2, served.Load())

		pusher.Close()
		loseKeyring(t, w)
		s = w.WithServices(t, servicetest.AllowPush)
		s.PushTo(w, serve)
		sendAndWait()
		require.Contains(t, w.Shown(health.SecretLost)[testAccount+"/q"], "chasqui queue set q -a ChasquiPushUrl=")
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushUrl": "http://shop/orders"}})
		time.Sleep(time.Hour)
		require.Contains(t, w.Shown(health.SecretLost)[testAccount+"/q"], "chasqui queue set q -a ChasquiPushSecret=")
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"ChasquiPushSecret": secret}})
		time.Sleep(time.Minute)
		require.EqualValues(t, 3, served.Load())
		require.Empty(t, s.Receive(dead))
		require.Empty(t, w.Host.Problems.Problems())
	})
}

// loseKeyring gives later frontends another keyring, and the accounts new data keys.
func loseKeyring(t *testing.T, w *servicetest.World) {
	t.Helper()
	var err error
	w.Keyring, err = encryption.NewKeyring(w.Host.Random)
	require.NoError(t, err)
	keys, _ := w.Catalog.AllDataKeys("", "", 100)
	for _, key := range keys {
		next := *key
		next.ID, next.Wrapped = 0, w.Keyring.Replace(w.Host.Random, key)
		require.NoError(t, w.SetDataKey(t.Context(), &next, key.Version))
	}
}

// TestALostSigningKeyIsReplacedOnce also has a frontend without a keyring, for which the key is not lost.
func TestALostSigningKeyIsReplacedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		c := w.WithServices(t)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		url, _ := c.SubscribeQueue(topic, "q")
		certificate := func() string {
			c := w.WithServices(t)
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			got := frontendtest.Bodies(c.Receive(url))
			require.Len(t, got, 1)
			path := regexp.MustCompile(`/SimpleNotificationService-[^"]+`).FindString(got[0])
			require.Equal(t, http.StatusOK, w.WithServices(t).Ask(http.MethodGet, path, nil, "Authorization", "").Status)
			return path
		}
		first, keyring := certificate(), w.Keyring
		w.Keyring = nil
		w.WithServices(t).Topic("Publish", "TopicArn", topic, "Message", "unsigned")
		w.Keyring = keyring
		require.Equal(t, first, certificate())
		loseKeyring(t, w)
		second := certificate()
		require.NotEqual(t, first, second)
		require.Equal(t, second, certificate())
	})
}

// TestAForwardingThatFailsIsAProblem names a queue elsewhere that does not exist.
func TestAForwardingThatFailsIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := servicetest.NewWorld(t), servicetest.NewOldService(t)
		s := w.WithServices(t, servicetest.AllowPush)
		s.OK("SendMessage", document{"QueueUrl": s.Create("q", servicetest.Forwarded("later")...), "MessageBody": "m"})
		s.PushTo(w, old.ServeHTTP)
		for range 60 {
			time.Sleep(11 * time.Second)
			require.Contains(t, w.Shown(health.DeliveryWaits)[testAccount+"/q"], "does not exist")
		}
		there := old.Create("later")
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m"}, frontendtest.Bodies(old.Receive(there)))
		require.Empty(t, w.Host.Problems.Problems())
	})
}

// starting are identities that know the organisation of an account only after they have been read.
type starting struct {
	frontend.Identities
	read atomic.Bool
}

func (*starting) Find(context.Context, string, string) (*catalog.Identity, error) {
	return &catalog.Identity{Organisation: "o-shop"}, nil
}

func (s *starting) Organisation(string) string {
	if s.read.Load() {
		return "o-shop"
	}
	return ""
}

func TestAPolicyDoesNotRefuseBecauseAFrontendHasJustStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
		url, _ := c.SubscribeQueue(topic, "q.fifo", servicetest.RawDelivery...)
		c.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"Policy": `{"Statement":{"Effect":"Allow",
			"Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*",
			"Condition":{"StringEquals":{"aws:ResourceOrgID":"o-shop"}}}}`}})
		c.Topic("Publish", "TopicArn", topic, "Message", "m", "MessageGroupId", "g")
		other, identities := w.WithServices(t), new(starting)
		other.EnableAuth(identities)
		other.PushTo(w, nil)
		time.Sleep(time.Minute)
		identities.read.Store(true)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(url)))
	})
}
