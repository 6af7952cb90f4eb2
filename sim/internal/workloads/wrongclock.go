package workloads

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// ruleWrongClock: a single machine whose clock jumps ahead and returns loses no message. After a jump of more than 30
// days its timestamps are right again, and after a smaller one the status says that they are ahead.
const ruleWrongClock = "clock-returns"

const (
	// clockWrongFor is longer than the interval at which a slot removes expired messages.
	clockWrongFor = 40 * time.Second
	// clockPatience is how long a request is retried, and how far a timestamp may be from the true time.
	clockPatience = time.Minute
	// followedJumpMax is a little less than the largest jump that a single machine follows.
	followedJumpMax = 29 * 24 * time.Hour
)

// wrongClock ends a run by setting the clock of a single machine ahead and back, twice.
type wrongClock struct {
	harness.Base
	random   *rand.Rand
	key      *workload.Key // nil if the server checks no signatures
	queueURL string
}

func (named) WrongClock(b harness.Base) harness.Workload { return &wrongClock{Base: b} }

// Finale lets the clock jump by months, and then by hours or days.
func (w *wrongClock) Finale() error {
	if !w.Clients.Drained() || len(w.Result.Violations) > 0 {
		return nil
	}
	w.random = w.World.Stream("wrong-clock")
	return w.Do(ruleWrongClock, "wrong-clock", 10*time.Minute, func() {
		if err := w.jumpTwice(); err != nil {
			w.ViolateAlways(ruleWrongClock, err.Error())
		}
	}, func() string { return "the checks after the jumps of the clock do not end" })
}

func (w *wrongClock) jumpTwice() error {
	if w.Scenario.Topology.Protected { // the clients' key is disabled by now
		w.key = w.Cluster.CreateKey(w.Operator, cluster.KeyLifeMax)
	}
	var created struct{ QueueURL string }
	attributes := map[string]string{"MessageRetentionPeriod": "3600", "VisibilityTimeout": "0"}
	err := w.call("CreateQueue", map[string]any{"QueueName": "wrong-clock", "Attributes": attributes}, &created)
	if err != nil {
		return err
	}
	w.queueURL = created.QueueURL

	months := workload.DrawSpan(w.random, 2*followedJumpMax, 100*followedJumpMax)
	if err := w.survives("before months", months); err != nil {
		return err
	}
	if err := w.send("after months"); err != nil {
		return err
	}
	sent, err := w.sentAt("after months")
	if err != nil {
		return err
	}
	if ahead := sent.Sub(w.Operator.Time()); ahead > clockPatience {
		return fmt.Errorf("the clock has returned from a jump of %v, but a new message is dated %v ahead", months, ahead)
	}

	days := workload.DrawSpan(w.random, 2*time.Hour, followedJumpMax)
	if err := w.survives("before days", days); err != nil {
		return err
	}
	return w.checkStatus(days)
}

// survives sends a message, lets the clock be ahead for a while, and checks that the message is still there. Each of
// the two changes happens while the server runs, or while the machine has no power.
func (w *wrongClock) survives(body string, jump time.Duration) error {
	if err := w.send(body); err != nil {
		return err
	}
	m := w.Cluster.OfRole(scenario.RoleServe)[0]
	defer w.Cluster.BeginDisturbance()()
	for _, step := range []time.Duration{jump, -jump} {
		losesPower := w.random.IntN(2) == 0
		w.World.After(0, func() {
			text := fmt.Sprintf("the clock of %s changes by %v", m.Spec.Name, step.Round(time.Second))
			w.World.Fault(text)
			w.Cluster.Tell(nil, "phase", text)
			if losesPower {
				m.Host.Crash(world.CrashPower)
			}
			m.Host.JumpWall(step)
		})
		w.Operator.Sleep(clockWrongFor)
	}
	if _, err := w.sentAt(body); err != nil {
		return fmt.Errorf("the clock has returned from a jump of %v: %w", jump, err)
	}
	return nil
}

func (w *wrongClock) send(body string) error {
	return w.call("SendMessage", map[string]any{"QueueUrl": w.queueURL, "MessageBody": body}, new(struct{}))
}

// sentAt returns the timestamp of the message with a body.
func (w *wrongClock) sentAt(body string) (time.Time, error) {
	w.Checked[ruleWrongClock]++
	request := map[string]any{"QueueUrl": w.queueURL, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 1,
		"AttributeNames": []string{"SentTimestamp"}}
	for until := w.Operator.Now() + clockPatience; w.Operator.Now() < until; w.Operator.Sleep(time.Second) {
		var received struct {
			Messages []struct {
				Body       string
				Attributes struct{ SentTimestamp string }
			}
		}
		if err := w.call("ReceiveMessage", request, &received); err != nil {
			return time.Time{}, err
		}
		for _, m := range received.Messages {
			if m.Body == body {
				ms, err := strconv.ParseInt(m.Attributes.SentTimestamp, 10, 64)
				return time.UnixMilli(ms), err
			}
		}
	}
	return time.Time{}, fmt.Errorf("the message %q is lost", body)
}

// checkStatus checks that the status reports the time that has stayed ahead.
func (w *wrongClock) checkStatus(jump time.Duration) error {
	w.Checked[ruleWrongClock]++
	var status statusOutput
	cluster.DecodeOutput(w.Cluster.Admin().Run(w.Operator, []string{"status", "--output=json"}, 0).Said, &status)
	if !slices.ContainsFunc(status.Problems, func(f cluster.Finding) bool { return f.Code == "time-ahead" }) {
		return fmt.Errorf("the time of the queues is %v ahead of the clock, but the status says %q", jump, status.Verdict)
	}
	return nil
}

// call repeats a request until it succeeds, and decodes the response.
func (w *wrongClock) call(action string, request, response any) error {
	for until := w.Operator.Now() + clockPatience; ; w.Operator.Sleep(cluster.RetryPause) {
		body, err := workload.Call(w.Operator, "wrong-clock", cluster.Endpoint, w.key, action, request, time.Second)
		if err == nil {
			return json.Unmarshal(body, response)
		}
		if w.Operator.Now() > until {
			return err
		}
	}
}
