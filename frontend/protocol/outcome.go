package protocol

import (
	"net/http"
	"strings"
)

// OutcomeHeader tells clients whether a request that failed through no fault of theirs has had an effect. The SQS API
// has the same error code for both cases. In the response to a batch, the header lists the failed entries by their IDs:
//
//	Chasqui-Outcome: not-carried-out
//	Chasqui-Outcome: first=not-carried-out, third=unknown
const OutcomeHeader = "Chasqui-Outcome"

// Outcome is a value of OutcomeHeader.
type Outcome string

const (
	// OutcomeUnstated means that the response does not say. AWS never does.
	OutcomeUnstated Outcome = ""
	// OutcomeNotCarriedOut means that the request has had no effect, and never will.
	OutcomeNotCarriedOut Outcome = "not-carried-out"
	// OutcomeUnknown means that the request may have had an effect, or may still have one.
	OutcomeUnknown Outcome = "unknown"
)

// SetOutcome states the outcome of a failed request.
func SetOutcome(header http.Header, fault *Fault) {
	if fault.Outcome != OutcomeUnstated {
		header.Set(OutcomeHeader, string(fault.Outcome))
	}
}

// SetEntryOutcomes states the outcomes of the failed entries, if a response has any.
func SetEntryOutcomes(header http.Header, response Response) {
	batch, isBatch := response.(interface{ failedEntries() []FailedEntry })
	if !isBatch {
		return
	}
	var stated []string
	for _, entry := range batch.failedEntries() {
		if entry.Fault.Outcome != OutcomeUnstated {
			stated = append(stated, entry.ID+"="+string(entry.Fault.Outcome)) // an ID has neither "=" nor ","
		}
	}
	if len(stated) > 0 {
		header.Set(OutcomeHeader, strings.Join(stated, ", "))
	}
}

func (r *SendMessageBatchResponse) failedEntries() []FailedEntry { return r.Failed }

func (r *BatchResult) failedEntries() []FailedEntry { return r.Failed }

// OutcomeOf returns the outcome of a failed request.
func OutcomeOf(header http.Header) Outcome { return Outcome(header.Get(OutcomeHeader)) }

// EntryOutcomeOf is OutcomeOf for the failed entry of a batch.
func EntryOutcomeOf(header http.Header, id string) Outcome {
	for entry := range strings.SplitSeq(header.Get(OutcomeHeader), ",") {
		if outcome, found := strings.CutPrefix(strings.TrimSpace(entry), id+"="); found {
			return Outcome(outcome)
		}
	}
	return OutcomeUnstated
}
