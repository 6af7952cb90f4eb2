//go:build !unix && !wasip1

package wasi

import "github.com/tetratelabs/wazero/experimental"

// This file provides the linear memory of WebAssembly instances on systems without mmap. It uses Go's heap.
// memory_unix.go has the faster version.

// A build that omits wazero's bounds checks needs an inaccessible guard region after the memory, and sets guardBytes
// above 0. Heap memory cannot have such a region. So the declaration below makes that build fail to compile, because
// only 0 is a valid index.
var _ = [1]bool{}[guardBytes]

// memoryAllocator allocates the linear memory of one instance.
type memoryAllocator struct {
	limitBytes uint64
	memory     linearMemory
	err        error // always nil here; the Unix version sets it
}

var _ experimental.MemoryAllocator = (*memoryAllocator)(nil)

// Allocate returns an empty memory that can grow to the limit.
func (a *memoryAllocator) Allocate(_, maximum uint64) experimental.LinearMemory {
	a.memory.limitBytes = min(maximum, a.limitBytes)
	return &a.memory
}

// linearMemory is the memory of one instance.
type linearMemory struct {
	limitBytes uint64
	bytes      []byte
}

// Reallocate grows the memory, or returns nil at the limit.
func (m *linearMemory) Reallocate(size uint64) []byte {
	if size > m.limitBytes {
		return nil
	}
	m.bytes = append(m.bytes, make([]byte, size-uint64(len(m.bytes)))...)
	return m.bytes
}

// Free leaves the memory to the garbage collector.
func (m *linearMemory) Free() { m.bytes = nil }

// releaseUnusedMemory does nothing, because Free keeps no memory.
func releaseUnusedMemory() {}

// initialData is the initial content of the memory of each instance of a program.
type initialData struct {
	bytes []byte
	size  uint32
}

func newInitialData(data []byte) (*initialData, error) {
	return &initialData{bytes: data, size: uint32(len(data))}, nil
}

// place copies the data to the start of an instance's memory.
func (d *initialData) place(m *linearMemory) error {
	copy(m.bytes, d.bytes)
	return nil
}
