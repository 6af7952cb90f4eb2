//go:build unix

package commands_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestAnImplicitDeadLetterQueueCanBeDeclaredWithEitherRetention(t *testing.T) {
	const conflict = "a different value for attribute "
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create t")
		d.Write("q.yaml", "queues: {q: {dlq: by-file}}")
		for _, test := range []struct{ dead, command string }{
			{"by-create", "queue create q --dlq by-create"},
			{"by-create.fifo", "queue create q.fifo --dlq by-create.fifo"},
			{"by-set", "queue set q --dlq by-set"},
			{"by-topic", "topic subscribe t q --dead-letter by-topic"},
			{"by-file", "queue apply q.yaml"},
		} {
			d.Run(test.command)
			declare := "queue create " + test.dead + " MessageRetentionPeriod="
			for _, retention := range []string{"4d", "14d", "4d VisibilityTimeout=30"} {
				d.Run(declare + retention)
				require.Regexp(d, "MessageRetentionPeriod +1209600", d.Run("queue show "+test.dead))
			}
			require.Contains(d, d.Said(declare+"1d"), conflict+"MessageRetentionPeriod")
			require.Contains(d, d.Said(declare+"4d VisibilityTimeout=5"), conflict+"VisibilityTimeout")

			d.Run("queue set " + test.dead + " VisibilityTimeout=5")
			d.Run(declare + "4d")
			d.Run("queue set " + test.dead + " MessageRetentionPeriod=14d")
			require.Contains(d, d.Said(declare+"4d"), conflict+"MessageRetentionPeriod")
		}

		d.Write("q.yaml", "queues: {q: {dlq: declared}, declared: {messageRetentionPeriod: 14d}}")
		d.Run("queue apply q.yaml")
		d.Run("queue create explicit MessageRetentionPeriod=14d")
		d.Run("queue set q --dlq explicit")
		for _, dead := range []string{"declared", "explicit"} {
			require.Contains(d, d.Said("queue create "+dead+" MessageRetentionPeriod=4d"), conflict)
		}
	})
}

func TestSizesOfQueuesMayHaveUnits(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Write("q.yaml", "queues: {a: {maximumMessageSize: 256KB}, b: {retention: log, retentionBytes: 1T}}")
		d.Run("queue apply q.yaml")
		d.Run("queue create c -a MaximumMessageSize=256KiB")
		require.Regexp(d, "MaximumMessageSize +256000", d.Run("queue show a"))
		require.Regexp(d, "ChasquiRetentionBytes +1099511627776", d.Run("queue show b"))
		require.Regexp(d, "MaximumMessageSize +262144", d.Run("queue show c"))
	})
}

func TestTheWayBackWarnsOfASecondDelay(t *testing.T) {
	for _, test := range []struct{ old, here, want string }{
		{"8", "5", "delayed twice: for 5s here, and for 8s at the old queue"},
		{"8", "0", "the old queue delays each message of q for 8s"},
		{"0", "5", ""},
	} {
		s := newTwoServices(t, "q", "us-east-1", map[string]string{"DelaySeconds": test.old},
			map[string]string{"DelaySeconds": test.here, "VisibilityTimeout": "60"})
		said, code := s.run("move back q --to old")
		require.Zero(t, code, said)
		require.Contains(t, said, test.want)
		if test.want == "" {
			require.NotContains(t, said, "delay")
		}
	}
}
