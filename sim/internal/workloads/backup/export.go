package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// In some runs (Scenario.ExportAt) an operator copies the data folders at one moment, and runs "chasqui export" on the
// copies. The cluster goes on, and so the history shows what was in it at that moment.

// ruleExport: the folders of most hosts of each slot give all messages that were acknowledged and not deleted, as they
// were sent. The command changes nothing in them.
const ruleExport = "export-true"

// fileNameMax is the longest name of a file on real disks, in bytes. Simulated disks have no such limit.
const fileNameMax = 255

// export is what the command has written.
type export struct {
	at  time.Duration
	end workload.Ending
	// sound says that no fault has touched the data in the folders.
	sound bool
	// Damaged and Queues are from the output.
	Damaged []string
	Queues  []exportedQueue
	files   map[string][]byte
}

type exportedQueue struct {
	Account, Queue, File   string
	Messages, Sealed, Kept int
}

// hasRightCode reports whether the exit code agrees with the output about kept messages, which an export leaves out.
func (e *export) hasRightCode() bool {
	if slices.ContainsFunc(e.Queues, func(q exportedQueue) bool { return q.Kept > 0 }) {
		return e.end.Code == cluster.ExitIncomplete || e.end.Code == cluster.ExitError
	}
	return e.end.Code <= cluster.ExitError
}

// Export runs "chasqui export" on copies of the data folders, and checks its files.
type Export struct {
	harness.Base
	exported  *export // nil until the command has ended
	recovered bool
}

// Watch schedules the export.
func (w *Export) Watch() {
	if at := w.Scenario.ExportAt; at > 0 {
		w.World.At(at, w.export)
	}
}

// export copies the folders, and runs the command. One backend host may be left out if the others have lost nothing.
func (w *Export) export() {
	var stores, catalogs []cluster.Folder
	e := &export{at: w.World.Now(), sound: true, files: map[string][]byte{}}
	for _, m := range w.Cluster.Members {
		e.sound = e.sound && (m.Disk == nil || m.Harm != cluster.Damaged && !m.Rejoin && m.Image == nil &&
			len(m.Disk.Damages()) == 0)
		switch {
		case !m.HasJournal():
		case m.Spec.Has(scenario.RoleBackend):
			stores = append(stores, cluster.FolderOf(m))
		default:
			catalogs = append(catalogs, cluster.FolderOf(m))
		}
	}
	random := w.World.Stream("export")
	random.Shuffle(len(stores), func(i, j int) { stores[i], stores[j] = stores[j], stores[i] })
	if len(stores) < 3 || w.Faults.FolderSetAside() { // the only copy may be in a folder set aside
		if w.recovered {
			w.FailPreparation(ruleExport, "the export has not begun",
				"fewer than three backend hosts have their data directories")
		} else {
			w.World.After(time.Second, w.export)
		}
		return
	}
	if e.sound && random.IntN(4) > 0 {
		stores = stores[1:]
	}
	bench := w.Cluster.NewWorkbench(slices.Concat(stores, catalogs))
	args := []string{"chasqui", "export", stores[0].Path(), "/data/" + cluster.ResultFolder, "--output=json"}
	for _, f := range stores[1:] {
		args = append(args, "--also="+f.Path())
	}
	for _, f := range catalogs {
		args = append(args, "--catalog="+f.Path())
	}
	if w.Scenario.Topology.Protected {
		w.Cluster.Put(bench.Disk, bench.Name, map[string][]byte{cluster.KeyringName: w.Cluster.Files.LatestKeyring})
		args = append(args, "--keyring=/data/"+cluster.KeyringName)
	}
	bench.Execute(ruleExport, args, func(end workload.Ending) {
		for _, file := range bench.Disk.Files() {
			if name, ok := strings.CutPrefix(file.Name, cluster.ResultFolder+"/"); ok && !file.Folder {
				e.files[name], _ = bench.Disk.Get(file.Name) // a file that cannot be read lacks its messages
			}
		}
		if e.end, w.exported = end, e; w.recovered {
			w.compare(e)
		}
	})
}

// exportedMessage is what the rule reads of a line.
type exportedMessage struct{ ID, Body, Group string }

// Recovered judges the export. If the command still runs, the export is judged when the command ends.
func (w *Export) Recovered() {
	if w.recovered = true; w.exported != nil {
		w.compare(w.exported)
	}
}

// compare compares the files with the history and the ledger.
func (w *Export) compare(e *export) {
	wrong := func(format string, values ...any) {
		w.Violate(ruleExport, fmt.Sprintf("the export of %v: ", e.at)+fmt.Sprintf(format, values...))
	}
	history, queues := w.Recorder.History(), w.Scenario.Workload.Described()
	if !slices.ContainsFunc(history, func(op linearizability.Operation) bool {
		return op.Kind == linearizability.CreateQueue && op.Outcome == linearizability.OK && op.Return < int64(e.at)
	}) && e.end.Code == cluster.ExitError {
		return // the cluster may not have been founded yet
	}
	_, text, _ := strings.Cut("\n"+e.end.Said, "\n{\n")
	if json.NewDecoder(strings.NewReader("{"+text)).Decode(e) != nil || !e.hasRightCode() {
		wrong("the command exits with code %d: %s", e.end.Code, cluster.Excerpt(e.end.Said))
		return
	}
	sends := map[string]*linearizability.Operation{}
	for i := range history {
		if op := &history[i]; op.Kind == linearizability.Send && op.Call <= int64(e.at)+int64(time.Millisecond) &&
			(op.Outcome != linearizability.Failed || op.Tries > 1) {
			sends[op.Body] = op
		}
	}
	found, tokens, sealed := map[string]int{}, map[string]bool{}, false
	for _, q := range e.Queues {
		lines := slices.Collect(bytes.Lines(e.files[q.File]))
		if len(lines) != q.Messages {
			wrong("%s has %d lines, but the command reports %d", path.Base(q.File), len(lines), q.Messages)
		}
		if len(path.Base(q.File)) > fileNameMax {
			wrong("no real disk accepts the name %s", q.File)
		}
		_, ofHistory := queues[q.Queue]
		sealed = sealed || q.Sealed > 0
		for _, line := range lines {
			var m exportedMessage
			if err := json.Unmarshal(line, &m); err != nil {
				wrong("a line of %s is not JSON: %v", q.File, err)
			}
			w.Checked[ruleExport]++
			if !ofHistory {
				for _, token := range workload.BodiesIn([]byte(m.Body)) {
					tokens[token] = true
				}
				continue
			}
			found[m.ID]++
			token, intact := workload.TokenOf(m.Body)
			if op := sends[token]; !intact || op == nil || op.Group != m.Group ||
				op.Queue != q.Queue && !receivesMoves(w.Run, q.Queue) {
				wrong("%s has message %s of group %q with the body %.60q, which was not sent", q.Queue, m.ID, m.Group, m.Body)
			}
		}
	}
	// The command names what it cannot put together from a backlog that has rotted on all hosts.
	if len(e.Damaged) > 0 && slices.Contains(w.Scenario.Kinds(), scenario.BacklogRot) {
		return
	}
	compareCopy(w.Base, history, found, &copied{rule: ruleExport, name: fmt.Sprintf("the export of %v", e.at),
		began: int64(e.at), ended: int64(e.at + time.Millisecond), // the recorder's clock may be some nanoseconds ahead
		keeps: w.exportKeeps,
		exact: func(queue string) bool { return e.sound && w.keepsInPlace(queue) },
	})
	if sealed && w.Scenario.Workload.Network.NeedsKey() { // the command does not ask the key service
		return
	}
	for _, token := range w.Clients.Inside(e.at) {
		if w.Checked[ruleExport]++; !tokens[token] {
			wrong("no file has %s, which was acknowledged before and delivered later", token)
		}
	}
}

// exportKeeps reports whether the folders of most hosts have all that a queue has acknowledged.
func (w *Export) exportKeeps(queue string) bool {
	plan := &w.Scenario.Workload
	synchronous := func(name string) bool {
		return !slices.ContainsFunc(plan.Queues, func(q workload.Queue) bool { return q.Name == name && q.Asynchronous })
	}
	fetched := func(p workload.Producer) bool { return p.Queue == queue && p.Source != nil }
	return keepsMessagesWith(w.Run, queue, synchronous) && !slices.ContainsFunc(plan.Producers, fetched)
}

// receivesMoves reports whether messages may come to a queue of the history from another queue.
func receivesMoves(r *kernel.Run, queue string) bool {
	for _, other := range r.Scenario.Workload.Described() {
		if other.DeadLetter == queue || slices.Contains(other.MovesTo, queue) {
			return true
		}
	}
	return false
}

// keepsInPlace reports whether a queue has a leader, and its messages do not move. A queue keeps a message that has
// moved until it learns of that, so an export may have it after its delete.
func (w *Export) keepsInPlace(queue string) bool {
	q := w.Scenario.Workload.Described()[queue]
	return !q.Leaderless && q.DeadLetter == "" && len(q.MovesTo) == 0
}
