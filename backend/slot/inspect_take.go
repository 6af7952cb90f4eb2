package slot

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/replication"
)

// This file is the leader's part of a take, which deletes or moves chosen messages wherever they are
// (backend/queue/inspect_take.go). The leader reads the spilled ones from its disk, and adds them to the command.

// takeAttemptsMax bounds how often the messages of one take are located, if they are spilled again and again.
const takeAttemptsMax = 20

// Take executes a command of KindTake in the background, and calls done with its result. done must not block. If the
// messages move to other queues, Take waits a short time for their arrival; see AfterMoves. ctx bounds the work.
func (s *Slot) Take(ctx context.Context, c *queue.Command, done func(*queue.Result, error)) {
	started := s.tasks.Go(fmt.Sprintf("slot %d takes messages", s.number), func(context.Context) {
		result, err := s.take(ctx, c)
		if err != nil || c.Take.Action == queue.TakeDelete {
			done(result, err)
			return
		}
		s.AfterMoves(c.Partition, func() { done(result, nil) })
	})
	if !started {
		done(nil, replication.ErrClosed)
	}
}

func (s *Slot) take(ctx context.Context, c *queue.Command) (*queue.Result, error) {
	// Without the barrier, a new leader might not have applied the sends of the messages yet, and take them for gone.
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, err
	}
	for range takeAttemptsMax {
		if err := s.locate(ctx, c.Partition, c.Take); err != nil {
			return nil, err
		}
		applied, err := s.replica.Propose(ctx, c.Encode())
		if err != nil {
			return nil, err
		}
		if result := applied.(*queue.Result); result.Code != queue.Relocated {
			return result, nil
		}
	}
	return &queue.Result{Code: queue.Overloaded}, nil
}

func (s *Slot) locate(ctx context.Context, id queue.PartitionID, take *queue.Take) error {
	return s.withScanner(ctx, id, func(scanner *queue.Scanner, readRecords queue.RecordReader) error {
		return scanner.Locate(take, readRecords)
	})
}

// DeleteSpilled completes a delete with receipt handles from a scan. The state machine looks only at the messages in
// memory, and responds with HandleExpired if the message may be on disk. c is the delete, and first its result.
//
// In the background, DeleteSpilled takes these messages, and calls done with the corrected result. It returns false,
// and does not call done, if there is nothing to correct or if the slot is closed.
func (s *Slot) DeleteSpilled(ctx context.Context, c *queue.Command, first *queue.Result,
	done func(*queue.Result, error)) bool {
	take := &queue.Take{Action: queue.TakeDelete, States: queue.States(queue.StateVisible, queue.StateDelayed)}
	indexOf := func(handle queue.Handle) int {
		return slices.IndexFunc(take.Messages, func(m queue.Chosen) bool { return handle.FromPeek() && m.Seq == handle.Seq })
	}
	for i, handle := range c.Deletes {
		if handle.FromPeek() && first.Codes[i] == queue.HandleExpired && indexOf(handle) < 0 {
			take.Messages = append(take.Messages, queue.Chosen{Seq: handle.Seq})
		}
	}
	if len(take.Messages) == 0 {
		return false
	}

	// The command has no session, because it would otherwise count as a retry of the delete.
	command := &queue.Command{
		Request: c.Request, Partition: c.Partition, SettingsVersion: c.SettingsVersion, Payer: c.Payer,
		Actor: c.Actor, Kind: queue.KindTake, Take: take,
	}
	return s.tasks.Go(fmt.Sprintf("slot %d deletes stored messages", s.number), func(context.Context) {
		execute := s.take
		if s.keepsDeleted(c.Partition) {
			execute = s.takeSingly
		}
		taken, err := execute(ctx, command)
		if err != nil || taken.Code != queue.OK {
			done(first, err)
			return
		}
		corrected := *first
		corrected.Codes = slices.Clone(first.Codes)
		for i, handle := range c.Deletes {
			if at := indexOf(handle); at >= 0 {
				corrected.Codes[i] = handle.CodeAfterTake(taken.Codes[at])
			}
		}
		done(&corrected, nil)
	})
}

// takeSingly is take with one command for each message. A queue that keeps deleted messages needs their bodies in the
// command, and a whole batch of them could be too large for a Raft entry.
func (s *Slot) takeSingly(ctx context.Context, c *queue.Command) (*queue.Result, error) {
	all := &queue.Result{}
	for messages := range slices.Chunk(c.Take.Messages, 1) {
		single := *c
		single.Take = &queue.Take{Action: c.Take.Action, States: c.Take.States, Messages: messages}
		result, err := s.take(ctx, &single)
		if err != nil || result.Code != queue.OK {
			return result, err
		}
		all.Codes = append(all.Codes, result.Codes...)
	}
	return all, nil
}

func (s *Slot) keepsDeleted(id queue.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	settings, _ := s.state.Settings(id)
	return settings.KeepDeletedMs > 0
}
