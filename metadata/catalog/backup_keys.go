package catalog

import "slices"

// Messages in a backup are encrypted, and a restore needs the matching keys of the keyring (the installation's file of
// master keys). The catalog records the fingerprints of these keys for each of its latest backups. So "chasqui
// check" can test a copy of the keyring without access to the backups.

// fingerprintsBytesMax is enough for the concatenated fingerprints of all keys of a keyring.
const fingerprintsBytesMax = 512

// noteFingerprints stores fingerprints in a backup's entry in b.Written, the list of the latest backups that this
// cluster has made (the newest first). Empty fingerprints are ignored.
func (b *Backups) noteFingerprints(id uint64, fingerprints []byte) {
	b.Written = slices.Clone(b.Written) // snapshots share the old list
	for i := range b.Written {
		if b.Written[i].ID == id && len(fingerprints) > 0 {
			b.Written[i].Fingerprints = fingerprints
		}
	}
}

// LatestFingerprints returns the fingerprints of the keys that a restore may need, or nothing if they are unknown.
//
// These are the keys of the latest backup that this cluster has written, plus those of the newest backup that an
// inspection has found in a destination. The two backups differ if the latest one has vanished, or was written to a
// destination that is not inspected.
func (b *Backups) LatestFingerprints() []byte {
	if len(b.Written) == 0 {
		return nil
	}
	ofLatestWritten := b.Written[0].Fingerprints
	// Each report describes the newest backup in one destination. LatestMs is when the newest of all backups began.
	for _, report := range b.Reports {
		if report.Backup == 0 || report.BeganMs < b.LatestMs {
			continue // this destination has no backup, or only an older one
		}
		at := slices.IndexFunc(b.Written, func(w WrittenBackup) bool { return w.ID == report.Backup })
		if at < 0 || len(b.Written[at].Fingerprints) == 0 {
			return nil // the keys of that backup are unknown
		}
		return slices.Concat(b.Written[at].Fingerprints, ofLatestWritten)
	}
	return ofLatestWritten
}
