package textfile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func scan(saved string) (lines []string, err error) {
	scanner := Lines(iotest.OneByteReader(strings.NewReader(saved)))
	for scanner.Scan() {
		lines = append(lines, scanner.Text())
	}
	return lines, scanner.Err()
}

func TestAByteOrderMarkSelectsTheEncoding(t *testing.T) {
	for saved, want := range map[string]string{
		"":                                      "",
		"a":                                     "a",
		"München\r\n":                           "München\r\n",
		"\uFEFFMünchen":                         "München",
		"\xff\xfeM\x00\xfc\x00\x3d\xd8\x00\xde": "Mü😀",
		"\xfe\xff\x00M\x00\xfc\x00\n\x00a":      "Mü\na",
		"ﬁn":                                    "ﬁn", // begins with the first byte of the mark
	} {
		for _, decode := range []func([]byte) ([]byte, error){Decode, DecodeVerbatim, DecodeASCII} {
			text, err := decode([]byte(saved))
			require.NoError(t, err, "%q", saved)
			require.Equal(t, want, string(text))
		}
		lines, err := scan(saved)
		require.NoError(t, err, "%q", saved)
		require.Equal(t, strings.TrimSpace(want), strings.Join(lines, "\n"))
	}
}

func TestWhatIsNotTextIsRejectedWithItsCause(t *testing.T) {
	for _, c := range []struct {
		saved string
		cause error
		line  int
	}{
		{"M\x00\xfc\x00\n\x00", ErrNUL, 1},           // UTF-16LE without a mark
		{"\x00M\x00\xfc\x00\n", ErrNUL, 1},           // UTF-16BE without a mark
		{"\xff\xfe\x00\x00M\x00\x00\x00", ErrNUL, 1}, // UTF-32LE, whose mark begins like that of UTF-16LE
		{"a\nb\x00\n\x00", ErrNUL, 2},                // UTF-16 that was appended to UTF-8
		{"\xef", ErrNotUTF8, 1},
		{"a\nb\nM\xfcnchen\n", ErrNotUTF8, 3},
		{"\uFEFFa\nM\xfcnchen\n", ErrNotUTF8, 2},
		{"a\rb\r", ErrLineEnding, 1},
		{"a\rb\n", ErrLineEnding, 1},
		{"a\r\r\nb\r\r\n", ErrLineEnding, 1},
	} {
		_, err := Decode([]byte(c.saved))
		require.ErrorIs(t, err, c.cause, "%q", c.saved)
		require.EqualError(t, err, fmt.Sprintf("line %d: %v", c.line, c.cause))

		lines, err := scan(c.saved)
		require.ErrorIs(t, err, c.cause, "%q", c.saved)
		require.Len(t, lines, c.line-1, "%q", c.saved)

		_, err = DecodeVerbatim([]byte(c.saved))
		require.Equal(t, errors.Is(c.cause, ErrLineEnding), err == nil, "a value may have carriage returns: %q", c.saved)
		_, err = DecodeASCII([]byte(c.saved))
		require.Equal(t, errors.Is(c.cause, ErrNotUTF8), err == nil, "a comment may have any encoding: %q", c.saved)
	}
}

// A tool that appends a line feed to UTF-16 leaves half of a character, which must not become a message of its own.
func TestIncompleteUTF16IsRejected(t *testing.T) {
	for _, saved := range []string{"\xff\xfea\x00\n\x00\n", "\xfe\xff\x00a\x00\nb", "\xff\xfea\x00\n\x00\x3d\xd8"} {
		for _, decode := range []func([]byte) ([]byte, error){Decode, DecodeVerbatim, DecodeASCII} {
			_, err := decode([]byte(saved))
			require.EqualError(t, err, "line 2: "+ErrIncomplete.Error(), "%q", saved)
		}
		lines, err := scan(saved)
		require.ErrorIs(t, err, ErrIncomplete, "%q", saved)
		require.Equal(t, []string{"a"}, lines)
	}
	for _, saved := range []string{"a\uFFFD", "\uFEFFa\uFFFD", "\xff\xfea\x00\xfd\xff\n\x00"} {
		_, err := Decode([]byte(saved))
		require.NoError(t, err, "the replacement character itself is text: %q", saved)
		lines, err := scan(saved)
		require.NoError(t, err, "%q", saved)
		require.Equal(t, []string{"a\uFFFD"}, lines)
	}
}

func TestACarriageReturnInALaterLineIsData(t *testing.T) {
	lines, err := scan("a\r\nb\rc\n")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b\rc"}, lines)
}

// A command that follows a log gets each line when it is written.
func TestLinesAreNotHeldBack(t *testing.T) {
	for _, first := range []string{"a", "é"} {
		read, write := io.Pipe()
		got := make(chan string)
		go func() {
			for lines := Lines(read); lines.Scan(); {
				got <- lines.Text()
			}
		}()
		for _, line := range []string{first, "b"} {
			_, err := io.WriteString(write, line+"\n")
			require.NoError(t, err)
			require.Equal(t, line, <-got)
		}
		require.NoError(t, write.Close())
	}
}
