package lessons

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

// eachLesson runs a test for each lesson with its recording.
func eachLesson(t *testing.T, test func(t *testing.T, lesson *Lesson, shown *Shown)) {
	for i := range All() {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			lesson, shown := recording(t, i+1)
			test(t, lesson, shown)
		})
	}
}

func recording(t *testing.T, number int) (*Lesson, *Shown) {
	t.Helper()
	shown, err := Recorded(number)
	require.NoError(t, err)
	return &All()[number-1], shown
}

// scenesOf returns the scenes of one run.
func scenesOf(shown *Shown, run int) (all []report.Scene) {
	for _, scenes := range shown.Pictures.Steps {
		all = append(all, scenes[run])
	}
	return all
}

func isPartitioned(scene report.Scene) bool {
	for _, look := range scene.Hosts {
		if look.Apart {
			return true
		}
	}
	return len(scene.Cuts) > 0
}

func hasHostDown(scene report.Scene) bool {
	for _, look := range scene.Hosts {
		if look.State == "silent" {
			return true
		}
	}
	return slices.ContainsFunc(scene.Says, func(said [2]string) bool { return strings.HasSuffix(said[0], " exits.") })
}

func TestRunsThatDifferFromTheTextAreRejected(t *testing.T) {
	lesson, shown := recording(t, 2)
	require.NoError(t, lesson.Check(shown))
	delete(shown.Quantities[0], "timeout left")
	require.ErrorContains(t, lesson.Check(shown), `run 1 has no number "timeout left"`)
	shown.Pictures.Steps = shown.Pictures.Steps[:2]
	require.ErrorContains(t, lesson.Check(shown), "no scene shows step 2")
}

func TestThePageOfANewRunQuotesThatRun(t *testing.T) {
	lesson, shown := recording(t, 2)
	shown.Quantities[0]["timeout left"] = "99.9 s"
	about, scenes, err := lesson.about(shown)
	require.NoError(t, err)
	require.Len(t, scenes, len(lesson.Steps))
	require.Contains(t, about.Steps[3].Text, "another 99.9 s")
	require.NotContains(t, lesson.Steps[3].Text, "99.9")
}

var (
	sentenceTime = regexp.MustCompile(`^At [\d.]+ s: `)
	restarts     = regexp.MustCompile(`^The process on (\S+) restarts\.$`)
)

// beginningOf returns the sentence that begins the fault which a sentence ends, or "" if it ends none.
func beginningOf(sentence string) string {
	for _, kind := range scenario.FaultKinds() {
		words, _ := kind.Kind.Story()
		ends := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(words.Ends), "%s", "(.+)") + "$")
		found := ends.FindStringSubmatch(sentence)
		if words.Ends == "" || found == nil {
			continue
		}
		begins := words.Begins
		for _, hosts := range found[1:] {
			begins = strings.Replace(begins, "%s", hosts, 1)
		}
		return begins
	}
	return ""
}

func TestEveryRecoveryInASceneHasItsCauseInAnEarlierOne(t *testing.T) {
	recoveries := 0
	eachLesson(t, func(t *testing.T, _ *Lesson, shown *Shown) {
		for run := range shown.Pictures.Hosts {
			var told []string
			scenes := scenesOf(shown, run)
			for i, scene := range scenes {
				for _, said := range scene.Says {
					sentence := sentenceTime.ReplaceAllString(said[0], "")
					if begins := beginningOf(sentence); begins != "" {
						recoveries++
						require.Contains(t, told, begins, "run %d: %s", run+1, sentence)
					}
					if strings.Contains(sentence, "partition heals") {
						require.True(t, slices.ContainsFunc(scenes[:i], isPartitioned), "run %d: %s", run+1, sentence)
					}
					if found := restarts.FindStringSubmatch(sentence); found != nil {
						wasDown := scenes[i-1].Hosts[found[1]].State == "silent"
						require.True(t, wasDown || slices.Contains(told, found[1]+" exits."), "run %d: %s", run+1, sentence)
					}
					told = append(told, sentence)
				}
			}
		}
	})
	require.Positive(t, recoveries)
}

// The timeline has only the scenes of the text's steps, so a cause must be in one of these too.
func TestEveryRecoveryInTheTextHasItsCauseInTheTimeline(t *testing.T) {
	causes := map[*regexp.Regexp]func(report.Scene) bool{
		regexp.MustCompile(`partition.* heals|link recovers`): isPartitioned,
		regexp.MustCompile(`restarts|power returns`):          hasHostDown,
	}
	eachLesson(t, func(t *testing.T, lesson *Lesson, shown *Shown) {
		indexes, err := lesson.scenes(shown)
		require.NoError(t, err)
		var columns []report.Scene
		for i, step := range lesson.Steps {
			columns = append(columns, shown.Pictures.Steps[indexes[i]]...)
			for recovery, isCause := range causes {
				if recovery.MatchString(step.Text) {
					require.True(t, slices.ContainsFunc(columns, isCause), step.Text)
				}
			}
		}
	})
}

// subjects maps what a step may speak of to what its timeline must then contain.
var subjects = map[string]string{
	`\bterms?\b`: "in term ", `\bentr(y|ies)\b`: " of term ", `\bvotes?\b`: "voted for ", `\bshards?\b`: "shard 1",
	`\bclocks?\b`: " ahead", `\bcells?\b`: "in cell ", `\bsystem calls\b`: " per second", `\bvirtual IP\b`: "virtual IP",
	`\bits memory\b`: "in memory", `\bvisibility timeout\b`: " holds it ", `\blate delete\b`: " rejected",
	`\b(slow|hung) disk|disks? (is|are|becomes) slow|disk hangs`: " disk", `\borders\b`: " published",
}

func TestThePicturesShowWhatTheStepsSpeakOf(t *testing.T) {
	eachLesson(t, func(t *testing.T, lesson *Lesson, shown *Shown) {
		indexes, err := lesson.scenes(shown)
		require.NoError(t, err)
		drawn := ""
		for _, i := range indexes {
			for run, scene := range shown.Pictures.Steps[i] {
				scene.Says = nil
				drawn += describe(scene, shown.Pictures.Hosts[run]) + "\n"
			}
		}
		for _, step := range lesson.Steps {
			for subject, label := range subjects {
				if regexp.MustCompile(subject).MatchString(step.Text) {
					require.Contains(t, drawn, label, step.Text)
				}
			}
		}
	})
}

var hostName = regexp.MustCompile(`\b(?:backend|balancer|client|frontend|metadata)-\d+`)

func TestScenesNameOnlyHostsThatTheyShow(t *testing.T) {
	eachLesson(t, func(t *testing.T, _ *Lesson, shown *Shown) {
		for run, hosts := range shown.Pictures.Hosts {
			for _, scene := range scenesOf(shown, run) {
				for _, name := range hostName.FindAllString(describe(scene, hosts), -1) {
					isNamed := func(host report.PicturedHost) bool { return host.Name == name }
					require.True(t, slices.ContainsFunc(hosts, isNamed), "%s at %d ms", name, scene.AtMs)
				}
			}
		}
	})
}

// cellsOf returns the texts of a row's cells.
func cellsOf(row report.Row) (texts []string) {
	for _, cell := range row.Cells {
		texts = append(texts, cell.Text)
	}
	return texts
}

// In lesson 8, the host that exits has applied an entry that the other hosts have with another term.
func TestLesson8ShowsTheEntriesThatAreOverwritten(t *testing.T) {
	lesson, shown := recording(t, 8)
	image, err := Timeline(lesson, shown)
	require.NoError(t, err)
	scenes := scenesOf(shown, 0)
	end := scenes[len(scenes)-1]
	firstOwn := regexp.MustCompile(`^(\d+)\S* of term (\d+)$`)
	indexes, terms := map[string]bool{}, map[string]bool{}
	for _, row := range end.Rows[:3] {
		host := hostName.FindString(row.Name)
		own := firstOwn.FindStringSubmatch(row.Cells[2].Text)
		require.NotNil(t, own, "%s: %q", host, cellsOf(row))
		require.Contains(t, image, ">"+own[0]+"<")
		indexes[own[1]], terms[own[2]] = true, true
		applied := row.Cells[len(row.Cells)-1]
		require.Equal(t, end.Hosts[host].State == "silent", applied.Tone == report.Wrong, "%s: %s", host, applied.Text)
	}
	require.Len(t, indexes, 1)
	require.Len(t, terms, 2)
	for _, scene := range scenesOf(shown, 1) {
		for _, row := range scene.Rows {
			require.NotEqual(t, report.Wrong, row.Cells[len(row.Cells)-1].Tone, "without the mistake: %v", row)
		}
	}
}

// In lesson 17, queues wait in exactly the shards whose leader the frontends cannot reach.
func TestLesson17ShowsWhichShardsWait(t *testing.T) {
	lesson, shown := recording(t, 17)
	image, err := Timeline(lesson, shown)
	require.NoError(t, err)
	indexes, err := lesson.scenes(shown)
	require.NoError(t, err)
	scene := shown.Pictures.Steps[indexes[1]][1]
	require.Len(t, scene.Rows, lesson.Sides[1].Organisation.Shards)
	for _, row := range scene.Rows {
		require.Contains(t, image, ">"+row.Name+"<")
		leader := report.PicturedHost{Name: hostName.FindString(row.Cells[0].Text)}
		isCut := len(unreachable(scene, leader)) > 0
		require.Equal(t, isCut, row.Cells[1].Tone == report.Delayed, "%s: %q", row.Name, cellsOf(row))
	}
}

// A term is introduced where it is in italics.
var introduced = regexp.MustCompile(`\*([A-Za-z][\w -]+)\*`)

func termsOf(markdown string) (terms []string) {
	for _, found := range introduced.FindAllStringSubmatch(strings.Join(strings.Fields(markdown), " "), -1) {
		terms = append(terms, strings.TrimSuffix(strings.ToLower(found[1]), "s"))
	}
	return terms
}

// A lesson can be read alone. So if its question or its steps use a term that any lesson introduces, its own first
// paragraph introduces that term too, unless the index does.
func TestTermsAreIntroducedBeforeTheirUse(t *testing.T) {
	index := readPage(t, "README.md")
	general := append(termsOf(index), "balancer", "frontend", "backend", "metadata host") // the index has their table
	background := func(lesson *Lesson) string { return strings.Split(lesson.page, "\n## ")[0] }
	var all []string
	for _, lesson := range All() {
		all = append(all, termsOf(background(&lesson))...)
	}
	eachLesson(t, func(t *testing.T, lesson *Lesson, _ *Shown) {
		known := strings.Join(append(termsOf(background(lesson)), general...), ", ")
		text := lesson.Question
		for _, step := range lesson.Steps {
			text += " " + step.Text + " " + strings.Join(step.Captions, " ")
		}
		for _, term := range all {
			stem := strings.TrimSuffix(term, "d") // "acknowledged" introduces "acknowledge"
			if regexp.MustCompile(`(?i)\b` + stem + `[sd]?\b`).MatchString(text) {
				require.Contains(t, known, stem)
			}
		}
	})
}
