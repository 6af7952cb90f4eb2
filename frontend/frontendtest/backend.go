package frontendtest

import (
	"context"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// Execute encodes and decodes one command and applies it, as a backend would.
func (w *World) Execute(slot uint16, command *queue.Command) (*queue.Result, error) {
	w.Mu.Lock()
	refuse := w.Refuse
	w.Mu.Unlock()
	if refuse != nil {
		if err := refuse(slot, command); err != nil {
			return nil, err
		}
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Commands = append(w.Commands, *command)
	if err := w.prepare(slot, command); err != nil {
		return nil, err
	}
	result := w.Slots[slot].Apply(w.NowMs(), [][]byte{command.Encode()})[0].(*queue.Result)
	w.history[slot].Record(w.NowMs(), command, result)
	if command.Kind == queue.KindSend || command.Kind == queue.KindTransfer {
		w.spill(slot, command.Partition)
	}
	close(w.changed)
	w.changed = make(chan struct{})
	received, err := queue.DecodeResult(result.Encode())
	return &received, err
}

// History implements partitions.Backend.
func (w *World) History(_ context.Context, slot uint16, id queue.PartitionID,
	message [16]byte) ([]history.Event, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.history[slot].Pages().Of(id, message), nil
}

// Forwarded implements partitions.Backend.
func (w *World) Forwarded(_ context.Context, slot uint16, id queue.PartitionID,
	prefixes []queue.ForwardedPrefix) ([][16]byte, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.history[slot].Pages().Forwarded(id, prefixes), nil
}

// Move transfers the messages that are set aside and continues move tasks, as the leaders of slots do.
func (w *World) Move() error {
	mover := partitions.NewClient(w.Host, w.NewRecords(), w)
	for slot := uint16(0); int(slot) < len(w.Slots); {
		w.Mu.Lock()
		tasks, outgoing := stateOf(w, slot).Tasks(), stateOf(w, slot).PendingMoves()
		w.Mu.Unlock()
		for _, id := range tasks {
			if _, err := w.Execute(slot, &queue.Command{Kind: queue.KindMoveTask, Partition: id,
				MoveTask: &queue.MoveTask{Operation: queue.TaskStep}}); err != nil {
				return err
			}
		}
		if len(outgoing) == 0 {
			slot++
			continue
		}
		n := 1
		for n < len(outgoing) && outgoing[n].Partition == outgoing[0].Partition {
			n++
		}
		through, returned, err := mover.Transfer(context.Background(), outgoing[:n])
		if err != nil {
			return err
		}
		settle := &queue.Command{Kind: queue.KindFinishMoves, Partition: outgoing[0].Partition,
			FinishMoves: &queue.FinishMoves{Through: through, Cancelled: returned}}
		if _, err := w.Execute(slot, settle); err != nil {
			return err
		}
	}
	return nil
}

func (w *World) Do(ctx context.Context, call backend.Call, slot uint16, command *queue.Command) (*queue.Result, error) {
	if w.Headless != nil && w.Headless(command) {
		end := call.LeaderDeadline
		if end.IsZero() {
			end, _ = ctx.Deadline()
		}
		_ = node.Wait(ctx, w.Host.Clock, end.Sub(w.Host.Clock.Now()))
		return nil, backend.ErrUnavailable
	}
	if command.Kind == queue.KindSend && w.Admit != nil {
		if err := w.Admit(command, call.Admission); err != nil {
			return nil, err
		}
	}
	if call.Admission == backend.CheckOnly {
		return &queue.Result{}, nil
	}
	result, err := w.Execute(slot, command)
	if err == nil && (command.Kind == queue.KindReceive || command.Kind == queue.KindTake) {
		err = w.Move()
	}
	return result, err
}

func (w *World) Wait(ctx context.Context, slot uint16, id queue.PartitionID, version uint64, _ int,
	wait time.Duration) (bool, error) {
	w.Waits.Add(1)
	until := w.Host.Clock.Now().Add(wait)
	for {
		w.Mu.Lock()
		w.reload(slot, id)
		machine, now := stateOf(w, slot), w.NowMs()
		settings, _ := machine.Settings(id)
		found := machine.Receivable(id, now) || settings.Version != version
		next, timed := machine.NextEvent(id, now)
		changed := w.changed
		w.Mu.Unlock()
		left := until.Sub(w.Host.Clock.Now())
		if found || left <= 0 {
			return found, nil
		}
		if timed {
			left = min(left, time.Duration(next-now)*time.Millisecond)
		}
		if !node.WaitFor(ctx, w.Host.Clock, changed, left) && ctx.Err() != nil {
			return false, nil
		}
	}
}

func (w *World) Stats(_ context.Context, slot uint16, id queue.PartitionID) (queue.Stats, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	stats, _ := stateOf(w, slot).Stats(id, w.NowMs())
	return stats, nil
}

func (w *World) List(_ context.Context, slot uint16, query *queue.Query) (*backend.ListResponse, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	list := stateOf(w, slot).List(query)
	list.Sort()
	for list.Step(stateOf(w, slot), w.NowMs()) {
		continue
	}
	found, more, sum := list.Found()
	return &backend.ListResponse{Found: found, More: more, Sum: sum}, nil
}

func (w *World) ReportConsumers(_ context.Context, sent *backend.ConsumersReport) error {
	var report backend.ConsumersReport
	if err := msgpack.Decode(msgpack.Encode(sent), &report); err != nil {
		return err
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Reported = append(slices.DeleteFunc(w.Reported, func(old backend.Consumer) bool {
		return slices.ContainsFunc(report.Found, func(c backend.Consumer) bool { return c.Queue == old.Queue })
	}), report.Found...)
	return nil
}

func (w *World) Bill(ctx context.Context, slot uint16, bill *queue.Bill) error {
	_, err := w.Do(ctx, backend.Call{}, slot, &queue.Command{Kind: queue.KindBill, Bill: bill})
	return err
}

func (w *World) Activity(context.Context, *backend.ActivityRequest) (*backend.Activity, error) {
	return &backend.Activity{}, nil
}

func (w *World) Consumers(_ context.Context, _ uint16, id uint64) ([]backend.Consumer, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	other := func(c backend.Consumer) bool { return id != 0 && c.Queue != id }
	return slices.DeleteFunc(slices.Clone(w.Reported), other), nil
}

func (w *World) LostSegments(
	_ context.Context, _ uint16, id queue.PartitionID, run uint64,
) (found []backend.LostSegment, err error) {
	for _, lost := range w.Lost[id] {
		if lost.Segment == run {
			found = append(found, lost)
		}
	}
	return found, nil
}

func (w *World) Groups(_ context.Context, slot uint16, id queue.PartitionID,
	most int) (found []queue.GroupStats, spentMs int64, err error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	found, spentMs = stateOf(w, slot).Groups(id, most, w.NowMs())
	return found, spentMs, nil
}

// Kinds returns the kinds of the commands so far, and forgets them.
func (w *World) Kinds() []queue.Kind {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	var kinds []queue.Kind
	for i := range w.Commands {
		kinds = append(kinds, w.Commands[i].Kind)
	}
	w.Commands = nil
	return kinds
}

// Leaderless implements partitions.Backend. The world executes the commands of all queues in the same way.
func (w *World) Leaderless() backend.Partitions { return w }
