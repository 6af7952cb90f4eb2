package diagnosis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
)

func TestLostMessagesAreAddedUpOverSlotsButNotOverReplicas(t *testing.T) {
	d := New(time.Now(), func(string) string { return "" })
	report := func(host string, losses ...health.Loss) {
		list := health.NewList(time.Now)
		for i := range losses {
			list.SetProblem(losses[i].Problem("1/orders"))
		}
		d.AddProblems(host, list.Problems()...)
	}
	report("a", health.Loss{Slot: 0, Messages: 24, Incomplete: true}, health.Loss{Slot: 1, Messages: 100})
	require.Contains(t, d.Findings()[0].Text, "at least 124 messages")

	report("b", health.Loss{Slot: 0, Messages: 8000, Notes: []string{"c may have it"}},
		health.Loss{Slot: 1, Messages: 100, Incomplete: true, Notes: []string{"c may have it"}})
	findings := d.Findings()
	require.Len(t, findings, 1)
	require.Regexp(t, `^8100 messages, .* reach them\. c may have it$`, findings[0].Text)
}
