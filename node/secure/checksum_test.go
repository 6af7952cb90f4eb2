package secure

import (
	"bytes"
	"context"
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
			require.Equal(t, len(got.Revoked) > 1, got.unverified)
			got.Revoked, got.unverified = got.Revoked[:1], false // a checksum with a damaged prefix revokes no key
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

func TestStoredChecksumsStayValid(t *testing.T) {
	for _, sumAndToken := range []string{"5869d757\xc0", "43398709\xc4\x00", "e5eeeaca\xc4\x01t"} {
		known, err := decodeKnown([]byte("\x94\x04\x91\x94\xa1a\xa1b\xa1c\xa1d\x91\xaecrc32:" + sumAndToken))
		require.NoError(t, err)
		require.False(t, known.unverified)
	}
}

func TestTheMetadataServiceReplacesKnownKeysWithoutAChecksum(t *testing.T) {
	for _, storedID := range []string{"alice", "al(ce"} {
		bob, intact := newParty(t, "bob"), newParty(t, "alice").pin("backend", "alice:1")
		store := Store{Disk: bob.host.Disk, Name: "known"}
		load := func() *Known {
			known, err := store.Load()
			require.NoError(t, err)
			return known
		}
		released := &Known{Version: 4, Pins: []Pin{intact}, Joined: []byte("token")}
		released.Pins[0].ID = storedID
		require.NoError(t, identity.WriteFile(store.Disk, store.Name, msgpack.Encode(released)))
		require.NoError(t, store.Save(load()), "as before a join")

		fetched := 0
		for _, version := range []uint64{3, 4, 4} { // three starts; the first meets a metadata host that lags
			bob.network.PersistTo(store, load())
			bob.network.SetKeySource(func(_ context.Context, after uint64) (*Known, error) {
				if after >= version {
					return nil, nil
				}
				fetched++
				return &Known{Version: version, Pins: []Pin{intact}}, nil
			})
			bob.network.RefreshKeys(t.Context())
			bob.network.RefreshKeys(t.Context())
		}
		require.Equal(t, 1, fetched)
		require.Equal(t, []string{"alice:1"}, bob.network.Addresses(intact.Peer))
		require.Equal(t, &Known{Version: 4, Pins: []Pin{intact}, Joined: released.Joined}, load())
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
