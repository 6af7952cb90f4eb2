package backup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyConcurrentSendsMayBeRestoredInEitherOrder(t *testing.T) {
	sends := map[string]interval{"a": {1, 4}, "b": {2, 3}, "c": {5, 6}}
	for delivered, want := range map[string]string{"a b c": "", "b a c": "", "a unknown c": "", "b c a": "a", "c b": "b"} {
		early, _, _ := findOvertaken(strings.Fields(delivered), sends)
		require.Equal(t, want, early, delivered)
	}
}

func TestARestoredGroupIsASubsequenceOfWhatHasEntered(t *testing.T) {
	entered := strings.Fields("a b c a") // a is replayed
	for delivered, want := range map[string]string{"a b": "", "b c a": "", "unknown c": "", "c b": "b", "c a b": "b"} {
		id, _ := findMisplaced(strings.Fields(delivered), entered)
		require.Equal(t, want, id, delivered)
	}
}
