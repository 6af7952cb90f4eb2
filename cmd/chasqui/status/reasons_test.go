package status_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
)

// TestReasonsInTheStatus: why a host does not answer is said in plain words, and in fields for programs.
func TestReasonsInTheStatus(t *testing.T) {
	const nobody = "127.0.0.1:1"
	var table, fields bytes.Buffer
	line := "status --plain-cluster --metadata " + nobody
	require.ErrorIs(t, app.Run(strings.Fields(line), &table, io.Discard, nil), cli.Reported(1))
	require.Contains(t, table.String(), "UNHEALTHY  -          -          no answer: connection refused\n")
	require.Contains(t, table.String(), "  no metadata host responds: connection refused\n")
	require.Regexp(t, `127\.0\.0\.1:1 +- +- +UNHEALTHY`, table.String(), "\"kill 0\" would end a shell")
	require.ErrorIs(t, app.Run(strings.Fields(line+" -o json"), &fields, io.Discard, nil), cli.Reported(1))
	require.Contains(t, fields.String(), `"answers": false,
      "reason": "connection refused",
      "detail": "no answer: connection refused"`)
}
