package scenario

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// feature is one row of the table in features.go. Drawing, validating, shrinking, pairs and "sim explain" follow from
// the rows. A row without a name is only a step of the draw, or of the shrinker.
type feature struct {
	name, about string
	// has reports whether a scenario has the feature. A row with a name needs it.
	has func(s *Scenario) bool

	// chance is the share of the seeds for which draw is called, among those that fit.
	chance float64
	draw   func(d *drawer)
	// stream names the random numbers of the draw; the default is the name. Rows may continue the stream of an earlier
	// row.
	stream string
	// when restricts the draw further.
	when func(s *Scenario) bool
	// turnsKnobs keeps the feature from the seeds with a release, which is built as it was, without package knobs.
	turnsKnobs bool

	// fits reports whether a scenario can have the feature, and needs says so in words. validate checks its settings.
	fits     func(s *Scenario) bool
	needs    string
	validate func(s *Scenario) error

	// remove takes the feature out of a scenario. It must not change what the scenario shares with its copies. A row
	// with a name needs it.
	remove func(s *Scenario)
	// staysSmall keeps the feature in each small seed that happens to draw it, because it is a fault or saves hosts.
	staysSmall bool
	// isCommon marks a feature that so many small seeds have anyway that none picks it or counts it.
	isCommon bool

	list func(s *Scenario) *[]string // see listed
}

func (f *feature) possible(s *Scenario) bool {
	return (f.fits == nil || f.fits(s)) && (f.when == nil || f.when(s))
}

// clientFeatures returns the rows of package workload, which draws and validates them itself.
func clientFeatures() (rows []feature) {
	for _, f := range workload.FeatureRows() {
		rows = append(rows, feature{name: f.Name, has: func(s *Scenario) bool { return f.Has(&s.Workload) },
			remove: inPlan(f.Remove)})
	}
	return rows
}

func allFeatures() []feature { return slices.Concat(clientFeatures(), features) }

// always is the chance of a row whose draw decides by itself. It uses no random number.
const always = 1

// step returns a row that only draws.
func step(stream string, draw func(d *drawer)) feature {
	return feature{stream: stream, chance: always, draw: draw}
}

// setting completes the row of a feature that a scenario has if a field is not zero.
func setting[T comparable](field func(s *Scenario) *T, f feature) feature {
	var zero T
	f.has = func(s *Scenario) bool { return *field(s) != zero }
	f.remove = func(s *Scenario) { *field(s) = zero }
	return f
}

// option completes the row of a feature that is on or off.
func option(field func(s *Scenario) *bool, f feature) feature {
	f.draw = func(d *drawer) { *field(d.Scenario) = true }
	return setting(field, f)
}

// listed completes the row of a feature that a scenario has if a list has its name. The row's own draw adds the rest.
func listed(list func(s *Scenario) *[]string, f feature) feature {
	rest := f.draw
	f.list = list
	f.has = func(s *Scenario) bool { return slices.Contains(*list(s), f.name) }
	f.draw = func(d *drawer) {
		if *list(d.Scenario) = append(*list(d.Scenario), f.name); rest != nil {
			rest(d)
		}
	}
	f.remove = func(s *Scenario) {
		if at := slices.Index(*list(s), f.name); at >= 0 {
			*list(s) = slices.Concat((*list(s))[:at], (*list(s))[at+1:])
		}
	}
	return f
}

// namedWorkload completes the row of a workload in Scenario.Workloads. The simulator runs it with the method of the
// same name in sim/internal/workloads.
func namedWorkload(f feature) feature {
	return listed(func(s *Scenario) *[]string { return &s.Workloads }, f)
}

func (s *Scenario) drawFeatures(bounds size) {
	d, streams := &drawer{Scenario: s, size: bounds}, map[string]*rand.Rand{}
	for _, f := range features {
		stream := cmp.Or(f.stream, f.name)
		if streams[stream] == nil {
			streams[stream] = world.Stream(s.Seed, "draw/"+stream)
		}
		d.random = streams[stream]
		// The number is drawn even if the feature does not fit, so that the next rows of the stream get the same numbers.
		chosen := f.chance == always || d.random.Float64() < f.chance
		if chosen && f.possible(s) && !(f.turnsKnobs && s.hasRelease()) {
			f.draw(d)
		}
	}
}

func (s *Scenario) validateFeatures() error {
	var known Scenario // its lists have all names
	for _, f := range features {
		if f.list != nil {
			*f.list(&known) = append(*f.list(&known), f.name)
		}
		switch {
		case f.has == nil || !f.has(s):
		case f.fits != nil && !f.fits(s):
			return fmt.Errorf("scenario: %s needs %s", f.name, f.needs)
		case f.validate != nil:
			if err := f.validate(s); err != nil {
				return err
			}
		}
	}
	ordered := slices.DeleteFunc(slices.Clone(known.Losses), func(name string) bool { return !s.Loses(name) })
	if !slices.Equal(ordered, s.Losses) {
		return fmt.Errorf("scenario: losses is %q: allowed are %q, in this order", s.Losses, known.Losses)
	}
	return cmp.Or(validateList("incidents", s.Incidents, known.Incidents),
		validateList("workloads", s.Workloads, known.Workloads))
}

func validateList(field string, names, known []string) error {
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("scenario: %s has %q: must be one of %q", field, name, known)
		}
	}
	return nil
}

// Features names what a scenario has besides faults, in order of names.
func (s *Scenario) Features() []string {
	names := s.Workload.Features()
	for _, f := range features {
		if f.name != "" && f.has(s) {
			names = append(names, f.name)
		}
	}
	slices.Sort(names)
	return names
}

// FeatureSort describes a feature of clusters or operators. Those of clients are in workload.Plan.Features.
type FeatureSort struct{ Name, Description string }

// FeatureKinds returns these features, in order of names.
func FeatureKinds() (sorts []FeatureSort) {
	for _, f := range features {
		if f.name != "" {
			sorts = append(sorts, FeatureSort{f.name, f.about})
		}
	}
	slices.SortFunc(sorts, func(a, b FeatureSort) int { return cmp.Compare(a.Name, b.Name) })
	return sorts
}
