package cli

import (
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// If this test fails, SIGTERM ends the process.
func TestTheEchoOfASignalIsIgnoredAfterRelease(t *testing.T) {
	runtime.LockOSThread() // a signal that a thread sends to itself is handled before the call returns
	defer runtime.UnlockOSThread()
	terminate := func() { require.NoError(t, syscall.Tgkill(os.Getpid(), syscall.Gettid(), syscall.SIGTERM)) }

	ctx, release := UntilSignal()
	terminate()
	<-ctx.Done()
	release()
	terminate()
}
