package queue

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

func TestTaggedFieldsFollowThePositionalValues(t *testing.T) {
	t.Run("of settings", func(t *testing.T) {
		settings := Settings{Version: 1, RetentionMs: 1, Name: "q", KeepDeletedMs: 1}
		positional := hex.EncodeToString(msgpack.Encode(&settings))
		require.Equal(t, "dc001b", positional[:6], "27 values")

		settings.KeepFailuresOnly = true
		require.Equal(t, "dc001c"+positional[6:]+"8101c3", hex.EncodeToString(msgpack.Encode(&settings)))
		for _, keepMs := range []int64{0, 1} {
			settings.KeepDeletedMs = keepMs
			var read Settings
			require.NoError(t, msgpack.Decode(msgpack.Encode(&settings), &read))
			require.Equal(t, settings, read)
		}
	})
	t.Run("of commands", func(t *testing.T) {
		c := Command{Kind: KindDelete, Deletes: []Handle{{Seq: 7, Receive: 1}}}
		const values = "000000000000" + "04" + "91920701"
		require.Equal(t, "0598"+values, hex.EncodeToString(c.Encode()))

		c.Failed = true
		require.Equal(t, "059b"+values+"a0"+"92a0a0"+"8101c3", hex.EncodeToString(c.Encode()))
		require.Equal(t, KindDelete, KindOf(c.Encode()))
		for _, actor := range []Actor{{}, {Failure: "status 404"}} {
			c.Actor = actor
			read, err := DecodeCommand(c.Encode())
			require.NoError(t, err)
			require.Equal(t, c, read)
		}
	})
}
