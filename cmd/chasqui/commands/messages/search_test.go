package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/node/nodetest"
)

// fakeQueue lists its messages in one page. A scan that follows it lists the arrivals.
type fakeQueue struct {
	messages, arrivals []peek.Message
	incomplete         bool
	// outcome decides about each message of a take, by its sequence number. taken are those that were Done.
	outcome func(seq uint64) peek.Status
	taken   []uint64
}

func messageAt(seq uint64, id, group string) peek.Message {
	return peek.Message{ID: id, Group: group, Address: peek.Address{Seq: seq}, State: string(peek.Visible)}
}

func (q *fakeQueue) Scan(_ context.Context, request *peek.Scan) (*peek.Page, error) {
	page := &peek.Page{Progress: peek.Progress{Cursor: "end", Done: true}}
	switch {
	case !request.Follow:
		page.Messages = slices.Clone(q.messages)
		if len(request.IDs) > 0 {
			page.Messages = page.Messages[:min(len(page.Messages), request.Limit)]
		} else if request.Text != "" {
			page.Messages = nil
		}
		page.Messages = slices.DeleteFunc(page.Messages, func(m peek.Message) bool {
			isOtherState := request.State != "" && m.State != string(request.State)
			return isOtherState || (request.Where != nil && !fieldsOf(&m).Meets(*request.Where))
		})
		page.Incomplete = q.incomplete
	case request.Cursor != "":
		page.Messages = slices.Clone(q.arrivals)
	}
	request.Cursor = page.Cursor
	return page, nil
}

func (q *fakeQueue) Take(_ context.Context, request *peek.Take) (outcomes []peek.Outcome, err error) {
	for _, address := range request.Addresses {
		status := q.outcome(address.Seq)
		if status == peek.Done {
			q.taken = append(q.taken, address.Seq)
		}
		outcomes = append(outcomes, peek.Outcome{Status: status, Reason: "why"})
	}
	return outcomes, nil
}

func alwaysDone(uint64) peek.Status { return peek.Done }

func TestAMessageIsMissingOnlyAfterACompleteSearch(t *testing.T) {
	remove := func(q *fakeQueue) (map[string]peek.Outcome, error) {
		return takeByID(t.Context(), q, nil, []string{"a"}, peek.Take{Action: peek.Delete})
	}
	outcomes, err := remove(&fakeQueue{})
	require.NoError(t, err)
	require.Empty(t, outcomes)
	_, err = remove(&fakeQueue{incomplete: true})
	require.ErrorContains(t, err, "the search is incomplete")

	// The message's delay ends during the scan.
	q := &fakeQueue{arrivals: []peek.Message{messageAt(2, "a", "")}, incomplete: true, outcome: alwaysDone}
	_, err = remove(q)
	require.NoError(t, err)
	require.Equal(t, []uint64{2}, q.taken)

	// It ends between the scan and the take, and the next take runs out of time.
	q = &fakeQueue{messages: []peek.Message{messageAt(1, "a", "")}}
	script := []peek.Status{peek.Gone, peek.Postponed, peek.Done}
	q.outcome = func(uint64) (status peek.Status) {
		q.messages = []peek.Message{messageAt(2, "a", "")}
		status, script = script[0], script[1:]
		return status
	}
	outcomes, err = remove(q)
	require.NoError(t, err)
	require.Equal(t, peek.Done, outcomes["a"].Status)
	require.Equal(t, []uint64{2}, q.taken)
}

func redriveOf(t *testing.T, q *fakeQueue, name string) *filteredRedrive {
	return &filteredRedrive{queue: q, name: name, clock: nodetest.RealHost(t).Clock, want: 1000,
		take: peek.Take{Action: peek.Move, State: peek.Visible}, show: func(int, int) error { return nil }}
}

func TestNoMessageOvertakesOneOfItsGroupThatCannotMove(t *testing.T) {
	q := &fakeQueue{messages: []peek.Message{
		messageAt(1, "", "x"), messageAt(2, "", "y"), messageAt(3, "", "x"), messageAt(4, "", "y"),
	}}
	asked := 0
	q.outcome = func(seq uint64) peek.Status {
		asked++
		switch {
		case seq == 1:
			return peek.Refused
		case asked <= len(q.messages) && seq > 2:
			return peek.Postponed
		}
		return peek.Done
	}
	r := redriveOf(t, q, "dead.fifo")
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, []uint64{2, 4}, q.taken)
	require.Equal(t, 2, r.moved)
	require.EqualError(t, r.left(), "1 message left in dead.fifo: an earlier message of its group cannot move\n"+
		"1 message left in dead.fifo: why")

	q.taken, q.incomplete = nil, true
	require.Equal(t, cli.ExitIncomplete, cli.ExitCode(redriveOf(t, q, "dead.fifo").run(t.Context()), 0))
	require.Empty(t, q.taken)
}

func TestAFilteredRedriveKeepsItsRateAndItsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &fakeQueue{outcome: alwaysDone}
		for seq := range uint64(300) {
			q.messages = append(q.messages, messageAt(seq, "", ""))
		}
		r := redriveOf(t, q, "dead")
		r.rate, r.want = 50, 203
		began := time.Now()
		require.NoError(t, r.run(t.Context()))
		require.Len(t, q.taken, 203)
		require.Equal(t, 4*time.Second, time.Since(began))
	})
}

func TestOnlyATrialStopsAtManyMessagesThatCannotMove(t *testing.T) {
	q := &fakeQueue{outcome: func(uint64) peek.Status { return peek.Refused }}
	for seq := range uint64(2 * futileMax * peek.TakeMax) {
		q.messages = append(q.messages, messageAt(seq, "", ""))
	}
	r := redriveOf(t, q, "dead")
	r.want = 1
	require.ErrorContains(t, r.run(t.Context()), "too many messages in a row")
	require.EqualError(t, r.left(), "20 messages left in dead: why")

	r = redriveOf(t, q, "dead")
	r.want = math.MaxInt
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, len(q.messages), r.refused["why"])
}

func TestAPeekShowsAllMessagesWithAnID(t *testing.T) {
	const id = "0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11"
	q := &fakeQueue{messages: []peek.Message{messageAt(1, id, ""), messageAt(2, id, "")}}
	found, _, err := (&peekCommand{Count: 10}).find(t.Context(), &search{queue: q}, peek.Filter{Text: id})
	require.NoError(t, err)
	require.Equal(t, q.messages, found)
}

// endlessQueue finds a message by its ID at once, and never ends a search for text.
type endlessQueue struct{}

func (endlessQueue) Scan(_ context.Context, request *peek.Scan) (*peek.Page, error) {
	if len(request.IDs) > 0 {
		return &peek.Page{Messages: []peek.Message{{ID: request.IDs[0]}}, Done: true}, nil
	}
	return &peek.Page{Examined: 1000}, nil
}

func TestAPeekDoesNotSearchALongQueueAgainAfterItHasFoundAnID(t *testing.T) {
	filter := peek.Filter{Text: "0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11"}
	found, sum, err := (&peekCommand{Count: 10}).find(t.Context(), &search{queue: endlessQueue{}}, filter)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, mentionsExaminedMax, sum.Examined)
	require.False(t, sum.Done, "the command says that it has not searched everything")
}

func TestAComparisonSaysWhatItHasNotSeen(t *testing.T) {
	comparison := &fields.Comparison{Dead: comparedMessages, Traits: make([]fields.Trait, 1)}
	const want = "the latest 500 dead letters; you may not read the messages to compare them with. They have in common:"
	require.Equal(t, want, introduce(comparison, "", true, true))
}

func TestAMessageThatIsGoneAfterALostResponseMayHaveBeenTaken(t *testing.T) {
	result, err := json.Marshal(peek.Taken{Outcomes: []peek.Outcome{{Status: peek.Gone}, {Status: peek.Done}}})
	require.NoError(t, err)
	done := reply{status: http.StatusOK, Result: string(result)}
	rejected := reply{status: http.StatusServiceUnavailable, Type: "ServiceUnavailable",
		outcome: string(protocol.OutcomeNotCarriedOut)}
	for want, replies := range map[peek.Status][]reply{peek.Unknown: {{}, done}, peek.Gone: {rejected, done}} {
		connection := connectTo(t, func(action string, _ []entry) (next reply) {
			require.Equal(t, protocol.TakeAction, action)
			next, replies = replies[0], replies[1:]
			return next
		})
		outcomes, err := connection.Inspect("q").Take(t.Context(), &peek.Take{Addresses: make([]peek.Address, 2)})
		require.NoError(t, err)
		require.Equal(t, []peek.Status{want, peek.Done}, []peek.Status{outcomes[0].Status, outcomes[1].Status})
	}
}

// A receive in the place of a scan would change the queue, so chasqui must never be taken for another service.
func TestOtherServicesAreToldFromFailingFrontends(t *testing.T) {
	unknownAction := reply{status: http.StatusBadRequest, Type: "InvalidAction"}
	failure := reply{status: http.StatusInternalServerError, Type: "InternalError"}
	chasqui := reply{status: http.StatusOK, Attributes: map[string]string{deliveryAttribute: "atLeastOnce"}}
	for _, c := range []struct {
		scan, attributes reply
		want             string
	}{
		{unknownAction, reply{status: http.StatusBadRequest, Type: "InvalidAttributeName"}, access.ErrOtherService.Error()},
		{failure, reply{status: http.StatusOK}, access.ErrOtherService.Error()},
		{unknownAction, chasqui, "InvalidAction"},
		{failure, chasqui, "InternalError"},
		{failure, failure, "InternalError"},
	} {
		connection := connectTo(t, func(action string, _ []entry) reply {
			return map[string]reply{protocol.ScanAction: c.scan, "GetQueueAttributes": c.attributes}[action]
		})
		_, err := connection.Inspect("q").Scan(t.Context(), &peek.Scan{})
		require.ErrorContains(t, err, c.want, fmt.Sprint(c))
	}
}

// largeMessages is an endless queue with one message of 1 MiB in each page.
type largeMessages struct{ body string }

func (q largeMessages) Scan(context.Context, *peek.Scan) (*peek.Page, error) {
	return &peek.Page{Messages: []peek.Message{{Body: q.body}}}, nil
}

func TestASampleOfLargeMessagesIsShort(t *testing.T) {
	found, hasMore, err := sample(t.Context(), largeMessages{body: strings.Repeat("x", 1<<20)}, peek.Scan{})
	require.NoError(t, err)
	require.Len(t, found, comparedBytes>>20)
	require.True(t, hasMore)
}
