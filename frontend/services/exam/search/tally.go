package search

import (
	"fmt"
	"math/big"
)

// Tally is how many of some runs have failed.
type Tally struct{ Failed, Runs int }

func (t *Tally) add(failed bool) {
	t.Runs++
	if failed {
		t.Failed++
	}
}

// mostly reports whether more runs have failed than passed.
func (t Tally) mostly() bool { return 2*t.Failed > t.Runs }

func sum(tallies []Tally) (all Tally) {
	for _, t := range tallies {
		all.Failed, all.Runs = all.Failed+t.Failed, all.Runs+t.Runs
	}
	return all
}

// String returns a text such as "5 of 5 runs".
func (t Tally) String() string {
	if t.Runs == 1 {
		return fmt.Sprintf("%d of 1 run", t.Failed)
	}
	return fmt.Sprintf("%d of %d runs", t.Failed, t.Runs)
}

// chanceMax is how probable it may be that a proven difference is an accident.
const chanceMax = 0.02

// differs reports whether runs with some steps fail more often than those without, and not by accident. It is Fisher's
// exact test: if the steps made no difference, so many of all failures would seldom be among the runs with them. Five
// failures of five are enough against none of three, and five of twelve against none of twelve.
func differs(with, without Tally) bool {
	failed := int64(with.Failed + without.Failed)
	rest := int64(without.Runs)
	ways := new(big.Int)
	for among := int64(with.Failed); among <= min(failed, int64(with.Runs)); among++ {
		if failed-among <= rest {
			ways.Add(ways, new(big.Int).Mul(
				new(big.Int).Binomial(int64(with.Runs), among), new(big.Int).Binomial(rest, failed-among)))
		}
	}
	all := new(big.Int).Binomial(int64(with.Runs)+rest, failed)
	chance, _ := new(big.Rat).SetFrac(ways, all).Float64()
	return with.Failed > 0 && chance <= chanceMax
}
