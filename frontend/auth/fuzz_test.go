package auth

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"net/http"
	"testing"
)

// FuzzParse parses untrusted requests. They may pass Parse, but none may verify without the secret.
func FuzzParse(f *testing.F) {
	signed := newRequest(f, testBody)
	signRequest(f, signed, testBody, testNow)
	presigned := presign(f, "http://sqs.example.org/?Action=ListQueues&X-Amz-Expires=60", testNow)
	for _, r := range []*http.Request{signed, presigned, newRequest(f, "")} {
		var wire bytes.Buffer
		if err := r.Write(&wire); err != nil {
			f.Fatal(err)
		}
		f.Add(wire.Bytes())
	}
	key := NewKey(testID, "another secret", testAccount, "")
	f.Fuzz(func(t *testing.T, wire []byte) {
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(wire)))
		if err != nil {
			return
		}
		var refused *Error
		claim, err := Parse(r, testNow)
		switch {
		case err != nil && !errors.As(err, &refused):
			t.Fatalf("error of type %T: %v", err, err)
		case err != nil:
		case claim.KeyID == "":
			if r.Header["Authorization"] != nil || r.URL.Query().Has("X-Amz-Signature") {
				t.Fatal("a request with a credential is anonymous")
			}
		default:
			if principal, err := claim.Verify(key, sha256.Sum256(nil)); !errors.As(err, &refused) || principal != (Principal{}) {
				t.Fatalf("accepted %v: %v", principal, err)
			}
		}
	})
}
