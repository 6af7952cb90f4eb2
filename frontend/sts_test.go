package frontend

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"
)

// listenOn makes a server answer on a local port, and returns its URL.
func listenOn(t *testing.T, s *Server) (endpoint string) {
	t.Helper()
	listener, err := s.host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	s.host.Tasks.Go("serve", func(context.Context) { served <- s.Serve(listener) })
	t.Cleanup(func() {
		s.Close()
		require.NoError(t, <-served)
	})
	return "http://" + listener.Addr().String()
}

// stsClient returns a client of STS with the id, the secret and perhaps the token of an access key.
func stsClient(endpoint string, id, secret, token string) *awssts.Client {
	return awssts.New(awssts.Options{
		BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, token),
		HTTPClient:  &http.Client{Timeout: 10 * time.Second},
	})
}

func TestCallersLearnWhoTheyAre(t *testing.T) {
	_, root, _, _ := protectedWithServices(t, newWorld(t))
	endpoint := listenOn(t, root.Server)
	open := listenOn(t, newWorld(t).withServices(t).Server)
	for _, test := range []struct{ endpoint, id, secret, arn, userID string }{
		{endpoint, "ROOT", "secret-1", "arn:aws:iam::" + testAccount + ":root", testAccount},
		{endpoint, "ANN", "secret-2", "arn:aws:iam::" + testAccount + ":user/ann", "CHSU1"},
		{endpoint, "FOREIGN", "secret-3", "arn:aws:iam::" + foreignAccount + ":root", foreignAccount},
		{open, foreignAccount, "any", "arn:aws:iam::" + foreignAccount + ":root", foreignAccount},
	} {
		answer, err := stsClient(test.endpoint, test.id, test.secret, "").GetCallerIdentity(t.Context(), nil)
		require.NoError(t, err)
		require.Equal(t, test.arn, *answer.Arn)
		require.Equal(t, test.userID, *answer.UserId)
		require.Equal(t, test.arn[len("arn:aws:iam::"):][:12], *answer.Account)
	}
	for key, want := range map[[2]string]string{
		{"ANN", "secret-1"}: "SignatureDoesNotMatch", {"NONE", "secret-1"}: "InvalidClientTokenId",
	} {
		_, err := stsClient(endpoint, key[0], key[1], "").GetCallerIdentity(t.Context(), nil)
		var refused smithy.APIError
		require.ErrorAs(t, err, &refused)
		require.Equal(t, want, refused.ErrorCode())
	}
	unsigned := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1,
		Credentials: aws.AnonymousCredentials{}})
	_, err := unsigned.GetCallerIdentity(t.Context(), nil)
	require.ErrorContains(t, err, "StatusCode: 403")
	require.ErrorContains(t, err, "MissingAuthenticationToken: Request is missing Authentication Token")
}
