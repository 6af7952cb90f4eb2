package consequence

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// A subscription that a file declares and a topic lacks is either new, or was removed after the file was written. Only
// the topic can know which, because a machine that starts may have replaced another one.
//
// Each publish reads the record of its topic, so the memory must be small. And it must never forget, or a start would
// bring a subscriber back. So it is a Bloom filter. Its errors are on the safe side: a start may take a new subscriber
// for a removed one, and leave it to "chasqui queue apply". That happens to 1 of 13,000 new subscribers after 100
// different removals, and to 1 of 7 after 1,000.
//
// Nothing needs to leave the filter, because it is consulted only while there is no subscription.

// RemovedAttribute is the setting of a topic that has the filter, in base64.
const RemovedAttribute = "ChasquiRemovedSubscribers"

const (
	removedBits   = 4096
	removedHashes = 4
)

// subscriberKey returns the same text for all spellings of an endpoint: "ACCOUNT:NAME" for the ARN of a queue.
func subscriberKey(endpoint string) string {
	if strings.HasPrefix(endpoint, "arn:") {
		return accountInARN(endpoint) + ":" + nameIn(endpoint)
	}
	return WithoutPassword(endpoint)
}

// bitsOf returns the bits of the filter that stand for an endpoint.
func bitsOf(endpoint string) (bits [removedHashes]uint16) {
	sum := sha256.Sum256([]byte(subscriberKey(endpoint)))
	for i := range bits {
		bits[i] = binary.BigEndian.Uint16(sum[2*i:]) % removedBits
	}
	return bits
}

// WithRemoved returns the RemovedAttribute of a topic after the removal of a subscriber.
func WithRemoved(attribute, endpoint string) string {
	filter := make([]byte, removedBits/8)
	stored, _ := base64.StdEncoding.DecodeString(attribute) // only this function writes it
	copy(filter, stored)
	for _, bit := range bitsOf(endpoint) {
		filter[bit/8] |= 1 << (bit % 8)
	}
	return base64.StdEncoding.EncodeToString(filter)
}

// WasRemoved reports whether a topic with a RemovedAttribute may have had a subscriber.
func WasRemoved(attribute, endpoint string) bool {
	return WithRemoved(attribute, endpoint) == attribute
}
