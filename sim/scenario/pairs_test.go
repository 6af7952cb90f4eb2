package scenario

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestSeedsMeetEveryPair fails if a draw keeps two things apart without a reason, or if a reason is out of date.
func TestSeedsMeetEveryPair(t *testing.T) {
	if testing.Short() {
		t.Skip("draws 100,000 seeds, because a few features are in one seed of 200")
	}
	unmet := Unmet(1, 100_000)
	assert.Empty(t, slices.DeleteFunc(slices.Clone(unmet), func(p Pair) bool { return p.Apart != "" }),
		"no seed has these pairs")
	for _, row := range apart {
		for a := range strings.FieldsSeq(row.some) {
			for b := range strings.FieldsSeq(row.others) {
				assert.True(t, slices.ContainsFunc(unmet, func(p Pair) bool {
					return p.Feature == a && p.Other == b || p.Feature == b && p.Other == a
				}), "seeds have %s together with %s", a, b)
			}
		}
	}
	require.Contains(t, Unmet(1, 1), Pair{Feature: "backups", Other: "cells"}, "one seed does not meet much")
}
