//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/services/exam"
	"chasqui/node/nodetest/browsertest"
)

// TestTheConsoleOpensInABrowser shows each kind of page once, and is short enough for the gate. It fails on an error in
// a page, and start fails it on a panic in the server.
func TestTheConsoleOpensInABrowser(t *testing.T) {
	tab := browsertest.Start(t)
	for _, auth := range []string{"off", "on"} {
		t.Run("auth "+auth, func(t *testing.T) {
			v := &visitor{T: t, tab: tab, downloads: t.TempDir()}
			dev := drill.DevOf(t, "--slots=1", "--auth="+auth, "--admin="+drill.FreeAddress(t))
			dev.Exam = exam.Only(nil, nil) // without surprises: it only adds the page of its report
			defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
			const receive = "msg receive orders --visibility 0s --wait 0s"
			drill.MustRun(t, "queue create orders --dlq dead --max-receives 1", "msg send orders poison", receive, receive,
				"topic create news", "topic subscribe news orders --dead-letter dead")
			id := strings.Fields(drill.MustRun(t, "msg send orders hello"))[2]
			v.shows("msg peek dead", "poison")
			pages := [][2]string{ // the path, and a text that the page must show
				{"", "2 queues"}, {"queues", "orders"}, {"queues/ACCOUNT/orders", "hello"},
				{"queues/ACCOUNT/orders/first", "hello"}, {"queues/ACCOUNT/orders/" + id, id},
				{"topics", "news"}, {"topics/ACCOUNT/news", "orders"},
				{"dead-letters", "orders"}, {"dead-letters/ACCOUNT/dead", "poison"},
				{"hosts", "backend-1"}, {"activity", "orders"}, {"exam", "Exam"},
			}
			if auth == "on" {
				drill.MustRun(t, "user create alice")
				pages = append(pages, [2]string{"users/ACCOUNT/alice", "alice"})
			}
			v.enter(strings.TrimSpace(drill.MustRun(t, "console")))
			v.do("settle()")
			for _, page := range pages {
				v.do("visitAndSee(%q, %q)", strings.Replace(page[0], "ACCOUNT", drill.Account, 1), page[1])
			}
			v.use("queues/orders", "Send a message", "body: 'typed'", "Sent")
			v.shows("msg peek orders", "typed")
		})
	}
}

// TestTheConsoleWorksAfterTheTutorial uses the console of a real system, which the tests of package console do not.
func TestTheConsoleWorksAfterTheTutorial(t *testing.T) {
	for _, auth := range []string{"off", "on"} {
		t.Run("auth "+auth, func(t *testing.T) {
			v := &visitor{T: t, tab: browsertest.Start(t), downloads: t.TempDir()}
			dev := drill.DevOf(t, "--auth="+auth, "--admin="+drill.FreeAddress(t))
			defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
			followTutorial(t)
			v.leaveDeadLetters()
			v.enter(strings.TrimSpace(drill.MustRun(t, "console")))
			require.Subset(t, strings.Split(strings.ReplaceAll(v.do("crawl()"), drill.Account+"/", ""), ","), []string{"hosts",
				"activity", "topics/paid", "queues/parcels", "queues/prints/first", "history", "dead-letters/dead-letters"})
			if auth == "on" {
				drill.MustRun(t, "user create alice")
				v.do("visit('users/000000000000/alice')")
			}
			require.Eventually(t, func() bool {
				saved, _ := os.ReadFile(filepath.Join(v.downloads, "prints.jsonl")) // missing until it is whole
				return strings.Count(string(saved), "\n") == 1001
			}, drill.Patience, 100*time.Millisecond, "Download")
			v.useQueues()
			v.useTopics()
			v.useMessages()
			require.Empty(t, v.do("unusedDialogs()"))
			if auth == "on" {
				v.do("button('Log out').click()")
				require.NoError(t, chromedp.Do(v.tab, chromedp.WaitVisible("input[type=password]")))
			}
		})
	}
}

// followTutorial types the tutorial's commands of chasqui.
func followTutorial(t *testing.T) {
	steps := regexp.MustCompile(`(?m)^    \$ (.*chasqui (queue|msg|dlq|topic) .*)$`)
	script := `chasqui() { "$0" "$@"; }`
	for _, page := range []string{"shell.md", "README.md"} {
		text, err := os.ReadFile("../../../docs/tutorial/" + page)
		require.NoError(t, err)
		for _, step := range steps.FindAllSubmatch(text, -1) {
			script += "\n" + string(step[1])
		}
	}
	shell := exec.Command("sh", "-ec", script, os.Args[0])
	shell.Env = append(os.Environ(), drill.ProgramVariable+"=1")
	said, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", said)
}

// visitor has a page with the functions of testdata/visitor.js.
type visitor struct {
	*testing.T
	tab       context.Context
	downloads string
}

func (v *visitor) enter(link string) {
	script, err := os.ReadFile("testdata/visitor.js")
	require.NoError(v, err)
	require.NoError(v, chromedp.Do(v.tab, chromedp.Navigate(link), chromedp.Evaluate[chromedp.Void](string(script))))
	_, err = chromedp.Run(v.tab, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, browser.SetDownloadBehavior,
			browser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: v.downloads})
	})
	require.NoError(v, err)
}

// do returns the result of an expression. An uncaught error in the page fails the test.
func (v *visitor) do(format string, arguments ...any) string {
	v.Helper()
	expression := fmt.Sprintf(format, arguments...)
	result, err := chromedp.Run(v.tab, chromedp.Evaluate[string]("checked("+expression+")", chromedp.EvalAwaitPromise))
	require.NoError(v, err, expression)
	return result
}

// use opens a dialog, lets a colleague run commands, fills in fields and submits them. The page must then say a text.
func (v *visitor) use(page, button, fields, says string, colleague ...string) {
	v.Helper()
	v.do("openDialog(%q, %q)", strings.Replace(page, "/", "/"+drill.Account+"/", 1), button)
	drill.MustRun(v.T, colleague...)
	require.Regexp(v, "^"+says, v.do("submit({%s})", fields), "%s at %s", button, page)
}

func (v *visitor) shows(command, pattern string) {
	v.Helper()
	require.Eventually(v, func() bool { return regexp.MustCompile(pattern).MatchString(drill.MustRun(v.T, command)) },
		drill.Patience, 200*time.Millisecond, "%s: %s", command, pattern)
}

// leaveDeadLetters makes dead letters of the messages in the queue letters, and of three new ones.
func (v *visitor) leaveDeadLetters() {
	drill.MustRun(v.T, `msg send letters {"to":"x","n":1} {"to":"x","n":2} {"to":"x","n":3}`)
	v.shows("msg receive letters -n 10 --visibility 0s", "no message is visible: 0 in flight")
}

func (v *visitor) useQueues() {
	const page = "queues/mail"
	v.use("queues", "Create a queue", "name: 'no name', dead: 'unwanted'", "Can only include")
	v.use("queues", "Create a queue", "name: 'letters', dead: 'unwanted'", "A queue already exists")
	v.use("queues/letters", "Change Settings", "DelaySeconds: '1d', dead: 'unwanted'", "Invalid value")
	require.NotContains(v, drill.MustRun(v.T, "queue ls"), "unwanted")
	v.use("queues", "Create a queue", "name: 'mail', dead: 'mail-dead'", "mail")
	v.shows("queue show mail-dead", "MessageRetentionPeriod +1209600")
	v.use(page, "Send a message", "body: 'hello'", "Sent")
	v.do("openDialog('queues/%s/mail', 'Change Settings')", drill.Account)
	require.Regexp(v, "^Not done yet: this would permanently delete the messages older than 1h from mail",
		v.do("submit({MessageRetentionPeriod: '1h'}, true)"))
	v.shows("queue show mail", "MessageRetentionPeriod +345600")
	require.Regexp(v, "^Saved", v.do("submit({confirm: 'mail'})"))
	v.use(page, "Pause…", "", "mail is paused")
	v.use(page, "Resume…", "", "mail is resumed")
	v.use(page, "Change Settings", "receives: 7", "Not saved", "queue set mail --dlq other --tag team=blue")
	v.use(page, "Change Settings", "receives: 7, MaximumMessageSize: '2KiB'", "Saved.* other keeps messages only for 30m",
		"queue set mail DelaySeconds=1", "queue set other MessageRetentionPeriod=30m --yes")
	v.use(page, "Change Tags", "", "Saved", "queue set mail --tag team=red")
	const policy = `text: '{"Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:GetQueueUrl","Resource":"*"}}'`
	v.do("openDialog('queues/%s/mail', 'Edit the policy…')", drill.Account)
	drill.MustRun(v.T, "topic subscribe paid mail")
	require.Regexp(v, "^Not done yet", v.do("submit({%s}, true)", policy))
	require.Regexp(v, "^Not saved", v.do("submit({confirm: 'mail'})"))
	v.shows("queue show mail", `(?s)DelaySeconds +1\n.*Size +2048.*:paid.*:other","maxReceiveCount":"?7.*team +red`)
	v.do("openDialog('queues/%s/mail', 'Edit the policy…')", drill.Account)
	drill.MustRun(v.T, "queue set mail DelaySeconds=0")
	require.Regexp(v, "^Not done yet: topic paid could no longer deliver to mail", v.do("submit({%s}, true)", policy))
	require.Regexp(v, "^Saved", v.do("submit({confirm: 'mail'})"))
	v.do("openDialog('queues/%s/other', 'Delete…')", drill.Account)
	require.Regexp(v, "^Not done yet: .* the dead-letter queue of mail", v.do("submit({confirm: 'other'})"))
	v.use(page, "Purge…", "confirm: 'mail'", "mail is empty")
	v.use(page, "Delete…", "confirm: 'mail'", "mail was deleted")
	v.do("press('Restore')")
	v.shows("queue ls", `mail\n`)
}

func (v *visitor) useTopics() {
	const page = "topics/news"
	v.use("topics", "Create a topic", "name: 'news'", "news")
	v.use(page, "Subscribe…", "endpoint: 'points', filter: '{', dead: 'mail-dead'", "Invalid parameter")
	v.use(page, "Subscribe…", "endpoint: 'missing', dead: 'mail-dead'", ".*does not exist")
	require.NotContains(v, drill.MustRun(v.T, "queue show points")+drill.MustRun(v.T, "queue show mail-dead"), ":news")
	v.use(page, "Subscribe…", "endpoint: 'points'", "Subscribed")
	v.use(page, "Add a dead-letter queue…", "", "Not saved", "topic set-subscription news points --dead-letter other")
	require.NotContains(v, drill.MustRun(v.T, "queue ls"), "news-undelivered")
	v.use("topics/paid", "Add a dead-letter queue…", "", "paid-undelivered gets")
	v.shows("queue show paid-undelivered", "MessageRetentionPeriod +1209600")
	v.use(page, "Publish a message", "Message: 'headline'", "Published")
	v.shows("msg peek points", "headline")
	v.use(page, "Unsubscribe…", "", "points was unsubscribed")
	v.use(page, "Delete…", "confirm: 'news'", "Topics")
}

func (v *visitor) useMessages() {
	const receive, dead = "msg receive mail --visibility 0s", "dead-letters/dead-letters"
	id := strings.Fields(drill.MustRun(v.T, "queue set mail --max-receives 1", "msg send mail poison"))[2]
	v.use("queues/mail/first", "Edit and resend…", "", "Sent")
	v.use("queues/mail/first", "Delete…", "", "Deleted")
	v.shows("audit --queue mail", "RemoveMessage.*"+id)
	v.use("queues/mail/first", "Delete…", "", "Not done", receive, receive)
	v.shows("msg peek other", "poison")
	drill.MustRun(v.T, "msg send mail stuck", receive)
	v.use("queues/mail/first", "Move to dead-letter queue…", "", "Moved")
	drill.MustRun(v.T, "schedule create nightly --cron '0 3 * * *' --queue hello x")
	v.use("queues/hello/first", "Delete the schedule…", "", "The schedule nightly was deleted")
	v.use("queues/dead-letters/first", "Edit and send back…", "body: 'mended'", "1 message sent back")
	v.use(dead, "Change value…", "value: 'y'", "1 message sent back")
	v.use(dead, "Delete selected…", "", `\d+ messages? deleted\.$`)
	for _, way := range [][2]string{{dead, "Send back selected"}, {dead, "Redrive all…"}, {"dead-letters", "Redrive…"},
		{"queues/dead-letters", "Redrive…"}} {
		v.leaveDeadLetters()
		v.use(way[0], way[1], "", "(.* sent back|The redrive has started)")
		v.shows("dlq ls letters", `2 +0\n`)
	}

	v.leaveDeadLetters()
	drill.MustRun(v.T, "msg receive dead-letters --visibility 5m")
	v.do("openDialog('dead-letters/%s/dead-letters', 'Redrive all…')", drill.Account)
	require.Contains(v, v.do("one('dialog').innerText"), "will be moved, and 1 in flight will stay")
}
