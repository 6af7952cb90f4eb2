package health

import (
	"slices"

	"chasqui/node/level"
)

// unreleasedCodes has the codes that the last release does not know. Each release empties it.
var unreleasedCodes = []Code{DeadLetterQueueMissing, DeclarationSkipped, MoveTaskFailed, TopicKept}

// Level returns the lowest level of a binary that knows the code, or 0 if all supported binaries know it.
func (c Code) Level() int {
	if slices.Contains(unreleasedCodes, c) {
		return level.Supported().Oldest + 1
	}
	return 0
}

// waitsAt reports whether hosts withhold the code in a cluster of a level. The last release takes an unknown code for
// critical, so a harmless problem would stop an upgrade.
func (c Code) waitsAt(clusterLevel int) bool {
	return !c.Unhealthy() && !c.IsPastLoss() && clusterLevel < c.Level()
}
