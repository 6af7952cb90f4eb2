package workload

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"time"
)

// The application has the transit engine of HashiCorp Vault, with one key.
const (
	// KeyName is the KmsMasterKeyId of nodes with a key. Frontends find the key at KeyPath, and need KeyToken for it.
	KeyName  = "alias/network"
	KeyPath  = transitPath + "keys/network"
	KeyToken = "hvs.the-token-of-all-frontends"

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
	switch verb := strings.TrimPrefix(request.URL.Path, transitPath); {
	case verb == "encrypt/network":
		return http.StatusOK, map[string]any{"data": map[string]string{"ciphertext": prefix + ask.Plaintext}}
	case verb == "decrypt/network" && fits:
		return http.StatusOK, map[string]any{"data": map[string]string{"plaintext": plaintext}}
	}
	return a.wrong(env, "%s with %s, which the key service refuses", request.URL.Path, body)
}
