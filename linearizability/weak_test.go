package linearizability

import (
	"slices"

	"github.com/anishathalye/porcupine"
)

// Models that forget something. The mutators must notice each of them.

// weakJudge judges by models alone, after weaken has changed each window.
func weakJudge(weaken func(w *window)) judge {
	return func(h []Operation, options Options) Verdict {
		c := newChecker(h, options)
		queues := tracksOf(h, &c.options)
		windows := windowsOf(h, queues, &c.options)
		for i := range windows {
			weaken(&windows[i])
		}
		c.countCoverage(queues, c.checkModels(windows))
		return c.verdict
	}
}

// modelsAlone judges by models alone.
func modelsAlone(h []Operation, options Options) Verdict {
	return weakJudge(func(*window) {})(h, options)
}

func allWindows(h []Operation, options *Options) []window {
	return windowsOf(h, tracksOf(h, options), options)
}

func (w *weakened) model(spend func() bool) porcupine.Model {
	model := w.messageModel.model(spend)
	model.Step = func(state, input, _ any) (bool, any) {
		if !spend() {
			return false, state
		}
		strict := *state.(*messageState)
		if w.step(&strict, input.(*messageStep)) {
			return true, &strict
		}
		// Forgetting only where the model objects keeps valid histories valid.
		forgetful, s, step := *w.messageModel, *state.(*messageState), *input.(*messageStep)
		forgetful.messages = slices.Clone(forgetful.messages)
		w.forget(&forgetful, &s, &step)
		return forgetful.step(&s, &step), &s
	}
	return model
}

func (w *weakenedRegister) model(spend func() bool) porcupine.Model {
	model := w.registerModel.model(spend)
	model.Step = func(state, input, _ any) (bool, any) {
		if !spend() {
			return false, state
		}
		s, step := state.(registerState), *input.(*registerStep)
		w.forget(&s, &step)
		next, ok := w.registerModel.step(s, &step)
		return ok, next
	}
	return model
}

// forgetStatus returns a weakening that changes the status of each message of a step.
func forgetStatus(forget func(status *messageStatus)) func(*messageModel, *messageState, *messageStep) {
	return func(_ *messageModel, s *messageState, step *messageStep) {
		for _, target := range step.targets {
			status := s.messages.at(target.message)
			forget(&status)
			s.messages.set(target.message, status)
		}
	}
}

// forgetPhase returns a weakening that takes a message in the given phase for one that is in the queue.
func forgetPhase(forgotten phase) func(*messageModel, *messageState, *messageStep) {
	return forgetStatus(func(status *messageStatus) {
		if status.phase == forgotten {
			status.phase = inQueue
		}
	})
}

// forgetBounds returns a weakening that changes the moveBounds of all messages.
func forgetBounds(forget func(bounds *moveBounds)) func(*messageModel, *messageState, *messageStep) {
	return func(m *messageModel, _ *messageState, _ *messageStep) {
		for i := range m.messages {
			forget(&m.messages[i].moveBounds)
		}
	}
}

// forgetRefusal takes a refusal for a read that tells nothing of the attributes.
func forgetRefusal(step *registerStep) {
	if step.kind == stepCreateConflict {
		step.kind, step.values = stepRead, [registersMax]int{}
	}
}
