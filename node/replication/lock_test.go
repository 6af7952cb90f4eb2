package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Each caller holds the lock for a second. Readers share it, and none passes a writer that waits.
func TestALongLockServesItsCallersInOrderWhileTimeGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l fifoLock
		const callers = "rrwrrwwr"
		began, got := time.Now(), make([]int, len(callers))
		for i, kind := range callers {
			lock, unlock := l.RLock, l.RUnlock
			if kind == 'w' {
				lock, unlock = l.Lock, l.Unlock
			}
			go func() {
				lock()
				defer unlock()
				got[i] = int(time.Since(began) / time.Second)
				time.Sleep(time.Second)
			}()
			synctest.Wait()
		}
		l.Lock()
		require.Equal(t, []int{0, 0, 1, 2, 2, 3, 4, 5}, got)
		l.Unlock()
		require.Panics(t, l.Unlock)
		require.Panics(t, l.RUnlock)
	})
}
