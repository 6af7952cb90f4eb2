package awskms

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
)

const (
	account = "arn:aws:kms:eu-central-1:111122223333:"
	byID    = account + "key/bc436485-5092-42b8-92a3-0aa8b93536dc"
	byAlias = account + "alias/orders"
)

// TestKey talks to a service that responds like local-kms, an emulator of AWS KMS, or as documented.
func TestKey(t *testing.T) {
	var request map[string]any
	status, answer := http.StatusOK, ""
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		require.Contains(t, r.Header.Get("Authorization"), "/eu-central-1/kms/aws4_request")
		request = map[string]any{"action": strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService.")}
		require.NoError(t, json.NewDecoder(r.Body).Decode(&request))
		w.Header().Set("Content-Type", "application/x-amz-json-1.1")
		w.WriteHeader(status)
		_, err := fmt.Fprint(w, answer)
		require.NoError(t, err)
	})
	listener, err := net.Listen("tcp", ports.ForTest(t)) // the test dials it after the server has closed
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_KMS": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret",
		"AWS_MAX_ATTEMPTS": "1", "AWS_CONFIG_FILE": "/none", "AWS_SHARED_CREDENTIALS_FILE": "/none",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	record := &catalog.DataKey{Account: "000000000000", KMS: "alias/shop"}
	about := map[string]any{"chasqui:account": "000000000000", "chasqui:key": "alias/shop"}
	for _, name := range []string{byID, byAlias} {
		key, err := New(t.Context(), nodetest.RealHost(t).Network, name)
		require.NoError(t, err)
		status, answer = http.StatusOK,
			`{"KeyId":"`+byID+`","CiphertextBlob":"d3JhcHBlZA==","EncryptionAlgorithm":"SYMMETRIC_DEFAULT"}`
		record.Wrapped, err = key.Wrap(t.Context(), record, []byte("data key"))
		require.NoError(t, err)
		require.Equal(t, "wrapped", string(record.Wrapped))
		require.Equal(t, map[string]any{"action": "Encrypt", "KeyId": name, "Plaintext": "ZGF0YSBrZXk=",
			"EncryptionContext": about}, request)

		answer = `{"KeyId":"` + byID + `","Plaintext":"ZGF0YSBrZXk=","EncryptionAlgorithm":"SYMMETRIC_DEFAULT"}`
		unwrapped, err := key.Unwrap(t.Context(), record)
		require.NoError(t, err)
		require.Equal(t, "data key", string(unwrapped))
		want := map[string]any{"action": "Decrypt", "CiphertextBlob": "d3JhcHBlZA==", "EncryptionContext": about}
		if name == byID {
			want["KeyId"] = byID
		}
		require.Equal(t, want, request)

		answer = strings.Replace(answer, "111122223333", "444455556666", 1)
		_, err = key.Unwrap(t.Context(), record)
		require.ErrorContains(t, err, "another AWS account", "anybody can wrap a data key that he knows")

		status = http.StatusBadRequest
		for _, c := range []struct {
			answer string
			want   encryption.KMSError
		}{
			{`{"__type":"NotFoundException","message":"Key '` + byID + `' does not exist"}`,
				encryption.KMSError{Kind: encryption.KeyNotFound, Reason: "Key '" + byID + "' does not exist"}},
			{`{"__type":"DisabledException","message":"` + byID + ` is disabled."}`, encryption.KMSError{
				Kind:   encryption.KeyDisabled,
				Reason: byID + " is disabled."}},
			{`{"__type":"KMSInvalidStateException","message":"` + byID + ` is pending deletion."}`,
				encryption.KMSError{Kind: encryption.KeyInvalidState, Reason: byID + " is pending deletion."}},
			{`{"__type":"InvalidCiphertextException"}`, encryption.KMSError{Kind: encryption.KeyInvalidState,
				Reason: "AWS KMS returned InvalidCiphertextException."}},
			{`{"__type":"InvalidKeyUsageException","message":"usage"}`, encryption.KMSError{Kind: encryption.KeyInvalidUsage,
				Reason: "usage"}},
			{`{"__type":"AccessDeniedException","Message":"User: me is not authorized"}`,
				encryption.KMSError{Kind: encryption.KeyAccessDenied, Reason: "AWS KMS denied chasqui access to the key.",
					Detail: "AccessDeniedException: User: me is not authorized"}},
			{`{"__type":"UnrecognizedClientException","message":"The security token included in the request is invalid."}`,
				encryption.KMSError{Kind: encryption.KeyAccessDenied,
					Reason: "AWS KMS denied chasqui access to the key.",
					Detail: "UnrecognizedClientException: The security token included in the request is invalid."}},
		} {
			answer = c.answer
			_, err := key.Unwrap(t.Context(), record)
			var refused *encryption.KMSError
			require.ErrorAs(t, err, &refused)
			require.Equal(t, c.want, *refused)
		}
		answer = `{"__type":"ThrottlingException","message":"Rate exceeded"}`
		_, err = key.Wrap(t.Context(), record, []byte("x"))
		require.ErrorIs(t, err, encryption.ErrUnavailable)
		status, answer = http.StatusInternalServerError, `{"__type":"KMSInternalException"}`
		_, err = key.Wrap(t.Context(), record, []byte("x"))
		require.ErrorIs(t, err, encryption.ErrUnavailable)
	}
	key, err := New(t.Context(), nodetest.RealHost(t).Network, byID)
	require.NoError(t, err)
	server.Close()
	_, err = key.Wrap(t.Context(), record, []byte("x"))
	require.ErrorIs(t, err, encryption.ErrUnavailable)
	for _, name := range []string{"", "alias/orders", "arn:aws:sqs:eu-central-1:111122223333:key/k",
		"arn:aws:kms::111122223333:key/k", account + "grant/k", account + "key/"} {
		_, err := New(t.Context(), nil, name)
		require.ErrorContains(t, err, "is not the ARN of a key", name)
	}
}

func TestAnUnansweredRequestForCredentialsIsRepeated(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for deadlines in real time")
	}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			<-t.Context().Done()
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	sources := map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL, "AWS_WEB_IDENTITY_TOKEN_FILE": token}
	for source, place := range sources {
		for name, value := range map[string]string{
			"AWS_ENDPOINT_URL_KMS": server.URL, "AWS_ENDPOINT_URL_STS": server.URL,
			"AWS_ACCESS_KEY_ID": "", "AWS_CONFIG_FILE": "/none",
			"AWS_SHARED_CREDENTIALS_FILE": "/none", "AWS_EC2_METADATA_DISABLED": "true",
			"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_CONTAINER_CREDENTIALS_FULL_URI": "",
			"AWS_WEB_IDENTITY_TOKEN_FILE": "", "AWS_ROLE_ARN": "arn:aws:iam::111122223333:role/chasqui",
		} {
			t.Setenv(name, value)
		}
		t.Setenv(source, place)
		key, err := New(t.Context(), nodetest.RealHost(t).Network, byID)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 3*requestTimeout)
		_, err = key.Wrap(ctx, &catalog.DataKey{}, []byte("data key"))
		cancel()
		require.Error(t, err)
		require.EqualValues(t, 2, requests.Swap(0), "%s: %v", source, err)
	}
}
