package health

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The texts are those that released versions send and read.
func TestDetailsKeepTheirWireFormat(t *testing.T) {
	for _, c := range []struct {
		code    Code
		failure RequestFailure
		text    string
	}{
		{SendsFail, RequestFailure{ShareAll, "disk: no room"}, "All sends fail: disk: no room."},
		{ReceivesFail, RequestFailure{ShareMost, "a"}, "Most receives fail: a."},
		{SendsFail, RequestFailure{ShareSome, "a"}, "Some sends fail: a."},
		{ReceivesFail, RequestFailure{}, "Receives fail."},
	} {
		require.Equal(t, c.text, c.failure.Text(c.code))
		require.Equal(t, c.failure, Problem{Code: c.code, Text: c.text}.RequestFailure())
		require.Zero(t, Problem{Code: DiskFull, Text: c.text}.RequestFailure())
	}
	hosts := func(text string) []string { return Problem{Code: ReplicaMissing, Text: text}.ReplicaHosts() }
	silent, sole := SilentReplicasText(5, []string{"a", "b"}), SoleReplicaText("a")
	require.Equal(t, "3 of 5 replicas work: a and b does not answer the leader", silent)
	require.Equal(t, []string{"a", "b"}, hosts(silent))
	require.Equal(t, "only a has a copy; other hosts get one as soon as they are there", sole)
	require.Equal(t, []string{"a"}, hosts(sole))
	require.Nil(t, hosts("a text of a later version"))
}
