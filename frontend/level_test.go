package frontend

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
)

func TestAClientIsToldThatARequestWaitsForALevel(t *testing.T) {
	refusal := apiErrorOf(fmt.Errorf("set attributes: %w", &metadata.LevelError{Level: 9}))
	require.Contains(t, refusal.Message, "not carried out: all hosts must run a version of level 9")
}
