package scenario

import "errors"

// Size is the size of a seed, which follows from its number.
type Size string

// The sizes of seeds.
const (
	Storm Size = "storm"
	Small Size = "small"
	Large Size = "large"
)

// Sizes returns all sizes of seeds.
func Sizes() []Size { return []Size{Storm, Small, Large} }

// SizeOf returns the size of a seed.
func SizeOf(seed uint64) Size {
	switch {
	case IsStorm(seed):
		return Storm
	case IsSmall(seed):
		return Small
	}
	return Large
}

// Seed returns the seed of this size with a number. The numbers of storms and small seeds wrap around at SmallSeeds.
func (s Size) Seed(number uint64) uint64 {
	switch s {
	case Storm:
		return StormSeeds + number%SmallSeeds
	case Small:
		return SmallSeeds + number%SmallSeeds
	}
	return number
}

// Mix has the percentages of storms and of small seeds in a batch. The other seeds are large.
type Mix struct{ Storms, Small int }

// DefaultMix returns the mix of "make sim". Storms get about 40 % of its CPU time. More would slow the search for bugs
// in features, which storms do not have. "sim mix" measures a mix.
func DefaultMix() Mix { return Mix{Storms: 45, Small: 36} }

// Validate returns an error unless the percentages are possible.
func (m Mix) Validate() error {
	if m.Storms < 0 || m.Small < 0 || m.Storms > 100-m.Small {
		return errors.New("the percentages of storms and small seeds must be at least 0, and together at most 100")
	}
	return nil
}

// Seed returns the seed at a place, from 0 on, of a batch. The seeds of each size count from the number first, and are
// spread evenly. A batch begins with a storm if it has any, and the first of its other seeds is small if any is.
func (m Mix) Seed(first, place uint64) uint64 {
	storms, isStorm := spread(place, m.Storms, 100)
	if isStorm {
		return Storm.Seed(first + storms)
	}
	place -= storms
	smalls, isSmall := spread(place, m.Small, 100-m.Storms)
	if isSmall {
		return Small.Seed(first + smalls)
	}
	return Large.Seed(first + place - smalls)
}

// spread chooses part of each whole places evenly. It returns how many it has chosen before a place, and whether it
// chooses that place.
func spread(place uint64, part, whole int) (before uint64, chosen bool) {
	among := func(places uint64) uint64 { return (places*uint64(part) + uint64(whole) - 1) / uint64(whole) }
	return among(place), among(place+1) > among(place)
}
