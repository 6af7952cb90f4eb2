package queue

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// moving is a FIFO queue with a source. A message is named by the letter of its group and a number.
type moving struct{ *fetching }

func newMoving(t require.TestingT) moving {
	return moving{newFetching(t, &Settings{FIFO: true, Delivery: ExactlyOnce, HasSource: true})}
}

func (m moving) named(name string) Send {
	s := Send{Body: []byte(name), Group: name[:1], DedupID: name, DelayMs: m.settings.DelayMs}
	if m.settings.HasSource {
		s.DelayMs = SourceWaitMs
	}
	copy(s.MessageID[:], name)
	return s
}

// send sends a message here.
func (m moving) send(name string) Sent {
	return m.apply(&Command{Kind: KindSend, Sends: []Send{m.named(name)}}).Sent[0]
}

// fetch brings a message that was sent to the source at a time.
func (m moving) fetch(name string, sentMs int64) Sent {
	s := m.named(name)
	s.DelayMs = 0
	s.MessageID[15]++ // the source gives its own IDs
	return m.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{{Send: s, SentMs: sentMs}}}}).Sent[0]
}

// returned brings a marker that was sent when the group had messages through a number.
func (m moving) returned(group string, through uint64) {
	m.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Released: []ReleasedGroup{{Group: group, Through: through}}}})
}

// consume receives and deletes until there is nothing left, and returns what came.
func (m moving) consume() (names []string) {
	for {
		received := m.apply(&Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 30_000}}).Messages
		if len(received) == 0 {
			return names
		}
		for i := range received {
			names = append(names, string(received[i].Body))
			m.apply(&Command{Kind: KindDelete, Deletes: []Handle{received[i].Handle()}})
		}
	}
}

func TestMessagesWaitForOlderOnesOfTheSource(t *testing.T) {
	m := newMoving(t)
	m.fetch("a1", 0)
	first := m.send("a3")
	m.fetch("a2", 0)
	m.send("a5")
	m.send("b1")
	require.Equal(t, []string{"a1", "a2"}, m.consume())
	m.returned("a", first.Seq)
	m.fetch("a4", 0) // it was sent to the source behind the marker
	require.Equal(t, []string{"a3", "a4"}, m.consume())

	m.nowMs = 1000
	m.configure(5000) // the source has ended, and new messages are delayed
	m.send("a6")
	require.Empty(t, m.consume(), "the messages that have waited are delayed too")
	m.nowMs += 5000
	released := m.consume()
	require.ElementsMatch(t, []string{"a5", "a6", "b1"}, released)
	require.Less(t, slices.Index(released, "a5"), slices.Index(released, "a6"))
}

func TestAReplayReleasesWaitingMessagesWithoutTheDelay(t *testing.T) {
	m := newMoving(t)
	m.keepsState = true
	m.state.SetLevel(8)
	m.send("a1")
	m.configure(5000)
	require.Equal(t, []string{"a1"}, m.consume())
}

func TestAMessageSentToBothIsStoredOnce(t *testing.T) {
	m := newMoving(t)
	m.nowMs = 100 * DedupMs
	m.send("a1")
	require.True(t, m.fetch("a1", m.nowMs-DedupMs+1).Duplicate, "its producer got no answer from the source")
	require.False(t, m.fetch("b1", m.nowMs-50*DedupMs).Duplicate)
	require.False(t, m.fetch("b2", m.nowMs-1000).Duplicate)
	require.True(t, m.send("b2").Duplicate, "its producer moved a second ago")
	require.False(t, m.send("b1").Duplicate, "another message with the same ID, hours later")

	// The backlog of the source takes longer than the queue remembers IDs.
	m.nowMs += 2 * DedupMs
	m.send("c1")
	m.nowMs += 2 * DedupMs
	require.True(t, m.fetch("c1", m.nowMs-2*DedupMs-1).Duplicate)
	require.False(t, m.send("b2").Duplicate)
}

// TestTheScopeOfDeduplicationChangesWhileMessagesWait has two of them with one deduplication ID in different groups.
func TestTheScopeOfDeduplicationChangesWhileMessagesWait(t *testing.T) {
	m := newMoving(t)
	scope := func(perGroup bool) {
		m.settings.DedupPerGroup = perGroup
		m.setSource()
	}
	scope(true)
	for _, group := range []string{"a", "b"} {
		s := m.named(group + "1")
		s.DedupID = "same"
		m.apply(&Command{Kind: KindSend, Sends: []Send{s}})
	}
	scope(false)
	m.returned("b", 2*deferredSeqBit)
	scope(true)
	s := m.named("b2")
	s.DelayMs, s.DedupID = 0, "same"
	m.nowMs = 2 * DedupMs
	fetched := m.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{{Send: s, SentMs: m.nowMs}}}})
	require.False(t, fetched.Sent[0].Duplicate)
	require.Equal(t, []string{"b1", "b2"}, m.consume())
}

// TestMessagesAreFreeInPortions ends the source while many messages wait, and others come.
func TestMessagesAreFreeInPortions(t *testing.T) {
	m := newMoving(t)
	const batches = 2*releaseMax/BatchMax + 1
	for n := range batches {
		m.keepsState = testing.Short() && n < batches-1 // one snapshot of all messages, and not one for each batch
		var sends []Send
		for i := range BatchMax {
			sends = append(sends, m.named(fmt.Sprintf("a%04d", n*BatchMax+i)))
		}
		m.apply(&Command{Kind: KindSend, Sends: sends})
	}
	m.configure(0)
	m.configure(1000) // the queue's delay changes while many still wait
	m.configure(0)
	next, ok := m.state.NextExpiry(PartitionID{Queue: 1})
	require.True(t, ok && next == 0, "the leader goes on")
	require.GreaterOrEqual(t, m.send("a9999").Seq, uint64(deferredSeqBit), "it waits behind the others")
	m.apply(&Command{Kind: KindExpire})
	m.keepsState = testing.Short() // a snapshot after each of 2,000 commands takes 20 s
	came := m.consume()
	require.Len(t, came, 2*releaseMax+BatchMax+1)
	require.True(t, slices.IsSorted(came))
}

// TestABackupKeepsTheOrderOfAMove has a backlog in segments, and a message that came behind it and waits for the
// source.
func TestABackupKeepsTheOrderOfAMove(t *testing.T) {
	m := newMoving(t)
	for _, name := range []string{"a1", "a2", "a3", "a4"} {
		m.fetch(name, 0)
	}
	m.apply(&Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
	m.send("a5")
	var saved []string
	for _, one := range readAll(t, m.state.CaptureStopped(), PartitionID{Queue: 1}, nil).Messages {
		saved = append(saved, string(one.Moved.Body))
	}
	require.Equal(t, []string{"a1", "a2", "a3", "a4", "a5"}, saved)
}

// TestAMoveKeepsTheOrder has producers that move while the source has messages of theirs, and markers that come back at
// any time. Each message that was sent here must come behind all that the source had of its group then.
func TestAMoveKeepsTheOrder(t *testing.T) {
	type entry struct {
		name    string // "" for a marker
		through uint64
	}
	rapid.Check(t, func(t *rapid.T) {
		m := newMoving(t)
		source, here := map[string][]entry{}, map[string]uint64{}
		before := map[string][]string{} // what must come before a message
		sent, latest := 0, map[string][]string{}
		var came []string
		fetch := func(group string) {
			if queue := source[group]; len(queue) > 0 {
				if source[group] = queue[1:]; queue[0].name == "" {
					m.returned(group, queue[0].through)
				} else {
					m.fetch(queue[0].name, m.nowMs)
				}
			}
		}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			m.nowMs += rapid.Int64Range(0, 2).Draw(t, "pass")
			group := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group")
			name := fmt.Sprint(group, sent)
			switch rapid.IntRange(0, 6).Draw(t, "step") {
			case 0, 1:
				source[group] = append(source[group], entry{name: name})
				latest[group] = append(latest[group], name)
				sent++
			case 2:
				before[name], here[group] = slices.Clone(latest[group]), m.send(name).Seq
				latest[group] = append(latest[group], name)
				sent++
			case 3:
				source[group] = append(source[group], entry{through: here[group]})
			case 4:
				fetch(group)
			case 5:
				came = append(came, m.consume()...)
			case 6:
				m.apply(&Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
			}
		}
		for group := range latest {
			for len(source[group]) > 0 {
				fetch(group)
			}
		}
		m.nowMs++
		m.configure(0)
		for m.state.partitions[PartitionID{Queue: 1}].spilledMain != nil {
			came = append(came, m.consume()...)
			first, _ := m.state.FirstSegment(PartitionID{Queue: 1})
			unfold := first.ReloadCommand(first.Records)
			m.apply(&unfold)
		}
		came = append(came, m.consume()...)
		require.Len(t, came, sent)
		for name, earlier := range before {
			for _, other := range earlier {
				require.Less(t, slices.Index(came, other), slices.Index(came, name), "%s before %s in %v", other, name, came)
			}
		}
	})
}
