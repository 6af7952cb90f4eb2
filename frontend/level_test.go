package frontend

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/metadata"
)

func TestAClientIsToldThatARequestWaitsForALevel(t *testing.T) {
	refusal := apiErrorOf(fmt.Errorf("set attributes: %w", &metadata.LevelError{Level: 9}))
	require.Contains(t, refusal.Message, "not carried out: all hosts must run a version of level 9")
}

func TestAScanThatNeedsUpgradedBackendHostsSaysSo(t *testing.T) {
	refusal := apiErrorOf(fmt.Errorf("scan partition 0: %w", backend.ErrUpgrading))
	require.Contains(t, refusal.Message, "not carried out: some backend hosts run an earlier version")
}
