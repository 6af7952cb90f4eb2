package sts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/extension"
)

func TestSecretsOfSessionsNeedTLS(t *testing.T) {
	h, plain := New(nil, Config{}), New(nil, Config{PlainSessions: true})
	require.True(t, h.keepsSecrets(&extension.Caller{Address: "127.0.0.1"}))
	require.True(t, h.keepsSecrets(&extension.Caller{Address: "10.0.0.1", TLS: true}))
	require.False(t, h.keepsSecrets(&extension.Caller{Address: "10.0.0.1"}))
	require.False(t, h.keepsSecrets(&extension.Caller{}))
	require.True(t, plain.keepsSecrets(&extension.Caller{Address: "10.0.0.1"}))
}
