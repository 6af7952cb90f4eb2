package sts_test

import (
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	awssts "github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

// tokenFile writes a file with the token of a pod.
func tokenFile(t *testing.T, token string) (name string) {
	t.Helper()
	name = filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(name, []byte(token), 0o600))
	return name
}

// TestWhatToolsAskFirst sends what tools send before they use a queue, as their sources say. The tools themselves need
// Kubernetes, or registries that a test should not depend on.
func TestWhatToolsAskFirst(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	w.Set("ann", "", func(i *catalog.Identity) {
		i.Policies = map[string]string{"all": `{"Statement":{"Effect":"Allow","Action":["sqs:*","sns:*"],"Resource":"*"}}`}
	})
	ann := stsClient(endpoint, "ANN", "secret", "")
	queues := sdk.Client(endpoint, [2]string{"ANN", "secret"})
	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
	require.NoError(t, err)

	// SetAWSAccountID in pkg/config/config.go of github.com/aws-controllers-k8s/runtime. ACK does not start without it.
	t.Run("ACK", func(t *testing.T) {
		who, err := ann.GetCallerIdentity(t.Context(), &awssts.GetCallerIdentityInput{})
		require.NoError(t, err)
		require.Equal(t, testAccount, *who.Account)
	})

	// GetAwsConfig in aws_config.go of github.com/hashicorp/aws-sdk-go-base, without skip_credentials_validation. The
	// account and the partition come from the same answer.
	t.Run("Terraform", func(t *testing.T) {
		who, err := ann.GetCallerIdentity(t.Context(), &awssts.GetCallerIdentityInput{})
		require.NoError(t, err)
		parsed, err := arn.Parse(*who.Arn)
		require.NoError(t, err)
		require.Equal(t, []string{testAccount, "aws"}, []string{parsed.AccountID, parsed.Partition})
	})

	// Init, createTopic and createQueue in pubsub/aws/snssqs/snssqs.go of github.com/dapr/components-contrib
	t.Run("Dapr", func(t *testing.T) {
		who, err := ann.GetCallerIdentity(t.Context(), &awssts.GetCallerIdentityInput{})
		require.NoError(t, err)
		topics := sns.New(sns.Options{BaseEndpoint: &endpoint, Region: frontendtest.Region,
			Credentials: ann.Options().Credentials})
		topic, err := topics.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: aws.String("news"),
			Tags: []snstypes.Tag{{Key: aws.String("dapr-topic-name"), Value: aws.String("news")}}})
		require.NoError(t, err)
		require.Equal(t, "arn:aws:sns:"+frontendtest.Region+":"+*who.Account+":news", *topic.TopicArn)
		queue, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("app"),
			Tags: map[string]string{"dapr-queue-name": "app"}})
		require.NoError(t, err)
		found, err := queues.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: queue.QueueUrl,
			AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameQueueArn}})
		require.NoError(t, err)
		require.Equal(t, "arn:aws:sqs:"+frontendtest.Region+":"+*who.Account+":app", found.Attributes["QueueArn"])
	})

	// StsWebIdentityCredentialsProviderFactory and AssumeRoleWithWebIdentityRequestSupplier in services/sts of
	// github.com/aws/aws-sdk-java-v2. The token is all that the file has.
	t.Run("the SDK for Java", func(t *testing.T) {
		token, err := from.Token(podSubject)
		require.NoError(t, err)
		exchange := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: frontendtest.Region})
		_, err = exchange.AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
			RoleArn: aws.String(servicetest.RoleARN), RoleSessionName: aws.String("aws-sdk-java-1766534400000"),
			WebIdentityToken: aws.String(token + "\r\n")})
		require.NoError(t, err)
	})

	// retrievePodIdentityCredentials in pkg/scalers/aws/aws_config_cache.go of github.com/kedacore/keda. It tries the
	// token once before it keeps the provider.
	t.Run("KEDA", func(t *testing.T) {
		token, err := from.Token(podSubject)
		require.NoError(t, err)
		exchange := awssts.New(awssts.Options{BaseEndpoint: &endpoint, Region: frontendtest.Region})
		provider := stscreds.NewWebIdentityRoleProvider(exchange, servicetest.RoleARN,
			stscreds.IdentityTokenFile(tokenFile(t, token)),
			func(o *stscreds.WebIdentityRoleOptions) { o.RoleSessionName = "KEDA" })
		_, err = provider.Retrieve(t.Context())
		require.NoError(t, err)
		scaler := sqs.New(sqs.Options{BaseEndpoint: &endpoint, Region: frontendtest.Region,
			Credentials: aws.NewCredentialsCache(provider)})
		_, err = scaler.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: made.QueueUrl,
			AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameApproximateNumberOfMessages}})
		require.NoError(t, err)
	})
}

// directly brings the requests of a client to a frontend without a network, on which fake time would stand still.
type directly struct {
	*servicetest.Server
	exchanges atomic.Int64 // of a key for another one
}

func (d *directly) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if strings.Contains(string(body), "Action=AssumeRole&") {
		d.exchanges.Add(1)
	}
	received := httptest.NewRequest(r.Method, r.URL.String(), strings.NewReader(string(body))).WithContext(r.Context())
	received.Header, received.RemoteAddr = r.Header.Clone(), "127.0.0.1:1"
	received.Header.Set("Content-Length", strconv.Itoa(len(body)))
	answer := httptest.NewRecorder()
	d.ServeHTTP(answer, received)
	return answer.Result(), nil
}

// TestAnSDKGoesOnWhenItsSessionEnds sends every eight minutes. A session lasts for 15 minutes, and serves two sends.
func TestAnSDKGoesOnWhenItsSessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewRoleWorld(t)
		frontend := &directly{Server: w.Protected()}
		client := &http.Client{Transport: frontend}
		const endpoint = "http://queues"
		ann := awssts.New(awssts.Options{BaseEndpoint: aws.String(endpoint), Region: frontendtest.Region, HTTPClient: client,
			Credentials: stsClient(endpoint, "ANN", "secret", "").Options().Credentials})
		queues := sdk.Client(endpoint, [2]string{}, func(o *sqs.Options) {
			o.HTTPClient, o.Credentials = client,
				aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(ann, servicetest.RoleARN))
		})
		made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
		require.NoError(t, err)
		for range 12 {
			time.Sleep(8 * time.Minute)
			_, err := queues.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl,
				MessageBody: aws.String("a")})
			require.NoError(t, err)
		}
		require.EqualValues(t, 7, frontend.exchanges.Load())
	})
}

// amazon stands for STS and S3 at Amazon. It gives a key for one token and role, and stores nothing without the key.
type amazon struct {
	token, role string
	stored      atomic.Int64
}

func (a *amazon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodPost && r.FormValue("Action") == "AssumeRoleWithWebIdentity" &&
		r.FormValue("WebIdentityToken") == a.token && r.FormValue("RoleArn") == a.role:
		type key struct{ AccessKeyId, SecretAccessKey, SessionToken, Expiration string }
		_ = xml.NewEncoder(w).Encode(struct {
			XMLName xml.Name `xml:"AssumeRoleWithWebIdentityResponse"`
			Key     key      `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		}{Key: key{"ASIAAMAZON", "secret", "session", time.Now().Add(time.Hour).UTC().Format(time.RFC3339)}})
	case r.Method == http.MethodPut && r.URL.Path == "/invoices/1" && r.Header.Get("X-Amz-Security-Token") == "session" &&
		strings.Contains(r.Header.Get("Authorization"), "Credential=ASIAAMAZON/"):
		a.stored.Add(1)
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

// TestAProgramUsesS3AtAmazonAndQueuesHere is the program of docs/roles.md. Its environment is for Amazon.
func TestAProgramUsesS3AtAmazonAndQueuesHere(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	token, err := from.Token(podSubject)
	require.NoError(t, err)
	there := &amazon{token: "for Amazon", role: "arn:aws:iam::999988887777:role/invoices"}
	server := httptest.NewServer(there)
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_STS": server.URL, "AWS_ENDPOINT_URL_S3": server.URL, "AWS_REGION": frontendtest.Region,
		"AWS_ROLE_ARN": there.role, "AWS_WEB_IDENTITY_TOKEN_FILE": tokenFile(t, there.token),
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
	} {
		t.Setenv(name, value)
	}

	settings, err := config.LoadDefaultConfig(t.Context())
	require.NoError(t, err)
	files := s3.NewFromConfig(settings, func(o *s3.Options) { o.UsePathStyle = true })
	exchange := awssts.New(awssts.Options{Region: frontendtest.Region, BaseEndpoint: &endpoint})
	queues := sqs.New(sqs.Options{Region: frontendtest.Region, BaseEndpoint: &endpoint,
		Credentials: aws.NewCredentialsCache(stscreds.NewWebIdentityRoleProvider(exchange, servicetest.RoleARN,
			stscreds.IdentityTokenFile(tokenFile(t, token))))})

	made, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
	require.NoError(t, err)
	for range 2 {
		_, err = files.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("invoices"), Key: aws.String("1"),
			Body: strings.NewReader("12 EUR")})
		require.NoError(t, err)
		_, err = queues.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: made.QueueUrl,
			MessageBody: aws.String("invoices/1")})
		require.NoError(t, err)
	}
	require.EqualValues(t, 2, there.stored.Load())
}
