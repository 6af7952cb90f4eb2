package slot

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// At level 12, the state of a copy (spill_status.go) travels as a sentence. Delete this file and its test when level 12
// is no longer supported.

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
