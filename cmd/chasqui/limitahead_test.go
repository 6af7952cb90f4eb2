//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
)

// The notice about a cap stands for limit-ahead, which needs a much larger backlog.
func TestANoticeOfTheNextLevelIsShownAndDoesNotHoldUpTheUpgrade(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		require.Equal(d, health.LimitAhead.Level(), health.CapNear.Level())
		d.found(3, fmt.Sprint("--hold-level --found-level ", health.CapNear.Level()-1))
		d.run("queue create q")
		d.run("account set " + account + " --queue q --queue-bytes 64KiB")
		d.run("msg send q " + strings.Repeat("x", 60_000))
		d.awaitFindings(func(found map[string]string) error {
			if found[string(health.CapNear)] == "" {
				return fmt.Errorf("the status has only %v", found)
			}
			return nil
		})
		require.Contains(d, d.run("status"), "91 % of its cap", "and it exits with 0")
	})
}
