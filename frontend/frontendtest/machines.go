package frontendtest

import (
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// A World has its state machines behind interfaces, and none of its methods names their types. Otherwise each package
// that uses a World would compile their generic sets again, which takes seconds: see backend/queue/doc.go.

// Slot is what tests need of a *queue.State.
type Slot interface {
	Apply(nowMs int64, operations [][]byte) []any
	SetLevel(level int)
	Settings(id queue.PartitionID) (queue.Settings, bool)
	Totals() queue.Totals
	UsageNow() (records []byte, hour int64)
}

// Catalog is what tests need of a *catalog.Catalog.
type Catalog interface {
	Queue(account, name string) (*catalog.Queue, bool)
	Identity(id catalog.IdentityID) (*catalog.Identity, bool)
	Events(account string, after uint64, limit int) (events []*catalog.Event, more bool)
	DataKeys(account string) []*catalog.DataKey
	AllDataKeys(account, kms string, limit int) (keys []*catalog.DataKey, more bool)
}

func stateOf(w *World, slot uint16) *queue.State { return w.Slots[slot].(*queue.State) }

func catalogOf(w *World) *catalog.Catalog { return w.Catalog.(*catalog.Catalog) }
