package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/exam"
)

func TestWhatWasTriedIsReadAgain(t *testing.T) {
	queues := []string{"orders"}
	text := TriedHead
	all := []Tried{
		{Steps: []exam.Step{{Surprise: exam.Copy, Message: 7}, {Surprise: exam.Again, Message: 12, After: 1e9}}},
		{Steps: []exam.Step{}},
		{Steps: []exam.Step{{Surprise: exam.Outage, Message: 3}}, Broken: true},
	}
	for _, tried := range all {
		text += tried.String()
	}
	read, whole, err := ReadTried(text, queues)
	require.NoError(t, err)
	require.Equal(t, all, read)
	require.Equal(t, len(text), whole)

	half, whole, err := ReadTried(text[:len(text)-2], queues)
	require.NoError(t, err)
	require.Equal(t, all[:2], half, "the end of the last line is missing")
	require.Equal(t, "passed\n", text[whole-7:whole])

	for damaged, says := range map[string]string{
		"passed copy:7\n\x00\x00\n": "line 2 begins with neither",
		"passed copy:x\n":           `line 1: "copy:x"`,
		"<html>\n":                  "line 1 begins",
	} {
		_, _, err := ReadTried(damaged, queues)
		require.ErrorContains(t, err, says)
	}
}
