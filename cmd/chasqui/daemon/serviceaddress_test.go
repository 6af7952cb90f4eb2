//go:build unix

package daemon_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// Clients outside of Kubernetes cannot resolve the Service, so queue URLs must not name it.
func TestAServiceAddressChangesOnlyTheEndpointForApplications(t *testing.T) {
	const pod = "serve --alone --data data --slots 1 --service-address queues.shop:80" + drill.SmallJournal
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("pod", pod)
		d.Run("key create --root")
		require.Contains(d, d.Run("queue create hello"), "http://127.0.0.1:9324/000000000000/hello")
		require.Contains(d, d.Run("context env"), "AWS_ENDPOINT_URL_SQS=http://queues.shop:80\n")

		d.StartAndRead("pod", pod+" --public-url http://sqs.example.org")
		require.Contains(d, d.Run("context env"), "AWS_ENDPOINT_URL_SQS=http://sqs.example.org\n")
	})
}
