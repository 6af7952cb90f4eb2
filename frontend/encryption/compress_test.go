package encryption

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/filler"
	"chasqui/node/nodetest"
)

func TestOnlyLargeBodiesThatShrinkAreCompressed(t *testing.T) {
	key := testKey(7, shop)
	encrypter := &Encrypter{random: nodetest.RealHost(t).Random, key: key}
	for name, test := range map[string]struct {
		body string
		want bool
	}{
		"too small":      {strings.Repeat("x", compressBytesMin-1), false},
		"the smallest":   {strings.Repeat("x", compressBytesMin), true},
		"the largest":    {strings.Repeat("x", expandedBytesMax), true},
		"too large":      {strings.Repeat("x", expandedBytesMax+1), false},
		"random":         {filler.Text(64 << 10), false},
		"a tenth saved":  {strings.Repeat("x", 1000) + filler.Text(9000), false},
		"a quarter less": {strings.Repeat("x", 2500) + filler.Text(7500), true},
	} {
		attributes := bytes.Repeat([]byte("a"), 2000)
		sealed, compressed := encrypter.Encrypt(&Message{Body: []byte(test.body), Attributes: attributes})
		require.Equal(t, test.want, compressed, name)
		require.Equal(t, test.want, len(sealed) < len(test.body)+len(attributes), name)
		require.Greater(t, len(sealed), len(attributes), "attributes are not compressed")
		opened, err := key.decrypt(sealed)
		require.NoError(t, err, name)
		require.True(t, string(opened.Body) == test.body, name)
		require.Equal(t, attributes, opened.Attributes, name)
	}
}

func TestTheVersionOfAMessageIsAuthenticated(t *testing.T) {
	key := testKey(7, shop)
	encrypter := &Encrypter{random: nodetest.RealHost(t).Random, key: key}
	for size, isCompressed := range map[int]bool{1: false, 1000: true} {
		sealed, compressed := encrypter.Encrypt(&Message{Body: bytes.Repeat([]byte("x"), size)})
		require.Equal(t, isCompressed, compressed)
		sealed[0] ^= version ^ versionCompressed
		_, err := key.decrypt(sealed)
		require.ErrorIs(t, err, errDamaged)
	}
}

func TestABadCompressedBodyIsRejected(t *testing.T) {
	for _, compressed := range [][]byte{nil, {200}, {5, 0xff}, binary.AppendUvarint(nil, 1<<31)} {
		_, err := expand(compressed)
		require.ErrorIs(t, err, errDamaged, "%x", compressed)
	}
}
