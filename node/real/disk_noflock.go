//go:build !unix || aix

package real

import (
	"fmt"
	"math"
	"os"
	"sync"

	"chasqui/node"
)

// held keeps the locks of this disk by name, where the system offers no lock that Go's standard library reaches. It
// excludes callers of the same disk, and not other processes.
type held struct {
	mu    sync.Mutex // guards names
	names map[string]bool
}

// lock takes the lock called name.
func (h *held) lock(_ *os.File, name string) (release func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.names[name] {
		return nil, fmt.Errorf("%w: held by this process", node.ErrLocked)
	}
	if h.names == nil {
		h.names = map[string]bool{}
	}
	h.names[name] = true
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.names, name)
	}, nil
}

// freeBytes always answers that there is room, because there is no portable way to ask. A write that finds no room
// returns an error.
func freeBytes(*os.File) (int64, error) { return math.MaxInt64, nil }
