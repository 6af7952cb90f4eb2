package secure

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/identity"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
)

// withEachBitFlipped damages a file in each of its bits in turn, and calls check.
func withEachBitFlipped(t *testing.T, file Store, check func()) {
	intact, err := identity.ReadFile(file.Disk, file.Name, knownBytesMax)
	require.NoError(t, err)
	for bit := range 8 * len(intact) {
		damaged := slices.Clone(intact)
		damaged[bit/8] ^= 1 << (bit % 8)
		require.NoError(t, identity.WriteFile(file.Disk, file.Name, damaged))
		check()
	}
}

func TestNoFlippedBitChangesTheKnownKeys(t *testing.T) {
	store := Store{Disk: memdisk.New(), Name: "known"}
	want := &Known{Version: 4, Pins: []Pin{newParty(t, "alice").pin("backend", "alice:1")}, Revoked: []string{someKey},
		Joined: []byte("token")}
	require.NoError(t, store.Save(want))
	withEachBitFlipped(t, store, func() {
		if got, err := store.Load(); err == nil {
			got.Revoked = got.Revoked[:1] // a checksum with a damaged prefix revokes no key
			require.Equal(t, want, got)
		}
	})
}

func TestEarlierReleasesShareTheFileOfKnownKeys(t *testing.T) {
	for _, revoked := range []int{1, KnownMax - 1, KnownMax} {
		want := Known{Version: 4, Revoked: slices.Repeat([]string{someKey}, revoked)}
		require.NoError(t, msgpack.Decode(encodeKnown(want), new(Known)), "as a release reads it")
		for _, content := range [][]byte{encodeKnown(want), msgpack.Encode(&want)} {
			got, err := decodeKnown(content)
			require.NoError(t, err)
			require.Equal(t, want.Revoked, got.Revoked)
		}
	}
}

func TestNoFlippedBitChangesTheFounders(t *testing.T) {
	disk := memdisk.New()
	want := []Pin{newParty(t, "alice").pin(FounderRoles, "alice:1"), newParty(t, "bob").pin(FounderRoles, "bob:1")}
	written := formatFounders(want)
	for _, content := range [][]byte{FormatPins(want), bytes.ReplaceAll(written, []byte("\n"), []byte("\r\n")), written} {
		require.NoError(t, identity.WriteFile(disk, foundersName, content))
		got, err := readFounders(disk, foundersName)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	withEachBitFlipped(t, Store{Disk: disk, Name: foundersName}, func() {
		if got, err := readFounders(disk, foundersName); err == nil {
			require.Equal(t, want, got)
		} else {
			require.ErrorContains(t, err, "If the file is damaged, copy "+foundersName)
		}
	})
}
