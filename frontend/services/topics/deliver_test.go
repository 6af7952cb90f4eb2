package topics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/apierror"
)

func TestTheOutcomeOfADeliveryDoesNotDependOnTheTextOfAnError(t *testing.T) {
	for want, err := range map[deliveryOutcome]*apierror.Error{
		outcomeUnknown:  apierror.ErrUnknownOutcome,
		outcomeFailed:   apierror.ErrNotDone,
		outcomeRejected: apierror.New(apierror.AccessDenied, "denied"),
	} {
		fault := err.Fault()
		fault.Message = "reworded"
		require.Equal(t, want, outcomeOf(&fault), err)
	}
}
