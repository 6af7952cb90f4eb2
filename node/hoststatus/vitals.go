package hoststatus

import (
	"time"

	"chasqui/node/msgpack"
)

// Vitals are the resource figures of a process. They are sent with its heartbeats.
type Vitals struct {
	// Version is the version of the program, and Level is the highest feature level that it supports (package level).
	Version string
	Level   int
	// FreeBytes is the free room on the disk of the data folder, and JournalBytes what the journal takes of it. LastSync
	// is how long it took to make the latest write durable. All three are 0 for a host without data.
	FreeBytes, JournalBytes int64
	LastSync                time.Duration // in whole microseconds on the wire
	// MemoryBytes is the memory that messages take, and MemoryMax that above which the host refuses sends; 0 if there is
	// no limit. Only backend hosts have them.
	MemoryBytes, MemoryMax int64
	// Busy is the host's recent CPU utilization in percent. Hosts send it from the feature level that introduced cells.
	Busy int
	// BootID is node.Host.BootID.
	BootID string
}

// Fields implements msgpack.Record.
func (v *Vitals) Fields(f *msgpack.Fields) {
	later := f.Begin(7, v.Busy > 0, v.BootID != "")
	f.Cut(&v.Version, textMax)
	f.Int64(&v.FreeBytes)
	f.Int64(&v.JournalBytes)
	f.Duration(&v.LastSync, time.Microsecond)
	f.Int64(&v.MemoryBytes)
	f.Int64(&v.MemoryMax)
	f.Int(&v.Level)
	if later > 0 {
		f.Number(&v.Busy, 100)
	}
	if later > 1 {
		f.Cut(&v.BootID, textMax)
	}
}
