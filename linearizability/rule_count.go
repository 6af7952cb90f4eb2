package linearizability

import "slices"

// The rule receive-count checks ApproximateReceiveCount: it rises with every delivery of a message, and it is never
// higher than the number of receives that can have taken the message. A receipt is one delivery that a client saw.

// checkCounts applies the rule receive-count to the messages of q.
func (c *checker) checkCounts(q *queue) {
	for _, m := range q.messages {
		if c.leaderlessFaultIn(q, m.storedFrom, c.end) { // a leaderless queue counts only approximately during faults
			continue
		}
		receipts := m.countedReceipts()
		c.checkRising(m, receipts)
		c.checkGaps(m, receipts)
	}
}

// countedReceipts returns the receipts that have a receive count, sorted by that count. A retried receive may return
// the same receipt handle again. Only the first receipt with each handle is included.
func (m *message) countedReceipts() []*receipt {
	var receipts []*receipt
	for _, r := range m.receiptsInOrder() {
		if r.returned.ReceiveCount > 0 && m.queue.firstReceiptOf[r.returned.Handle] == r {
			receipts = append(receipts, r)
		}
	}
	return receipts
}

// checkRising checks that no two receipts have the same count, and that a later receipt never has a lower one. receipts
// are sorted by count.
func (c *checker) checkRising(m *message, receipts []*receipt) {
	// The loop goes from the highest count to the lowest. Of the receipts that it has already visited, firstToReturn is
	// the one that returned first. If it returned before the receive of r was called, the count has decreased.
	var firstToReturn *receipt
	for i, r := range slices.Backward(receipts) {
		c.countCheck(ReceiveCount)
		if i+1 < len(receipts) && receipts[i+1].returned.ReceiveCount == r.returned.ReceiveCount {
			next := receipts[i+1]
			c.report(ReceiveCount, []int{r.receive.ID, next.receive.ID},
				"%s was received at %s and again at %s, both times with receive count %d",
				m.title(), at(r.receive.Return), at(next.receive.Return), r.returned.ReceiveCount)
		} else if firstToReturn != nil && firstToReturn.receive.Return < r.receive.Call {
			c.report(ReceiveCount, []int{firstToReturn.receive.ID, r.receive.ID},
				"%s was received by %s with receive count %d, and after that, at %s, with %d",
				m.title(), at(firstToReturn.receive.Return), firstToReturn.returned.ReceiveCount,
				at(r.receive.Call), r.returned.ReceiveCount)
		}
		if firstToReturn == nil || r.receive.Return < firstToReturn.receive.Return {
			firstToReturn = r
		}
	}
}

// checkGaps checks that no count exceeds the receives that can explain it: the known deliveries so far, plus the
// receives whose result no client saw. receipts are sorted by count.
func (c *checker) checkGaps(m *message, receipts []*receipt) {
	for i, r := range receipts {
		known := i + 1
		unseen := m.queue.unseenReceives.upTo(r.receive.Return)
		// The count of a dead letter includes its receives in the source queue. counterpart finds the same message there.
		for _, source := range m.queue.sources {
			unseen += source.unseenReceives.upTo(r.receive.Return)
			if moved := source.counterpart(m); moved != nil {
				known += len(moved.receipts)
			}
		}
		c.countCheck(ReceiveCount)
		if r.returned.ReceiveCount > known+unseen {
			c.report(ReceiveCount, []int{r.receive.ID},
				"%s was received at %s with receive count %d, but it can have been received only %d times",
				m.title(), at(r.receive.Return), r.returned.ReceiveCount, known+unseen)
			return
		}
	}
}
