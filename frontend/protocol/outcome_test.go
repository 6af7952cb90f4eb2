package protocol

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheHeaderStatesTheOutcome(t *testing.T) {
	header := http.Header{}
	SetOutcome(header, &Fault{Outcome: OutcomeUnknown})
	require.Equal(t, http.Header{"Chasqui-Outcome": {"unknown"}}, header)
	require.Equal(t, OutcomeUnknown, OutcomeOf(header))

	failed := []FailedEntry{
		{ID: "10", Fault: Fault{Outcome: OutcomeNotCarriedOut}}, {ID: "0"}, {ID: "1", Fault: Fault{Outcome: OutcomeUnknown}},
	}
	for _, response := range []Response{
		&SendMessageBatchResponse{Failed: failed}, &DeleteMessageBatchResponse{BatchResult{Failed: failed}},
	} {
		header := http.Header{}
		SetEntryOutcomes(header, response)
		require.Equal(t, http.Header{"Chasqui-Outcome": {"10=not-carried-out, 1=unknown"}}, header)
		for _, entry := range failed {
			require.Equal(t, entry.Fault.Outcome, EntryOutcomeOf(header, entry.ID))
		}
	}

	header = http.Header{}
	SetOutcome(header, &Fault{Sender: true})
	SetEntryOutcomes(header, &SendMessageBatchResponse{})
	require.Empty(t, header)
}
