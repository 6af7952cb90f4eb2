package slot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

// b55f2f2f sends and compares exactly these sentences.
func TestLevel12HasTheStateOfACopyAsASentence(t *testing.T) {
	response := func(sentence string) []byte {
		var w msgpack.Writer
		w.String(sentence)
		w.Bytes([]byte("records"))
		return w.Body()
	}
	for want, sentence := range map[copyState]string{
		copyFinal:      "",
		copyWasIntact:  "had it after its start, and may find it in its log or on its disk when it is started again",
		copyDiskHangs:  "gets no answer from its disk, and may have it",
		copyNotApplied: "has not come so far in the slot's log",
	} {
		require.Equal(t, response(sentence), encodeCopy(12, want, []byte("records")))
		state, records, err := decodeCopy(response(sentence))
		require.NoError(t, err)
		require.Equal(t, want, state)
		require.Equal(t, "records", string(records))
	}
	for _, malformed := range [][]byte{nil, response("had it"), response("")[:3]} {
		_, _, err := decodeCopy(malformed)
		require.Error(t, err, "%q", malformed)
	}
}
