package integrations_test

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/ports"
)

// fauxqsScript lets fauxqs listen on one address only, which the URLs of its queues have too.
const fauxqsScript = `const [app, host, port] = process.argv.slice(1);
const [{ buildApp }, { SqsStore }] = await Promise.all([import(app), import(app.replace('app.js', 'sqs/sqsStore.js'))]);
const sqsStore = Object.assign(new SqsStore(), { host: '' });
await buildApp({ logger: false, stores: { sqsStore } }).listen({ host, port: Number(port) });`

// emulator is a service of others that speaks SQS.
type emulator struct {
	name    string
	version []string // a command that fails if the emulator is not installed
	command []string // to which the host and the port are added
	always  []string // rules that it breaks with each seed
	known   []string // rules that it breaks with some seeds
}

func emulators() []emulator {
	python := os.Getenv("CHASQUI_PYTHON")
	fauxqs := filepath.Join(filepath.Dir(os.Getenv("CHASQUI_BINARY")), ".npm", "node_modules", "fauxqs")
	return []emulator{
		{
			"fauxqs", []string{"node", "-p", "require(process.argv[1]).version", fauxqs + "/package.json"},
			[]string{"node", "--input-type=module", "-e", fauxqsScript, fauxqs + "/dist/app.js"},
			[]string{"moved-altered"},
			[]string{ // A late delete is acknowledged, done or not. Dead letters keep their source's numbers.
				"message-id", "expired-handle-deletes", "deleted-returns-fifo", "empty-long-poll", "fifo-order", "sequence",
				"sequence-order", "porcupine-fifo",
			},
		},
		{
			"moto", []string{python, "-c", "import moto.server; print(moto.__version__)"},
			[]string{python, "-c", "import moto.server, sys; moto.server.main(['-H', sys.argv[1], '-p', sys.argv[2]])"},
			[]string{"moved-altered"},
			[]string{ // A repeated send is answered with the id of a message that there is not, which then is "lost".
				"impossible-answer", "dedup", "sequence-order", "fifo-order", "expired-handle-deletes", "lost",
				"porcupine-fifo",
			},
		},
	}
}

// start starts the emulator until the test ends. It skips the test if the emulator is not installed.
func (e *emulator) start(t *testing.T) (address, version string) {
	t.Helper()
	output, err := exec.Command(e.version[0], e.version[1:]...).CombinedOutput()
	if err != nil {
		t.Skipf(`it is not installed. npm has fauxqs, and pip has "moto[server]": %v\n%s`, err, output)
	}
	address = ports.ForTest(t)
	host, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	server := exec.Command(e.command[0], append(e.command[1:], host, port)...)
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		require.NoError(t, server.Process.Kill())
		_ = server.Wait() // It was killed.
	})
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	}, patience, 50*time.Millisecond)
	return address, string(output)
}

// TestIntegrationsAndTheJudge has the judge examine emulators of SQS. docs/judge.md says in words what it finds.
func TestIntegrationsAndTheJudge(t *testing.T) {
	binary := os.Getenv("CHASQUI_BINARY")
	if binary == "" {
		t.Skip(`"make integrations" runs this test`)
	}
	for _, emulator := range emulators() {
		t.Run(emulator.name, func(t *testing.T) {
			t.Parallel()
			address, version := emulator.start(t)
			judge := exec.CommandContext(
				t.Context(), filepath.Join(filepath.Dir(binary), "judge"), "--url", "http://"+address, "--keep", t.TempDir(),
				"-o", "json",
			)
			output, err := judge.Output() // An error may be a broken promise. After any other one there is no JSON.
			t.Logf("%s %s%s", emulator.name, version, output)
			var verdict struct {
				Broken []struct{ Rule string }
				Held   []struct{ Rule string }
			}
			require.NoError(t, json.Unmarshal(output, &verdict), "%v", err)
			require.NotEmpty(t, verdict.Held)
			var broken []string
			for _, promise := range verdict.Broken {
				broken = append(broken, promise.Rule)
			}
			require.Subset(t, broken, emulator.always, "docs/judge.md says that it differs from SQS")
			require.Subset(
				t, slices.Concat(emulator.always, emulator.known), broken, "docs/judge.md does not know of it",
			)
			if slices.Contains(broken, "lost") {
				require.Contains(t, broken, "dedup", "docs/judge.md says that only repeated sends seem to be lost")
			}
		})
	}
}
