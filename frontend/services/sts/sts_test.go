package sts_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	smithy "github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
)

const testAccount = frontendtest.Account

// document is a JSON object.
type document = map[string]any

// stsClient returns a client of STS with the id, the secret and perhaps the token of an access key.
func stsClient(endpoint string, id, secret, token string) *awssts.Client {
	return awssts.New(awssts.Options{
		BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, token),
		HTTPClient:  &http.Client{Timeout: time.Minute},
	})
}

func TestCallersLearnWhoTheyAre(t *testing.T) {
	w := servicetest.NewWorld(t)
	protected := w.WithServices(t)
	identities, _, _, _ := protected.Signers(time.Now())
	protected.EnableAuth(identities)
	endpoint, open := w.ListenTCP(t, protected), w.ListenTCP(t, w.WithServices(t))
	for _, test := range []struct{ endpoint, id, secret, arn, userID string }{
		{endpoint, "ROOT", "secret-1", "arn:aws:iam::" + testAccount + ":root", testAccount},
		{endpoint, "ANN", "secret-2", "arn:aws:iam::" + testAccount + ":user/ann", "CHSU1"},
		{endpoint, "FOREIGN", "secret-3", "arn:aws:iam::" + frontendtest.ForeignAccount + ":root",
			frontendtest.ForeignAccount},
		{open, frontendtest.ForeignAccount, "any", "arn:aws:iam::" + frontendtest.ForeignAccount + ":root",
			frontendtest.ForeignAccount},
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
