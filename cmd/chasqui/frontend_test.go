//go:build unix

package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
)

// TestAFrontendDrainsBeforeItsPushesHaveEnded: its stop waits for the answers to its own requests, and balancers must
// notice before that.
func TestAFrontendDrainsBeforeItsPushesHaveEnded(t *testing.T) {
	t.Parallel()
	pushed, drained := make(chan struct{}, 1), make(chan struct{})
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		pushed <- struct{}{}
		<-drained
	}))
	t.Cleanup(target.Close)
	command := devOf(t, "--slots=1", "--push-allow=127.0.0.1/32")
	s := start(t, command.Listen, command.RunUntil)
	_, err := s.sqs.CreateQueue(s.context(), &sqs.CreateQueueInput{
		QueueName: aws.String("hello"), Attributes: map[string]string{"ChasquiPushUrl": target.URL},
	})
	require.NoError(t, err)
	s.send("hello")
	<-pushed
	s.cancel()
	defer close(drained)
	require.Eventually(t, func() bool {
		answer, err := http.Get("http://" + s.address + "/healthz")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		return answer.StatusCode == http.StatusServiceUnavailable
	}, patience, 10*time.Millisecond)
}
