//go:build unix

package daemon_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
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
	command := drill.DevOf(t, "--slots=1", "--push-allow=127.0.0.1/32")
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	_, err := s.SQS.CreateQueue(s.Context(), &sqs.CreateQueueInput{
		QueueName: aws.String("hello"), Attributes: map[string]string{"ChasquiPushUrl": target.URL},
	})
	require.NoError(t, err)
	s.Send("hello")
	<-pushed
	s.Cancel()
	defer close(drained)
	require.Eventually(t, func() bool {
		answer, err := http.Get("http://" + s.Address + "/healthz")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		return answer.StatusCode == http.StatusServiceUnavailable
	}, drill.Patience, 10*time.Millisecond)
}
