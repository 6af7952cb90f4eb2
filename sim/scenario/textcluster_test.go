package scenario

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/sim/workload"
)

func checked(text string) (*Scenario, []string, error) {
	return CheckText(strings.NewReader(text), &Organisation{})
}

func TestATextDescribesTheClusterInAnyOrder(t *testing.T) {
	lines := []string{"backends 5", "replicas 5", "zones 5", "zone 5 backend-1 client-1", "distance 2ms", "seed 9",
		"distance 40ms zone-5 from backend-2", "queue jobs ChasquiReplication=asynchronous VisibilityTimeout=1m",
		"send jobs rate=30 producers=2", "receive jobs consumers=1 work=2s fail=10%", "10s wipe zone-5 for 1s"}
	s, _, err := checked(strings.Join(lines, "\n"))
	require.NoError(t, err)
	require.EqualValues(t, 9, s.Seed)
	require.Equal(t, 5, s.Topology.ReplicaCount())
	require.Equal(t, 2*time.Millisecond, s.Network.Far)
	require.Equal(t, []string{"backend-1", "backend-5"}, s.Faults[0].On)
	require.Equal(t, []Distance{{40 * time.Millisecond, []string{"backend-1", "backend-5", "client-1"},
		[]string{"backend-2"}}}, s.Distances)
	p := workload.Producer{Queue: "jobs", Rate: 15, Even: true, BatchMax: 1, BodyBytesMin: 200, BodyBytesMax: 200}
	c := workload.Consumer{Queue: "jobs", Max: 10, WaitSeconds: 5, ThinkMs: 2000, BatchDelete: true, Forget: 0.1}
	q := workload.Queue{Name: "jobs", VisibilitySeconds: 60, Leaderless: true, Asynchronous: true, Exempt: true}
	require.Equal(t, workload.Plan{Queues: []workload.Queue{q}, Producers: []workload.Producer{p, p},
		Consumers: []workload.Consumer{c}}, s.Workload)

	slices.Reverse(lines)
	reversed, _, err := checked(strings.Join(lines, "\r\n"))
	require.NoError(t, err)
	require.Equal(t, s, reversed)

	var kept strings.Builder
	require.NoError(t, s.Write(&kept))
	again, err := Read(strings.NewReader(kept.String()))
	require.NoError(t, err)
	require.Equal(t, s, again)
}

func TestEachMistakeHasItsLine(t *testing.T) {
	for _, c := range [][2]string{
		{"hosts 5", "machines, backends"}, {"backends many", "one number"}, {"backends 99", "1 to 16"},
		{"machines 5", "spares 1"}, {"replicas 5", "as many backends"}, {"zones 2", "line 1 already sets"},
		{"zone 4 backend-1", "zone-1 to zone-3"}, {"zone 1 backend-4", "unknown host"}, {"zone", "needs"}, {"seed", "number"},
		{"distance", "a time"}, {"distance 40", "a time"}, {"distance -1ms", "more than 0"},
		{"distance 1ms x", "unknown host"},
		{"distance 1ms zone-1 from", "both sides"}, {"queue", "a name"}, {"queue a/b", "a name"},
		{"queue q Visibility=3", "VisibilityTimeout"}, {"queue q DelaySeconds=1.5", "steps of 1s"},
		{"queue q.fifo ChasquiReplication=leaderless", "no order"}, {"queue q dead-letters=d max-receives=1", `"d"`},
		{"send", "orders"}, {"send jobs", "orders"}, {"send orders rate=1 rate=2", "twice"},
		{"send orders batch=10 bytes=500000", "in a batch"}, {"receive orders work=5", "a time from"},
		{"8s kill leader:slot-9", "never has"}, {"8s power zone-0 for 1s", "unknown zone"}, {"2h kill backend-1", "times"},
		{"8s lag backend-1 for 1s by 40ms", "bare number"}, {strings.Repeat("x", 1<<17), "too long"},
	} {
		_, _, err := checked("zones 3\n\n" + c[0] + "\nclients 1\n")
		assert.Regexp(t, "^line 3: .*"+c[1], err, "%.40s", c[0])
	}
	for _, line := range []string{`"sead": 1`, `"seed": "1"`, `"seed" 1`} {
		_, err := Read(strings.NewReader("{\n" + line + "\n}\n"))
		assert.ErrorContains(t, err, "line 2: ")
	}
}

func TestAFaultWithoutAnEffectGetsAWarning(t *testing.T) {
	for _, line := range []string{"8s cut backend-1", "8s kill backend-1 for 5s", "8s lag backend-1 for 5s",
		"8s zone-outage for 1s by 3", "8s host-added backend-1", "8s wipe frontend-1 for 1s", "8s kill holder\n5s end"} {
		_, warnings, err := checked("\n" + line)
		require.NoError(t, err, line)
		require.Len(t, warnings, 1, line)
		require.Contains(t, warnings[0], "line 2: ")
	}
}

func TestTheLinesOfTheManualAndTheExamplesCanBeRead(t *testing.T) {
	page, err := os.ReadFile("../../docs/what-if.md")
	require.NoError(t, err)
	var texts []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(.*?)` \\|").FindAllSubmatch(page, -1) {
		texts = append(texts, string(row[1]))
	}
	require.Greater(t, len(texts), 20)
	files, err := filepath.Glob("../../examples/what-if/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		texts = append(texts, string(text))
	}
	for _, named := range NamedScenarios() {
		texts = append(texts, "like "+named.Name)
	}
	for _, text := range texts {
		_, warnings, err := checked(text)
		assert.NoError(t, err, text)
		assert.Empty(t, warnings, text)
	}
}

func TestADeadLetterQueueHasNoProducersUnasked(t *testing.T) {
	for line, want := range map[string]int{"": 4, "send dead producers=1": 5} {
		s, _, err := checked(line + "\nqueue jobs dead-letters=dead max-receives=2\nqueue dead")
		require.NoError(t, err)
		require.Len(t, s.Workload.Producers, want)
	}
}
