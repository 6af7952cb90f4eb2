package partitions

import (
	"context"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Migrator connects a slot to the rest of the cluster while it migrates a partition to another slot. Package slot uses
// it to send commands to the other slot, and to ask the catalog where the partition is. Its methods may be called
// concurrently.
type Migrator struct {
	Catalog *metadata.Client
	Backend Backend
}

// Do executes a command in another slot.
func (m *Migrator) Do(ctx context.Context, slot uint16, c *queue.Command) (*queue.Result, error) {
	return m.Backend.Do(ctx, backend.Call{}, slot, c)
}

// Locate asks the catalog for the slot and the latest settings of a partition. account and name identify the
// partition's queue. In the result, Configure is the command that brings the partition up to date.
func (m *Migrator) Locate(ctx context.Context, id queue.PartitionID, account,
	name string) (backend.Location, error) {
	found, err := m.Catalog.LocateQueue(ctx, account, name, id.Queue)
	if err != nil {
		return backend.Location{}, err
	}
	location := backend.Location{Migrates: found.Migrating, AsOf: found.AsOf}
	// Without a record, the queue is permanently deleted, and location.Configure stays nil.
	if found.Queue == nil || int(id.Partition) >= len(found.Queue.Slots) {
		return location, nil
	}
	record := *found.Queue // a copy, so that the settings can say at which version of the catalog they were read
	record.AsOf = found.AsOf
	location.Slot = record.Slots[id.Partition]
	location.Configure = configureCommand(&record)
	location.Configure.Partition = id
	return location, nil
}

// configureCommand returns the command that tells a partition its queue's settings, or that the queue is deleted.
func configureCommand(record *catalog.Queue) *queue.Command {
	if record.RestoreMs > 0 { // the queue is deleted, but can still be restored
		return dropCommand(record)
	}
	return &queue.Command{Kind: queue.KindConfigure, Settings: SettingsOf(record)}
}

// dropCommand returns the command that tells a partition that its queue is deleted. If the queue can be restored, the
// partition keeps its messages a little longer than the catalog keeps the record.
func dropCommand(record *catalog.Queue) *queue.Command {
	drop := &queue.Command{Kind: queue.KindDrop}
	if record.RestoreMs > 0 {
		keepMs := record.RestoreMs + catalog.KeepMargin.Milliseconds()
		drop.SoftDelete = &queue.SoftDelete{Settings: *SettingsOf(record), KeepMs: keepMs}
	}
	return drop
}
