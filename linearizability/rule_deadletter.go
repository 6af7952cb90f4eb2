package linearizability

// The rule dead-letter checks that a message moves to the dead-letter queue exactly when it has been received
// maxReceives times, and is not delivered from its source queue afterwards.

// checkDeadLetters applies the rule to the messages of q, if q has a dead-letter queue.
func (c *checker) checkDeadLetters(q *queue) {
	if q.deadLetter == nil || q.maxReceives <= 0 {
		return
	}
	for _, m := range q.messages {
		// In a leaderless queue, a partitioned host may keep delivering the message without knowing of all its receives.
		limitApplies := !q.isDeadLetterQueue() && !c.leaderlessFaultIn(q, m.storedFrom, c.end)
		for _, r := range m.receipts {
			c.countCheck(DeadLetter)
			// While the dead-letter queue is missing, the message is delivered again.
			deletion := q.deadLetter.firstDeletion
			mayLackTarget := deletion != nil && deletion.Call <= r.receive.Return
			if limitApplies && !mayLackTarget && r.returned.ReceiveCount > q.maxReceives {
				c.report(DeadLetter, []int{r.receive.ID},
					"%s was received from %s at %s with receive count %d, but after %d receives it must move to %s",
					m.title(), q.name, at(r.receive.Return), r.returned.ReceiveCount, q.maxReceives, q.deadLetter.name)
			}
		}
		// counterpart finds the same message in the dead-letter queue.
		if moved := q.deadLetter.counterpart(m); moved != nil && len(moved.receipts) > 0 {
			c.checkDeadLetterMove(m, moved)
		}
	}
}

// isDeadLetterQueue reports whether q gets the dead letters of other queues. Its receive counts then include the
// receives there, so they cannot be compared with q.maxReceives.
func (q *queue) isDeadLetterQueue() bool { return len(q.sources) > 0 }

// checkDeadLetterMove checks that a dead letter has not moved too early, and has left its source queue. m is the
// message in the source queue, and moved is the same message in the dead-letter queue, from which it was received.
func (c *checker) checkDeadLetterMove(m, moved *message) {
	// A dead letter that was imported from another service had its receives there, and its count starts again.
	mayBeImported := m.queue.fetchesDeadLetters && len(m.receipts) == 0
	for _, r := range moved.receipts {
		c.countCheck(DeadLetter)
		count := r.returned.ReceiveCount
		movedEarly := count > 0 && count <= m.queue.maxReceives // 0 means that the count is not known
		if movedEarly && !m.queue.isDeadLetterQueue() && !mayBeImported {
			c.report(DeadLetter, []int{r.receive.ID},
				"%s was received from %s at %s with receive count %d, but moves there only after %d receives from %s",
				moved.title(), moved.queue.name, at(r.receive.Return), count, m.queue.maxReceives, m.queue.name)
		}
	}

	if c.leaderlessFaultIn(m.queue, m.storedFrom, c.end) {
		return // a partitioned host may have kept delivering m
	}
	firstToReturn := moved.firstToReturn()
	for _, r := range m.receipts {
		if r.receive.Call > firstToReturn.receive.Return {
			c.report(DeadLetter, []int{firstToReturn.receive.ID, r.receive.ID},
				"%s was received from %s by %s, and after that, at %s, from %s",
				m.title(), moved.queue.name, at(firstToReturn.receive.Return), at(r.receive.Call), m.queue.name)
			return
		}
	}
}
