package fields

import (
	"cmp"
	"slices"
	"strings"
)

// Comparison says what dead letters have in common.
type Comparison struct {
	// Dead and Waiting are how many messages were compared.
	Dead    int `json:"dead"`
	Waiting int `json:"waiting"`
	// Apart says that the traits set the dead letters apart from the messages that wait. Otherwise the traits are what
	// nearly all dead letters have.
	Apart  bool    `json:"apart"`
	Traits []Trait `json:"traits"`
}

// Trait is a condition that many dead letters meet.
type Trait struct {
	Condition
	// Dead and Waiting are how many messages have the trait.
	Dead    int `json:"dead"`
	Waiting int `json:"waiting"`
}

const (
	// apartLeast is the part of the dead letters that a field must set apart from the messages that wait.
	apartLeast = 0.5
	// nearlyAll is the part of the dead letters that share a value if nothing sets them apart. One may have died of
	// something else.
	nearlyAll = 0.95
	// traitsMax is how many traits a comparison has.
	traitsMax = 20
)

// Compare compares the fields of dead letters, as Of returns them, with those of messages that wait.
func Compare(dead, waiting [][]Field) Comparison {
	c := Comparison{Dead: len(dead), Waiting: len(waiting), Traits: []Trait{}}
	if len(dead) < 2 { // one has everything in common with itself
		return c
	}
	traits := traitsOf(dead, waiting)
	if len(waiting) > 0 {
		if c.Traits = apart(traits, len(dead), len(waiting)); len(c.Traits) > 0 {
			c.Apart = true
			return c
		}
	}
	for _, t := range traits {
		isUsual := t.Missing || t.Name == form || t.Name == topicField // of all messages in most queues
		if float64(t.Dead) >= nearlyAll*float64(len(dead)) && !isUsual && len(c.Traits) < traitsMax {
			c.Traits = append(c.Traits, t)
		}
	}
	return c
}

// traitsOf counts all traits, in the order of their names.
func traitsOf(dead, waiting [][]Field) []Trait {
	counts, with := map[Field]*Trait{}, map[string]*Trait{} // with counts the messages that have a field
	count := func(messages [][]Field, number func(*Trait) *int) {
		for _, all := range messages {
			for i, f := range all {
				if counts[f] == nil {
					counts[f] = &Trait{Condition: Condition{Field: f}}
				}
				if with[f.Name] == nil {
					with[f.Name] = &Trait{Condition: Condition{Field{Name: f.Name}, true}}
				}
				*number(counts[f])++
				if i == 0 || all[i-1].Name != f.Name {
					*number(with[f.Name])++
				}
			}
		}
	}
	count(dead, func(t *Trait) *int { return &t.Dead })
	count(waiting, func(t *Trait) *int { return &t.Waiting })
	var traits []Trait
	for _, t := range counts {
		traits = append(traits, *t)
	}
	for _, t := range with {
		t.Dead, t.Waiting = len(dead)-t.Dead, len(waiting)-t.Waiting
		traits = append(traits, *t)
	}
	slices.SortFunc(traits, func(a, b Trait) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(b.Dead, a.Dead), strings.Compare(a.Value, b.Value))
	})
	return traits
}

// apart returns the traits that dead letters have and messages that wait do not, the clearest field first.
func apart(traits []Trait, dead, waiting int) (found []Trait) {
	least := max(2, dead/20) // a number that each message has of its own sets nothing apart
	clear := map[string]float64{}
	for _, t := range traits {
		// A few messages that wait prove little, so one more counts that has the trait, and one that has not.
		difference := float64(t.Dead)/float64(dead) - float64(t.Waiting+1)/float64(waiting+2)
		if t.Dead >= least && difference > 0 {
			clear[t.Name] += difference
			found = append(found, t)
		}
	}
	found = slices.DeleteFunc(found, func(t Trait) bool { return clear[t.Name] < apartLeast })
	slices.SortStableFunc(found, func(a, b Trait) int { return cmp.Compare(clear[b.Name], clear[a.Name]) })
	return found[:min(len(found), traitsMax)]
}
