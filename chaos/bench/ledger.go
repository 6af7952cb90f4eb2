package bench

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
)

const (
	// A body has its number in numberDigits digits, and then one of textOffsets parts of a random text.
	numberDigits, textOffsets = 10, 65521
)

// ledger makes numbered bodies, and knows which acknowledged messages have not arrived. It is safe for concurrent use.
type ledger struct {
	text []byte

	mu                    sync.Mutex // guards the fields below
	acknowledged, awaited map[int]bool
	highest               int
}

func newLedger(bodyBytes int) *ledger {
	l := &ledger{acknowledged: map[int]bool{}, awaited: map[int]bool{}}
	random := rand.New(rand.NewPCG(1, 1))
	for range bodyBytes - numberDigits + textOffsets {
		l.text = append(l.text, byte('a'+random.IntN(26)))
	}
	return l
}

func (l *ledger) textOf(number int) []byte {
	return l.text[number%textOffsets:][:len(l.text)-textOffsets]
}

func (l *ledger) appendBody(to []byte, number int) []byte {
	return append(fmt.Appendf(to, "%0*d", numberDigits, number), l.textOf(number)...)
}

// acknowledge records that count messages were accepted. They must arrive later.
func (l *ledger) acknowledge(first, count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := first; number < first+count; number++ {
		l.acknowledged[number], l.awaited[number], l.highest = true, true, max(l.highest, number)
	}
}

// arrive records a delivery, and returns an error if the body is damaged.
func (l *ledger) arrive(body []byte) error {
	digits := min(len(body), numberDigits)
	number, err := strconv.Atoi(string(body[:digits]))
	if err != nil || number < 0 || !bytes.Equal(body[digits:], l.textOf(number)) {
		return fmt.Errorf("a body of %d bytes is damaged: %.40q", len(body), body)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.awaited, number)
	return nil
}

// missing returns how many messages from a number on are awaited.
func (l *ledger) missing(from int) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if from == 0 {
		return len(l.awaited)
	}
	for number := from; number <= l.highest; number++ {
		if l.awaited[number] {
			count++
		}
	}
	return count
}

// expectAgain awaits all acknowledged messages once more.
func (l *ledger) expectAgain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaited = maps.Clone(l.acknowledged)
}
