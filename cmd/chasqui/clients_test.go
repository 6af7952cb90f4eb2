//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnImplicitDeadLetterQueueCanBeDeclaredWithEitherRetention(t *testing.T) {
	const conflict = "a different value for attribute "
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("topic create t")
		d.write("q.yaml", "queues: {q: {dlq: by-file}}")
		for _, test := range []struct{ dead, command string }{
			{"by-create", "queue create q --dlq by-create"},
			{"by-create.fifo", "queue create q.fifo --dlq by-create.fifo"},
			{"by-set", "queue set q --dlq by-set"},
			{"by-topic", "topic subscribe t q --dead-letter by-topic"},
			{"by-file", "queue apply q.yaml"},
		} {
			d.run(test.command)
			declare := "queue create " + test.dead + " MessageRetentionPeriod="
			for _, retention := range []string{"4d", "14d", "4d VisibilityTimeout=30"} {
				d.run(declare + retention)
				require.Regexp(d, "MessageRetentionPeriod +1209600", d.run("queue show "+test.dead))
			}
			require.Contains(d, d.said(declare+"1d"), conflict+"MessageRetentionPeriod")
			require.Contains(d, d.said(declare+"4d VisibilityTimeout=5"), conflict+"VisibilityTimeout")

			d.run("queue set " + test.dead + " VisibilityTimeout=5")
			d.run(declare + "4d")
			d.run("queue set " + test.dead + " MessageRetentionPeriod=14d")
			require.Contains(d, d.said(declare+"4d"), conflict+"MessageRetentionPeriod")
		}

		d.write("q.yaml", "queues: {q: {dlq: declared}, declared: {messageRetentionPeriod: 14d}}")
		d.run("queue apply q.yaml")
		d.run("queue create explicit MessageRetentionPeriod=14d")
		d.run("queue set q --dlq explicit")
		for _, dead := range []string{"declared", "explicit"} {
			require.Contains(d, d.said("queue create "+dead+" MessageRetentionPeriod=4d"), conflict)
		}
	})
}

func TestSizesOfQueuesMayHaveUnits(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.write("q.yaml", "queues: {a: {maximumMessageSize: 256KB}, b: {retention: log, retentionBytes: 1T}}")
		d.run("queue apply q.yaml")
		d.run("queue create c -a MaximumMessageSize=256KiB")
		require.Regexp(d, "MaximumMessageSize +256000", d.run("queue show a"))
		require.Regexp(d, "ChasquiRetentionBytes +1099511627776", d.run("queue show b"))
		require.Regexp(d, "MaximumMessageSize +262144", d.run("queue show c"))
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
