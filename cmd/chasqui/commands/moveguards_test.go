//go:build unix

package commands_test

import (
	"bytes"
	"fmt"
	"maps"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// twoServices are an old service and one here, with contexts of these names. They have the attributes of one queue.
type twoServices struct {
	t         *testing.T
	old, here *linkingQueues
	oldURL    string
}

// newTwoServices gives the queue attributes at each service. With nil the service lacks the queue.
func newTwoServices(t *testing.T, queue, region string, old, here map[string]string) *twoServices {
	s := &twoServices{t: t, old: &linkingQueues{}, here: &linkingQueues{}}
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir()+"/contexts")
	for name, service := range map[string]*linkingQueues{"old": s.old, "here": s.here} {
		service.made = map[string]map[string]string{}
		if given := map[string]map[string]string{"old": old, "here": here}[name]; given != nil {
			service.made[queue] = map[string]string{"QueueArn": "arn:aws:sqs:r:111122223333:" + queue}
			maps.Copy(service.made[queue], given)
		}
		server := httptest.NewServer(service)
		t.Cleanup(server.Close)
		if name == "old" {
			s.oldURL = server.URL + "/1/" + queue
		}
		require.Contains(t, drill.RunCommand(t, "context add "+name+" "+server.URL+" --region "+region), "added")
	}
	return s
}

// run returns all that a command says, and its exit code.
func (s *twoServices) run(command string) (string, int) {
	var said bytes.Buffer
	args := strings.Fields(command + " -c here")
	err := drill.RunLine(args, &said, &said)
	if err == nil {
		return said.String(), 0
	}
	return said.String() + err.Error(), app.CodeOf(err)
}

func denyingPolicy(action, more string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"sqs:*","Resource":"*"},` +
		`{"Effect":"Deny","Principal":"*","Action":"sqs:` + action + `","Resource":"arn:aws:sqs:r:111122223333:q"` +
		more + `}]}`
}

func TestAMoveCopiesNoPolicyThatStopsAllPrograms(t *testing.T) {
	const exceptFetcher = `,"Condition":{"ArnNotEquals":{"aws:PrincipalArn":"arn:aws:iam::111122223333:user/fetcher"}}`
	for _, test := range []struct {
		policy string
		isHere bool
		copied bool
		said   string
		code   int
	}{
		{policy: denyingPolicy("PurgeQueue", ""), copied: true},
		{policy: denyingPolicy("PurgeQueue", ""), isHere: true, said: "it has a Deny", code: cli.ExitIncomplete},
		{policy: denyingPolicy("*", `,"Condition":{"StringEquals":{"aws:sourceVpce":"vpce-1"}}`), copied: true},
		{policy: denyingPolicy("SendMessage", exceptFetcher), copied: true, said: "all callers except some"},
		{policy: denyingPolicy("SendMessage", exceptFetcher), isHere: true, said: "it has a Deny"},
		{policy: denyingPolicy("SendMessage", ""), isHere: true, said: "it has a Deny"},
		{policy: denyingPolicy("ReceiveMessage", exceptFetcher), isHere: true, said: "it has a Deny",
			code: cli.ExitIncomplete},
		{policy: denyingPolicy("GetQueueUrl", `,"Condition":{"DateGreaterThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"}}`),
			said: `"aws:CurrentTime"`, code: cli.ExitIncomplete},
		{policy: denyingPolicy("SendMessage", ""), said: "all clients here", code: cli.ExitIncomplete},
		{policy: denyingPolicy("*", `,"Condition":{"StringNotEquals":{"aws:sourceVpce":"vpce-1"}}`),
			said: `"aws:sourceVpce"`, code: cli.ExitIncomplete},
		{policy: denyingPolicy("ReceiveMessage", `,"Condition":{"Bool":{"aws:SecureTransport":"false"}}`), isHere: true,
			said: `"aws:SecureTransport"`, code: cli.ExitIncomplete},
	} {
		var here map[string]string
		if test.isHere {
			here = map[string]string{}
		}
		s := newTwoServices(t, "q", "us-east-1", map[string]string{"Policy": test.policy}, here)
		said, code := s.run("move start --from old")
		require.Equal(t, test.code, code, "%+v: %s", test, said)
		require.Equal(t, test.copied, s.here.made["q"]["Policy"] != "", "%+v", test)
		require.Equal(t, test.said != "", strings.Contains(said, "warning"), "%+v: %s", test, said)
		require.Contains(t, said, test.said)
		require.Equal(t, s.oldURL, s.here.made["q"]["ChasquiSourceUrl"], "the messages move all the same")
	}
}

func TestAMoveBringsAPolicyIntoTheLocalPartition(t *testing.T) {
	for action, copied := range map[string]bool{"PurgeQueue": true, "SendMessage": false} {
		policy := strings.ReplaceAll(denyingPolicy(action, ""), "arn:aws:", "arn:aws-us-gov:")
		s := newTwoServices(t, "q", "us-gov-west-1", map[string]string{"Policy": policy}, nil)
		said, _ := s.run("move start --from old")
		require.Equal(t, copied, strings.Contains(s.here.made["q"]["Policy"], "arn:aws:sqs:"), said)
		require.Equal(t, !copied, strings.Contains(said, "all clients here"), said)
	}
}

func TestAMoveNamesWhatTheOldQueueRisks(t *testing.T) {
	for want, attributes := range map[string]map[string]string{
		"maxReceiveCount is below 3":      {"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:r:1:d.fifo","maxReceiveCount":2}`},
		"MessageRetentionPeriod is below": {"MessageRetentionPeriod": "60"},
		"would push markers too":          {"ChasquiPushUrl": "http://application/"},
	} {
		said, _ := newTwoServices(t, "q.fifo", "us-east-1", attributes, nil).run("move start --from old --fifo")
		require.Contains(t, said, want)
	}
}

func TestAMoveKeepsTheRegionOfItsContext(t *testing.T) {
	s := newTwoServices(t, "q", "eu-west-1", map[string]string{"VisibilityTimeout": "60"}, nil)
	for range 2 {
		said, code := s.run("move start --from old")
		require.Zero(t, code, said)
		require.Equal(t, "eu-west-1", s.here.made["q"]["ChasquiSourceRegion"])
	}
	s.here.made["q"]["ChasquiSourceRegion"] = ""
	said, _ := s.run("move start --from old")
	require.Contains(t, said, "in the region us-east-1: end that move first")
	said, code := s.run("move back q --to old")
	require.Zero(t, code, said)
	require.Equal(t, "eu-west-1", s.here.made["q"]["ChasquiPushRegion"])
	drill.RunCommand(t, "context add default "+strings.TrimSuffix(s.oldURL, "/1/q"))
	said, code = s.run("move back q --to default")
	require.Zero(t, code, said)
	require.Empty(t, s.here.made["q"]["ChasquiPushRegion"])
}

// TestTheWayBackKeepsTheOrder has a FIFO queue at each step of its way back.
func TestTheWayBackKeepsTheOrder(t *testing.T) {
	type attributes = map[string]string
	const visible, inFlight, delayed = "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible",
		"ApproximateNumberOfMessagesDelayed"
	const age, source = "ChasquiAgeOfOldestMessage", "ChasquiSourceUrl"
	for _, test := range []struct {
		flags      string
		ended      time.Duration // ago
		here, old  attributes
		said       string // "" if the messages go back
		stillMoves bool
	}{
		{flags: "--fifo", old: attributes{visible: "1"}},
		{flags: "--fifo", here: attributes{visible: "2", age: "30"}, old: attributes{visible: "1"}},
		{flags: "--fifo", here: attributes{visible: "2", age: "600"}, ended: 6 * time.Minute},
		{flags: "--force", here: attributes{visible: "2", age: "600"}, old: attributes{visible: "1"}},
		{flags: "--fifo", here: attributes{visible: "2", age: "600"}, old: attributes{visible: "1"}, ended: 6 * time.Minute,
			said: "may be older than those in the old queue"},
		{flags: "--fifo", here: attributes{visible: "2", age: "600"}, said: "or run the command again in"},
		{said: "run the command again with --fifo"},
		{flags: "--fifo", here: attributes{inFlight: "1", age: "1"}, said: "consumers here have 1 message in flight."},
		{flags: "--fifo", here: attributes{source: "u"}},
		{flags: "--fifo", here: attributes{source: "u", delayed: "1"}, old: attributes{inFlight: "2"}},
		{flags: "--fifo", here: attributes{source: "u", visible: "1", age: "1"}, old: attributes{inFlight: "2"},
			said: "may be older than those in the old queue", stillMoves: true},
		{here: attributes{source: "u", delayed: "1"}, said: "run the command again with --fifo", stillMoves: true},
		{flags: "--force", old: attributes{"ChasquiLog": "log"}, said: "consumer group"},
		{flags: "--force", here: attributes{source: "u", "ChasquiPaused": "true"}, said: "paused", stillMoves: true},
		{flags: "--force", here: attributes{source: "u", "ChasquiDelivery": "atMostOnce"}, said: "at most once",
			stillMoves: true},
		{flags: "--force", here: attributes{source: "u", "VisibilityTimeout": "5"}, said: "too short", stillMoves: true},
		{flags: "--force", here: attributes{"ChasquiPushUrl": "http://application/"}, said: "elsewhere"},
		{flags: "--force", old: attributes{source: "u"}, said: "fetches or forwards"},
		{flags: "--force", old: attributes{"Policy": strings.Replace(denyingPolicy("SendMessage", ""), ":q", ":*", 1)},
			said: "denies all sends"},
	} {
		here := attributes{"VisibilityTimeout": "30",
			"LastModifiedTimestamp": fmt.Sprint(time.Now().Add(-max(test.ended, time.Minute)).Unix())}
		old := attributes{}
		maps.Copy(here, test.here)
		maps.Copy(old, test.old)
		s := newTwoServices(t, "q.fifo", "us-east-1", old, here)
		said, code := s.run("move back q.fifo --to old " + test.flags)
		now := s.here.made["q.fifo"]
		require.Contains(t, said, test.said, "%+v", test)
		require.Equal(t, test.said == "", code == 0, "%+v: %s", test, said)
		require.Equal(t, test.said == "", now["ChasquiPushUrl"] == s.oldURL, "%+v", test)
		require.Equal(t, test.stillMoves, now[source] != "", "%+v", test)
	}
}
