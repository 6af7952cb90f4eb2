package scenario

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/workload"
)

func TestDrawnScenariosAreValidAndVaried(t *testing.T) {
	kinds := map[FaultKind]int{}
	quiet, staying, failpoints, administered := 0, 0, 0, 0
	for seed := uint64(1); seed <= 400; seed++ {
		s := Draw(seed)
		require.NoError(t, s.Validate(), "seed %d", seed)
		require.NoError(t, s.Workload.Validate(), "seed %d", seed)
		if len(s.Faults) == 0 {
			quiet++
		}
		if len(s.Failpoints) > 0 {
			failpoints++
		}
		if len(s.Workload.Administrators) > 0 {
			administered++
		}
		for _, kind := range s.Kinds() {
			kinds[kind]++
		}
		for _, f := range s.Faults {
			if f.Stays {
				staying++
			}
		}
	}
	for _, kind := range drawOnce(SmallSeeds + 1).Kinds() { // only pair seeds take the application down
		kinds[kind]++
	}
	require.Greater(t, quiet, 15)
	require.Greater(t, staying, 50)
	require.Greater(t, failpoints, 30)
	require.Greater(t, administered, 80)
	for _, sort := range FaultKinds() {
		if sort.Kind == LyingDisk || sort.Kind == StaleRead {
			require.Zero(t, kinds[sort.Kind], "%s is beyond the model", sort.Kind)
			continue
		}
		require.Positive(t, kinds[sort.Kind], "%s is never drawn", sort.Kind)
	}
}

// TestDamageStaysWithinTheModel checks that no drawn scenario destroys what a majority needs: only one backend host and
// one metadata host are damaged, and no other of their role stays broken then.
func TestDamageStaysWithinTheModel(t *testing.T) {
	for seed := uint64(1); seed <= 400; seed++ {
		s := Draw(seed)
		damaged, staying := map[string]string{}, map[string]string{}
		for _, f := range s.Faults {
			switch {
			case f.Kind.damagesVictim():
				require.Len(t, f.On, 1)
				role, _, _ := strings.Cut(f.On[0], "-")
				require.Contains(t, []string{"", f.On[0]}, damaged[role], "seed %d", seed)
				damaged[role] = f.On[0]
			case f.Stays && f.Kind != Lag:
				name := f.On[0]
				if len(f.And) == 1 {
					name = f.And[0]
				}
				role, _, _ := strings.Cut(name, "-")
				require.Empty(t, staying[role], "seed %d: two of one role stay broken", seed)
				staying[role] = name
			}
		}
		for role, name := range damaged {
			require.Contains(t, []string{"", name}, staying[role], "seed %d: %s is damaged, another stays broken", seed, name)
		}
	}
}

func TestALimitedQueueBetweenDistantZonesHasSeveralConsumers(t *testing.T) {
	checked := 0
	for seed := range uint64(1000) {
		if testing.Short() && checked > 0 {
			break
		}
		s, consumers := Draw(seed), map[string]int{}
		for _, c := range s.Workload.Consumers {
			consumers[c.Queue]++
		}
		for _, k := range s.Workload.Keepers {
			if k.Flow && s.Network.Far == distant && consumers[k.Queue] > 0 {
				checked++
				require.GreaterOrEqual(t, consumers[k.Queue], 3, "seed %d", seed)
			}
		}
	}
	require.Positive(t, checked)
}

func TestAScenarioSurvivesItsFile(t *testing.T) {
	for seed := uint64(1); seed < 20; seed++ {
		s := Draw(seed)
		var file bytes.Buffer
		require.NoError(t, s.Write(&file))
		again, err := Read(&file)
		require.NoError(t, err)
		require.Equal(t, s, again)
		require.Equal(t, s, Draw(seed))
	}
}

func TestBadScenariosAreRefused(t *testing.T) {
	for name, change := range map[string]func(s *Scenario){
		"topology.backends is 0": func(s *Scenario) { s.Topology.Backends = 0 },
		"topology.zones is 99":   func(s *Scenario) { s.Topology.Zones = 99 },
		"topology.consoles is 0: must be from 1 to 16": func(s *Scenario) {
			s.Workload.Administrators = []workload.Administrator{{Queue: "orders", EveryMs: 1, AwayMs: 1}}
		},
		"cooldown_seconds is 1": func(s *Scenario) {
			s.Workload.Administrators = []workload.Administrator{{Queue: "orders", EveryMs: 1, AwayMs: 1}}
			s.Topology.Consoles, s.Topology.CooldownSeconds = 1, 1
		},
		"topology.applications is 0: must be from 1 to 1": func(s *Scenario) {
			s.Workload.Pushed = []workload.Pushed{{Queue: "p", EveryMs: 1}}
		},
		"phases of 0s":                func(s *Scenario) { s.FaultyPhase = 0 },
		`unknown fault "flood"`:       func(s *Scenario) { s.Faults = []Fault{{Kind: "flood"}} },
		"cut needs at least one host": func(s *Scenario) { s.Faults = []Fault{{Kind: Cut}} },
		`unknown host "backend-9"`: func(s *Scenario) {
			s.Faults = []Fault{{Kind: Kill, On: []string{"backend-9"}}}
		},
		"clients must live until the end": func(s *Scenario) {
			s.Faults = []Fault{{Kind: Power, On: []string{"client-2"}}}
		},
		"kill has no duration": func(s *Scenario) {
			s.Faults = []Fault{{Kind: Kill, On: []string{"backend-1"}, Stays: true}}
		},
		"times must be from 0": func(s *Scenario) {
			s.Faults = []Fault{{Kind: Kill, At: -1, On: []string{"backend-1"}}}
		},
		`failpoints: unknown host "none"`: func(s *Scenario) { s.Failpoints = map[string]string{"none": "x"} },
	} {
		s := Steady()
		change(s)
		require.ErrorContains(t, s.Validate(), name)
	}
	_, err := Read(strings.NewReader(`{"seed":1,"sede":2}`))
	require.ErrorContains(t, err, "sede")
	_, err = Read(strings.NewReader(`{} {}`))
	require.ErrorContains(t, err, "data after the JSON value")
}

func TestNamedScenariosAreValid(t *testing.T) {
	last := ""
	for _, named := range NamedScenarios() {
		require.Less(t, last, named.Name, "in order of names")
		last = named.Name
		s, err := Named(named.Name)
		require.NoError(t, err)
		require.NoError(t, s.Validate(), named.Name)
	}
	_, err := Named("nothing")
	require.ErrorContains(t, err, "split-brain")
}

func TestTheClockBoundAddsUp(t *testing.T) {
	s := Steady()
	s.Faults = []Fault{
		{Kind: WallJump, Arg: -1500, On: []string{"backend-1"}}, {Kind: WallJump, Arg: 500, On: []string{"backend-2"}},
		{Kind: ClockDrift, Arg: -2000, For: 10 * time.Second, On: []string{"backend-1"}},
	}
	require.Equal(t, 2020*time.Millisecond, s.ClockBound())
}
