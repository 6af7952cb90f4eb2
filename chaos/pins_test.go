package chaos

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
)

// TestADeletedLineLocksAHostOut removes a frontend from the file of pins, which all hosts read again after half a
// minute.
func TestADeletedLineLocksAHostOut(t *testing.T) {
	skipIfShort(t)
	t.Parallel() // it measures nothing
	c := startCluster(t, "--slots=1", "--metadata=1", "--backends=1", "--frontends=2")
	url := createQueue(t, newClient(c.Endpoint), "orders", nil)
	file := filepath.Join(c.Dir, "pins")
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	var kept []string
	for line := range strings.Lines(string(content)) {
		if !strings.HasPrefix(line, "frontend-1 ") {
			kept = append(kept, line)
		}
	}
	require.Len(t, kept, strings.Count(string(content), "\n")-1)
	require.NoError(t, os.WriteFile(file, []byte(strings.Join(kept, "")), 0o600))
	eventually(t, "the frontend is locked out", func() bool {
		log, err := c.Log("metadata-1")
		require.NoError(t, err)
		return strings.Contains(log, "its key is no longer accepted") && strings.Contains(log, "peer=frontend-1")
	})
	message := &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("by way of the other")}
	_, err = newClient(c.Endpoint).SendMessage(t.Context(), message)
	require.NoError(t, err)
}
