package rpc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// overTheWire returns the body of the frame for err, and what a client makes of it. Both ends speak a level.
func overTheWire(t *testing.T, err error) (string, *RemoteError) {
	t.Helper()
	sent := errorResponse(err)
	require.LessOrEqual(t, len(sent.body), ErrorMessageBytesMax)
	got, err := frame{kind: sent.kind, method: sent.code, body: sent.body}.remoteError()
	require.NoError(t, err)
	return string(sent.body), got
}

func TestTheFieldsOfAnErrorDoNotDependOnItsMessage(t *testing.T) {
	for _, sent := range []*RemoteError{
		{Code: CodeNotLeader, Leader: Hint{HostID: "backend 1", Address: "h:1"}},
		{Code: CodeNotLeader, Message: "two words"},
		{Code: CodeUnavailable, Message: "reworded", NeededLevel: 14},
		{Code: CodeUnavailable, Message: "all hosts must run a version of level 14 first"},
	} {
		_, got := overTheWire(t, fmt.Errorf("wrapped: %w", sent))
		require.Equal(t, sent, got)
	}
	long := strings.Repeat("x", 2*ErrorMessageBytesMax)
	_, got := overTheWire(t, &RemoteError{Message: long, Leader: Hint{long, long}, NeededLevel: 14})
	require.Equal(t, 14, got.NeededLevel)

	_, err := frame{kind: frameDetailedError, body: []byte("no record")}.remoteError()
	require.ErrorIs(t, err, errBadFrame)
}
