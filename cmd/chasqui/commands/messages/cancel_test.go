package messages

import (
	"errors"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
)

// One of the messages gets another place before it is deleted, and another is due by then.
func TestMessagesThatMoveOnTheDiskAreCancelled(t *testing.T) {
	delayed, place := []string{"a", "b", "c"}, "old"
	find := func(ids []string) (found []types.Message, err error) {
		for _, id := range delayed {
			if slices.Contains(ids, id) {
				found = append(found, types.Message{MessageId: aws.String(id), ReceiptHandle: aws.String(place)})
			}
		}
		return found, nil
	}
	remove := func(found []types.Message) error {
		require.Len(t, found, 1)
		if *found[0].ReceiptHandle != place {
			return access.BatchError("deleted", []types.BatchResultErrorEntry{{Code: aws.String("ReceiptHandleIsInvalid"),
				Message: aws.String("The receipt handle has expired"), SenderFault: true}}, middleware.Metadata{})
		}
		gone := *found[0].MessageId
		if gone == "a" {
			delayed, place = []string{"b"}, "new"
		} else {
			delayed = nil
		}
		return nil
	}
	cancelled, left, err := cancelMessages([]string{"a", "b", "c", "d"}, find, remove)
	require.NoError(t, err)
	require.Equal(t, 2, cancelled)
	require.Equal(t, []string{"c", "d"}, left)
}

// The word "expired" may also be in the name of the queue, or in an error about the access key.
func TestOnlyAnExpiredHandleRestartsACancellation(t *testing.T) {
	denied, searches := errors.New("delete from expired-orders: access denied"), 0
	_, _, err := cancelMessages([]string{"a"}, func([]string) ([]types.Message, error) {
		searches++
		require.Equal(t, 1, searches)
		return []types.Message{{MessageId: aws.String("a")}}, nil
	}, func([]types.Message) error { return denied })
	require.ErrorIs(t, err, denied)
}

func TestADelayedMessageOnTheDiskIsNotReportedAsMissing(t *testing.T) {
	page := []peek.Message{{ID: "due", State: "visible"}, {ID: "waits", State: "delayed"}}
	exitCode := func(id string, pages int) int {
		return cli.ExitCode(whyNotCancelled("q", []string{id}, func() ([]peek.Message, error) {
			if pages == 0 {
				return nil, nil
			}
			pages--
			return page, nil
		}), cli.ExitFailed)
	}
	require.Equal(t, cli.ExitFailed, exitCode("waits", 1))
	require.Equal(t, cli.ExitNotFound, exitCode("never sent", 1))
	require.Equal(t, cli.ExitNotFound, exitCode("due", backlogPagesMax))
	require.Equal(t, cli.ExitFailed, exitCode("never sent", backlogPagesMax))
}
