package wakeup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNotificationsBeforeAWaitCountAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		signal := New()
		signal.Notify()
		signal.Notify()
		require.True(t, signal.Wait(ctx))
		require.False(t, signal.Wait(ctx))
	})
}
