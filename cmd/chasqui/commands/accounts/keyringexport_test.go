package accounts

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/encryption"
	"chasqui/node/textfile"
)

// The binaries of two releases wrote these copies: 9de0484b used the bytes of the passphrase file as they are, and
// b55f2f2f guessed their encoding.
func TestAReleasedExportOpensWithItsPassphraseFile(t *testing.T) {
	var recorded struct {
		Keyring string
		Exports []struct {
			Release, Encoding, Copy string
			PassphraseFile          []byte
		}
	}
	content, err := os.ReadFile("testdata/released-exports.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(content, &recorded))
	want, err := encryption.Parse(recorded.Keyring)
	require.NoError(t, err)
	open := func(t *testing.T, exported string, passphraseFile []byte) (*encryption.Keyring, error) {
		file := filepath.Join(t.TempDir(), "copy")
		require.NoError(t, os.WriteFile(file, []byte(exported), 0o600))
		return ReadExportedKeyring(&cli.Global{Stdin: bytes.NewReader(passphraseFile)}, file, cli.StandardInput)
	}
	for _, export := range recorded.Exports {
		t.Run(export.Release+" "+export.Encoding, func(t *testing.T) {
			t.Parallel()
			keyring, err := open(t, export.Copy, export.PassphraseFile)
			require.NoError(t, err)
			require.Equal(t, want.Fingerprints(), keyring.Fingerprints())
		})
	}

	exported := recorded.Exports[0].Copy
	_, err = open(t, exported, []byte("another\n"))
	require.ErrorContains(t, err, "passphrase is wrong")
	_, err = open(t, exported, []byte("T\xfcr\n"))
	require.ErrorIs(t, err, textfile.ErrNotUTF8, "the encoding may be why the passphrase is wrong")
	_, err = open(t, exported, []byte("\r\n"))
	require.EqualError(t, err, "--passphrase: the file is empty")
}

func TestANewPassphraseMustBeText(t *testing.T) {
	flag := &PassphraseFlag{cli.StandardInput}
	for saved, cause := range map[string]error{"T\xfcr\n": textfile.ErrNotUTF8, "T\x00\xfc\x00r\x00": textfile.ErrNUL} {
		_, err := flag.Text(&cli.Global{Stdin: strings.NewReader(saved)})
		require.ErrorIs(t, err, cause)
	}
	passphrase, err := flag.Text(&cli.Global{Stdin: strings.NewReader("\xff\xfeT\x00\xfc\x00r\x00\r\x00\n\x00")})
	require.NoError(t, err)
	require.Equal(t, "Tür", passphrase)
}

func TestInvisibleWhiteSpaceIsNoPartOfAPassphrase(t *testing.T) {
	flag := &PassphraseFlag{cli.StandardInput}
	for _, saved := range []string{"a b\nc", "a b\nc \r\n", " a b\r\nc\r\n", "\na b\nc\t\n  \n", "a b\nc\u00a0"} {
		passphrase, err := flag.Text(&cli.Global{Stdin: strings.NewReader(saved)})
		require.NoError(t, err)
		require.Equal(t, "a b\nc", passphrase, "%q", saved)
	}
	_, err := flag.Text(&cli.Global{Stdin: strings.NewReader(" \n")})
	require.ErrorContains(t, err, "the file is empty")
	require.Equal(t, []string{"a", "a "}, possiblePassphrases([]byte("a \n")), "for new and for released exports")
}
