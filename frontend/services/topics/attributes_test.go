package topics

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTheManualHasEachAttribute compares docs/topics.md with the tables.
func TestTheManualHasEachAttribute(t *testing.T) {
	text, err := os.ReadFile("../../../docs/topics.md")
	require.NoError(t, err)
	idle := "have no effect: "
	for of, table := range map[string][]topicAttribute{"topic": topicAttributes, "subscription": subscriptionAttributes} {
		rows := "| attribute of a " + of + " | effect |\n|---|---|\n"
		for _, a := range table {
			if a.effect != "" {
				rows += "| `" + a.name + "` | " + a.effect + " |\n"
			} else if !strings.Contains(a.name, "Feedback") {
				idle += "`" + a.name + "`, "
			}
		}
		require.Contains(t, string(text), rows+"\n")
	}
	require.Contains(t, string(text), idle+"and all with `Feedback` in")
}

func TestCompletionOffersWhatHasAnEffect(t *testing.T) {
	require.Contains(t, AttributeNames(), topicKey)
	require.NotContains(t, AttributeNames(), topicFIFO, "the name of a topic decides it")
}
