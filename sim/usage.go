package sim

import (
	"encoding/json"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// billTime is how long an operator tries to get the bill after a run.
const billTime = 30 * time.Second

// readUsageReport has an operator ask what accounts have to pay for, with the product's own command.
func (r *run) readUsageReport() error {
	operator := r.lastOperator()
	if operator == nil || !r.workload.Drained() {
		return nil
	}
	read := false
	r.usageAt = r.tick()
	r.operator.Go("usage", func() {
		for !read {
			if read = r.readUsage(operator); !read {
				r.operator.Sleep(trailRetry)
			}
		}
	})
	if err := r.world.Run(r.world.Now()+billTime, func() bool { return read }); err != nil {
		return err
	}
	if !read {
		r.reportViolation(outcome.RuleAnswer, "the bill could not be read for "+billTime.String())
		return nil
	}
	r.usageRead = true
	return nil
}

// readUsage keeps the output of the command as a bill. It reports whether the command has succeeded.
func (r *run) readUsage(operator *console, flags ...string) bool {
	end := operator.Run(r.operator, append([]string{"usage", "--now"}, flags...), 0)
	if !end.Exited || end.Code != exitStopped {
		return false
	}
	bill := map[string]linearizability.Used{}
	for line := range strings.Lines(end.Said) {
		var used struct {
			Queue, Action      string
			Requests, Messages int
		}
		if !strings.HasPrefix(line, "{") || json.Unmarshal([]byte(line), &used) != nil {
			continue // a line of the log
		}
		of := bill[used.Queue]
		switch used.Action {
		case "SendMessage":
			of.Sent += used.Messages
		case "DeleteMessage":
			of.Deletes += used.Requests
		}
		bill[used.Queue] = of
	}
	r.usageReports = append(r.usageReports, bill)
	return true
}

// checkUsageReport compares the bill with the clients' history.
func (r *run) checkUsageReport() {
	if !r.usageRead {
		return
	}
	history := r.ledHistory()
	for i := range history {
		if history[i].Return > r.usageAt { // the bill may be older
			history[i].Outcome = linearizability.Unknown
		}
	}
	sum := map[string]linearizability.Used{}
	for _, bill := range r.usageReports {
		for queue, used := range bill {
			of := sum[queue]
			sum[queue] = linearizability.Used{Sent: of.Sent + used.Sent, Deletes: of.Deletes + used.Deletes}
		}
	}
	for name, q := range r.scenario.Workload.Described() {
		if !q.FetchesDeadLetters {
			continue
		}
		// Clients do not learn which of the two queues has stored a message.
		both, used := sum[q.DeadLetter], sum[name]
		sum[q.DeadLetter] = linearizability.Used{Sent: both.Sent + used.Sent, Deletes: both.Deletes + used.Deletes}
		for i := range history {
			if history[i].Queue == name {
				history[i].Queue = q.DeadLetter
			}
		}
	}
	r.add(linearizability.Bill(sum, history), linearizability.Miscounted)
}
