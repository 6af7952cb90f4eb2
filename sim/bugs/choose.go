package bugs

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// Nights is the number of nights in which the nightly run hunts all bugs.
const Nights = 14

// lot is a number that depends only on the name. So a new bug does not change the turn of the others.
func (b *Bug) lot() uint64 {
	sum := sha256.Sum256([]byte(b.Name))
	return binary.BigEndian.Uint64(sum[:])
}

// Night returns the first day, from 0 on, on which the nightly run hunts the bug.
func (b *Bug) Night() uint64 { return b.lot() % Nights }

// DueOn reports whether the nightly run hunts the bug on the day with a number.
func (b *Bug) DueOn(day uint64) bool { return !b.Aid() && b.Night() == day%Nights }

// SharedOn returns the bugs that one program can have for the hunts of a day: those that are due, that seeds must find,
// and that BuildSwitched accepts. Build says what source and workDir are.
func SharedOn(source, workDir string, day uint64) (shared []Bug, err error) {
	o, err := newOverlay(source, workDir, Aids())
	if err != nil {
		return nil, err
	}
	for _, bug := range o.all {
		if !bug.DueOn(day) || bug.Test != "" {
			continue
		}
		switchable, err := o.switchable(&bug)
		if err != nil {
			return nil, err
		}
		if switchable {
			shared = append(shared, bug)
		}
	}
	return shared, nil
}

// switchable reports whether BuildSwitched accepts a bug.
func (o *overlay) switchable(bug *Bug) (bool, error) {
	err := o.findSwitches(bug, map[string][]insertion{})
	if err != nil && !errors.Is(err, errNoSwitch) {
		return false, fmt.Errorf("bug %s: %w", bug.Name, err)
	}
	return err == nil, nil
}

// Sample returns the bugs whose names have the lowest SHA-256, among the bugs that drawn seeds must find and that
// BuildSwitched accepts. Build says what source and workDir are.
func Sample(source, workDir string, count int) (sample []Bug, err error) {
	o, err := newOverlay(source, workDir, Aids())
	if err != nil {
		return nil, err
	}
	slices.SortFunc(o.all, func(a, b Bug) int { return cmp.Compare(a.lot(), b.lot()) })
	for _, bug := range o.all {
		if bug.Aid() || bug.Test != "" || bug.Scenario != "" {
			continue
		}
		switchable, err := o.switchable(&bug)
		if err != nil {
			return nil, err
		}
		if !switchable {
			continue
		}
		if sample = append(sample, bug); len(sample) == count {
			return sample, nil
		}
	}
	return nil, fmt.Errorf("a sample can have 1 to %d bugs", len(sample))
}
