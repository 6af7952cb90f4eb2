package playground

import (
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/node/nodetest/browsertest"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

var experimentCount = strings.Count(read("experiments.js"), " title: '")

// triesMax is how often an experiment may go in an unusual way. Chance decides which requests are in progress.
const triesMax = 5

// What the page says about a run in the browser is what the same run shows outside of it.
func TestThePageSaysWhatTheRunShowed(t *testing.T) {
	browser := browsertest.Start(t)
	built := buildSite(t)
	require.NoError(t, chromedp.Do(browser, chromedp.EmulateViewport(1400, 1000)))
	run := func(name string, test func(p *tab)) {
		t.Run(name, func(t *testing.T) { test(&tab{t, built, browser}) })
	}
	firstMistake := experimentCount - len(Mistakes()) + 1
	for number := 1; number <= experimentCount; number++ {
		mistake := ""
		if number >= firstMistake {
			mistake = Mistakes()[number-firstMistake]
		}
		run(fmt.Sprint("experiment ", number, " to its end"), func(p *tab) { playToTheEnd(p, number, mistake) })
		run(fmt.Sprint("experiment ", number, " ended early"), func(p *tab) { endEarly(p, number, mistake) })
	}
	run("two disks", destroyTwoDisks)
	run("a design review", followALink)
	run("a scenario with an error", func(p *tab) {
		p.open(IndexFile + "#10s%20explode")
		p.untilThereIs("#verdict [role=alert]")
		require.Contains(p, p.text("#verdict"), "line 1")
	})
}

const firstAnswer = ".answers button:enabled"

// answerExperiment answers after some seconds of the run. Another time gives another run.
func answerExperiment(p *tab, number, after int) {
	p.open(fmt.Sprint(IndexFile, "?experiment=", number))
	p.until(fmt.Sprint("parseFloat(document.querySelector('#speeds output').innerText) >= ", after))
	p.untilThereIs(firstAnswer)
	p.do("document.querySelector('" + firstAnswer + "').click()")
}

// playToTheEnd plays an experiment until it has its usual result. Then the reader continues with a fault of their own.
func playToTheEnd(p *tab, number int, mistake string) {
	for try := 1; try == 1 || try <= triesMax && p.text("#why") == ""; try++ {
		answerExperiment(p, number, 4+try)
		p.choose(speedList, fastest)
		p.untilThereIs("#conclusion")
	}
	conclusion := p.text("#conclusion")
	require.NotEmpty(p, p.text("#why"), conclusion)
	if mistake != "" {
		p.verdict(mistake)
		require.Equal(p, "A guarantee was violated", p.text(".verdict h2"))
		require.Positive(p, p.column("lost"))
		require.Regexp(p, fmt.Sprintf(`, %d (was|were) lost\.`, p.column("lost")), conclusion)
		return
	}
	p.breakHost("frontend-1", "Kill the process")
	p.click("End all faults")
	result := p.verdict("")
	require.Equal(p, "Every guarantee held", p.text(".verdict h2"))
	require.Equal(p, conclusion, p.text("#conclusion"), "later events must not change what was measured")
	require.NotEmpty(p, p.text("#later"))
	requireMeasured(p, conclusion, result)
}

func endEarly(p *tab, number int, mistake string) {
	answerExperiment(p, number, 0)
	p.choose(speedList, paused)
	p.click("End all faults")
	p.untilThereIs("#hash")
	conclusion := p.text("#conclusion")
	require.Contains(p, conclusion, "You ended the experiment early")
	require.Empty(p, p.text("#why")+p.text(".answers .right")+p.text(".answers .wrong"))
	require.Equal(p, "Every guarantee held", p.text(".verdict h2"))
	require.Contains(p, p.text("#fates"), "none was lost")
	if mistake != "" {
		require.Contains(p, conclusion, p.text("#fates"))
	}
}

// The reader does what the experiment "Destroy a disk" suggests, in the page that needs no server.
func destroyTwoDisks(p *tab) {
	p.open(WholeFile)
	p.choose(speedList, paused)
	p.breakHost("backend-1", "Destroy its disk")
	p.breakHost("backend-2", "Destroy its disk")
	p.click("End all faults")
	p.verdict("")
	require.Contains(p, p.text(".verdict h2"), "These faults exceed what the cluster tolerates")
	require.Positive(p, p.column("unavailable"))
}

// followALink runs a scenario of docs/design-review.md. The reader then changes its settings, and sends a message.
func followALink(p *tab) {
	file, err := os.ReadFile("../../../examples/what-if/leader-dies.txt")
	require.NoError(p, err)
	p.open(fmt.Sprintf("%s?length=%d#%s", IndexFile, len(file), url.PathEscape(string(file))))
	p.choose(speedList, fastest)
	shown := p.verdict("")
	require.Contains(p, string(file), "# "+p.text("#description h2")+"\n")
	s, err := scenario.ReadText(strings.NewReader(string(file)))
	require.NoError(p, err)
	replayed, err := sim.Run(s, p.programs[""], sim.Options{})
	require.NoError(p, err)
	require.Equal(p, replayed.Hash, shown.Hash, "the link must give the run of the file")

	p.choose("[name=distance]", "20")
	p.until("location.hash.includes('distance') && !document.getElementById('hash')")
	p.choose("[name='replication of jobs']", "leaderless")
	p.until("document.getElementById('numbers').innerText.includes('without a leader')")
	const own = `<img src=x> "my" #1`
	p.do(fmt.Sprintf("document.querySelector('#own input').value = %q", own))
	p.click("Send")
	p.until("document.getElementById('message').innerText.includes('has done the work') && " +
		"document.querySelector('#message q')")
	require.Equal(p, own, p.text("#message q"))
	p.click("End all faults")
	result := p.verdict("")
	require.Equal(p, 20*time.Millisecond, result.Scenario.Network.Far)
	require.True(p, result.Scenario.Workload.Queues[0].Leaderless)
	require.Equal(p, own, result.Scenario.Messages[0].Text)
	require.Contains(p, p.text("#description"), "You have changed the settings")
	acknowledged := number(p, `acknowledgement after ([\d.]+ m?s)`, p.text("#message"))
	require.Greater(p, acknowledged, 40.0, "a send needs a round trip to another data center")
}

// number returns the number that a pattern finds, with times in milliseconds, or -1.
func number(p *tab, pattern, text string) float64 {
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		return -1
	}
	digits, unit, _ := strings.Cut(strings.Replace(found[1], "no", "0", 1), " ")
	value, err := strconv.ParseFloat(digits, 64)
	require.NoError(p, err)
	if unit == "s" {
		return 1000 * value
	}
	return value
}

// requireMeasured compares the numbers in the conclusion of an experiment with the record of its run.
func requireMeasured(p *tab, conclusion string, result *outcome.Result) {
	from := result.Scenario.Faults[0].At.Truncate(time.Millisecond)
	to := from + time.Duration(number(p, `In the ([\d.]+ s) after`, conclusion))*time.Millisecond
	var slowest time.Duration
	var sent, repeated float64
	deliveries := map[string]int{}
	for _, op := range result.History {
		call, end := time.Duration(op.Call), time.Duration(op.Return)
		if op.Kind == linearizability.Send && op.Queue == "orders" && end >= from && call < to {
			slowest = max(slowest, min(end, to)-call)
			if call >= from && end < to && op.Outcome == linearizability.OK {
				sent++
			}
		}
		for _, m := range op.Messages {
			if end < to {
				deliveries[m.Body]++
			}
			if end < to && deliveries[m.Body] == 2 {
				repeated++
			}
		}
	}
	until := func(kind string) float64 {
		matches := func(m outcome.Moment) bool {
			return m.At > from && m.Kind == kind && strings.Contains(m.Text, "slot-0")
		}
		if i := slices.IndexFunc(result.Story, matches); i >= 0 {
			return 1000 * (result.Story[i].At - from).Seconds()
		}
		return -1
	}

	compared := 0
	for pattern, want := range map[string]float64{
		`waited ([\d.]+ m?s)`:             1000 * slowest.Seconds(),
		`orders acknowledged (\w+) new`:   sent,
		`(\w+) messages? arrived`:         repeated,
		`stepped down after ([\d.]+ m?s)`: until("follows"),
		`elected after ([\d.]+ m?s)`:      until("leads"),
		`no leader for ([\d.]+ m?s)`:      until("leads") - until("follows"),
	} {
		said := number(p, pattern, conclusion)
		if said < 0 {
			continue
		}
		compared++
		rounding := 0.51
		if said >= 1000 { // tenths of a second
			rounding = 51
		}
		require.InDelta(p, want, said, rounding, "%s in: %s", pattern, conclusion)
	}
	require.Positive(p, compared, conclusion)
}
