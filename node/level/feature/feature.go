// Package feature is the table of the changes since the last release that need a level (package level). Each constant
// is the lowest level at which its change is in force:
//
//	if p.level >= feature.ErasedBytes {
//
// After a release, its constants go, and the state machines keep their old rules in replay.go. The table is separate
// from package level because state machines import it, and they must not know the level of the binary.
package feature

// Level 14.
const (
	// TaggedFields lets the records of package queue end in a map of tagged fields. Backups may have them too.
	TaggedFields = 14
	// ErasedBytes lets a host that is short of space erase a number of bytes of kept messages, instead of a time span.
	ErasedBytes = 14
	// ForgottenHistory makes a backend host say until when it has forgotten the events of messages.
	ForgottenHistory = 14
	// KeptFailures lets a subscription keep the messages that it could not deliver.
	KeptFailures = 14
	// RemovedSubscriptions lets a topic remember the endpoints that were unsubscribed.
	RemovedSubscriptions = 14
	// ScopeChanges makes a change of DeduplicationScope take effect.
	ScopeChanges = 14
	// SealedPushURLs encrypts the tokens in the URL to which a queue pushes its messages.
	SealedPushURLs = 14
)
