package catalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// This file stores the audit trail: for each account, the latest events that say who changed a queue or an identity.
// The trail is part of the replicated state, so it is bounded in memory. The metadata hosts also write each event to
// their server log.

// Limits of the audit trail.
const (
	// EventsMax is how many of its latest events each account keeps.
	EventsMax = 10_000
	// TrailBytesMax bounds the memory of all events together. Above it, the account whose events take the most memory
	// loses its oldest ones. So an account cannot evict the events of other accounts by making many changes. A typical
	// event takes 400 bytes.
	TrailBytesMax = 64 << 20

	// eventOverheadBytes is the memory that an event takes in addition to its encoded record.
	eventOverheadBytes = 128
)

// trail is the audit trail. It keeps the events in encoded form, which takes less memory, and which a snapshot only has
// to copy.
type trail struct {
	events   *btree.BTreeG[*encodedEvent] // of all accounts, by number
	accounts map[string]*accountTrail
	bySize   *btree.BTreeG[*accountTrail] // the same accounts, by the memory of their events
	bytes    int                          // the memory of all events
	// loggedUpTo is the number up to which all events have been written to a server log.
	loggedUpTo uint64
}

// encodedEvent is an Event in encoded form. It is immutable.
type encodedEvent struct {
	number uint64
	record []byte
}

func (e *encodedEvent) memoryBytes() int { return len(e.record) + eventOverheadBytes }

// accountTrail has the events of an account, the oldest first.
type accountTrail struct {
	account string
	events  []*encodedEvent
	bytes   int
}

func newTrail() trail {
	return trail{
		events:   btree.NewG(treeDegree, func(a, b *encodedEvent) bool { return a.number < b.number }),
		accounts: map[string]*accountTrail{},
		bySize: btree.NewG(treeDegree, func(a, b *accountTrail) bool {
			return cmp.Or(cmp.Compare(a.bytes, b.bytes), strings.Compare(a.account, b.account)) < 0
		}),
	}
}

// add appends an event, whose encoded form is record. Then it drops old events to stay within the limits.
func (t *trail) add(e *Event, record []byte) {
	account := t.accounts[e.Account]
	if account == nil {
		account = &accountTrail{account: e.Account}
		t.accounts[e.Account] = account
	}
	added := &encodedEvent{number: e.Number, record: record}
	t.events.ReplaceOrInsert(added)
	t.addBytes(account, added.memoryBytes())
	account.events = append(account.events, added)

	if len(account.events) > EventsMax {
		t.dropOldest(account)
	}
	for t.bytes > TrailBytesMax {
		largest, _ := t.bySize.Max()
		t.dropOldest(largest)
	}
}

func (t *trail) dropOldest(account *accountTrail) {
	oldest := account.events[0]
	t.events.Delete(oldest)
	t.addBytes(account, -oldest.memoryBytes())
	account.events[0] = nil // otherwise the underlying array would keep the event alive
	account.events = account.events[1:]
	if len(account.events) == 0 {
		t.bySize.Delete(account)
		delete(t.accounts, account.account)
	}
}

// addBytes adds delta, which may be negative, to the memory of an account's events and to the total.
func (t *trail) addBytes(account *accountTrail, delta int) {
	t.bySize.Delete(account) // the size is the key in this tree, so it must not change while the account is in it
	account.bytes += delta
	t.bytes += delta
	t.bySize.ReplaceOrInsert(account)
}

// Events returns a page of up to limit events of an account, the oldest first. If account is "", it returns the events
// of all accounts. The parameter after is an event number: the page has only events with higher numbers. more reports
// whether there is another page.
func (c *Catalog) Events(account string, after uint64, limit int) (events []*Event, more bool) {
	// addToPage adds an event to the page. It returns false if the page is full.
	addToPage := func(r *encodedEvent) bool {
		if len(events) == limit {
			more = true
			return false
		}
		e := new(Event)
		mustDecode(r.record, e)
		events = append(events, e)
		return true
	}
	if account == "" {
		c.trail.events.AscendGreaterOrEqual(&encodedEvent{number: after + 1}, addToPage)
		return events, more
	}
	if ofAccount := c.trail.accounts[account]; ofAccount != nil {
		first, _ := slices.BinarySearchFunc(ofAccount.events, after+1, func(r *encodedEvent, number uint64) int {
			return cmp.Compare(r.number, number)
		})
		for _, r := range ofAccount.events[first:] {
			if !addToPage(r) {
				break
			}
		}
	}
	return events, more
}

// LoggedUpTo returns the number up to which all events are known to have been written to a server log.
func (c *Catalog) LoggedUpTo() uint64 { return c.trail.loggedUpTo }

// recordEvent adds the event for a change that a command has just made. If the command has changed an identity, the
// parameter before is the identity's previous record. Otherwise it is nil.
func (c *Catalog) recordEvent(command *Command, before *Identity) {
	e := c.eventOf(command, before)
	c.trail.add(e, msgpack.Encode(e))
}
