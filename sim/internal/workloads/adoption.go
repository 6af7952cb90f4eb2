package workloads

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// ruleAdopted: "serve --adopt-dev" completes after any crash, and has all messages that "chasqui dev" has acknowledged.
// Until the commit, dev can still use the directory.
const ruleAdopted = "adoption-keeps"

const (
	// adoptedName is the machine's name, and adoptedEndpoint is the name under which its clients know adoptedAddress.
	adoptedName, adoptedEndpoint = "adopted", "adopted.chasqui.test"
	adoptedIP                    = "10.8.0.1"
	adoptedAddress               = adoptedIP + ":9324"
	// adoptionPatience bounds each start of the machine, and each wait for its end.
	adoptionPatience = time.Minute
)

// adoption runs "chasqui dev" on a machine beside the cluster, and lets "chasqui serve" adopt its data directory. It
// crashes the machine at the steps of the adoption, and repeats the command as the manual advises.
type adoption struct {
	harness.Base
	random    *rand.Rand
	machine   *cluster.Standalone
	mailboxes []*mailbox
	// mayBeCommitted is true once an attempt has come as far as the commit.
	mayBeCommitted bool
}

func (named) Adoption(b harness.Base) harness.Workload { return &adoption{Base: b} }

// Start starts the whole workload, which does not depend on the cluster.
func (w *adoption) Start() {
	w.random = w.World.Stream("adoption")
	w.machine = w.Cluster.NewStandalone(adoptedName, adoptedIP)
	w.World.SetName(adoptedEndpoint, adoptedAddress)
	for _, queue := range []string{"orders", "orders.fifo"} {
		w.mailboxes = append(w.mailboxes, &mailbox{queue: queue, call: w.call})
	}
	w.Go(ruleAdopted, "adoption", func() {
		if err := w.run(); err != nil {
			w.ViolateAlways(ruleAdopted, err.Error())
		}
		w.crash(world.CrashPower)
	})
}

func (w *adoption) run() error {
	if err := w.useDev(); err != nil {
		return err
	}
	if err := w.leaveUnadopted(); err != nil {
		return err
	}
	missed, err := w.crashAtSteps()
	if err != nil {
		return err
	}
	// The first start completes the adoption. The second shows that its result and a new message are durable.
	if err := w.startServe(); err != nil {
		return err
	}
	if err := w.mailboxes[0].send(0); err != nil {
		return fmt.Errorf("after the adoption: %w", err)
	}
	w.crash(world.CrashPower)
	if err := w.startServe(); err != nil {
		return err
	}
	if err := w.checkResult(); err != nil {
		return fmt.Errorf("after the adoption: %w", err)
	}
	if missed != nil {
		w.World.Fail(fmt.Errorf("an adoption was complete without the step %q: update adoptionSteps", missed.name))
	}
	return nil
}

// useDev lets dev store some messages, if it still accepts the directory, and then stops it or cuts its power.
func (w *adoption) useDev() error {
	err := w.start("dev", "--admin=")
	if err != nil && w.mayBeCommitted && w.isRejected() {
		return nil
	}
	if err != nil {
		return err
	}
	for _, b := range w.mailboxes {
		if err := w.fill(b); err != nil {
			return fmt.Errorf("chasqui dev: %w", err)
		}
	}
	if w.random.IntN(2) == 0 {
		w.crash(world.CrashPower)
		return nil
	}
	w.World.After(0, func() { w.machine.Host.Stop() })
	if !w.await(func() bool { return w.machine.End != nil }) {
		return errors.New("chasqui dev does not stop")
	}
	return nil
}

// isRejected reports whether the latest program has exited because the directory is not for it.
func (w *adoption) isRejected() bool {
	end := w.machine.End
	return end != nil && end.Crash == world.CrashNone && end.Code == cluster.ExitRefused
}

// fill adds messages of various sizes to a queue, deletes one, and leaves others in flight.
func (w *adoption) fill(b *mailbox) error {
	request := map[string]any{"QueueName": b.queue}
	if b.isFIFO() {
		request["Attributes"] = map[string]string{"FifoQueue": "true"}
	}
	if _, err := w.call("CreateQueue", request); err != nil {
		return err
	}
	for range 4 + w.random.IntN(8) {
		if err := b.send(1 << w.random.IntN(15)); err != nil {
			return err
		}
	}
	receipts, err := b.receive(3)
	if err != nil || len(receipts) == 0 { // the messages of a FIFO queue may still be in flight
		return err
	}
	return b.delete(receipts[0])
}

// leaveUnadopted sometimes starts serve without --adopt-dev, and sometimes stops an adoption as an operator would. Both
// must fail, and leave the directory to dev.
func (w *adoption) leaveUnadopted() error {
	switch w.random.IntN(4) {
	case 0:
		if err := w.start("serve", "--alone"); err == nil || !w.isRejected() {
			return errors.Join(errors.New("chasqui serve does not reject the directory without --adopt-dev"), err)
		}
	case 1:
		aim := &adoptionAim{target: stepBackUp}
		w.machine.OnDiskCall = func(call cluster.DiskCall) {
			if aim.isDue(call) {
				w.machine.OnDiskCall = nil
				w.World.After(0, func() { w.machine.Host.Stop() })
			}
		}
		if err := w.startServe(); err == nil || w.machine.End == nil || w.machine.End.Code != cluster.ExitError {
			return errors.Join(errors.New("an adoption that is stopped during its backup does not fail"), err)
		}
	default:
		return nil
	}
	w.Checked[ruleAdopted]++
	return w.useDev()
}

// crashAtSteps makes an attempt for each of some steps, and crashes it there. missed is a step that an attempt has not
// met although it was complete.
func (w *adoption) crashAtSteps() (missed *adoptionStep, err error) {
	for _, target := range drawAdoptionSteps(w.random) {
		how := world.CrashPower
		if w.random.IntN(4) == 0 { // the next attempt then sees what is not durable yet
			how = world.CrashKill
		}
		aim := &adoptionAim{target: target, calls: w.random.IntN(adoptionSteps[target].calls)}
		w.machine.OnDiskCall = func(call cluster.DiskCall) {
			if aim.isDue(call) {
				w.machine.Host.CrashAtCall(1, how)
			}
		}
		err := w.startServe()
		w.machine.OnDiskCall = nil
		if err == nil {
			w.crash(how)
			return &adoptionSteps[target], nil
		}
		if end := w.machine.End; end == nil || end.Crash != how {
			return nil, err
		}

		w.Checked[ruleAdopted]++
		w.mayBeCommitted = w.mayBeCommitted || aim.step >= stepCommit
		text := fmt.Sprintf("%s crashes during an adoption, which has begun to %s", adoptedName, adoptionSteps[aim.step].name)
		w.Cluster.Tell(nil, "log", text)
		if w.random.IntN(4) == 0 {
			if err := w.useDev(); err != nil {
				return nil, fmt.Errorf("%s: %w", text, err)
			}
		}
	}
	return nil, nil
}

func (w *adoption) startServe() error {
	return w.start("serve", "--alone", "--adopt-dev", "--self="+adoptedName, "--slots=2",
		fmt.Sprint("--segment-bytes=", w.Scenario.Topology.SegmentBytes))
}

// start starts a server, and waits until it says that it is ready.
func (w *adoption) start(command string, flags ...string) error {
	m := w.machine
	m.Start(append([]string{command, "--data=/data", "--listen=" + adoptedAddress, "--auth=off", "--allow-anyone"},
		flags...)...)
	w.await(func() bool { return m.End != nil || bytes.Contains(m.Output, []byte(cluster.ReadyPrefix)) })
	switch {
	case m.End != nil:
		return fmt.Errorf("chasqui %s exits with code %d: %s", command, m.End.Code, cluster.LastLine(string(m.Output)))
	case !bytes.Contains(m.Output, []byte(cluster.ReadyPrefix)):
		return fmt.Errorf("chasqui %s is not ready after %v: %s", command, adoptionPatience,
			cluster.LastLine(string(m.Output)))
	}
	return nil
}

// checkResult checks the messages, and that only the old files of dev are left of the adoption.
func (w *adoption) checkResult() error {
	for _, b := range w.mailboxes {
		w.Checked[ruleAdopted] += len(b.owed)
		if err := b.drain(w.Operator.Sleep); err != nil {
			return err
		}
	}
	var names []string
	for _, file := range w.machine.Disk.Files() {
		names = append(names, file.Name)
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, adoptingDirectory) }) {
		return fmt.Errorf("the directory %s is left", adoptingDirectory)
	}
	if !slices.Contains(names, beforeAdoptionDirectory+"/identity") {
		return fmt.Errorf("%s is no data directory of chasqui dev", beforeAdoptionDirectory)
	}
	return nil
}

func (w *adoption) crash(how world.CrashKind) {
	w.World.After(0, func() { w.machine.Host.Crash(how) })
	w.await(func() bool { return w.machine.End != nil })
}

// await reports whether a condition comes true within adoptionPatience.
func (w *adoption) await(isTrue func() bool) bool {
	for until := w.Operator.Now() + adoptionPatience; !isTrue() && w.Operator.Now() < until; {
		w.Operator.Sleep(cluster.ConsoleInterval)
	}
	return isTrue()
}

func (w *adoption) call(action string, request any) ([]byte, error) {
	return workload.Call(w.Operator, "adoption", adoptedEndpoint, nil, action, request, 0)
}
