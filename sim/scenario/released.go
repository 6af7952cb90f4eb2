package scenario

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Release is a released version of the program. Each later version opens what it stored.
type Release struct {
	// Commit is the one that was released.
	Commit string
	// Level is the release's format level (package node/level).
	Level int
}

//go:embed released.txt
var released string

// Releases returns the released versions, the oldest first.
func Releases() []Release { return slices.Clone(parsedReleases()) }

// parsedReleases reads released.txt only once, because each draw of a scenario asks for the releases many times.
var parsedReleases = sync.OnceValue(func() []Release {
	var all []Release
	for line := range strings.Lines(released) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var r Release
		if _, err := fmt.Sscan(line, &r.Commit, &r.Level); err != nil {
			panic(fmt.Sprintf("released.txt, line %q: %v", line, err))
		}
		all = append(all, r)
	}
	return all
})

// lastRelease returns the only released version that works in one cluster with this one.
func lastRelease() Release {
	all := Releases()
	return all[len(all)-1]
}

// Name returns what Scenario.Versions calls the version.
func (r Release) Name() string { return r.Commit[:8] }

// ReleaseOf returns the released version that Scenario.Versions names. ok is false if it is VersionNext, or none.
func ReleaseOf(version string) (_ Release, ok bool) {
	all := Releases()
	if version == VersionPrevious {
		return lastRelease(), true
	}
	i := slices.IndexFunc(all, func(r Release) bool { return r.Name() == version })
	if i < 0 {
		return Release{}, false
	}
	return all[i], true
}
