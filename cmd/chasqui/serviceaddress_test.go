//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Clients outside of Kubernetes cannot resolve the Service, so queue URLs must not name it.
func TestAServiceAddressChangesOnlyTheEndpointForApplications(t *testing.T) {
	const pod = "serve --alone --data data --slots 1 --service-address queues.shop:80" + smallJournal
	runDrill(t, "", func(d *drill) {
		d.startAndRead("pod", pod)
		d.run("key create --root")
		require.Contains(d, d.run("queue create hello"), "http://127.0.0.1:9324/000000000000/hello")
		require.Contains(d, d.run("context env"), "AWS_ENDPOINT_URL_SQS=http://queues.shop:80\n")

		d.startAndRead("pod", pod+" --public-url http://sqs.example.org")
		require.Contains(d, d.run("context env"), "AWS_ENDPOINT_URL_SQS=http://sqs.example.org\n")
	})
}
