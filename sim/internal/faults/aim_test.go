package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
)

func injectorOf(faults ...scenario.Fault) *Injector {
	s := scenario.Steady()
	s.Faults = faults
	c := cluster.New(kernel.New(s, nil), cluster.Config{})
	c.Build()
	return New(c)
}

func TestAnAimedFaultHitsTheSourceOfEachTransfer(t *testing.T) {
	for same, want := range map[bool][]string{
		false: {"backend-2 at 1s", "backend-1 at 3s"}, true: {"backend-2 at 1s", "backend-2 at 3s"},
	} {
		in := injectorOf(scenario.Fault{At: time.Second, Kind: scenario.Cut, For: time.Second, On: []string{scenario.Actor},
			Aim: &scenario.Aim{During: scenario.Transfer, Times: 2, SameHosts: same}})
		var hits []string
		in.OnBegin = append(in.OnBegin, func(a *Active) {
			hits = append(hits, fmt.Sprint(a.Hosts[0].Spec.Name, " at ", in.World.Now()))
		})
		in.Schedule()
		for i := range 7 {
			leader := fmt.Sprint("backend-", i%3+1)
			require.NoError(t, in.cluster.Witness.Line(leader, fmt.Sprint("msg=leads group=slot-0 term=", i+1)))
			for slot, command := range []string{"receive/queue=7/partition=0/session=1/max=1/ok/",
				"transfer/queue=8/partition=0/session=1/origin=7.0+move=1/ok/"} {
				in.cluster.Hooks.Applied[0](in.cluster.Member("backend-3"),
					map[string]string{"group": fmt.Sprint("slot-", slot), "index": strconv.Itoa(i + 1), "commands": command})
			}
			require.NoError(t, in.Pass(time.Second))
		}
		require.Equal(t, want, hits)
		require.Equal(t, 2, in.Result.Aimed[scenario.Transfer])
	}
}

func TestTheProductLogsWhatAimedFaultsWaitFor(t *testing.T) {
	var source strings.Builder
	for _, pattern := range []string{"node/replication/*.go", "backend/queue/kinds.go", "metadata/placement/next.go"} {
		files, err := filepath.Glob("../../../" + pattern)
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			source.Write(text)
		}
	}
	texts := []string{"slot %d gets a replica on %s, because %s", "%s moves from %s to %s: %s"}
	for _, table := range []map[string]scenario.Operation{operationOfCommand, operationOfLine} {
		for text := range table {
			texts = append(texts, text)
		}
	}
	for _, text := range texts {
		require.True(t, strings.Contains(source.String(), strconv.Quote(text)), text)
	}
}

func TestAHostIsNotBeingRemovedIfTheOperatorWasBusy(t *testing.T) {
	in := injectorOf()
	in.cluster.OperatorBusy = true
	in.Begin(&scenario.Fault{Kind: scenario.HostRemoved, On: []string{"backend-1"}})
	require.False(t, in.cluster.Member("backend-1").Removing)
	require.Empty(t, in.cluster.Ailment())
}
