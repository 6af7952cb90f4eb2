package judge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

const (
	// recoveryTime bounds the wait for everything that was sent, and emptyTime how long a queue stays empty before what
	// is missing is taken for lost. Hosts may take longer to find out what they have.
	recoveryTime   = time.Minute
	emptyTime      = 5 * time.Second
	emptyTimeHosts = 15 * time.Second
	// proofTime is how long messages are sent after the faults.
	proofTime = 8 * time.Second
	// endTime is how long client threads may take to end by themselves.
	endTime = 5 * time.Second
	// answersMax is how many impossible answers are enough.
	answersMax = 100
	// looksEvery is the time between two looks at how far the clients are.
	looksEvery = 50 * time.Millisecond
	// clockBound is how far the clock of the service may be from ours while both measure a timeout.
	clockBound = 50 * time.Millisecond
	// disturbedAfter is how long after the faults a long poll may still miss a message, as in the simulator.
	disturbedAfter = 10 * time.Second
)

// examination is one run of the judge.
type examination struct {
	level    level
	title    string
	faults   []scenario.Fault
	seed     uint64
	prefix   string // of the names of all queues
	client   *client
	servers  *servers // nil if the judge has not started them
	progress func(text string)

	made    []made
	arns    string // how those of queues begin; empty if they are not needed
	missing []unexamined
	// uncounted says that the service does not tell how often a message was received.
	uncounted bool
	result    *outcome.Result
}

// unexamined is what a service was not asked for, and why.
type unexamined struct {
	What string `json:"what"`
	Why  string `json:"why"`
}

// errUnable says that a service lacks what the examination is about.
var errUnable = errors.New("the service cannot be tested")

func unable(why error) error { return fmt.Errorf("%w: %s", errUnable, line(why.Error())) }

// run examines the service. An error means that there is no verdict.
func (x *examination) run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x.client.ctx, x.client.started = ctx, time.Now()
	defer x.clean()
	asked := work{renamed(&x.level.plan, x.prefix), x.level.lacks}
	if x.servers == nil {
		err = x.mustBeNew(&asked.Plan)
	} else {
		err = x.await(ctx)
	}
	if err != nil {
		return err
	}
	if err := x.try(&asked); err != nil {
		return err
	}
	x.create(&asked)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return x.work(ctx, cancel, asked)
}

// await waits until the servers that the judge has started do something for clients.
func (x *examination) await(ctx context.Context) error {
	x.progress("waiting for " + x.servers.command)
	if err := x.servers.await(ctx); err != nil {
		return err
	}
	for end := time.Now().Add(startTime); ; x.client.Sleep(looksEvery) {
		t := x.trial()
		t.create(x.prefix+"trial", nil)
		switch {
		case t.err == nil || errors.Is(t.err, workload.ErrRefused):
			return nil // the trials tell what it lacks
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(end):
			return unable(t.err)
		}
	}
}

// mustBeNew checks that no queue of the plan is there: they are deleted in the end.
func (x *examination) mustBeNew(plan *workload.Plan) error {
	for i := range plan.Queues {
		if x.find(plan.Queues[i].Name) != "" {
			return fmt.Errorf("the queue %s already exists, and the judge did not create it", plan.Queues[i].Name)
		}
	}
	return nil
}

// work lets the clients work, breaks what is to break, and has the history judged.
func (x *examination) work(ctx context.Context, cancel func(), asked work) error {
	x.client.started = time.Now()
	history := linearizability.NewRecorder(func() int64 { return int64(x.client.Now()) })
	work, err := workload.Start(workload.Options{
		Env: func(int) workload.Env { return x.client }, Hosts: 1, Endpoint: x.client.endpoint.host,
		Key: func() *workload.Key { return x.client.endpoint.key }, Leave: true, ARNs: x.arns, Lacks: asked.lacks,
		Plan: asked.Plan, Recorder: &recorder{Recorder: history},
	})
	if err != nil {
		return fmt.Errorf("start the clients: %w", err)
	}
	defer func() { // also after Ctrl-C
		work.Stop()
		cancel()
		x.client.threads.Wait()
	}()
	x.result = &outcome.Result{Real: true, Hosts: []string{"client-1"}, Scenario: &scenario.Scenario{
		Name: x.title, Seed: x.seed, Workload: asked.Plan, Faults: x.faults, FaultyPhase: x.level.duration,
		Recovery: recoveryTime,
	}}
	for _, rule := range x.level.about {
		x.result.Sought = append(x.result.Sought, string(rule))
	}
	x.progress(fmt.Sprintf("clients send and receive for %v", x.level.duration))
	patience := emptyTime
	if x.servers != nil {
		for _, h := range x.servers.hosts {
			x.result.Hosts = append(x.result.Hosts, h.name)
		}
	}
	if len(x.faults) > 0 {
		patience = emptyTimeHosts
		x.carryOut(x.faults, x.level.duration)
	}
	x.client.Sleep(x.level.duration - x.client.Now())
	healed := x.client.Now()
	if len(x.faults) > 0 {
		x.client.Sleep(proofTime)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	x.progress("waiting until all sent messages are delivered")
	x.client.calm.Store(true)
	work.StopProducing()
	var empty time.Duration // since when, if it is
	for ctx.Err() == nil && !work.Drained() && x.client.Now() < healed+recoveryTime &&
		len(work.Violations()) < answersMax {
		if !work.Empty() {
			empty = 0
		} else if empty == 0 {
			empty = x.client.Now()
		} else if x.client.Now() > empty+patience {
			break
		}
		x.client.Sleep(looksEvery)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	x.result.RecoveredAfter = x.client.Now() - healed
	drained := work.Drained() || work.Empty()
	if !drained && len(work.Violations()) < answersMax {
		x.violate(outcome.RuleDrains, fmt.Sprintf("%v after the last send, there are still messages in %s",
			x.result.RecoveredAfter.Round(time.Second), strings.Join(work.Undrained(), ", ")))
	}
	work.Stop()
	for end := x.client.Now() + endTime; work.Running() > 0 && x.client.Now() < end; {
		time.Sleep(looksEvery)
	}
	ended := x.client.Now()
	cancel() // what still waits for an answer gets none
	x.client.threads.Wait()
	x.uncounted = asked.lacks.Attributes
	x.judge(work, history.History(), drained, healed, ended)
	return nil
}

// judgeRefusals checks that the service carries out what it must. A receipt handle may be refused, a message may not.
// Unless something was broken on purpose, each of these requests must also get an answer, if not at once. ended is when
// the clients were cut off.
func (x *examination) judgeRefusals(ended time.Duration, checked map[string]int) {
	type refusal struct {
		kind linearizability.Kind
		code string
	}
	found := map[refusal][]int{}
	var order []refusal
	for i := range x.result.History {
		op := &x.result.History[i]
		if op.Kind != linearizability.CreateQueue && op.Kind != linearizability.Send && op.Kind != linearizability.Receive {
			continue
		}
		checked[outcome.RuleRefused]++
		failed := op.Outcome == linearizability.Failed && !strings.HasPrefix(op.Error, "dial ") ||
			op.Outcome != linearizability.OK && x.undisturbed() && op.Return <= int64(ended)
		if !failed || strings.Contains(op.Error, "Throttl") || impossible(op) {
			continue
		}
		r := refusal{op.Kind, line(op.Error[strings.LastIndex(op.Error, ": ")+1:])} // without the ports of connections
		if found[r] == nil {
			order = append(order, r)
		}
		found[r] = append(found[r], i)
	}
	for _, r := range order {
		x.result.Violations = append(x.result.Violations, outcome.Violation{
			Rule: outcome.RuleRefused,
			Text: fmt.Sprintf(
				"%d of the requests to %s failed: %s", len(found[r]), r.kind, strings.TrimSpace(r.code),
			),
			Operations: found[r][:min(len(found[r]), refusalsShown)],
		})
	}
}

// undisturbed reports whether the judge broke nothing.
func (x *examination) undisturbed() bool { return len(x.faults) == 0 && x.client.lost == 0 }

// impossible reports whether an operation got an answer that breaks a rule of its own.
func impossible(op *linearizability.Operation) bool {
	return op.Error == noSuchQueue || strings.HasPrefix(op.Error, "answer ")
}

// noSuchQueue is the error code of requests to a queue that is not there.
const noSuchQueue = "QueueDoesNotExist"

// refusalsShown is how many refused requests a report shows.
const refusalsShown = 3

// judgeSends checks that each queue accepts messages when the faults are over. If there were none, sends of the second
// half may be throttled, but not all.
func (x *examination) judgeSends(healed time.Duration, checked map[string]int) {
	rule, since := outcome.RuleSendsAgain, healed
	if len(x.faults) == 0 {
		rule, since = outcome.RuleRefused, healed/2
	}
	for _, q := range x.result.Scenario.Workload.Queues {
		if !slices.ContainsFunc(
			x.result.Scenario.Workload.Producers, func(p workload.Producer) bool { return p.Queue == q.Name },
		) {
			continue
		}
		checked[rule]++
		tried, accepted := len(x.faults) > 0, false // a slow producer may have nothing to send in half of a short run
		for i := range x.result.History {
			op := &x.result.History[i]
			if op.Queue != q.Name || op.Return <= int64(since) || impossible(op) {
				continue
			}
			tried = tried || op.Outcome != linearizability.OK && (op.Kind == linearizability.Send ||
				op.Kind == linearizability.CreateQueue)
			accepted = accepted || op.Outcome == linearizability.OK && op.Kind == linearizability.Send && op.Call > int64(since)
		}
		if tried && !accepted {
			x.violate(rule, fmt.Sprintf("no send to %s succeeded after %v", q.Name, since.Round(time.Second)))
		}
	}
}

func (x *examination) violate(rule, text string) {
	x.result.Violations = append(
		x.result.Violations, outcome.Violation{Rule: rule, Text: text, AtMs: x.client.Now().Milliseconds()},
	)
}

// judge completes the result.
func (x *examination) judge(
	work *workload.Run, history []linearizability.Operation, drained bool, healed, ended time.Duration,
) {
	r := x.result
	r.VirtualTime, r.Stats, r.History = x.client.Now(), work.Stats(), history
	r.RealTime = r.VirtualTime
	checked := map[string]int{outcome.RuleAnswer: r.Stats.Requests}
	if drained || slices.Contains(r.Rules(), outcome.RuleDrains) {
		checked[outcome.RuleDrains] = 1
	}
	for _, text := range work.Violations() {
		first, rest, _ := strings.Cut(text, " ")
		at, err := time.ParseDuration(first)
		if err == nil { // otherwise the time is not known
			text = fmt.Sprintf("%.3f s: %s", at.Seconds(), rest)
		}
		r.Violations = append(
			r.Violations, outcome.Violation{Rule: outcome.RuleAnswer, Text: text, AtMs: at.Milliseconds()},
		)
	}
	x.judgeRefusals(ended, checked)
	x.judgeSends(healed, checked)
	options := linearizability.Options{
		ClockBound: clockBound, Drained: drained, StrictStandard: x.level.strict,
		Queues: r.Scenario.Workload.Described(),
	}
	if x.servers != nil {
		x.tellEvents()
		checked[outcome.RuleExit] = x.servers.ends
	}
	if len(x.faults) > 0 {
		options.Disturbed = []linearizability.Span{{To: int64(healed + disturbedAfter)}}
		options.Forfeits = options.Disturbed
	}
	r.JudgeHistory(options, checked)
	excused := x.level.excused
	if x.uncounted { // a message may have been hidden from a poll
		excused = append(
			[]linearizability.Rule{linearizability.EmptyLongPoll, linearizability.ReceiveCount}, excused...,
		)
	}
	for _, rule := range excused {
		delete(checked, string(rule))
	}
	r.Violations = slices.DeleteFunc(r.Violations, func(v outcome.Violation) bool {
		return slices.Contains(excused, linearizability.Rule(v.Rule))
	})
	slices.SortStableFunc(
		r.Violations, func(a, b outcome.Violation) int { return cmp.Compare(x.rank(a.Rule), x.rank(b.Rule)) },
	)
	r.Count(nil, nil, checked)
}

// rank orders rules for readers: what the level is about comes first, and what is often a consequence last.
func (x *examination) rank(rule string) int {
	if i := slices.Index(x.level.about, linearizability.Rule(rule)); i >= 0 {
		return i - len(x.level.about)
	}
	switch {
	case slices.Contains(models, linearizability.Rule(rule)):
		return 2
	case rule == outcome.RuleDrains, rule == outcome.RuleSendsAgain:
		return 1
	}
	return 0
}

// name returns the name of the folder for the run's output.
func (x *examination) name() string {
	name, _, _ := strings.Cut(x.title, ",")
	return strings.ToLower(strings.ReplaceAll(name, " ", "-"))
}
