package push_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/servicetest"
)

// slowFunction is a Lambda function that records its invocations.
type slowFunction struct {
	t *testing.T

	mu      sync.Mutex // guards the fields below
	sizes   []int
	bodies  []string
	running int
	// runningMax is the largest number of concurrent invocations.
	runningMax int
}

func (f *slowFunction) invoke(response http.ResponseWriter, r *http.Request) {
	var event struct{ Records []struct{ Body string } }
	assert.NoError(f.t, json.NewDecoder(r.Body).Decode(&event))
	f.mu.Lock()
	f.sizes = append(f.sizes, len(event.Records))
	for _, record := range event.Records {
		f.bodies = append(f.bodies, record.Body)
	}
	f.running++
	f.runningMax = max(f.runningMax, f.running)
	f.mu.Unlock()

	time.Sleep(100 * time.Millisecond)
	f.mu.Lock()
	f.running--
	f.mu.Unlock()
	_, err := io.WriteString(response, "null")
	assert.NoError(f.t, err)
}

func TestAPushHasAtMostTheBatchSize(t *testing.T) {
	for _, name := range []string{"q", "q.fifo"} {
		for setting, want := range map[string]int{"": 10, "1": 1, "3": 3, "7": 7, "10": 10} {
			t.Run(name+"/"+setting, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { pushInBatches(t, name, setting, want) })
			})
		}
	}
}

func pushInBatches(t *testing.T, name, setting string, want int) {
	w := servicetest.NewWorld(t)
	s := w.WithServices(t, servicetest.AllowPush)
	fifo := name == "q.fifo"
	attributes := []string{"ChasquiPushUrl", "http://shop/", "ChasquiPushFormat", "lambda", "ChasquiPushConcurrency", "2"}
	if fifo {
		attributes = append(attributes, "FifoQueue", "true", "ContentBasedDeduplication", "true")
	}
	if setting != "" {
		attributes = append(attributes, "ChasquiPushBatchSize", setting)
	}
	url := s.Create(name, attributes...)
	var sent []string
	for i := range 50 {
		sent = append(sent, strconv.Itoa(i))
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": sent[i], "MessageGroupId": "g"})
	}
	function := &slowFunction{t: t}
	s.PushTo(w, function.invoke)
	time.Sleep(time.Minute)

	require.True(t, s.IsEmpty(url))
	function.mu.Lock()
	defer function.mu.Unlock()
	require.Equal(t, want, slices.Max(function.sizes))
	if fifo {
		require.Equal(t, sent, function.bodies)
		require.Equal(t, 1, function.runningMax, "a message group is processed in order")
	} else {
		require.ElementsMatch(t, sent, function.bodies)
		require.Equal(t, 2, function.runningMax)
	}
}

func TestAWaitingPusherNoticesASmallerBatchSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s, other := w.WithServices(t, servicetest.AllowPush), w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/", "ChasquiPushFormat", "lambda")
		function := &slowFunction{t: t}
		s.PushTo(w, function.invoke)
		time.Sleep(time.Minute)
		other.OK("TagQueue", document{"QueueUrl": url, "Tags": document{"chasqui:PushBatchSize": "1"}})
		var entries []document
		for i := range 5 {
			entries = append(entries, document{"Id": fmt.Sprint(i), "MessageBody": "m"})
		}
		other.OK("SendMessageBatch", document{"QueueUrl": url, "Entries": entries})
		time.Sleep(time.Minute)
		function.mu.Lock()
		defer function.mu.Unlock()
		require.Equal(t, []int{1, 1, 1, 1, 1}, function.sizes)
	})
}

func TestABatchSizeThatCannotWorkIsRejected(t *testing.T) {
	w := servicetest.NewWorld(t)
	s := w.WithServices(t, servicetest.AllowPush)
	url := s.Create("q", "ChasquiPushUrl", "http://shop/", "ChasquiPushBatchSize", "1")
	rejection := func(name, value string) string {
		return s.Fails("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{name: value}})
	}
	require.Contains(t, rejection("ChasquiPushBatchSize", "2"), "one message per request")
	s.SetAttribute(url, "ChasquiPushFormat", "lambda")
	for _, size := range []string{"0", "11", "-1", "1.5", ""} {
		require.Contains(t, rejection("ChasquiPushBatchSize", size), "from 1 to 10", size)
	}
	s.SetAttribute(url, "ChasquiPushBatchSize", "5")
	require.Equal(t, "5", s.Attribute(url, "ChasquiPushBatchSize"))
	require.Contains(t, rejection("ChasquiPushFormat", "body"), "one message per request")
}
