package protocol

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheHeaderStatesTheOutcomeWhateverTheMessageSays(t *testing.T) {
	const misleading = "The request was not carried out."
	header := http.Header{}
	SetOutcome(header, &Fault{Outcome: OutcomeUnknown})
	require.Equal(t, http.Header{"Chasqui-Outcome": {"unknown"}}, header)
	require.Equal(t, OutcomeUnknown, OutcomeOf(header, misleading))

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
			require.Equal(t, entry.Fault.Outcome, EntryOutcomeOf(header, entry.ID, misleading))
		}
	}

	header = http.Header{}
	SetOutcome(header, &Fault{Sender: true})
	SetEntryOutcomes(header, &SendMessageBatchResponse{})
	require.Empty(t, header)
}

func TestLevel12StatesTheOutcomeInItsMessages(t *testing.T) {
	for message, want := range map[string]Outcome{
		"The service is not available now. The request was not carried out. Try again.": OutcomeNotCarriedOut,

		"The service could not complete the request in time; it may or may not have taken effect. Try again.": OutcomeUnknown,

		"We encountered an internal error.": OutcomeUnstated,
	} {
		require.Equal(t, want, OutcomeOf(nil, message))
		require.Equal(t, want, EntryOutcomeOf(nil, "1", message))
	}
}
