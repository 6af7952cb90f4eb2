package push

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Requests are signed as Standard Webhooks says (standardwebhooks.com), for which every language has a library.
const (
	secretPrefix   = "whsec_"
	secretBytesMin = 24
	secretBytesMax = 64
	// secretsMax is two, so that one secret can be replaced by another.
	secretsMax = 2
)

// errSecret does not have the secret, because it comes into logs.
var errSecret = errors.New("a secret must be whsec_ followed by 24 to 64 bytes in base64, and at most two are allowed")

// Secrets sign the requests of a queue.
type Secrets [][]byte

// ParseSecrets reads one secret, or two with a space between them.
func ParseSecrets(text string) (Secrets, error) {
	var secrets Secrets
	for one := range strings.FieldsSeq(text) {
		encoded, prefixed := strings.CutPrefix(one, secretPrefix)
		secret, err := base64.StdEncoding.DecodeString(encoded)
		if !prefixed || err != nil || len(secret) < secretBytesMin || len(secret) > secretBytesMax {
			return nil, errSecret
		}
		secrets = append(secrets, secret)
	}
	if len(secrets) > secretsMax {
		return nil, errSecret
	}
	return secrets, nil
}

// Sign returns the headers that show who has sent a request: its id, its time and a signature by each secret.
func (s Secrets) Sign(id string, at time.Time, body []byte) map[string]string {
	seconds := strconv.FormatInt(at.Unix(), 10)
	var signatures []string
	for _, secret := range s {
		signatures = append(signatures, signature(secret, id, seconds, body))
	}
	return map[string]string{"webhook-id": id, "webhook-timestamp": seconds,
		"webhook-signature": strings.Join(signatures, " ")}
}

// Signed reports whether one of the secrets has made one of the signatures of a request. Whether its time is right is
// left to the caller.
func (s Secrets) Signed(id, seconds, signatures string, body []byte) bool {
	for _, secret := range s {
		right := []byte(signature(secret, id, seconds, body))
		for given := range strings.FieldsSeq(signatures) {
			if hmac.Equal([]byte(given), right) {
				return true
			}
		}
	}
	return false
}

func signature(secret []byte, id, seconds string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%s.%s.", id, seconds) // a hash never returns an error
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
