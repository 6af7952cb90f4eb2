package cluster

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/sim/disk"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Folder is a copy of a host's data folder, as the end of its process would leave it.
type Folder struct {
	Of    *Member
	image *disk.Image
}

// FolderOf copies a host's data folder.
func FolderOf(m *Member) Folder { return Folder{m, m.Disk.Image()} }

// Path is where the folder is on a workbench.
func (f Folder) Path() string { return "/data/" + f.Of.Spec.Name }

// HasJournal reports whether a host has stored anything.
func (m *Member) HasJournal() bool {
	if m.Disk == nil {
		return false
	}
	for _, file := range m.Disk.Files() {
		if strings.HasSuffix(file.Name, ".wal") {
			return true
		}
	}
	return false
}

// Workbench is a machine to which an operator brings data folders, for one command. No fault touches it.
type Workbench struct {
	cluster *Cluster
	Disk    *disk.Disk
	Name    string
}

// ResultFolder is the folder of a workbench that its command writes.
const ResultFolder = "result"

// NewWorkbench returns a machine that has the folders.
func (c *Cluster) NewWorkbench(folders []Folder) *Workbench {
	c.workbenches++
	w := &Workbench{cluster: c, Name: fmt.Sprint("workbench-", c.workbenches)}
	w.Disk = disk.New(c.World.Stream("disk/"+w.Name), disk.DefaultConfig())
	for _, f := range folders {
		if err := w.Disk.PutImage(f.Of.Spec.Name, f.image); err != nil {
			c.World.Fail(fmt.Errorf("copy the data directory of %s to %s: %w", f.Of.Spec.Name, w.Name, err))
		}
	}
	return w
}

// Execute runs a command. Then the machine loses power, so that done finds only what the command has made durable. A
// command that changes a file outside of ResultFolder breaks the rule.
func (w *Workbench) Execute(rule string, args []string, done func(end workload.Ending)) {
	c, before, said := w.cluster, w.Disk.Files(), []byte(nil)
	task := c.BeginTask(rule, CommandName(args))
	spec := world.HostSpec{Name: w.Name, IP: fmt.Sprint("10.9.0.", c.workbenches), Disk: w.Disk}
	spec.Output = func(_ *world.Host, _ int32, p []byte) { said = c.keepOutput(w.Name, said, p) }
	spec.Ended = func(_ *world.Host, end world.End) {
		if c.Finished {
			return
		}
		c.Checked[rule]++
		after := w.Disk.Files()
		for _, file := range before {
			if !slices.Contains(after, file) {
				c.Violate(rule, fmt.Sprintf("%q has changed %s", CommandName(args), file.Name))
			}
		}
		w.Disk.Crash(c.Random, disk.EverythingUnsyncedLost)
		c.Tell(nil, "log", fmt.Sprintf("%q exits with code %d: %s", strings.Join(args, " "), end.Code,
			LastLine(string(said))))
		c.World.After(0, func() {
			task.End()
			done(workload.Ending{Exited: true, Code: int(end.Code), Said: string(said)})
		})
	}
	program := c.Versions.program
	// only the later version reads all levels
	if c.Scenario.Versions == scenario.VersionNext && c.Versions.Other() != nil {
		program = c.Versions.Other()
	}
	c.launch(c.World.AddHost(spec), program, args, []string{"TZ=UTC", "GOGC=" + collectAt})
}
