//go:build unix

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/status"
	"chasqui/node/nodetest"
)

// RunCommand carries out a command line and returns everything it printed.
func RunCommand(t *testing.T, command string) string {
	t.Helper()
	command, stdin := cutInput(command)
	var out, errors nodetest.Output
	line := app.CommandLine{Global: cli.Global{Stdin: bytes.NewReader(stdin), Stdout: &out, Stderr: &errors}}
	args := Words(command)
	parser, err := app.NewParser(&line, func(int) {}, OnlyCommandOf(args))
	require.NoError(t, err)
	ctx, err := parser.Parse(args)
	if err == nil {
		err = line.Execute(ctx)
	}
	return transcript(out.String(), errors.String(), err)
}

// Transcript is RunCommand in a drill.
func (d *Drill) Transcript(command string) string {
	var out, errors nodetest.Output
	err := d.Execute(d.Context(), command, &out, &errors)
	return transcript(out.String(), errors.String(), err)
}

// cutInput separates a command from the words after "<<", which become the lines of its standard input.
func cutInput(line string) (command string, stdin []byte) {
	command, words, _ := strings.Cut(line, " <<")
	return command, []byte(strings.Join(strings.Fields(words), "\n"))
}

// transcript returns the output of a command, then "stderr: " with what went there, then "error: " with its error.
func transcript(stdout, stderr string, err error) string {
	text := stdout
	if stderr != "" {
		text += "stderr: " + stderr
	}
	if err != nil {
		text += "error: " + err.Error() + "\n"
	}
	return text
}

// Words splits a command line as a shell does that knows single quotes only.
func Words(command string) []string {
	var list []string
	for i, part := range strings.Split(command, "'") {
		if i%2 == 1 {
			list = append(list, part)
			continue
		}
		list = append(list, strings.Fields(part)...)
	}
	return list
}

// ByContent is the flag for a FIFO queue that deduplicates messages by their content.
const ByContent = "-a ContentBasedDeduplication=true"

// Check runs "chasqui check" once all reports are in, and returns its lines by name, and their names by result.
func (d *Drill) Check(flags string) (lines map[string]status.Check, names map[string]string) {
	d.Helper()
	time.Sleep(3 * Step)
	var out bytes.Buffer
	var report status.CheckReport
	err := d.Execute(d.Context(), "check -o json "+flags, &out, io.Discard)
	require.NoError(d, json.Unmarshal(out.Bytes(), &report), "%v", err)
	lines, names = map[string]status.Check{}, map[string]string{}
	for _, line := range report.Checks {
		lines[line.Name], names[line.Result] = line, strings.TrimSpace(names[line.Result]+" "+line.Name)
	}
	require.Equal(d, names["to-do"] != "", errors.Is(err, cli.Reported(1)), "%v", err)
	return lines, names
}

// CommandsBelow returns the commands in a page of the manual, from a text to the next table.
func CommandsBelow(t *testing.T, page, text string) (commands []string) {
	content, err := os.ReadFile("../../../docs/" + page)
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(content), text)
	section, _, _ = strings.Cut(section, "\n|")
	for _, found := range regexp.MustCompile(`(?m)^    chasqui (.*)$`).FindAllStringSubmatch(section, -1) {
		commands = append(commands, found[1])
	}
	require.NotEmpty(t, commands)
	return commands
}

// MustRun carries out command lines that must succeed, and returns what the last one printed.
func MustRun(t *testing.T, commands ...string) (printed string) {
	t.Helper()
	for _, command := range commands {
		printed = RunCommand(t, command)
		require.NotContains(t, printed, "error: ", command)
	}
	return printed
}

// MustRun is the function MustRun in a drill.
func (d *Drill) MustRun(commands ...string) (printed string) {
	d.Helper()
	for _, command := range commands {
		printed = d.Transcript(command)
		require.NotContains(d, printed, "error: ", command)
	}
	return printed
}

// Rejects runs a command that must fail with an exit code, and returns its error.
func (d *Drill) Rejects(code int, command string) string {
	d.Helper()
	err := d.Execute(d.Context(), command, io.Discard, io.Discard)
	require.Error(d, err, command)
	require.Equal(d, code, cli.ExitCode(err, cli.ExitFailed), "%s: %v", command, err)
	return err.Error()
}

// Fails runs a server that must end by itself, and returns what it has printed and its error.
func (d *Drill) Fails(line string) (printed string, err error) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
	defer cancel()
	var out nodetest.Output
	err = d.Execute(ctx, line, &out, &d.Logs)
	require.Error(d, err, "%s has run for a minute: %s", line, &out)
	return out.String(), err
}
