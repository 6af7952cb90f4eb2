package playground

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/lessons"
)

// This file tests the page without running a cluster in it. runs_test.go does that.

// evaluate runs some scripts of the page, and then the body of a function.
func evaluate[T any](t *testing.T, body string, scripts ...string) T {
	t.Helper()
	var source string
	for _, name := range scripts {
		source += read(name)
	}
	result, err := chromedp.Run(nodetest.Browser(t), chromedp.Evaluate[T]("(() => {"+source+body+"})()"))
	require.NoError(t, err)
	return result
}

// Whatever a run measures, the page makes sentences of it, and praises or explains only what the run has shown.
func TestConclusionsFollowFromMeasurements(t *testing.T) {
	type conclusion struct {
		Title, Judgement, Facts, Why string
		Usual, Shown                 *int
		Complete, Disturbed          bool
	}
	all := evaluate[[]conclusion](t, `
		const all = [];
		for (const [number, e] of EXPERIMENTS.entries()) {
			for (let bits = 0; bits < 256; bits++) {
				const bit = (n) => bits >> n & 1, complete = !bit(0), disturbed = bit(1) ? 'during' : '';
				const queue = (n, m) => ({
					Sent: bit(n), Rejected: bit(m), Repeated: 2 * bit(n), Slowest: bit(m) * SECOND,
					Backlog: bit(2), Remaining: bit(2) * bit(3),
				});
				const measured = {
					orders: queue(4, 5), sensors: queue(6, 7),
					lost: bit(2), unavailable: bit(3), held: !bit(2) && !bit(3), rejected: bit(4),
					steppedDown: bit(2) ? null : (1 + bit(3)) * SECOND, elected: bit(4) ? null : 1.5 * SECOND,
					exited: bit(5) ? 1 : null,
				};
				const trial = { number, answer: e.usual, lasted: SECOND, complete, measured, disturbed };
				const concluded = conclude(trial, 'None was lost.');
				all.push({ ...concluded, title: e.title, usual: e.usual, complete, disturbed: !!disturbed });
			}
		}
		return all;`, "run.js", "facts.js", "experiments.js", "trial.js")

	praised, notPraised := map[string]bool{}, map[string]bool{}
	for _, c := range all {
		text := c.Judgement + " " + c.Facts
		require.Regexp(t, `^[A-Z].*\.$`, text)
		require.NotRegexp(t, `\b1 (new )?\w+s\b|undefined|NaN|null|-\d|\. [a-z]`, text)
		borneOut := c.Complete && !c.Disturbed && c.Shown != nil && *c.Shown == *c.Usual
		require.Equal(t, borneOut, c.Judgement == "You were right.", "%+v", c)
		require.Equal(t, borneOut, c.Why != "", "%+v", c)
		if borneOut {
			praised[c.Title] = true
		} else if c.Complete && !c.Disturbed {
			notPraised[c.Title] = true
		}
	}
	require.Len(t, praised, experimentCount)
	require.Len(t, notPraised, experimentCount, "each experiment must depend on its measurements")
}

// A link that is cut anywhere after the name of its first parameter is rejected, and never gives another run.
func TestALinkThatWasCutShortIsRecognised(t *testing.T) {
	accepted := evaluate[[]string](t, `
		const text = '# Señal 山\nqueue jobs\n10s power backend-1 for 5s\n20s end\n', accepted = [];
		for (const mistake of ['', EXPERIMENTS.at(-1).mistake]) {
			const link = linkTo(text, mistake);
			for (let end = link.indexOf('?length') + 7; end <= link.length; end++) {
				try {
					accepted.push(readAddress(link.slice(0, end)).text === text ? 'whole' : link.slice(0, end));
				} catch (error) {
					if (!error.message.includes('cut short')) throw error;
				}
			}
		}
		return accepted;`, "address.js", "run.js", "facts.js", "experiments.js")
	require.Equal(t, []string{"whole", "whole"}, accepted)

	ctx, dir := nodetest.Browser(t), t.TempDir()
	require.NoError(t, Write(dir, ""))
	for address, want := range map[string]string{
		"?a#like%20playground%0": "cut short", "?length=40#queue%20jobs": "cut short", "?experiment=11": "1 to 10",
		"?mistake=../other": "no mistake",
	} {
		page := "file://" + filepath.ToSlash(dir) + "/" + IndexFile + address
		require.NoError(t, chromedp.Do(ctx, chromedp.Navigate(page)))
		shown, err := chromedp.Run(ctx, chromedp.Evaluate[string]("document.getElementById('verdict').innerText"))
		require.NoError(t, err)
		require.Contains(t, shown, want, address)
		require.Contains(t, shown, "Start a new run")
	}
}

// The page edits scenarios, and the simulator reads them.
func TestSettingsChangeOnlyWhatTheyName(t *testing.T) {
	const own = " #1 \"a\"\u00a0 \\ 🏔"
	edited := evaluate[[]string](t, fmt.Sprintf(`
		const jobs = 'queue jobs DelaySeconds=2 ChasquiReplication=leaderless # slow\nqueue other\ndistance 5ms\n9s end\n';
		run.seen = { Queues: [{ Name: 'orders' }, { Name: 'payments.fifo' }] };
		return [[OWN_SCENARIO, 'orders'], [jobs, 'jobs'], ['zones 2', 'orders']].map(([text, queue]) => {
			const changed = withReplication(declaringQueues(withDistance(text, 0.4)), queue, 'asynchronous');
			return withLine(withDistance(changed, 40), '8s message ' + queue + ' ' + quoted('%s'));
		});`, strings.ReplaceAll(own, `\`, `\\`)), "address.js", "run.js", "message.js", "settings.js")
	require.Len(t, edited, 3)
	for i, text := range edited {
		s, err := scenario.ReadText(strings.NewReader(text))
		require.NoError(t, err, text)
		require.Equal(t, "40ms", s.Network.Far.String(), text)
		require.Len(t, s.Workload.Queues, 2, text)
		require.True(t, s.Workload.Queues[0].Asynchronous, text)
		require.False(t, s.Workload.Queues[1].Asynchronous, text)
		require.Equal(t, []int{2, 2, 0}[i], s.Workload.Queues[0].DelaySeconds, text)
		require.Equal(t, own, s.Messages[0].Text)
	}
}

// A send that was slow because of a fault is shown until the next fault.
func TestTheSlowestSendStaysVisible(t *testing.T) {
	shown, err := chromedp.Run(nodetest.Browser(t), chromedp.Evaluate[string](`(() => { `+read("run.js")+read("facts.js")+`
		const shown = [];
		for (const [Kind, seconds] of [['fault', 2], ['lift', 1], ['fault', 0.5]]) {
			const queue = { Name: 'orders', Slowest: seconds * SECOND };
			see({ Story: [{ Kind }], Queues: [queue], Message: {}, Open: true });
			shown.push(SLOWEST.value(queue));
		}
		return shown.join(', '); })()`))
	require.NoError(t, err)
	require.Equal(t, "2.0 s, 2.0 s, 500 ms", shown)
}

// The playground begins with what it is. The first lesson shows on which disks a message is beside its question, and
// not yet what is wrong with the program.
func TestReadersSeeFirstWhatTheyNeedFirst(t *testing.T) {
	ctx, dir := nodetest.Browser(t), t.TempDir()
	require.NoError(t, Write(dir, ""))
	require.NoError(t, lessons.WriteAll(dir))
	see := func(page, expression string) string {
		address := "file://" + filepath.ToSlash(dir) + "/" + page
		require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1280, 720), chromedp.Navigate(address)))
		answer, err := chromedp.Run(ctx, chromedp.Evaluate[string](expression))
		require.NoError(t, err)
		return answer
	}
	require.Contains(t, see(WholeFile, "document.querySelector('p').innerText"), "This is a message queue.")
	require.Equal(t, "on disk, in memory", see(lessons.Folder(1)+"/"+lessons.IndexFile+"#step-4",
		"[...document.querySelectorAll('.copy')].filter((copy) => copy.getBoundingClientRect().bottom < innerHeight)"+
			".map((copy) => copy.textContent.trim()).join(', ')"))
	lesson, err := lessons.Number(1)
	require.NoError(t, err)
	require.NotContains(t, see(lessons.Folder(1)+"/"+lessons.IndexFile, "document.body.innerText"), lesson.Mistake)
}
