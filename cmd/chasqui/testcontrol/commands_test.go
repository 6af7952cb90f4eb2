//go:build unix

package testcontrol_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

func TestRelativeTimesCountBackFromTheAdvancedTime(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.Run("queue create kept -a ChasquiKeepDeleted=1d")
		s.Run("queue create events -a ChasquiRetention=log")
		s.Run("queue create reader -a ChasquiLog=events")
		var middle time.Time
		for _, word := range []string{"early", "late"} {
			middle = s.advance("0s").Now
			s.Run("queue create " + word)
			s.Run("msg send kept " + word)
			s.Run("msg receive kept --delete")
			s.Run("msg send kept " + word)
			s.Run("msg receive kept --visibility 12h")
			s.Run("msg send events " + word)
			s.advance("1h")
		}

		for _, command := range []string{"msg peek kept", "msg peek kept --deleted", "msg replay kept --dry-run", "audit"} {
			recent := s.Run(command + " --since 90m")
			require.Contains(s, recent, " late", command)
			require.NotContains(s, recent, " early", command)
			older := s.Run(command + " --until 90m")
			require.Contains(s, older, " early", command)
			require.NotContains(s, older, " late", command)
		}
		before := middle.Add(-time.Second).Format(time.RFC3339) // --until includes the whole second
		require.Contains(s, s.Run("msg replay kept --dry-run --again --until "+before), "found 1 ")

		for _, to := range []string{"90m", middle.Add(-time.Minute).Format(time.RFC3339)} {
			s.Run("log seek reader --to " + to)
			received := s.receive("reader", 1)
			require.Len(s, received, 1, to)
			require.Equal(s, "late", *received[0].Body)
		}
		future := middle.Add(2 * time.Hour).Format(time.RFC3339)
		require.Contains(s, s.Rejects(cli.ExitMisused, "log seek reader --to "+future), "in the future")
	})
}

func TestAnAccessKeyIsDeletedOnlyAfterItsRealExpiry(t *testing.T) {
	run(t, "--test-control --auth on", func(s server) {
		s.Run("key create --root --ttl 1m --file temporary")
		key := drill.KeyIn(s.Read("temporary"))
		s.Run("test advance 90d")
		s.Run("key create --root --ttl 1h --file second")
		s.Run("queue ls --access-key " + key[0] + " --secret-key " + key[1])
		require.Contains(s, s.Run("key ls"), key[0])

		time.Sleep(time.Minute)
		s.Run("key create --root --ttl 1h --file third")
		require.NotContains(s, s.Run("key ls"), key[0])
	})
}
