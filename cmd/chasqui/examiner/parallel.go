package examiner

import (
	"context"
	"slices"
	"sync"

	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/search"
)

// parallelMax bounds the runs side by side. Each has a system of its own.
const parallelMax = 8

// testRuns runs tests, and up to most of them side by side: while one run is needed, those that probably follow begin.
type testRuns struct {
	most  int
	run   func(ctx context.Context, steps []exam.Step) (*search.Run, error)
	begun []*testRun
	all   sync.WaitGroup
}

// testRun is a run of the tests that was begun.
type testRun struct {
	steps  string
	cancel context.CancelFunc
	ended  chan struct{}
	result *search.Run // once the run has ended
	err    error
}

func (r *testRun) going() bool {
	select {
	case <-r.ended:
		return false
	default:
		return true
	}
}

// next returns the result of a run with these steps. Runs that were begun and are expected no more are ended.
func (r *testRuns) next(ctx context.Context, steps []exam.Step, expected ...[]exam.Step) (*search.Run, error) {
	earlier, going := r.begun, 0
	for _, run := range earlier {
		if run.going() {
			going++
		}
	}
	r.begun = nil
	for _, plan := range append([][]exam.Step{steps}, expected...) {
		text := exam.StepsText(plan)
		at := slices.IndexFunc(earlier, func(run *testRun) bool { return run.steps == text })
		switch {
		case at >= 0:
			r.begun, earlier = append(r.begun, earlier[at]), slices.Delete(earlier, at, at+1)
		case len(r.begun) == 0 || going < r.most:
			r.begun = append(r.begun, r.begin(ctx, plan, text))
			going++
		}
	}
	for _, run := range earlier {
		run.cancel()
	}
	first := r.begun[0]
	r.begun = r.begun[1:]
	<-first.ended
	first.cancel()
	return first.result, first.err
}

func (r *testRuns) begin(ctx context.Context, steps []exam.Step, text string) *testRun {
	ctx, cancel := context.WithCancel(ctx)
	run := &testRun{steps: text, cancel: cancel, ended: make(chan struct{})}
	r.all.Go(func() {
		defer close(run.ended)
		run.result, run.err = r.run(ctx, steps)
	})
	return run
}

// stop ends all runs.
func (r *testRuns) stop() {
	for _, run := range r.begun {
		run.cancel()
	}
	r.all.Wait()
}
