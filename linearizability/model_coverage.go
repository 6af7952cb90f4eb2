package linearizability

// This file counts how much of a history porcupine has checked. Only operations with an effect count. An empty receive,
// a rejected request or a request without a response agrees with almost every state, so there is little to check.

// hasEffect reports whether op succeeded, and changed a queue or its messages. Requests about move tasks do not count:
// the model follows the messages that tasks move, but not the tasks themselves.
func (op *Operation) hasEffect() bool {
	switch op.Kind {
	case Receive:
		return op.Outcome == OK && len(op.Messages) > 0
	case Send, Delete, ChangeVisibility, CreateQueue, DeleteQueue, RestoreQueue, PurgeQueue, SetAttributes:
		return op.Outcome == OK
	}
	return false
}

// countCoverage sets the verdict's numbers of operations. covered says how often each operation appears in
// window.covers of the decided windows. A receive is checked only if each of its messages is.
func (c *checker) countCoverage(queues []*trackedQueue, covered map[*Operation]int) {
	leaderless := map[*Operation]bool{}
	for _, q := range queues {
		for _, t := range q.tracks {
			if !t.leaderless {
				continue
			}
			for _, op := range t.operations() {
				leaderless[op] = true
			}
		}
	}
	for i := range c.history {
		op := &c.history[i]
		switch {
		case !op.hasEffect():
		case leaderless[op]:
			c.verdict.LeaderlessOperations++
		default:
			c.verdict.OperationsWithEffect++
			if covered[op] >= max(1, len(op.Messages)) {
				c.verdict.PorcupineOperations++
			}
		}
	}
}
