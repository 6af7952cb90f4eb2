package rpc

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// b55f2f2f knows no detailed error frame, and parses these messages.
func TestLevel12HasTheFieldsOfAnErrorInItsMessage(t *testing.T) {
	for message, sent := range map[string]*RemoteError{
		"":       {Code: CodeNotLeader},
		"b1 h:1": {Code: CodeNotLeader, Leader: Hint{HostID: "b1", Address: "h:1"}},
		"closed": {Code: CodeUnavailable, Message: "closed"},
		"all hosts must run a version of level 13 first, and the cluster must have reached this level": {
			Code: CodeUnavailable, Message: "reworded", NeededLevel: 13},
	} {
		require.Equal(t, frameError, errorResponse(sent, 12).kind)
		body, got := overTheWire(t, sent, 12)
		require.Equal(t, message, body)
		require.Equal(t, sent.Leader, got.Leader)
		require.Equal(t, sent.NeededLevel, got.NeededLevel)
	}

	forwarded := &RemoteError{Code: CodeUnavailable, Message: "h:1: all hosts must run a version of level 12 first"}
	forwarded.parseLevel12()
	require.Equal(t, 12, forwarded.NeededLevel)
}
