// Package backup copies all that an installation has to a folder or a bucket while it serves, and restores it into an
// empty one.
//
// [Installation.Take] makes a backup. No slot removes a message that it has handed on until all slots are captured
// (backend/queue/pausemoves.go), so each message is in the backup. [Installation.Restore] creates the queues anew, and
// moves the messages into them as the slots do with dead letters. Each file is an origin, and the place of a message in
// it is the number of its move. So nothing is stored twice if a restoration is repeated. A queue opens for clients when
// it has all its messages (metadata/catalog/backup.go).
//
//	manifest.json     what belongs to the backup, with sizes, SHA-256 and a signature; written last
//	ID-queues         records of queues, topics, subscriptions, identities and data keys
//	ID-slot-0 ...     the messages of a slot
//	ID-log-7-0 ...    the messages that a partition of a log keeps
//
// Without its manifest a folder is no backup. Messages and secrets are encrypted, and the keyring is not there.
//
// Reading order: take.go and save.go make a backup, survey.go reads it, and restore.go, queues.go, lane.go and logs.go
// restore it. manifest.go, catalog.go, keys.go and store.go have the format. Package backend/backup/s3 has the [Store]
// for buckets.
package backup
