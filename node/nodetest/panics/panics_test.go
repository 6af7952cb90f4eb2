package panics

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryFormOfAPanicIsFound(t *testing.T) {
	const calm = "level=INFO msg=request queue=panic\nGODEBUG=panicnil=1\n"
	require.NoError(t, Check(calm))
	for _, line := range []string{
		"panic: nil map", "fatal error: concurrent map writes", `level=WARN msg="http: panic serving 127.0.0.1:1: x"`,
		`level=ERROR msg=request panic="a mistake"`, `{"msg":"request","panic":"a mistake"}`,
	} {
		folder := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(folder, "a.log"), []byte(calm+line), 0o600))
		require.ErrorContains(t, CheckFolder(folder), "panic:\n"+line)
	}
}
