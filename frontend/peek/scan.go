package peek

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/fields"
	"chasqui/frontend/protocol"
)

// ScanMax bounds the messages in a page, and the IDs in a filter.
const ScanMax = queue.ScanMax

// Scan asks for one page of the messages of a queue, wherever they are stored. It changes nothing.
type Scan struct {
	Filter
	// Cursor is Progress.Cursor of the previous page, and "" for the first. All pages need the same Newest and Follow.
	Cursor string `json:"cursor,omitempty"`
	// Limit bounds the messages in the page, 1 to ScanMax. A page also has at most about 1 MiB.
	Limit int `json:"limit"`
	// Newest lists the message that has arrived last first. Otherwise the oldest comes first. Either way, the scan covers
	// the messages that had arrived when it began. The order is only approximate for a filter that selects few messages,
	// and in a leaderless queue.
	Newest bool `json:"newest,omitempty"`
	// Follow lists the messages that arrive after the first page, which is empty. A message with a long delay arrives
	// when it is due. Such a scan can be continued after it is done. It needs a queue with a leader.
	Follow bool `json:"follow,omitempty"`
	// Brief leaves out the bodies and attributes. That is much faster, unless the filter needs them.
	Brief bool `json:"brief,omitempty"`
}

// Filter selects the messages that meet all its conditions.
type Filter struct {
	// IDs are message IDs.
	IDs []string `json:"ids,omitempty"`
	// Address selects one message, without a search. If its ID is zero, the message may have any ID.
	Address Address `json:"address,omitzero"`
	// Text occurs in the body or an attribute, or is NAME=VALUE; see fields.NewFilter.
	Text string `json:"text,omitempty"`
	// Where is a field that the message has or lacks.
	Where *fields.Condition `json:"where,omitempty"`
	State State             `json:"state,omitempty"`
	// Since and Until select the messages with Since <= Message.Sent < Until.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// DeletedSince and DeletedUntil do the same for Message.Deleted, and DeletedBy has whole words of Message.DeletedBy,
	// such as a user or an address. They need the State Deleted.
	DeletedSince time.Time `json:"deleted_since,omitzero"`
	DeletedUntil time.Time `json:"deleted_until,omitzero"`
	DeletedBy    string    `json:"deleted_by,omitempty"`
}

// State is the state of a message as a condition. The empty State allows all but Deleted.
type State string

// The states. A schedule does not count as Delayed.
const (
	Visible   State = "visible"
	InFlight  State = "in flight"
	Delayed   State = "delayed"
	Moving    State = "moving"
	Scheduled State = "schedule"
	// Deleted selects the messages that the queue keeps after their delete. A scan lists them in the order of the deletes.
	Deleted State = "deleted"
)

// Progress says how far a page has taken a scan.
type Progress struct {
	// Cursor is where the next page begins. It stays valid across restarts and failovers, on any frontend.
	Cursor string `json:"cursor"`
	// Done is true after the last page. A page takes about a second at most, so it may be empty without being the last.
	Done bool `json:"done"`
	// Examined is about how many messages the page has compared with the filter.
	Examined int `json:"examined"`
	// Locked counts the messages that could not be compared, because the frontend cannot decrypt them.
	Locked int `json:"locked,omitempty"`
	// Incomplete is true if further messages could not be compared, because no reachable host can read them.
	Incomplete bool `json:"incomplete,omitempty"`
	// ErasedUntil is set if deleted messages were erased early for lack of space. It is the latest of these deletes.
	ErasedUntil time.Time `json:"erased_until,omitzero"`
}

// Add adds the progress of the next page.
func (p *Progress) Add(next Progress) {
	p.Cursor = next.Cursor
	p.Done = next.Done
	p.Examined += next.Examined
	p.Locked += next.Locked
	p.Incomplete = p.Incomplete || next.Incomplete
	if next.ErasedUntil.After(p.ErasedUntil) {
		p.ErasedUntil = next.ErasedUntil
	}
}

// Page is the response to a Scan.
type Page struct {
	Messages []Message `json:"messages"`
	// Now is the time of the queues, which a test may have advanced.
	Now time.Time `json:"now,omitzero"`
	Progress
}

// Address names one message of a queue. It stays valid while the message moves between memory and disk, and when its
// queue grows. It ends when a long delay is over, and when a consumer group loads the message from its log. The message
// can then be found by its ID.
type Address struct {
	Partition int
	Seq       uint64
	ID        protocol.MessageID
}

// String returns the address as PARTITION.SEQ.ID, which is safe in a URL.
func (a Address) String() string { return fmt.Sprintf("%d.%d.%s", a.Partition, a.Seq, a.ID) }

// MarshalText implements encoding.TextMarshaler.
func (a Address) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Address) UnmarshalText(text []byte) error {
	partitionText, rest, _ := strings.Cut(string(text), ".")
	seqText, idText, _ := strings.Cut(rest, ".")
	partition, partitionErr := strconv.ParseUint(partitionText, 10, 16)
	seq, seqErr := strconv.ParseUint(seqText, 10, 64)
	id, isID := ParseID(idText)
	if partitionErr != nil || seqErr != nil || !isID {
		return fmt.Errorf("%q is not the address of a message", text)
	}
	*a = Address{Partition: int(partition), Seq: seq, ID: id}
	return nil
}

// ParseID reads a message ID in upper or lower case, with or without hyphens.
func ParseID(text string) (id protocol.MessageID, ok bool) {
	bytes, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(text), "-", ""))
	if err != nil || len(bytes) != len(id) {
		return id, false
	}
	return protocol.MessageID(bytes), true
}
