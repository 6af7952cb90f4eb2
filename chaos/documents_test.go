package chaos

import (
	"bufio"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
	"chasqui/node/nodetest/ports"
)

// TestTheReadmeAndTheTutorialAreTrue is a newcomer who types what README.md, some pages of docs and the tutorial say,
// one after the other on the same data. So it also finds pages that get in each other's way, for example because they
// create a queue with different attributes.
func TestTheReadmeAndTheTutorialAreTrue(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	n := arrive(t)
	t.Run("README", func(t *testing.T) {
		configured := n.env // README must work without any settings for AWS
		defer func() { n.env = configured }()
		n.env = slices.Concat(n.env, []string{"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull})
		n.followPage(t, "../README.md") // which must start a system before its first example
	})
	for _, page := range []string{"queues", "cli", "dead-letter-queues", "schedules", "queue-files"} {
		t.Run(page, func(t *testing.T) { n.followPage(t, "../docs/"+page+".md") })
	}
	t.Run("moving", func(t *testing.T) {
		old := ports.ForTest(t)
		defer n.runs(t, "chasqui dev --data old --listen "+old, "chasqui is ready at")()
		n.starts(t, "chasqui dev --push-allow 127.0.0.1/32")
		terminal := n.opensTerminal(t)
		terminal.types("chasqui context add old http://" + old + "; chasqui context add new http://$CHASQUI_LISTEN")
		terminal.types("chasqui queue create -c old orders && chasqui msg send -c old orders 'a message that moves'")
		id := regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`).FindString(terminal.types("chasqui msg peek -c old orders"))
		require.NotEmpty(t, id)
		// The way back ends the fetching at once, so the newcomer first waits for the message.
		moved := false
		n.before = func(command string) {
			if strings.HasPrefix(command, "chasqui move back ") {
				terminal.awaits("chasqui msg peek -c new orders", func(shown string) bool {
					return strings.Contains(shown, "a message that moves") && strings.Contains(shown, id)
				})
				moved = true
			}
		}
		n.followPage(t, "../docs/moving.md")
		n.before = nil
		require.True(t, moved, "the page shows the way back")
		n.followPage(t, "../docs/localstack.md")
		n.starts(t, "chasqui dev --push-allow 127.0.0.1/32") // in the place of the last one that the page starts
		// The message is back, with another ID.
		terminal.awaits("chasqui msg peek -c old orders", func(shown string) bool {
			return strings.Contains(shown, "a message that moves") && !strings.Contains(shown, id)
		})
	})
	t.Run("topics", func(t *testing.T) {
		n.starts(t, "chasqui dev --push-allow 127.0.0.1/32")
		n.followPage(t, "../docs/topics.md")
	})
	t.Run("logs", func(t *testing.T) { n.followPage(t, "../docs/logs.md") })
	n.starts(t, "chasqui dev")
	t.Run("shell", func(t *testing.T) { n.followTutorial(t, "shell.md", "$0") })
	t.Run("Go", func(t *testing.T) { n.followTutorial(t, "README.md", "go run ./examples/go $1") })
	t.Run("Python", func(t *testing.T) {
		n.needsBoto(t)
		n.followTutorial(t, "README.md", "$0")
	})
	t.Run("JavaScript", func(t *testing.T) {
		n.needs(t, "@aws-sdk/client-sqs", `node --input-type=module -e 'import "@aws-sdk/client-sqs"'`)
		n.followTutorial(t, "README.md", "node examples/javascript/$1.mjs")
	})
	t.Run("exam", func(t *testing.T) { n.followPage(t, "../docs/exam.md") })
	t.Run("exam in CI", n.runsTheJob)
	t.Run("time in tests", func(t *testing.T) { n.followPage(t, "../docs/test-control.md") })
}

// runsTheJob carries out what examples/exam.yml lets a CI server do once chasqui is installed.
func (n *newcomer) runsTheJob(t *testing.T) {
	text, err := os.ReadFile("../examples/exam.yml")
	require.NoError(t, err)
	commands := regexp.MustCompile(`(?m)^ +- run: (chasqui .*)$`).FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, commands)
	for _, command := range commands {
		n.opensTerminal(t).types("bin/" + command[1])
	}
	var report struct {
		Suites []struct {
			Tests    int `xml:"tests,attr"`
			Failures int `xml:"failures,attr"`
			Skipped  int `xml:"skipped,attr"`
		} `xml:"testsuite"`
	}
	text, err = os.ReadFile(filepath.Join(n.dir, "exam.xml"))
	require.NoError(t, err)
	require.NoError(t, xml.Unmarshal(text, &report), "%s", text)
	require.Len(t, report.Suites, 1)
	require.Equal(t, 6, report.Suites[0].Tests, "a rule and five surprises")
	require.Zero(t, report.Suites[0].Failures+report.Suites[0].Skipped, "%s", text)
}

// A part of the test above, run alone, has no system of its own. Its commands would then go to whatever runs at the
// default address.
func TestANewcomerWithoutASystemTypesNothing(t *testing.T) {
	skipIfShort(t)
	require.ErrorContains(t, new(newcomer).mayType(), "run the whole test")
}

// newcomer is a user who has just built chasqui.
type newcomer struct {
	dir     string // chasqui's folder
	address string // of the system, in the place of the one that pages have
	server  string // address of an HTTP server that takes all messages, in the place of 10.1.0.7:8080
	env     []string
	log     nodetest.Output      // of the systems
	stop    func()               // ends the system that runs; nil before the first one
	before  func(command string) // is called before each command of a page, unless it is nil
}

// mayType returns an error if commands would reach another system than the newcomer's.
func (n *newcomer) mayType() error {
	if n.stop == nil {
		return errors.New(
			"no system has been started here, and commands would go to the default address: run the whole test",
		)
	}
	return nil
}

func arrive(t *testing.T) *newcomer {
	t.Helper()
	home := t.TempDir()
	n := &newcomer{dir: filepath.Join(home, "chasqui")}
	t.Cleanup(func() {
		n.stops()
		require.NoError(t, panics.Check(n.log.String()))
	})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	n.server = server.Listener.Addr().String()
	require.NoError(t, os.MkdirAll(filepath.Join(n.dir, "bin"), 0o755))
	require.NoError(t, os.Symlink(binary, filepath.Join(n.dir, "bin", "chasqui")))
	require.NoError(t, os.CopyFS(filepath.Join(n.dir, "examples"), os.DirFS("../examples")))
	// These tests import the product's packages, which the newcomer's own project does not have.
	for _, name := range []string{"consumer/consumer_test.go", "lambda/adapter_test.go"} {
		require.NoError(t, os.Remove(filepath.Join(n.dir, "examples", name)))
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := os.ReadFile(filepath.Join("..", name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(n.dir, name), content, 0o600))
	}
	n.address = ports.ForTest(t)
	own := func(variable string) bool {
		return strings.HasPrefix(variable, "CHASQUI_") || strings.HasPrefix(variable, "AWS_")
	}
	n.env = slices.DeleteFunc(os.Environ(), own) // which may name another service
	n.env = append(n.env, "PATH="+filepath.Join(n.dir, "bin")+":"+os.Getenv("PATH"),
		"CHASQUI_CONTEXTS="+filepath.Join(home, "contexts"), "CHASQUI_LISTEN="+n.address, "CHASQUI_ADMIN=127.0.0.1:0",
		"AWS_CONFIG_FILE="+filepath.Join(home, "aws"), "AWS_EC2_METADATA_DISABLED=true")
	// Who has built on SQS has a region and a key.
	configured := "[default]\nregion = us-east-1\naws_access_key_id = own\naws_secret_access_key = own\n"
	require.NoError(t, os.WriteFile(filepath.Join(home, "aws"), []byte(configured), 0o600))

	// Node.js looks for packages in the folders above a program, and not where "npm install --global" puts them.
	if packages, err := exec.Command("npm", "root", "--global").Output(); err == nil {
		require.NoError(t, os.Symlink(strings.TrimSpace(string(packages)), filepath.Join(home, "node_modules")))
	}
	return n
}

// needs skips the test if a command fails that shows that a tool is there. DOCUMENTED_TOOLS lists those that must be
// there.
func (n *newcomer) needs(t *testing.T, tool, check string) {
	t.Helper()
	output, err := n.shell("-c", check).CombinedOutput()
	if err != nil && !slices.Contains(strings.Fields(os.Getenv("DOCUMENTED_TOOLS")), tool) {
		t.Skipf("%s is not installed, or too old: %v", tool, err)
	}
	require.NoError(t, err, "%s", output)
}

// needsBoto skips the test without the SDK for Python, or if that does not read AWS_ENDPOINT_URL_SQS.
func (n *newcomer) needsBoto(t *testing.T) {
	t.Helper()
	n.needs(t, "boto3", `python3 -c "import boto3; from botocore.configprovider import ConfiguredEndpointProvider"`)
}

func (n *newcomer) shell(args ...string) *exec.Cmd {
	c := exec.Command("sh", args...)
	c.Dir, c.Env = n.dir, n.env
	return c
}

var (
	// steps finds the commands that a page of the tutorial shows. The output of a command stands below it.
	steps = regexp.MustCompile("(?m)^    \\$ (.*)\n((?:    [^$].*\n)*)")
	// program finds the program that a command runs.
	program = regexp.MustCompile(`python3 examples/python/(\w+)\.py`)
	// typed finds what is typed at once in a block of a page: a line with its continuations, or a loop.
	typed = regexp.MustCompile(`(?ms)^    (?:for [^\n]* do$.*?^    done$|(?:[^\n]*\\\n)*[^\n]*$)`)
	// fenced finds programs and outputs in a page, which are not typed.
	fenced = regexp.MustCompile("(?ms)^```.*?^```$")
)

// followTutorial types the commands of a page, and compares what comes back. Three dots stand for anything. If the page
// shows no output, there may be any. The page runs programs in Python. In a command for another language $1 is the name
// of the program.
func (n *newcomer) followTutorial(t *testing.T, page, command string) {
	text, err := os.ReadFile(filepath.Join("../docs/tutorial", page))
	require.NoError(t, err)
	terminal, compared := n.opensTerminal(t), 0
	for _, step := range steps.FindAllStringSubmatch(string(text), -1) {
		typed, output := program.ReplaceAllString(step[1], command), step[2]
		printed := terminal.types(typed)
		if output == "" {
			continue
		}
		var want strings.Builder
		for line := range strings.Lines(output) {
			want.WriteString(strings.ReplaceAll(regexp.QuoteMeta(strings.TrimPrefix(line, "    ")), `\.\.\.`, ".*"))
		}
		require.Regexp(t, "^"+want.String()+"$", printed, typed)
		compared++
	}
	require.GreaterOrEqual(t, compared, 7, "outputs on the page")
}

// followPage types the commands of a page. They must succeed, and print what a comment says.
func (n *newcomer) followPage(t *testing.T, page string) {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	for name, content := range map[string]string{
		"queues.yaml":    "queues:\n  letters-in:\n    delay: 1s\n",
		"elasticmq.conf": "queues { letters-out { delay = 1 seconds } }\n",
		"fetch-key":      "export AWS_ACCESS_KEY_ID=fetch\nexport AWS_SECRET_ACCESS_KEY=secret\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(n.dir, name), []byte(content), 0o600))
	}
	text = fenced.ReplaceAll(text, nil)
	for _, block := range regexp.MustCompile(`(?m)(?:^    .*\n)+`).FindAllString(string(text), -1) {
		first, _, _ := strings.Cut(strings.TrimSpace(block), "  ")
		t.Run(strings.TrimSpace(first), func(t *testing.T) {
			if strings.Contains(block, "aws ") {
				n.needs(t, "aws", "aws --version")
			}
			if strings.Contains(block, "import boto3") {
				n.needsBoto(t)
			}
			if strings.Contains(block, "jq ") {
				n.needs(t, "jq", "jq --version")
			}
			if strings.Contains(block, "pkill ") {
				n.needs(t, "pkill", "pkill --version")
			}
			if strings.Contains(block, "pytest ") {
				n.needs(t, "pytest", "AWS_DEFAULT_REGION=any pytest --collect-only examples/python")
			}
			if strings.Contains(block, "npm test ") {
				n.needs(t, "jest", "jest --version")
			}
			terminal, printed := n.opensTerminal(t), ""
			here := strings.NewReplacer("127.0.0.1:9324", n.address, "10.1.0.7:8080", n.server)
			for _, lines := range typed.FindAllString(block, -1) {
				command := here.Replace(strings.TrimSpace(lines))
				if n.before != nil {
					n.before(command)
				}
				switch begins := func(with string) bool { return strings.HasPrefix(command, with) }; {
				case begins("make run"):
					n.starts(t, "chasqui dev")
				case begins("export PATH="): // which is set
				case begins("chasqui context add "): // services that are not here
				case begins("chasqui move end "): // five minutes later
				case begins("git clone "), begins("make "), begins("bin/sim "):
					// The newcomer has cloned it. The others build and test for minutes. TestNamesExist in docs looks for the targets,
					// and TestTheReadmeIsTrue in cmd/sim reads the command lines of the simulator.
				case begins("# prints "):
					require.Equal(t, strings.TrimPrefix(command, "# prints "), strings.TrimSpace(printed))
				case begins("chasqui dev") && !begins("chasqui dev -- "), begins("chasqui up"):
					n.starts(t, command)
				case begins("chasqui msg tail"):
					require.NoError(t, n.mayType())
					n.runs(t, command, "queues.yaml")() // a line that ls has printed
				default:
					printed = terminal.types(command)
					if _, want, said := strings.Cut(command, "# prints "); said {
						require.Equal(t, want, strings.TrimSpace(printed), command)
					}
				}
			}
		})
	}
}

// starts starts a system in the place of the one that runs.
func (n *newcomer) starts(t *testing.T, command string) {
	t.Helper()
	n.stops()
	n.stop = n.runs(t, command, "chasqui is ready at")
}

func (n *newcomer) stops() {
	if n.stop != nil {
		n.stop()
		n.stop = nil
	}
}

// runs types a command that goes on until Ctrl-C, and waits until it prints a text. It returns Ctrl-C.
func (n *newcomer) runs(t *testing.T, command, text string) (interrupt func()) {
	t.Helper()
	c := n.shell("-c", "exec "+command)
	output, err := c.StdoutPipe()
	require.NoError(t, err)
	c.Stderr = c.Stdout
	require.NoError(t, c.Start())
	tooLong := time.AfterFunc(patience, func() { _ = c.Process.Kill() })
	defer tooLong.Stop()
	var printed strings.Builder
	lines := bufio.NewReader(output)
	for !strings.Contains(printed.String(), text) {
		line, err := lines.ReadString('\n')
		printed.WriteString(line)
		require.NoError(t, err, "%s ended before it printed %q:\n%s", command, text, &printed)
	}
	go func() { _, _ = io.Copy(&n.log, lines) }()
	return func() { // Other tests see how programs end. It does not matter here.
		_ = c.Process.Signal(os.Interrupt)
		_ = c.Wait()
	}
}

// terminal is a shell that stays open, so variables, aliases and the folder last from one command to the next.
type terminal struct {
	t      *testing.T
	user   *newcomer
	input  io.Writer
	output *bufio.Reader
}

func (n *newcomer) opensTerminal(t *testing.T) *terminal {
	t.Helper()
	c := n.shell()
	input, err := c.StdinPipe()
	require.NoError(t, err)
	output, err := c.StdoutPipe()
	require.NoError(t, err)
	c.Stderr = c.Stdout
	require.NoError(t, c.Start())
	t.Cleanup(func() {
		require.NoError(t, input.Close())
		_ = c.Wait() // Wait returns the last command's exit status, which types has seen.
	})
	return &terminal{t, n, input, bufio.NewReader(output)}
}

// types returns what a command prints. The command must succeed.
func (l *terminal) types(command string) string {
	l.t.Helper()
	require.NoError(l.t, l.user.mayType())
	const end = "the shell is ready, and the status is "
	_, err := fmt.Fprintf(l.input, "{ %s\n} </dev/null; echo '%s'$?\n", command, end)
	require.NoError(l.t, err)
	var printed strings.Builder
	for {
		line, err := l.output.ReadString('\n')
		require.NoError(l.t, err, "%s\n%s", command, &printed)
		before, status, ended := strings.Cut(line, end)
		printed.WriteString(before)
		if ended {
			require.Equal(l.t, "0\n", status, "%s\n%s", command, &printed)
			return printed.String()
		}
	}
}

// awaits repeats a command until it prints what is wanted.
func (l *terminal) awaits(command string, wanted func(printed string) bool) {
	l.t.Helper()
	again := time.NewTicker(200 * time.Millisecond)
	defer again.Stop()
	for began := time.Now(); ; <-again.C {
		printed := l.types(command)
		if wanted(printed) {
			return
		}
		require.Less(l.t, time.Since(began), patience, "%s\n%s", command, printed)
	}
}
