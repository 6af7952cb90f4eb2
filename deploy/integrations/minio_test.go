package integrations_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/ports"
)

// testMinIO takes bucket events as docs/webhooks.md says. While the queue refuses them, MinIO must keep them.
func (c *cluster) testMinIO(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("minio")
	if err != nil {
		t.Skip("no MinIO: conda-forge has it as minio-server")
	}
	chasqui := func(args ...string) string {
		output, err := c.command(t, "", os.Getenv("CHASQUI_BINARY"), args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
		return strings.TrimSpace(string(output))
	}
	url, dir := chasqui("queue", "create", "photos"), t.TempDir()
	address := ports.ForTest(t)
	store := exec.CommandContext(t.Context(), program, "server", "--address", address, filepath.Join(dir, "data"))
	store.Env = append(os.Environ(), "MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin", "MINIO_UPDATE=off",
		"MINIO_BROWSER=off", "MINIO_CI_CD=1", "HOME="+dir, "MINIO_NOTIFY_WEBHOOK_ENABLE_PHOTOS=on",
		"MINIO_NOTIFY_WEBHOOK_ENDPOINT_PHOTOS="+chasqui("queue", "webhook", "photos", "--format", "s3"),
		"MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_PHOTOS="+filepath.Join(dir, "events"))
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer func() { require.NoError(t, log.Close()) }()
	store.Stdout, store.Stderr = log, log
	require.NoError(t, store.Start())
	defer func() {
		require.NoError(t, store.Process.Kill())
		_ = store.Wait() // it says that it was killed
	}()
	put := func(path, body string) bool {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+address+path,
			strings.NewReader(body))
		require.NoError(t, err)
		sum := sha256.Sum256([]byte(body))
		hash := hex.EncodeToString(sum[:])
		request.Header.Set("X-Amz-Content-Sha256", hash)
		key := aws.Credentials{AccessKeyID: "minioadmin", SecretAccessKey: "minioadmin"}
		require.NoError(t, v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }).
			SignHTTP(t.Context(), key, request, hash, "s3", anyRegion, time.Now()))
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		if said, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK {
			t.Logf("PUT %s: %s: %s", path, answer.Status, said)
		}
		return answer.StatusCode == http.StatusOK
	}
	require.Eventually(t, func() bool { return put("/photos", "") }, patience, 100*time.Millisecond)
	const notification = `<NotificationConfiguration><QueueConfiguration>
		<Queue>arn:minio:sqs::PHOTOS:webhook</Queue><Event>s3:ObjectCreated:*</Event>
		</QueueConfiguration></NotificationConfiguration>`
	// MinIO makes buckets before it has set up its webhooks.
	require.Eventually(t, func() bool { return put("/photos?notification=", notification) }, patience, time.Second)
	set := func(policy string) {
		chasqui("queue", "set", "photos", "-a", "Policy="+policy)
	}
	set(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*"}}`)
	require.True(t, put("/photos/a%20b/c.jpg", "x"))
	require.Eventually(t, func() bool {
		text, err := os.ReadFile(log.Name())
		return err == nil && strings.Contains(string(text), "403 Forbidden")
	}, patience, 100*time.Millisecond)
	set("")
	var event struct {
		Records []struct {
			EventName string
			S3        struct{ Object struct{ Key string } }
		}
	}
	for until := time.Now().Add(patience); ; {
		require.True(t, time.Now().Before(until), "no event came")
		received, err := c.client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: &url, WaitTimeSeconds: 20})
		require.NoError(t, err)
		if len(received.Messages) > 0 {
			require.NoError(t, json.Unmarshal([]byte(*received.Messages[0].Body), &event))
			break
		}
	}
	require.Equal(t, "ObjectCreated:Put", event.Records[0].EventName)
	require.Equal(t, "a+b/c.jpg", event.Records[0].S3.Object.Key)
}
