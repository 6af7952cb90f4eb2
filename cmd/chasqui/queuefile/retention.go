package queuefile

// Retention says how long a queue keeps messages if its declaration has no MessageRetentionPeriod.
type Retention int

const (
	// UsualRetention leaves it to the service.
	UsualRetention Retention = iota
	// DeadLetterRetention gives a new queue 14 days, because the time that a dead letter has spent in its source counts
	// too. An existing queue keeps its value.
	DeadLetterRetention
	// ElasticMQRetention is for a server that replaces ElasticMQ, and gives all new queues 14 days. An existing queue
	// gets them too if it has the default of SQS.
	ElasticMQRetention
)

// deadLetterQueues returns the names of the queues that get the dead letters of other queues or of subscriptions.
func deadLetterQueues(queues []Queue, topics []Topic) map[string]bool {
	names := map[string]bool{}
	for i := range queues {
		if target := queues[i].DeadLetter; target != nil && target.Name != queues[i].Name {
			names[target.Name] = true
		}
	}
	for i := range topics {
		for _, s := range topics[i].Subscriptions {
			names[lastPart(s.DeadLetter)] = true
		}
	}
	return names
}

// MarkDeadLetterQueues gives DeadLetterRetention to the dead-letter queues that have UsualRetention.
func (f *File) MarkDeadLetterQueues() {
	isDeadLetterQueue := deadLetterQueues(f.Queues, f.Topics)
	for i := range f.Queues {
		if q := &f.Queues[i]; isDeadLetterQueue[q.Name] && q.Retention == UsualRetention {
			q.Retention = DeadLetterRetention
		}
	}
}
