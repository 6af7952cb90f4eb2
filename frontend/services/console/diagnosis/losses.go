package diagnosis

import (
	"cmp"
	"slices"

	"chasqui/node/health"
)

// Each replica reports the lost messages of a queue in its own slot. This file turns these reports into one finding for
// the queue, which counts each slot once.

// addLoss adds the finding f, which a replica has reported with the given details.
func (d *Diagnosis) addLoss(f Finding, loss health.Loss) {
	f.Host = ""
	i := slices.IndexFunc(d.findings, f.isSame)
	if i < 0 {
		i = len(d.findings)
		d.findings = append(d.findings, f)
	}
	merged := &d.findings[i]
	if earlier(f.Since, merged.Since) {
		merged.Since = f.Since
	}

	at, known := slices.BinarySearchFunc(merged.losses, loss.Slot, func(l health.Loss, slot uint16) int {
		return cmp.Compare(l.Slot, slot)
	})
	if known {
		merged.losses[at] = betterReport(merged.losses[at], loss)
	} else {
		merged.losses = slices.Insert(merged.losses, at, loss)
	}
	var total health.Loss
	for i := range merged.losses {
		total.Add(&merged.losses[i])
	}
	merged.Text = total.Text()
}

// betterReport chooses between the reports of two replicas of a slot: the one that has found more, or else a complete
// one. The result has the notes of both.
func betterReport(a, b health.Loss) health.Loss {
	if b.Messages > a.Messages || (b.Messages == a.Messages && a.Incomplete) {
		a, b = b, a
	}
	a.AddNotes(b.Notes)
	return a
}
