//go:build !wasip1

package app_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/drill"
	"chasqui/cmd/chasqui/examiner"
	"chasqui/node/nodetest"
	"chasqui/node/secure"
)

// savedOnWindows writes a text as PowerShell does, and returns the name of the file.
func savedOnWindows(t *testing.T, text string) string {
	t.Helper()
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().
		String(strings.ReplaceAll(text+"\n", "\n", "\r\n"))
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestFilesThatWereSavedOnWindows(t *testing.T) {
	g := &cli.Global{}
	contexts := " --contexts=" + t.TempDir()
	key := savedOnWindows(t, "AWS_ACCESS_KEY_ID=ID\nAWS_SECRET_ACCESS_KEY=secret\nAWS_SESSION_TOKEN=token")
	drill.RunCommand(t, "context add a http://a --key-file "+key+contexts)
	require.Contains(t, drill.RunCommand(t, "context env -c a"+contexts), "AWS_SESSION_TOKEN=token ")

	require.Contains(t, drill.RunCommand(t, "config check "+savedOnWindows(t, "dev:\n  account: 000000000001")),
		"no errors")
	require.Contains(t, drill.RunCommand(t, "config check "+savedOnWindows(t, "slots: 1\n---\nslots: 2")), "second YAML")
	require.Contains(t, drill.RunCommand(t, "role set a --max-session 2h --trust-policy "+savedOnWindows(t, "")+contexts),
		"the file is empty")

	_, err := accounts.LoadKeyring(g, savedOnWindows(t, "chasqui keyring 1\n"+strings.Repeat("A", 43)+"=\n"))
	require.NoError(t, err)
	pins, err := os.ReadFile(savedOnWindows(t, "alice operator - SHA256:"+strings.Repeat("A", 43)))
	require.NoError(t, err)
	_, err = secure.ParsePins(pins)
	require.NoError(t, err)

	chain, _ := nodetest.Certificate(t, time.Now(), time.Now().Add(time.Hour))
	noKeys := savedOnWindows(t, `{"keys": []}`)
	dev := drill.DevOf(t, "--auth=on", "--issuer=https://127.0.0.1:1", "--issuer-ca="+savedOnWindows(t, string(chain)),
		"--issuer-keys=https://a="+noKeys)
	err = dev.RunUntil(t.Context(), &cli.Global{Stdout: io.Discard, Stderr: io.Discard})
	require.ErrorContains(t, err, "has no public key", "and the certificate, which is read first, is accepted")
	for file, says := range map[string]string{noKeys: "has no public key",
		"/absent.json": "also needs the file /absent.json"} {
		config := savedOnWindows(t, "dev:\n  auth: on\n  issuer-keys: {'https://a': '"+file+"'}")
		require.Contains(t, drill.RunCommand(t, "config check "+config), says)
	}

	flags := examiner.Flags{Queue: []string{"orders"}, Parallel: 1, Trace: savedOnWindows(t, "[]"), Tests: os.Args[:1]}
	err = examiner.Run(t.Context(), g, &examiner.Config{Flags: flags})
	require.ErrorContains(t, err, "no message events")
}

func TestSDKsAreGivenTheRootOfAPrivateAuthority(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	folder := t.TempDir()
	issue := func(name string, by *x509.Certificate, signer ed25519.PrivateKey) (*x509.Certificate, ed25519.PrivateKey) {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		require.NoError(t, err)
		made := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: by == nil,
			BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}
		if by == nil {
			by, signer = made, private
		}
		der, err := x509.CreateCertificate(rand.Reader, made, by, public, signer)
		require.NoError(t, err)
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		require.NoError(t, os.WriteFile(filepath.Join(folder, name), text, 0o600))
		return made, private
	}
	issue("another.crt", nil, nil)
	root, signer := issue("ca.crt", nil, nil)
	issue("tls.crt", root, signer)
	contexts := " --contexts=" + t.TempDir()
	drill.RunCommand(t, "context add a https://a --ca "+filepath.Join(folder, "tls.crt")+contexts)
	env, authority := "context env -c a --role orders"+contexts, filepath.Join(folder, "ca.crt")
	require.Contains(t, drill.RunCommand(t, env), "AWS_CA_BUNDLE="+authority+"\n")

	moved := filepath.Join(t.TempDir(), "root")
	require.NoError(t, os.Rename(authority, moved))
	require.Contains(t, drill.RunCommand(t, env), "does not include the root CA certificate")
	require.Contains(t, drill.RunCommand(t, env+" --ca "+moved), "AWS_CA_BUNDLE="+moved+"\n")
}
