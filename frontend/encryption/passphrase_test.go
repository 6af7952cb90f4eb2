package encryption

import (
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/nodetest"
)

// rotated returns a keyring after all steps of a rotation, as its file has it.
func rotated(t *testing.T, host node.Host, k *Keyring) *Keyring {
	k, err := k.WithNext(host.Random)
	require.NoError(t, err)
	for _, step := range []func(*Keyring) (*Keyring, error){(*Keyring).Promoted, (*Keyring).FirstOnly} {
		k, err = step(k)
		require.NoError(t, err)
		k, err = Parse(k.text())
		require.NoError(t, err)
	}
	return k
}

func TestARetiredKeyServesOnlyRestores(t *testing.T) {
	host := nodetest.RealHostIn(t, "frontend", t.TempDir())
	old := newKeyringFor(t, host)
	token := old.EncryptSession(host.Random, "id", &Session{})
	saved := catalog.DataKey{Account: shop}
	saved.Wrapped = old.Replace(host.Random, &saved)
	key := &catalog.Identity{IdentityID: catalog.IdentityID{Account: shop, Key: "AKIA"}}
	key.Secret = old.EncryptSecret(host.Random, key.IdentityID, "secret")

	k := rotated(t, host, rotated(t, host, old))
	_, err := k.DecryptSession("id", token)
	require.ErrorIs(t, err, ErrCannotDecrypt)
	_, err = k.DecryptSecret(key)
	require.ErrorIs(t, err, ErrCannotDecrypt)
	_, err = keyringKMS{k, host.Random}.Unwrap(t.Context(), &saved)
	require.ErrorIs(t, err, errRetired)
	require.NotContains(t, k.Derive("console"), old.Derive("console")[0])
	require.Contains(t, k.BackupKeys(7), old.BackupKeys(7)[0])

	first, again := saved, saved
	require.True(t, k.RewrapRestored([]*catalog.DataKey{&first, &again}, []*catalog.Identity{key}, nil))
	require.Equal(t, first, again, "a resumed restore compares them")
	_, err = keyringKMS{k, host.Random}.Unwrap(t.Context(), &first)
	require.NoError(t, err)
	secret, err := k.DecryptSecret(key)
	require.NoError(t, err)
	require.Equal(t, "secret", secret)
}

func TestAFrontendExportsItsKeyringOnlyWithAPassphraseThatTheKeyringHasWrapped(t *testing.T) {
	host := nodetest.RealHostIn(t, "frontend", t.TempDir())
	k := newKeyringFor(t, host)
	export := func(k *Keyring, passphrase catalog.BackupPassphrase) ([]byte, error) {
		return k.exportForBackup(host.Random, &exportRequest{passphrase, 7, sha256.Sum256(k.BackupKeys(7)[0])})
	}
	own, err := k.WrapPassphrase(host.Random, "correct horse")
	require.NoError(t, err)
	exported, err := export(k, own)
	require.NoError(t, err)
	imported, err := Import("backup", string(exported), "correct horse")
	require.NoError(t, err)
	require.True(t, k.Equal(imported))

	_, err = export(newKeyringFor(t, host), own)
	require.ErrorContains(t, err, "set with another keyring")
	_, err = export(rotated(t, host, k), own)
	require.ErrorContains(t, err, "set with another keyring", "a retired key must not reveal its successor")
	_, err = k.exportForBackup(host.Random, &exportRequest{passphrase: own, backup: 7})
	require.ErrorContains(t, err, "has not signed")
}
