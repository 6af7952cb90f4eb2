package queue

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
	"chasqui/node/nodetest/filled"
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
	t.Run("of delivered messages", func(t *testing.T) {
		var w msgpack.Writer
		(&Message{ReturnedMs: 7}).encode(&w)
		require.Regexp(t, "^dc0011.*810207$", hex.EncodeToString(w.Body()), "17 values")
	})
	t.Run("of an erase", func(t *testing.T) {
		require.Equal(t, "9105", hex.EncodeToString(msgpack.Encode(&Erase{ForSpaceUntilMs: 5})))
		require.Equal(t, "9205810107", hex.EncodeToString(msgpack.Encode(&Erase{ForSpaceUntilMs: 5, LastOffset: 7})))
	})
	t.Run("of receives", func(t *testing.T) {
		defer func(tags msgpack.Tags[Receive]) { receiveTags = tags }(receiveTags)
		receiveTags = msgpack.Tags[Receive]{
			1: msgpack.Tag(func(r *Receive) *bool { return &r.QueueVisibility }, (*msgpack.Fields).Bool),
		}
		c := Command{Kind: KindReceive, Receive: &Receive{Max: 1, Keys: []uint64{0}, QueueVisibility: true}}
		require.Regexp(t, "970100a09100c2c08101c3$", hex.EncodeToString(c.Encode()))
		read, err := DecodeCommand(c.Encode())
		require.NoError(t, err)
		require.Equal(t, c, read)
	})
}

func TestEachFormHasItsOwnLength(t *testing.T) {
	for _, all := range []forms{
		commandForms, sendForms, receiveForms, resultForms, deliveredForms, storedForms, settingsForms,
	} {
		for i, form := range all {
			require.Equal(t, form, all.shortest(form.sections), "an encoder never chooses it")
			require.True(t, i == 0 || all[i-1].values < form.values, "%v", all)
		}
		require.Equal(t, withAll, all[len(all)-1].sections)
	}
}

// filledSettings returns settings in which only those fields are zero that exclude others.
func filledSettings(seed uint64) Settings {
	s := filled.Value[Settings](seed)
	s.Name = topicPrefix + s.Name
	if seed%2 == 0 {
		s.HasSource = false
	} else {
		s.DelayMs = 0
	}
	return s
}

// It fails for a field that has neither a position nor a tag, also in the settings and in all other payloads.
func TestNoFieldOfACommandIsLost(t *testing.T) {
	for seed := range uint64(10) {
		all := filled.Value[Command](seed)
		*all.Settings = filledSettings(seed)
		all.SoftDelete.Settings = filledSettings(seed)
		// These fields are not encoded.
		all.Legacy = false
		all.Receive.QueueVisibility = false
		all.Import.Segment = Segment{ID: all.Import.Segment.ID, Sum: all.Import.Segment.Sum}

		var arrived payloads
		for kind := KindConfigure; kind <= kindMax; kind++ {
			all.Kind = kind
			read, err := DecodeCommand(all.Encode())
			require.NoError(t, err, kind)
			for field, value := range reflect.ValueOf(read.payloads).Fields() {
				if !value.IsZero() {
					reflect.ValueOf(&arrived).Elem().FieldByIndex(field.Index).Set(value)
				}
			}
			read.payloads = all.payloads
			require.Equal(t, all, read)
		}
		require.Equal(t, all.payloads, arrived)
	}
}

func TestNoFieldOfAResultIsLost(t *testing.T) {
	for seed := range uint64(10) {
		want := filled.Value[Result](seed)
		// These fields stay on their host.
		want.MovesStarted, want.LoadedFromLog, want.GivenUp, want.Forfeit = nil, nil, 0, nil
		want.SpilledSeqs, want.EvictedSeqs, want.InlinedSeqs = nil, nil, nil
		want.Messages[0].SizeBytes = 0

		read, err := DecodeResult(want.Encode())
		require.NoError(t, err)
		require.Equal(t, want, read)
	}
}

func TestARetryGetsTheTaggedFieldsOfItsResult(t *testing.T) {
	s := NewState()
	c := &Command{Kind: KindPurge, Session: 1, Seq: 1, LowWater: 1}
	want := filled.Value[ResultExtras](1)
	s.sessions.getOrCreate(c.Session, 1).results.ReplaceOrInsert(s.cacheableResult(c, &Result{ResultExtras: want}))
	for _, replica := range []*State{s, restore(t, snapshotOf(t, s))} {
		require.Equal(t, &Result{ResultExtras: want}, replica.ApplyCommand(1, c))
	}
}
