package outcome

import "fmt"

// CoveragePercentMin is the share of a run's operations with an effect that porcupine must check.
const CoveragePercentMin = 90

// Coverage counts the client operations that porcupine has checked. The fields are those of linearizability.Verdict.
type Coverage struct {
	OperationsWithEffect int `json:"operations_with_effect"`
	PorcupineOperations  int `json:"porcupine_operations"`
	LeaderlessOperations int `json:"leaderless_operations"`
}

// Add adds the numbers of another history.
func (c *Coverage) Add(other Coverage) {
	c.OperationsWithEffect += other.OperationsWithEffect
	c.PorcupineOperations += other.PorcupineOperations
	c.LeaderlessOperations += other.LeaderlessOperations
}

// Sufficient reports whether porcupine has checked at least CoveragePercentMin of the operations with an effect.
func (c Coverage) Sufficient() bool {
	return 100*c.PorcupineOperations >= CoveragePercentMin*c.OperationsWithEffect
}

// Text says the numbers in words that can follow "porcupine".
func (c Coverage) Text() string {
	text := fmt.Sprintf("checked %d of %d operations with an effect", c.PorcupineOperations, c.OperationsWithEffect)
	if c.LeaderlessOperations > 0 {
		text += fmt.Sprintf(" (not counting %d on leaderless queues)", c.LeaderlessOperations)
	}
	return text
}
