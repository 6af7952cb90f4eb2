package workload

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"time"
)

// The application has the transit engine of HashiCorp Vault, with two keys.
const (
	// KeyName is the KmsMasterKeyId of nodes with a key. Frontends find the key at KeyPath, and need KeyToken for it.
	KeyName  = "alias/network"
	KeyPath  = transitPath + "keys/network"
	KeyToken = "hvs.the-token-of-all-frontends"

	// TrialQueue is the queue of Network.Trial, and TrialKeyName its key.
	TrialQueue   = "trial"
	TrialKeyName = "alias/" + TrialQueue
	TrialKeyPath = transitPath + "keys/" + TrialQueue

	transitPath = "/v1/transit/"
	// keysAwayMean is the mean time for which the key service refuses a frontend.
	keysAwayMean = 10 * time.Second
)

// keyRefusals are what Vault answers if it is sealed, a token has expired, a policy was removed, or a key is gone.
var keyRefusals = []struct {
	status int
	text   string
}{
	{http.StatusServiceUnavailable, "Vault is sealed"},
	{http.StatusForbidden, "permission denied"},
	{http.StatusBadRequest, "encryption key not found"},
	{http.StatusBadRequest, "ciphertext or signature version is disallowed by policy (too old)"},
}

// useKey encrypts or decrypts a data key. The ciphertext has the key and its associated data as they are.
func (a *application) useKey(env Env, request *http.Request, body []byte) (status int, answer any) {
	var ask struct {
		Plaintext, Ciphertext string
		About                 string `json:"associated_data"`
	}
	if err := json.Unmarshal(body, &ask); err != nil || request.Header.Get("X-Vault-Token") != KeyToken {
		return a.wrong(env, "a request for a key without the token, or that cannot be read: %v", err)
	}
	ip, _, _ := net.SplitHostPort(request.RemoteAddr) // which has a port
	until, known := a.keysAway[ip]
	if !known && a.fails(a.run.network.KeysAway) {
		until = env.Now() + time.Duration(a.random.ExpFloat64()*float64(keysAwayMean))
	}
	if a.keysAway[ip] = until; env.Now() < until && a.fails(1) {
		refusal := keyRefusals[int(until)%len(keyRefusals)]
		return refusal.status, map[string]any{"errors": []string{refusal.text}}
	}
	prefix := "vault:v1:" + base64.StdEncoding.EncodeToString([]byte(ask.About)) + "."
	plaintext, fits := strings.CutPrefix(ask.Ciphertext, prefix)
	retired := false
	a.run.locked(func() { retired = a.run.retired })
	switch verb, key, _ := strings.Cut(strings.TrimPrefix(request.URL.Path, transitPath), "/"); {
	case key != "network" && key != TrialQueue:
	case key == TrialQueue && retired:
		return http.StatusBadRequest, map[string]any{"errors": []string{"encryption key not found"}}
	case verb == "encrypt":
		return http.StatusOK, map[string]any{"data": map[string]string{"ciphertext": prefix + ask.Plaintext}}
	case verb == "decrypt" && fits:
		return http.StatusOK, map[string]any{"data": map[string]string{"plaintext": plaintext}}
	}
	return a.wrong(env, "%s with %s, which the key service refuses", request.URL.Path, body)
}

// tryKey sends a message to a queue with a key of its own, and deletes the queue. Later backups do not need the key,
// unless a request without an answer makes the queue again.
func (t *thread) tryKey() {
	t.client.tried = func(action string, succeeded bool) {
		if t.run.tried(action, succeeded); action == "SendMessage" {
			t.run.locked(func() { t.run.unrecordedMessages++ })
		}
	}
	var made createAnswer
	create := createRequest{QueueName: TrialQueue, Attributes: map[string]string{"KmsMasterKeyId": TrialKeyName}}
	if !t.do("CreateQueue", create, &made) {
		return
	}
	mayReturn := t.wary
	if t.do("SendMessage", sendRequest{QueueURL: made.QueueURL, sendFields: sendFields{MessageBody: "a trial"}}, nil) &&
		t.insist(func() reply { return t.ensureDeleted(made.QueueURL) }) && !mayReturn {
		t.run.locked(func() { t.run.triedAt = t.env.Now() })
	}
}
