package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The partitions of a queue may be in several slots (Raft groups), and each replica knows only the losses of its own
// slot. So a MessagesMissing problem is about one queue in one slot, and those who show problems add them up.

// Loss has the details of a MessagesMissing problem.
type Loss struct {
	Slot uint16
	// Messages is how many messages are lost, and Delayed how many of these have a long delay.
	Messages, Delayed int
	// OldestMs and NewestMs bound the send times of the messages, or the due times of the delayed ones.
	OldestMs, NewestMs int64
	// Incomplete is true while the host is checking whether further messages of the queue are lost.
	Incomplete bool
	// Notes are sentences about where the messages may still be found.
	Notes []string
}

// Add adds other messages of the same queue. The zero Loss has none.
func (l *Loss) Add(other *Loss) {
	if l.OldestMs == 0 || other.OldestMs < l.OldestMs {
		l.OldestMs = other.OldestMs
	}
	l.NewestMs = max(l.NewestMs, other.NewestMs)
	l.Messages += other.Messages
	l.Delayed += other.Delayed
	l.Incomplete = l.Incomplete || other.Incomplete
	l.AddNotes(other.Notes)
}

// AddNotes adds those notes that l does not have yet.
func (l *Loss) AddNotes(notes []string) {
	for _, note := range notes {
		if !slices.Contains(l.Notes, note) {
			l.Notes = append(slices.Clip(l.Notes), note)
		}
	}
}

// Problem returns the MessagesMissing problem of a queue, which is named as account/name.
func (l *Loss) Problem(queue string) Problem {
	return Problem{Code: MessagesMissing, Subject: queue, Text: l.Text(), Details: Details{Loss: l}}
}

// Text describes the loss.
func (l *Loss) Text() string {
	timesAre := "sent or due"
	effect := ", and will block consumers that reach them"
	switch l.Delayed {
	case 0:
		timesAre = "sent"
	case l.Messages:
		timesAre = "due"
		effect = "" // delayed messages block no other messages
	}
	format := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	text := fmt.Sprintf("%d messages, %s from %s to %s, are damaged or missing on all reachable hosts%s", l.Messages,
		timesAre, format(l.OldestMs), format(l.NewestMs), effect)
	if l.Incomplete {
		text = "at least " + text + ". The rest of the queue is being checked"
	}
	if len(l.Notes) > 0 {
		text += ". " + strings.Join(l.Notes, "; ")
	}
	return text
}

// ClearLoss ends the MessagesMissing problem of a queue in one slot.
func (l *List) ClearLoss(queue string, slot uint16) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.present, key{code: MessagesMissing, subject: sanitize(queue, SubjectMax), slot: slot})
}

// lossSlot returns the slot of a MessagesMissing problem, and 0 for other problems.
func (d Details) lossSlot() uint16 {
	if d.Loss == nil {
		return 0
	}
	return d.Loss.Slot
}
