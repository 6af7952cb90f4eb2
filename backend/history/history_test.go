package history

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// run is a queue whose commands are noted.
type run struct {
	state  *queue.State
	log    Log
	nowMs  int64
	number byte // of the latest request
}

var partition = queue.PartitionID{Queue: 7}

func (r *run) apply(c queue.Command) *queue.Result {
	r.nowMs += 1000
	r.number++
	c.Partition, c.SettingsVersion, c.Request = partition, 1, queue.RequestID{r.number}
	return r.again(c)
}

// again applies a command once more, as when its answer was lost.
func (r *run) again(c queue.Command) *queue.Result {
	result := r.state.ApplyCommand(r.nowMs, &c)
	r.log.Record(r.nowMs, &c, result)
	return result
}

func newRun() *run {
	r := &run{state: queue.NewState()}
	r.apply(queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Version: 1, Account: "1", Name: "q",
		Partitions: 1, RetentionMs: queue.RetentionMsMax, Redrive: queue.Redrive{
			MaxReceives: 2, Target: queue.Target{Account: "1", Name: "dead"}, SourceARN: "arn:aws:sqs:r:1:q"}}})
	return r
}

func TestTheLifeOfAMessage(t *testing.T) {
	r := newRun()
	message := [16]byte{9}
	send := queue.Command{Kind: queue.KindSend, Session: 1, Seq: 1, Sends: []queue.Send{{MessageID: [16]byte{8}},
		{MessageID: message}}}
	r.apply(send)
	send.Partition, send.SettingsVersion, send.Request = partition, 1, queue.RequestID{r.number}
	r.again(send)
	receive := queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 10, VisibilityMs: 1500}}
	got := r.apply(receive).Messages[1].Handle()
	r.apply(queue.Command{Kind: queue.KindVisibility, Changes: []queue.VisibilityChange{{Handle: got}}})
	r.apply(receive)
	r.nowMs += 1000
	r.apply(receive)

	var kinds []Kind
	life := r.log.Pages().Of(partition, message)
	for _, e := range life {
		kinds = append(kinds, e.Kind)
	}
	require.Equal(t, []Kind{Sent, Received, Hidden, Received, DeadLettered}, kinds)
	require.Equal(t, queue.RequestID{3}, life[1].Request)
	require.Equal(t, []int64{2000, 3000}, []int64{life[0].AtMs, life[1].AtMs})
	require.EqualValues(t, 2, life[3].Number)
	require.Empty(t, r.log.Pages().Of(queue.PartitionID{Queue: 8}, message))

	told, err := Decode(Encode(life))
	require.NoError(t, err)
	require.Len(t, told, 5)
	require.Equal(t, []any{life[3].AtMs, life[3].Request, life[3].Number, life[3].Kind, life[3].seq},
		[]any{told[3].AtMs, told[3].Request, told[3].Number, told[3].Kind, told[3].seq})
}

// A message that dies again after it was sent back comes to its dead-letter queue twice.
func TestAMessageComesBack(t *testing.T) {
	r := newRun()
	message := [16]byte{9}
	for _, number := range []uint64{1, 1, 2} { // the first answer was lost
		r.nowMs++
		r.again(queue.Command{Partition: partition, SettingsVersion: 1, Kind: queue.KindTransfer, Transfer: &queue.Transfer{
			Origin: queue.PartitionID{Queue: 1}, Messages: []queue.Moved{{Send: queue.Send{MessageID: message}, Number: number}},
		}})
	}
	require.Len(t, r.log.Pages().Of(partition, message), 2)
}

func TestTheOldestEventsAreForgotten(t *testing.T) {
	require.EqualValues(t, 64, unsafe.Sizeof(Event{}))
	r := newRun()
	first, before := [16]byte{1}, Pages(nil)
	r.apply(queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{MessageID: first}}})
	before = r.log.Pages()
	for range pageEvents * PagesMax {
		r.log.add(Event{Kind: Purged})
	}
	require.Empty(t, r.log.Pages().Of(partition, first))
	require.Len(t, r.log.pages, PagesMax)
	require.Len(t, before.Of(partition, first), 1, "what was read before stays as it was")
}

// BenchmarkSend measures what it costs a message to be followed: a send as it is encoded, decoded and applied, without
// and with the id of its request, and with its event.
func BenchmarkSend(b *testing.B) {
	for _, c := range []struct {
		name    string
		request queue.RequestID
		noted   bool
	}{{name: "plain"}, {name: "id", request: queue.RequestID{1}}, {name: "id and event", request: queue.RequestID{1},
		noted: true}} {
		b.Run(c.name, func(b *testing.B) {
			r := newRun()
			var decoder queue.Decoder
			send := queue.Command{Request: c.request, Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
				Sends: []queue.Send{{Body: make([]byte, 1024)}}}
			purge := queue.Command{Kind: queue.KindPurge, Partition: partition, SettingsVersion: 1}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				send.Sends[0].MessageID[0]++
				operations := [][]byte{send.Encode()}
				r.state.BeginEntry(operations)
				decoded, err := decoder.Decode(operations[0])
				if err != nil {
					b.Fatal(err)
				}
				result := r.state.ApplyCommand(r.nowMs, decoded)
				if c.noted {
					r.log.Record(r.nowMs, decoded, result)
				}
				r.state.EndEntry()
				if i%10_000 == 0 {
					r.state.ApplyCommand(r.nowMs, &purge)
				}
			}
		})
	}
}

func TestALimitForgetsTheOldestPages(t *testing.T) {
	var l Log
	for i := range 10 * pageEvents {
		l.add(Event{AtMs: int64(i)})
	}
	l.Limit(3)
	require.Equal(t, 3, l.Len())
	require.EqualValues(t, 7*pageEvents, l.Pages()[0][0].AtMs)
	l.add(Event{})
	require.Equal(t, 3, l.Len())
	l.Limit(0)
	require.Equal(t, pagesMin, l.Len(), "a slot among many still remembers its latest events")
}
