package scenario

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAScenarioCanBeWrittenAsText(t *testing.T) {
	s, err := ReadText(strings.NewReader(TextExample + "30s power backend-3 for ever\n"))
	require.NoError(t, err)
	require.Equal(t, []Fault{
		{At: 8 * time.Second, Kind: Cut, On: []string{"backend-1"}, And: []string{"backend-2", "backend-3"},
			For: 5 * time.Second},
		{At: 11 * time.Second, Kind: Wipe, On: []string{"backend-2"}, For: time.Second},
		{At: 20 * time.Second, Kind: SlowDisk, On: []string{"leader:slot-0"}, For: 5 * time.Second, Arg: 100},
		{At: 30 * time.Second, Kind: Power, On: []string{"backend-3"}, Stays: true},
	}, s.Faults)
	require.Equal(t, 31*time.Second, s.FaultyPhase)
}

func TestWhatWasAddedToAScenarioIsAppendedToItsText(t *testing.T) {
	const own = "# Jobs\r\nqueue jobs\r\n9s kill leader:slot-0\r\n7s message jobs hello, world\r\n"
	const faults = "8.000001s cut backend-1 from backend-2 backend-3 for 1.5s\n9.5s power backend-3 for ever\n" +
		"10s slow-disk backend-2 for 3s by 100\n"
	added, err := ReadText(strings.NewReader(faults))
	require.NoError(t, err)
	for _, original := range []string{own, own + "\n\n", own + "30s end # of all faults\n# nothing else\n"} {
		s, err := ReadText(strings.NewReader(original))
		require.NoError(t, err)
		require.True(t, s.Live)
		require.Equal(t, []Message{{7 * time.Second, "jobs", "hello, world"}}, s.Messages)

		s.Faults = append(s.Faults, added.Faults...)
		for _, text := range []string{"end", ` "a"   #1 \ `, "<b>\u00a0\u2028山🏔"} {
			require.NoError(t, s.AddMessage(Message{11 * time.Second, "jobs", text}))
		}
		s.FaultyPhase = 13 * time.Second
		text, err := s.ExtendText(original)
		require.NoError(t, err)
		require.Contains(t, text, faults)
		again, err := ReadText(strings.NewReader(text))
		require.NoError(t, err, text)
		require.Equal(t, s, again)
	}
}

func TestAMessageThatCannotBeSentIsRejected(t *testing.T) {
	for line, want := range map[string]string{
		"8s message orders":           "needs a queue and a text",
		"8s message jobs hello":       `no queue "jobs"`,
		`8s message orders "a#b"`:     `Write \x23 for #`,
		`8s message orders "a\x00"`:   "without control characters",
		`8s message orders "a\xff"`:   "must be UTF-8",
		`8s message orders ""`:        "must have 1 to 1024 bytes",
		"-1s message orders too soon": "must be from 0s",
	} {
		_, err := ReadText(strings.NewReader(line))
		require.ErrorContains(t, err, want, line)
	}
}

func TestAWrongLineIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"cut backend-1":                        "line 1: the line begins with",
		"8s":                                   "line 1: the kind of fault is missing",
		"# nothing\n\n8s cut backend-1 for":    "line 3: a value is missing",
		"8s cut backend-1 for long":            `line 1: "long" cannot follow "for"`,
		"8s slow-disk backend-1 for 1s by far": `line 1: "far" cannot follow "by"`,
		"8s explode backend-1":                 "explode",
		"8s cut backend-9 for 1s":              "backend-9",
		"like nothing":                         "unknown scenario",
		"8s power-all for 1s\nlike log":        "must be the first line",
		"soon end":                             "is not a time",
		"9s end\n10s kill backend-1":           `unexpected words after "end"`,
	} {
		_, err := ReadText(strings.NewReader(text))
		require.ErrorContains(t, err, want, text)
	}
}

// Readers copy the example, and write their own after it.
func TestTheExampleOfTheManualCanBeRead(t *testing.T) {
	text, err := os.ReadFile("../../docs/what-if.md")
	require.NoError(t, err)
	_, example, found := strings.Cut(string(text), "<<END\n")
	require.True(t, found)
	example, _, found = strings.Cut(example, "    END\n")
	require.True(t, found)
	s, err := ReadText(strings.NewReader(example))
	require.NoError(t, err)
	require.Len(t, s.Faults, 1)
}

func TestAFaultNeedsALeaderThatTheClusterCanHave(t *testing.T) {
	for _, line := range []string{"8s kill leader:slot-9", "8s kill leader:catalog-2",
		"8s cut backend-1 from leader:cell-2 for 1s"} {
		s, err := ReadText(strings.NewReader(line))
		require.NoError(t, err)
		require.ErrorContains(t, s.Validate(), "never has a leader:", line)
		s.Faults = append(s.Faults, Fault{Kind: SlotsAdded, Arg: 4})
		(&Organisation{Shards: 2, Cells: 2}).Apply(s)
		require.NoError(t, s.Validate(), line)
	}
}
