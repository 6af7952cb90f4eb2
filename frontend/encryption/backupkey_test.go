package encryption

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// lettered are fake frontends. An address is a digit, and then a letter for each key of the keyring.
// Key a decrypts the data keys, and a frontend with the key ? is away.
type lettered struct{}

func keysOf(letters string) [][]byte {
	var keys [][keyBytes]byte
	for _, letter := range []byte(letters) {
		keys = append(keys, [keyBytes]byte{letter})
	}
	return newKeyring(keys).BackupKeys(7)
}

func (lettered) Call(_ context.Context, address string, method rpc.Method, _ []byte) ([]byte, error) {
	switch {
	case strings.Contains(address, "?"):
		return nil, rpc.ErrNotSent
	case method == MethodRewrap && !strings.Contains(address, "a"):
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable}
	}
	return slices.Concat(keysOf(address[1:])...), nil
}

func TestADamagedKeyringDoesNotGiveTheKeyOfABackup(t *testing.T) {
	tasks, some := nodetest.MemoryHost(t, "10.0.0.1:1", new(nodetest.MemoryNetwork)).Tasks, []*catalog.DataKey{{}}
	for _, test := range []struct {
		frontends            string
		dataKeys             []*catalog.DataKey
		key, others, refusal string
	}{
		{"1x 2a 3a", some, "a", "1x", ""},
		{"1x 2x 3a", some, "a", "1x 2x", ""},
		{"1x 2? 3a", some, "a", "1x", ""},
		{"1x 2? 3?", some, "", "", "a keyring that matches"},
		{"1 2a", some, "a", "", ""},
		{"1xa 2ba 3ab", some, "b", "1xa", ""}, // during a rotation
		{"1x 1x 1x 2a 3a", nil, "a", "1x", ""},
		{"1x 2a", nil, "", "", "different keyrings"},
		{"1 2", nil, "", "", ""},
	} {
		addresses := strings.Fields(test.frontends)
		key, others, err := ChooseBackupKey(t.Context(), tasks, lettered{}, addresses, 7, test.dataKeys)
		if test.refusal != "" {
			require.ErrorContains(t, err, test.refusal, test.frontends)
			continue
		}
		require.NoError(t, err, test.frontends)
		require.Equal(t, slices.Concat(keysOf(test.key)...), key, test.frontends)
		require.Equal(t, test.others, strings.Join(others, " "))
		all, err := FetchBackupKeys(t.Context(), tasks, lettered{}, addresses, 7)
		require.NoError(t, err)
		require.Subset(t, all, keysOf(test.key), "a restore finds the key")
	}
}
