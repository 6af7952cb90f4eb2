package sts_test

import (
	"crypto/x509"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/issuer"
	"chasqui/chaos/sdk"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/webtoken"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/nodetest"
)

const podSubject = "system:serviceaccount:shop:orders"

// newIssuer returns an issuer whose token for podSubject gets the role, and a frontend that believes it.
func newIssuer(t *testing.T, w *servicetest.RoleWorld) (from *issuer.Issuer, endpoint string) {
	t.Helper()
	from, err := issuer.Start()
	require.NoError(t, err)
	t.Cleanup(from.Close)
	return from, trustIssuer(t, w, from)
}

// trustIssuer lets the issuer's token for podSubject get the role, and starts a frontend, which reads the issuer's keys
// at once.
func trustIssuer(t *testing.T, w *servicetest.RoleWorld, from *issuer.Issuer) (endpoint string) {
	t.Helper()
	name := strings.TrimPrefix(from.URL(), "https://")
	w.SetRole(func(i *catalog.Identity) {
		i.Trust.Policy = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity",` +
			`"Principal":{"Federated":"` + policy.ProviderARN(testAccount, name) + `"},` +
			`"Condition":{"StringEquals":{"` + name + `:sub":"` + podSubject + `","` + name + `:aud":"sts.amazonaws.com"}}}}`
		i.Policies = map[string]string{"send": `{"Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*:orders"}}`}
	})
	trusted := x509.NewCertPool()
	require.True(t, trusted.AppendCertsFromPEM(from.Authority()))
	client := webtoken.NewClient(w.Host.Network, trusted)
	_, endpoint = protect(w, withIssuers(webtoken.New(w.Host, "sts.amazonaws.com",
		[]webtoken.Source{client.FromURL(from.URL())})))
	return endpoint
}

func withIssuers(issuers *webtoken.Issuers) func(*servicetest.Setup) {
	return func(c *servicetest.Setup) { c.Services.STS.Issuers = issuers }
}

// counted counts the requests of a client.
type counted struct{ requests atomic.Int64 }

func (c *counted) RoundTrip(r *http.Request) (*http.Response, error) {
	c.requests.Add(1)
	return http.DefaultTransport.RoundTrip(r)
}

// TestAPodSendsWithoutAKey lets the SDK exchange the token in a file, as it does in a pod. The file ends with a line
// end, as those of CI jobs do.
func TestAPodSendsWithoutAKey(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	token, err := from.Token(podSubject)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte(token+"\n"), 0o600))
	asked := new(counted)
	exchange := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1",
		HTTPClient: &http.Client{Timeout: time.Minute, Transport: asked}})
	queues := sdk.Client(endpoint, [2]string{}, func(o *sqs.Options) {
		o.Credentials = aws.NewCredentialsCache(stscreds.NewWebIdentityRoleProvider(exchange, servicetest.RoleARN,
			stscreds.IdentityTokenFile(file)))
	})
	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
	require.NoError(t, err)
	for range 100 {
		_, err := queues.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl,
			MessageBody: aws.String("a")})
		require.NoError(t, err)
	}
	require.EqualValues(t, 1, asked.requests.Load())
	_, err = queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("bills")})
	require.Contains(t, codeOf(t, err), "AccessDenied")
}

func TestWhichTokensGetARole(t *testing.T) {
	w, log := servicetest.NewRoleWorld(t), new(nodetest.Output)
	w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
	from, endpoint := newIssuer(t, w)
	_, without := protect(w)
	open := w.ListenTCP(t, servicetest.NewWorld(t).WithServices(t))
	sign := func(change func(claims map[string]any)) string {
		t.Helper()
		claims := from.Claims(podSubject)
		change(claims)
		text, err := from.Signed(claims)
		require.NoError(t, err)
		return text
	}
	exchange := func(endpoint, token string) (*awssts.AssumeRoleWithWebIdentityOutput, error) {
		client := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1})
		return client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
			RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1"), WebIdentityToken: &token})
	}
	good := sign(func(map[string]any) {})
	answer, err := exchange(endpoint, good)
	require.NoError(t, err)
	require.Equal(t, podSubject, *answer.SubjectFromWebIdentityToken)
	require.Equal(t, "sts.amazonaws.com", *answer.Audience)
	require.Equal(t, policy.ProviderARN(testAccount, strings.TrimPrefix(from.URL(), "https://")), *answer.Provider)
	require.Equal(t, "role/deploy:pod-1", *answer.AssumedRoleUser.AssumedRoleId)
	for _, test := range []struct{ name, token, code, reason string }{
		{"another subject", sign(func(c map[string]any) { c["sub"] = podSubject + "x" }), "AccessDenied",
			"Not authorized to perform sts:AssumeRoleWithWebIdentity"},
		{"expired", sign(func(c map[string]any) { c["exp"] = 1 }), "ExpiredTokenException",
			"Token expired: current date/time"},
		{"another audience", sign(func(c map[string]any) { c["aud"] = "x" }), "InvalidIdentityToken",
			"Incorrect token audience"},
		{"another issuer", sign(func(c map[string]any) { c["iss"] = "https://x" }), "InvalidIdentityToken",
			"No OpenIDConnect provider found in your account for https://x"},
		{"none", "x", "ValidationError", "at 'webIdentityToken'"},
	} {
		_, err := exchange(endpoint, test.token)
		require.ErrorContains(t, err, test.reason, test.name)
		require.Equal(t, test.code, codeOf(t, err), test.name)
	}
	for _, line := range []string{
		`msg=session role=.*deploy.* subject=` + podSubject + ` `,
		`msg=refused .* role=.*deploy.* subject=` + podSubject + `x reason="no statement .*:sub`,
		`msg=refused .* claimed_subject=` + podSubject + ` reason=.*Token expired`,
		`msg=refused .* claimed_subject=` + podSubject + ` reason=.*it is for .*x.*, not for .*sts.amazonaws.com`,
	} {
		require.Regexp(t, line, log.String())
	}
	require.NotContains(t, log.String(), good[:strings.IndexByte(good, '.')], "a token is a secret")
	_, err = exchange(without, good)
	require.Equal(t, "InvalidIdentityToken", codeOf(t, err))

	answer, err = exchange(open, "anything")
	require.NoError(t, err)
	require.Equal(t, testAccount, *answer.Credentials.AccessKeyId, "without signatures any role works")
}

// TestADenyByAClaimWithACapitalLetter: the names of condition keys have no capital letters once a policy is read.
func TestADenyByAClaimWithACapitalLetter(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	name := strings.TrimPrefix(from.URL(), "https://")
	who := `"Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":"` + policy.ProviderARN(testAccount, name) +
		`"}`
	w.SetRole(func(i *catalog.Identity) {
		i.Trust.Policy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` + who + `,"Condition":{"StringLike":{"` +
			name + `:sub":"system:*"}}},{"Effect":"Deny",` + who + `,"Condition":{"StringEquals":{"` + name +
			`:userType":"guest"}}}]}`
	})
	for kind, code := range map[string]string{"guest": "AccessDenied", "member": ""} {
		claims := from.Claims(podSubject)
		claims["userType"] = kind
		token, err := from.Signed(claims)
		require.NoError(t, err)
		client := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1})
		_, err = client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
			RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1"), WebIdentityToken: &token})
		if code == "" {
			require.NoError(t, err)
		} else {
			require.Equal(t, code, codeOf(t, err))
		}
	}
}

// skippingClock is a clock that a test sets ahead.
type skippingClock struct {
	node.Clock
	ahead atomic.Int64
}

func (c *skippingClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.ahead.Load())) }

// Only a token of the issuer, for a role that exists, counts towards a notice.
func TestWhichRefusedTokensAreOfClients(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	clock := &skippingClock{Clock: w.Host.Clock}
	w.Host.Clock = clock
	from, endpoint := newIssuer(t, w)
	client := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1", RetryMaxAttempts: 1})
	claims := from.Claims(podSubject)
	claims["exp"] = 1
	expired, err := from.Signed(claims)
	require.NoError(t, err)
	forged := expired[:strings.LastIndexByte(expired, '.')] + ".AAAA"
	for _, c := range []struct {
		role, token string
		notices     int
	}{{servicetest.RoleARN, forged, 0}, {servicetest.RoleARN + "x", expired, 0}, {servicetest.RoleARN, expired, 1}} {
		for range 3 {
			clock.ahead.Add(int64(3 * time.Second))
			_, err := client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
				RoleArn: &c.role, RoleSessionName: aws.String("pod-1"), WebIdentityToken: &c.token})
			require.Equal(t, "ExpiredTokenException", codeOf(t, err))
		}
		require.Len(t, w.Host.Problems.Problems(), c.notices)
	}
}

func TestTheSDKRetriesWhileTheIssuerIsAway(t *testing.T) {
	from, err := issuer.Start()
	require.NoError(t, err)
	token, err := from.Token(podSubject)
	require.NoError(t, err)
	from.Close() // before the frontend starts, or it might have read the keys already
	endpoint := trustIssuer(t, servicetest.NewRoleWorld(t), from)
	client := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: "us-east-1",
		Retryer: retry.AddWithMaxBackoffDelay(retry.NewStandard(), time.Millisecond)})
	_, err = client.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
		RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("pod-1"), WebIdentityToken: &token})
	require.ErrorAs(t, err, new(*retry.MaxAttemptsError))
}
