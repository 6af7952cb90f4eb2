package daemon

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node/level"
	"chasqui/node/nodetest"
)

// TestProcessesOfUpHaveItsFlags: what "up" is told about the API reaches the frontends and metadata hosts that it
// starts.
func TestProcessesOfUpHaveItsFlags(t *testing.T) {
	up := parseFlags[UpCommand](t, "--auth=on", "--allow-anyone", "--behind-http-proxy", "--account=111122223333",
		"--region=eu-west-1", "--public-url=https://sqs.example.org",
		"--allow-origin=https://a.example.org,https://b.example.org", "--allow-host=sqs.test", "--no-delete-queue",
		"--create-queues", "--fifo-quota",
		"--kms=alias/a=http://v/v1/t/keys/a,alias/b=http://v/v1/t/keys/b", "--kms-token=/token",
		"--issuer=kubernetes,https://a.b", "--issuer-keys=https://b.c=/b,https://c.d=/c", "--issuer-ca=/ca",
		"--issuer-audience=shop", "--plain-sessions", "--login-issuer=https://d.e",
		"--login-client=console", "--login-secret=/secret", "--login-operators=groups=admins,role=x",
		"--login-viewers=groups=staff", "--login-scopes=email,groups",
		"--push-allow=10.0.0.0/8,public", "--topic-signatures=off", "--cooldown=5s", "--restore-window=3m",
		"--replace-after=7m", "--raise-after=1h", "--hold-level", "--migrate-every=1s",
		"--shards=3", "--pass-on", fmt.Sprint("--found-level=", level.Newest))
	requireAllSet(t, up.apiFlags)
	requireAllSet(t, up.issuerFlags)
	requireAllSet(t, up.catalogFlags)

	frontend := parseFlags[FrontendCommand](t, append(argsFor(&up.apiFlags), "--id=f", "--metadata=127.0.0.1:1")...)
	require.Equal(t, up.apiFlags, frontend.apiFlags)
	required := []string{"--id=m", "--data=d", "--members=m=127.0.0.1:1"}
	metadata := parseFlags[MetadataCommand](t, append(argsFor(&up.catalogFlags), required...)...)
	require.Equal(t, up.catalogFlags, metadata.catalogFlags)
}

func TestOnlyASupportedLevelCanBeFounded(t *testing.T) {
	flags, levels := parseFlags[UpCommand](t).catalogFlags, level.Supported()
	for _, flags.FoundLevel = range []int{0, levels.Oldest, levels.Newest} {
		require.NoError(t, flags.Validate())
	}
	for _, flags.FoundLevel = range []int{-1, levels.Oldest - 1, levels.Newest + 1} {
		require.EqualError(t, flags.Validate(),
			fmt.Sprintf("--found-level %d: must be between %d and %d", flags.FoundLevel, levels.Oldest, levels.Newest))
	}
}

// parseFlags returns a command with the given flags, and the defaults of the others.
func parseFlags[Command any](t *testing.T, args ...string) *Command {
	t.Helper()
	command := new(Command)
	parser, err := kong.New(command, HelpVariables(), cli.Durations(), cli.Sizes(), kong.Bind(new(cli.Global)))
	require.NoError(t, err)
	_, err = parser.Parse(args)
	require.NoError(t, err)
	return command
}

func TestEndpoint(t *testing.T) {
	const local = "http://127.0.0.1:9324"
	for _, c := range []struct {
		listen, publicURL, want string
		encrypted               bool
		advice                  bool // whether it says that clients elsewhere need more
	}{
		{"127.0.0.1:9324", "", local, false, false},
		{"127.0.0.1:9324", "", "https://127.0.0.1:9324", true, false},
		{"0.0.0.0:9324", "", local, false, true},
		{"[::]:9324", "", local, false, true},
		{":9324", "", local, false, true},
		{"[::1]:9324", "", "http://[::1]:9324", false, false},
		{"0.0.0.0:9324", "https://sqs.example.org/", "https://sqs.example.org", false, false},
	} {
		flags := apiFlags{PublicURL: c.publicURL}
		var printed strings.Builder
		g := &cli.Global{Stdout: &printed, Stderr: io.Discard, Contexts: t.TempDir()}
		local := &cli.Context{Endpoint: flags.endpoint(c.listen, c.encrypted), Data: t.TempDir()}
		require.NoError(t, flags.printEndpoint(nodetest.RealHost(t), g, c.listen, local, ""))
		require.Contains(t, printed.String(), "chasqui is ready at "+c.want+"\n", c.listen)
		require.Equal(t, c.advice, strings.Contains(printed.String(), "--public-url"), c.listen)
	}
}

// requireAllSet keeps the test honest when a flag is added.
func requireAllSet(t *testing.T, flags any) {
	t.Helper()
	v := reflect.ValueOf(flags)
	for i := range v.NumField() {
		require.False(t, v.Field(i).IsZero(), "no value is given for %s", v.Type().Field(i).Name)
	}
}

func TestWithoutKeysOnlyLoopbackIsServed(t *testing.T) {
	for listen, local := range map[string]bool{"127.0.0.1:9324": true, "localhost:9324": true, "0.0.0.0:9324": false,
		":9324": false, "10.0.0.1:9324": false} {
		for _, given := range []string{"", "on", "off"} {
			flags := apiFlags{Auth: given}
			require.Equal(t, !local && given == "off", flags.chooseAuth(listen, "on") != nil, "%s %s", listen, given)
			require.Equal(t, cmp.Or(given, "on"), flags.Auth, listen)
			flags.AllowAnyone = true
			require.NoError(t, flags.chooseAuth(listen, "on"))
		}
	}
}

// TestLoopbackIsGuarded: an installation that only this machine reaches takes no foreign host names, unless told to;
// others are known by names that only their operator knows.
func TestLoopbackIsGuarded(t *testing.T) {
	for listen, want := range map[string][]string{
		"127.0.0.1:9324": {"localhost"}, "127.0.0.9:1": {"localhost"}, "localhost:9324": {"localhost"},
		"[::1]:9324": {"localhost"}, "0.0.0.0:9324": nil, ":9324": nil, "10.0.0.1:9324": nil,
	} {
		var flags apiFlags
		flags.guardLoopback(listen)
		require.Equal(t, want, flags.AllowHost, listen)
	}
	flags := apiFlags{AllowHost: []string{"*"}}
	flags.guardLoopback("127.0.0.1:9324")
	require.Equal(t, []string{"*"}, flags.AllowHost)
}
