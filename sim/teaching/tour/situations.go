package tour

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"chasqui/sim"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// Situation is something that is recorded. Text names functions as the steps do.
type Situation struct{ Name, Title, Text string }

// Situations are in the order of the pages. The first one is the way of a message, which the others are compared with.
var Situations = []Situation{
	{"send", "Send a message", ""},
	{"receive", "Receive a message", "A receive also changes the queue: it hides the message, " +
		"and increments its receive count. So it needs a Raft log entry, like a send."},
	{"delete", "Delete a message", "The receipt handle identifies the slot of the message, " +
		"and the receive that returned it."},
	{"fifo", "Send to a FIFO queue", "" +
		"A FIFO queue remembers deduplication IDs, and keeps the order of each message group."},
	{"again", "Retry a send to a FIFO queue",
		"The queue recognises the deduplication ID of the first send, and returns the same response."},
	{"policy", "Send as a user with a policy", "" +
		"The queue's policy decides, because the caller is not the owner of the account."},
	{"wide", "Send to a queue with several partitions", "Partitions spread the load of a queue over several slots."},
	{"poll", "Receive with a long poll", "The receive finds nothing and waits on the leader. When a message arrives, " +
		"[`Slot.wakeDirty`](backend/slot/machine.go) ends the wait, and the frontend repeats the receive."},
	{"dead", "Find a message that becomes a dead letter", "" +
		"The message was received as often as its queue allows. The next receive moves it to the dead-letter " +
		"queue."},
	{"slow", "Send while a follower is slow", "The leader and the other follower are a majority."},
	{"full", "Send while the disks are full", "[`Server.checkCapacity`](backend/server/capacity.go) rejects the " +
		"send on the leader, and the response says that nothing was stored. Receives and deletes continue. " +
		"If only the leader's disk is full, it transfers the leadership to a host with free space."},
	{"election", "Send while the leader dies", ""},
}

// situation is a Situation with what happens. n is the number of the round.
type situation struct {
	name, title string
	before      func(n int) error // what must have happened; nil if nothing must
	do          func(n int) error
	beside      func(n int) error // what else happens meanwhile, and is subtracted; nil if nothing does
	rest        time.Duration     // that the cluster needs afterwards
	lasts       int64             // seconds, if it may take more than one
}

// user is how requests name queues and carry messages.
type user struct {
	*sim.Guest
	urls   map[string]string
	handle string // of the last message received
}

// call carries out an action for the queue.
func (u *user) call(key *workload.Key, action, queue string, wait time.Duration, more map[string]any) ([]byte, error) {
	request := map[string]any{"QueueUrl": u.urls[queue]}
	maps.Copy(request, more)
	return u.Call(key, action, request, wait)
}

func (u *user) send(queue string) func(int) error { return u.sendAs(nil, queue) }

func (u *user) sendAs(key *workload.Key, queue string) func(int) error {
	return func(n int) error {
		message := map[string]any{"MessageBody": "hello"}
		if strings.HasSuffix(queue, ".fifo") {
			message["MessageGroupId"], message["MessageDeduplicationId"] = "ann", strconv.Itoa(n)
		}
		_, err := u.call(key, "SendMessage", queue, 0, message)
		return err
	}
}

// receive receives one message, and hides it for so many seconds.
func (u *user) receive(queue string, wait, hidden int) func(int) error {
	return func(int) error {
		text, err := u.call(nil, "ReceiveMessage", queue, time.Duration(wait)*time.Second,
			map[string]any{"WaitTimeSeconds": wait, "VisibilityTimeout": hidden})
		if err != nil {
			return err
		}
		var answer struct {
			Messages []struct{ ReceiptHandle string }
		}
		if err := json.Unmarshal(text, &answer); err != nil {
			return fmt.Errorf("read a response: %w", err)
		}
		if len(answer.Messages) != 1 {
			return errNothing
		}
		u.handle = answer.Messages[0].ReceiptHandle
		return nil
	}
}

var errNothing = errors.New("no message arrived")

func (u *user) delete(queue string) func(int) error {
	return func(int) error {
		_, err := u.call(nil, "DeleteMessage", queue, 0, map[string]any{"ReceiptHandle": u.handle})
		return err
	}
}

// inOrder does one step after the other.
func inOrder(steps ...func(int) error) func(int) error {
	return func(n int) error {
		for _, step := range steps {
			if err := step(n); err != nil {
				return err
			}
		}
		return nil
	}
}

const (
	// pause is between two steps that should not run at once.
	pause = 300 * time.Millisecond
	// fullFor is how long disks are full. It outlasts a round.
	fullFor = 10 * time.Second
)

// fillDisks fills the disks of all backend hosts, and waits until the leader rejects sends.
func (u *user) fillDisks(n int) error {
	u.Break(scenario.Fault{Kind: scenario.FullDisk, For: fullFor, On: []string{"backend-1", "backend-2", "backend-3"}})
	for deadline := u.Now() + fullFor; u.Now() < deadline; u.Sleep(pause) {
		if u.send("plain")(n) != nil {
			return nil
		}
	}
	return errors.New("full disks still accept sends")
}

// situations makes the queues and a user, and returns what happens in each of Situations.
func situations(g *sim.Guest) ([]situation, error) {
	u := &user{Guest: g, urls: map[string]string{}}
	const arn = "arn:aws:sqs:us-east-1:000000000000:"
	const policy = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sqs:SendMessage", ` +
		`"Resource": "*", "Principal": {"AWS": "arn:aws:iam::000000000000:user/ann"}}}`
	if _, err := g.Command("user", "create", "ann"); err != nil {
		return nil, err
	}
	said, err := g.Command("key", "create", "ann", "--output=json", "--control="+g.Addresses(scenario.RoleFrontend))
	if err != nil {
		return nil, err
	}
	var made struct{ Key, Secret string }
	if err := json.NewDecoder(strings.NewReader(said[max(0, strings.IndexByte(said, '{')):])).Decode(&made); err != nil {
		return nil, fmt.Errorf("read an access key: %w", err)
	}
	ann := &workload.Key{ID: made.Key, Secret: made.Secret}
	for _, queue := range []struct {
		name       string
		attributes map[string]string
	}{
		{"plain", nil},
		{"shared", map[string]string{"Policy": policy}},
		{"poll", nil},
		{"wide", map[string]string{"ChasquiPartitions": "4"}},
		{"orders.fifo", map[string]string{"FifoQueue": "true"}},
		{"dead", nil},
		{"fragile", map[string]string{"RedrivePolicy": `{"deadLetterTargetArn": "` + arn + `dead", "maxReceiveCount": 1}`}},
	} {
		text, err := g.Call(nil, "CreateQueue", map[string]any{"QueueName": queue.name, "Attributes": queue.attributes}, 0)
		if err != nil {
			return nil, err
		}
		var made struct {
			QueueURL string `json:"QueueUrl"`
		}
		if err := json.Unmarshal(text, &made); err != nil {
			return nil, fmt.Errorf("read a response: %w", err)
		}
		u.urls[queue.name] = made.QueueURL
	}
	wait := func(int) error { g.Sleep(pause); return nil }
	slot := witness.SlotGroup(0)
	// breaks begins a fault of the leader, or of a follower.
	breaks := func(f scenario.Fault, follower bool) func(int) error {
		return func(int) error {
			f.On = []string{g.Leader(slot)}
			if follower {
				f.On[0] = map[string]string{"backend-1": "backend-2"}[f.On[0]]
				f.On[0] = cmp.Or(f.On[0], "backend-1")
			}
			g.Break(f)
			return nil
		}
	}
	do := map[string]situation{
		"send":    {do: u.send("plain")},
		"receive": {before: u.send("plain"), do: u.receive("plain", 0, 600)},
		"delete":  {before: inOrder(u.send("plain"), u.receive("plain", 0, 600)), do: u.delete("plain")},
		"fifo":    {do: u.send("orders.fifo")},
		"again":   {before: u.send("orders.fifo"), do: u.send("orders.fifo")},
		"policy":  {do: u.sendAs(ann, "shared")},
		"wide":    {do: u.send("wide")},
		"poll": {do: func(n int) error {
			g.Go("send", func() {
				g.Sleep(pause)
				if err := u.send("poll")(n); err != nil {
					g.Fail(err)
				}
			})
			return u.receive("poll", 20, 600)(n)
		}, beside: inOrder(wait, u.send("poll"), func(n int) error {
			g.Sleep(time.Second) // the message is not there for the next round
			return u.receive("poll", 0, 600)(n)
		})},
		"dead": {before: inOrder(u.send("fragile"), u.receive("fragile", 0, 1), wait), do: func(n int) error {
			if err := u.receive("fragile", 0, 1)(n); !errors.Is(err, errNothing) {
				return fmt.Errorf("the message did not move: %w", err)
			}
			return nil
		}},
		"slow": {do: inOrder(
			breaks(scenario.Fault{Kind: scenario.SlowDisk, Arg: 100, For: time.Second}, true), u.send("plain"),
		)},
		"full": {before: u.fillDisks, rest: fullFor, do: func(n int) error {
			if u.send("plain")(n) == nil {
				return errors.New("the send was not rejected")
			}
			return nil
		}},
		"election": {
			do: inOrder(breaks(scenario.Fault{Kind: scenario.Kill}, false), u.send("plain")), rest: 10 * time.Second,
			lasts: 2, // the first election may have no winner
		},
	}
	var list []situation
	for _, s := range Situations {
		one, ok := do[s.Name]
		if !ok {
			return nil, fmt.Errorf("situation %q has no steps", s.Name)
		}
		one.name, one.title = s.Name, s.Title
		list = append(list, one)
	}
	return list, nil
}
