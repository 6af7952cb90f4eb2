package report

import (
	"cmp"
	"strings"

	"chasqui/sim/scenario"
)

// faultNotes are what a picture notes on a host that a fault has hit, if the name of the fault does not say it.
var faultNotes = map[scenario.FaultKind]string{
	scenario.Lag: "high latency", scenario.SmallOnly: "packet loss", scenario.ResetAll: "connection resets",
	scenario.Power: "no power", scenario.PowerAll: "no power", scenario.Wipe: "disk lost",
}

// faultNote returns what a picture notes on a host with a fault.
func faultNote(kind scenario.FaultKind) string {
	return cmp.Or(faultNotes[kind], strings.ReplaceAll(string(kind), "-", " "))
}
