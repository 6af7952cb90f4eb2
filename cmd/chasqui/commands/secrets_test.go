//go:build unix

package commands_test

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/metadata/catalog"
	"chasqui/node/identity"
)

// secretRow is a sort of secret that depends on the keyring.
type secretRow struct {
	name string
	// origins are the attributes that hold it, and the functions of the product that encrypt it.
	origins []string
	// make makes a secret, and works returns an error unless it can be used.
	make  func(k *keeping)
	works func(k *keeping) error
	// named finds what "keyring renew" says of it; it is "" if the secret works afterwards. replace follows this advice,
	// and gets the first group of named. If replace is nil, make is called again.
	named   string
	replace func(k *keeping, step string)
	// brief says that "keyring forget" ends it, as its help says.
	brief bool
}

const (
	pushSecret    = "whsec_aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	keyElsewhere  = "AKIAELSEWHERE:secret"
	webhookSecret = "0123456789abcdef"
)

// allSecrets is the table of all secrets. The root's key is first, because the others need it.
var allSecrets = []secretRow{
	{name: "access key of the root", origins: []string{"secret.go EncryptSecret", "rotate.go rewrap"},
		make: func(*keeping) {}, works: func(k *keeping) error { return k.signs(drill.KeyIn(k.run("context env")), "") },
		named:   `of account \d+ is lost: chasqui (key rotate .*)`,
		replace: func(k *keeping, step string) { k.run(step + " --data " + k.data) }},
	{name: "passphrase of the backups", origins: []string{"passphrase.go WrapPassphrase"},
		make: func(k *keeping) {
			words := filepath.Join(k.t.TempDir(), "words")
			require.NoError(k.t, os.WriteFile(words, []byte("correct horse"), 0o600))
			k.run("keyring set-passphrase " + filepath.Join(k.data, identity.KeyringName) + " --passphrase " + words)
		},
		works: func(k *keeping) error {
			said := drill.RunCommand(k.t, "backup "+filepath.Join(k.t.TempDir(), "backup")+" --data "+k.data)
			if !strings.Contains(said, "needs only the passphrase") {
				return fmt.Errorf("the backup does not carry the keyring: %s", said)
			}
			return nil
		},
		named: `chasqui keyring set-passphrase`},
	{name: "access keys of a user",
		make: func(k *keeping) {
			k.run("user create ann --data " + k.data)
			k.run("key create ann --ttl 1h -o json --data " + k.data)
			k.run("key create ann -o json --data " + k.data)
			k.keepKey("key create ann")
		},
		works: func(k *keeping) error { return k.signs(k.key, "") },
		named: `of user ann.* is lost: chasqui (key rotate .*)`, replace: (*keeping).keepKey},
	{name: "session of a role", origins: []string{"session.go EncryptSession"}, brief: true,
		make:  (*keeping).assumeRole,
		works: func(k *keeping) error { return k.signs(k.session, k.token) }, named: `assume their (roles) again`},
	{name: "link to the console", origins: []string{"consolepages.go serveConsole", "console.go ConsoleLink"}, brief: true,
		make:  func(k *keeping) { k.link = strings.TrimSpace(k.run("console")) },
		works: (*keeping).logsIn, named: `chasqui (console) prints a new link`},
	{name: "data key", origins: []string{"kms.go Wrap", "rotate.go Replace", "message.go Encrypt", "message.go encrypt"},
		make:  func(k *keeping) { k.run("queue create plain") },
		works: func(k *keeping) error { return k.arrives("msg send plain", "plain") }},
	{name: "data key of a key service",
		make:  func(k *keeping) { k.run("queue create vault -a KmsMasterKeyId=alias/k") },
		works: func(k *keeping) error { return k.arrives("msg send vault", "vault") }},
	{name: "signing key of topics", origins: []string{"signer.go storeNewKey"},
		make:  func(k *keeping) { k.run("topic create news", "queue create mail", "topic subscribe news mail") },
		works: func(k *keeping) error { return k.arrives("topic publish news", "mail") }},
	{name: "push secret", origins: []string{"PushSecret", "service.go prepareAttributes",
		"secret.go EncryptQueueSecret"},
		make: func(k *keeping) {
			k.run("queue create pushed -a ChasquiPushUrl=" + k.url + " -a ChasquiPushSecret=" + pushSecret)
		},
		works: func(k *keeping) error { return k.leaves("pushed", "v1,") },
		named: `chasqui (queue set pushed .*)`, replace: replaceWith(pushSecret)},
	{name: "key for a queue elsewhere", origins: []string{"PushKey"},
		make: func(k *keeping) {
			k.run("queue create away -a ChasquiPushFormat=sqs -a ChasquiPushUrl=" + k.url + "/111122223333/to " +
				"-a ChasquiPushKey=" + keyElsewhere)
		},
		works: func(k *keeping) error { return k.leaves("away", "AKIAELSEWHERE") },
		named: `chasqui (queue set away .*)`, replace: replaceWith(keyElsewhere)},
	{name: "key for a source", origins: []string{"SourceKey"},
		make: func(k *keeping) {
			k.run("queue create fed -a ChasquiSourceUrl=" + k.url + "/111122223333/from -a ChasquiSourceKey=" + keyElsewhere)
		},
		works: func(k *keeping) error { return k.hears(k.heardSoFar(), "ReceiveMessage", "AKIAELSEWHERE") },
		named: `chasqui (queue set fed .*)`, replace: replaceWith(keyElsewhere)},
	{name: "password of a subscriber", origins: []string{"secrets.go loginSettings"},
		make: func(k *keeping) {
			k.run("topic create guarded", "topic subscribe guarded "+k.subscriber)
			require.NoError(k.t, soon(k.confirmed.Load))
		},
		works: func(k *keeping) error {
			return k.hears(0, k.send("topic publish guarded"), "Basic YW5uOmh1bnRlcjI=")
		},
		named:   `chasqui (topic subscribe guarded) URL`,
		replace: func(k *keeping, step string) { k.run(step + " " + k.subscriber) }},
	{name: "token of a push", origins: []string{"url.go EncryptURL", "setting_pushurl.go encryptPushURL",
		"secrets.go sealURL"},
		make:    func(k *keeping) { k.run("queue create tokened -a ChasquiPushUrl=" + k.url + "/token") },
		works:   func(k *keeping) error { return k.leaves("tokened", "") },
		named:   `chasqui (queue set tokened -a ChasquiPushUrl=)URL`,
		replace: func(k *keeping, step string) { k.run(step + k.url + "/token") }},
	{name: "token of a subscriber", origins: []string{"secrets.go storedEndpoint"},
		make: func(k *keeping) {
			k.run("topic create tokens")
			k.subscribeWithToken()
		},
		works: func(k *keeping) error { return k.hears(0, k.send("topic publish tokens"), "") },
		named: `chasqui (topic unsubscribe tokens '.*'), and`,
		replace: func(k *keeping, step string) {
			k.run(step + " --yes")
			k.subscribeWithToken()
		}},
	webhookOf("queue"), webhookOf("topic"),
}

// unkept are functions that encrypt nothing which a change of the keyring could break.
var unkept = []string{"keyring.go encrypt", "secret.go Serve" /* for EncryptSecret */, "sessions.go NewSession",
	/* EncryptSession */
	"send.go encryptInto" /* Encrypt */, "rotate.go exportWith", /* a passphrase decrypts it */
	"restore.go RewrapRestored", /* for data keys and access keys */
	"awskms.go Wrap",            /* the key service decrypts it */
	"backup.go BackupKeys" /* a backup is restored with the keyring of its time */}

func replaceWith(secret string) func(*keeping, string) {
	return func(k *keeping, step string) { k.run(strings.Replace(step, "SECRET", secret, 1)) }
}

func webhookOf(sort string) secretRow {
	return secretRow{name: "webhook of a " + sort, origins: []string{"WebhookSecret"},
		make: func(k *keeping) {
			k.run(sort + " create hooked")
			k.hooks[sort] = strings.TrimSpace(k.run(sort + " webhook hooked --secret " + webhookSecret))
		},
		works: func(k *keeping) error { return k.posts(k.hooks[sort], "m") },
		named: `chasqui (` + sort + ` webhook hooked .*)`, replace: replaceWith(webhookSecret)}
}

// TestEverySecretHasARow looks for secret attributes, and for functions that encrypt or derive something.
func TestEverySecretHasARow(t *testing.T) {
	var found []string
	for _, f := range catalog.Settings() {
		if f.Secret(new(catalog.Attributes)) != nil {
			found = append(found, f.Name)
		}
	}
	function := regexp.MustCompile(`^func (?:\(.*?\) )?(\w+)`)
	encrypts := regexp.MustCompile(`\.(encrypt|Seal|Encrypt\w*|Derive)\(`)
	// These calls encrypt nothing themselves, or only one block of AES for a derived key.
	harmless := regexp.MustCompile(`\.(Encrypter|EncryptSecretAt|block\.Encrypt)\(|\tblock\.Encrypt\(`)
	for _, folder := range []string{"..", "../../../frontend"} {
		require.NoError(t, filepath.WalkDir(folder, func(file string, _ fs.DirEntry, err error) error {
			if filepath.Base(file) == "servicetest" { // only tests import it
				return filepath.SkipDir
			}
			if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
				return err
			}
			text, err := os.ReadFile(file)
			in := ""
			for line := range strings.Lines(string(text)) {
				if name := function.FindStringSubmatch(line); name != nil {
					in = name[1]
				}
				if encrypts.MatchString(line) && !harmless.MatchString(line) {
					found = append(found, filepath.Base(file)+" "+in)
				}
			}
			return err
		}))
	}
	known := slices.Clone(unkept)
	for _, row := range allSecrets {
		known = append(known, row.origins...)
	}
	slices.Sort(found)
	slices.Sort(known)
	require.Equal(t, slices.Compact(known), slices.Compact(found), "a new sort of secret needs a row in allSecrets")
}

// TestEverySecretOutlivesChangesOfTheKeyring uses all secrets after each command that changes keys.
func TestEverySecretOutlivesChangesOfTheKeyring(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a system many times")
	}
	if !drill.BesideOthers(t) {
		return
	}
	k := &keeping{t: t, hooks: map[string]string{}, version: "v1:"}
	outside := httptest.NewServer(k)
	defer outside.Close()
	k.startSubscriber()
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	dev := drill.DevOf(t, "--slots=1", "--auth=on", "--plain-sessions", "--push-allow=127.0.0.1/32",
		"--admin="+drill.FreeAddress(t),
		"--kms=alias/k="+outside.URL+"/v1/transit/keys/k", "--kms-token="+token)
	k.url, k.data, k.address = outside.URL, dev.Data, dev.Listen
	file := filepath.Join(dev.Data, identity.KeyringName)
	s := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	restart := func() {
		s.Stop()
		s = drill.StartSystem(t, dev.Listen, dev.RunUntil)
	}
	allWork := func(after string) {
		t.Helper()
		for _, row := range allSecrets {
			require.NoError(t, row.works(k), "%s after %s", row.name, after)
		}
	}
	rotate := func() {
		k.run("keyring add " + file)
		restart()
		k.run("keyring rotate " + file + " --data " + dev.Data)
		restart()
	}
	for _, row := range allSecrets {
		row.make(k)
	}
	allWork("its creation")

	k.setVersions("v2:", "v1:")
	require.Contains(t, drill.RunCommand(t, "keyring rewrap --data "+dev.Data),
		"earlier backups still need the old versions")
	k.setVersions("v2:", "")
	renew := "keyring renew " + file + " --data " + dev.Data
	require.NotContains(t, k.run(renew+" --accept-loss"), " is lost", "the keyring is not")
	rotate()
	allWork("rewrap, a needless renew, and rotate")
	k.run("keyring forget " + file + " --data " + dev.Data)
	restart()
	for _, row := range allSecrets {
		if row.brief {
			require.Error(t, row.works(k), row.name)
			row.make(k)
		}
	}
	allWork("forget")

	// Messages of two topics wait for their subscribers. A key service encrypts those of the second.
	for name, key := range map[string]string{"lost.fifo": "", "kept.fifo": " -a KmsMasterKeyId=alias/k"} {
		k.run("topic create "+name+" -a ContentBasedDeduplication=true"+key,
			"queue create "+name+" -a KmsMasterKeyId=alias/unknown", "topic subscribe "+name+" "+name+" --raw",
			"topic publish "+name+" --group g before")
	}
	s.Stop()
	require.NoError(t, os.Remove(file))
	k.run("keyring create " + file)
	s = drill.StartSystem(t, dev.Listen, dev.RunUntil)
	require.Contains(t, drill.RunCommand(t, renew), "missing flags: --accept-loss")
	said := k.run(renew + " --accept-loss")
	require.Regexp(t, `(?s)schedule create.*queue purge`, said, "an old schedule would block a purged queue again")
	restart() // instead of waiting until the frontend looks for the new data key
	for _, row := range allSecrets {
		if row.named == "" {
			continue
		}
		step := regexp.MustCompile(row.named).FindStringSubmatch(said)
		require.NotNil(t, step, "%s is not named in:\n%s", row.name, said)
		if row.replace == nil {
			row.make(k)
		} else {
			row.replace(k, step[1])
		}
	}
	allWork("renew")
	k.run("queue set lost.fifo -a KmsMasterKeyId=", "queue set kept.fifo -a KmsMasterKeyId=")
	require.NoError(t, k.arrives("topic publish lost.fifo --group g", "lost.fifo"))
	require.NoError(t, k.receives("kept.fifo", "before"))
	require.NotRegexp(t, "of (queue|topic) ", k.run(renew+" --accept-loss"))
	rotate()
	allWork("renew and rotate")
	s.Stop()
}

// keeping has the secrets of a system. It is also all that the system reaches: Vault, an application, and queues
// elsewhere.
type keeping struct {
	t                  *testing.T
	url, data, address string
	key, session       [2]string
	token, link        string
	subscriber         string            // a URL with a password
	confirmed          atomic.Bool       // by the subscriber
	hooks              map[string]string // addresses
	sent               int

	mu               sync.Mutex // guards the fields below
	version, earlier string     // of the key in Vault
	heard            []string   // other requests
}

func (k *keeping) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	var asked struct {
		Plaintext, Ciphertext string
		Entries               []struct{ Id string }
	}
	_ = json.Unmarshal(body, &asked) // a pushed message is no JSON
	version, plain, _ := strings.Cut(asked.Ciphertext, ":")
	switch verb := path.Base(path.Dir(r.URL.Path)); {
	case verb == "encrypt":
		fmt.Fprintf(w, `{"data":{"ciphertext":%q}}`, k.version+asked.Plaintext)
	case verb == "decrypt" && (version+":" == k.version || version+":" == k.earlier):
		fmt.Fprintf(w, `{"data":{"plaintext":%q}}`, plain)
	case verb == "decrypt":
		http.Error(w, `{"errors":["ciphertext version is disallowed by policy (too old)"]}`, http.StatusBadRequest)
	default:
		k.heard = append(k.heard, fmt.Sprint(r.Header, string(body)))
		assert.NoError(k.t, json.NewEncoder(w).Encode(map[string]any{"Successful": asked.Entries,
			"Attributes": map[string]string{"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesDelayed": "0",
				"ApproximateNumberOfMessagesNotVisible": "0"}}))
	}
}

// startSubscriber starts an HTTPS server that confirms subscriptions, and makes this process trust it.
func (k *keeping) startSubscriber() {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Sns-Message-Type") != "SubscriptionConfirmation" {
			k.ServeHTTP(w, r)
			return
		}
		var asked struct{ SubscribeURL string }
		assert.NoError(k.t, json.NewDecoder(r.Body).Decode(&asked))
		assert.NoError(k.t, k.posts(asked.SubscribeURL, ""))
		k.confirmed.Store(true)
	}))
	k.t.Cleanup(server.Close)
	trusted := filepath.Join(k.t.TempDir(), "trusted.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(k.t, os.WriteFile(trusted, certificate, 0o600))
	k.t.Setenv("SSL_CERT_FILE", trusted)
	k.subscriber = "https://ann:hunter2@" + server.Listener.Addr().String()
}

func (k *keeping) subscribeWithToken() {
	k.confirmed.Store(false)
	k.run("topic subscribe tokens " + strings.Replace(k.subscriber, "ann:hunter2@", "", 1) + "/token")
	require.NoError(k.t, soon(k.confirmed.Load))
}

func (k *keeping) setVersions(version, earlier string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version, k.earlier = version, earlier
}

// run carries out commands that must succeed, and returns the output of the last.
func (k *keeping) run(commands ...string) (said string) {
	k.t.Helper()
	for _, command := range commands {
		said = drill.RunCommand(k.t, command)
		require.NotContains(k.t, said, "error: ", command)
	}
	said, _, _ = strings.Cut(said, "stderr: ")
	return said
}

func (k *keeping) keepKey(command string) {
	var key struct{ Key, Secret string }
	require.NoError(k.t, json.Unmarshal([]byte(k.run(command+" -o json --data "+k.data)), &key))
	k.key = [2]string{key.Key, key.Secret}
}

func (k *keeping) sts(key [2]string, token string) *sts.Client {
	return sts.New(sts.Options{Region: "us-east-1", BaseEndpoint: aws.String("http://" + k.address),
		Credentials: credentials.NewStaticCredentialsProvider(key[0], key[1], token)})
}

func (k *keeping) signs(key [2]string, token string) error {
	_, err := k.sts(key, token).GetCallerIdentity(k.t.Context(), nil)
	return err
}

func (k *keeping) assumeRole() {
	if k.token == "" {
		file := filepath.Join(k.t.TempDir(), "trust.json")
		require.NoError(k.t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow",
			"Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::`+drill.Account+`:user/ann"}}]}`), 0o600))
		k.run("role create ops --trust-policy " + file + " --data " + k.data)
	}
	require.EventuallyWithT(k.t, func(try *assert.CollectT) {
		got, err := k.sts(k.key, "").AssumeRole(k.t.Context(), &sts.AssumeRoleInput{
			RoleArn: aws.String("arn:aws:iam::" + drill.Account + ":role/ops"), RoleSessionName: aws.String("test")})
		require.NoError(try, err)
		k.session = [2]string{*got.Credentials.AccessKeyId, *got.Credentials.SecretAccessKey}
		k.token = *got.Credentials.SessionToken
	}, drill.Patience, 50*time.Millisecond)
}

func (k *keeping) logsIn() error {
	page, token, _ := strings.Cut(k.link, "#login=")
	return k.posts(page+"api/login", `{"token":"`+token+`"}`, "Origin", strings.TrimSuffix(page, "/console/"),
		"Chasqui-Console", "1")
}

func (k *keeping) posts(url, body string, header ...string) error {
	request, err := http.NewRequestWithContext(k.t.Context(), http.MethodPost, url, strings.NewReader(body))
	require.NoError(k.t, err)
	request.Close = true // the system starts again
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}

// send gives a command a new message, and returns its text.
func (k *keeping) send(command string) string {
	k.sent++
	text := fmt.Sprintf("message-%d.", k.sent)
	k.run(command + " " + text)
	return text
}

func (k *keeping) arrives(command, queue string) error { return k.receives(queue, k.send(command)) }

func (k *keeping) receives(queue, text string) error {
	return soon(func() bool { return strings.Contains(drill.RunCommand(k.t, "msg receive "+queue+" --delete"), text) })
}

// leaves returns an error unless a message of a queue is pushed with a proof of the secret.
func (k *keeping) leaves(queue, proof string) error {
	return k.hears(0, k.send("msg send "+queue), proof)
}

func (k *keeping) heardSoFar() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.heard)
}

// hears returns an error unless a request with two texts comes, behind so many others.
func (k *keeping) hears(after int, text, proof string) error {
	return soon(func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return slices.ContainsFunc(k.heard[after:], func(request string) bool {
			return strings.Contains(request, text) && strings.Contains(request, proof)
		})
	})
}

// soon returns an error unless a condition becomes true.
func soon(condition func() bool) error {
	if !assert.Eventually(new(assert.CollectT), condition, drill.Patience, 50*time.Millisecond) {
		return errors.New("it does not happen")
	}
	return nil
}
