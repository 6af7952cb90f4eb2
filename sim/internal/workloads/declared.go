package workloads

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// ruleDeclared: a machine that says that it is ready has its declared queues with their settings, and a restart that
// changes these settings loses no message.
const ruleDeclared = "declared-queues-exist"

const (
	// All machines declare sharedQueue and its dead-letter queue. Each machine also declares a queue of its own.
	sharedQueue, sharedDeadLetters = cluster.DeclaredPrefix + "orders", cluster.DeclaredPrefix + "dead-letters"
	// declarationFormat has the name of the machine's queue, its visibility timeout, and a tag for this start.
	declarationFormat = `queues:
  ` + sharedQueue + `:
    visibilityTimeout: 20s
    dlq: {name: ` + sharedDeadLetters + `, maxReceives: 1000}
  %s:
    visibilityTimeout: %ds
    tags: {%s: declared}
`
	// A machine's queue has firstVisibility seconds at its first start, and laterVisibility from then on.
	firstVisibility, laterVisibility = 30, 45
	// startTags is how many different tags a machine uses. A queue can have 50.
	startTags = 40
	// readyDelayMax is after how long a machine may be ready without its declared queues, as docs/queue-files.md says.
	readyDelayMax = 70 * time.Second
	// readyInterval is the interval at which a machine that has started is asked whether it is ready.
	readyInterval = 100 * time.Millisecond
)

// declaredQueues starts each machine of "chasqui serve" with a queue file, which differs at each start.
type declaredQueues struct {
	harness.Base
	starts    map[*cluster.Member]*declaredStart // the latest of each machine
	mailboxes []*mailbox
	checking  int  // threads that check a start
	ended     bool // machines start without a file
}

// declaredStart is one start of a machine.
type declaredStart struct {
	machine *cluster.Member
	number  int // from 1
	// isExcused is true if the machine has warned that it lacks the queues, for a reason that the manual gives.
	isExcused bool
	isReady   bool
}

func (s *declaredStart) queue() string { return cluster.DeclaredPrefix + s.machine.Spec.Name }
func (s *declaredStart) tag() string   { return fmt.Sprint("start-", s.number%startTags) }

func (s *declaredStart) visibility() int {
	if s.number == 1 {
		return firstVisibility
	}
	return laterVisibility
}

// endpoint is a name that leads only to the machine.
func (s *declaredStart) endpoint() string { return s.machine.Spec.Name + "." + cluster.Endpoint }

func (named) DeclaredQueues(b harness.Base) harness.Workload {
	return &declaredQueues{Base: b, starts: map[*cluster.Member]*declaredStart{}}
}

// Attach follows the starts of the machines.
func (w *declaredQueues) Attach() {
	hooks := &w.Cluster.Hooks
	hooks.Starting = append(hooks.Starting, w.declare)
	hooks.Logged = append(hooks.Logged, w.noteExcuse)
	hooks.Announced = append(hooks.Announced, func(m *cluster.Member) {
		if start := w.starts[m]; start != nil {
			w.World.After(0, func() { w.Operator.Go("declared-queues", func() { w.checkReady(start) }) })
		}
	})
}

// declare writes the file for a machine's next start, and returns its flag. A tiebreaker gets the flag too.
func (w *declaredQueues) declare(m *cluster.Member) (args []string) {
	if w.ended || !m.Spec.Has(scenario.RoleServe) {
		return nil
	}
	start := &declaredStart{machine: m, number: 1}
	if previous := w.starts[m]; previous != nil {
		start.number = previous.number + 1
	}
	w.starts[m] = start
	if !m.Spec.Tiebreaker {
		w.World.SetName(start.endpoint(), m.Spec.HTTP())
		w.Operator.Go("declared-queues", func() { w.pollReadiness(start) })
	}
	file := fmt.Appendf(nil, declarationFormat, start.queue(), start.visibility(), start.tag())
	return []string{"--queues=" + w.Cluster.Files.PutSetting(m, "queues.yaml", file)}
}

func (w *declaredQueues) noteExcuse(m *cluster.Member, fields map[string]string) {
	start := w.starts[m]
	if start == nil {
		return
	}
	switch message := fields["msg"]; {
	case strings.HasPrefix(message, "the declared queues are not created at a first start with an existing keyring"):
		start.isExcused = w.Cluster.Files.ProvidesKeyring() || start.number > 1 // an earlier start may have stored one
	case strings.HasPrefix(message, "the machine is ready, but some declared queues are missing"):
		start.isExcused = w.World.Now()-m.StartedAt > readyDelayMax
	}
}

// isCurrent reports whether a start is its machine's latest, and is still being checked.
func (w *declaredQueues) isCurrent(start *declaredStart) bool {
	return !w.ended && w.starts[start.machine] == start
}

// pollReadiness asks /readyz until the machine says that it is ready, there or in its output.
func (w *declaredQueues) pollReadiness(start *declaredStart) {
	for w.Operator.Sleep(readyInterval); w.isCurrent(start) && !start.isReady; w.Operator.Sleep(readyInterval) {
		if !start.machine.Host.Running() {
			return
		}
		if _, err := w.Cluster.AskAdmin(start.machine, "/readyz"); err == nil {
			w.checkReady(start)
		}
	}
}

// checkReady checks the queues of a machine that has said that it is ready, and sends a message to each.
func (w *declaredQueues) checkReady(start *declaredStart) {
	if start.isReady || !w.isCurrent(start) {
		return
	}
	start.isReady = true
	if start.isExcused {
		return
	}
	w.checking++
	defer func() { w.checking-- }()
	w.AwaitKey()
	// A machine that was ready may be unable to respond, because of a fault.
	for ; w.isCurrent(start); w.Operator.Sleep(cluster.RetryPause) {
		mismatch, err := w.compare(start)
		if err != nil {
			continue
		}
		w.Checked[ruleDeclared]++
		if mismatch != "" {
			w.Violate(ruleDeclared, fmt.Sprintf("%s says that it is ready, but %s", start.machine.Spec.Name, mismatch))
			return
		}
		for _, queue := range []string{start.queue(), sharedQueue} {
			_ = w.mailboxOf(queue).send(0) // a message is owed only if it is acknowledged
		}
		return
	}
}

// compare returns how the queues differ from the file of a start, or "". It asks the machine itself. An error means
// that there was no response.
func (w *declaredQueues) compare(start *declaredStart) (mismatch string, err error) {
	for _, want := range []struct{ action, queue, text string }{
		{"ListQueueTags", start.queue(), fmt.Sprintf(`%q:"declared"`, start.tag())},
		{"GetQueueAttributes", start.queue(), fmt.Sprintf(`"VisibilityTimeout":"%d"`, start.visibility())},
		{"GetQueueAttributes", sharedQueue, `"VisibilityTimeout":"20"`},
		{"GetQueueAttributes", sharedQueue, ":" + sharedDeadLetters},
		{"GetQueueAttributes", sharedDeadLetters, `"VisibilityTimeout":"30"`},
	} {
		request := map[string]any{"QueueUrl": queueURL(want.queue)}
		if want.action == "GetQueueAttributes" {
			request["AttributeNames"] = []string{"VisibilityTimeout", "RedrivePolicy"}
		}
		response, err := w.call(start.endpoint(), want.action, request)
		switch {
		case !w.isCurrent(start):
			return "", errors.New("the machine has restarted with another file")
		case errors.Is(err, workload.ErrRefused) && strings.Contains(err.Error(), "QueueDoesNotExist"):
			return want.queue + " does not exist", nil
		case err != nil:
			return "", err
		case !strings.Contains(string(response), want.text):
			return fmt.Sprintf("%s lacks %s: %s", want.queue, want.text, response), nil
		}
	}
	return "", nil
}

// mailboxOf returns the messages of a queue.
func (w *declaredQueues) mailboxOf(queue string) *mailbox {
	for _, b := range w.mailboxes {
		if b.queue == queue {
			return b
		}
	}
	call := func(action string, request any) ([]byte, error) { return w.call(cluster.Endpoint, action, request) }
	b := &mailbox{queue: queue, call: call}
	w.mailboxes = append(w.mailboxes, b)
	return b
}

// Check ends the declarations, because a restore needs a cluster without queues, and receives all messages.
func (w *declaredQueues) Check() error {
	w.ended = true
	if !w.Clients.Drained() {
		return nil
	}
	return w.Do(ruleDeclared, "declared-queues", 5*time.Minute, func() {
		for w.checking > 0 {
			w.Operator.Sleep(readyInterval)
		}
		for _, b := range w.mailboxes {
			w.Checked[ruleDeclared] += len(b.owed)
			if err := b.drain(w.Operator.Sleep); err != nil {
				w.Violate(ruleDeclared, err.Error())
				return
			}
		}
	}, nil)
}

func (w *declaredQueues) call(endpoint, action string, request any) ([]byte, error) {
	response, _, err := w.Clients.Call(w.Operator, "declared-queues", endpoint, w.AwaitKey(), action, request)
	return response, err
}
