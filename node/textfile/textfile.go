// Package textfile reads text that people have saved: UTF-8, or UTF-16 with a byte order mark. It guesses no encoding.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// These errors say why content is rejected.
var (
	ErrNotUTF8 = errors.New("this is not valid UTF-8: save the text as UTF-8, or convert it, for example with " +
		"iconv -f WINDOWS-1252 -t UTF-8")
	ErrNUL = errors.New("this contains a NUL byte, so it is binary data, UTF-32, or UTF-16 without a byte order mark: " +
		"save it as text in UTF-8")
	ErrLineEnding = errors.New("the line ends with a carriage return alone: save the text with Unix (LF) or " +
		"Windows (CRLF) line endings")
	ErrIncomplete = errors.New("this UTF-16 text ends in the middle of a character, so it was truncated, or text in " +
		"another encoding was appended: save it as UTF-8")
)

// Decode returns the lines of a file as UTF-8 without a byte order mark. The error names the line.
func Decode(content []byte) ([]byte, error) { return decode(content, checkNUL, checkUTF8, checkEnding) }

// DecodeVerbatim is Decode for a single value, such as the body of a message, which may have carriage returns anywhere.
func DecodeVerbatim(content []byte) ([]byte, error) { return decode(content, checkNUL, checkUTF8) }

// DecodeASCII is Decode for PEM and other formats whose values are ASCII. Their comments need not be valid UTF-8.
func DecodeASCII(content []byte) ([]byte, error) { return decode(content, checkNUL, checkEnding) }

func decode(content []byte, checks ...check) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	if err != nil {
		return nil, err
	}
	checks = append(checks, checkComplete(content))
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if err := checkLine(number, line, checks...); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	return text, nil
}

// Lines is Decode for a stream. The scanner returns each line as soon as it is complete, and stops at the first one
// that is not text. Its error does not name the line. Lines waits for the first byte.
func Lines(r io.Reader) *bufio.Scanner {
	buffered := bufio.NewReader(r)
	r = buffered
	// BOMOverride waits for three bytes, so it would hold back a first line of one letter.
	first, _ := buffered.Peek(1) // an error comes back with the next read
	if len(first) > 0 && first[0] >= utf8.RuneSelf {
		r = transform.NewReader(buffered, unicode.BOMOverride(transform.Nop))
	}
	checks := []check{checkNUL, checkUTF8, checkEnding, checkComplete(first)}
	lines := bufio.NewScanner(r)
	number := 0
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		length, line, err := bufio.ScanLines(data, atEOF)
		if length > 0 {
			number++
			err = checkLine(number, data[:length], checks...)
		}
		return length, line, err
	})
	return lines
}

// A check examines a line with its line ending. The first line has the number 1.
type check func(number int, line []byte) error

func checkLine(number int, line []byte, checks ...check) error {
	for _, check := range checks {
		if err := check(number, line); err != nil {
			return err
		}
	}
	return nil
}

func checkNUL(_ int, line []byte) error {
	if bytes.IndexByte(line, 0) >= 0 {
		return ErrNUL
	}
	return nil
}

func checkUTF8(_ int, line []byte) error {
	if !utf8.Valid(line) {
		return ErrNotUTF8
	}
	return nil
}

// checkComplete returns the check for UTF-16 that ends with a part of a character, which the decoder turns into U+FFFD.
// start is the beginning of the content before it is decoded.
func checkComplete(start []byte) check {
	isUTF16 := len(start) > 0 && start[0] >= 0xFE // the first byte of both marks, which UTF-8 never has
	return func(_ int, line []byte) error {
		if isUTF16 && bytes.HasSuffix(line, []byte(string(utf8.RuneError))) {
			return ErrIncomplete
		}
		return nil
	}
}

// checkEnding rejects a file whose lines end with a carriage return alone, which would otherwise be read as one line.
// In later lines, a carriage return is data.
func checkEnding(number int, line []byte) error {
	line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
	if number == 1 && bytes.IndexByte(line, '\r') >= 0 {
		return ErrLineEnding
	}
	return nil
}
