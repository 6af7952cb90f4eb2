package queue

import "fmt"

// Delivery is the delivery guarantee of a queue.
//
//	             a second send     a receive                      a delete
//	             with the same                                    with an outdated handle
//	             deduplication ID
//	AtLeastOnce  a second message  hides the message for a time   deletes
//	AtMostOnce   a second message  removes the message            finds nothing
//	ExactlyOnce  no message        hides the message for a time   is rejected
//
// A FIFO queue always deduplicates and rejects outdated handles. AtLeastOnce and ExactlyOnce are therefore the same
// there, and with AtMostOnce a receive also removes the message.
//
// Redrive has no effect on messages that are delivered at most once, because none is received again. Messages that
// move here from another queue are deduplicated by their move numbers (redrive.go), not by deduplication IDs.
type Delivery uint8

// The delivery guarantees. The numbers are part of the command and snapshot formats.
const (
	// AtLeastOnce delivers a message again after each visibility timeout, until it is deleted.
	AtLeastOnce Delivery = iota
	// AtMostOnce removes a message when it is delivered. If the response does not reach the consumer, the message is lost.
	// A response that is lost between a backend and a frontend loses no message: the session caches it for the retry.
	AtMostOnce
	// ExactlyOnce stores a message once, however often it is sent within DedupMs. One consumer at a time holds the
	// message, and only this consumer can delete it.
	ExactlyOnce

	deliveryMax = ExactlyOnce
)

// String returns the name that test scripts and errors use.
func (d Delivery) String() string {
	names := [...]string{"at-least-once", "at-most-once", "exactly-once"}
	if int(d) < len(names) {
		return names[d]
	}
	return fmt.Sprintf("delivery(%d)", uint8(d))
}
