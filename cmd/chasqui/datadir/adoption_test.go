package datadir

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
)

// files maps the paths of files to their contents.
type files map[string]string

func (f files) below(dir string) files {
	moved := files{}
	for name, content := range f {
		moved[path.Join(dir, name)] = content
	}
	return moved
}

func (f files) writeTo(t *testing.T, disk node.Disk) {
	for name, content := range f {
		require.NoError(t, disk.MakeDir(path.Dir(name)))
		require.NoError(t, identity.WriteFile(disk, name, []byte(content)))
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			require.NoError(t, disk.SyncDir(path.Dir(dir)))
		}
	}
}

func filesIn(t *testing.T, disk node.Disk, name string) files {
	children, err := disk.List(name)
	if err != nil {
		content, err := identity.ReadFile(disk, name, smallFileBytesMax)
		require.NoError(t, err)
		return files{name: string(content)}
	}
	found := files{}
	for _, child := range children {
		maps.Copy(found, filesIn(t, disk, path.Join(name, child)))
	}
	return found
}

func TestAnAdoptionSurvivesAPowerCutAtEveryStep(t *testing.T) {
	dev := files{"identity": "dev", "keyring": "keyring", "root-key": "root", "cluster.json": "dev's hosts",
		"pins": "pins", "keys/operator": "key", "metadata-1/journal/1.wal": "catalog", "backend-1/journal/1.wal": "slots"}
	machine := files{"identity": "all", "level": "12", "keyring": "keyring", "cluster.json": "machine",
		"host-key": "host key", "host-key.founders": "founders", "journal/1.wal": "catalog and slots"}
	adopt := func(disk *memdisk.Disk) {
		owner, err := identity.ReadFile(disk, identityFile, smallFileBytesMax)
		require.NoError(t, err)
		if string(owner) == "dev" {
			require.Subset(t, filesIn(t, disk, "."), dev, "dev has all its files until the commit")
			require.NoError(t, BeginAdoption(disk))
			files{"manifest.json": "backup"}.below(AdoptingBackup).writeTo(t, disk)
			machine.below(AdoptingNew).writeTo(t, disk)
			require.NoError(t, CommitAdoption(disk))
		}
		if _, err := disk.List(AdoptingDir); err != nil {
			require.ErrorIs(t, err, fs.ErrNotExist)
			return
		}
		require.NoError(t, FinishAdoption(disk))
	}
	want := dev.below(BeforeAdoptionDir)
	maps.Copy(want, machine)
	want["root-key"] = "root"
	want["notes.txt"] = "of the operator"

	disk := memdisk.New()
	dev.writeTo(t, disk)
	files{"notes.txt": "of the operator"}.writeTo(t, disk)
	random := rand.New(rand.NewPCG(1, 1))
	var crashed []*memdisk.Disk
	disk.SetFault(func(op memdisk.Op) error {
		if !strings.HasSuffix(op.Name, ".tmp") {
			crashed = append(crashed, disk.CrashLosingEverythingUnsynced(), disk.CrashKeepingEverything(),
				disk.Crash(random), disk.Crash(random))
		}
		return nil
	})
	adopt(disk)
	disk.SetFault(nil)
	for _, after := range append(crashed, disk.CrashLosingEverythingUnsynced()) {
		adopt(after)
		require.Equal(t, want, filesIn(t, after, "."))
	}
}
