package frontend

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// TestStatusOfErrors compares the error catalogue with the data that the AWS SDK was generated from.
func TestStatusOfErrors(t *testing.T) {
	kinds := map[string]*apierror.Kind{}
	for _, kind := range []*apierror.Kind{
		apierror.QueueDoesNotExist, apierror.QueueNameExists, apierror.QueueDeletedRecently, apierror.PurgeInProgress,
		apierror.InvalidAttributeName,
		apierror.InvalidAttributeValue, apierror.ReceiptHandleInvalid, apierror.OverLimit, apierror.EmptyBatch,
		apierror.TooManyEntries,
		apierror.IDsNotDistinct, apierror.InvalidEntryID, apierror.Unsupported, apierror.NoSuchResource,
	} {
		kinds[kind.Type] = kind
	}
	// Errors that this service never answers.
	unused := map[string]bool{"InvalidAddress": true, "InvalidSecurity": true, "InvalidIdFormat": true,
		"MessageNotInflight": true, "RequestThrottled": true}
	files, err := filepath.Glob("protocol/testdata/sdk/*.error.snap")
	require.NoError(t, err)
	require.Len(t, files, len(kinds)+len(unused))
	for _, path := range files {
		name := strings.TrimSuffix(filepath.Base(path), ".error.snap")
		if unused[name] {
			continue
		}
		file, err := os.Open(path)
		require.NoError(t, err)
		first, err := bufio.NewReader(file).ReadString('\n')
		require.NoError(t, err)
		require.NoError(t, file.Close())
		require.NotNil(t, kinds[name], name)
		require.Equal(t, strings.TrimSpace(first), strconv.Itoa(kinds[name].Status), name)
	}
}

// TestCertainRefusalsSaySo checks the message of every error after which a client may repeat its request. Only an
// unknown outcome "may or may not have taken effect", and that of a request that only reads is never unknown.
func TestCertainRefusalsSaySo(t *testing.T) {
	const certain, open = "was not carried out", "may or may not have taken effect"
	timeout := context.DeadlineExceeded
	full := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "no room"}
	for _, c := range []struct {
		name   string
		err    error
		writes string
		reads  string
	}{
		{"no leader was found in time", fmt.Errorf("%w: slot 1: %w", backend.ErrUnavailable, timeout), certain, certain},
		{"a limit of the backend", fmt.Errorf("%w: slot 1: %w", backend.ErrUnavailable, full), certain, certain},
		{"no answer of the backend", fmt.Errorf("%w: slot 1: %w", backend.ErrUnknownOutcome, timeout), open, certain},
		{"no answer, then a limit", fmt.Errorf("%w: slot 1: %w", backend.ErrUnknownOutcome, full), open, certain},
		{"no metadata leader in time", fmt.Errorf("%w: %w", metadata.ErrUnavailable, timeout), certain, certain},
		{"no answer of the metadata service", fmt.Errorf("%w: %w", metadata.ErrUnknownOutcome, timeout), open, certain},
		{"the queue changes too fast", fmt.Errorf("queue q: %w", apierror.ErrNotDone), certain, certain},
		{"one partition of several", partitions.WrapPartial(backend.ErrUnavailable), open, certain},
		{"the queue was deleted when a part was done", partitions.WrapPartial(partitions.ErrReplaced), open, certain},
		{"a deadline somewhere", timeout, open, certain},
		{"the client is gone", context.Canceled, open, certain},
		{"more requests than the frontend takes", apierror.ErrOverloaded, certain, certain},
	} {
		for action, want := range map[string]string{"SendMessage": c.writes, "GetQueueAttributes": c.reads,
			"ListQueues": c.reads} {
			known, _ := protocol.ActionNamed(action)
			got := requestError(known, c.err)
			require.Equal(t, apierror.Unavailable, got.Kind, c.name)
			require.Contains(t, got.Message, want, "%s: %s", action, c.name)
		}
	}
}
