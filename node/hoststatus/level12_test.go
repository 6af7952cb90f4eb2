package hoststatus

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/msgpack"
)

// level12Problem is a list of one problem, as b55f2f2f writes and reads it.
type level12Problem struct{ code, subject, text string }

func (p *level12Problem) Fields(f *msgpack.Fields) {
	f.Begin(1)
	f.Begin(4)
	f.String(&p.code, 64)
	f.String(&p.subject, 128)
	f.String(&p.text, 512)
	f.Duration(new(time.Duration), time.Millisecond)
}

func TestLevel12HasTheDetailsInItsTexts(t *testing.T) {
	failure := func(code health.Code, share health.Share, cause string) health.Problem {
		return health.RequestFailure{Share: share, Cause: cause}.Problem(code, "q")
	}
	for text, problem := range map[string]health.Problem{
		"All sends fail: disk: no room.": failure(health.SendsFail, health.ShareAll, "disk: no room"),
		"Most receives fail: a.":         failure(health.ReceivesFail, health.ShareMost, "a"),
		"Some sends fail: a.":            failure(health.SendsFail, health.ShareSome, "a"),
		"Receives fail.":                 failure(health.ReceivesFail, health.ShareUnknown, ""),

		"3 of 5 replicas work: a and b does not answer the leader": health.SilentReplicas("g", 5, []string{"a", "b"}),

		"only a has a copy; other hosts get one as soon as they are there": health.SoleReplica("g", "a"),

		"b runs, but a cannot call it at b:1: timed out": health.Link{From: "a", To: "b"}.Problem("b:1", "timed out"),

		"All sends fail: a.": {Code: health.DiskFull, Text: "All sends fail: a."},
	} {
		released := msgpack.Encode(&level12Problem{string(problem.Code), problem.Subject, text})
		problems := Problems{problem}
		require.Equal(t, released, msgpack.EncodeFor(12, &problems), "a response: %s", text)
		require.Equal(t, released, msgpack.Encode(new(problems.ForLevel(12))), "a heartbeat: %s", text)

		var got Problems
		require.NoError(t, msgpack.Decode(released, &got))
		require.Equal(t, problems, got)
	}
}
