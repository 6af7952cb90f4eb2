package topics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/apierror"
	"chasqui/frontend/services/push"
)

func TestTheOutcomeOfADeliveryDoesNotDependOnTheTextOfAnError(t *testing.T) {
	for want, err := range map[push.Status]*apierror.Error{
		push.InDoubt:  apierror.ErrUnknownOutcome,
		push.Failed:   apierror.ErrNotDone,
		push.Rejected: apierror.New(apierror.AccessDenied, "denied"),
	} {
		fault := err.Fault()
		fault.Message = "reworded"
		require.Equal(t, want, statusOf(&fault), err)
	}
}
