//go:build linux

package app_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/level"
	"chasqui/node/nodetest"
)

// openTerminal returns both ends of a terminal with so many columns: keys has its keyboard and screen, program what
// programs see.
func openTerminal(t *testing.T, columns uint16) (keys, program *os.File) {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("there are no terminals here: %v", err)
	}
	t.Cleanup(func() { keys.Close() })
	fd := int(keys.Fd())
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { program.Close() })
	return keys, program
}

// programFor returns a command that runs this program in a process of its own.
func programFor(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	executable, err := os.Executable()
	require.NoError(t, err)
	command := exec.Command(executable, args...)
	command.Env = append(os.Environ(), "TERM=xterm", drill.ProgramVariable+"=1")
	return command
}

// readScreen collects what appears on a terminal.
func readScreen(keys *os.File) *nodetest.Output {
	screen := &nodetest.Output{}
	go func() { _, _ = io.Copy(screen, keys) }() // until the terminal is closed
	return screen
}

// TestOnATerminal: what people see fits on their screen, colours only stress it, and what changes is rewritten.
func TestOnATerminal(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	drill.RunCommand(t, "queue create orders --dlq orders-dead")
	drill.RunCommand(t, "msg send orders '"+strings.Repeat("long ", 100)+"'")
	drill.RequireHealthy(t, dev.Data)
	columns := uint16(120)
	shown := func(variable string, args ...string) string {
		t.Helper()
		keys, program := openTerminal(t, columns)
		screen := readScreen(keys)
		command := programFor(t, args...)
		command.Stdout, command.Env = program, append(command.Env, variable)
		require.NoError(t, command.Run())
		_, err := program.WriteString("END")
		require.NoError(t, err)
		require.Eventually(t, func() bool { return strings.HasSuffix(screen.String(), "END") }, drill.Patience,
			time.Millisecond)
		return strings.ReplaceAll(strings.TrimSuffix(screen.String(), "END"), "\r\n", "\n")
	}
	mask := drill.NewMask(dev.Listen, dev.Data)
	peeked := shown("", "msg", "peek", "orders")
	require.Equal(t, "MESSAGE ID  STATE  RECEIVES  SENT\nUUID  visible  0  LOCAL-TIME\n  "+strings.Repeat("long ", 23)+
		"lo…\n", mask.Text(peeked))
	require.Equal(t, "MESSAGE ID  RECEIVES  BODY\nUUID  1  "+strings.Repeat("long ", 100)+"\n",
		mask.Text(shown("", "msg", "receive", "orders", "--delete")), "what is gone then is not cut")
	drill.RunCommand(t, "msg send orders another")
	require.Equal(t, 120, utf8.RuneCountInString(strings.Split(peeked, "\n")[2]))
	require.Contains(t, shown("", "status"),
		fmt.Sprintf("\n\x1b[32m2 queues; version (devel); level %d; the cluster is healthy\x1b[0m\n", level.Newest))
	require.NotContains(t, shown("NO_COLOR=1", "status"), "\x1b")
	require.Contains(t, shown("NO_COLOR=1", "status"), "leads 1 of 1 slot, 0 without a leader", "other columns give way")
	for command, meant := range map[string]string{
		"msg send order x": "orders", "queue set orders --attribute=VisiblityTimeout=3": "VisibilityTimeout",
	} {
		err := app.Run(strings.Fields(command), io.Discard, io.Discard, nil)
		require.ErrorContains(t, err, "did you mean "+meant+"?")
	}
	settings := shown("", "queue", "show", "orders")
	require.Regexp(t, "MessageRetentionPeriod +4d\n", settings)
	require.Regexp(t, "RedrivePolicy +to orders-dead after 5 receives\n", settings)
	require.NotContains(t, shown("TERM=dumb", "status", "--watch"), "\x1b")

	drill.RunCommand(t, "queue create the-audit-log-of-the-warehouse-in-Cusco")
	drill.RunCommand(t, "msg send the-audit-log-of-the-warehouse-in-Cusco hello")
	columns = 80
	for command, last := range map[string]string{
		"status": "0 without a leader", "top --once": "DEL/S", "msg receive orders --visibility=1s": "another",
		"msg peek orders": "another",
	} {
		text := shown("NO_COLOR=1", strings.Fields(command)...)
		require.Contains(t, text, last+"\n")
		for line := range strings.Lines(text) {
			require.LessOrEqual(t, utf8.RuneCountInString(strings.TrimSuffix(line, "\n")), int(columns), text)
		}
	}
	for _, c := range []struct{ answer, says string }{{"", "nothing was deleted"}, {"y", "purged orders"}} {
		keys, program := openTerminal(t, columns)
		screen := readScreen(keys)
		command := programFor(t, "queue", "purge", "orders")
		command.Stdin, command.Stdout, command.Stderr = program, program, program
		require.NoError(t, command.Start())
		require.Eventually(t, func() bool { return strings.Contains(screen.String(), "of orders permanently. Delete them?") },
			drill.Patience, time.Millisecond)
		_, err := keys.WriteString(c.answer + "\n")
		require.NoError(t, err)
		require.Equal(t, c.answer == "y", command.Wait() == nil)
		require.Eventually(t, func() bool { return strings.Contains(screen.String(), c.says) }, drill.Patience,
			time.Millisecond)
	}
	keys, program := openTerminal(t, columns)
	screen := readScreen(keys)
	asks := programFor(t, "queue", "purge", "orders")
	asks.Stdin, asks.Stdout, asks.Stderr = program, program, program
	require.NoError(t, asks.Start())
	require.Eventually(
		t, func() bool { return strings.Contains(screen.String(), "Delete them?") }, drill.Patience, time.Millisecond,
	)
	require.NoError(t, asks.Process.Signal(os.Interrupt))
	require.ErrorContains(t, asks.Wait(), "interrupt", "one Ctrl-C is enough")
	drill.RunCommand(t, "queue delete the-audit-log-of-the-warehouse-in-Cusco")
	drill.RunCommand(t, "msg send orders another")

	for _, c := range []struct{ command, first string }{
		{"status --watch", fmt.Sprintf("\x1b[32m2 queues; version (devel); level %d; the cluster is healthy\x1b[0m\x1b[K\r\n",
			level.Newest)},
		{"top", "1 queue by rate; messages: 1 visible, 0 in flight, 0 delayed\x1b[K\r\n"},
	} {
		keys, program := openTerminal(t, 120)
		screen := readScreen(keys)
		command := programFor(t, strings.Fields(c.command)...)
		command.Stdout = program
		require.NoError(t, command.Start())
		require.Eventually(t, func() bool { return strings.Count(screen.String(), c.first) == 2 }, drill.Patience,
			10*time.Millisecond, "%s\n%s", c.command, screen)
		require.Regexp(t, `\x1b\[14AAll hosts are well|\x1b\[4A1 queue`, screen.String(),
			"the second is written over the first")
		require.NoError(t, command.Process.Signal(os.Interrupt))
		require.NoError(t, command.Wait(), c.command)
	}
}

// The log does not hide how to use the system.
func TestDevIsQuietOnATerminal(t *testing.T) {
	keys, program := openTerminal(t, 120)
	screen := readScreen(keys)
	command := programFor(t, "dev", "--data="+t.TempDir(), "--listen="+drill.FreeAddress(t), "--admin=")
	command.Stdout, command.Stderr = program, program
	require.NoError(t, command.Start())
	require.Eventually(t, func() bool { return strings.Contains(screen.String(), "Ctrl-C stops the server.") },
		drill.Patience, 10*time.Millisecond)
	require.NoError(t, command.Process.Signal(os.Interrupt))
	require.NoError(t, command.Wait())
	require.NotContains(t, screen.String(), "level=INFO")
}

// TestTail: messages are shown as they come, and stay as they are.
func TestTail(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	drill.RunCommand(t, "queue create jobs")
	drill.RunCommand(t, "msg send jobs one two three")
	shown := &nodetest.Output{}
	command := programFor(t, "msg", "tail", "jobs", "-n", "2")
	command.Stdout = shown
	require.NoError(t, command.Start())
	mask := drill.NewMask(dev.Listen, dev.Data)
	sees := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return mask.Text(shown.String()) == want }, drill.Patience,
			10*time.Millisecond, "%s", shown)
	}
	sees("TIME  UUID  two\nTIME  UUID  three\n")
	drill.RunCommand(t, "msg send jobs four")
	sees("TIME  UUID  two\nTIME  UUID  three\nTIME  UUID  four\n")
	require.NoError(t, command.Process.Signal(os.Interrupt))
	require.NoError(t, command.Wait())
	require.Regexp(t, `jobs +4 +0 +0`, drill.RunCommand(t, "queue ls jobs --counts"))
}

// TestAnOutageEndsNeitherTailNorTop: both say why there is nothing new, and go on. Only the end of the queue ends a
// tail.
func TestAnOutageEndsNeitherTailNorTop(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	drill.RunCommand(t, "queue create jobs")
	drill.RunCommand(t, "msg send jobs one")
	seen, troubles := &nodetest.Output{}, &nodetest.Output{}
	tail := programFor(t, "msg", "tail", "jobs")
	tail.Stdout, tail.Stderr = seen, troubles
	keys, program := openTerminal(t, 120)
	screen := readScreen(keys)
	top := programFor(t, "top")
	top.Stdout, top.Stderr = program, program
	require.NoError(t, tail.Start())
	require.NoError(t, top.Start())
	shows := func(where *nodetest.Output, what string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(where.String(), what) }, drill.Patience,
			10*time.Millisecond,
			"%s\n%s", what, where)
	}
	shows(seen, "  one\n")
	shows(screen, " 1 visible")
	system.Stop()
	shows(troubles, "cannot read messages: ")
	shows(screen, "cannot refresh: ")

	system = drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	drill.RunCommand(t, "msg send jobs two")
	shows(seen, "  two\n")
	shows(screen, " 2 visible")
	require.Equal(t, 1, strings.Count(seen.String(), "  one\n"))
	require.NotContains(t, screen.String(), "level=", "a log would break the table")
	require.NoError(t, top.Process.Signal(os.Interrupt))
	require.NoError(t, top.Wait())
	drill.RunCommand(t, "queue delete jobs")
	require.ErrorContains(t, tail.Wait(), "exit status 3")
	shows(troubles, "queue jobs was deleted")
}

// TestCompletionOffersNoCommands: bash would run what stands in the name of a queue. It cuts URLs at each ":".
func TestCompletionOffersNoCommands(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		fmt.Fprint(w, `{"QueueUrls": ["http://a/1/ord;touch${IFS}pwned", "http://a/1/orders.fifo"]}`)
	}))
	defer service.Close()
	endpoint := strings.ReplaceAll(service.URL, ":", " : ")
	require.Equal(t, "orders.fifo\n", drill.RunCommand(t, "completion bash -- queue show --endpoint "+endpoint+" ord"))
}

// TestASignalThatComesTwice: the answer to a receive under way is printed, although timeout(1) sends each signal twice.
func TestASignalThatComesTwice(t *testing.T) {
	asked, interrupted := make(chan struct{}), make(chan struct{})
	noteRequest := sync.OnceFunc(func() { close(asked) }) // a busy command may ask again before it notices the signal
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		noteRequest()
		<-interrupted
		_, _ = io.WriteString(w, `{"Messages": [{"MessageId": "1", "ReceiptHandle": "2", "Body": "precious"}]}`)
	}))
	defer service.Close()
	answer := sync.OnceFunc(func() { close(interrupted) })
	defer answer()
	var out, errors nodetest.Output
	command := programFor(t, "msg", "receive", service.URL+"/0/q", "-n", "1000000", "--endpoint", service.URL)
	command.Stdout, command.Stderr = &out, &errors
	require.NoError(t, command.Start())
	<-asked
	// The signals are apart, because the kernel merges pending ones. None is sent late, when it would be a second Ctrl-C.
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	require.NoError(t, command.Process.Signal(os.Interrupt))
	for began := time.Now(); time.Since(began) < 300*time.Millisecond; <-ticker.C {
		require.NoError(t, command.Process.Signal(os.Interrupt))
	}
	answer()
	require.Error(t, command.Wait())
	require.Contains(t, out.String(), "precious", "a signal ended the command at once")
	require.Contains(t, errors.String(), "interrupted")
}

// TestCompletion types unfinished command lines into real shells, with a Tab at the end, and looks at what becomes of
// them.
func TestCompletion(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	for _, queue := range []string{"orders", "payments.fifo"} {
		drill.RunCommand(t, "queue create "+queue)
	}
	folder := t.TempDir()
	executable, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(executable, filepath.Join(folder, "chasqui")))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "policy.json"), nil, 0o600))
	for _, shell := range []struct {
		name, load string
		args       []string
	}{
		{"bash", "source <(chasqui completion bash)", []string{"--norc", "--noprofile", "-i"}},
		{"zsh", "autoload -U compinit && compinit -D -u && source <(chasqui completion zsh)", []string{"-f", "-i"}},
		{"fish", "chasqui completion fish | source", []string{"--no-config", "-i"}},
	} {
		t.Run(shell.name, func(t *testing.T) {
			if testing.Short() && shell.name != "bash" {
				t.Skip("-short tries only bash")
			}
			path, err := exec.LookPath(shell.name)
			if err != nil {
				t.Skipf("%s is not installed: its completion is not tried", shell.name)
			}
			keys, program := openTerminal(t, 200)
			command := exec.Command(path, shell.args...)
			command.Stdin, command.Stdout, command.Stderr, command.Dir = program, program, program, folder
			command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			command.Env = append(os.Environ(), "PATH="+folder+":"+os.Getenv("PATH"), "HOME="+folder, "TERM=xterm",
				drill.ProgramVariable+"=1")
			require.NoError(t, command.Start())
			defer command.Wait()         //nolint: it is killed
			defer command.Process.Kill() //nolint: it may have ended
			screen := readScreen(keys)
			lines := filepath.Join(folder, shell.name)
			done := 0
			// enter sends keys, and waits until the shell has written a line more.
			enter := func(typed string) string {
				done++
				_, err := keys.WriteString(typed + " >>" + lines + "\r")
				require.NoError(t, err)
				var written []string
				require.Eventually(t, func() bool {
					text, _ := os.ReadFile(lines)
					written = strings.Split(string(text), "\n")
					return len(written) > done
				}, drill.Patience, 10*time.Millisecond, "%q\n%s", typed, screen)
				return written[done-1]
			}
			enter("echo ready")
			enter(shell.load + " && echo loaded")
			for _, c := range []struct{ typed, want string }{
				{"chasqui queue sho", "chasqui queue show"},
				{"chasqui queue show ord", "chasqui queue show orders"},
				{"chasqui msg send payments", "chasqui msg send payments.fifo"},
				{"chasqui msg move orders pay", "chasqui msg move orders payments.fifo"},
				{"chasqui queue ls --cou", "chasqui queue ls --counts"},
				{"chasqui queue ls -o j", "chasqui queue ls -o json"},
				{"chasqui queue ls --output=j", "chasqui queue ls --output=json"},
				{"chasqui queue ls -c loc", "chasqui queue ls -c local"},
				{"chasqui queue set orders -a Vis", "chasqui queue set orders -a VisibilityTimeout="},
				{"chasqui topic create news -a Sig", "chasqui topic create news -a SignatureVersion="},
				{"chasqui policy attach a b -f pol", "chasqui policy attach a b -f policy.json"},
				{"chasqui queue show -c nowhere ord", "chasqui queue show -c nowhere ord"},
				{"chasqui queue show --endpoint=x: orde", "chasqui queue show --endpoint=x: orde"},
			} {
				// Ctrl-A and Ctrl-E go to the ends of the line. So the shell prints it instead of running it.
				require.Equal(t, c.want, strings.TrimSpace(enter(c.typed+"\t\x01echo \x05")), "%s\n%s", c.typed, screen)
			}
		})
	}
}
