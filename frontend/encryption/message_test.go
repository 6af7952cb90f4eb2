package encryption

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

func testKey(id uint64, account string) *dataKey {
	return newDataKey(&catalog.DataKey{ID: id, Account: account}, [keyBytes]byte{1})
}

func TestMessagesAreSealedAndOpened(t *testing.T) {
	random := nodetest.RealHost(t).Random
	key := testKey(7, "111122223333")
	for _, m := range []Message{
		{Body: []byte("a body"), BodyDigest: [16]byte{5}, Attributes: []byte("attributes"), SystemAttributes: []byte("trace"),
			DeduplicationID: "id"},
		{Body: []byte("x")},
	} {
		sealed := key.encrypt(random, version, &m, m.Body)
		require.Len(t, sealed, headBytes+tagBytes+16+3+len(m.Attributes)+len(m.SystemAttributes)+
			len(m.DeduplicationID)+len(m.Body))
		require.NotEqual(t, sealed, key.encrypt(random, version, &m, m.Body))
		for name, other := range map[string]*dataKey{"account": testKey(7, "111122223334"),
			"id": testKey(8, "111122223333")} {
			_, err := other.decrypt(bytes.Clone(sealed))
			require.ErrorIs(t, err, errDamaged, "a message of another %s", name)
		}
		for i := range sealed {
			damaged := bytes.Clone(sealed)
			damaged[i] ^= 1
			_, err := key.decrypt(damaged)
			require.ErrorIs(t, err, errDamaged)
			_, err = key.decrypt(bytes.Clone(sealed[:i]))
			require.ErrorIs(t, err, errDamaged)
		}
		opened, err := key.decrypt(sealed)
		require.NoError(t, err)
		require.Equal(t, string(m.Attributes), string(opened.Attributes))
		require.Equal(t, string(m.SystemAttributes), string(opened.SystemAttributes))
		opened.Attributes, opened.SystemAttributes = m.Attributes, m.SystemAttributes
		require.Equal(t, m, opened)
	}
}

// TestDeduplicationIDs checks what stands for them. It must never change: a producer may repeat a send after an
// upgrade.
func TestDeduplicationIDs(t *testing.T) {
	key := testKey(7, "111122223333")
	require.Equal(t, "lD1LhFvnHlKOOgj4tKrbmAF6-EtrPR9X", key.deduplicationID(1, "id"))
	require.NotEqual(t, key.deduplicationID(1, "id"), key.deduplicationID(2, "id"), "queues cannot be compared")
}

// FuzzOpen decrypts any bytes, and reads any text that was encrypted.
func FuzzOpen(f *testing.F) {
	random, key := nodetest.RealHost(f).Random, testKey(7, "111122223333")
	f.Add([]byte{})
	f.Add(key.encrypt(random, version, &Message{Attributes: []byte("a"), DeduplicationID: "d"}, []byte("body")))
	f.Add(append(make([]byte, 16), 1, 'a', 0, 0, 'b'))
	f.Add(append(make([]byte, 16), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = key.decrypt(bytes.Clone(data)) // must not panic
		sealed := key.cipher.encrypt(append(begin(random, len(data)), data...), key.aad)
		m, err := key.decrypt(sealed)
		if err != nil {
			return
		}
		again, err := key.decrypt(key.encrypt(random, version, &m, m.Body))
		require.NoError(t, err)
		require.True(t, bytes.Equal(m.Body, again.Body) && bytes.Equal(m.Attributes, again.Attributes) && m.DeduplicationID ==
			again.DeduplicationID)
	})
}

func BenchmarkSeal(b *testing.B) {
	random, key := nodetest.RealHost(b).Random, testKey(7, "111122223333")
	m := Message{Body: bytes.Repeat([]byte("lazy dog"), 128)}
	b.ReportAllocs()
	b.SetBytes(int64(len(m.Body)))
	for b.Loop() {
		key.encrypt(random, version, &m, m.Body)
	}
}

func TestMessagesShareHalfOfTheirNoncesOnlyUpToTheLimit(t *testing.T) {
	random, key := nodetest.RealHost(t).Random, testKey(7, "111122223333")
	const messages = 3 * prefixUsesMax
	firstHalves, secondHalves := map[string]int{}, map[string]bool{}
	for range messages {
		nonce := key.encrypt(random, version, &Message{}, nil)[1:headBytes]
		firstHalves[string(nonce[:halfNonceBytes])]++
		secondHalves[string(nonce[halfNonceBytes:])] = true
	}
	require.Len(t, secondHalves, messages)
	for _, uses := range firstHalves {
		require.Equal(t, prefixUsesMax, uses)
	}
}

func BenchmarkOpen(b *testing.B) {
	random, key := nodetest.RealHost(b).Random, testKey(7, "111122223333")
	m := Message{Body: bytes.Repeat([]byte("lazy dog"), 128)}
	sealed := key.encrypt(random, version, &m, m.Body)
	work := make([]byte, len(sealed))
	b.ReportAllocs()
	b.SetBytes(1024)
	for b.Loop() {
		copy(work, sealed)
		if _, err := key.decrypt(work); err != nil {
			b.Fatal(err)
		}
	}
}
