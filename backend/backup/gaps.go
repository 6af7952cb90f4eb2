package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// A segment that no host can read must not cost the backup of all other messages. The backup leaves it out, and names
// the gap.

// Gap says how many messages of a queue a backup lacks.
type Gap struct {
	Queue    string `json:"queue"`
	Messages int    `json:"messages"`
}

func (g *Gap) failure() Failure {
	return Failure{g.Queue, fmt.Sprintf("%d of its messages could not be backed up, because they were damaged or "+
		"missing on all reachable hosts", g.Messages)}
}

// omissions returns what could not be backed up.
func (m *Manifest) omissions() (all []Failure) {
	for _, name := range m.LeftOut {
		all = append(all, Failure{name, "it could not be backed up"})
	}
	for i := range m.Gaps {
		all = append(all, m.Gaps[i].failure())
	}
	return all
}

// doubtPatience is how long a backup waits for a host that may have a segment.
const doubtPatience = 20 * time.Second

// errDoubtfulGap makes a backup start over once. The other hosts may have deleted the segment since the capture.
var errDoubtfulGap = errors.New("some messages are damaged or missing on all reachable hosts")

// readPart returns a part of a captured partition, without the messages that no host can read.
func (t *taking) readPart(ctx context.Context, slot uint16, id queue.PartitionID,
	from queue.CaptureCursor) (*queue.CapturedPart, error) {
	for until := t.Host.Clock.Now().Add(doubtPatience); ; {
		limited, cancel := context.WithTimeout(ctx, silenceMax)
		part, err := t.Slots.ReadIntact(limited, slot, t.id, id, from)
		cancel()
		if err != nil || !part.Doubtful || t.acceptsDoubt {
			return &part.CapturedPart, err
		}
		if t.Host.Clock.Now().After(until) || node.Wait(ctx, t.Host.Clock, tryPause) != nil {
			return nil, fmt.Errorf("%s: %w", shown(t.byID[id.Queue]), errDoubtfulGap)
		}
	}
}

// noteGap adds lost messages of a partition to the manifest.
func (t *taking) noteGap(id queue.PartitionID, messages int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, name := &t.manifest, shown(t.byID[id.Queue])
	at, found := slices.BinarySearchFunc(m.Gaps, name, func(g Gap, name string) int { return cmp.Compare(g.Queue, name) })
	if !found {
		m.Gaps = slices.Insert(m.Gaps, at, Gap{Queue: name})
	}
	m.Gaps[at].Messages += messages
}

// gapsError names the gaps. It is nil if there are none.
func (m *Manifest) gapsError() error {
	var all []error
	for i := range m.Gaps {
		f := m.Gaps[i].failure()
		all = append(all, fmt.Errorf("%s: %s; see chasqui status for details", f.Name, f.Cause))
	}
	return errors.Join(all...)
}
