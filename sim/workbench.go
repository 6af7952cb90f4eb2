package sim

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/sim/disk"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// folder is a copy of a host's data folder, as the end of its process would leave it.
type folder struct {
	of    *member
	image *disk.Image
}

func folderOf(m *member) folder { return folder{m, m.disk.Image()} }

// path is where the folder is on a workbench.
func (f folder) path() string { return "/data/" + f.of.spec.Name }

// hasJournal reports whether a host has stored anything.
func (m *member) hasJournal() bool {
	if m.disk == nil {
		return false
	}
	for _, file := range m.disk.Files() {
		if strings.HasSuffix(file.Name, ".wal") {
			return true
		}
	}
	return false
}

// workbench is a machine to which an operator brings data folders, for one command. No fault touches it.
type workbench struct {
	run  *run
	disk *disk.Disk
	name string
}

// resultFolder is the folder of a workbench that its command writes.
const resultFolder = "result"

func (r *run) newWorkbench(folders []folder) *workbench {
	r.workbenches++
	w := &workbench{run: r, name: fmt.Sprint("workbench-", r.workbenches)}
	w.disk = disk.New(r.world.Stream("disk/"+w.name), disk.DefaultConfig())
	for _, f := range folders {
		if err := w.disk.PutImage(f.of.spec.Name, f.image); err != nil {
			r.world.Fail(fmt.Errorf("bring the folder of %s to %s: %w", f.of.spec.Name, w.name, err))
		}
	}
	return w
}

// execute runs a command. Then the machine loses power, so that done finds only what the command has made durable. A
// command that changes a file outside of resultFolder breaks the rule.
func (w *workbench) execute(rule string, args []string, done func(end workload.Ending)) {
	r, before, said := w.run, w.disk.Files(), []byte(nil)
	spec := world.HostSpec{Name: w.name, IP: fmt.Sprint("10.9.0.", r.workbenches), Disk: w.disk}
	spec.Output = func(_ *world.Host, _ int32, p []byte) {
		if r.options.Log != nil {
			r.options.Log(r.world.Now(), w.name, p)
		}
		said = append(said, p[:min(len(p), saidMax-len(said))]...)
	}
	spec.Ended = func(_ *world.Host, end world.End) {
		if r.finished {
			return
		}
		r.checked[rule]++
		after := w.disk.Files()
		for _, file := range before {
			if !slices.Contains(after, file) {
				r.reportViolation(rule, fmt.Sprintf("%q has changed %s", words(args), file.Name))
			}
		}
		w.disk.Crash(r.random, disk.EverythingUnsyncedLost)
		r.addTimelineEvent(nil, "log", fmt.Sprintf("%q ends with code %d: %s", strings.Join(args, " "), end.Code,
			lastLine(string(said))))
		r.world.After(0, func() { done(workload.Ending{Exited: true, Code: int(end.Code), Said: string(said)}) })
	}
	program := r.program
	if r.scenario.Versions == scenario.VersionNext && r.other() != nil { // only the later version reads all levels
		program = r.other()
	}
	err := r.world.AddHost(spec).Boot(func(h *world.Host) (world.Guest, error) {
		return program.Start(h, wasi.Options{Args: args, Env: []string{"TZ=UTC", "GOGC=" + collectAt},
			MemoryLimitPages: memoryPages})
	})
	if err != nil {
		r.world.Fail(err)
	}
}
