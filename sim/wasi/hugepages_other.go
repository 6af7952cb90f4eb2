//go:build unix && !linux && !wasip1

package wasi

// preferHugePages does nothing, because only Linux takes such advice.
func preferHugePages([]byte) {}
