//go:build unix

package commands_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node"
)

var update = flag.Bool("update", false, "rewrite testdata/*.txt")

// TestConsole plays testdata/console.txt against "chasqui dev". A line that begins with "$ chasqui" is a command; what
// it printed follows, indented: its output first, then "stderr:" with what went there, then "error:" with why it ended
// so. Words after "<<" are the lines of its standard input. Ids, handles, times and addresses, which differ from run to
// run, are written as words in capitals.
func TestConsole(t *testing.T) {
	if !scriptBesideOthers(t, "testdata/console.txt") {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--cooldown=0s")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	playScript(t, "testdata/console.txt", drill.NewMask(dev.Listen, dev.Data))
}

// scriptBesideOthers is drill.BesideOthers for a test that plays a script. It opens the script in this process too, so
// that the go command does not use a cached result after the script has changed.
func scriptBesideOthers(t *testing.T, file string) bool {
	t.Helper()
	_, err := os.ReadFile(file)
	require.NoError(t, err)
	return *update || drill.BesideOthers(t)
}

// latestConsumers has those of the last minute, whom a frontend reports now and then.
var latestConsumers = regexp.MustCompile(`"summary": "[^"]*",\s*"consumers": \[[^\]]*\]`)

// playScript carries out the commands in a file, and compares what they print.
func playScript(t *testing.T, file string, mask *drill.Mask) {
	t.Helper()
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	var got strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(string(want), "\n\n    ", "\n    ")) { // output has empty lines too
		if strings.HasPrefix(line, "    ") {
			continue // the output of an earlier run
		}
		got.WriteString(line)
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ chasqui "); ok {
			printed := latestConsumers.ReplaceAllString(mask.Text(drill.RunCommand(t, mask.Words(command))), "CONSUMERS")
			for output := range strings.Lines(printed) {
				got.WriteString(strings.TrimRight("    "+output, " \n") + "\n")
			}
		}
	}
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o644))
		return
	}
	require.Equal(t, string(want), got.String())
}

// TestARestoredQueueAfterARestart: what can be restored is on disk, on either side. And the switches of frontends
// arrive.
func TestARestoredQueueAfterARestart(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1", "--no-delete-queue", "--create-queues")
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	first := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	require.Contains(t, drill.RunCommand(t, "msg send http://"+dev.Listen+"/000000000000/made a b"), "MESSAGE ID",
		"the send creates")
	require.Contains(t, drill.RunCommand(t, "queue delete made"), "DeleteQueue is disabled on this server")
	require.Contains(t, drill.RunCommand(t, "queue delete made --admin"), "it can be restored until")
	require.NotContains(t, drill.RunCommand(t, "queue ls"), "made")
	require.Contains(t, drill.RunCommand(t, "msg send http://"+dev.Listen+"/000000000000/made c"), "QueueDeletedRecently",
		"a late send does not make it again")
	first.Stop()

	second := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	require.Contains(t, drill.RunCommand(t, "queue ls --deleted"), "made")
	require.Equal(t, "restored made, id 1\n", drill.RunCommand(t, "queue restore made"))
	require.Regexp(t, `(?s)  a\n.*  b\n$`, drill.RunCommand(t, "msg receive made -n 10"))
	second.Stop()
}

// TestDevAnswersAsItIsTold: queue URLs, ARNs and cool-downs follow the flags.
func TestDevAnswersAsItIsTold(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1", "--account=111122223333", "--region=eu-west-1", "--cooldown=0s",
		"--public-url=https://sqs.example.org")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	for range 2 {
		require.Equal(t, "https://sqs.example.org/111122223333/q\n", drill.RunCommand(t, "queue create q"))
		require.Contains(t, drill.RunCommand(t, "queue show q"), "arn:aws:sqs:eu-west-1:111122223333:q\n")
		require.Equal(t, "deleted q\n", drill.RunCommand(t, "queue delete q"))
	}
}

// A developer puts back a copy of the folder of which one part is older than the other. dev says so, and goes on with
// it if told.
func TestDevGoesOnWithAnOldCopy(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	folder, old := filepath.Join(dev.Data, "backend-1"), t.TempDir()
	use := func(queue string) {
		t.Helper()
		system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
		defer system.Stop()
		t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
		require.Contains(t, drill.RunCommand(t, "queue create "+queue), queue)
		require.Contains(t, drill.RunCommand(t, "msg send "+queue+" hello"), "MESSAGE ID")
	}
	use("a")
	require.NoError(t, os.CopyFS(old, os.DirFS(folder)))
	use("b")
	use("c") // at its start the catalog notes how far the journal has come
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.CopyFS(folder, os.DirFS(old)))

	err := dev.RunUntil(t.Context(), &cli.Global{Stdout: io.Discard, Stderr: io.Discard})
	require.ErrorIs(t, err, node.ErrDamaged)
	accept := regexp.MustCompile(`--accept-loss ([0-9a-f]{16})`).FindStringSubmatch(err.Error())
	require.NotNil(t, accept, err)
	dev.AcceptLoss = accept[1]
	use("d")
}

func TestADelayThatTheQueueDoesNotPermitIsMisuse(t *testing.T) {
	command := drill.DevOf(t)
	defer drill.StartSystem(t, command.Listen, command.RunUntil).Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	require.NotContains(t, drill.RunCommand(t, "queue create orders"), "error")
	err := app.Run(strings.Fields("msg send orders later --delay 1h"), io.Discard, io.Discard, nil)
	require.ErrorContains(t, err, "A longer delay needs the queue's ChasquiMaximumDelay")
	require.Equal(t, cli.ExitMisused, app.CodeOf(err))
}

func TestWithoutAServiceErrorsSayWhatToDo(t *testing.T) {
	nobody := drill.FreeAddress(t)
	require.EqualError(t, app.Run([]string{"queue", "ls", "--endpoint=http://" + nobody}, &bytes.Buffer{},
		&bytes.Buffer{}, nil),
		fmt.Sprintf("no service is listening at http://%s: start one with \"chasqui dev\", "+
			"or specify another with --endpoint", nobody))
	require.ErrorContains(t, app.Run([]string{"queue", "restore", "q", "--data=" + t.TempDir()}, &bytes.Buffer{},
		&bytes.Buffer{}, nil),
		"contains no cluster: pass --data with the data directory of")
}

// Flags of a command stand in the file below it, or below a command of its own.
func TestConfigOfNestedCommands(t *testing.T) {
	line, err := drill.Parse(t, "queue", "ls", "--config="+drill.WriteConfig(t,
		"timeout: 7\nqueue: {endpoint: 'http://a:1', region: b, ls: {region: a, metadata: ['h:1', 'h:2']}}"))
	require.NoError(t, err)
	require.Equal(t, "http://a:1", line.Queue.Endpoint)
	require.Equal(t, 7*time.Second, line.Queue.Timeout)
	require.Equal(t, "a", line.Queue.Region, "the nearest counts")
	require.Equal(t, []cli.Address{"h:1", "h:2"}, line.Queue.Ls.Metadata)
	// The variables of the AWS tools count too, and ours count more.
	t.Setenv("AWS_ENDPOINT_URL_SQS", "http://b:1")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	line, err = drill.Parse(t, "msg", "receive", "q")
	require.NoError(t, err)
	require.Equal(t, "http://b:1", line.Msg.Endpoint)
	require.Equal(t, "key", line.Msg.AccessKey)
	t.Setenv("CHASQUI_ENDPOINT", "http://c:1")
	line, err = drill.Parse(t, "msg", "receive", "q")
	require.NoError(t, err)
	require.Equal(t, "http://c:1", line.Msg.Endpoint)
}
