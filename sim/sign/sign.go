// Package sign signs the requests of simulated clients and of benchmarks as an AWS SDK does.
package sign

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// Signer signs requests with one access key (Signature Version 4). It keeps what does not change on a day, because
// benchmarks must not spend what the cluster lacks: it takes half the time of the SDK's. It is for one connection.
type Signer struct {
	ID, Secret, Region string
	// Path is that of the requests. Empty stands for /.
	Path string

	scope string
	root  []byte // the signing key of the scope: a day, the region and a service
}

// TimeFormat is the layout of X-Amz-Date.
const TimeFormat = "20060102T150405Z"

// Authorization returns the header that makes a request to a service a signed one. The request is a POST.
// headers are the names and values of those to sign, in small letters and in the order of their names, with x-amz-date.
func (s *Signer) Authorization(service string, headers [][2]string, body []byte, now time.Time) string {
	date := now.UTC().Format(TimeFormat)
	if scope := date[:8] + "/" + s.Region + "/" + service + "/aws4_request"; s.scope != scope {
		s.scope, s.root = scope, []byte("AWS4"+s.Secret)
		for part := range strings.SplitSeq(scope, "/") {
			s.root = hmacOf(s.root, part)
		}
	}
	var lines, names strings.Builder
	for i, header := range headers {
		if i > 0 {
			names.WriteByte(';')
		}
		names.WriteString(header[0])
		lines.WriteString(header[0] + ":" + header[1] + "\n")
	}
	hash := sha256.Sum256(body)
	canonical := sha256.Sum256([]byte("POST\n" + cmp.Or(s.Path, "/") + "\n\n" + lines.String() + "\n" +
		names.String() + "\n" + hex.EncodeToString(hash[:])))
	signature := hmacOf(s.root, "AWS4-HMAC-SHA256\n"+date+"\n"+s.scope+"\n"+hex.EncodeToString(canonical[:]))
	return "AWS4-HMAC-SHA256 Credential=" + s.ID + "/" + s.scope + ", SignedHeaders=" + names.String() + ", Signature=" +
		hex.EncodeToString(signature)
}

func hmacOf(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text)) // a hash never returns an error
	return h.Sum(nil)
}
