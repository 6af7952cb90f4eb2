package chaos

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTheExamFindsMistakes lets "chasqui exam" look for the mistakes of three consumers, one in each language. "make
// consumers" tries all twenty.
func TestTheExamFindsMistakes(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	n := arrive(t)
	for _, c := range []struct{ consumer, tool, check string }{
		{"charge", "go", "go version"},
		{"parts", "pytest", "AWS_DEFAULT_REGION=any pytest --collect-only examples/broken/test_parts.py"},
		{"outage", "@aws-sdk/client-sqs", "node examples/broken/shared.mjs"},
	} {
		t.Run(c.consumer, func(t *testing.T) {
			t.Parallel()
			n.needs(t, c.tool, c.check)
			output, err := n.shell("-c", "go run ./examples/broken --for 5m --twin 10s "+c.consumer).CombinedOutput()
			require.NoError(t, err, "%s", output)
			require.Contains(t, string(output), "has found 1 of 1 mistakes, and 1 of 1 twins pass")
		})
	}
}
