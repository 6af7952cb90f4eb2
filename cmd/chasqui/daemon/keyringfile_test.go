//go:build unix

package daemon_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/drill"
)

const keyringFileLost = "keyring-file-lost"

// keyringStaysQuiet fails if a lost keyring file is reported after a time in which hosts would notice one.
func keyringStaysQuiet(d *drill.Drill) {
	d.Helper()
	time.Sleep(30 * time.Second)
	require.NotContains(d, d.Said("status"), keyringFileLost)
}

func TestEveryMachineWritesItsLostKeyringAgain(t *testing.T) {
	drill.Run(t, keyringFileLost, func(d *drill.Drill) {
		d.Found(3, "")
		original := d.Read("127.0.0.1/keyring")
		d.Run("keyring create other")
		require.NoError(d, os.Remove("127.0.0.1/keyring"))
		d.Write("127.0.0.2/keyring", "")
		d.Write("127.0.0.3/keyring", d.Read("other"))
		time.Sleep(30 * time.Second)
		said := d.Said("status")
		for _, text := range []string{"is missing", "cannot be read", "lacks a key"} {
			require.Contains(d, said, text)
		}
		d.Appears()
		d.Follow("keyring save", "")
		for i := range hosts.Founders {
			require.Equal(d, original, d.Read(fmt.Sprintf("127.0.0.%d/keyring", i+1)))
		}
		kept, err := filepath.Glob("127.0.0.3/*keyring-*")
		require.NoError(d, err)
		require.Len(d, kept, 1)
		require.Equal(d, d.Read("other"), d.Read(kept[0]))
		d.Ends()
	})
}

func TestAFrontendWritesItsKeyringElsewhereOnlyIfTheFileIsLost(t *testing.T) {
	drill.Run(t, keyringFileLost, func(d *drill.Drill) {
		const save = "keyring save --to rescued --control 127.0.0.1:9341"
		d.Roles(1, 1, "")
		require.Contains(d, d.Run(save), "is intact")
		require.NoFileExists(d, "rescued")

		original := d.Read("keyring")
		d.Write("keyring", original[:len(original)-9])
		d.Appears()
		d.Write("rescued", "another file")
		require.Contains(d, d.Said(save), "exists already")
		require.NoError(d, os.Remove("rescued"))
		d.Run(save)
		d.Run(save)
		require.Equal(d, original, d.Read("rescued"))
		d.Appears()
		require.NoError(d, os.Rename("rescued", "keyring"))
		d.Ends()

		// The repair of a frontend that has started with the wrong keyring is not a loss.
		d.Run("keyring create other")
		d.Restart("frontend-1", "--keyring other")
		time.Sleep(drill.Step)
		d.Write("other", original)
		keyringStaysQuiet(d)
	})
}

// At each step of a rotation, check must agree with "restore --check" about each copy, and no file counts as lost.
func TestCheckAcceptsOnlyAKeyringCopyThatRestoresTheBackups(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("--auth on")
		d.Run("queue create q")
		d.Run("msg send q kept") // a restore needs only the data keys of its messages
		var copies []string
		backups := 0
		backUp := func() {
			backups++
			d.Run(fmt.Sprint("backup backup-", backups))
		}
		restores := func(copy string) bool {
			command := fmt.Sprintf("restore backup-%d --check --signed-with %s", backups, copy)
			return d.Execute(d.Context(), command, io.Discard, io.Discard) == nil
		}
		compare := func(step string) {
			isFine, restoresLatest := map[string]bool{}, map[string]bool{}
			for _, copy := range copies {
				lines, _ := d.Check("--keyring-copy " + copy)
				isFine[copy], restoresLatest[copy] = lines["keyring"].Result == "fine", restores(copy)
			}
			backUp()
			for _, copy := range copies {
				require.Equal(d, restoresLatest[copy] && restores(copy), isFine[copy], "%s after %s", copy, step)
			}
		}
		change := func(step string) {
			d.Run("keyring " + step + " dev/keyring")
			copies = append(copies, "copy-after-"+step)
			d.Write("copy-after-"+step, d.Read("dev/keyring"))
			keyringStaysQuiet(d)
		}
		restart := func() {
			d.Restart("dev", "")
			d.AwaitCommand("queue ls")
		}
		copies = append(copies, "first-copy")
		d.Write("first-copy", d.Read("dev/keyring"))
		backUp()
		change("add")
		restart()
		compare("add and a restart")
		change("rotate")
		compare("rotate")

		// The frontend still encrypts with the key of the first copy, but the catalog needs the next key.
		d.Write("dev/keyring", d.Read("first-copy"))
		time.Sleep(30 * time.Second)
		require.Contains(d, d.Said("status"), keyringFileLost)
		d.Write("dev/keyring", d.Read("copy-after-rotate"))

		restart()
		change("forget")
		compare("forget")
		compare("forget and a backup")
	})
}
