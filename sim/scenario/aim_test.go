package scenario

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSmallSeedsAimAtEachOperationAndRepeatFaults(t *testing.T) {
	const seeds = 200
	aimed, repeated, drawn := map[Operation]int{}, 0, 0
	for seed := SmallSeeds; seed < SmallSeeds+seeds; seed++ {
		s, again := drawOnce(seed), false
		for i, f := range s.Faults {
			if f.Aim != nil {
				aimed[f.Aim.During]++
				if f.Kind != HalfOpen { // a pair seed drops connections once during an operation, and then all of them
					require.Greater(t, f.Aim.Times, 1)
				}
				require.GreaterOrEqual(t, f.At, s.anyFaultFrom())
			}
			again = again || f.For > 0 && slices.ContainsFunc(s.Faults[:i], func(earlier Fault) bool {
				return earlier.String() == f.String() && earlier.For == f.For && earlier.At+f.For < f.At
			})
		}
		drawn++
		if again {
			repeated++
		}
		var file bytes.Buffer
		require.NoError(t, s.Write(&file))
		read, err := Read(&file)
		require.NoError(t, err, "seed %d", seed)
		require.Equal(t, s.Faults, read.Faults)
		if testing.Short() && len(aimed) == len(Operations()) && repeated > drawn/5 {
			break
		}
	}
	require.Len(t, aimed, len(Operations()))
	require.Greater(t, repeated, drawn/5)
}

func TestTurnsAndOperationsNameFeaturesThatExist(t *testing.T) {
	var names []string
	for _, f := range allFeatures() {
		names = append(names, f.name)
	}
	for _, row := range turns {
		require.Subset(t, names, row.features)
	}
	for _, row := range operationRows {
		require.Subset(t, names, row.features)
	}
}

// Two cores run more than 160 seeds of the default mix in half an hour.
func TestEachBatchOfHalfAnHourHasAllTurns(t *testing.T) {
	for _, first := range []uint64{1, 20270516} {
		met := map[*turn]bool{}
		for place := range uint64(160) {
			if seed := DefaultMix().Seed(first, place); IsSmall(seed) && turnOf(seed) != nil && !isPairSeed(seed) {
				row, s := turnOf(seed), drawOnce(seed)
				met[row] = true
				require.Subset(t, s.Features(), row.features, "seed %d", seed)
				require.True(t, row.fits == nil || row.fits(s), "seed %d", seed)
			}
		}
		require.Len(t, met, len(turns))
	}
}

func TestBadAimsAndRelapsesAreRefused(t *testing.T) {
	for text, f := range map[string]Fault{
		"only a fault with an aim": {Kind: Kill},
		`aims at "lunch"`:          {Kind: Kill, Aim: &Aim{During: "lunch", Times: 1}},
		"wipe cannot have an aim":  {Kind: Wipe, Aim: &Aim{During: Backup, Times: 1}},
		"an aim needs 1 to":        {Kind: Kill, Aim: &Aim{During: Backup}},
		"a delay of 0 to":          {Kind: Kill, Aim: &Aim{During: Backup, Times: 1, After: -time.Second}},
	} {
		s := Steady()
		f.On = []string{Actor}
		s.Faults = []Fault{f}
		require.ErrorContains(t, s.Validate(), text)
	}
	for _, r := range []Relapse{{Group: "slot-9", Kind: Cut}, {Group: "catalog", Kind: Kill},
		{Group: "catalog", Kind: Pause, OneLink: true}} {
		s := Steady()
		s.Relapse = &r
		require.ErrorContains(t, s.Validate(), "relapse is")
	}
}
