package workload

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/ledger"
)

func TestAMessageOfTheHistoryIsOwedUntilItIsReceived(t *testing.T) {
	for name, test := range map[string]struct {
		steps string // s or r, a token and an id
		owed  int
	}{
		"sent":                             {"sa1", 1},
		"sent and received":                {"sa1 ra1", 0},
		"received before acknowledged":     {"ra1 sa1", 0},
		"a duplicate of what was received": {"ra1 sb1", 0},
		"a duplicate of what is missing":   {"sa1 sb1 ra1", 0},
		"the copy of a retried send":       {"sa2 ra1", 0},
		"another message":                  {"sa1 rb2", 1},
	} {
		l := ledger.New(nil)
		for step := range strings.FieldsSeq(test.steps) {
			if token, id := step[1:2], step[2:]; step[0] == 's' {
				l.Sent(ledger.Missing{Token: token, MessageID: id})
			} else {
				l.Received(token, id)
			}
		}
		require.Len(t, l.Owed, test.owed, name)
	}
}

// shop has two routes from a FIFO topic to one dead-letter queue, and one to a standard queue with a filter.
func shop() *Network {
	return &Network{
		Nodes: []Node{{Name: "t.fifo", Kind: TopicNode}, {Name: "a.fifo", Kind: QueueNode}, {Name: "b.fifo", Kind: QueueNode},
			{Name: "dead.fifo", Kind: QueueNode}, {Name: "c", Kind: QueueNode}},
		Edges: []Edge{
			{Kind: SendEdge, To: "t.fifo", EveryMs: 1},
			{Kind: ConsumeEdge, From: "a.fifo", DeadLetter: "dead.fifo", MaxReceives: 1},
			{Kind: ForwardEdge, From: "b.fifo", DeadLetter: "dead.fifo", MaxReceives: 1},
			{Kind: ConsumeEdge, From: "c"},
			{Kind: ConsumeEdge, From: "dead.fifo"},
			{Kind: SubscriptionEdge, From: "t.fifo", To: "a.fifo", Raw: true},
			{Kind: SubscriptionEdge, From: "t.fifo", To: "b.fifo", Raw: true},
			{Kind: SubscriptionEdge, From: "t.fifo", To: "c", Raw: true, Filter: markedByAttribute},
		},
	}
}

// TestTheLedgerJudgesANetwork plays scripts in the shop, a step each 100 ms. "send 1" is acknowledged, and "1+" is
// marked. "a 1 x" says that the way out of a takes message 1 with the id x.
func TestTheLedgerJudgesANetwork(t *testing.T) {
	require.NoError(t, shop().validate())
	for script, want := range map[string]string{
		"send 1":                              "owed at a.fifo",
		"send 1, a 1 x":                       "owed at b.fifo",
		"send 1, a 1 x, b 1 y":                "",
		"send 1+, a 1+ x, b 1+ y":             "owed at c",
		"send 1+, a 1+ x, b 1+ y, c 1+ z":     "",
		"a 1 x":                               "no producer sent it",
		"send 1, c 1 x":                       "no route leads",
		"send 1, wrapped 1":                   "wrong format",
		"unraw, send 1, wrapped 1":            "owed at a.fifo",
		"unraw, send 1, wrapped 1 other":      "in an envelope of",
		"send 1, a 1 x, a 1 x, b 1 y":         "",
		"send 1, a 1 x, a 1 y":                "arrived 2 times",
		"send 1, first 1, first 1":            "arrived 2 times",
		"send 1+, fault, c 1+ x, c 1+ y":      "owed at a.fifo", // a standard queue can get two copies
		"send 1, send 2, a 2 y, a 1 x":        "came after message 2",
		"send 1, send 2, a 1 x, a 2 y, a 1 x": "owed at b.fifo",

		"send 1, send 2, fail b 1, b 2 y, b 1 x":        "was accepted after message 2",
		"send 1, send 2, fail b 1, b 1 x, b 2 y, b 1 x": "owed at a.fifo",
		"send 1, send 2, fail a 1, a 2 y, a 1 x":        "owed at b.fifo", // a consumer decides on the order itself

		"send 1, b 1 y, dead 1 x":                          "",
		"send 1, dead 1 x, dead 1 y":                       "arrived 2 times", // the queue elsewhere has refused nothing
		"send 1, refuse 1, dead 1 x":                       "owed at b.fifo",
		"send 1, refuse 1, dead 1 x, dead 1 y":             "",
		"send 1, send 2, dead 2 y, dead 1 x, b 1 x, b 2 y": "",

		"send 1, change, b 1 y":                "",
		"send 1, change, send 2, b 1 y, b 2 z": "owed at a.fifo",

		"send 1, backup, a 1 x, b 1 y, restore":                  "owed at a.fifo",
		"send 1, backup, a 1 x, b 1 y, restore, a 1 z, b 1 y":    "",
		"send 1, a 1 x, b 1 y, backup, restore":                  "",
		"backup, send 1, restore":                                "",
		"send 1, a 1 x, b 1 y, delete 1, backup, restore, a 1 x": "", // the subscription's delete was lost
		"send 1, b 1 y, backup, change, restore":                 "",
		"backup, send 1, restore, a 1 x, a 1 y":                  "arrived 2 times",
		"send 1, backup, send 2, restore, a 2 y, a 1 x, b 1 x":   "",
		"backup, fetch 1, restore":                               "owed at a.fifo",
		"fetch 1, a 1 x, b 1 y, backup, restore":                 "",

		"send 1, a 1 x, delete 1, send 2, delete 2, send 3, delete 3, backup, restore, a 1 x": "deleted before the backup",

		"send 1, b 1 y, backup, restore, damage, a 1 x, a 1 y":                "",
		"send 1, send 2, backup, restore, damage, a 2 y, a 1 x":               "came after message 2",
		"send 1, send 2, backup, restore, accept, a 2 y, a 1 x, b 1 x, b 2 y": "",
		"send 1, backup, restore, accept, a 1 x":                              "owed at b.fifo",

		"twins 1, a 1 x, b 1 x, b 1 y":        "owed at a.fifo",
		"twins 1, a 1 x, a 1 y, b 1 x, b 1 y": "",
		"twins 1, a 1 x, a 1 y, a 1 z":        "arrived 3 times",
		"send 1, a 1 x, b 1 y, seek":          "owed at a.fifo",
	} {
		_, wrong := play(t, shop(), script)
		require.Contains(t, wrong, want, script)
		require.Equal(t, want == "", wrong == "", "%s: %s", script, wrong)
	}
}

// play returns the tally after a script, and what is wrong. The first edge of the network is its way in.
func play(t *testing.T, network *Network, script string) (judged Judged, wrong string) {
	t.Helper()
	now, backupAt, faultAt := time.Duration(0), time.Duration(0), never
	r := &Run{network: network, options: Options{Env: func(int) Env { return idle{} }, Hosts: 1},
		graph: newGraph(network, func(from, to time.Duration) bool { return from <= faultAt && faultAt <= to })}
	l, exits := r.ledger, map[string]*ledger.Edge{}
	for _, e := range l.Edges {
		if e.To == nil {
			exits[strings.TrimSuffix(e.From.Name, fifoSuffix)] = e
		}
	}
	l.EndChange(0, l.Edges...)
	for step := range strings.SplitSeq(script, ", ") {
		words := append(strings.Fields(step), "", "")
		now += 100 * time.Millisecond
		switch token := words[1]; words[0] {
		case "send", "fetch", "twins":
			m := l.Offer(token, ledger.Stream{Entry: l.Edges[0]}, int(token[0]-'0'), now)
			if m.AtSource = words[0] == "fetch"; words[0] == "twins" {
				m.AddTwin()
			}
			l.Acknowledge(m, "", now)
		case "first":
			wrong += l.See(exits["a"], ledger.Arrival{Token: token, First: true})
		case "wrapped":
			wrong += l.See(exits["a"], ledger.Arrival{Token: token, Topic: topicARN(cmp.Or(words[2], l.Nodes[0].Name))})
		case "fail":
			wrong += l.See(exits[token], ledger.Arrival{Token: words[2], ID: "x"})
		case "unraw":
			l.Edges[5].Raw = false
		case "refuse":
			l.Messages[token].Refuse(exits["b"])
		case "delete":
			l.Messages[token].Delete(exits["a"], now)
		case "change":
			l.BeginChange(ledger.Resubscribed, l.Edges[5])
			l.EndChange(now, l.Edges[5])
		case "filter": // which rejects one message
			l.BeginFilterChange(l.Edges[5], func(other string) bool { return other != token })
			l.EndChange(now, l.Edges[5])
		case "retry":
			l.Messages[token].Retry()
		case "silence":
			l.Messages[token].LoseAnswer(exits["a"])
		case "timeout":
			l.Polled(exits["a"], 1)
		case "fault":
			faultAt = now
		case "wait":
			now += time.Minute
		case "calm":
			r.SendCalmly(nil)
		case "sleep":
			r.Park(nil)
			r.Wake()
		case "resume":
			r.Resume()
		case "seek":
			l.SeekToOldest(exits["a"], now)
		case "backup":
			backupAt = now
		case "damage", "accept":
			r.Damaged(words[0] == "accept")
		case "restore":
			l.Rewind(backupAt, backupAt)
		default:
			wrong += l.See(exits[words[0]], ledger.Arrival{Token: token, ID: words[2]})
			wrong += l.Take(exits[words[0]], token, now)
		}
	}
	if owed := ledger.Sorted(l.Owed); wrong == "" && len(owed) > 0 {
		wrong = "owed at " + owed[0].Queue
	}
	return r.Judged(), wrong
}

// idle is a host whose threads never run.
type idle struct{ Env }

func (idle) Now() time.Duration       { return 0 }
func (idle) Go(string, func())        {}
func (idle) Random(string) *rand.Rand { return rand.New(rand.NewPCG(0, 0)) }

// Each allowance excuses one script, and does not excuse a similar script.
func TestAnAllowanceCoversOnlyItsMessages(t *testing.T) {
	queue := func(n Node, out Edge) *Network {
		out.From = n.Name
		return &Network{Nodes: []Node{n, {Name: "dead"}},
			Edges: []Edge{{Kind: SendEdge, To: n.Name}, out, {Kind: ConsumeEdge, From: "dead"}}}
	}
	plain := queue(Node{Name: "a"}, Edge{Kind: ConsumeEdge, DeadLetter: "dead", Change: 1})
	atMostOnce := queue(Node{Name: "a", AtMostOnce: true}, Edge{Kind: ConsumeEdge})
	forwards := queue(Node{Name: "a"}, Edge{Kind: ForwardEdge})
	pushes := queue(Node{Name: "a.fifo"}, Edge{Kind: PushEdge, DeadLetter: "dead"})
	const both = "send 1+, a 1+ x, b 1+ x, "
	for _, c := range []struct {
		allowance      string
		network        *Network
		excused, wrong string
	}{
		{"slept", shop(), "send 1, b 1 x, a 1 x, sleep, a 1 y", "send 1, b 1 x, a 1 x, calm, a 1 y"},
		{"slept", shop(), "send 1, sleep, b 1 x, a 1 x, a 1 y", "sleep, send 1, b 1 x, a 1 x, a 1 y"},
		{"retried-send", plain, "send 1, retry 1, a 1 x, a 1 y", "send 1, retry 1, a 1 x, a 1 y, a 1 z"},
		{"retried-send", plain, "send 1, retry 1, a 1 x, delete 1, a 1 y", "send 1, a 1 x, delete 1, a 1 x"},
		{"lost-receive", atMostOnce, "send 1, timeout", "send 1"},
		{"lost-receive", atMostOnce, "send 1, send 2, a 2 x, timeout", "send 1, send 2, timeout"},
		{"dead-letter", plain, "send 1, dead 1 x", "send 1, a 1 x, delete 1, dead 1 x"},
		{"replayed", plain, "send 1, dead 1 x, seek, dead 1 y", "seek, send 1, dead 1 x, dead 1 y"},
		{"late-push", pushes, "send 1, send 2, a 2 y, a 1 x, dead 1 x", "send 1, send 2, a 2 y, a 1 x"},
		{"topic-repeat", shop(), both + "c 1+ x, fault, c 1+ y", both + "c 1+ x, wait, fault, c 1+ y"},
		{"topic-repeat", shop(), both + "wait, c 1+ x, c 1+ y", both + "c 1+ x, c 1+ y"},
		{"forward-repeat", forwards, "send 1, a 1 x, silence 1, a 1 y", "send 1, a 1 x, a 1 y"},
		{"forward-repeat", forwards, "send 1, fault, a 1 x, a 1 y", "fault, wait, send 1, a 1 x, a 1 y"},
		{"changed-filter", shop(), "send 1, b 1 x, filter 1", "send 1, b 1 x, filter 2"},
		{"damaged-backup", shop(), "damage, send 1, resume, b 1 x, a 1 x, a 1 y",
			"damage, resume, send 1, b 1 x, a 1 x, a 1 y"},
	} {
		judged, wrong := play(t, c.network, c.excused)
		require.Empty(t, wrong, c.excused)
		i := slices.IndexFunc(judged.Allowances, func(a Allowance) bool { return a.Name == c.allowance })
		require.Equal(t, 1, judged.Allowances[i].Excused, c.excused)
		require.Equal(t, judged.Messages-1, judged.Strict, c.excused)
		_, wrong = play(t, c.network, c.wrong)
		require.NotEmpty(t, wrong, c.wrong)
	}
}

// TestEachWayInMeetsEachWayOut looks at the queues of drawn networks.
func TestEachWayInMeetsEachWayOut(t *testing.T) {
	met := map[string]bool{}
	for seed := range uint64(2000) {
		network := DrawNetwork(rand.New(rand.NewPCG(seed, 0)), Offers{Logs: seed%4 > 0, Keys: true})
		require.NoError(t, network.validate(), "seed %d", seed)
		for _, n := range newGraph(&network, nil).nodes {
			for _, in := range n.in {
				for _, out := range n.out {
					kind := string(in.Kind)
					if in.dead == n {
						kind = "dead letters of " + kind
					}
					if out.Kind != SubscriptionEdge && out.Kind != GroupEdge {
						met[fmt.Sprint(kind, ", ", out.Kind, ", ", n.fifo(), ", ", out.dead != nil)] = true
					}
				}
			}
		}
	}
	const waysIn, waysOut = 10, 3
	// A schedule needs a standard queue, and a queue that forwards has no source.
	require.Len(t, met, waysIn*waysOut*4-waysOut*2-4, strings.Join(slices.Sorted(maps.Keys(met)), "\n"))
}

// A queue is a subscriber, and also the dead-letter queue of another subscription, whose queue is deleted.
func TestEachSubscriptionOwesItsOwnCopy(t *testing.T) {
	for _, exact := range []bool{false, true} {
		l := newGraph(&Network{
			Nodes: []Node{{Name: "t", Kind: TopicNode}, {Name: "a", Kind: QueueNode, Exact: exact},
				{Name: "b", Kind: QueueNode}},
			Edges: []Edge{{Kind: SendEdge, To: "t"}, {Kind: ConsumeEdge, From: "a"}, {Kind: ConsumeEdge, From: "b"},
				{Kind: SubscriptionEdge, From: "t", To: "a"}, {Kind: SubscriptionEdge, From: "t", To: "b", DeadLetter: "a"}},
		}, nil).ledger
		l.BeginChange(ledger.DeletedQueue, l.Edges[2])
		l.EndChange(0, l.Edges...)
		l.Acknowledge(l.Offer("1", ledger.Stream{Entry: l.Edges[0]}, 1, time.Second), "", time.Second)
		require.Len(t, l.Owed, 1)
		l.Take(l.Edges[1], "1", 2*time.Second)
		require.Len(t, l.Owed, 1)
		l.Take(l.Edges[1], "1", 3*time.Second)
		require.Empty(t, l.Owed)
		wrong := ""
		for _, id := range []string{"x", "y", "z"} {
			require.Empty(t, wrong)
			wrong = l.See(l.Edges[1], ledger.Arrival{Token: "1", ID: id, Topic: topicARN("t")})
		}
		require.Equal(t, exact, wrong != "", "only a queue that does not deduplicate may get a third copy")
	}
}
