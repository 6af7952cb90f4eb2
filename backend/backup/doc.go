// Package backup makes an online backup of an installation in a directory or a bucket, and restores it into an empty
// installation.
//
// [Installation.Take] makes a backup. Until all slots are captured, no slot removes a message that it has moved to
// another queue (backend/queue/backup_pause.go), so no message is missed. [Installation.Restore] recreates the queues,
// and transfers the messages into them as slots do with dead letters. Each file acts as the origin of the moves, and a
// message's position in the file is its move number. So a repeated restore stores nothing twice. A queue opens for
// clients when it has all its messages (metadata/catalog/backup_import.go).
//
//	manifest.json     what belongs to the backup, with sizes, SHA-256, the keyring and a signature; written last
//	ID-queues         records of queues, topics, subscriptions, identities and data keys
//	ID-slot-0 ...     the messages of a slot
//	ID-log-7-0 ...    the messages that a partition of a log keeps
//
// A directory without a manifest is not a backup. Messages and secrets are encrypted. The keyring is included only
// if there is a passphrase that encrypts it (keyring.go).
//
// Reading order: take.go, save.go and gaps.go make a backup, survey.go reads it, and restore.go, queues.go, fill.go,
// lane.go and logs.go restore it. transit.go places the messages that were moving. manifest.go, catalog.go, keys.go
// and store.go have the format. rotate.go, turn.go, newest.go and place.go make, delete and find dated backups, and
// order.go orders those of different clusters. inspect.go says whether a restore could succeed, and watch.go reports
// that. series.go recognizes the backups of a clone, and guard.go bounds the wait for a hung mount. messages.go reads
// the messages without a cluster. Package backend/backup/s3 has the [Store] for buckets.
package backup
