package hoststatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/level"
	"chasqui/node/msgpack"
)

func TestDetailsDoNotDependOnTheText(t *testing.T) {
	problems := Problems{
		health.RequestFailure{Share: health.ShareMost, Cause: "no space"}.Problem(health.SendsFail, "q"),
		health.SilentReplicas("slot-0", 5, []string{"a and b", "c"}),
		health.Link{From: "a", To: "b"}.Problem("b:1", "timed out"),
		(&health.Loss{Slot: 3, Messages: 100_000, Delayed: 7, OldestMs: 1, NewestMs: 2, Incomplete: true,
			Notes: []string{"a may have it"}}).Problem("1/q"),
	}
	for i := range problems {
		problems[i].Text = "reworded"
	}
	var got Problems
	require.NoError(t, msgpack.Decode(msgpack.EncodeFor(level.Newest, &problems), &got))
	require.Equal(t, problems, got)
}
