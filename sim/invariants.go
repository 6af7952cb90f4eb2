package sim

import (
	"fmt"

	"chasqui/sim/disk"
)

func (r *run) reportViolation(rule, text string) {
	if r.restored && rule != ruleBackup { // the rules are about the cluster before
		return
	}
	r.result.Violate(r.world.Now(), rule, text)
}

// verifyJournals checks that journals can be read to their ends, but for those of hosts whose disks were given wrong
// bytes.
func (r *run) verifyJournals() {
	for _, m := range r.members {
		if m.disk == nil || m.harm == damaged || m.host.Incarnation() == 0 {
			continue
		}
		r.checked["journal-verifies"]++
		if err := disk.VerifyJournal(m.disk.View()); err != nil {
			r.reportViolation("journal-verifies", fmt.Sprintf("%s: %v", m.spec.Name, err))
		}
	}
}
