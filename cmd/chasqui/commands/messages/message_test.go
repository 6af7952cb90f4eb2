package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/protocol"
	"chasqui/node/textfile"
)

// entry is a part of a batch, in requests and in answers.
type entry struct {
	ID            string `json:"Id,omitempty"`
	MessageBody   string `json:",omitempty"`
	MessageID     string `json:"MessageId,omitempty"`
	ReceiptHandle string `json:",omitempty"`
	Body          string `json:",omitempty"`
	Code          string `json:",omitempty"`
	Message       string `json:",omitempty"`
	SenderFault   bool   `json:",omitempty"`
}

// reply is what a fake service answers. With no status the connection breaks: the answer is lost.
type reply struct {
	status     int
	outcome    string  // the value of protocol.OutcomeHeader
	Type       string  `json:"__type,omitempty"`
	Message    string  `json:"message,omitempty"`
	Messages   []entry `json:",omitempty"`
	Successful []entry `json:",omitempty"`
	Failed     []entry `json:",omitempty"`

	Result     string            `json:",omitempty"`
	Attributes map[string]string `json:",omitempty"`
}

// connectTo returns a connection to a fake service, which tries again without a pause.
func connectTo(t *testing.T, answer func(action string, entries []entry) reply) *access.Connection {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Entries []entry }
		if json.NewDecoder(r.Body).Decode(&request) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		reply := answer(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."), request.Entries)
		if reply.status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		if reply.outcome != "" {
			w.Header().Set(protocol.OutcomeHeader, reply.outcome)
		}
		w.WriteHeader(reply.status)
		_ = json.NewEncoder(w).Encode(reply) // the client may have gone
	}))
	t.Cleanup(server.Close)
	return connectAt(server.URL)
}

// connectAt returns a connection to an endpoint, which tries again without a pause.
func connectAt(endpoint string) *access.Connection {
	c := (&access.Service{Endpoint: endpoint, Region: access.DefaultRegion, AccessKey: access.AnyKey,
		SecretKey: access.AnyKey,
		Timeout:   10 * time.Second}).Connect(0)
	options := c.Options()
	options.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
		o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
	})
	c.Client = sqs.New(options)
	return c
}

// batchOf returns ten received messages.
func batchOf(from int) reply {
	batch := reply{status: http.StatusOK}
	for i := from; i < from+batchMax; i++ {
		batch.Messages = append(batch.Messages, entry{MessageID: fmt.Sprint("id-", i), ReceiptHandle: fmt.Sprint("handle-",
			i), Body: fmt.Sprint("body-", i)})
	}
	return batch
}

// allDone says that a batch has succeeded.
func allDone(entries []entry) reply {
	done := reply{status: http.StatusOK}
	for _, e := range entries {
		done.Successful = append(done.Successful, entry{ID: e.ID, MessageID: "id"})
	}
	return done
}

// With --delete, messages that are received and not printed are lost. So each batch is printed before the next one is
// received.
func TestWhatWasReceivedIsPrintedWhateverComesLater(t *testing.T) {
	for name, end := range map[string]func(interrupt func()) reply{
		"refused":     func(func()) reply { return reply{status: http.StatusForbidden, Type: "RequestThrottled"} },
		"lost":        func(func()) reply { return reply{} },
		"interrupted": func(interrupt func()) reply { interrupt(); return batchOf(20) },
	} {
		for _, form := range []string{"table", "json"} {
			t.Run(name+" "+form, func(t *testing.T) {
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				var out strings.Builder
				received, deleted := 0, 0
				connection := connectTo(t, func(action string, entries []entry) reply {
					if action == "DeleteMessageBatch" {
						deleted += len(entries)
						return allDone(entries)
					}
					if received == 20 {
						return end(interrupt)
					}
					received += batchMax
					return batchOf(received - batchMax)
				})
				printer := messagePrinter{w: &out, form: form}
				err := (&receiveCommand{Count: 1000, Delete: true}).receive(ctx, connection,
					aws.String("http://a/0/q"), &printer)
				require.Error(t, err)
				require.NoError(t, printer.end())
				want := 20
				if name == "interrupted" {
					want = 30
					require.ErrorIs(t, err, errInterrupted)
				}
				require.Equal(t, want, deleted)
				require.Equal(t, want, strings.Count(out.String(), "body-"))
				if form == "json" {
					var document struct{ Messages []receivedLine }
					require.NoError(t, json.Unmarshal([]byte(out.String()), &document), out.String())
					require.Len(t, document.Messages, want)
				} else {
					require.Equal(t, 1, strings.Count(out.String(), "MESSAGE ID"))
				}
			})
		}
	}
}

// Ctrl-C between the send to one queue and the delete from the other must not leave messages in both.
func TestMoveCompletesTheBatchUnderWay(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	deleted := 0
	connection := connectTo(t, func(action string, entries []entry) reply {
		switch action {
		case "ReceiveMessage":
			return batchOf(0)
		case "SendMessageBatch":
			interrupt()
		case "DeleteMessageBatch":
			deleted += len(entries)
		}
		return allDone(entries)
	})
	m := move{Connection: connection, from: aws.String("http://a/0/from"), to: aws.String("http://a/0/to"),
		progress: func(int) error {
			return nil
		}}
	moved, err := m.run(ctx, 1000, 1)
	require.ErrorIs(t, err, errInterrupted)
	require.Equal(t, batchMax, moved)
	require.Equal(t, batchMax, deleted)
}

func TestMoveSaysThatMessagesMayBeInBothQueues(t *testing.T) {
	released := 0
	connection := connectTo(t, func(action string, entries []entry) reply {
		switch action {
		case "ReceiveMessage":
			return batchOf(0)
		case "ChangeMessageVisibility":
			released++
			return allDone(nil)
		}
		return reply{}
	})
	m := move{Connection: connection, from: aws.String("http://a/0/from"), to: aws.String("http://a/0/to"),
		progress: func(int) error {
			return nil
		}}
	moved, err := m.run(t.Context(), 1000, 1)
	require.ErrorContains(t, err, "10 messages may have been stored anyway; they are still in from too")
	require.Equal(t, cli.ExitUnknown, cli.ExitCode(err, 0))
	require.Zero(t, moved)
	require.Equal(t, batchMax, released)
}

// senderTo returns a sender of lines.
func senderTo(connection *access.Connection, stored *int) *batchSender {
	return &batchSender{
		connection: connection, url: aws.String("http://a/0/q"), unit: "line", prepare: (&sendCommand{}).prepare,
		stored: func(lines []SentLine) error { *stored += len(lines); return nil },
	}
}

func TestSendSaysWhichLinesAreMissing(t *testing.T) {
	stored := 0
	sender := senderTo(connectTo(t, func(_ string, entries []entry) reply {
		done := allDone(append(entries[:5:5], entries[6:]...))
		done.Failed = []entry{{ID: entries[5].ID, Code: "InvalidMessageContents", Message: "Odd.", SenderFault: true}}
		return done
	}), &stored)
	err := sender.send(t.Context(), given(strings.Split("abcdefghijkl", "")))
	require.EqualError(t, err,
		"line 6: 1 message was not sent to q: Odd. (InvalidMessageContents); nothing after line 10 was sent")
	require.Equal(t, 9, stored)
}

func TestTheHeaderSaysWhetherAnEntryMayHaveBeenSent(t *testing.T) {
	for outcome, code := range map[string]int{"1=not-carried-out": 0, "1=unknown": cli.ExitUnknown, "": cli.ExitUnknown} {
		sender := senderTo(connectTo(t, func(string, []entry) reply {
			failed := entry{ID: "1", Code: "ServiceUnavailable", Message: "Try again."}
			return reply{status: http.StatusOK, outcome: outcome, Failed: []entry{failed}}
		}), new(int))
		err := sender.send(t.Context(), given([]string{"a"}))
		require.ErrorContains(t, err, "Try again.")
		require.Equal(t, code, cli.ExitCode(err, 0), outcome)
	}
}

// Files from Windows and spreadsheets give the same messages. What would be garbled is refused before it is sent.
func TestLinesAsPeopleSaveThem(t *testing.T) {
	for _, c := range []struct{ lines, sent, err string }{
		{"one\ntwo", "one two", ""},
		{"\uFEFFone\r\n\r\ntwo\r\n\r\n", "one two", ""},
		{"\xff\xfeo\x00n\x00e\x00\r\x00\n\x00\xfc\x00", "one ü", ""},
		{"one\n\nM\xfcnchen\nfour\n", "one", "line 3: " + textfile.ErrNotUTF8.Error() + "; nothing after line 1 was sent"},
		{"M\xfcnchen\n", "", "line 1: " + textfile.ErrNotUTF8.Error() + "; nothing was sent"},
		{"o\x00n\x00e\x00\n\x00", "", "line 1: " + textfile.ErrNUL.Error() + "; nothing was sent"},
		{"one\rtwo\r", "", "line 1: " + textfile.ErrLineEnding.Error() + "; nothing was sent"},
	} {
		var sent []string
		stored := 0
		sender := senderTo(connectTo(t, func(_ string, entries []entry) reply {
			for _, e := range entries {
				sent = append(sent, e.MessageBody)
			}
			return allDone(entries)
		}), &stored)
		err := sender.send(t.Context(), readLines(t.Context(), strings.NewReader(c.lines)))
		if c.err == "" {
			require.NoError(t, err)
		} else {
			require.EqualError(t, err, c.err)
		}
		require.Equal(t, c.sent, strings.Join(sent, " "))
	}
}

// Several requests at a time send everything once, keep the order of message groups, and say what a failure left out.
func TestParallelSends(t *testing.T) {
	for _, fails := range []bool{false, true} {
		var mu sync.Mutex
		groups, sent := map[string][]string{}, 0
		stored := 0
		sender := senderTo(connectTo(t, func(_ string, entries []entry) reply {
			mu.Lock()
			defer mu.Unlock()
			if fails && sent > 200 {
				return reply{status: http.StatusForbidden, Type: "AccessDenied"}
			}
			for _, e := range entries {
				group, number, _ := strings.Cut(e.MessageBody, " ")
				groups[group] = append(groups[group], number)
				sent++
			}
			return allDone(entries)
		}), &stored)
		sender.stored = func([]SentLine) error { return nil }
		var bodies []string
		want := map[string][]string{}
		for i := range 1000 {
			group := fmt.Sprint("g", i%7)
			bodies, want[group] = append(bodies, fmt.Sprint(group, " ", i)), append(want[group], fmt.Sprint(i))
		}
		err := sendParallel(t.Context(), sender, 8, func(body string) string { return body[:2] }, given(bodies))
		if !fails {
			require.NoError(t, err)
			require.Equal(t, want, groups)
			continue
		}
		last := 0
		_, after, found := strings.Cut(err.Error(), "nothing after line ")
		require.True(t, found, "%v", err)
		_, scanned := fmt.Sscan(after, &last)
		require.NoError(t, scanned)
		named := regexp.MustCompile(`line ([0-9, ]+)`).FindAllStringSubmatch(strings.Replace(err.Error(),
			"nothing after line", "", 1), -1)
		unsent := 0
		for _, lines := range named {
			unsent += len(strings.Split(lines[1], ","))
		}
		require.Equal(t, last, sent+unsent, "%v", err)
	}
}

func TestLinesAreSentAsTheyCome(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	sent := make(chan string, 3)
	stored := 0
	sender := senderTo(connectTo(t, func(_ string, entries []entry) reply {
		for _, e := range entries {
			sent <- e.MessageBody
		}
		return allDone(entries)
	}), &stored)
	stdin, keys := io.Pipe()
	defer keys.Close()
	ended := make(chan error, 1)
	go func() { ended <- sender.send(ctx, readLines(ctx, stdin)) }()
	for _, line := range []string{"one", "two"} {
		_, err := io.WriteString(keys, line+"\n")
		require.NoError(t, err)
		require.Equal(t, line, <-sent, "the input has not ended")
	}
	interrupt()
	require.EqualError(t, <-ended, "interrupted; nothing after line 2 was sent")
	require.Equal(t, 2, stored)
}

// An error of a send says whether messages may have been stored. Each row has the answers to the attempts of one
// request.
func TestAnUnknownOutcomeIsNoFailure(t *testing.T) {
	unavailable := func(text string) reply {
		return reply{status: http.StatusServiceUnavailable, Type: "ServiceUnavailable", Message: text}
	}
	refused, lost := unavailable("Try again."), reply{}
	refused.outcome = "not-carried-out"
	quoting := unavailable("It is unknown whether it was not carried out.")
	quoting.outcome = "unknown"
	for _, c := range []struct {
		name    string
		answers []reply
		code    int
		says    string
	}{
		{"bad request", []reply{{status: 400, Type: "InvalidMessageContents", Message: "Odd."}}, 0,
			"Odd. (InvalidMessageContents)"},
		{"not SQS", []reply{{status: 404}}, cli.ExitUnavailable, "is not an SQS service"},
		{"certainly refused", []reply{refused, refused, refused}, cli.ExitUnavailable, "Try again."},
		{"the header wins", []reply{quoting}, cli.ExitUnknown, "It is unknown"},
		{"lost and then refused", []reply{lost, refused, refused}, cli.ExitUnknown, "Try again."},
		{"lost", []reply{lost, lost, lost}, cli.ExitUnknown, "no answer"},
		{"internal error", []reply{{status: 500, Type: "InternalError", Message: "Lost it."}}, cli.ExitUnknown,
			"Lost it. (InternalError)"},
		{"a proxy that gave up", []reply{{status: 504}}, cli.ExitUnknown, "responded with HTTP status 504"},
		{"perhaps", []reply{unavailable("It may have taken effect.")}, cli.ExitUnknown, "It may have taken effect."},
	} {
		t.Run(c.name, func(t *testing.T) {
			attempt := 0
			connection := connectTo(t, func(string, []entry) reply {
				attempt++
				return c.answers[min(attempt, len(c.answers))-1]
			})
			entries := []types.SendMessageBatchRequestEntry{{Id: aws.String("1"), MessageBody: aws.String("a")}}
			_, err := sendBatch(t.Context(), connection, aws.String("http://a/0/q"), entries)
			require.ErrorContains(t, err, c.says)
			require.Equal(t, c.code, cli.ExitCode(err, 0), err)
			require.Equal(t, c.code == cli.ExitUnknown,
				strings.Contains(err.Error(), "1 message may have been stored anyway"), err)
		})
	}
}

// A request without a connection has had no effect, but an earlier attempt may have had one.
func TestASendWithoutAConnectionHasStoredNothing(t *testing.T) {
	var server *httptest.Server
	server = httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if err := server.Listener.Close(); err != nil {
			t.Error(err)
		}
		panic(http.ErrAbortHandler)
	}))
	server.Start()
	t.Cleanup(server.Close)
	entries := []types.SendMessageBatchRequestEntry{{Id: aws.String("1"), MessageBody: aws.String("a")}}

	_, err := sendBatch(t.Context(), connectAt(server.URL), aws.String("http://a/0/q"), entries)
	require.ErrorContains(t, err, "no service is listening")
	require.Equal(t, cli.ExitUnknown, cli.ExitCode(err, 0), "the server has died with the first attempt: %v", err)

	_, err = sendBatch(t.Context(), connectAt(server.URL), aws.String("http://a/0/q"), entries)
	require.ErrorContains(t, err, "no service is listening")
	require.Equal(t, cli.ExitUnavailable, cli.ExitCode(err, 0), err)
}
