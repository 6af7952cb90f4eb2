package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"chasqui/sim/workload"
)

// Limits of the messages that a person writes.
const (
	MessagesMax         = 1000
	MessageTextBytesMax = 1024
)

// Message is a single message with a text that a person has written. Its line in the text format is
//
//	TIME message QUEUE TEXT
type Message struct {
	At    time.Duration `json:"at"`
	Queue string        `json:"queue"`
	Text  string        `json:"text"`
}

// AddMessage appends a message to s.Messages, or says why it cannot be sent.
func (s *Scenario) AddMessage(m Message) error {
	if len(s.Messages) >= MessagesMax {
		return fmt.Errorf("a scenario can have at most %d messages", MessagesMax)
	}
	if err := m.validate(&s.Workload); err != nil {
		return err
	}
	s.Messages = append(s.Messages, m)
	return nil
}

func (m *Message) validate(plan *workload.Plan) error {
	rejectedBySQS := func(r rune) bool { return unicode.IsControl(r) || r == 0xFFFE || r == 0xFFFF }
	switch {
	case m.At < 0 || m.At > PhaseMax:
		return fmt.Errorf("the time of a message must be from 0s to %v", PhaseMax)
	case !slices.ContainsFunc(plan.Queues, func(q workload.Queue) bool { return q.Name == m.Queue }):
		return fmt.Errorf("the scenario has no queue %q", m.Queue)
	case m.Text == "" || len(m.Text) > MessageTextBytesMax:
		return fmt.Errorf("the text of a message must have 1 to %d bytes", MessageTextBytesMax)
	case !utf8.ValidString(m.Text) || strings.ContainsFunc(m.Text, rejectedBySQS):
		return errors.New("the text of a message must be UTF-8 without control characters")
	}
	return nil
}

// messageEscapes keep a quoted text from being read as a comment, and its spaces from being merged.
var messageEscapes = strings.NewReplacer("#", `\x23`, "  ", `\x20\x20`)

func (m *Message) line() string {
	return fmt.Sprintf("%v message %s %s", m.At, m.Queue, messageEscapes.Replace(strconv.Quote(m.Text)))
}

func (r *textReader) readMessage(words []string) (err error) {
	if len(words) < 4 {
		return errors.New(`"message" needs a queue and a text, as in "12s message orders hello"`)
	}
	m := Message{Queue: words[2], Text: strings.Join(words[3:], " ")}
	m.At, err = time.ParseDuration(words[0])
	if err != nil {
		return err
	}
	if strings.HasPrefix(m.Text, `"`) {
		m.Text, err = strconv.Unquote(m.Text)
		if err != nil {
			return errors.New(`the text begins with a quote, but is no valid string of Go. Write \x23 for #`)
		}
	}
	if r.set[endLine] == 0 {
		r.FaultyPhase = min(max(r.FaultyPhase, m.At+time.Second), PhaseMax)
	}
	return r.AddMessage(m)
}
