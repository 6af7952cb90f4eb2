package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	// DocumentBytesMax bounds the text of a queue's policy. The other limits are in Compact.
	DocumentBytesMax = 8192
	// StoredBytesMax is what the catalog can store, unique IDs included. It bounds the policy of a topic.
	StoredBytesMax = 16 << 10
)

// ErrTooLong means that the text of a policy has too many bytes.
var ErrTooLong = errors.New("the policy is too long")

// CheckSize returns ErrTooLong if the text of a policy has more bytes than a limit.
func CheckSize(text string, bytesMax int) error {
	if len(text) > bytesMax {
		return fmt.Errorf("%w: it has %d bytes, max allowed is %d", ErrTooLong, len(text), bytesMax)
	}
	return nil
}

// Document is a policy as it is stored, with its statements as they were given. Parse need not understand it.
type Document struct {
	Version   string            `json:",omitempty"`
	ID        string            `json:"Id,omitempty"`
	Statement []json.RawMessage `json:",omitempty"`
}

// ReadDocument reads a stored policy. A single statement need not be in a list.
func ReadDocument(text string) (*Document, error) {
	document := new(Document)
	if text == "" {
		return document, nil
	}
	var raw struct {
		Version   string
		ID        string `json:"Id"`
		Statement json.RawMessage
	}
	if err := json.Unmarshal([]byte(text), &raw); err != nil {
		return nil, err
	}
	document.Version, document.ID = raw.Version, raw.ID
	if strings.HasPrefix(string(raw.Statement), "[") {
		return document, json.Unmarshal(raw.Statement, &document.Statement)
	}
	if len(raw.Statement) > 0 {
		document.Statement = []json.RawMessage{raw.Statement}
	}
	return document, nil
}

// IndexOfLabel returns the index of the statement with this label, or -1 if there is none.
func (d *Document) IndexOfLabel(label string) int {
	return slices.IndexFunc(d.Statement, func(statement json.RawMessage) bool {
		var one struct{ Sid string }
		return json.Unmarshal(statement, &one) == nil && one.Sid == label
	})
}

// Allow adds a statement that lets accounts execute actions, which begin with the service and a colon.
func (d *Document) Allow(label string, accounts, actions []string, resource string) error {
	var principals []string
	for _, account := range accounts {
		principals = append(principals, "arn:aws:iam::"+account+":root")
	}
	statement, err := json.Marshal(struct {
		Sid, Effect string
		Principal   map[string]any
		Action      any
		Resource    string
	}{label, "Allow", map[string]any{"AWS": oneOrMany(principals)}, oneOrMany(actions), resource})
	d.Statement = append(d.Statement, statement)
	return err
}

// oneOrMany returns the only text of a list that has one, and otherwise the list. AWS writes values in this way.
func oneOrMany(texts []string) any {
	if len(texts) == 1 {
		return texts[0]
	}
	return texts
}

// LimitError says that a policy has too much of something, in the words of AWS.
type LimitError struct{ error }

func tooMany(count int, what string, most int) error {
	return LimitError{fmt.Errorf("%d %s were found in the submitted policy, max allowed is %d", count, what, most)}
}

// Compact checks that a text is the JSON object of a policy, and returns it without spaces, so that equal policies are
// mostly equal texts. Parse checks what it says. Too many statements or principals are a LimitError.
func Compact(text string, kind Kind) (string, error) {
	bytesMax, statementsMax, principalsMax := DocumentBytesMax, 20, 50
	if kind == OfTopic {
		bytesMax, statementsMax, principalsMax = StoredBytesMax, 100, 200
	}
	var compact bytes.Buffer
	if !strings.HasPrefix(strings.TrimSpace(text), "{") {
		return "", errors.New("it is not a JSON object")
	}
	if err := json.Compact(&compact, []byte(text)); err != nil {
		return "", fmt.Errorf("it is not JSON: %w", err)
	}
	if err := CheckSize(compact.String(), bytesMax); err != nil {
		return "", err
	}
	document, err := ReadDocument(text)
	if err != nil {
		return "", err
	}
	if count := len(document.Statement); count > statementsMax {
		return "", tooMany(count, "statements", statementsMax)
	}
	if count := document.principals(); count > principalsMax {
		return "", tooMany(count, "principals", principalsMax)
	}
	return awsPrincipals.ReplaceAllStringFunc(compact.String(), func(principals string) string {
		return bareAccount.ReplaceAllString(principals, `"arn:aws:iam::$1:root"`)
	}), nil
}

// SQS stores the number of an account as the ARN of the account's root. These expressions find such numbers in compact
// JSON.
var (
	awsPrincipals = regexp.MustCompile(`"AWS":(\[[^\]]*\]|"\d+")`)
	bareAccount   = regexp.MustCompile(`"(\d{12})"`)
)

// principals returns how many principals the statements have: texts, and entries in maps that list principals by kind.
// Statements of another form have none.
func (d *Document) principals() (count int) {
	for _, text := range d.Statement {
		var statement struct{ Principal, NotPrincipal any }
		if json.Unmarshal(text, &statement) == nil {
			count += countTexts(statement.Principal) + countTexts(statement.NotPrincipal)
		}
	}
	return count
}

// countTexts returns the number of texts in a JSON value.
func countTexts(value any) int {
	count := 0
	switch v := value.(type) {
	case string:
		count = 1
	case []any:
		for _, element := range v {
			count += countTexts(element)
		}
	case map[string]any:
		for _, element := range v {
			count += countTexts(element)
		}
	}
	return count
}
