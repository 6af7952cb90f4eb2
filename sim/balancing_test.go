package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/node/virtual/abi"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

// testRun is a run whose hosts run no programs.
func testRun() *run {
	s := scenario.Steady()
	r := &run{
		scenario: s, result: &outcome.Result{Scenario: s}, cuts: map[[2]int]int{}, effective: map[scenario.FaultKind]int{},
		injected: map[scenario.FaultKind]int{}, checked: map[string]int{},
		recorder: linearizability.NewRecorder(func() int64 {
			return 0
		}),
	}
	r.logChecker = witness.New(observer{r})
	r.buildWorld()
	return r
}

func TestADrainedFrontendGetsNoNewConnections(t *testing.T) {
	const (
		at        = 20 * time.Second
		signature = "\r\n\r\n\x00\r\nQUIT\n" // of a PROXY header
		client    = signature + "\x21"
		check     = signature + "\x20"
	)
	for _, c := range []struct {
		name     string
		from     string
		bytes    string
		asked    time.Duration // 0: it was not
		fault    *scenario.Fault
		checked  int
		violates bool
	}{
		{name: "nobody stopped it", from: "balancer-1", bytes: client},
		{name: "a request", from: "balancer-1", bytes: client, asked: at - 3*time.Second, checked: 1, violates: true},
		{name: "a check", from: "balancer-1", bytes: check, asked: at - 3*time.Second, checked: 1},
		{name: "before anybody can know", from: "balancer-1", bytes: client, asked: at - time.Second},
		{name: "from elsewhere", from: "client-1", bytes: client, asked: at - 3*time.Second},
		{name: "the balancer stood still", from: "balancer-1", bytes: client, asked: at - 3*time.Second,
			fault: &scenario.Fault{Kind: scenario.Pause, For: 1500 * time.Millisecond, On: []string{"balancer-1"}}},
		{name: "a backend stood still", from: "balancer-1", bytes: client, asked: at - 3*time.Second, fault: &scenario.Fault{
			Kind: scenario.Pause, For: 1500 * time.Millisecond, On: []string{"backend-1"},
		}, checked: 1, violates: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testRun()
			if c.fault != nil {
				c.fault.At = at - 2*time.Second
				r.world.At(c.fault.At, func() { r.begin(c.fault) })
			}
			require.NoError(t, r.world.Run(at, nil))
			m := r.member("frontend-1")
			m.stopRequested, m.stopRequestedAt = c.asked > 0, c.asked
			r.greeted(m, r.member(c.from).host, []byte(c.bytes))
			require.Equal(t, c.checked, r.checked[ruleDrained])
			require.Equal(t, c.violates, len(r.result.Violations) == 1)
		})
	}
}

func TestOneHolderOfTheVirtualIP(t *testing.T) {
	for _, c := range []struct {
		name     string
		holders  []string
		down     bool
		fault    *scenario.Fault
		checked  int
		violates bool
	}{
		{name: "one", holders: []string{"balancer-2"}, checked: 1},
		{name: "none", checked: 1},
		{name: "two", holders: []string{"balancer-1", "balancer-2"}, checked: 1, violates: true},
		{name: "two, one of them dead", holders: []string{"balancer-1", "balancer-2"}, down: true},
		{name: "two that cannot see each other", holders: []string{"balancer-1", "balancer-2"},
			fault: &scenario.Fault{Kind: scenario.NoPeer, Stays: true}},
		{name: "two of which one hears nothing", holders: []string{"balancer-1", "balancer-2"}, fault: &scenario.Fault{
			Kind: scenario.CutOneWay, Stays: true, On: []string{"balancer-1"}, And: []string{"balancer-2"},
		}},
		{name: "two that could not until just now", holders: []string{"balancer-1", "balancer-2"},
			fault: &scenario.Fault{Kind: scenario.NoPeer, For: 29 * time.Second}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testRun()
			for _, m := range r.ofRole(scenario.RoleBalancer) {
				m.host.BootNative()
			}
			if c.fault != nil {
				r.world.At(0, func() { r.begin(c.fault) })
			}
			require.NoError(t, r.world.Run(30*time.Second, nil))
			for _, name := range c.holders {
				require.Equal(t, abi.Errno(0), r.member(name).host.Float(abi.FloatHold, vipsOf(&r.scenario.Topology)[0]))
			}
			if c.down {
				r.member("balancer-1").held++
				r.member("balancer-1").host.Crash(world.CrashKill)
			}
			r.checkVIPHolders()
			require.Equal(t, c.checked, r.checked[ruleOneHolder])
			require.Equal(t, c.violates, len(r.result.Violations) == 1)
		})
	}
}

func TestEachVirtualIPHasAHolder(t *testing.T) {
	for _, c := range []struct {
		name              string
		holder, soon      string
		down              []string
		vips              int
		checked, violates int
	}{
		{name: "one on the command lines", vips: 0},
		{name: "held", holder: "balancer-2", vips: 1, checked: 1},
		{name: "nobody", vips: 1, checked: 1, violates: 1},
		{name: "nobody for a moment", soon: "balancer-1", vips: 1, checked: 1},
		{name: "a dead machine", holder: "balancer-1", down: []string{"balancer-1"}, vips: 1, checked: 1, violates: 1},
		{name: "no balancer is there", down: []string{"balancer-1", "balancer-2"}, vips: 1},
		{name: "a metadata host is down", down: []string{"metadata-1"}, vips: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testRun()
			r.scenario.Topology.VIPs = c.vips
			for _, m := range append(r.ofRole(scenario.RoleBalancer), r.ofRole(scenario.RoleMetadata)...) {
				m.host.BootNative()
			}
			require.NoError(t, r.world.Run(30*time.Second, nil))
			if c.holder != "" {
				require.Equal(t, abi.Errno(0), r.member(c.holder).host.Float(abi.FloatHold, vipsOf(&r.scenario.Topology)[0]))
			}
			for _, name := range c.down {
				r.member(name).held++
				r.member(name).host.Crash(world.CrashKill)
			}
			if c.soon != "" {
				r.world.After(handoverTime/2, func() {
					r.member(c.soon).host.Float(abi.FloatHold, vipsOf(&r.scenario.Topology)[0])
				})
			}
			require.NoError(t, r.checkAllVIPsHeld())
			require.Equal(t, c.checked, r.checked[ruleHeld])
			require.Len(t, r.result.Violations, c.violates)
		})
	}
}

// readsOf is a disk whose reads all have one result.
type readsOf int64

func (result readsOf) Do(abi.DiskOp, uint32, int64, string, []byte) (int64, world.PendingDisk) {
	return int64(result), nil
}

func TestAStartingHostMayReadItsLogs(t *testing.T) {
	for name, test := range map[string]struct {
		age    time.Duration
		result readsOf
		storm  bool
	}{
		"replay":        {2500 * time.Millisecond, 1, false},
		"failing reads": {2500 * time.Millisecond, -readsOf(abi.InputOutput), true},
		"later":         {12500 * time.Millisecond, 1, true},
	} {
		const boot = 20 * time.Second
		r := testRun()
		r.monitorEventRate()
		host := r.world.AddHost(world.HostSpec{Name: "reader", IP: "10.9.9.9", Disk: test.result})
		r.world.At(boot, func() { host.BootNative() })
		r.world.At(boot+test.age, func() {
			for range eventsMax + 200 {
				host.Disk(abi.DiskRead, 1, 0, "", nil)
			}
		})
		require.NoError(t, r.world.Run(2*boot, nil))
		require.Equal(t, test.storm, len(r.result.Violations) == 1, name)
	}
}

func TestStormsAreSeen(t *testing.T) {
	for name, test := range map[string]struct{ events, done int }{"rest": {eventsMax / 2, 0},
		"storm": {eventsMax + 200, 0}, "work": {eventsMax + 200, 10}} {
		r := testRun()
		r.monitorEventRate()
		r.world.At(3500*time.Millisecond, func() {
			for range test.events {
				r.world.Note("something")
			}
			for range test.done {
				r.recorder.End(r.recorder.Begin(linearizability.Operation{}), func(op *linearizability.Operation) {
					op.Outcome = linearizability.OK
				})
			}
		})
		require.NoError(t, r.world.Run(6*time.Second, nil))
		require.Equal(t, name == "storm", len(r.result.Violations) == 1, name)
		require.Greater(t, r.checked[outcome.RuleStorm], 4)
	}
}
