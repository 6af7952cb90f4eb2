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
	withScripts(t, func(d scriptedDrill) {
		d.Setenv("CHASQUI_DATA", drill.DevData)
		d.play("console.txt")
	})
}

// scriptedDrill is a drill with a running "chasqui dev" and a copy of the directory testdata.
type scriptedDrill struct {
	*drill.Drill
	source string // the original of the copy
}

func withScripts(t *testing.T, steps func(scriptedDrill)) {
	source, err := filepath.Abs("testdata")
	require.NoError(t, err)
	drill.Run(t, "", func(d *drill.Drill) {
		require.NoError(d, os.CopyFS("testdata", os.DirFS(source)))
		// Drills begin in 2000, which is before the dates that the scripts and the mask assume.
		time.Sleep(time.Until(time.Date(2027, time.January, 15, 12, 0, 0, 0, time.UTC)))
		d.StartDev("--cooldown 0s")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		steps(scriptedDrill{d, source})
	})
}

// latestConsumers has those of the last minute, whom a frontend reports now and then.
var latestConsumers = regexp.MustCompile(`"summary": "[^"]*",\s*"consumers": \[[^\]]*\]`)

// play carries out the commands of a script in testdata, and compares what they print.
func (d scriptedDrill) play(script string) {
	d.Helper()
	file := filepath.Join(d.source, script)
	want, err := os.ReadFile(file)
	require.NoError(d, err)
	data := filepath.Join(d.Folder, drill.DevData)
	mask := drill.NewMask(drill.Address, data)
	mask.Fixed = strings.NewReplacer(drill.Address, "ADDRESS", data, "FOLDER", d.Folder+"/", "")
	var got strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(string(want), "\n\n    ", "\n    ")) { // output has empty lines too
		if strings.HasPrefix(line, "    ") {
			continue // the output of an earlier run
		}
		got.WriteString(line)
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ chasqui "); ok {
			printed := latestConsumers.ReplaceAllString(mask.Text(d.Transcript(mask.Words(command))), "CONSUMERS")
			for output := range strings.Lines(printed) {
				got.WriteString(strings.TrimRight("    "+output, " \n") + "\n")
			}
		}
	}
	if *update {
		require.NoError(d, os.WriteFile(file, []byte(got.String()), 0o644))
		return
	}
	require.Equal(d, string(want), got.String())
}

// TestARestoredQueueAfterARestart: what can be restored is on disk, on either side. And the switches of frontends
// arrive.
func TestARestoredQueueAfterARestart(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const flags = "--no-delete-queue --create-queues"
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		first := d.StartDev(flags)
		require.Contains(d, d.Transcript("msg send "+drill.Endpoint+"/000000000000/made a b"), "MESSAGE ID",
			"the send creates")
		require.Contains(d, d.Transcript("queue delete made"), "DeleteQueue is disabled on this server")
		require.Contains(d, d.Transcript("queue delete made --admin"), "it can be restored until")
		require.NotContains(d, d.Transcript("queue ls"), "made")
		require.Contains(d, d.Transcript("msg send "+drill.Endpoint+"/000000000000/made c"), "QueueDeletedRecently",
			"a late send does not make it again")
		first.Stop()

		second := d.StartDev(flags)
		require.Contains(d, d.Transcript("queue ls --deleted"), "made")
		require.Equal(d, "restored made, id 1\n", d.Transcript("queue restore made"))
		require.Regexp(d, `(?s)  a\n.*  b\n$`, d.Transcript("msg receive made -n 10"))
		second.Stop()
	})
}

// TestDevAnswersAsItIsTold: queue URLs, ARNs and cool-downs follow the flags.
func TestDevAnswersAsItIsTold(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("--account 111122223333 --region eu-west-1 --cooldown 0s --public-url https://sqs.example.org")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		for range 2 {
			require.Equal(d, "https://sqs.example.org/111122223333/q\n", d.Transcript("queue create q"))
			require.Contains(d, d.Transcript("queue show q"), "arn:aws:sqs:eu-west-1:111122223333:q\n")
			require.Equal(d, "deleted q\n", d.Transcript("queue delete q"))
		}
	})
}

// A developer puts back a copy of the folder of which one part is older than the other. dev says so, and goes on with
// it if told.
func TestDevGoesOnWithAnOldCopy(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		folder, old := filepath.Join(drill.DevData, "backend-1"), d.TempDir()
		use := func(queue, flags string) {
			d.Helper()
			defer d.StartDev(flags).Stop()
			d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
			require.Contains(d, d.Transcript("queue create "+queue), queue)
			require.Contains(d, d.Transcript("msg send "+queue+" hello"), "MESSAGE ID")
		}
		use("a", "")
		require.NoError(d, os.CopyFS(old, os.DirFS(folder)))
		use("b", "")
		use("c", "") // at its start the catalog notes how far the journal has come
		require.NoError(d, os.RemoveAll(folder))
		require.NoError(d, os.CopyFS(folder, os.DirFS(old)))

		_, err := d.Fails("dev --slots 1 --data " + drill.DevData)
		require.ErrorIs(d, err, node.ErrDamaged)
		accept := regexp.MustCompile(`--accept-loss [0-9a-f]{16}`).FindString(err.Error())
		require.NotEmpty(d, accept, err)
		use("d", accept)
	})
}

func TestADelayThatTheQueueDoesNotPermitIsMisuse(t *testing.T) {
	command := drill.DevOf(t)
	defer drill.StartSystem(t, command.Listen, command.RunUntil).Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	require.NotContains(t, drill.RunCommand(t, "queue create orders"), "error")
	err := drill.RunLine(strings.Fields("msg send orders later --delay 1h"), io.Discard, io.Discard)
	require.ErrorContains(t, err, "A longer delay needs the queue's ChasquiMaximumDelay")
	require.Equal(t, cli.ExitMisused, app.CodeOf(err))
}

func TestWithoutAServiceErrorsSayWhatToDo(t *testing.T) {
	nobody := drill.FreeAddress(t)
	require.EqualError(t, drill.RunLine([]string{"queue", "ls", "--endpoint=http://" + nobody}, &bytes.Buffer{},
		&bytes.Buffer{}),
		fmt.Sprintf("no service is listening at http://%s: start one with \"chasqui dev\", "+
			"or specify another with --endpoint", nobody))
	require.ErrorContains(t, drill.RunLine([]string{"queue", "restore", "q", "--data=" + t.TempDir()}, &bytes.Buffer{},
		&bytes.Buffer{}),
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
