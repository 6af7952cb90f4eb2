package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestReceiversGetWhatTheyCanOpen receives with random data keys from a standard queue, some of whose tenants are
// noisy. Each receive must deliver as many messages as there are under its keys.
func TestReceiversGetWhatTheyCanOpen(t *testing.T) {
	for seed := range seedsToTry(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		m, nowMs := NewState(), int64(1)
		apply := func(c Command) *Result {
			c.SettingsVersion = 1
			nowMs += random.Int64N(50)
			result := m.ApplyCommand(nowMs, &c)
			require.Equal(t, OK, result.Code)
			return result
		}
		apply(Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax}})
		visible := map[uint64]int{} // by data key
		for range 150 {
			if random.IntN(3) > 0 {
				send := Send{DataKey: random.Uint64N(3), Group: []string{"", "a", "a", "a", "b"}[random.IntN(5)]}
				apply(Command{Kind: KindSend, Sends: []Send{send, send}})
				visible[send.DataKey] += 2
				continue
			}
			keys := []uint64{random.Uint64N(3), random.Uint64N(3)}
			keys = keys[:1+random.IntN(2)]
			want := 0
			for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
				want += visible[key]
			}
			most := 1 + random.IntN(BatchMax)
			result := apply(Command{Kind: KindReceive, Receive: &Receive{Max: most, VisibilityMs: VisibilityMsMax, Keys: keys}})
			require.Len(t, result.Messages, min(most, want), "seed %d", seed)
			for i := range result.Messages {
				require.Contains(t, keys, result.Messages[i].DataKey)
				visible[result.Messages[i].DataKey]--
			}
			for _, key := range result.MissingKeys {
				require.NotContains(t, keys, key)
			}
		}
		checkIndexes(t, m)
	}
}

// TestAReceivePassesOverPassedMaxMessages bounds the work of a receive while a data key is unavailable.
func TestAReceivePassesOverPassedMaxMessages(t *testing.T) {
	for locked, delivered := range map[int]int{SkippedMax - 1: 1, SkippedMax: 0} {
		m := NewState()
		apply := func(c Command) *Result {
			c.SettingsVersion = 1
			return m.ApplyCommand(1, &c)
		}
		apply(Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 1000}})
		for range locked {
			apply(Command{Kind: KindSend, Sends: []Send{{DataKey: 7}}})
		}
		apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte("plain")}}})
		result := apply(Command{Kind: KindReceive, Receive: &Receive{Max: BatchMax}})
		require.Len(t, result.Messages, delivered)
		require.Equal(t, []uint64{7}, result.MissingKeys)
	}
}
