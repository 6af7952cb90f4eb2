package slot

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
)

// At level 12, the state of a copy (spill_status.go) travels as a sentence, and there is no take. Delete this file and
// its test when level 12 is no longer supported.

var level12Sentences = [...]string{
	copyFinal:      "",
	copyWasIntact:  "had it after its start, and may find it in its log or on its disk when it is started again",
	copyDiskHangs:  "gets no answer from its disk, and may have it",
	copyNotApplied: "has not come so far in the slot's log",
	copyNoResponse: "does not answer, and may have it",
}

const level12SentenceBytesMax = 256

func encodeLevel12Copy(state copyState, records []byte) []byte {
	var w msgpack.Writer
	w.String(level12Sentences[state])
	w.Bytes(records)
	return w.Body()
}

func decodeLevel12Copy(response []byte) (state copyState, records []byte, err error) {
	r := msgpack.NewReader(response)
	sentence := r.String(level12SentenceBytesMax)
	records = r.Bytes(segmentBytesMax)
	at := slices.Index(level12Sentences[:], sentence)
	if at < 0 {
		return 0, nil, fmt.Errorf("unknown state of a copy: %q", sentence)
	}
	return copyState(at), records, r.Finish()
}

// deleteAtLevel12 has the effect of a take that deletes, but only for messages in memory and in segments of delayed
// messages. It reloads these segments, and then proposes an ordinary delete.
func (s *Slot) deleteAtLevel12(ctx context.Context, take *queue.Command) (*queue.Result, error) {
	if err := s.locate(ctx, take.Partition, take.Take); err != nil {
		return nil, err
	}
	s.mu.Lock()
	segments := s.state.DelayedSegmentsOf(take.Partition, take.Take)
	s.mu.Unlock()
	if len(segments) == 0 {
		return &queue.Result{Code: queue.HandleExpired}, nil
	}
	if err := s.proposeReloads(ctx, segments); err != nil {
		return nil, err
	}

	c := *take
	c.Kind = queue.KindDelete
	c.Take = nil
	for _, m := range take.Take.Messages {
		c.Deletes = append(c.Deletes, queue.Handle{Seq: m.Seq, Receive: queue.AnyReceipt})
	}
	applied, err := s.replica.Propose(ctx, c.Encode())
	if err != nil {
		return nil, err
	}
	return applied.(*queue.Result), nil
}
