package encryption

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
)

// TestTransit talks to a service that responds like the transit engine in HashiCorp Vault 1.21.
func TestTransit(t *testing.T) {
	status, refusal := http.StatusOK, ""
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request map[string]string
		require.NoError(t, json.NewDecoder(r.Body).Decode(&request))
		require.Equal(t, "secret", r.Header.Get("X-Vault-Token"))
		require.Equal(t, base64.StdEncoding.EncodeToString([]byte("data key\n"+shop+"\nalias/orders")),
			request["associated_data"])
		w.WriteHeader(status)
		var answer any = map[string]any{"errors": []string{refusal}}
		switch {
		case status != http.StatusOK:
		case r.URL.Path == "/v1/transit/encrypt/orders":
			answer = map[string]any{"data": map[string]string{"ciphertext": "vault:v1:" + request["plaintext"]}}
		case r.URL.Path == "/v1/transit/decrypt/orders":
			answer = map[string]any{"data": map[string]string{"plaintext": strings.TrimPrefix(request["ciphertext"],
				"vault:v1:")}}
		}
		require.NoError(t, json.NewEncoder(w).Encode(answer))
	})
	listener, err := net.Listen("tcp", ports.ForTest(t)) // the test dials it after the server has closed
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	defer server.Close()
	key, err := NewTransit(nodetest.RealHost(t).Network, server.URL+"/v1/transit/keys/orders", func() (string, error) {
		return "secret\n", nil
	})
	require.NoError(t, err)
	record := &catalog.DataKey{Account: shop, KMS: "alias/orders"}
	record.Wrapped, err = key.Wrap(t.Context(), record, []byte("data key"))
	require.NoError(t, err)
	require.Equal(t, "vault:v1:ZGF0YSBrZXk=", string(record.Wrapped))
	unwrapped, err := key.Unwrap(t.Context(), record)
	require.NoError(t, err)
	require.Equal(t, "data key", string(unwrapped))

	for _, c := range []struct {
		status          int
		refusal, reason string
		kind            KMSErrorKind
	}{
		{403, "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n",
			"2 errors occurred: * permission denied * invalid token", KeyAccessDenied},
		{404, "unsupported path", "unsupported path", KeyNotFound},
		{400, "encryption key not found", "encryption key not found", KeyNotFound},
		{400, "cipher: message authentication failed", "cipher: message authentication failed", KeyInvalidState},
		{400, "ciphertext or signature version is disallowed by policy (too old)",
			"ciphertext or signature version is disallowed by policy (too old)", KeyInvalidState},
	} {
		status, refusal = c.status, c.refusal
		_, err = key.Wrap(t.Context(), record, []byte("x"))
		var refused *KMSError
		require.ErrorAs(t, err, &refused)
		require.Equal(t, KMSError{Kind: c.kind, Reason: "key orders: " + c.reason}, *refused)
	}
	status, refusal = 503, "Vault is sealed"
	_, err = key.Wrap(t.Context(), record, []byte("x"))
	require.ErrorIs(t, err, ErrUnavailable)
	server.Close()
	_, err = key.Wrap(t.Context(), record, []byte("x"))
	require.ErrorIs(t, err, ErrUnavailable)
	for _, address := range []string{"", "vault:8200", "http://vault/v1/transit/orders", "http://vault/keys/orders",
		"ftp://vault/v1/t/keys/o", "http://v/v1/t/keys/"} {
		_, err := NewTransit(nil, address, nil)
		require.ErrorContains(t, err, "address of a key")
	}
}
