//go:build !wasip1

package app_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

func TestConfigCheckShowsAllMistakes(t *testing.T) {
	for _, c := range []struct {
		name, file string
		says       []string // nothing if there is no mistake
	}{
		{"no mistake", "log-level: debug\nserve: {data: d, hosts: [a, b, c]}", nil},
		{"names", "sluts: 5\nbackend: {max-memroy: 3, zone: b}\nqueue: {ls: {endpiont: x}}", []string{
			`"sluts" is not a flag of any command, did you mean "slots"?`,
			`"max-memroy" is not a flag of the command "backend", in whose section it appears, did you mean "max-memory"?`,
			`did you mean "endpoint"?`}},
		{"a name like no other", "colour: blue", []string{`"colour" is not a flag of any command`}},
		{"a command's name", "bakcend: {zone: a}", []string{`did you mean "backend"?`}},
		{"values", "slots: many\nbackend: {heartbeat: soon}", []string{`slots: expected a valid 64 bit int but got "many"`,
			"heartbeat: "}},
		{"settings that do not go together", "serve: {data: d, hosts: [a, b]}",
			[]string{"serve: --hosts a,b: list exactly the first three hosts"}},
		{"no YAML", "serve: [", []string{"YAML"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			err := app.Run([]string{"config", "check", drill.WriteConfig(t, c.file)}, &out, io.Discard, nil)
			if c.says == nil {
				require.NoError(t, err)
				require.Equal(t, "no errors found\n", out.String())
				return
			}
			for _, text := range c.says {
				require.ErrorContains(t, err, text)
			}
			require.Equal(t, cli.ExitMisused, app.CodeOf(err))
		})
	}
}

func TestNoSettingRoundsAFractionToZero(t *testing.T) {
	parser, err := app.NewParser(new(app.CommandLine), nil)
	require.NoError(t, err)
	var flags []*kong.Flag
	app.AddFlags(parser.Model.Node, &flags)
	for _, flag := range flags {
		if kind := flag.Target.Type().String(); strings.Contains(kind, "int") || strings.HasSuffix(kind, "Size") {
			require.Error(t, app.TryValue(flag, 0.4), flag.Name)
			require.Error(t, app.TryValue(flag, 0.5), flag.Name)
		}
	}
	_, err = drill.Parse(t, "up", "--config", drill.WriteConfig(t, "max-memory: 0.4"))
	require.ErrorContains(t, err, "max-memory: 0.4 would be rounded to 0")
	line, err := drill.Parse(t, "up", "--config", drill.WriteConfig(t, "{shards: 2.0, max-memory: 3975.5, cooldown: 1.5}"))
	require.NoError(t, err, "releases take this file")
	require.Equal(t, 2, line.Up.Shards)
	require.Equal(t, 1500*time.Millisecond, line.Up.Cooldown)
}

func TestWhatAFileLacksMayBeOnTheCommandLine(t *testing.T) {
	for file, says := range map[string]string{
		"serve: {zone: a}": "chasqui serve also needs --data and --hosts or --alone, which the file does not set",
		"data: d": "settings were only checked one by one: to check them together, " +
			"put them in the section of a command such as serve",
	} {
		var out bytes.Buffer
		require.NoError(t, app.Run([]string{"config", "check", drill.WriteConfig(t, file)}, &out, io.Discard, nil))
		require.Equal(t, "no errors found\n"+says+"\n", out.String())
	}
}

// No host starts with a misspelt setting. Other commands go on, because the variable may be one of the user's own.
func TestMisspeltVariables(t *testing.T) {
	for name, meant := range map[string]string{
		"CHASQUI_HOST": "CHASQUI_HOSTS", "CHASQUI_PASSWORD": "CHASQUI_PASS_ON", "CHASQUI_DATE": "CHASQUI_DATA",
		"CHASQUI_SLOST": "CHASQUI_SLOTS", "CHASQUI_MAXMEMORY": "CHASQUI_MAX_MEMORY", "CHASQUI_ENDPIONT": "CHASQUI_ENDPOINT",
		"CHASQUI_DELETE": "", "CHASQUI_YES": "", // flags that no variable gives
		// of Kubernetes
		"CHASQUI_SERVICE_HOST": "", "CHASQUI_SERVICE_PORT_SQS": "", "CHASQUI_PORT": "", "CHASQUI_PORT_9324_TCP_ADDR": "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "1")
			var warning bytes.Buffer
			require.NoError(t, app.Run([]string{"version"}, io.Discard, &warning, nil))
			if meant == "" {
				require.Empty(t, warning.String())
				return
			}
			says := fmt.Sprintf("the environment variable %s is not a setting, did you mean %s?", name, meant)
			require.Equal(t, "chasqui: warning: "+says+"\n", warning.String())
			for command, code := range map[string]int{"dev": cli.ExitMisconfigured, "config check": cli.ExitMisused} {
				err := app.Run(strings.Fields(command), io.Discard, io.Discard, nil)
				require.EqualError(t, err, says)
				require.Equal(t, code, app.CodeOf(err), command)
			}
		})
	}
}

func TestVariablesSayWhatIsShown(t *testing.T) {
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	t.Setenv("CHASQUI_OUTPUT", "json")
	t.Setenv("CHASQUI_COUNT", "5")
	line, err := drill.Parse(t, "msg", "receive", "q",
		"--config="+drill.WriteConfig(t, "msg: {receive: {wait: 3s, count: 7}}"))
	require.NoError(t, err)
	require.Equal(t, "json", line.Msg.Output)
	require.Equal(t, 5, line.Msg.Receive.Count)
	require.Equal(t, 3*time.Second, line.Msg.Receive.Wait)
	line, err = drill.Parse(t, "status", "--config="+drill.WriteConfig(t, "output: table"), "--data=d")
	require.NoError(t, err)
	require.Equal(t, "json", line.Status.Output)
}

func TestVariablesThatAreNotUsed(t *testing.T) {
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	for _, c := range []struct{ variable, value, line, flag string }{
		{"CHASQUI_OUTPUT", "/tmp/results", "context ls", "output"},
		{"CHASQUI_OUTPUT", "/tmp/results", "context ls -o table", ""},
		{"CHASQUI_OUTPUT", "json", "context ls", ""},
		{"CHASQUI_KEY_FILE", "k", "context add a http://a:1", "key-file"},
	} {
		t.Setenv(c.variable, c.value)
		var warning bytes.Buffer
		require.NoError(t, app.Run(strings.Fields(c.line), io.Discard, &warning, nil))
		want := ""
		if c.flag != "" {
			want = "chasqui: warning: the environment variable " + c.variable + " is ignored: " +
				"pass --" + c.flag + " on the command line\n"
		}
		require.Equal(t, want, warning.String(), c.line)
	}
}

func TestTheManualPageHasEveryCommand(t *testing.T) {
	parser, err := app.NewParser(new(app.CommandLine), func(int) {})
	require.NoError(t, err)
	var page bytes.Buffer
	require.NoError(t, app.Run([]string{"man"}, &page, io.Discard, nil))
	for _, command := range parser.Model.Leaves(true) {
		title := ".SS " + app.Plain(command.Summary())
		require.True(t, strings.Contains(page.String(), "\n"+title+"\n"), title)
	}
}
