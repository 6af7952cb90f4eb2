package accounts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

func TestAnOperatorIsFoundByEachName(t *testing.T) {
	for operator, names := range map[string][]string{
		"alice@laptop":                            {"alice", "alice@laptop"},
		"ops (alice@laptop)":                      {"ops", "alice", "alice@laptop"},
		"u1 (console of f-1)":                     {"u1"},
		"Alice@example.org (u1) (console of f-1)": {"alice@example.org", "Alice", "u1"},
		"m-1 (alice@example.org (u1))":            {"alice@example.org", "u1"},
	} {
		actor := &catalog.Actor{Operator: operator}
		for _, name := range append(names, operator) {
			require.True(t, isBy(actor, name), "%s: %s", operator, name)
		}
		for _, name := range []string{"alice@example.com", "example.org", "ali", "f-1"} {
			require.False(t, isBy(actor, name), "%s: %s", operator, name)
		}
	}
}
