package health

import (
	"slices"

	"chasqui/node/level/feature"
)

// releasedCodes has the codes by the level of the first release that knew them. All supported releases know those of
// row 0. A new code needs no entry until it is released.
var releasedCodes = [...][]Code{
	0: {CellForgotten, CellSilent, CellsFull, CertificateEnded, CertificateEnds, CertificateRefused, ClockOffset,
		ConnectionsFull, DiskFull, DiskLow, FollowerLags, Founding, HostDown, HostRefused, KeyRefused,
		KeyServiceFails, KnownUnsaved, LeaderDoubted, MemoryFull, MemoryLow, MessagesLocked, MessagesMissing,
		MetadataUnreachable, NoFrontend, NoLeader, NotReady, PinsUnreadable, Rejoining, ReplicaMissing, Shortage,
		SlotsUnassigned, SnapshotFails, StateMismatch, SyncSlow, VIPNotTaken, VIPUnheld},
	6: {ConnectionsLow, DataLost, PolicyKeyUnknown},
	7: {PushStopped, TopicRefused},
	8: {GroupStopped, ReceivesFail, SendsFail, SourceFails, TopicLost},
	9: {CellIncomplete, ClientDenied, ClientKeyRefused, ClientRefused, ClientThrottled, DeliveryFails,
		DeliveryWaits, HostRevoked, IssuerUnreadable, RestoreUnfinished, SecretLost},
	10: {AddressLost, CapReached, CatalogRewound, LinkBroken, PolicyOutdated},
	11: {AloneOutdated, BackupFails, CapNear, CopyIncomplete, DeliveryMoved, HostRestarts, LayoutUnsafe, LimitAhead,
		LogStalled, NameUnresolved, ReadsFail, SendsDeduplicated, SubscriptionFull, TopicUnheard, WebhookRefused},
	12: {BackupLost, BackupSameDisk, FilesLost, KeyringFileLost},
}

// Level returns the lowest level of a program that knows the code.
func (c Code) Level() int {
	for level, codes := range releasedCodes {
		if slices.Contains(codes, c) {
			return level
		}
	}
	return len(releasedCodes)
}

// waitsAt reports whether hosts withhold the code in a cluster of a level. Earlier programs take an unknown code for
// critical, so a harmless problem would stop an upgrade.
func (c Code) waitsAt(level int) bool {
	return c.Severity() == Notice && level < feature.HealthNotices ||
		!c.Unhealthy() && !c.IsPastLoss() && level < c.Level()
}
