package encryption

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/identity"
	"chasqui/node/nodetest"
)

// TestAKeyIsReplaced takes every step. The keyrings of two steps, one after the other, must open what each other
// encrypts.
func TestAKeyIsReplaced(t *testing.T) {
	host := nodetest.RealHostIn(t, "frontend", t.TempDir())
	old := newKeyringFor(t, host)
	_, err := old.Promoted()
	require.ErrorIs(t, err, errNoNext)
	_, err = old.FirstOnly()
	require.ErrorIs(t, err, errNoOthers)
	added, err := old.WithNext(host.Random)
	require.NoError(t, err)
	_, err = added.WithNext(host.Random)
	require.ErrorContains(t, err, "has a next key already")
	promoted, err := added.Promoted()
	require.NoError(t, err)
	alone, err := promoted.FirstOnly()
	require.NoError(t, err)

	record := &catalog.DataKey{Account: shop}
	steps := []*Keyring{old, added, promoted, alone}
	for i, k := range steps {
		require.NoError(t, k.Save(host.Disk, "keyring"))
		loaded, err := Load(host.Disk, "keyring")
		require.NoError(t, err)
		for _, x := range k.ciphers {
			clear(x.recent[:]) // it is only a cache
		}
		require.Equal(t, k, loaded)
		record.Wrapped = k.encrypt(host.Random, []byte("key"), dataKeyAAD(record))
		for _, near := range steps[max(0, i-1):min(len(steps), i+2)] {
			_, err := near.decrypt(record.Wrapped, dataKeyAAD(record))
			require.NoError(t, err, "step %d", i)
		}
	}
	require.Equal(t, []KeyUse{NotKnown, Opens, Seals, Seals}, []KeyUse{old.use(fingerprint(alone.keys[0])),
		added.use(fingerprint(alone.keys[0])),
		promoted.use(fingerprint(alone.keys[0])), alone.use(fingerprint(alone.keys[0]))})

	record.Wrapped = old.encrypt(host.Random, []byte("key"), dataKeyAAD(record))
	wrapped, changed, err := promoted.Rewrap(host.Random, record)
	require.NoError(t, err)
	require.True(t, changed)
	text, err := alone.decrypt(wrapped, dataKeyAAD(record))
	require.NoError(t, err)
	require.Equal(t, "key", string(text))
	record.Wrapped = wrapped
	_, changed, err = promoted.Rewrap(host.Random, record)
	require.NoError(t, err)
	require.False(t, changed)
}

func TestACopyNeedsItsPassphrase(t *testing.T) {
	host := nodetest.RealHostIn(t, "frontend", t.TempDir())
	k := newKeyringFor(t, host)
	content, err := k.Export(host.Random, "correct horse")
	require.NoError(t, err)
	text := string(content)
	require.NotContains(t, text, k.text()[len(fileHead)+1:])
	loaded, err := Import("copy", strings.ReplaceAll(text, "\n", "\r\n"), "correct horse")
	require.NoError(t, err)
	require.Equal(t, k, loaded)
	_, err = Import("copy", text, "battery staple")
	require.ErrorContains(t, err, "the passphrase is wrong")
	_, err = Import("keyring", k.text(), "correct horse")
	require.ErrorContains(t, err, "not created by")
}

func TestAFileThatIsTooLongIsRefusedWhole(t *testing.T) {
	host := nodetest.RealHostIn(t, "frontend", t.TempDir())
	require.NoError(t, identity.WriteFile(host.Disk, "keyring", make([]byte, fileBytesMax+1)))
	_, err := Load(host.Disk, "keyring")
	require.ErrorContains(t, err, "more than")
}
