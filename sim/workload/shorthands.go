package workload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The types here are short forms of small networks. Plan.Whole turns them into nodes and edges.

// Pushed is a producer, its queue, and the application to which the queue pushes.
type Pushed struct {
	Queue string `json:"queue"`
	// Lambda has the messages come as AWS Lambda gets them.
	Lambda bool `json:"lambda,omitempty"`
	// EveryMs, Refused and Silent mean the same as in Edge.
	EveryMs int     `json:"everyMs"`
	Refused float64 `json:"refused,omitempty"`
	Silent  float64 `json:"silent,omitempty"`
}

// Arriving is a FIFO queue that moves here from another service, with its producers and a consumer.
type Arriving struct {
	Queue string `json:"queue"`
	// EveryMs, ChangeMs and Source mean the same as in Edge.
	EveryMs  int    `json:"everyMs"`
	ChangeMs int    `json:"changeMs"`
	Source   Source `json:"source"`
}

// Logged is a producer, its log, and consumer groups with a consumer each.
type Logged struct {
	Queue string `json:"queue"`
	FIFO  bool   `json:"fifo,omitempty"`
	// EveryMs is the mean time between two sends, and Groups the number of consumer groups, both above 0.
	EveryMs int `json:"everyMs"`
	Groups  int `json:"groups"`
	// Seek is the share of receives after which a group goes back, 0 to 1.
	Seek float64 `json:"seek,omitempty"`
	// BodyBytesMax is the size of the largest body. Large ones have the log go to the disk.
	BodyBytesMax int `json:"bodyBytesMax"`
}

// Topic is a publisher, its topic, and the queues that the topic feeds, with a consumer each.
type Topic struct {
	// Name ends in ".fifo" if it is a FIFO topic.
	Name string `json:"name"`
	// EveryMs is the mean time between two messages, above 0.
	EveryMs int          `json:"everyMs"`
	Queues  []Subscriber `json:"queues"`
}

// Subscriber is a queue that a topic feeds.
type Subscriber struct {
	Queue string `json:"queue"`
	// Raw has the queue get messages as they were published, and not in an envelope.
	Raw bool `json:"raw,omitempty"`
	// Filtered lets only marked messages pass. They have an attribute that says so, and OfBody looks into their bodies
	// instead.
	Filtered bool `json:"filtered,omitempty"`
	OfBody   bool `json:"ofBody,omitempty"`
	// Leaves is the Change of the subscription.
	Leaves float64 `json:"leaves,omitempty"`
	// DeletedMs is when the queue is deleted, though the topic still feeds it; 0 is never.
	DeletedMs int `json:"deletedMs,omitempty"`
	// DeadLetter is the queue that gets the messages from then on, if any.
	DeadLetter string `json:"deadLetter,omitempty"`
}

// Scheduled is a queue with a schedule and a consumer.
type Scheduled struct {
	Queue string `json:"queue"`
	// EverySeconds is the time between two messages, at least 2.
	EverySeconds int `json:"everySeconds"`
	// Change is about the share of seconds in which the schedule is replaced by its equal, or the queue is purged, which
	// leaves the schedule. It is 0 to 1.
	Change float64 `json:"change,omitempty"`
}

// Names returns the names of the log and of its consumer groups.
func (l *Logged) Names() []string {
	names, name := []string{l.Queue}, strings.TrimSuffix(l.Queue, fifoSuffix)
	for i := range l.Groups {
		names = append(names, fmt.Sprintf("%s-group-%d%s", name, i, l.Queue[len(name):]))
	}
	return names
}

// shortKeeperMs is the KeeperMs of the short forms that change something.
const shortKeeperMs = 1000

// Whole returns the plan's network together with all short forms.
func (p *Plan) Whole() *Network {
	n := new(p.Network)
	n.Nodes, n.Edges = slices.Clone(n.Nodes), slices.Clone(n.Edges)
	add := func(node Node, edges ...Edge) { n.Nodes, n.Edges = append(n.Nodes, node), append(n.Edges, edges...) }
	consumed := func(node Node, edges ...Edge) {
		node.Kind = QueueNode
		add(node, append(edges, Edge{Kind: ConsumeEdge, From: node.Name})...)
	}
	for _, s := range p.Pushed {
		push := Edge{Kind: PushEdge, From: s.Queue, Refused: s.Refused, Silent: s.Silent}
		if s.Lambda {
			push.Format = lambdaFormat
		}
		add(Node{Name: s.Queue, Kind: QueueNode}, Edge{Kind: SendEdge, To: s.Queue, EveryMs: s.EveryMs}, push)
	}
	for _, s := range p.Arriving {
		consumed(Node{Name: s.Queue},
			Edge{Kind: SourceEdge, To: s.Queue, EveryMs: s.EveryMs, ChangeMs: s.ChangeMs, Source: &s.Source})
	}
	for _, s := range p.Logged {
		add(Node{Name: s.Queue, Kind: LogNode},
			Edge{Kind: SendEdge, To: s.Queue, EveryMs: s.EveryMs, BodyBytesMax: s.BodyBytesMax})
		for _, group := range s.Names()[1:] {
			add(Node{Name: group, Kind: QueueNode}, Edge{Kind: GroupEdge, From: s.Queue, To: group},
				Edge{Kind: ConsumeEdge, From: group, Change: s.Seek})
		}
	}
	for _, s := range p.Topics {
		topic := Node{Name: s.Name, Kind: TopicNode}
		for _, one := range s.Queues {
			edge := Edge{Kind: SubscriptionEdge, From: s.Name, To: one.Queue, Raw: one.Raw, Change: one.Leaves,
				DeadLetter: one.DeadLetter}
			if one.Filtered {
				edge.Filter = map[bool]string{false: markedByAttribute, true: markedInBody}[one.OfBody]
			}
			if one.Leaves > 0 {
				topic.KeeperMs = shortKeeperMs
			}
			if consumed(Node{Name: one.Queue, DeletedMs: one.DeletedMs}, edge); one.DeadLetter != "" {
				consumed(Node{Name: one.DeadLetter})
			}
		}
		add(topic, Edge{Kind: SendEdge, To: s.Name, EveryMs: s.EveryMs, BodyBytesMax: 1000})
	}
	for _, s := range p.Scheduled {
		queue := Node{Name: s.Queue, Clear: s.Change / 2}
		if s.Change > 0 {
			queue.KeeperMs = shortKeeperMs
		}
		consumed(queue, Edge{Kind: ScheduleEdge, To: s.Queue, EveryMs: s.EverySeconds * 1000, Change: s.Change / 2})
	}
	return n
}

// validateNetwork checks the network, the short forms, and that their queues are not those of the history.
func (p *Plan) validateNetwork() error {
	var wrong error
	for _, l := range p.Logged {
		if l.Groups < 1 || l.FIFO != strings.HasSuffix(l.Queue, fifoSuffix) {
			wrong = fmt.Errorf("log %q has %d groups: it needs a name of its type, and at least 1", l.Queue, l.Groups)
		}
	}
	for _, t := range p.Topics {
		if len(t.Queues) == 0 {
			wrong = fmt.Errorf("topic %q feeds no queue", t.Name)
		}
	}
	whole := p.Whole()
	for _, node := range whole.Nodes {
		if node.Kind != TopicNode && p.queue(node.Name) != nil {
			wrong = fmt.Errorf("queue %s is in the history and in the network", node.Name)
		}
	}
	return cmp.Or(wrong, whole.validate())
}
