package queue

import (
	"encoding/binary"
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

// fetching is a queue with a source, at a time.
type fetching struct {
	t        require.TestingT
	state    *State
	nowMs    int64
	settings Settings
	// keepsState leaves out the snapshot after each command.
	keepsState bool
}

func newFetching(t require.TestingT, settings *Settings) *fetching {
	f := &fetching{t: t, state: NewState(), settings: *settings}
	f.settings.Name, f.settings.RetentionMs = "q", RetentionMsMax
	f.sendSettings()
	return f
}

// configure ends the source, and gives the queue a delay.
func (f *fetching) configure(delayMs int64) {
	f.settings.HasSource, f.settings.DelayMs = false, delayMs
	f.sendSettings()
}

func (f *fetching) setSource() {
	f.settings.HasSource, f.settings.DelayMs = true, 0
	f.sendSettings()
}

func (f *fetching) sendSettings() {
	f.settings.Version++
	settings := f.settings
	f.apply(&Command{Kind: KindConfigure, Settings: &settings})
}

func (f *fetching) apply(c *Command) *Result {
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1}, f.settings.Version
	result := f.state.Apply(f.nowMs, [][]byte{c.Encode()})[0].(*Result)
	require.Equal(f.t, OK, result.Code)
	if !f.keepsState {
		f.state = restore(f.t, snapshotOf(f.t, f.state)) // what it remembers is in a snapshot
	}
	return result
}

func (f *fetching) fetch(ids ...byte) (stored int) {
	fetch := &Fetch{}
	for _, id := range ids {
		fetch.Messages = append(fetch.Messages, Fetched{SentMs: 7, Send: Send{MessageID: [16]byte{id}, Body: []byte("m")}})
	}
	for _, sent := range f.apply(&Command{Kind: KindFetch, Fetch: fetch}).Sent {
		stored += boolToInt(!sent.Duplicate)
	}
	return stored
}

func (f *fetching) deleted(id byte) {
	f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{DeletedWithoutCopyID: [][16]byte{{id}}}})
}

func TestAFetchedMessageIsStoredOnce(t *testing.T) {
	f := newFetching(t, &Settings{})
	require.Equal(t, 2, f.fetch(1, 2, 1))
	f.nowMs = 1000
	require.Equal(t, 1, f.fetch(2, 3))

	// Consumers get it as it was sent, and it does not come back after they have deleted it.
	received := f.apply(&Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 30_000}}).Messages
	require.Len(t, received, 3)
	require.EqualValues(t, 7, received[0].SentMs)
	require.EqualValues(t, 1, received[0].Receive)
	require.Zero(t, received[0].EarlierReceives)
	for i := range received {
		f.apply(&Command{Kind: KindDelete, Deletes: []Handle{received[i].Handle()}})
	}
	require.Zero(t, f.fetch(1, 2, 3))

	// Until the source has deleted it, it can come again for as long as the source may keep it.
	f.deleted(3)
	f.nowMs += DeletedIDKeepMs - 1
	require.Zero(t, f.fetch(1, 3), "a source may return a deleted message")
	f.deleted(3)
	f.nowMs += DeletedIDKeepMs
	require.Equal(t, 1, f.fetch(1, 3), "only 1 is still remembered")
	f.nowMs += RetentionMsMax
	require.Zero(t, f.fetch(1))
}

// TestAFetchedDeadLetterMovesBack has a task move what came from the dead-letter queue of another service to the queue
// here whose dead letter it is. Its retention began when it came.
func TestAFetchedDeadLetterMovesBack(t *testing.T) {
	f := newFetching(t, &Settings{})
	f.nowMs = RetentionMsMax
	f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{{SentMs: 7, SourceARN: "arn:aws:sqs:r:1:orders",
		Send: Send{MessageID: [16]byte{1}, Body: []byte("m")}}}}})
	f.nowMs += RetentionMsMax - 1
	f.apply(&Command{Kind: KindMoveTask, MoveTask: &MoveTask{Operation: TaskStart, ID: TaskID{1}}})
	f.apply(&Command{Kind: KindMoveTask, MoveTask: &MoveTask{Operation: TaskStep}})
	moves := f.state.PendingMoves()
	require.Len(t, moves, 1)
	require.Equal(t, Target{Account: "1", Name: "orders"}, moves[0].Target)
}

func TestAFetchAsksForMessagesOfADeadLetterQueue(t *testing.T) {
	f := newFetching(t, &Settings{})
	f.fetch(1)
	asked := f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Lookups: [][16]byte{{1}, {2}}}}).Sent
	require.Equal(t, []bool{true, false}, []bool{asked[0].Duplicate, asked[1].Duplicate})
	require.Equal(t, 1, f.fetch(2), "a question stores nothing")
}

// TestAMessageThatComesBackIsStored has a message go to another service after the queue's source has ended, and return
// from there when that is the source again.
func TestAMessageThatComesBackIsStored(t *testing.T) {
	f := newFetching(t, &Settings{HasSource: true})
	require.Equal(t, 2, f.fetch(1, 2))
	f.configure(0)
	f.setSource()
	require.Equal(t, 1, f.fetch(1, 1))
	asked := f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Lookups: [][16]byte{{2}, {3}}}}).Sent
	require.Equal(t, []bool{true, false}, []bool{asked[0].Duplicate, asked[1].Duplicate})
}

func TestFetchedMessagesAreRememberedWithinALimit(t *testing.T) {
	id := func(n int) (id [16]byte) {
		binary.BigEndian.PutUint64(id[:], uint64(n))
		return id
	}
	var table fetchedTable
	for n := range FetchedIDsMax {
		table.remember(fetchedID{untilMs: undeletedIDKeepMs, id: id(n)})
	}
	require.False(t, table.makeSpace(1, 0), "the source can return all of them")
	table.markDeleted(id(5), 0)
	require.True(t, table.makeSpace(1, 0))
	require.False(t, table.knownByMessageID(id(5)), "the deleted one has made room")
	require.Len(t, table.ids, FetchedIDsMax-1)
}

func TestACopyIsRememberedUntilItIsGone(t *testing.T) {
	f := newFetching(t, &Settings{HasSource: true})
	stores := func(copied byte) bool {
		m := Fetched{Send: Send{MessageID: [16]byte{1}, Body: []byte("m")}, CopyID: [16]byte{copied}}
		return !f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{m}}}).Sent[0].Duplicate
	}
	require.Equal(t, []bool{true, true, false}, []bool{stores(2), stores(3), stores(2)})
	f.configure(0)
	f.setSource()
	f.apply(&Command{Kind: KindFetch, Fetch: &Fetch{DeletedWithCopyID: [][16]byte{{1}, {2}}}})
	f.nowMs += DeletedIDKeepMs
	require.Equal(t, []bool{true, false}, []bool{stores(2), stores(3)})
}

// TestFieldsForMovesNeedTheirLevel also pins their bytes.
func TestFieldsForMovesNeedTheirLevel(t *testing.T) {
	for want, c := range map[string]Command{
		"0598000000000000159491940098c41000000000000000000000000000000000c0c0c0a0a0a000a0c41001000000000000000000000000000000909090": {
			Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{{CopyID: [16]byte{1}}}}},
		"059800000000000015959090909091c41001000000000000000000000000000000": {
			Kind: KindFetch, Fetch: &Fetch{DeletedWithCopyID: [][16]byte{{1}}}},
		"0598000000000000159690909091a167019002": {
			Kind: KindFetch, Fetch: &Fetch{Released: []ReleasedGroup{{"g", 1}}, DelayMs: 2}},
		"059800000000000003950100a09100c3": {
			Kind: KindReceive, Receive: &Receive{Max: 1, NoRedrive: true}},
		"0598000000000000059194010100c3": {
			Kind: KindVisibility, Changes: []VisibilityChange{{Handle: Handle{1, 1}, Failed: true}}},
	} {
		require.Equal(t, want, hex.EncodeToString(c.Encode()))
		for level, code := range map[int]Code{8: BadCommand, 9: NeedSettings} {
			state := NewState()
			state.SetLevel(level)
			require.Equal(t, code, state.Apply(0, [][]byte{c.Encode()})[0].(*Result).Code, "%+v", c)
		}
	}
}
