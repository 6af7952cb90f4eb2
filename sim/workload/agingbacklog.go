package workload

import "time"

const (
	// residentMax bounds AgingOptions.Resident for a backlog, so that a few requests make it.
	residentMax = 40
	// backlogAgeMin is the age from which a backlog is checked. Half of it outlasts agingPatience.
	backlogAgeMin = 4 * time.Minute
)

// startBacklog fills a queue that no consumer reads, until its messages go to the disk.
func (a *Aging) startBacklog() {
	q := &agingQueue{name: "aging-backlog", retention: retentionMax}
	q.url = a.createQueue(q.name, map[string]string{"MessageRetentionPeriod": inSeconds(q.retention)})
	for range a.Resident/batchMost + 1 {
		request := batchRequest[sendRequest]{QueueURL: q.url}
		for i := range batchMost {
			request.Entries = append(request.Entries,
				sendRequest{ID: entryID(i), sendFields: sendFields{MessageBody: a.name(Canary + "aging-")}})
		}
		var answer batchAnswer
		at, _ := a.do("SendMessageBatch", request, &answer)
		for _, sent := range answer.Successful {
			q.messages = append(q.messages, &agingMessage{id: sent.MessageID, sent: at, expires: at.add(q.retention)})
		}
	}
	a.Env.Sleep(agingPause) // until the partition has spilled, so that the next message begins a segment
	q.messages, a.backlog = append(q.messages, a.send(q, 0, "")), q
}

// allowLateReloads lets the retention begin after a sleep, for the messages with long delays that may have become due
// on the disk meanwhile. docs/schedules.md says so.
func (a *Aging) allowLateReloads(q *agingQueue, slept span) {
	exceedsResident := a.Resident > 0 && len(q.messages) > a.Resident
	mayBeOnDisk := exceedsResident || a.SpillsBySize
	if !mayBeOnDisk || q.delayMax <= shortDelayMax {
		return
	}
	for _, m := range q.messages {
		if !m.due.before(slept) && !slept.before(m.due) {
			m.expires.to = slept.to.Add(2*a.Slack + agingPatience + q.retention)
		}
	}
}

// checkBacklog adds a young message, lowers the retention to half the age of the others, and reads the queue.
func (a *Aging) checkBacklog() {
	q := a.backlog
	age := a.Env.Time().Sub(q.messages[len(q.messages)-1].sent.to)
	if age < backlogAgeMin {
		return
	}
	if age < q.retention {
		lower := (age / 2).Truncate(time.Second)
		q.messages = append(q.messages, a.send(q, 0, ""))
		a.do("SetQueueAttributes", setAttributesRequest{QueueURL: q.url,
			Attributes: map[string]string{"MessageRetentionPeriod": inSeconds(lower)}}, nil)
		for _, m := range q.messages { // the latest time stays, because a partition may learn of the change late
			m.expires.from = m.sent.from.Add(lower)
		}
	}
	a.receiveAll(q, q.url)
	a.backlog = nil
}
