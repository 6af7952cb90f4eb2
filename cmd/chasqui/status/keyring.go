package status

import (
	"context"

	"chasqui/frontend/encryption"
	"chasqui/metadata"
	"chasqui/node/health"
)

// A copy of the keyring is fine if it can restore a backup that is made now, and the latest backup. A new backup is
// signed with the first key of a frontend, and has the catalog's data keys and secrets as they are encrypted now.
// Between the steps of a rotation these are different keys, and the latest backup may need a third one.

const (
	exportRemedy = "Make a copy with chasqui keyring export, keep it on another machine, and test it with " +
		"--keyring-copy and --passphrase."
	backupRemedy = "Make a new backup. Earlier backups need a copy of the keyring from their time, so keep that copy too."
)

// testedCopy is what the catalog says about the keyring of --keyring-copy, unless err is set.
type testedCopy struct {
	decryptsCatalog bool
	latestBackup    backupFit
	// inBackups is true if the latest backup and all later ones carry the keyring. It is set only without --keyring-copy.
	inBackups bool
	err       error
}

// backupFit says whether a keyring can restore the latest backup.
type backupFit int

const (
	noBackup backupFit = iota
	keysNotRecorded
	keysPresent
	keysMissing
)

// askAboutKeyring tests a copy. If that is nil, it finds out whether the backups carry the keyring.
func (s *survey) askAboutKeyring(ctx context.Context, client *metadata.Client, copied *encryption.Keyring) testedCopy {
	if copied != nil {
		return s.testCopy(ctx, client, copied)
	}
	backups, err := client.Backups(ctx)
	if err != nil {
		return testedCopy{err: err}
	}
	return testedCopy{inBackups: backups.Keyring.Passphrase.IsSet() && backups.Keyring.InLatestBackup}
}

// testCopy tries a keyring on the catalog, and compares it with the keys of the latest backup.
func (s *survey) testCopy(ctx context.Context, client *metadata.Client, keyring *encryption.Keyring) testedCopy {
	decrypts, err := keyring.DecryptsCatalog(ctx, client, s.now)
	tested := testedCopy{decryptsCatalog: decrypts, err: err}
	if err != nil {
		return tested
	}
	switch backups, err := client.Backups(ctx); {
	case err != nil:
		tested.err = err
	case backups.LatestMs == 0:
		tested.latestBackup = noBackup
	case len(backups.LatestFingerprints()) == 0:
		tested.latestBackup = keysNotRecorded
	case keyring.HasAll(backups.LatestFingerprints()):
		tested.latestBackup = keysPresent
	default:
		tested.latestBackup = keysMissing
	}
	return tested
}

func (s *survey) checkKeyring() Check {
	if s.copyHere {
		return todo("the copy is in the data directory, and would be lost with it", exportRemedy)
	}
	hasCopy := s.flags.KeyringCopy != ""
	ofFrontends := worst(s.frontends(), good(""), func(h *surveyedHost) Check {
		switch {
		case h.err == nil && !h.HasKeyring:
			return todo("messages are not encrypted", "Give all frontends the same --keyring (chasqui keyring --help).")
		case h.keyErr != nil:
			return unanswered(h.keyErr)
		}
		return todoIf(hasCopy && !h.keyIsCopied, "the copy lacks the key with which frontends encrypt", exportRemedy)
	})
	ofCopy := s.judgeWithoutCopy()
	if hasCopy {
		ofCopy = s.keyringCopy.judge()
	}
	if ofFrontends.Result == toDo || (ofFrontends.Result != fine && ofCopy.Result != toDo) {
		return ofFrontends
	}
	return ofCopy
}

func (s *survey) judgeWithoutCopy() Check {
	if check, found := s.finding(func(code health.Code) bool { return code == health.KeyringNotCopied }); found {
		return check
	}
	switch {
	case s.keyringCopy.err != nil:
		return unanswered(s.keyringCopy.err)
	case s.keyringCopy.inBackups:
		return good("the backups carry the keyring; test your passphrase with chasqui restore --check --passphrase")
	}
	return unseen("without a passphrase or a copy elsewhere, the loss of the machines makes all backups unreadable",
		"Run chasqui keyring set-passphrase, and make a backup. Or test an exported copy with --keyring-copy.")
}

func (c testedCopy) judge() Check {
	switch {
	case c.err != nil:
		return unanswered(c.err)
	case !c.decryptsCatalog:
		return todo("the copy cannot restore a new backup: the cluster's data is encrypted with a different key",
			exportRemedy)
	case c.latestBackup == keysMissing:
		return todo("the copy has the current key, but lacks a key that the latest backup needs", backupRemedy)
	case c.latestBackup == keysNotRecorded:
		return unseen("the copy has the current key, but the cluster has not recorded the keys of the latest backup",
			"Test that backup with chasqui restore --check --signed-with, or make a backup with this version.")
	}
	return good("the copy has the current key; keep it away from the cluster's machines")
}
