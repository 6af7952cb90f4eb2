package source

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"

	"chasqui/frontend/protocol"
)

// At Amazon no two messages have one MessageId. A queue of chasqui can have an ID several times: two consumer groups of
// a log give one message to their dead-letter queue, a group reads its log again, or a message has moved to another
// chasqui and back. Its receipt handles tell these copies apart (frontend/receipt.go has their format).

// dedupKeyOf returns a key that is equal for all receives of a message, and unique among the source's messages.
func (c *client) dedupKeyOf(r *received, there settings) protocol.MessageID {
	id, more := parseID(r.MessageID), r.Attributes["DeadLetterQueueSourceArn"]
	if id.String() != r.MessageID { // other sources may count from 1 too
		more += c.queue
	}
	if position := positionOf(r.ReceiptHandle, c.isFIFO()); position != "" {
		// Another installation may have the same position. Without a leader, each host has its own first receive.
		if more = position; !there.leaderless() {
			more += r.Attributes["ApproximateFirstReceiveTimestamp"]
		}
	}
	if more == "" {
		return id
	}
	sum := sha256.Sum256([]byte(r.MessageID + "\n" + more))
	return protocol.MessageID(sum[:16])
}

// positionOf returns the queue, the partition and the sequence number in a receipt handle of chasqui, and "" for other
// handles. Messages of a FIFO queue change their partition when it is split, and keep their numbers.
func positionOf(handle string, fifo bool) string {
	const version, size = 1, 39
	token, err := base64.RawURLEncoding.DecodeString(handle)
	if err != nil || len(token) != size || token[0] != version {
		return ""
	}
	queue, partition, seq := token[1:9], token[9:11], token[11:19]
	if fifo {
		partition = nil
	}
	return strings.Join([]string{hex.EncodeToString(queue), hex.EncodeToString(partition), hex.EncodeToString(seq)}, "-")
}
