package reach

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/sim/bugs"
)

const (
	sampleName = "frontend/services/push/sample.go"
	sample     = `package main

import (
	"os"
	"unsafe"
)

type box[T any] struct{}

func (*box[T]) used(n int) int {
	if n < 0 {
		n = -n
		n++
	}
	return n
}

func forgotten() {}

func excused() {
	println()
}

func main() {
	new(box[int]).used(1)
	os.Stdout.Write(unsafe.Slice((*byte)(unsafe.Pointer(&VARIABLE)), unsafe.Sizeof(VARIABLE)))
}
`
	sampleExcuses = "# A comment.\n\nA reason.\nTest: TestIt in frontend\n\tfrontend/services/push: excused box.used\n"
)

func write(t *testing.T, folder, name, text string) string {
	path := filepath.Join(folder, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// instrumented returns an empty profile of the sample, and the code to compile. The program writes its variable.
// aid, if it is not nil, changes the sample as a patch does.
func instrumented(t *testing.T, aid *strings.Replacer) (*Profile, []byte, error) {
	source, patched := t.TempDir(), ""
	text := strings.ReplaceAll(sample, "VARIABLE", (&file{name: sampleName}).variable())
	if aid != nil {
		patched = write(t, source, "patched.go", aid.Replace(text))
	}
	write(t, source, ExcusesFile, sampleExcuses)
	tool, err := findCoverTool()
	require.NoError(t, err)
	f, code, err := tool.instrument(sampleName, write(t, source, sampleName, text), patched)
	return &Profile{source: source, program: "one", files: []*file{f}}, code, err
}

// memoryOf returns the memory of a program that has run the blocks that begin on some lines.
func memoryOf(f *file, lines ...int) []byte {
	mark := f.mark()
	memory := append([]byte("data, and a false "+magic), mark[:]...)
	for _, b := range f.blocks {
		memory = append(memory, 0)
		if slices.Contains(lines, b.line) {
			memory[len(memory)-1] = 1
		}
	}
	return append(memory, "the heap"+magic...)
}

func report(t *testing.T, p *Profile) string {
	var text strings.Builder
	require.NoError(t, p.Report(&text))
	return strings.Join(strings.Fields(text.String()), " ")
}

func TestTheBlocksOfAllProgramsAddUp(t *testing.T) {
	p, _, err := instrumented(t, nil)
	require.NoError(t, err)
	p.files = append(p.files, &file{name: "node/unlinked/a.go", blocks: []block{{statements: 3}}, ran: []byte{0}})
	require.ErrorContains(t, p.Report(&strings.Builder{}), "no code has run")
	p.Collect(memoryOf(p.files[0], 25))
	p.Collect(memoryOf(p.files[0], 11, 15))
	p.AddSeed(7)
	text := report(t, p)
	for _, want := range []string{
		"frontend/services/push 57.1 % 4 of 7 2 1 node/unlinked 0.0 % 0 of 3 0 0 the product 40.0 % 4 of 10 2 1",
		"REASON push 57.1 % 4 of 7 2 1 together, in 1 seeds 57.1 % 4 of 7 2 1",
		"are not in " + ExcusesFile + ": " + sampleName + ": forgotten Functions",
		"should be removed from " + ExcusesFile + ": " + sampleName + ": box.used PACKAGE",
	} {
		require.Contains(t, text, want)
	}

	p.files = p.files[:1]
	out := t.TempDir()
	require.NoError(t, p.Write(out))
	for name, want := range map[string]string{
		FunctionsFile: "\t" + sampleName + ": forgotten excused\n",
		PageFile:      `<span class="cov0" title="0">n = -n`,
	} {
		text, err := os.ReadFile(filepath.Join(out, name))
		require.NoError(t, err)
		require.Contains(t, string(text), want)
	}
}

func TestLaterRunsAddToAProfileOfTheSameProgram(t *testing.T) {
	profile := func(program string, seed uint64, ran ...byte) *Profile {
		return &Profile{program: program, seeds: []uint64{seed}, files: []*file{{name: sampleName, ran: ran}}}
	}
	path := filepath.Join(t.TempDir(), "profile.json")
	require.NoError(t, profile("one", 2, 1, 0, 0).Save(path))
	later := profile("one", 1, 0, 0, 1)
	require.NoError(t, later.Load(path))
	require.NoError(t, later.Load(path))
	require.Equal(t, []byte{1, 0, 1}, later.files[0].ran)
	require.Equal(t, []uint64{1, 2}, later.seeds)
	require.ErrorIs(t, profile("other", 1, 0, 0, 0).Load(path), ErrOtherProgram)
	require.ErrorIs(t, profile("one", 1, 0).Load(path), ErrOtherProgram)
}

func TestTheAidsAddNoBlocks(t *testing.T) {
	source, err := filepath.Abs("../..")
	require.NoError(t, err)
	overlayJSON, err := bugs.Overlay(source, t.TempDir(), bugs.Aids()...)
	require.NoError(t, err)
	var overlay struct{ Replace map[string]string }
	require.NoError(t, readJSON(overlayJSON, &overlay))
	tool, err := findCoverTool()
	require.NoError(t, err)
	checked := 0
	for path, patched := range overlay.Replace {
		name, _ := filepath.Rel(source, path)
		if _, err := os.Stat(path); err == nil && isIn(name, counted...) {
			_, _, err := tool.instrument(name, path, patched)
			require.NoError(t, err, name)
			checked++
		}
	}
	require.Positive(t, checked)
}

func TestAnAidMustNotAddBlocks(t *testing.T) {
	_, _, err := instrumented(t, strings.NewReplacer("n++", "if n++; n > 9 {\nn--\n}"))
	require.ErrorContains(t, err, "an aid turns 6 blocks of code into 7")
}

// The aid moves lines and adds a statement, and the figures refer to the original source.
func TestAProgramMarksWhatItRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	p, code, err := instrumented(t, strings.NewReplacer("func main() {", "\n\n\n\nfunc main() {\n_ = 0"))
	require.NoError(t, err)
	memory, err := exec.Command("go", "run", write(t, t.TempDir(), "main.go", string(code))).Output()
	require.NoError(t, err)
	p.Collect(memory)
	require.Contains(t, report(t, p), "the product 57.1 % 4 of 7 2 1")
}

func TestAGroupNeedsItsReasonAndItsTest(t *testing.T) {
	for text, complaint := range map[string]string{
		"Test: TestIt in a\n\ta: f\n":            "lacks",
		"A reason.\n\ta: f\n":                    "lacks",
		"A reason.\nTest: TestIt in a\n":         "lacks",
		"A reason.\nTest: TestIt\n\ta: f\n":      "Test: TestName in FOLDER",
		"A reason.\nTest: TestIt in a\n\ta f\n":  "FOLDER: NAME",
		"A reason.\nTest: helper in a\n\ta: f\n": "Test: TestName in FOLDER",
	} {
		_, err := parseExcuses(text)
		require.ErrorContains(t, err, complaint, text)
	}
}

func TestWhatIsExcusedExists(t *testing.T) {
	const source = "../.."
	excuses, err := readExcuses(source)
	require.NoError(t, err)
	require.NotEmpty(t, excuses)
	read, isInTest := map[string]bool{}, map[symbol]bool{}
	for _, e := range excuses {
		for i, s := range slices.Concat(e.tests, e.functions) {
			if !read[s.folder] {
				read[s.folder] = true
				paths, err := filepath.Glob(filepath.Join(source, s.folder, "*.go"))
				require.NoError(t, err)
				for _, path := range paths {
					functions, err := readFunctions(path)
					require.NoError(t, err)
					for _, fn := range functions {
						isInTest[symbol{s.folder, fn.name}] = strings.HasSuffix(path, "_test.go")
					}
				}
			}
			inTest, exists := isInTest[s]
			assert.True(t, exists && inTest == (i < len(e.tests)), "%s names %s in %s", ExcusesFile, s.name, s.folder)
		}
	}
	for _, part := range vital {
		for _, pattern := range part.paths {
			matches, err := filepath.Glob(filepath.Join(source, pattern))
			require.NoError(t, err)
			assert.NotEmpty(t, matches, pattern)
		}
	}
}
