//go:build unix

package drill

import (
	"regexp"
	"strings"
)

// Mask puts words in the place of what differs from run to run, and keeps the latest of each for the commands that
// follow.
type Mask struct {
	Fixed  *strings.Replacer
	data   string
	latest map[string]string
}

// masked are the patterns, in the order in which they are looked for.
var masked = []struct {
	word    string
	pattern *regexp.Regexp
}{
	{"UUID", regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)},
	{"KEY-ID", regexp.MustCompile(`\bCHSQ[A-Z2-7]{16}\b`)},
	{"SECRET", regexp.MustCompile(`\b[A-Z2-7]{40}\b`)},
	{"HANDLE", regexp.MustCompile(`\bAQAAA[A-Za-z0-9_-]{47}`)},
	{"TIME", regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)},
	{"LOCAL-TIME", regexp.MustCompile(`20\d\d-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?`)},
	{"COUNTS", regexp.MustCompile(`\{\s+"delivered": \d+,\s+"filtered_out": \d+,\s+"failed": 0\s+\}`)}, // they lag
	{"STAMP", regexp.MustCompile(`\b1[789]\d{8}(\d{3})?\b`)},
}

// NewMask returns a Mask for a system with this address and data folder.
func NewMask(address, data string) *Mask {
	return &Mask{Fixed: strings.NewReplacer(address, "ADDRESS", data, "FOLDER"), data: data, latest: map[string]string{}}
}

// Text masks the output of a command.
func (m *Mask) Text(text string) string {
	text = m.Fixed.Replace(text)
	for _, row := range masked {
		text = row.pattern.ReplaceAllStringFunc(text, func(found string) string {
			m.latest[row.word] = found
			return row.word
		})
	}
	return aligned.ReplaceAllString(text, "  ")
}

// aligned are the blanks between columns, as many as the longest masked text wants.
var aligned = regexp.MustCompile(`(?:\b|") {2,}`)

// Words puts the masked values back into a command line.
func (m *Mask) Words(command string) string {
	command = strings.ReplaceAll(command, "FOLDER", m.data)
	for word, value := range m.latest {
		command = strings.ReplaceAll(command, word, value)
	}
	return command
}
