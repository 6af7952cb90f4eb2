package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"chasqui/backend/history"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/linearizability"
	"chasqui/node/health"
	"chasqui/node/nodetest/browsertest"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/lessons"
	"chasqui/sim/workload"
)

// TestInABrowser tries the pages in a real browser. All parts share one, since its start is what takes longest.
func TestInABrowser(t *testing.T) {
	browser := browsertest.Start(t)
	require.NoError(t, chromedp.Do(browser))
	for _, part := range []struct {
		name string
		try  func(p *tab)
	}{
		{"every page", everyPage}, {"every dialog", everyDialog}, {"a message that leaves is still shown", leavesWhileRead},
		{"dead letters are mended and deleted", mendedDeadLetters}, {"a message stays text", messagesStayText},
		{"an edit keeps the attributes", editKeepsAttributes}, {"dead letters get another value",
			deadLettersGetAnotherValue}, {"messages are found", messagesAreFound}, {"a queue is made with its dead-letter queue",
			queueWithItsDeadLetters}, {"a message is sent again, edited", sentAgain}, {"an edit changes nothing else",
			editsOnlyWhatIsTyped}, {"the keyboard is enough", keyboardIsEnough}, {"the keyboard is enough for the rest",
			keyboardIsEnoughForTheRest},
		{"a topic feeds a queue", topicFeedsQueue}, {"a dead host", deadHost}, {"a tag is removed, whatever its name",
			tagRemoved}, {"trouble is seen without numbers", troubleWithoutNumbers},
		{"a queue that is behind comes first", queueBehind},
		{"dead letters return to their own queues", deadLettersPart},
		{"login with an access key", loginWithKey}, {"login with a pasted link", pastedLink},
		{"daily jobs", dailyJobs}, {"buttons keep their colour under the mouse", buttonsUnderTheMouse},
		{"only a queue with a leader offers to move a message", noMoveWithoutALeader},
		{"trouble leads to its remedy", troubleLeadsOn},
		{"a redrive names paused targets", redriveIntoAPause},
		{"a user with few rights", userWithFewRights}, {"a read-only login has no buttons that fail", readOnlyLogin},
		{"a long search is stopped", longSearchIsStopped}, {"a message is followed", messageIsFollowed},
		{"all dead letters get another value", allDeadLettersGetAnotherValue},
		{"a dead letter overtakes its group only with consent", overtakingNeedsConsent},
		{"a redrive says what it has moved", redriveIsCounted},
		{"an operator chooses an account", choosesAccount}, {"long lists", longLists}, {"the report of a simulated run",
			simulatedRun}, {"the story of a run is played", storyIsPlayed}, {"a lesson explains itself", lessonExplainsItself},
	} {
		t.Run(part.name, func(t *testing.T) { part.try(openTab(t, browser)) })
	}
}

// tab is a page in a browser, with the console of an invented system.
type tab struct {
	*testing.T
	ctx     context.Context
	fake    *fake
	console *Console
	url     string

	mu     sync.Mutex // guards errors
	errors []string
}

func openTab(t *testing.T, browser context.Context) *tab {
	t.Helper()
	f := newFake(time.Now)
	c := newConsole(t, f, Config{Open: true})
	server := httptest.NewServer(c)
	ctx, cancel := chromedp.NewContext(browser)
	t.Cleanup(func() { cancel(); server.CloseClientConnections(); server.Close() })
	p := &tab{T: t, ctx: ctx, fake: f, console: c, url: strings.Replace(server.URL, "127.0.0.1", "localhost", 1)}
	require.NoError(t, chromedp.Do(ctx))
	require.NoError(t, chromedp.Listen(ctx, p.note))
	_, err := chromedp.Run(ctx, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, log.Enable, cdp.Empty{})
	})
	require.NoError(t, err)
	return p
}

// note remembers what the browser complains of.
func (p *tab) note(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		p.errors = append(p.errors, fmt.Sprint(e.ExceptionDetails))
	case *log.EventEntryAdded:
		p.errors = append(p.errors, e.Entry.Text)
	}
}

// open shows a page and waits for its data.
func (p *tab) open(path, ready string) {
	p.Helper()
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Navigate(p.url+Path+path)))
	p.until(ready)
}

// until waits until an expression is true in the page.
func (p *tab) until(expression string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
	defer cancel()
	for {
		done, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		require.NoError(p, err, expression)
		if done {
			return
		}
		require.NoError(p, chromedp.Do(ctx, chromedp.Sleep(30*time.Millisecond)), expression)
	}
}

// do runs a script in the page.
func (p *tab) do(script string) {
	p.Helper()
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](script)))
}

// press presses keys, one after the other.
func (p *tab) press(keys ...string) {
	p.Helper()
	for _, key := range keys {
		require.NoError(p, chromedp.Do(p.ctx, chromedp.KeyEvent(key)))
	}
}

// reach presses the tabulator until an element with a text has the focus.
func (p *tab) reach(text string) {
	p.Helper()
	for range 100 {
		p.press(kb.Tab)
		focused, err := chromedp.Run(p.ctx, chromedp.Evaluate[string]("document.activeElement.textContent.trim()"))
		require.NoError(p, err)
		if focused == text {
			return
		}
	}
	require.Fail(p, "the keyboard does not reach "+text)
}

func (p *tab) set(width int64, scheme string) {
	p.Helper()
	require.NoError(p, chromedp.Do(p.ctx, chromedp.EmulateViewport(width, 900)))
	_, err := chromedp.Run(p.ctx, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
	})
	require.NoError(p, err)
}

// The addresses of some messages of each invented queue.
const (
	first  = "0.1.01000000-0000-0000-0000-000000000000"
	fourth = "0.4.04000000-0000-0000-0000-000000000000"
	fifth  = "0.5.05000000-0000-0000-0000-000000000000"
)

const hasText = "document.body.innerText.includes"

// judge requires that axe finds no fault in the page. The file of axe-core is in CHASQUI_AXE.
func (p *tab) judge(name string) {
	p.Helper()
	file := os.Getenv("CHASQUI_AXE")
	if file == "" {
		p.Log("without CHASQUI_AXE, the path of axe.min.js, contrast and labels are not checked")
		return
	}
	axe, err := os.ReadFile(file)
	require.NoError(p, err)
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](string(axe))))
	faults, err := chromedp.Run(p.ctx,
		chromedp.Evaluate[[]string](
			`axe.run({ resultTypes: ["violations"], iframes: false }).then((r) => r.violations.flatMap((v) =>
		v.nodes.map((n) => v.id + ": " + n.html + " " + n.failureSummary)))`, chromedp.EvalAwaitPromise))
	require.NoError(p, err)
	require.Empty(p, faults, name)
}

// click clicks at the first button whose text begins so.
func (p *tab) click(text string) {
	p.Helper()
	button := fmt.Sprintf("[...document.querySelectorAll('button')].find((b) => b.textContent.startsWith(%q) && "+
		"!b.disabled)", text)
	p.until(button)
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](button+".click()")))
}

// Every page works at both widths and in both colour schemes, and axe finds no fault.
func everyPage(p *tab) {
	p.console.Exam = func() string { return "The consumers of orders: no fault is proven" }
	p.console.Keys = keys{"A": auth.NewKey("A", "s", fakeAccount, "alice")}
	for _, page := range []struct{ path, ready string }{
		{"", hasText + "('All is well') && document.querySelector('.installation')"}, {"queues", hasText + "('thumbnails')"},
		{"queues/000000000000/orders", hasText + "('cost-center') && " + hasText +
			"('one more would keep up') && document.querySelector('.consumers').textContent.includes('<b>shop</b>') && " +
			"document.querySelector('a[href=\"/console/users/000000000000/alice\"]') && " +
			"document.querySelector('.messages') && " + hasText + "('wholesale') && " + hasText + "('lacks a right <i>') && " +
			hasText + "('AROAEXAMPLE:<b>checkout</b>')"},
		{"queues/000000000000/payments.fifo", hasText + "('customer-4711')"}, {"queues/000000000000/orders/" + fifth,
			hasText + "('SenderId')"},
		{"topics", hasText + "('payments.fifo')"}, {"topics/000000000000/orders", hasText + "('the queue does not exist')"},
		{"dead-letters", hasText + "('invoices-dead')"}, {"dead-letters/000000000000/orders-dead",
			hasText + "('card declined')"},
		{"hosts", hasText + "('backend-3')"}, {"activity", hasText + "('TagQueue')"},
		{"exam", hasText + "('The consumers of orders')"}, {"users/000000000000/alice", hasText + "('<b>*</b>')"},
		{"trace/topics/000000000000/orders?query=order=4711", hasText + "('2 copies found')"},
		{"nowhere", hasText + "('Page not found')"},
	} {
		p.open(page.path, page.ready)
		for _, look := range []struct {
			width  int64
			scheme string
		}{{1440, "light"}, {768, "light"}, {390, "dark"}} {
			name := fmt.Sprintf("%s at %d, %s", page.path, look.width, look.scheme)
			p.set(look.width, look.scheme)
			p.until(fmt.Sprintf("innerWidth === %d && (!document.querySelector('.installation') || "+
				"document.querySelector('.installation').clientWidth < innerWidth)", look.width))
			wide, err := chromedp.Run(p.ctx, chromedp.Evaluate[int64]("document.documentElement.scrollWidth"))
			require.NoError(p, err)
			require.LessOrEqual(p, wide, look.width, "%s scrolls sideways", name)
			p.judge(name)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(p, p.errors)
}

// Every dialog can be seen and closed, also on a phone, which has no Esc.
func everyDialog(p *tab) {
	for _, page := range []struct {
		path, ready string
		buttons     []string
	}{
		{"queues", hasText + "('thumbnails')", []string{"Create a queue"}},
		{"queues/000000000000/orders", hasText + "('cost-center')", []string{"Send a message", "Purge…",
			"Delete…", "Change"}},
		{"queues/000000000000/orders/" + fifth, hasText + "('SenderId')", []string{"Edit and resend", "Delete…"}},
		{"queues/000000000000/orders-dead", hasText + "('cost-center')", []string{"Redrive…"}},
		{"queues/000000000000/orders-dead/" + fifth, hasText + "('SenderId')", []string{"Edit and send back…"}},
		{"topics", hasText + "('payments.fifo')", []string{"Create a topic"}},
		{"topics/000000000000/orders", hasText + "('invoices')", []string{"Publish a message", "Subscribe…",
			"Delete…", "Unsubscribe…"}},
		{"dead-letters", hasText + "('orders-dead')", []string{"Redrive…"}},
		{"dead-letters/000000000000/orders-dead", hasText + "('card declined')", []string{"Redrive all…",
			"Send back selected",
			"Delete selected…"}},
	} {
		p.open(page.path, page.ready)
		for _, width := range []int64{1400, 390} {
			p.set(width, "light")
			for _, button := range page.buttons {
				if strings.HasPrefix(button, "Send back selected") {
					require.NoError(p, chromedp.Do(p.ctx,
						chromedp.Evaluate[chromedp.Void]("document.querySelector('.cause li input:not(:checked)').click()")))
				}
				p.click(button)
				p.until("document.querySelector('dialog[open]')")
				fits, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](`(() => {
					const { width, height, left, right } = document.querySelector('dialog').getBoundingClientRect();
					return width > 200 && height > 100 && left >= 0 && right <= innerWidth;
				})()`))
				require.NoError(p, err)
				require.True(p, fits, "%s on %s at %d", button, page.path, width)
				p.click("Cancel")
				p.until("!document.querySelector('dialog')")
			}
		}
	}
}

// A user reads a message that a consumer deletes.
func leavesWhileRead(p *tab) {
	p.open("queues/000000000000/orders", "document.querySelector('.messages a')")
	p.do(`document.querySelector('.messages a[href*="/0.1."]').click()`)
	p.until(hasText + "('SenderId') && " + hasText + "('card declined')")
	p.until(hasText + "('ID 01000000-0000-0000-0000-000000000000')")
	p.fake.mu.Lock()
	p.fake.queues["orders"].messages = p.fake.queues["orders"].messages[1:]
	p.fake.mu.Unlock()
	p.until(hasText + "('The message has just left the queue. This is its last known state.') && " + hasText +
		"('card declined')")
}

// Dead letters of several origins part, and the first, whose queue is gone, does not hold up the others.
func deadLettersPart(p *tab) {
	p.fake.mu.Lock()
	for i, origin := range []string{"gone", "thumbnails", "nightly-reports"} {
		m := &p.fake.queues["orders-dead"].messages[i]
		m.SourceARN, m.Body = "arn:aws:sqs:us-east-1:"+fakeAccount+":"+origin, []byte(origin)
	}
	p.fake.queues["orders-dead"].messages = p.fake.queues["orders-dead"].messages[:3]
	p.fake.mu.Unlock()
	p.open("dead-letters/000000000000/orders-dead", "document.querySelectorAll('.cause li input').length === 3")
	require.NoError(p, chromedp.Do(p.ctx,
		chromedp.Evaluate[chromedp.Void]("document.querySelectorAll('.cause li input').forEach((i) => i.click())")))
	p.click("Send back selected")
	p.until(hasText + "('Dead letters from gone, nightly-reports, thumbnails')")
	require.NoError(p, chromedp.Do(p.ctx,
		chromedp.Evaluate[chromedp.Void]("document.querySelector('dialog button.main').click()")))
	p.until(hasText + "('2 messages sent back. 1 message stays here: gone does not exist.')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	for _, origin := range []string{"thumbnails", "nightly-reports"} {
		messages := p.fake.queues[origin].messages
		require.Equal(p, origin, string(messages[len(messages)-1].Body))
	}
}

// An edited dead letter goes to the queue that it came from, and not into the dead-letter queue again.
func mendedDeadLetters(p *tab) {
	p.open("queues/000000000000/orders-dead/"+first, hasText+"('SenderId')")
	p.click("Edit and send back…")
	p.until("document.querySelector('dialog input[name=to]')?.value === 'orders'")
	require.NoError(p,
		chromedp.Do(p.ctx,
			chromedp.Evaluate[chromedp.Void](
				`document.querySelector('dialog textarea').value = 'mended'; document.querySelector('dialog button.main').click()`,
			)))
	p.until(hasText + "('1 message sent back')")
	p.fake.mu.Lock()
	require.Contains(p, string(p.fake.last), `/orders","MessageBody":"mended"`)
	p.fake.mu.Unlock()
	p.open("dead-letters/000000000000/orders-dead", "document.querySelectorAll('.cause li input').length > 1")
	require.NoError(p,
		chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("[...document.querySelectorAll('.cause li input')].slice(0, "+
			"2).forEach((i) => i.click())")))
	p.click("Delete selected…")
	p.until("document.querySelector('dialog .danger')")
	require.NoError(p,
		chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("document.querySelector('dialog .danger').click()")))
	p.until(hasText + "('2 messages deleted')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	require.Equal(p, []string{"SendMessage", "delete", "delete", "delete"}, p.fake.actions)
}

// All failures have a value that no message in the queue has. One of them gets another value, and dies again.
func deadLettersGetAnotherValue(p *tab) {
	p.fake.mu.Lock()
	for i := range p.fake.queues["orders-dead"].messages {
		p.fake.queues["orders-dead"].messages[i].Message.Body = fmt.Appendf(nil, `{"order": %d, "currency": "CHF"}`, i)
	}
	p.fake.mu.Unlock()
	p.open("dead-letters/000000000000/orders-dead",
		hasText+"('They differ from') && document.querySelector('.traits b').textContent === 'currency: CHF' && "+hasText+
			"('all 37; none of the waiting messages')")
	p.click("Change value")
	p.until("document.activeElement.name === 'value'")
	p.press("EUR", kb.Enter)
	p.until(hasText + "('1 message sent back to orders') && " + hasText + "('No consumer has processed it yet')")
	p.fake.mu.Lock()
	require.Equal(p, []string{"move"}, p.fake.actions)
	require.Equal(p, `{"order": 0, "currency": "EUR"}`, string(p.fake.queues["orders"].messages[700].Body))
	p.fake.life = append(p.fake.life, history.Event{AtMs: time.Now().UnixMilli(), Kind: history.DeadLettered})
	p.fake.mu.Unlock()
	p.until(hasText + "('It was dead-lettered again at')")
	require.NoError(p,
		chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("document.querySelector('.outcome a').click()")))
	p.until("document.querySelector('.life') && " + hasText + "('on its way to the dead-letter queue orders-dead')")
}

// The form makes the dead-letter queue too, as the command line does.
func queueWithItsDeadLetters(p *tab) {
	p.open("queues", hasText+"('thumbnails')")
	p.click("Create a queue")
	p.until("document.activeElement.name === 'name'")
	p.press("bills")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("(() => { const f = "+
		"document.querySelector('dialog form').elements; f.order.value = 'fifo'; f.dead.value = 'bills-dead'; })()")))
	p.press(kb.Enter)
	p.until("location.pathname.endsWith('/bills.fifo') && " + hasText + "('The queue is empty')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	require.Contains(p, p.fake.queues, "bills-dead.fifo")
}

// A user looks for a message by a field, by a text, and by its ID.
func messagesAreFound(p *tab) {
	search := func(text string) {
		p.Helper()
		p.press("/")
		p.until("document.activeElement.name === 'text'")
		require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("document.activeElement.value = ''")))
		p.press(text, kb.Enter)
	}
	p.open("queues/000000000000/orders", "document.querySelector('.messages')")
	search("order=70500")
	p.until(hasText + "('1 message with “order=70500”. The whole queue was searched') && " +
		"document.querySelectorAll('.messages tbody tr').length === 1")
	search("CARD declined")
	p.until(hasText + "('messages with “CARD declined” so far') && document.querySelectorAll('.messages a').length === 50")
	p.click("Continue")
	p.until(hasText + "('100 messages with')")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](
		"document.querySelector('[name=since]').value = '2020-01-02T03:04'")))
	search("order=70500")
	p.until(hasText + "('with “order=70500”, sent since')")
	search("01000000-0000-0000-0000-000000000000")
	p.until(hasText + "('1 message with “01000000-') && " + hasText + "('The whole queue was searched')")
	p.do("document.querySelector('[role=status] a').click()")
	p.until(hasText + "('SenderId') && " + hasText + "('a delete was refused')")
	p.until("location.pathname.endsWith('/" + first + "')")

	p.open("queues/000000000000/payments.fifo", "document.querySelector('.groups a')") // it knows no ID
	p.do("document.querySelector('.groups a').click()")
	p.until(hasText + "('SenderId') && location.pathname.endsWith('/" + first + "')")

	p.open("queues/000000000000/orders/ffffffff-0000-0000-0000-000000000000", hasText+"('the message is not in orders')")
	// All queues of the fake have the same life, and the dead-letter queue is the last one.
	p.until(`document.querySelector('a[href*="/orders-dead/ffffffff-"]')`)
}

// A search that takes long shows how far it is, and asks for no further page after it is stopped.
func longSearchIsStopped(p *tab) {
	const last = "bc020000-0000-0000-0000-000000000000"
	for _, start := range []func(){
		func() { p.open("queues/000000000000/orders/0.7."+last, "true") },
		func() {
			p.open("queues/000000000000/orders", "document.querySelector('.messages')")
			p.do("{ const i = document.querySelector('[name=text]'); i.value = 'order=70709'; i.form.requestSubmit(); }")
		},
	} {
		gate := make(chan struct{})
		p.fake.mu.Lock()
		p.fake.scanGate = gate
		p.fake.mu.Unlock()
		start()
		p.until("document.querySelector('main progress')?.value === 150")
		p.click("Stop")
		close(gate)
		p.until("!document.querySelector('main progress') && " + hasText + "('150 of about')")
		p.click("Continue")
		p.until(hasText + "('70709,')")
	}
}

// All dead letters with a value get another one, also those beyond the sample. In a FIFO queue, none overtakes a
// message of its group that cannot move.
func allDeadLettersGetAnotherValue(p *tab) {
	dead := p.fake.queues["orders-dead"]
	dead.record.FIFO, dead.messages = true, fakeMessages("orders-dead", 700, time.Now())
	for i := range dead.messages {
		dead.messages[i].Body, dead.messages[i].Group = []byte(`{"currency":"CHF"}`), fmt.Sprint(i%100)
		if i%100 == 3 {
			dead.messages[i].SourceARN = p.fake.arn("gone")
		}
	}
	p.open("dead-letters/000000000000/orders-dead", hasText+"('all the latest 500')")
	p.do("[...document.querySelectorAll('.traits li')].find((li) => /currency/.test(li.innerText)).children[2].click()")
	p.until("document.activeElement.name === 'value'")
	p.do("document.querySelector('[name=most][value=all]').click(); document.activeElement.form.value.value = 'EUR'")
	p.do("document.querySelector('dialog .main').click()")
	p.until(hasText + "('693 messages sent back. 1 message stays here: gone does not exist. 6 messages stay here: an " +
		"earlier message of its group')")
}

func overtakingNeedsConsent(p *tab) {
	dead := p.fake.queues["orders-dead"]
	dead.record.FIFO = true
	for i := range dead.messages {
		dead.messages[i].Group, dead.messages[i].SourceARN = "g", p.fake.arn("orders")
	}
	p.open("queues/000000000000/orders-dead/"+fourth, hasText+"('SenderId')")
	p.click("Edit and send back…")
	p.until("document.querySelector('dialog [name=overtake]')")
	p.do("document.querySelector('dialog .main').click()")
	p.until(hasText + "('1 message stays here: it would overtake an earlier message of its group')")
	p.do("document.querySelector('dialog textarea').value = 'mended'; document.querySelector('dialog .main').click()")
	p.until(hasText + "('Not done: it would overtake')")
	p.fake.mu.Lock()
	require.Empty(p, p.fake.actions)
	p.fake.mu.Unlock()
	p.do("document.querySelector('dialog [name=overtake]').click(); document.querySelector('dialog .main').click()")
	p.until(hasText + "('1 message sent back')")
}

func messagesStayText(p *tab) {
	p.fake.mu.Lock()
	p.fake.queues["orders"].record.Tags["owner"] = "Ada\u202eeulb"
	p.fake.mu.Unlock()
	p.open("queues/000000000000/orders", hasText+`('Ada\\u202eeulb')`) // nothing turns the text behind it
	for _, path := range []string{"queues/000000000000/orders", "queues/000000000000/orders/" + fourth,
		"dead-letters/000000000000/orders-dead"} {
		p.open(path, hasText+`('card declined') || `+hasText+`('<script>document.title = "owned"')`)
		found, err := chromedp.Run(p.ctx,
			chromedp.Evaluate[string]("document.title + document.querySelectorAll('main script, main img').length"))
		require.NoError(p, err)
		require.True(p, strings.HasSuffix(found, "chasqui0"), found)
	}
}

// A user without a mouse makes a queue, sends a message, and purges and deletes the queue.
func keyboardIsEnough(p *tab) {
	p.open("queues", hasText+"('thumbnails')")
	p.reach("Create a queue")
	p.press(kb.Enter)
	p.until("document.activeElement.name === 'name'")
	p.press("hello", kb.Enter)
	p.until("location.pathname.endsWith('/hello') && " + hasText + "('The queue is empty')")
	p.reach("Send a message")
	p.press(kb.Enter)
	p.until("document.activeElement.name === 'body'")
	p.press("hello, world")
	p.reach("Send")
	p.press(kb.Enter)
	p.until("!document.querySelector('dialog')")
	p.reach("Refresh")
	p.press(kb.Enter)
	p.until(hasText + "('hello, world')")
	for _, action := range []string{"Purge…", "Delete…"} {
		p.open("queues/000000000000/hello", hasText+"('Purge')")
		p.reach(action)
		p.press(kb.Enter)
		p.until("document.activeElement.name === 'confirm'")
		p.press("hell", kb.Enter)
		p.until("document.querySelector('dialog .danger').disabled")
		p.press("o", kb.Enter)
		p.until("!document.querySelector('dialog')")
	}
	require.Equal(p, []string{"CreateQueue", "SendMessage", "PurgeQueue", "DeleteQueue"}, p.fake.actions)
}

// A user without a mouse finds a queue, changes it, deletes a message of it, deletes and restores it, and sends dead
// letters back.
func keyboardIsEnoughForTheRest(p *tab) {
	enter := func(text string) {
		p.Helper()
		p.reach(text)
		p.press(kb.Enter)
	}
	p.fake.mu.Lock()
	p.fake.deleted = nil
	p.fake.mu.Unlock()
	p.open("queues", hasText+"('thumbnails')")
	p.press("/")
	p.until("document.activeElement.type === 'search'")
	p.press(kb.Backspace, "thumb") // chromedp types the slash although the page has taken it
	p.until("location.search === '?filter=thumb' && document.querySelectorAll('.queues tbody tr').length === 1")
	enter("Waiting")
	p.until("document.querySelector('th.visible').ariaSort === 'descending' && location.search.includes('sort=visible')")

	p.open("queues/000000000000/thumbnails", hasText+"('Purge')")
	enter("Change")
	p.until("document.activeElement.name === 'VisibilityTimeout'")
	p.press(kb.End, kb.Backspace, kb.Backspace, kb.Backspace, "45", kb.Enter)
	p.until("!document.querySelector('dialog') && " + hasText + "('hidden for 45 seconds')")

	enter("Pause…")
	enter("Pause")
	p.until("!document.querySelector('dialog') && " + hasText + "('Consumers get no messages')")
	enter("Resume…")
	enter("Resume")
	p.until("!document.querySelector('dialog') && !" + hasText + "('Consumers get no messages')")

	p.open("queues/000000000000/orders/"+fifth, hasText+"('SenderId')")
	enter("Delete…")
	enter("Delete it")
	p.until("!document.querySelector('dialog')")

	p.open("queues/000000000000/thumbnails", hasText+"('Purge')")
	enter("Delete…")
	p.until("document.activeElement.name === 'confirm'")
	p.press("thumbnails", kb.Enter)
	p.until("location.pathname.endsWith('/queues') && " + hasText + "('Recently deleted')")
	enter("Restore")
	p.until("!" + hasText + "('Recently deleted') && " + hasText + "('thumbnails')")

	p.open("dead-letters", hasText+"('orders-dead')")
	enter("Redrive…")
	p.until("document.activeElement.name === 'to'")
	p.press(kb.Tab, "5", kb.Enter)
	p.until(hasText + "('12 of about 37 moved')")
	enter("Cancel")
	p.until(hasText + "('Redrive cancelled after 12 messages')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	require.Contains(p, string(p.fake.last), `"MaxNumberOfMessagesPerSecond":5`)
	require.Equal(p, []string{
		"SetQueueAttributes", "SetQueueAttributes", "SetQueueAttributes", "delete", "DeleteQueue",
		"StartMessageMoveTask", "CancelMessageMoveTask",
	}, p.fake.actions)
}

// A user without a mouse makes a topic, subscribes a queue that gets a policy for it, publishes, and deletes the
// topic.
func topicFeedsQueue(p *tab) {
	enter := func(text string) {
		p.Helper()
		p.reach(text)
		p.press(kb.Enter)
	}
	p.open("topics", hasText+"('payments.fifo')")
	enter("Create a topic")
	p.until("document.activeElement.name === 'name'")
	p.press("events", kb.Enter)
	p.until("location.pathname.endsWith('/topics/000000000000/events') && " +
		hasText + "('This topic has no subscribers yet')")
	enter("Subscribe…")
	p.until("document.activeElement.name === 'endpoint'")
	p.press("emails", kb.Enter)
	p.until("!document.querySelector('dialog') && document.querySelector('.cards " +
		"a[href=\"/console/queues/000000000000/emails\"]')")
	enter("Publish a message")
	p.until("document.activeElement.name === 'Message'")
	p.press("a&b=c")
	enter("Publish")
	p.until("!document.querySelector('dialog')")
	p.fake.mu.Lock()
	form, err := url.ParseQuery(string(p.fake.last))
	require.NoError(p, err)
	require.Equal(p, url.Values{"TopicArn": {"arn:aws:sns:us-east-1:000000000000:events"}, "Message": {"a&b=c"}}, form)
	p.fake.felt = health.Problem{Code: health.TopicLost, Subject: "arn:aws:sns:us-east-1:000000000000:events:id-1",
		Text: "lost messages: 2"}
	p.fake.mu.Unlock()
	p.open("", hasText+"('Subscribers did not get messages') && "+hasText+"('lost messages: 2') && !"+hasText+
		"('lost messages: 2. Since')")
	enter("events")
	enter("Add a dead-letter queue…")
	p.until("document.activeElement.name === 'name'")
	p.press(kb.Enter)
	p.until(hasText + "('Messages that it rejects go to events-undelivered')")
	enter("Unsubscribe…")
	enter("Unsubscribe")
	p.until(hasText + "('This topic has no subscribers yet')")
	enter("Delete…")
	p.until("document.activeElement.name === 'confirm'")
	p.press("events", kb.Enter)
	p.until("location.pathname.endsWith('/topics')")
	require.Equal(p, []string{"CreateTopic", "SetQueueAttributes", "Subscribe", "Publish", "CreateQueue",
		"SetQueueAttributes", "SetSubscriptionAttributes", "Unsubscribe", "DeleteTopic"},
		p.fake.actions)
}

// Every object of JavaScript has a constructor.
func tagRemoved(p *tab) {
	p.fake.mu.Lock()
	p.fake.queues["orders"].record.Tags["constructor"] = "Ada"
	p.fake.mu.Unlock()
	p.open("queues/000000000000/orders", hasText+"('Ada')")
	click := func(element string) {
		p.until(element)
		require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](element+".click()")))
	}
	click("[...document.querySelectorAll('section')].find((s) => " +
		"s.textContent.startsWith('Tags')).querySelector('button')")
	click("document.querySelector('[aria-label=\"Remove constructor\"]')")
	p.click("Save")
	p.until("!document.querySelector('dialog') && !" + hasText + "('Ada')")
}

func deadHost(p *tab) {
	p.open("hosts", hasText+"('backend-3')")
	p.fake.kill("backend-1", true)
	killed := time.Now()
	p.until("document.querySelector('.installation .silent')")
	took := time.Since(killed)
	p.Logf("seen after %v", took)
	p.until(hasText + "('slot-0, slot-3, slot-6 failed over')")
}

// A page that was green says what is wrong, also when the messages cannot be counted.
func troubleWithoutNumbers(p *tab) {
	change := func(change func()) {
		p.fake.mu.Lock()
		defer p.fake.mu.Unlock()
		change()
	}
	p.open("", hasText+"('All is well')")
	p.fake.kill("backend-1", true)
	change(func() { p.fake.lost = true })
	p.until(hasText + "('One problem') && " + hasText +
		"('slot 3 has no leader') && document.querySelector('.installation .silent')")
	change(func() { p.fake.away = true })
	p.until(hasText + "('none of them is responding') && !" + hasText + "('All is well')")
	p.fake.kill("backend-1", false)
	change(func() { p.fake.away, p.fake.lost = false, false })
	p.until(hasText + "('All is well') && document.querySelector('.chart')")
}

// dailyJobs follows the picture from a topic to a queue, edits its policy, and finds its schedule.
func dailyJobs(p *tab) {
	p.fake.addDeferred()
	p.fake.queues[filtered].messages = nil
	do := func(script string) { require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](script))) }
	p.open("topics/000000000000/orders", hasText+"('60 filtered out') && "+hasText+"('has not matched any message')")
	do(`document.querySelector('.flow a[href$="/invoices"]').click()`)
	p.click("Edit the policy")
	do(`document.querySelector('textarea').value = '{ "Id": "a  b"'`)
	p.click("Save")
	p.until(hasText + "('not valid JSON')")
	do(`document.querySelector('textarea').value += '}'`)
	p.click("Save")
	p.until(`document.querySelector('pre')?.textContent.includes('"Id": "a  b"') && ` + hasText + "(', in 5 h')")
	do(`{ const s = document.querySelector('[name=state]'); s.value = 'schedule'; s.dispatchEvent(new Event('change')); }`)
	p.until("document.querySelectorAll('.messages a').length === 1")
	do("document.querySelector('.messages a').click()")
	p.click("Delete the schedule…")
	p.until(hasText + "('Delete the schedule nightly?')")
}

func troubleLeadsOn(p *tab) {
	p.fake.addTopicDeadLetters()
	feel := func(code health.Code, subject string) {
		p.fake.mu.Lock()
		defer p.fake.mu.Unlock()
		p.fake.felt = health.Problem{Code: code, Subject: subject, Text: strings.Repeat("a long reason ", 20)}
	}
	feel(health.PushStopped, fakeAccount+"/invoices")
	p.open("", `document.querySelector('.problems a[href$="/invoices"]')`)
	p.open("queues/000000000000/thumbnails", hasText+"('Redrive…')")
	p.click("Redrive…")
	p.until(hasText + "('will be moved')")

	feel(health.Shortage, "")
	p.set(1200, "light")
	p.open("hosts", hasText+"('a long reason')")
	p.until("[...document.querySelectorAll('.hosts code')].every((address) => address.getClientRects().length < 2)")
	feel(health.TopicLost, "arn:aws:sns:us-east-1:000000000000:orders:a")
	p.set(390, "light")
	p.open("topics", hasText+"('failing') && document.querySelector('tbody tr').clientHeight < 80")
}

func buttonsUnderTheMouse(p *tab) {
	p.open("queues", hasText+"('thumbnails')")
	const button = "document.querySelector('.head button')"
	at, err := chromedp.Run(p.ctx, chromedp.Evaluate[[]float64](
		"(({ x, y }) => [x + 20, y + 10])("+button+".getBoundingClientRect())"))
	require.NoError(p, err)
	colours := chromedp.Evaluate[[]string]("['danger', 'main'].map((name) => { " + button +
		".className = name; return getComputedStyle(" + button + ").backgroundColor; })")
	before, err := chromedp.Run(p.ctx, colours)
	require.NoError(p, err)
	require.NoError(p, chromedp.Do(p.ctx, chromedp.MouseEvent("mouseMoved", at[0], at[1])))
	p.until(button + ".matches(':hover')")
	after, err := chromedp.Run(p.ctx, colours)
	require.NoError(p, err)
	require.Equal(p, before, after)
}

// Nothing is well above a long backlog, although all hosts are.
func queueBehind(p *tab) {
	p.fake.queues["emails"].messages[0].SentMs -= (3 * time.Hour).Milliseconds()
	for _, width := range []int64{1280, 390} {
		p.set(width, "light")
		p.open("", hasText+"('One queue needs attention') && "+hasText+"('emails is 4 h behind, ') && "+hasText+
			"('All hosts are well')")
		p.judge("a queue that is behind")
	}
	p.until("!" + hasText + "('All is well')")
	p.click("6 h")
	p.until("document.querySelector('.choice [aria-pressed=true]').textContent === '6 h' && " + hasText +
		"('backend-2 has no history for about 33 min') && " + hasText + "('6 h ago')")
	require.NoError(p,
		chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("document.querySelector('.attention a').click()")))
	p.until("document.querySelector('h1').textContent === 'emails'")
}

// An edited copy has the attributes of its message, and an id that the queue has not seen. Otherwise it would be
// dropped, and the message lost.
func editKeepsAttributes(p *tab) {
	p.fake.mu.Lock()
	m := &p.fake.queues["orders-dead"].messages[0]
	m.Group, m.DedupID = "g", "seen"
	m.Attributes = []protocol.MessageAttribute{
		{Name: "lines", DataType: "String", Value: []byte("a\nb=c")}, {Name: "weight", DataType: "Number.kg",
			Value: []byte("1.5")}, {Name: "bytes", DataType: "Binary", Value: []byte("abc")},
	}
	id := protocol.MessageID(m.MessageID).String()
	p.fake.mu.Unlock()
	p.open("dead-letters/000000000000/orders-dead", "document.querySelector('.cause li input')")
	require.NoError(p,
		chromedp.Do(p.ctx,
			chromedp.Evaluate[chromedp.Void](
				`document.querySelector('.cause li a[href*="/0.1."]').parentElement.querySelector('input').click()`,
			)))
	require.NoError(p,
		chromedp.Do(p.ctx,
			chromedp.Evaluate[chromedp.Void](
				`[...document.querySelectorAll('button')].find((b) => b.textContent.includes('selected')).click()`,
			)))
	p.until("document.querySelector('dialog textarea')")
	p.do("document.querySelector('dialog textarea').value += ' '")
	require.NoError(p,
		chromedp.Do(p.ctx,
			chromedp.Evaluate[chromedp.Void](
				`document.querySelector('dialog input[name=to]').value = 'payments.fifo'; document.querySelector('dialog button.main').click()`,
			)))
	p.until(hasText + "('1 message sent back')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	require.Equal(p, []string{"SendMessage", "delete"}, p.fake.actions)
	var sent struct {
		MessageGroupId, MessageDeduplicationId string //nolint:revive // names of SQS
		MessageAttributes                      json.RawMessage
	}
	require.NoError(p, json.Unmarshal(p.fake.last, &sent))
	require.Equal(p, []string{"g", "back-" + id}, []string{sent.MessageGroupId, sent.MessageDeduplicationId})
	require.JSONEq(p,
		`{"lines":{"DataType":"String","StringValue":"a\nb=c"},"weight":{"DataType":"Number.kg","StringValue":"1.5"},"bytes":{"DataType":"Binary","BinaryValue":"YWJj"}}`, string(sent.MessageAttributes))
}

// What was not edited stays as it was: the types of attributes, their bytes and the ends of lines. A body that looks
// like the name of a file must stay one when its command is pasted into a shell.
func sentAgain(p *tab) {
	p.fake.mu.Lock()
	m := &p.fake.queues["orders"].messages[0]
	m.Message.Body = []byte("file:///etc/passwd\r\n")
	m.Attributes = []protocol.MessageAttribute{
		{Name: "__proto__", DataType: "String", Value: []byte("a\r\nb=c")}, {Name: "weight", DataType: "Number.kg",
			Value: []byte("1.5")}, {Name: "bytes", DataType: "Binary.png", Value: []byte("abc")},
	}
	p.fake.mu.Unlock()
	p.open("queues/000000000000/orders/"+first, hasText+"('Binary.png')")
	require.NoError(p, chromedp.Do(p.ctx,
		chromedp.Evaluate[chromedp.Void]("navigator.clipboard.writeText = async (text) => { window.copied = text; }")))
	p.click("Copy as aws")
	p.until("window.copied")
	command, err := chromedp.Run(p.ctx, chromedp.Evaluate[string]("window.copied"))
	require.NoError(p, err)
	require.Contains(p, command,
		`--cli-input-json '{"QueueUrl":"http://127.0.0.1:9324/000000000000/orders","MessageBody":"file:///etc/passwd\r\n",`)
	p.click("Edit and resend")
	p.until("document.querySelector('dialog .typed')")
	p.judge("the form of a message")
	p.reach("×") // with the name of the first attribute before it
	p.press(kb.Tab, kb.End, "2")
	p.reach("Send")
	p.press(kb.Enter)
	p.until("!document.querySelector('dialog')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	var sent struct {
		MessageBody       string
		MessageAttributes json.RawMessage
	}
	require.NoError(p, json.Unmarshal(p.fake.last, &sent))
	require.Equal(p, "file:///etc/passwd\r\n", sent.MessageBody)
	require.JSONEq(p,
		`{"__proto__":{"DataType":"String","StringValue":"a\r\nb=c"},"weight":{"DataType":"Number.kg","StringValue":"1.5"},"bytes2":{"DataType":"Binary.png","BinaryValue":"YWJj"}}`, string(sent.MessageAttributes))
}

// Text areas have "\n" for every end of a line. A message of HL7 with one of them cannot be read any more.
func editsOnlyWhatIsTyped(p *tab) {
	const text = "MSH|\tone\u2028\u00a0\x00\r\nPID|two\r\r\n\n"
	p.fake.mu.Lock()
	for _, name := range []string{"orders", "orders-dead"} {
		m := &p.fake.queues[name].messages[0]
		m.Message.Body = []byte(text)
		m.Attributes = []protocol.MessageAttribute{{Name: "segment", DataType: "String", Value: []byte(text)}}
	}
	p.fake.mu.Unlock()
	sent := func(done string) (body, attribute string) {
		p.Helper()
		p.press("X")
		p.until("document.querySelector('dialog textarea').value.includes('X')")
		submit := chromedp.Evaluate[chromedp.Void]("document.querySelector('dialog button.main').click()")
		require.NoError(p, chromedp.Do(p.ctx, submit))
		p.until(done)
		p.fake.mu.Lock()
		defer p.fake.mu.Unlock()
		var request struct {
			MessageBody       string
			MessageAttributes map[string]struct{ StringValue string }
		}
		require.NoError(p, json.Unmarshal(p.fake.last, &request))
		return request.MessageBody, request.MessageAttributes["segment"].StringValue
	}
	p.open("queues/000000000000/orders/"+first, hasText+"('SenderId')")
	p.click("Edit and resend")
	p.until("document.querySelector('dialog .typed textarea')")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void](`(() => {
		const area = document.querySelector('dialog .typed textarea');
		area.value = 'X' + area.value;
		area.dispatchEvent(new Event('input', { bubbles: true }));
	})()`)))
	body, attribute := sent("!document.querySelector('dialog')")
	require.Contains(p, body, "X")
	require.Equal(p, text, strings.Replace(body, "X", "", 1))
	require.Equal(p, "X"+text, attribute)

	p.open("queues/000000000000/orders-dead/"+first, hasText+"('SenderId')")
	p.click("Edit and send back…")
	p.until("document.querySelector('dialog textarea')")
	focus := chromedp.Evaluate[chromedp.Void]("document.querySelector('dialog textarea').focus()")
	require.NoError(p, chromedp.Do(p.ctx, focus))
	body, attribute = sent(hasText + "('1 message sent back')")
	require.Contains(p, body, "X")
	require.Equal(p, text, strings.Replace(body, "X", "", 1))
	require.Equal(p, text, attribute)
}

// A user pastes the link into the window that asks for it. The browser does not load the page again then.
func pastedLink(p *tab) {
	p.console.config.Open, p.console.config.Secrets = false, [][]byte{[]byte("secret")}
	p.console.config.Playground, p.console.Exam = os.DirFS(p.TempDir()), func() string { return "" }
	p.console.Keys = keys{"A": auth.NewKey("A", "s", "111122223333", "")}
	p.open("queues", hasText+"('As an operator')")
	_, hash, _ := strings.Cut(Link([]byte("secret"), p.url, "alice", false, time.Now(), p.console.host.Random), "#")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("location.hash = '"+hash+"'")))
	p.until(hasText + "('thumbnails') && !location.hash")
	for _, width := range []int64{768, 1100, 1440} {
		p.set(width, "light")
		p.open("", "document.querySelector('nav a[target]') && document.querySelector('#top select')")
		lines, err := chromedp.Run(p.ctx,
			chromedp.Evaluate[int64]("new Set([...document.querySelectorAll('nav a')].map((a) => a.offsetTop)).size"))
		require.NoError(p, err)
		require.EqualValues(p, 1, lines, "the menu wraps at %d", width)
	}
}

func choosesAccount(p *tab) {
	p.console.Keys = keys{"A": auth.NewKey("A", "s", "111122223333", "")}
	p.open("dead-letters", hasText+"('orders-dead') && "+hasText+"('Showing account 000000000000')")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("(() => { const s = "+
		"document.querySelector('header select'); s.value = '111122223333'; s.onchange({ target: s }); })()")))
	p.until(hasText + "('orders-dead') && !" + hasText + "('Showing account 0')")
	p.fake.mu.Lock()
	defer p.fake.mu.Unlock()
	require.Positive(p, p.fake.asked["sources of 111122223333"])
}

// The browser signs the login as an SDK would.
func loginWithKey(p *tab) {
	p.console.config.Open, p.console.Keys = false,
		keys{"AKIAEXAMPLE": auth.NewKey("AKIAEXAMPLE", "a secret", fakeAccount, "")}
	p.open("queues", hasText+"('With an access key')")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.SendKeys(chromedp.CSS("input[name=key]"), "AKIAEXAMPLE"),
		chromedp.SendKeys(chromedp.CSS("input[name=secret]"), "wrong"+kb.Enter)))
	p.until("document.querySelector('.login .wrong').textContent")
	require.NoError(p,
		chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("document.querySelector('input[name=secret]').value = ''"),
			chromedp.SendKeys(chromedp.CSS("input[name=secret]"), "a secret"+kb.Enter)))
	p.until(hasText + "('thumbnails')")
}

// A user comes to the list of queues, and the page of a queue says what is not allowed.
func userWithFewRights(p *tab) {
	p.fake.permits = func(action, queue string) bool { return action == "GetQueueAttributes" && queue == "orders" }
	p.console.config.Open, p.console.Keys = false,
		keys{"AKIAEXAMPLE": auth.NewKey("AKIAEXAMPLE", "a secret", fakeAccount, "bob")}
	p.open("", hasText+"('With an access key')")
	require.NoError(p, chromedp.Do(p.ctx, chromedp.SendKeys(chromedp.CSS("input[name=key]"), "AKIAEXAMPLE"),
		chromedp.SendKeys(chromedp.CSS("input[name=secret]"), "a secret"+kb.Enter)))
	p.until(hasText + "('bob, account') && " + hasText + "('orders') && !" + hasText + "('thumbnails')")
	p.open("queues/"+fakeAccount+"/orders", hasText+"('you need the permission sqs:ReceiveMessage')")
	p.hasOnlyButtonsThatRead()
	p.open("queues", hasText+"('orders')")
	p.hasOnlyButtonsThatRead()

	permit := func(actions ...string) {
		p.fake.mu.Lock()
		defer p.fake.mu.Unlock()
		p.fake.permits = func(action, _ string) bool { return slices.Contains(actions, action) }
		p.console.looks.forget()
	}
	permit("GetQueueAttributes", "ReceiveMessage")
	p.open("queues/"+fakeAccount+"/orders/"+first, hasText+"('SenderId')")
	p.hasOnlyButtonsThatRead()
	permit("GetQueueAttributes", "SetQueueAttributes")
	p.open("queues/"+fakeAccount+"/orders", hasText+"('Pause…') && !"+hasText+"('Purge…')")
	p.click("Pause…")
	permit("GetQueueAttributes")
	p.do("document.querySelector('dialog .main').click()")
	p.until(hasText + "('not authorized to perform: sqs:SetQueueAttributes')")
}

// hasOnlyButtonsThatRead requires that no button of the page would change something.
func (p *tab) hasOnlyButtonsThatRead() {
	p.Helper()
	others, err := chromedp.Run(p.ctx, chromedp.Evaluate[[]string](`[...document.querySelectorAll('main button')]
		.filter((b) => !b.closest('th, .choice')).map((b) => b.textContent)
		.filter((text) => !/^(Search|Refresh|Show more|Copy as aws command)$/.test(text))`))
	require.NoError(p, err)
	require.Empty(p, others)
}

func readOnlyLogin(p *tab) {
	p.console.config.Open, p.console.config.Secrets = false, [][]byte{[]byte("secret")}
	p.fake.queues["invoices-dead"].task = map[string]any{"Status": "RUNNING"}
	p.fake.queues["orders"].messages[0].Receive = 1
	_, hash, _ := strings.Cut(Link([]byte("secret"), p.url, "alice", true, time.Now(), p.console.host.Random), "#")
	for _, page := range [][2]string{
		{"#" + hash, "All is well"}, {"queues", "Recently deleted"}, {"queues/ACCOUNT/orders", "card declined"},
		{"queues/ACCOUNT/orders-dead", "card declined"}, {"queues/ACCOUNT/orders/" + first, "SenderId"},
		{"queues/ACCOUNT/orders-dead/" + first, "SenderId"}, {"topics", "payments.fifo"},
		{"topics/ACCOUNT/orders", "invoices"},
		{"dead-letters", "0 of about 0 moved"}, {"dead-letters/ACCOUNT/orders-dead", "card declined"},
		{"hosts", "backend-3"}, {"activity", "TagQueue"},
	} {
		p.open(strings.Replace(page[0], "ACCOUNT", fakeAccount, 1), fmt.Sprintf("%s(%q)", hasText, page[1]))
		p.hasOnlyButtonsThatRead()
	}
}

// A cancelled redrive has not sent everything back, and a complete one leaves no message in the lists.
func redriveIsCounted(p *tab) {
	start := func(button string) {
		p.click(button)
		p.click("Start")
		p.until("!document.querySelector('dialog')")
	}
	dead := p.fake.queues["orders-dead"]
	all := dead.messages
	complete := func() {
		p.fake.mu.Lock()
		defer p.fake.mu.Unlock()
		dead.messages, dead.task["Status"], dead.task["ApproximateNumberOfMessagesMoved"] = nil, "COMPLETED", 25
	}
	for i := range all {
		all[i].SourceARN = p.fake.arn("orders")
	}
	p.open("dead-letters/000000000000/orders-dead", hasText+"('card declined')")
	start("Redrive all…")
	p.click("Cancel")
	p.until(hasText + "('Redrive cancelled after 12 messages') && !" + hasText + "('sent back')")
	start("Redrive all…")
	complete()
	p.until(hasText + "('25 messages sent back to orders') && !document.querySelector('.cause')")

	p.fake.mu.Lock()
	dead.messages = all
	p.fake.mu.Unlock()
	p.open("queues/000000000000/orders-dead", hasText+"('card declined')")
	start("Redrive…")
	complete()
	p.until(hasText + "('The queue is empty')")
}

// Drawing a long list again costs little, because only what differs is changed.
func longLists(p *tab) {
	p.open("", hasText+"('All is well')")
	times, err := chromedp.Run(p.ctx,
		chromedp.Evaluate[[]float64](`import('/console/page/template.js').then(({ html, each, render }) => {
		const place = document.body.appendChild(document.createElement('table')), times = [];
		const rows = [...Array(1000).keys()];
		for (let round = 0; round < 20; round++) {
			const began = performance.now();
			render(place, html`+"`<tbody>${each(rows, (i) => i, (i) => html`<tr><td>${i}</td><td class=${`c${i}`}>${i * "+
			"round}</td><td>${i}</td><td>${round}</td></tr>`)}</tbody>`"+`);
			times.push(performance.now() - began);
			rows.reverse();
		}
		if (place.rows.length !== 1000 || place.rows[0].cells[1].textContent !== String(999 * 19)) throw new Error(place.rows[0].outerHTML);
		return times;
	})`, chromedp.EvalAwaitPromise))
	require.NoError(p, err)
	p.Logf("1,000 rows: the first time %.1f ms, then %.1f ms", times[0], times[len(times)-1])
}

// simulatedRun opens what the simulator leaves of a run. That page has the same template helper and picture, and no
// server.
func simulatedRun(p *tab) {
	run := cutRun()
	run.Violations = []outcome.Violation{{Rule: "drains", Text: "queues are not drained", AtMs: 8000}}
	p.openRun(run)
	p.until(hasText + "('Violated: drains') && " + hasText + "('backend-2 (term 2)')")
	p.until("document.querySelectorAll('.installation .leads').length === 1")
}

// cutRun is a run in which a client is cut off from the host that leads, and its message has to wait.
func cutRun() *outcome.Result {
	hosts := []string{"client-1", "client-2", "balancer-1", "metadata-1", "backend-1", "backend-2"}
	cut := scenario.Fault{At: 3 * time.Second, For: 2 * time.Second, Kind: scenario.Cut, On: []string{"client-1"},
		And: []string{"backend-1", "backend-2"}}
	run := &outcome.Result{Scenario: &scenario.Scenario{Seed: 42, Faults: []scenario.Fault{cut}}, Hosts: hosts,
		VirtualTime: 9 * time.Second}
	run.Scenario.Workload.Producers = []workload.Producer{{Queue: "mail"}}
	tell := func(at time.Duration, kind, text string, host string) {
		run.Story = append(run.Story, outcome.Moment{At: at, Kind: kind, Text: text, Hosts: []string{host}})
	}
	for _, host := range hosts[2:] {
		tell(0, "boot", host+" starts (1)", host)
	}
	tell(time.Second, "leads", "backend-2 leads slot-1 in term 2", "backend-2")
	tell(cut.At, "fault", cut.String(), "client-1")
	tell(cut.At+cut.For, "lift", "end of "+cut.String(), "client-1")
	run.History = []linearizability.Operation{{Client: "producer-0", Kind: linearizability.Send, Queue: "mail",
		Call: int64(4 * time.Second), Return: int64(6 * time.Second),
		Outcome: linearizability.OK, Body: "hello", MessageID: "aa"}}
	run.Applied = []linearizability.Applied{{Group: "slot-1", Seen: int64(5500 * time.Millisecond),
		Commands: "send/7/0/5/1/1/1/aa:::0/ok/aa:1:0:ok"}}
	return run
}

func (p *tab) openRun(run *outcome.Result) {
	p.Helper()
	dir := p.TempDir()
	require.NoError(p, report.Write(dir, run, "make sim SEED=42"))
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Navigate("file://"+dir+"/"+report.TimelineFile)))
	p.until("document.documentElement.dataset.ready === 'yes'")
}

const currentStep = "document.querySelector('[aria-current=step]').textContent.includes"

// The story of a run can be played, and read without a mouse.
func storyIsPlayed(p *tab) {
	p.openRun(cutRun())
	p.until(currentStep + "('The cluster is healthy')")
	for _, look := range []struct {
		width  int64
		scheme string
	}{{1400, "light"}, {390, "dark"}} {
		p.set(look.width, look.scheme)
		p.until(fmt.Sprintf("innerWidth === %d && document.documentElement.scrollWidth <= innerWidth && "+
			"document.querySelector('.installation').clientWidth < innerWidth", look.width))
		p.judge(fmt.Sprintf("the story at %d", look.width))
	}
	p.press("s")
	p.until(currentStep + "('A network partition separates') && document.querySelector('.installation .wall') && " +
		"document.querySelector('.lit .name').textContent === 'client-1'")
	p.press("s", "s")
	p.until(currentStep + "('sends a message') && !document.querySelector('.installation .wall') && " +
		"document.querySelector('.arrow.now text').textContent === 'send'")
	p.press("S", "S")
	p.reach("network partition")
	p.until("document.querySelector('.meaning').textContent.includes('network')")

	p.reach("Play")
	p.press(kb.Enter)
	p.until("document.querySelector('.play').textContent === 'Pause'")
	p.until(currentStep + "('Every guarantee held') && document.querySelector('.play').textContent === 'Play'")
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(p, p.errors)
}

// The pages of lessons show runs side by side, at the step that the address names, and explain their words.
func lessonExplainsItself(p *tab) {
	dir, run := p.TempDir(), cutRun()
	for _, number := range []int{2, 13} {
		lesson, err := lessons.Number(number)
		require.NoError(p, err)
		shown := &lessons.Shown{
			Pictures: report.Picture(slices.Repeat([]*outcome.Result{run}, len(lesson.Titles()))...),
			Replays:  []string{"make sim SEED=42"},
		}
		require.NoError(p, lessons.Write(dir, number, shown))
		require.NoError(
			p,
			chromedp.Do(
				p.ctx,
				chromedp.Navigate("file://"+filepath.Join(dir, lessons.Folder(number), lessons.IndexFile)+"#step-2"),
			),
		)
		p.until(hasText + "('A network partition separates') && document.querySelector('.cluster .link.cut')")
		for width, scheme := range map[int64]string{1400: "light", 390: "dark"} {
			p.set(width, scheme)
			p.until(fmt.Sprintf("innerWidth === %d && document.documentElement.scrollWidth <= innerWidth", width))
			p.judge(fmt.Sprintf("lesson %d at %d", number, width))
		}
		p.reach("network partition")
		p.until("!document.querySelector('.meaning').hidden")
		p.press(kb.ArrowRight)
		p.until("location.hash === '#step-3'")
		p.press(kb.ArrowRight)
		p.until("document.querySelector('.arrow text')?.textContent === 'send'")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(p, p.errors)
}

func redriveIntoAPause(p *tab) {
	p.fake.mu.Lock()
	p.fake.queues["orders"].record.Attributes.Paused, p.fake.queues["emails"].record.Attributes.Paused = true, true
	p.fake.mu.Unlock()
	p.open("dead-letters", hasText+"('Redrive…')")
	p.click("Redrive…")
	p.until("document.querySelector('dialog')?.textContent.includes('orders is paused')")
	p.press("emails", kb.Enter)
	p.until(hasText + "('has started. emails is paused')")
}

func noMoveWithoutALeader(p *tab) {
	const page, button = "queues/000000000000/orders", hasText + "('Move to dead-letter queue')"
	p.fake.mu.Lock()
	orders := p.fake.queues["orders"]
	orders.messages[0].Receive = 1
	p.fake.mu.Unlock()
	p.open(page+"/"+first, button)
	p.fake.mu.Lock()
	orders.record.Attributes.Replication = "leaderless"
	p.fake.mu.Unlock()
	p.console.looks.mu.Lock()
	clear(p.console.looks.all) // the page asks only once, because the replication of a real queue cannot change
	p.console.looks.mu.Unlock()
	p.open(page+"/"+first,
		"[...document.querySelectorAll('button:enabled')].some((b) => /aws command/.test(b.textContent))")
	p.until("!" + button)
}
