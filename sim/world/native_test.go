package world

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAThreadThatIsStoppedEndsAtADeferredSleep(t *testing.T) {
	w := New(1, DefaultConfig())
	client := w.AddHost(HostSpec{Name: "client", IP: "10.0.0.1"}).BootNative()
	cleanedUp := false
	client.Go("sleeper", func() {
		defer func() { cleanedUp = true }()
		defer client.Sleep(time.Second)
		client.Sleep(time.Hour)
	})
	require.NoError(t, w.Run(time.Minute, nil))
	require.NotPanics(t, w.Close)
	require.True(t, cleanedUp)
}
