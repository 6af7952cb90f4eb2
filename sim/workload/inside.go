package workload

import "time"

// Inside returns the tokens of the network's messages that were certainly in the cluster at a moment: it had
// acknowledged them before, and a way out has taken them later for the first time. A queue that delivers at most once
// does not count, because a consumer sees its message only after its delete.
func (r *Run) Inside(at time.Duration) (tokens []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range sorted(r.ledger.messages) {
		for _, exit := range r.ledger.edges {
			p := m.passages[exit]
			if m.acknowledged && m.keptAt < at && !m.repeated && m.twins == 0 && p != nil && len(p.takenAt) > 0 &&
				p.takenAt[0] > at && !exit.from.AtMostOnce {
				tokens = append(tokens, m.Token)
				break
			}
		}
	}
	return tokens
}
