package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
)

// Which backups in the destination could a restore use? This file reads their files itself, and imports none of the
// product's code, so that a mistake in the product's judgement cannot hide a loss.

// datedBackup is a directory in the destination. Its name is TIME-SERIES-SERIAL.
type datedBackup struct {
	name, series string
	serial       uint64
	// created is the true time at which a machine first made the directory. The time in its name may be wrong.
	created time.Duration
}

func newDatedBackup(name string, created time.Duration) datedBackup {
	b := datedBackup{name: name, created: created}
	if parts := strings.Split(name, "-"); len(parts) > 2 {
		b.series = parts[len(parts)-2]
		b.serial, _ = strconv.ParseUint(parts[len(parts)-1], 10, 64) // 0 for a directory of another kind
	}
	return b
}

// isOlderThan reports whether a backup certainly has older data than another. A machine that is paused after its
// capture makes its directory late, so the order of the turns must agree with the order of the directories.
func (b datedBackup) isOlderThan(other datedBackup) bool {
	return b.created < other.created && (b.series != other.series || b.serial <= other.serial)
}

// listedFile is a file as a manifest describes it.
type listedFile struct{ Name, SHA256 string }

// isRestorable reports whether a backup is marked as good, leaves nothing out, and has all its files intact.
func isRestorable(read func(name string) ([]byte, error), backup string) bool {
	directory := path.Join(cluster.DestinationDirectory, backup)
	if _, err := read(path.Join(directory, cluster.GoodMark)); err != nil {
		return false
	}
	var manifest struct {
		Catalog     listedFile
		Slots, Logs []listedFile
		LeftOut     []string `json:"left_out"`
		Gaps        []json.RawMessage
	}
	text, err := read(path.Join(directory, "manifest.json"))
	if err != nil || json.Unmarshal(text, &manifest) != nil || len(manifest.LeftOut)+len(manifest.Gaps) > 0 {
		return false
	}
	for _, file := range slices.Concat(manifest.Slots, manifest.Logs, []listedFile{manifest.Catalog}) {
		content, err := read(path.Join(directory, file.Name))
		sum := sha256.Sum256(content)
		if err != nil || hex.EncodeToString(sum[:]) != file.SHA256 {
			return false
		}
	}
	return true
}
