package workloads

import (
	"math/rand/v2"
	"strings"

	"chasqui/node/virtual/abi"
	"chasqui/sim/internal/cluster"
)

// The steps of an adoption are recognized by their disk operations. cmd/chasqui/datadir/adoption.go explains them.

const adoptingDirectory, beforeAdoptionDirectory = "adopting", "before-adoption"

// The steps in their order, as indexes of adoptionSteps.
const (
	stepDiscard = iota + 1
	stepBegin
	stepBackUp
	stepRestore
	stepCopy
	stepLevel
	stepCommit
	stepMoveOld
	stepMoveNew
	stepKeepOld
	stepCleanUp
)

// adoptionStep begins with an operation on a name that has a prefix. For a rename, the new name has newPrefix.
type adoptionStep struct {
	name              string
	op                abi.DiskOp
	prefix, newPrefix string
	// calls is about the number of disk operations in the step.
	calls int
	// mayBeFirst is true if a process can begin with the step. Other steps follow only the step before them.
	mayBeFirst bool
}

var adoptionSteps = [...]adoptionStep{
	stepDiscard: {name: "discard an earlier attempt", op: abi.DiskRemove, prefix: "adopting", calls: 40, mayBeFirst: true},
	stepBegin:   {name: "create its directory", op: abi.DiskMakeDir, prefix: "adopting/dev", calls: 4, mayBeFirst: true},
	stepBackUp:  {name: "back up", op: abi.DiskCreate, prefix: "adopting/backup/", calls: 60},
	stepRestore: {name: "restore", op: abi.DiskCreate, prefix: "adopting/new/", calls: 400},
	stepCopy:    {name: "copy the small files of dev", op: abi.DiskCreate, prefix: "adopting/dev/", calls: 30},
	stepLevel:   {name: "replace the level", op: abi.DiskRename, prefix: "adopting/new/level", calls: 3},
	stepCommit:  {name: "commit", op: abi.DiskRename, prefix: "adopting/new/identity", calls: 4},
	stepMoveOld: {name: "move the old files", op: abi.DiskRename, newPrefix: "adopting/dev/", calls: 6, mayBeFirst: true},
	stepMoveNew: {name: "move the new files", op: abi.DiskList, prefix: "adopting/new", calls: 14},
	stepKeepOld: {name: "rename the old directory", op: abi.DiskRename, newPrefix: beforeAdoptionDirectory, calls: 3},
	stepCleanUp: {name: "clean up", op: abi.DiskRemove, prefix: "adopting", calls: 40},
}

// drawAdoptionSteps returns the steps at which attempts crash, one after the other. It leaves some out, because the
// next attempt may sync what a crash would otherwise lose at a later step.
func drawAdoptionSteps(random *rand.Rand) (steps []int) {
	for _, step := range []int{stepBegin, stepBackUp, stepRestore, stepCopy, stepDiscard, stepLevel, stepCommit,
		stepMoveOld, stepMoveNew, stepKeepOld, stepCleanUp} {
		if random.IntN(2) == 0 {
			steps = append(steps, step)
		}
	}
	return steps
}

// adoptionAim follows one process, which must crash some calls after it has begun the target step or a later one.
type adoptionAim struct {
	target, calls int
	// step is the latest step that the process has begun, or 0.
	step int
}

// isDue is told of each disk operation, and reports whether the crash must follow it. It does so at the latest when the
// step after the target begins.
func (a *adoptionAim) isDue(call cluster.DiskCall) bool {
	for next := a.step + 1; next < len(adoptionSteps); next++ {
		s := &adoptionSteps[next]
		isPossible := next == a.step+1 || (a.step == 0 && s.mayBeFirst)
		if isPossible && call.Op == s.op && strings.HasPrefix(call.Name, s.prefix) &&
			strings.HasPrefix(call.NewName, s.newPrefix) {
			a.step = next
			break
		}
	}
	if a.step == a.target {
		a.calls--
	}
	return a.step > a.target || a.calls < 0
}
