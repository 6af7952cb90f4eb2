//go:build unix

package commands_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// TestWhatCommandsUse: the order is command line, a context named there, variables, the current context. A context's
// key goes to the context's endpoint only.
func TestWhatCommandsUse(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("CHASQUI_CONTEXTS", folder)
	key := filepath.Join(t.TempDir(), "key")
	saved := "\uFEFFexport AWS_ACCESS_KEY_ID=ID\r\nexport AWS_SECRET_ACCESS_KEY=SECRET\r\n" // as Windows does it
	require.NoError(t, os.WriteFile(key, []byte(saved), 0o600))
	type use struct{ endpoint, id, secret, data string }
	local := "http://127.0.0.1:9324"
	used := func(args ...string) use {
		t.Helper()
		line, err := drill.Parse(t, append([]string{"queue", "ls"}, args...)...)
		require.NoError(t, err)
		q := line.Queue
		return use{q.Endpoint, q.AccessKey, q.SecretKey, q.Ls.Data}
	}
	require.Equal(t, use{local, "chasqui", "chasqui", "./data"}, used(), "no context")

	require.Contains(t, drill.RunCommand(t, "context add local http://127.0.0.1:1 --data /data/local --key-file "+key),
		"added local")
	require.Contains(t, drill.RunCommand(t, "context add shop https://sqs.example.org --metadata 10.0.0.1:9351"),
		"added shop")
	require.Equal(t, use{"http://127.0.0.1:1", "ID", "SECRET", "/data/local"}, used(), "the current context")
	require.Equal(t, use{"https://sqs.example.org", "chasqui", "chasqui", "./data"}, used("-c", "shop"))
	require.Equal(t, use{"http://a", "chasqui", "chasqui", "/data/local"}, used("--endpoint=http://a"),
		"its key is not for others")

	t.Setenv("AWS_ACCESS_KEY_ID", "OTHER")
	require.Equal(t, use{"http://127.0.0.1:1", "OTHER", "chasqui", "/data/local"}, used(), "no half of a key")
	t.Setenv("AWS_ENDPOINT_URL_SQS", "http://b")
	require.Equal(t, use{"http://b", "OTHER", "chasqui", "/data/local"}, used(), "variables win")
	require.Equal(t, use{"http://127.0.0.1:1", "ID", "SECRET", "/data/local"}, used("-c", "local"), "but not over -c")

	require.Contains(t, drill.RunCommand(t, "context use shop"), "shop")
	line, err := drill.Parse(t, "status")
	require.NoError(t, err)
	require.Equal(t, []cli.Address{"10.0.0.1:9351"}, line.Status.Metadata)
	require.Contains(t, drill.RunCommand(t, "context env -c local"), "export AWS_ENDPOINT_URL_SQS=http://127.0.0.1:1\n"+
		"export AWS_ENDPOINT_URL_SNS=http://127.0.0.1:1\n")
	shown := drill.RunCommand(t, "context env")
	require.Contains(t, shown, "\nexport AWS_SESSION_TOKEN= AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false "+
		"AWS_USE_FIPS_ENDPOINT=false AWS_USE_DUALSTACK_ENDPOINT=false\n")
	require.NotContains(t, shown, "PROFILE", "it is the user's")
	for line := range strings.Lines(shown) {
		require.True(t, strings.HasPrefix(line, "export "), "scripts make arguments of env of %q", line)
	}
	shown = drill.RunCommand(t, "context env --role orders -c local")
	require.Contains(t, shown, "\nexport AWS_ENDPOINT_URL_STS=http://127.0.0.1:1\n"+
		"export AWS_ROLE_ARN=arn:aws:iam::000000000000:role/orders AWS_WEB_IDENTITY_TOKEN_FILE=/var/run/secrets/sts/token\n"+
		"export AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY= AWS_SESSION_TOKEN= ")
	require.NotContains(t, shown, "=ID")
	require.Contains(t, drill.RunCommand(t, "context ls"), "shop   current  https://sqs.example.org")
	require.Equal(t, "deleted shop\n", drill.RunCommand(t, "context delete shop"))
	for _, command := range []string{"context use shop", "context delete shop", "context delete ../x",
		"queue ls -c shop"} {
		require.Contains(t, drill.RunCommand(t, command), "there is no context", command)
	}
	require.Contains(t, drill.RunCommand(t, "context add a/b http://a"), "letters, digits")
	require.Contains(t, drill.RunCommand(t, "context add c ftp://a"), "expected a URL")

	require.NoError(t,
		os.WriteFile(key, []byte("export AWS_ACCESS_KEY_ID=ID\nexport AWS_SECRET_ACCESS_KEY=x;touch${IFS}y\n"), 0o600))
	require.Contains(t, drill.RunCommand(t, "context add d http://a --key-file "+key), "has no usable access key",
		"a shell would run it")
}

// A command for one cluster on this machine must not do its work in that of the context.
func TestDataNamesTheCluster(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const meant = "127.0.0.1:4566"
		defer d.StartDev("").Stop()
		defer d.StartDev("--data meant --auth on --admin= --listen " + meant).Stop()
		require.Contains(d, d.Transcript("queue create orders"), drill.Address)
		require.Contains(d, d.Transcript("queue create orders -c local-2"), meant)
		const there = " --data=meant"
		require.Equal(d, "deleted orders\n", d.Transcript("queue delete orders"+there))
		require.Equal(d, "QUEUE\norders\n", d.Transcript("queue ls"))
		require.Equal(d, "QUEUE\n", d.Transcript("queue ls"+there))
		for _, command := range []string{"msg peek orders", "msg tail orders", "queue delete orders"} {
			require.Contains(d, d.Transcript(command+there), "queue does not exist", command)
		}
		require.Empty(d, d.Transcript("completion bash -- queue delete"+there+" ord"))
		require.Contains(d, d.Transcript("queue delete orders --metadata=127.0.0.1:1"),
			"--metadata is for administrators")
		require.Contains(d, d.Transcript("queue delete orders --data="+d.TempDir()), "contains no cluster")
		require.Equal(d, "QUEUE\norders\n", d.Transcript("queue ls --data="+drill.DevData))
	})
}

func TestAContextWithoutAClusterSaysWhatItLacks(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	drill.MustRun(t, "context add local http://127.0.0.1:1")
	require.Regexp(t, `pass --data with its data directory\..*"chasqui context add" saves`, drill.RunCommand(t, "user ls"))
}
