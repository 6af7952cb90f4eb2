package app_test

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend"
	"chasqui/frontend/balancer"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/textfile"
)

func TestFlagsWinOverTheEnvironmentAndThatOverTheFile(t *testing.T) {
	config := drill.WriteConfig(t, "log-level: debug\nlisten: file-top:1\ndev:\n  listen: file-dev:1\n  slots: 5\n")
	for _, c := range []struct {
		name        string
		environment string
		args        []string
		listen      string
	}{
		{"default", "", []string{"dev"}, "127.0.0.1:9324"},
		{"file", "", []string{"dev", "--config", config}, "file-dev:1"},
		{"environment", "env:1", []string{"dev", "--config", config}, "env:1"},
		{"flag", "env:1", []string{"dev", "--config", config, "--listen", "flag:1"}, "flag:1"},
		{"flag over file", "", []string{"dev", "--config", config, "--listen", "flag:1"}, "flag:1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.environment != "" {
				t.Setenv("CHASQUI_LISTEN", c.environment)
			}
			line, err := drill.Parse(t, c.args...)
			require.NoError(t, err)
			require.Equal(t, c.listen, line.Dev.Listen)
		})
	}
	t.Run("other commands have the file's top level", func(t *testing.T) {
		line, err := drill.Parse(t, "up", "--config", config)
		require.NoError(t, err)
		require.Equal(t, "file-top:1", line.Up.Listen)
		require.Equal(t, "DEBUG", line.LogLevel.String())
	})
	t.Run("the file itself by environment", func(t *testing.T) {
		t.Setenv("CHASQUI_CONFIG", config)
		line, err := drill.Parse(t, "dev")
		require.NoError(t, err)
		require.Equal(t, 5, line.Dev.Slots)
	})
}

func TestCommandLinesThatCannotBe(t *testing.T) {
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"balancer", "--id=b", "--frontends=f:1", "--vip=v:1"}, "--primary or --secondary"},
		{[]string{"balancer", "--id=b", "--metadata=m:1", "--secondary"}, "require --vip"},
		{[]string{"balancer", "--id=b", "--frontends=f:1,2", "--primary"}, `"2" is not an address: expected HOST:PORT`},
		{[]string{"status", "--metadata=10.0.0.1"}, `"10.0.0.1" is not an address: expected HOST:PORT`},
		{[]string{"balancer", "--id=b", "--frontends=f:1", "--primary", "--secondary"}, "--secondary"},
		{[]string{"dev", "--config=" + filepath.Join(t.TempDir(), "missing.yaml")}, "missing.yaml"},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "dev: [")}, "YAML"},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "slots: many")},
			`yaml: line 1: slots: expected a valid 64 bit int but got "many"`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "sluts: 5")},
			`"sluts" is not a flag of any command, did you mean "slots"?`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "dev: {zone: a}")}, `"zone" is not a flag of the command "dev"`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "backend: {sluts: 5}")},
			`"sluts" is not a flag of the command "backend"`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "queue: {purge: {yes: true}}")},
			`"yes" can only be set on the command line`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "dev: 5")}, `"dev" is a command`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "queue: {ls: 5}")}, `"ls" is a command`},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "queue: {ls: {slots: 5}}")},
			`"slots" is not a flag of the command "ls"`},
		{[]string{"queue", "ls", "--endpoint=localhost:9324"}, "--endpoint"},
		{[]string{"queue", "create", "q", "-a", "DelaySeconds"}, "DelaySeconds"},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "slots: 5\nslots: 6")}, "YAML"},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, "- slots")}, "YAML"},
		{[]string{"dev", "--config=" + drill.WriteConfig(t, strings.Repeat("#", app.ConfigBytesMax+1))}, "bytes"},
		{[]string{"dev", "--config=" + t.TempDir()}, "--config"},
		{[]string{"dev", "--slots=many"}, "--slots"},
		{[]string{"dev", "--slots"}, "--slots"},
		{[]string{"dev", "--sluts=5"}, "--sluts"},
		{[]string{"dev", "elsewhere"}, "elsewhere"},
		{[]string{"backend", "--id=b", "--data=d", "--metadata=m:1", "--heartbeat=0s"}, "--heartbeat"},
		{[]string{"backend", "--id=b", "--data=d", "--metadata=m:1", "--heartbeat=500"}, "--heartbeat"},
		{[]string{"backend", "--id=b", "--data=d", "--metadata=m:1", "--digest-interval=-1s"}, "--digest-interval"},
		{[]string{"metadata", "--id=b", "--data=d", "--members=b"}, "--members"},
		{[]string{"metadata", "--id=b", "--data=d", "--members=b=c:1", "--heartbeat=0s"}, "--heartbeat"},
		{[]string{"metadata", "--id=b", "--data=d", "--members=b=c:1", "--cooldown=11m"},
			"--cooldown 11m0s: must be between 0s and 10m0s"},
		{[]string{"frontend", "--id=b", "--metadata=b:1", "--account=12"}, "12 digits"},
		{[]string{"dev", "--account=12"}, "12 digits"},
		{[]string{"dev", "--restore-window=-1s"}, "--restore-window"},
		{[]string{"serve", "--data=d", "--hosts=a,b,c", "--raise-after=-1s"}, "--raise-after"},
		{[]string{"up", "--public-url=https://a/b"}, "public URL"},
		{[]string{"up", "--cooldown=11m"}, "--cooldown"},
		{[]string{"frontend", "--id=f", "--metadata=m:1", "--trusted-proxies=balancer"},
			`--trusted-proxies: trusted proxy "balancer": give an IP address`},
		{[]string{"balancer", "--id=b", "--frontends=f:1", "--vip=v:1", "--primary", "--trusted-proxies=a"},
			"--trusted-proxies"},
		{[]string{"up", "--trusted-proxies=a"}, "--trusted-proxies"},
		{[]string{"up", "--listen=127.0.0.1:0"}, "give a fixed port"},
		{[]string{"tls", "--id=t", "--frontend=unix:a", "--certificate=c"}, "must be used together"},
		{[]string{"dev", "--log-level=loud"}, "log-level"},
		{[]string{"status", "--output=xml"}, "output"},
		{[]string{"fly"}, "fly"},
	} {
		_, err := drill.Parse(t, c.args...)
		require.ErrorContains(t, err, c.says, "%q", c.args)
	}
}

// Variables that are no flag's are left alone: a container's environment has some, CHASQUI_SERVICE_HOST for one.
func TestEnvironment(t *testing.T) {
	t.Setenv("CHASQUI_SERVICE_HOST", "10.0.0.1")
	line, err := drill.Parse(t, "dev")
	require.NoError(t, err)
	require.Equal(t, 2, line.Dev.Slots)
	t.Setenv("CHASQUI_SLOTS", "many")
	_, err = drill.Parse(t, "dev")
	require.ErrorContains(t, err, "CHASQUI_SLOTS")
	_, err = drill.Parse(t, "version")
	require.NoError(t, err, "a variable of another command")
}

func TestMembers(t *testing.T) {
	line, err := drill.Parse(t, "metadata", "--id=a", "--data=d", "--members=a=h:1,b=h:2")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a": "h:1", "b": "h:2"}, line.Metadata.Members)
	err = app.Run([]string{"metadata", "--id=c", "--data=" + t.TempDir(), "--members=a=h:1,b=h:2"}, io.Discard,
		io.Discard, nil)
	require.EqualError(t, err, "--id c is not among the --members a, b")
}

func TestEveryCommandHasHelpWithAnExample(t *testing.T) {
	line := app.CommandLine{}
	parser, err := app.NewParser(&line, func(int) {})
	require.NoError(t, err)
	require.NotEmpty(t, parser.Model.Children)
	requireHelp(t, parser.Model.Node)
}

// requireHelp looks at all commands below n.
func requireHelp(t *testing.T, n *kong.Node) {
	t.Helper()
	for _, command := range n.Children {
		if command.Type != kong.CommandNode {
			continue
		}
		name := strings.Join(app.WordsOf(command), " ")
		args := append(app.WordsOf(command), "--help")
		var out bytes.Buffer
		// The program exits after the help; without an exit the command would run.
		require.PanicsWithValue(t, "exit", func() {
			_ = app.Run(args, &out, io.Discard, func(int) { panic("exit") }, drill.OnlyCommandOf(args))
		}, name)
		require.Contains(t, out.String(), "Example", name)
		require.Contains(t, out.String(), "chasqui "+name, name)
		requireHelp(t, command)
	}
}

func TestVersion(t *testing.T) {
	for _, word := range []string{"version", "--version"} {
		var out bytes.Buffer
		require.NoError(t, app.Run([]string{word}, &out, io.Discard, nil))
		require.Regexp(t, `^chasqui \S+ .*go1\.\d+.*\n$`, out.String())
	}
}

func TestWaysToAskForHelp(t *testing.T) {
	for _, c := range []struct{ line, usage string }{
		{"", "chasqui <command>"}, {"help", "chasqui <command>"}, {"help queue ls", "chasqui queue ls "},
		{"queue", "chasqui queue <command>"},
	} {
		var out bytes.Buffer
		require.PanicsWithValue(t, "exit 0", func() {
			_ = app.Run(strings.Fields(c.line), &out, io.Discard, func(code int) { panic(fmt.Sprint("exit ", code)) })
		}, c.line)
		require.Contains(t, out.String(), "Usage: "+c.usage, c.line)
	}
	require.ErrorContains(t, app.Run([]string{"queue", "ls", "--sluts"}, io.Discard, io.Discard, nil),
		"(see: chasqui queue ls --help)")
}

// A balancer that closes a connection first may cut off a request that is on its way. Frontends know whether there is
// one.
func TestFrontendsCloseIdleConnectionsBeforeBalancersDo(t *testing.T) {
	line, err := drill.Parse(t, "balancer", "--id=b", "--frontends=127.0.0.1:1", "--vip=127.0.0.1:0", "--primary")
	require.NoError(t, err)
	require.Greater(t, line.Balancer.IdleTimeout, frontend.DefaultConfig().IdleTimeout)
	require.Equal(t, balancer.DefaultConfig().IdleTimeout, line.Balancer.IdleTimeout)
}

// What is special about a command is not hidden among the flags that all have.
func TestHelpShowsTheCommandsOwnFlags(t *testing.T) {
	t.Setenv("COLUMNS", "100")
	help := func(line string) string {
		var out bytes.Buffer
		require.PanicsWithValue(t, "exit 0", func() {
			args := strings.Fields(line)
			exit := func(code int) { panic(fmt.Sprint("exit ", code)) }
			_ = app.Run(args, &out, io.Discard, exit, drill.OnlyCommandOf(args))
		}, line)
		return out.String()
	}
	require.Equal(t, `Usage: chasqui msg delete (rm) <queue> <receipt-handle> ... [flags]

Delete received messages.

Deleting a message that was already deleted is not an error.

Examples:

    chasqui msg delete orders RECEIPT-HANDLE
    chasqui msg receive orders -o json | jq -r '.messages[].receipt_handle' | xargs chasqui msg delete orders

Arguments:
  <queue>                 Name or URL of the queue.
  <receipt-handle> ...    Receipt handles, as receive prints them.

Flags:
  -h, --help              Show context-sensitive help.
      --help-all          Show advanced flags and commands.

  -o, --output="table"    Output format: table or json ($CHASQUI_OUTPUT).
`, help("msg delete --help"))
	require.Contains(t, help("msg delete --help-all"), "--endpoint=URL")
	require.Contains(t, help("backend --help"), "--log-level")

	for _, c := range []struct{ command, rare, usual string }{
		{"", "manager ", "serve "}, {"serve", "--shards", "--hosts"}, {"up", "--cells", "--backends"},
		{"serve", "--tiebreaker", "--backup-to"}, {"serve", "--adopt-dev", "--public-url"},
		{"context add", "--log-level", "--data=DIR"}, {"queue restore", "--pins", "--metadata=HOST"},
		{"dev", "--shards", "--json"}, {"dev", "--shards", "--queues"},
		{"queue create", "ChasquiReplication", "ChasquiDelivery"},
	} {
		first, all := help(c.command+" --help"), help(c.command+" --help-all")
		require.NotContains(t, first, c.rare, c.command)
		require.Contains(t, first, c.usual, c.command)
		require.Contains(t, first, "--help-all", c.command)
		require.Contains(t, all, c.rare, c.command)
	}
	require.NotContains(t, help("status --help-all"), "--pprof")
}

func TestCommandsThatRemoveSomethingAcceptYes(t *testing.T) {
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	for _, command := range []string{
		"queue delete q", "queue purge q", "msg remove q ID", "schedule rm nightly --queue q", "topic delete news",
		"user delete ann", "role revoke shop", "host remove h", "context delete shop", "dlq cancel q", "test reset",
	} {
		for _, yes := range []string{" --yes", " -y"} {
			_, err := drill.Parse(t, strings.Fields(command+yes)...)
			require.NoError(t, err, command+yes)
		}
	}
	_, err := drill.Parse(t, "queue", "show", "q", "--yes")
	require.ErrorContains(t, err, "unknown flag --yes")
}

// Scripts go by the exit codes.
func TestExitCodes(t *testing.T) {
	folder := "--data=" + t.TempDir()
	for _, c := range []struct {
		line string
		code int
		says string
	}{
		{"queue ls --sluts", 2, "unknown flag --sluts (see: chasqui queue ls --help)"},
		{"queue show", 2, `expected "<name>" (see: chasqui queue show --help)`},
		{"msg orders send hello", 2, "unexpected argument orders: did you mean chasqui msg send orders?"},
		{"-o json queue ls --endpoint=http://127.0.0.1:1", 4,
			`no service is listening at http://127.0.0.1:1: start one with "chasqui dev", or specify another with --endpoint`},
		{"send orders hello", 2, "unknown command send: did you mean chasqui msg send? (see: chasqui --help)"},
		{"msg receive q --wait soon", 2,
			`--wait: "soon" is not a duration: use a value such as 20s, 5m, 1h30m or 14d; a bare number means seconds ` +
				`(see: chasqui msg receive --help)`},
		{"msg receive q --wait 21", 2, "--wait 21s: must be whole seconds, from 0s to 20s"},
		{"msg receive q --visibility 500ms", 2, "--visibility 500ms: must be whole seconds, from 0s to 12h"},
		{"msg send q hello --delay 900ms", 2, "--delay 900ms: must be whole seconds, from 1s to 3653d"},
		{"msg move a b -n 0", 2, "-n 0: must be at least 1"},
		{"key create ann --ttl 1766419200", 2,
			"--ttl: 1766419200 looks like the Unix time of 2025-12-22T16:00:00Z, but a duration is expected " +
				"(see: chasqui key create --help)"},
		{"queue set q", 2, "nothing to change: specify NAME=VALUE, --dlq QUEUE, --tag KEY=VALUE or --untag KEY"},
		{"context use nowhere", 3, "there is no context nowhere: chasqui context ls lists all contexts"},
		{"queue ls -c nowhere", 3,
			"there is no context nowhere: chasqui context ls lists all contexts (see: chasqui queue ls --help)"},
		{"queue ls --endpoint http://127.0.0.1:1", 4,
			`no service is listening at http://127.0.0.1:1: start one with "chasqui dev", or specify another with --endpoint`},
		{"queue restore q " + folder, 1, ""},
		{"frontend --id=f --plain-cluster --listen=127.0.0.1:0 " + folder, 78, ""},
		{"serve --config=" + drill.WriteConfig(t, "serve: {hots: [a, b, c]}"), 78, ""},
	} {
		err := app.Run(strings.Fields(c.line), io.Discard, io.Discard, nil)
		require.Error(t, err, c.line)
		require.Equal(t, c.code, app.CodeOf(err), "%s: %v", c.line, err)
		if c.says != "" {
			require.EqualError(t, err, c.says)
		}
	}
	require.Equal(t, 4, app.CodeOf(app.WithCode(fmt.Errorf("restore: %w", metadata.ErrUnavailable))))
	require.Equal(t, cli.ExitDamaged, app.CodeOf(fmt.Errorf("journal: %w", node.ErrDamaged)))
	require.Equal(t, 1, app.CodeOf(fmt.Errorf("start: %w", metadata.ErrUnavailable)), "a host that finds nobody")
}

// An argument in another encoding would be stored garbled.
func TestAnArgumentIsUTF8(t *testing.T) {
	for _, args := range [][]string{
		{"msg", "send", "q", "M\xfcnchen"}, {"msg", "send", "q", "a", "--attribute=city=M\xfcnchen"},
		{"queue", "create", "\xfc"},
	} {
		err := app.Run(args, io.Discard, io.Discard, nil)
		require.ErrorIs(t, err, textfile.ErrNotUTF8, "%q", args)
		require.Equal(t, cli.ExitMisused, cli.ExitCode(err, 0))
	}
}
