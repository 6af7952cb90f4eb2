package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAListKeepsTheDetailsOfItsProblems(t *testing.T) {
	now := time.Unix(1, 0)
	list := NewList(func() time.Time { return now })
	list.SetProblem(SilentReplicas("slot-0", 3, []string{"a"}))
	list.SetProblem(Link{From: "a", To: "b"}.Problem("b:1", "timed out"))
	list.SetProblem(RequestFailure{ShareAll, "no\x1bspace"}.Problem(SendsFail, "q"))
	now = now.Add(time.Hour)
	want := map[Code]Details{
		ReplicaMissing: {Hosts: []string{"a"}},
		LinkBroken:     {Link: Link{From: "a", To: "b"}},
		SendsFail:      {Failure: RequestFailure{ShareAll, "no space"}},
	}
	for range 2 {
		got := map[Code]Details{}
		for _, p := range list.Problems() {
			got[p.Code] = p.Details
		}
		require.Equal(t, want, got)
		list.Replace(list.Problems())
	}
}
