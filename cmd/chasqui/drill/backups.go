//go:build unix

package drill

import (
	"fmt"
	"path/filepath"
)

// AloneWithBackups starts a single machine with a data directory.
func (d *Drill) AloneWithBackups(data, flags string) {
	d.Setenv("CHASQUI_DATA", data)
	d.Start("alone", "serve --alone --self 127.0.0.1 --listen 127.0.0.1:9324 --admin 127.0.0.1:9325 --slots 1 "+
		"--auth off --data "+data+" "+flags+SmallJournal)
	d.AwaitCommand("queue create steady")
}

// GoodBackups waits until a directory has a number of good backups, and returns their directories.
func (d *Drill) GoodBackups(directory string, count int) (found []string) {
	d.Helper()
	d.Await(func() error {
		found, _ = filepath.Glob(directory + "/*/good")
		if len(found) != count {
			return fmt.Errorf("%s has the good backups %v", directory, found)
		}
		return nil
	})
	for i := range found {
		found[i] = filepath.Dir(found[i])
	}
	return found
}
