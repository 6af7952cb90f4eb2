//go:build unix

package drill

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
)

// This test binary is also the program: "up" starts os.Executable with a role's command line. The name is not that of a
// setting, which "serve" would not hand on.
const ProgramVariable = "TEST_BINARY_IS_CHASQUI"

// testGCPercent trades memory for CPU time: the tests make much garbage and keep little.
const testGCPercent = 400

// Main is the TestMain of a package. If ProgramVariable is set, it runs the program instead of the tests.
func Main(m *testing.M) {
	if os.Getenv(ProgramVariable) != "" {
		app.Main()
		return
	}
	debug.SetGCPercent(testGCPercent)
	// Each command would parse the certificates of this machine's bundle, and no test uses them.
	if err := os.Unsetenv("AWS_CA_BUNDLE"); err != nil {
		panic(err)
	}
	os.Exit(withContexts(m.Run))
}

// aloneVariable names the test that a process was started for.
const aloneVariable = "TEST_RUNS_ALONE"

// BesideOthers runs a test in a process of its own, where it can set variables and wait beside other tests. It reports
// whether this is that process. If not, the test is over. The go command does not see what that process reads, so the
// test must not depend on files of the source.
func BesideOthers(t *testing.T) bool {
	t.Helper()
	if os.Getenv(aloneVariable) == t.Name() {
		return true
	}
	t.Parallel()
	alone := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v",
		fmt.Sprint("-test.short=", testing.Short()))
	alone.Env = append(os.Environ(), aloneVariable+"="+t.Name())
	said, err := alone.CombinedOutput()
	require.NoError(t, err, "%s", said)
	if bytes.Contains(said, []byte("--- SKIP: "+t.Name()+" ")) {
		t.Skipf("its process has skipped it: %s", bytes.Join(bytes.Fields(said), []byte(" ")))
	}
	return false
}

// LongBesideOthers is BesideOthers for a test in which several machines fail and recover. -short leaves it out.
func LongBesideOthers(t *testing.T) bool {
	t.Helper()
	if testing.Short() {
		t.Skip("a drill of many processes, which takes up to a minute")
	}
	return BesideOthers(t)
}

// withContexts runs the tests with a folder for contexts that is not the user's.
func withContexts(run func() int) int {
	folder, err := os.MkdirTemp("", "chasqui-contexts")
	if err == nil {
		defer os.RemoveAll(folder)
		err = os.Setenv("CHASQUI_CONTEXTS", folder)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return run()
}
