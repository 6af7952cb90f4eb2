//go:build unix

package drill

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// WriteCertificate writes a new certificate for localhost, and its key.
func WriteCertificate(t *testing.T, certificate, key string) {
	t.Helper()
	chain, private := nodetest.Certificate(t, time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour))
	require.NoError(t, os.WriteFile(certificate, chain, 0o600))
	require.NoError(t, os.WriteFile(key, private, 0o600))
}

// Certified returns the arguments for a system with TLS at an address, and its certificate.
func Certified(t *testing.T, address string) (args []string, file string) {
	t.Helper()
	folder := t.TempDir()
	file, key := filepath.Join(folder, "cert.pem"), filepath.Join(folder, "key.pem")
	WriteCertificate(t, file, key)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	return []string{"--listen=" + address, "--certificate=" + file, "--certificate-key=" + key,
		"--public-url=https://localhost:" + port}, file
}
