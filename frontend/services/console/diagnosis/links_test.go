package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
)

func TestOperatorsAreNotToldToStartAHostThatRuns(t *testing.T) {
	d, link := newDiagnosis(), health.Link{From: "a", To: "b"}
	d.AddAnswer("answers")
	for _, id := range []string{"b", "answers", "crashed"} {
		d.AddProblems("a", health.Problem{Code: health.HostDown, Subject: id, Text: "silent"})
	}
	d.AddProblems("a",
		link.Problem("b:9350", "it is silent"),
		health.SilentReplicas("slot-0", 3, []string{"b"}))
	remedies := map[string]string{}
	for _, incident := range d.Incidents() {
		remedies[incident.Host+incident.Subject] = incident.Remedy
	}
	require.Equal(t, map[string]string{
		"a to b": health.LinkBroken.Remedy(), "slot-0": remedyRepairLink, "answers": remedyHostRuns,
		"crashed": health.HostDown.Remedy(),
	}, remedies)
}
