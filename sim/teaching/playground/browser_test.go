package playground

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	console "chasqui/frontend/services/console/page"
	"chasqui/node/nodetest/browsertest"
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
	result, err := chromedp.Run(browsertest.Start(t), chromedp.Evaluate[T]("(() => {"+source+body+"})()"))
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

	ctx, dir := browsertest.Start(t), t.TempDir()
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
		return [[OWN_SCENARIO, 'orders'], [jobs, 'jobs'], ['zones 2', 'orders']].map(([text, queue]) => {
			const changed = withReplication(keepingLoad(withDistance(text, 0.4)), queue, 'asynchronous');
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

// The lines about single zones would win over the distance that the reader chooses.
func TestTheChosenDistanceIsThatOfTheRun(t *testing.T) {
	const distances = "zones 3\ndistance 40ms zone-1 from zone-2 zone-3\ndistance 20ms zone-3\n"
	p := openStillCluster(t)
	p.open(IndexFile + "#" + url.PathEscape(distances))
	const chosen = "document.querySelector('[name=distance]')?.selectedOptions[0].text"
	p.until(chosen)
	require.Equal(t, "as in the scenario", p.ask(chosen))
	p.choose("[name=distance]", "1")
	p.until("location.hash.includes('1ms')")
	require.Equal(t, "#zones 3\ndistance 1ms\n", p.ask("decodeURIComponent(location.hash)"))
}

// A new run with such a message could not start, and would replace the finished run with an error.
func TestAnOwnMessageWithAControlCharacterIsNotSubmitted(t *testing.T) {
	p := openStillCluster(t)
	p.untilThereIs("#own input")
	for text, isValid := range map[string]string{"a\tb": "false", "a\uffff": "false", `"a" #1 \ 山 🏔`: "true"} {
		p.do(fmt.Sprintf("document.querySelector('#own input').value = %q", text))
		require.Equal(t, isValid, p.ask("String(document.querySelector('#own input').checkValidity())"), text)
	}
}

// Two runs can be compared only if the clients of a scenario that names no queue stay the same.
func TestChoosingTheReplicationKeepsTheDefaultLoad(t *testing.T) {
	const text = "# A title\nzones 2\n10s power zone-1 for ever\n"
	edited := evaluate[string](t, fmt.Sprintf("return withReplication(keepingLoad(%q), 'orders', 'leaderless');", text),
		"settings.js")
	require.True(t, strings.HasPrefix(edited, "# A title\n"), edited)
	got, err := scenario.ReadText(strings.NewReader(edited))
	require.NoError(t, err)
	want, err := scenario.ReadText(strings.NewReader(text))
	require.NoError(t, err)
	want.Workload.Queues[0].Leaderless = true
	require.Equal(t, want.Workload, got.Workload)
	require.Equal(t, want.Topology, got.Topology)
	require.Equal(t, want.Faults, got.Faults)
}

// withoutCluster runs the body of a function beside the experiments, with a simulator that does nothing. panel shows
// the experiment, and restarts lists the experiments for which the page has asked for a new run.
func withoutCluster[T any](t *testing.T, body string) T {
	t.Helper()
	helpers := console.Script("template.js", "glossary.js") + `
		const panel = document.createElement('div'), $ = () => panel, restarts = [];
		const draw = () => render(panel, experiments());
		const restart = ({ experiment }) => restarts.push(experiment);
		const ownAddress = () => '', setAddress = () => {};
		const OWN_SCENARIO = '', Faults = [];
		const Hosts = [1, 2, 3].map((n) => ({ Name: 'backend-' + n, Role: 'backend', Faults }));
		Object.assign(run, { phase: 'running', seen: { Hosts, Queues: [] }, ask: () => ({ number: 0 }) });
		const switchOff = CONTROLS.find(({ kind }) => kind === 'power');
		chosen = 'backend-1';`
	return evaluate[T](t, helpers+body, "run.js", "facts.js", "controls.js", "experiments.js", "trial.js")
}

// The cluster may never recover from the reader's faults, so an experiment must not wait for that.
func TestAnExperimentAfterOwnFaultsGetsANewRun(t *testing.T) {
	require.Equal(t, []int{3}, withoutCluster[[]int](t, `begin(1); leave(); act(switchOff); begin(2); return restarts;`))
	for _, spoil := range []string{"act(switchOff);", "run.phase = 'judged'; run.verdict = {}; draw();"} {
		require.Equal(t, []int{2}, withoutCluster[[]int](t, `begin(1);`+spoil+`
			panel.querySelector('button:enabled').click();
			return restarts;`), spoil)
	}
}

// After "Lose a data center", a slow disk delays both queues, although it delays only one in a fresh cluster.
func TestAnExperimentAfterAnotherGetsANewRun(t *testing.T) {
	require.Empty(t, withoutCluster[[]int](t, `begin(3); leave(); begin(4); return restarts;`))
	require.Equal(t, []int{5}, withoutCluster[[]int](t, `begin(3); answer(0); leave(); begin(4); return restarts;`))
}

// "The same message twice" sends messages for two seconds before its fault.
func TestAnExperimentThatEndsBeforeItsFaultMentionsNone(t *testing.T) {
	require.Equal(t, "No fault had taken effect yet.", withoutCluster[string](t, `
		run.ask = () => ({ seen: { ...run.seen, Message: {}, Open: true }, periods: {} });
		begin(6);
		answer(0);
		advance();
		run.at += SECOND;
		stopWatching();
		return conclude(trial, '').facts;`))
}

// "One of three is left" says nothing about one host if the reader switches a second one on.
func TestEndingAFaultDisturbsAnExperimentUntilItIsMeasured(t *testing.T) {
	require.Equal(t, []string{"during", ""}, withoutCluster[[]string](t, `
		return [null, { orders: {}, sensors: {} }].map((measured) => {
			Faults.length = 0;
			hasHadFaults = false;
			begin(2);
			answer(0);
			Object.assign(trial, { measured, lasted: SECOND });
			Faults.push({ Kind: 'power', Number: 0 });
			act(switchOff);
			return trial.disturbed;
		});`))
}

// The simulator shuts down all hosts before its verdict, which is no part of the run.
func TestTheDiagramKeepsTheHostsAfterTheVerdict(t *testing.T) {
	require.Equal(t, []bool{true, false}, evaluate[[]bool](t, `
		const seen = (...running) => ({ Hosts: running.map((Running) => ({ Running })), Message: {} });
		see(seen(true, false));
		seeVerdict({ Seen: seen(false, false) });
		return run.seen.Hosts.map((host) => host.Running);`, "run.js"))
}

// On machines with all roles, two hosts that lead different groups must not look like a split brain. The first machine
// also starts twice without a fault, which is no restart.
func TestMachinesWithAllRolesShowNoFaultThatDidNotHappen(t *testing.T) {
	require.Equal(t, "leads catalog; leads slot-0; restarts at 4", evaluate[string](t, `
		const LIKE = 'like playground';
		const notes = ['catalog', 'slot-0'].map((group) => noteOf({ Running: true, Role: 'serve', Leads: [group] }));
		for (const [Kind, What] of [['boot', ''], ['boot', 'restarts at 2'], ['crash', ''], ['boot', 'restarts at 4']]) {
			remember({ Kind, What, Hosts: ['serve-1'] });
		}
		return [...notes, ...run.story.map(({ What }) => What).filter(Boolean)].join('; ');`, "run.js", "picture.js"))
}

// Go's garbage collector calls poll_oneoff, and can start during a command. An import that suspends would then throw.
func TestTheSimulatorCanPollDuringACommand(t *testing.T) {
	require.Equal(t, "function", evaluate[string](t, `
		let system;
		const WebAssembly = Object.create(globalThis.WebAssembly);
		WebAssembly.Module = { imports: () => [] };
		WebAssembly.instantiate = (_, imports) => {
			system = imports.wasi_snapshot_preview1;
			return new Promise(() => {});
		};
		simulate({ scenario: '' });
		return typeof system.poll_oneoff;`, "hypervisor.js"))
}

func TestAScenarioMayHaveCRLFAndABOM(t *testing.T) {
	require.Equal(t, "# Title\nzones 2\n", evaluate[string](t,
		`return readAddress(linkTo('\ufeff# Title\r\nzones 2\r\n', '')).text;`,
		"address.js", "run.js", "facts.js", "experiments.js"))
}

// A page that is served without HTTPS has no clipboard.
func TestCopyingWithoutAClipboardShowsTheText(t *testing.T) {
	require.Equal(t, "the link", evaluate[string](t, `
		let shown = '';
		const navigator = {}, prompt = (_, text) => { shown = text; };
		copied('the link', {});
		return shown;`, "verdict.js"))
}

// The experiment "Destroy a disk" asks the reader to break more hosts.
func TestProjectorModeShowsTheControlsOfTheChosenHost(t *testing.T) {
	ctx, dir := browsertest.Start(t), t.TempDir()
	require.NoError(t, Write(dir, ""))
	address := "file://" + filepath.ToSlash(dir) + "/" + IndexFile + "?experiment=8&large"
	require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1280, 720), chromedp.Navigate(address)))
	visible, err := chromedp.Run(ctx, chromedp.Evaluate[[]bool](`['<p>Choose</p>', '<h2>backend-1</h2>'].map((content) => {
		const controls = document.getElementById('controls');
		controls.innerHTML = content;
		return controls.checkVisibility();
	})`))
	require.NoError(t, err)
	require.Equal(t, []bool{false, true}, visible)
}

// A send that was slow because of a fault is shown until the next fault.
func TestTheSlowestSendStaysVisible(t *testing.T) {
	browser := browsertest.Start(t)
	shown, err := chromedp.Run(browser, chromedp.Evaluate[string](`(() => { `+read("run.js")+read("facts.js")+`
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
	ctx, dir := browsertest.Start(t), t.TempDir()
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

// stillCluster replaces the simulator with three hosts that never change. The command "end" leads to a verdict.
const stillCluster = `
	start = async () => {
		const Hosts = [1, 2, 3].map((n) => ({ Name: 'backend-' + n, Role: 'backend', Zone: n - 1, Running: true }));
		const Message = { Copies: { 'backend-1': 2, 'backend-2': 1 } };
		const seen = { Hosts, Message, Queues: [], Traffic: {}, Distance: 0, Open: true };
		const Queues = { '': { Table: [[]] } };
		const verdict = { Seen: seen, Queues, Held: true, Headline: 'Every guarantee held', Text: run.text };
		run.ask = (command) => {
			if (command.startsWith('fault')) Hosts[1].Faults = [{ Kind: 'power', Number: 0 }];
			if (command === 'end') setTimeout(() => seeVerdict(verdict));
			return { seen, number: 0, periods: { orders: { Slowest: 0 }, sensors: {} } };
		};
		run.seen = seen;
		run.phase = 'running';
		setInterval(draw, LOOK);
	};
	globalThis.draw = draw;
	main();`

// openStillCluster opens the whole page, with stillCluster as its simulator.
func openStillCluster(t *testing.T) *tab {
	t.Helper()
	ctx, dir := browsertest.Start(t), t.TempDir()
	page := strings.Replace(fill("", ""), "\nmain();", stillCluster, 1)
	require.NoError(t, os.WriteFile(filepath.Join(dir, IndexFile), []byte(page), 0o644))
	p := &tab{t, &site{url: "file://" + filepath.ToSlash(dir) + "/"}, ctx}
	p.open(IndexFile)
	return p
}

// People who use voice control say the text that they see on a button, so its accessible name must contain that text.
func TestAHostIsNamedByItsVisibleText(t *testing.T) {
	p := openStillCluster(t)
	p.breakHost("backend-2", "Switch off")
	require.Contains(t, p.ask("document.querySelector('.host.lit').textContent"), "in memory")
	require.Empty(t, p.ask("document.querySelector('.host.lit').ariaLabel ?? ''"))
}

// Back, Forward and a reload show what the address names, so the address must follow the experiment that is open.
func TestTheAddressFollowsTheExperiment(t *testing.T) {
	p := openStillCluster(t)
	shows := func(query, heading string) {
		t.Helper()
		p.until("!globalThis.leaving && document.querySelector('#experiments h2')")
		require.Equal(t, query, p.ask("location.search"))
		require.Equal(t, heading, p.text("#experiments h2"))
	}
	navigate := func(call string) { p.do("globalThis.leaving = true; setTimeout(() => " + call + ");") }

	p.click("Kill the leader")
	shows("?experiment=1", "Kill the leader")
	navigate("location.reload()")
	shows("?experiment=1", "Kill the leader")
	p.click("Leave")
	shows("", "Experiments")
	navigate("history.back()")
	shows("?experiment=1", "Kill the leader")

	// A new run at the same address adds nothing to the history.
	p.click("End all faults")
	p.untilThereIs(".verdict")
	p.do("globalThis.leaving = true")
	p.click("Open it in a new run")
	shows("?experiment=1", "Kill the leader")
	navigate("history.back()")
	shows("", "Experiments")
	navigate("history.forward()")
	shows("?experiment=1", "Kill the leader")
	require.Empty(t, p.text(".verdict"))

	// The build keeps its mistake when the reader leaves the experiment.
	p.open(fmt.Sprint(IndexFile, "?experiment=", experimentCount))
	p.click("Leave")
	shows("?mistake="+Mistakes()[len(Mistakes())-1], "Experiments")
}

// A reader opens an experiment, answers, injects a fault and gets the verdict. No step loses the focus.
func TestTheKeyboardIsEnough(t *testing.T) {
	p := openStillCluster(t)
	const focusedText = "document.activeElement.textContent.trim()"
	const tabsMax = 60
	// press tabs to the control whose text begins so, presses Enter, and returns what has the focus after a redraw.
	press := func(text string) string {
		t.Helper()
		isReached := func() bool {
			isControl := p.ask("String(document.activeElement.tabIndex)") == "0"
			return isControl && strings.HasPrefix(p.ask(focusedText), text)
		}
		for tabs := 0; !isReached(); tabs++ {
			require.Less(t, tabs, tabsMax, "Tab does not reach %q", text)
			require.NoError(t, chromedp.Do(p.ctx, chromedp.KeyEvent(kb.Tab)))
		}
		require.NoError(t, chromedp.Do(p.ctx, chromedp.KeyEvent(kb.Enter)))
		p.do("draw()")
		require.NotEqual(t, "BODY", p.ask("document.activeElement.tagName"), "%q has lost the focus", text)
		return p.ask("document.activeElement.id || " + focusedText)
	}

	require.Equal(t, "experiments", press("Kill the leader"))
	require.Equal(t, "experiments", press("Some sends take longer"))
	require.Regexp(t, "^backend-2", press("backend-2"))
	require.Equal(t, "Switch on", press("Switch off"))
	require.Equal(t, "speeds", press("End all faults"))
	p.untilThereIs(".verdict")
	require.Equal(t, "experiments", press("Leave"))
}
