package queue

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// A queue gets new settings, messages and dead letters of any age while its backlog stays spilled. Consumers, operators
// and backups must find the same messages as in a queue that never spills.
func TestSettingsApplyAlikeInMemoryAndOnTheDisk(t *testing.T) {
	for id, name := range []string{"standard", "FIFO"} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			p := newSpilledPair(t, anyLevel)
			p.keepsBacklog = rapid.IntRange(0, 3).Draw(t, "reloads") < 3
			own := Command{Partition: PartitionID{Queue: uint64(id + 1)}}
			settings := drawSettings(t, &own, 1)
			settings.Delivery = Delivery(rapid.IntRange(0, 2).Draw(t, "delivery"))
			for step := range 60 {
				p.pass(rapid.SampledFrom([]int64{1, 1, 1000, 7000, 30_000}).Draw(t, "pass ms"))
				c := own
				switch what := rapid.IntRange(0, 15).Draw(t, "command"); {
				case step == 0 || what%3 == 0:
					settings = drawChange(t, &c, settings)
					c.Kind, c.Settings = KindConfigure, settings
				case what == 13:
					p.reloadAll()
					c.Kind, c.Receive = KindReceive, &Receive{Max: 3, VisibilityMs: 2000}
				case what%3 == 1:
					c.Kind, c.Sends = KindSend, []Send{drawSend(t, settings, step)}
				default:
					ageMs := rapid.SampledFrom([]int64{190_000, 40_000, 95_000, 0}).Draw(t, "age")
					c.Kind, c.Transfer = KindTransfer, &Transfer{Origin: PartitionID{Queue: 7}, Messages: []Moved{{
						Send: Send{Group: drawSend(t, settings, step).Group}, Number: uint64(step), Receives: 1,
						SourceARN: "arn:aws:sqs:r:1:p", SentMs: p.nowMs - ageMs,
					}}}
				}
				c.SettingsVersion = settings.Version
				require.Equal(t, OK, p.apply(c).Code)
				if step%5 == 4 {
					p.requireSameMessages()
				}
			}
			p.pass(1) // a dead letter that has expired on arrival leaves memory with the next command
			p.requireSameState()
		}))
	}
}

// drawChange draws every setting that can change without a split.
func drawChange(t *rapid.T, c *Command, before *Settings) *Settings {
	s := drawSettings(t, c, before.Version+1)
	s.Delivery, s.DedupPerGroup = before.Delivery, before.DedupPerGroup
	s.RetentionMs = rapid.SampledFrom([]int64{60_000, RetentionMsMax, 100_000, 200_000}).Draw(t, "retention")
	if s.HasSource = rapid.IntRange(0, 7).Draw(t, "source") == 5; s.FIFO && !s.HasSource {
		s.DelayMs = rapid.SampledFrom([]int64{5000, 0, 40_000, DelayMsMax}).Draw(t, "delay")
	}
	return s
}

// drawSend draws a message as frontends send it to a queue with these settings.
func drawSend(t *rapid.T, s *Settings, number int) Send {
	send := Send{DedupID: fmt.Sprint(number), DelayMs: s.DelayMs}
	if number%3 == 0 {
		send.SizeBytes = 30_000
		send.Compressed = true
	}
	if !s.FIFO {
		send.Group = rapid.SampledFrom([]string{"", "a"}).Draw(t, "tenant")
		send.DelayMs = rapid.SampledFrom([]int64{0, 0, 700, 80_000}).Draw(t, "delay")
		return send
	}
	if send.Group = rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group"); s.HasSource {
		send.DelayMs = SourceWaitMs
	}
	return send
}

// The retention was raised before the upgrade, or after it.
func TestOldDeadLettersJoinABacklogAfterTheRetentionWasRaised(t *testing.T) {
	const before, after = 10, 11 // levels; see oldRules.noPastSettings
	for _, test := range []struct{ raised, arrived, want int }{
		{before, before, 1}, {before, after, 2}, {after, after, 2},
	} {
		m, id := NewState(), PartitionID{Queue: 1}
		apply := func(version uint64, c Command) *Result {
			c.Partition, c.SettingsVersion = id, version
			return m.ApplyCommand(1_000_000, &c)
		}
		m.SetLevel(test.raised)
		apply(1, Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 60_000}})
		apply(1, Command{Kind: KindSend, Sends: []Send{{}}})
		apply(1, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
		apply(2, Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 2, RetentionMs: RetentionMsMax}})
		m.SetLevel(test.arrived)
		apply(2, Command{Kind: KindTransfer, Transfer: &Transfer{Origin: PartitionID{Queue: 7},
			Messages: []Moved{{Number: 1, SentMs: 5, Receives: 1, SourceARN: "arn:aws:sqs:r:1:p"}}}})
		for first, ok := m.FirstSegment(id); ok; first, ok = m.FirstSegment(id) {
			apply(2, first.ReloadCommand(first.Records))
		}
		require.Len(t, apply(2, Command{Kind: KindReceive, Receive: &Receive{Max: 10}}).Messages, test.want, test)
	}
}
