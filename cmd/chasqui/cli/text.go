package cli

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"

	"chasqui/node/textfile"
)

// lineAt returns the number of the line that has a byte.
func lineAt(text []byte, offset int) int {
	return 1 + bytes.Count(text[:min(offset, len(text))], []byte("\n"))
}

// StandardInput is what names it in the place of a file.
const StandardInput = "-"

// fileBytesMax bounds the files that a user names. The largest declare the queues of an account.
const fileBytesMax = 64 << 20

// ReadFile returns the text in a file that the user has named, for PEM and other formats whose values are ASCII. Their
// comments may have any encoding.
func ReadFile(g *Global, path string) ([]byte, error) {
	content, err := readFile(g, path)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodeASCII(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadBytes returns the content of a file that the user has named, or of the standard input.
func ReadBytes(g *Global, path string) ([]byte, error) {
	if path != StandardInput {
		return readFile(g, path)
	}
	content, err := io.ReadAll(io.LimitReader(g.Stdin, fileBytesMax+1))
	if len(content) > fileBytesMax {
		return nil, fmt.Errorf("the input is larger than %d bytes", fileBytesMax)
	}
	return content, err
}

// ReadText is ReadBytes for text that is stored or compared, and so must not be garbled.
func ReadText(g *Global, path string) ([]byte, error) {
	content, err := ReadBytes(g, path)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(content)
}

// ReadJSON is ReadText for a file that has one JSON document. Package json would silently drop a second document, and
// one of two members with the same name. Errors begin with what, such as the name of a flag.
func ReadJSON(g *Global, what, path string) ([]byte, error) {
	content, err := ReadBytes(g, path)
	if err != nil {
		return nil, Misused("%s %s: %w", what, path, err)
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", what, path, err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, Misused("%s %s: the file is empty", what, path)
	}
	decoder := jsontext.NewDecoder(bytes.NewReader(text))
	_, err = decoder.ReadValue()
	if wrong := (*jsontext.SyntacticError)(nil); errors.As(err, &wrong) {
		err = fmt.Errorf("line %d: this is not valid JSON: %w", lineAt(text, int(wrong.ByteOffset)), wrong.Err)
	} else if rest := bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n"); err == nil && len(rest) > 0 {
		err = fmt.Errorf("line %d: unexpected text after the JSON document", lineAt(text, len(text)-len(rest)))
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", what, path, err)
	}
	return text, nil
}
