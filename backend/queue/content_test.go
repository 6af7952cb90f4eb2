package queue

import (
	"fmt"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
	"chasqui/node/nodetest/filled"
)

// contentSteps each take the only message of a queue along one path, after which the queue can deliver it.
var contentSteps = map[string]func(r *keptRun, want Content){
	"spill": func(r *keptRun, want Content) {
		spill := &Spill{MaxMessages: 1, Tenant: want.Group}
		require.Len(r.t, r.apply(Command{Kind: KindSpill, Spill: spill}).SpilledSeqs, 1)
		r.restart()
		for seg := range r.state.Segments().All() {
			r.apply(Command{Kind: KindReload, Reload: &Reload{Segment: seg.ID.Number, Records: r.disk[seg.ID]}})
		}
	},
	"eviction": func(r *keptRun, _ Content) {
		require.Len(r.t, r.apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 1}}).EvictedSeqs, 1)
		r.restart()
		for _, inline := range inlineAll(r.t, r.state, r.disk, sourceID) {
			require.Len(r.t, r.apply(inline).InlinedSeqs, 1)
		}
	},
	"snapshot": func(r *keptRun, _ Content) { r.restart() },
	"dead letter": func(r *keptRun, want Content) {
		r.configure(func(s *Settings) { s.Redrive = Redrive{MaxReceives: 1, Target: keptTarget, SourceARN: "arn"} })
		require.Len(r.t, r.receiveContent(want, 0).Messages, 1)
		require.Len(r.t, r.receiveContent(want, 0).MovesStarted, 1)
		r.finishMoves(false)
	},
	"migration": func(r *keptRun, _ Content) {
		other := NewState()
		other.SegmentsOnDisk = true
		migrateAll(r.t, r.state, other, sourceID, r.nowMs, r.disk)
		r.state = other
	},
	"backup": func(r *keptRun, _ Content) {
		var w msgpack.Writer
		readAll(r.t, r.state.CaptureStopped(), sourceID, r.read).EncodeTo(&w)
		var saved CapturedPart
		reader := msgpack.NewReader(w.Body())
		saved.DecodeFrom(&reader)
		require.NoError(r.t, reader.Finish())

		*r = *newKeptRun(r.t, func(*Settings) {})
		moved := saved.Messages[0].Moved
		moved.Number = 1
		r.apply(Command{Kind: KindTransfer, Transfer: &Transfer{Origin: BackupOrigin(1, 0), Messages: []Moved{moved}}})
	},
	"delete and replay": func(r *keptRun, want Content) {
		r.delete(r.receiveContent(want, 5000).Messages[0])
		r.restart()
		r.apply(r.locate(TakeMove, OnlyDeleted, r.scanContent(want, OnlyDeleted)))
		r.finishMoves(false)
	},
	"scan": func(r *keptRun, want Content) { r.scanContent(want, 0) },
}

func TestNoFieldOfAMessageIsLost(t *testing.T) {
	for name, step := range contentSteps {
		for seed := range uint64(5) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				r := newKeptRun(t, func(*Settings) {})
				want := filledContent(seed)
				r.apply(Command{Kind: KindSend, Sends: []Send{{Content: want}}})
				step(r, want)
				require.Len(t, r.receiveContent(want, 0).Messages, 1)
			})
		}
	}
}

func TestNoFieldOfAMessageIsLostInAMessageLog(t *testing.T) {
	r := newKeptRun(t, func(s *Settings) {
		s.Log = LogSettings{Queue: sourceID.Queue, RetentionMs: LogRetentionMsMax}
	})
	want := filledContent(1)
	r.apply(Command{Kind: KindSend, Sends: []Send{{Content: want}}})
	r.restart()
	require.NotZero(t, r.receiveContent(want, 0).Messages[0].LogSeq)
	r.restart() // the snapshot has the reader's copy
	require.NotZero(t, r.receiveContent(want, 0).Messages[0].LogSeq)
}

// filledContent returns a content without a zero field. Its body is large enough to be evicted.
func filledContent(seed uint64) Content {
	c := filled.Value[Content](seed)
	c.Body = append(c.Body, make([]byte, 2000)...)
	return c
}

// receiveContent receives, and checks each message before and after its way to the frontend.
func (r *keptRun) receiveContent(want Content, visibilityMs int64) *Result {
	receive := &Receive{Max: 1, VisibilityMs: visibilityMs, Keys: []uint64{want.DataKey}}
	result := r.apply(Command{Kind: KindReceive, Receive: receive})
	for i := range result.Messages {
		r.readBody(&result.Messages[i])
		require.Equal(r.t, want, result.Messages[i].Content)
	}
	decoded, err := DecodeResult(result.Encode())
	require.NoError(r.t, err)
	want.SizeBytes = 0 // it does not travel
	for _, m := range decoded.Messages {
		require.Equal(r.t, want, m.Content)
	}
	return result
}

// scanContent scans, and checks the only message as an operator gets it.
func (r *keptRun) scanContent(want Content, states StateSet) []Scanned {
	scanner := func() *Scanner { return r.state.Scanner(sourceID, r.nowMs) }
	found := scanAll(r.t, ScanQuery{Limit: 1, States: states}, scanner, r.read)
	require.Len(r.t, found, 1)
	r.readBody(&found[0])
	var decoded Scanned
	require.NoError(r.t, msgpack.Decode(msgpack.Encode(&found[0]), &decoded))
	want.SizeBytes = 0 // it does not travel
	require.Equal(r.t, want, decoded.Content)
	return found
}

func TestAStoredContentKeepsItsSizeClass(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(storedContent{}), uintptr(144), "a field that few messages use belongs in Extras")
}
