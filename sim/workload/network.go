package workload

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/sim/internal/ledger"
)

// Network is queues and topics that hand messages on to one another. Each way in, each way from one node to another,
// and each way out is an edge:
//
//	 send ---> topic --subscription--> queue --push--> application
//	             |                       `--dead letters--> queue --consume--> consumer
//	             `--subscription--> log --group--> queue --forward--> queue elsewhere
//	webhook ------------------------^
//
// No client sees what happens between the nodes, so these queues are not in the history. Package ledger works
// out from the edges where each message must arrive, how often, and in which order. A network has no circles.
type Network struct {
	Nodes []Node `json:"nodes,omitempty"`
	Edges []Edge `json:"edges,omitempty"`
	// KeysAway is the share of frontends that the key service refuses at first, for some seconds.
	KeysAway float64 `json:"keysAway,omitempty"`
	// Trial has somebody try out a queue with a key of its own, delete the queue, and retire the key.
	Trial bool `json:"trial,omitempty"`
	// Signatures has standard topics sign their envelopes, and subscribers verify them.
	Signatures bool `json:"signatures,omitempty"`
}

// NodeKind says what a node is. A consumer group is a queue with an edge from a log.
type NodeKind string

// The kinds of nodes.
const (
	QueueNode NodeKind = "queue"
	LogNode   NodeKind = "log"
	TopicNode NodeKind = "topic"
)

// Node is a queue or a topic. A thread of its own makes it, and then looks after it.
type Node struct {
	// Name ends in ".fifo" if the node keeps the order of messages.
	Name string   `json:"name"`
	Kind NodeKind `json:"kind"`
	// Exact makes a standard queue deliver exactly once.
	Exact        bool `json:"exact,omitempty"`
	Partitions   int  `json:"partitions,omitempty"`
	DelaySeconds int  `json:"delaySeconds,omitempty"`
	// AtMostOnce has a standard queue delete what a consumer receives. Its messages are not owed.
	AtMostOnce bool `json:"atMostOnce,omitempty"`
	// Key has the messages encrypted with a key of the key service (KeyName).
	Key bool `json:"key,omitempty"`
	// KeeperMs is the mean time between two actions of its thread; 0 is none. The thread reads the node, and changes its
	// tags, permissions and attributes.
	KeeperMs int `json:"keeperMs,omitempty"`
	// Clear is the share of these actions that purge a queue, or delete a topic and make it anew.
	Clear float64 `json:"clear,omitempty"`
	// DeletedMs is when a queue is deleted, though topics still feed it; 0 is never.
	DeletedMs int `json:"deletedMs,omitempty"`
	// Limits has its keeper, its producer and its consumer use values at their limits, and beyond (limits.go).
	Limits bool `json:"limits,omitempty"`
}

// EdgeKind says how messages go along an edge.
type EdgeKind string

// The kinds of edges.
const (
	SendEdge     EdgeKind = ledger.Send     // a producer sends or publishes to To
	WebhookEdge  EdgeKind = ledger.Webhook  // a service posts to To
	SourceEdge   EdgeKind = ledger.Source   // producers send to a queue elsewhere, from which To fetches, and later to To
	ScheduleEdge EdgeKind = ledger.Schedule // To gets a message at fixed times

	SubscriptionEdge EdgeKind = ledger.Subscription // the topic From feeds To, or the application if To is empty
	GroupEdge        EdgeKind = ledger.Group        // To is a consumer group of the log From

	ConsumeEdge EdgeKind = ledger.Consume // a consumer receives from From
	PushEdge    EdgeKind = ledger.Push    // From pushes to the application
	ForwardEdge EdgeKind = ledger.Forward // From gives its messages to a queue elsewhere
)

// Edge is a way for messages. A way in has no From, and a way out has no To. Shares are from 0 to 1.
type Edge struct {
	Kind EdgeKind `json:"kind"`
	From string   `json:"from,omitempty"`
	To   string   `json:"to,omitempty"`
	// EveryMs is the mean time between two messages of a way in, above 0. A schedule needs whole seconds, at least 2.
	EveryMs int `json:"everyMs,omitempty"`
	// BodyBytesMax is about the size of the largest body of a way in.
	BodyBytesMax int `json:"bodyBytesMax,omitempty"`
	// Largest has a producer make one request with as many bytes of messages as there can be.
	Largest bool `json:"largest,omitempty"`
	// Format is the ChasquiWebhookFormat or the ChasquiPushFormat.
	Format string `json:"format,omitempty"`
	// BatchSize is the ChasquiPushBatchSize of a function, or 0 if the queue does not set it.
	BatchSize int `json:"batchSize,omitempty"`
	// Source is the queue elsewhere, and ChangeMs when the first of its producers changes to the queue here.
	Source   *Source `json:"source,omitempty"`
	ChangeMs int     `json:"changeMs,omitempty"`
	// Typed has an operator make the way from a source, or that to a queue elsewhere, with "chasqui move".
	Typed bool `json:"typed,omitempty"`
	// NewHeaders is how often an operator changes the headers of a queue's webhook, while its sender goes on.
	NewHeaders int `json:"newHeaders,omitempty"`
	// Strays is the share of webhooks before which a request comes that must store nothing.
	Strays float64 `json:"strays,omitempty"`
	// Raw has a subscriber get messages as they were published. Filter is one of the policies in filters.
	Raw    bool   `json:"raw,omitempty"`
	Filter string `json:"filter,omitempty"`
	// Change is the share of a keeper's actions that end a subscription and begin it again, change its filter, or
	// replace a schedule. For the consumer of a group it is the share of receives after which the group goes back.
	Change float64 `json:"change,omitempty"`
	// RestMs is the mean time for which a consumer stays away after it has emptied its queue, as a batch job does.
	RestMs int `json:"restMs,omitempty"`
	// Twins is the share of messages that a way in sends a second time on purpose, as a new message with the same body.
	Twins float64 `json:"twins,omitempty"`
	// Signed has pushes signed.
	Signed bool `json:"signed,omitempty"`
	// Refused is the share of messages that a way out refuses, and Silent that of requests that it does not answer.
	// Poison is the share of messages that it refuses each time. Once production has stopped, it takes them all.
	Refused float64 `json:"refused,omitempty"`
	Silent  float64 `json:"silent,omitempty"`
	Poison  float64 `json:"poison,omitempty"`
	// DeadLetter is the queue that gets what does not pass the edge in MaxReceives attempts.
	DeadLetter  string `json:"deadLetter,omitempty"`
	MaxReceives int    `json:"maxReceives,omitempty"`
	// Redrive has the keeper of a topic send the dead letters of a subscription to the subscriber again.
	Redrive bool `json:"redrive,omitempty"`
}

const fifoSuffix = ".fifo"

func (n *Node) fifo() bool { return strings.HasSuffix(n.Name, fifoSuffix) }

// deduplicates reports whether the node stores a repeated message once.
func (n *Node) deduplicates() bool { return n.fifo() || n.Exact }

// outside reports whether the application is at one end of the edge.
func (e *Edge) outside() bool { return e.Kind == SourceEdge || e.To == "" && e.Kind != ConsumeEdge }

// NeedsApplication reports whether the service calls a server: to push, to fetch, or to use a key.
func (n *Network) NeedsApplication() bool {
	return n.NeedsKey() || slices.ContainsFunc(n.Edges, func(e Edge) bool { return e.outside() })
}

// NeedsKey reports whether the frontends must know the key KeyName.
func (n *Network) NeedsKey() bool {
	return n.Trial || slices.ContainsFunc(n.Nodes, func(n Node) bool { return n.Key })
}

// node returns the node of a name, or nil.
func (n *Network) node(name string) *Node {
	if i := slices.IndexFunc(n.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return &n.Nodes[i]
	}
	return nil
}

// ends says which kinds of nodes can be at the ends of each kind of edge. The empty kind stands for no node.
var ends = map[EdgeKind]struct{ from, to []NodeKind }{
	SendEdge:         {[]NodeKind{""}, []NodeKind{QueueNode, LogNode, TopicNode}},
	WebhookEdge:      {[]NodeKind{""}, []NodeKind{QueueNode, LogNode, TopicNode}},
	SourceEdge:       {[]NodeKind{""}, []NodeKind{QueueNode}},
	ScheduleEdge:     {[]NodeKind{""}, []NodeKind{QueueNode}},
	SubscriptionEdge: {[]NodeKind{TopicNode}, []NodeKind{QueueNode, LogNode, ""}},
	GroupEdge:        {[]NodeKind{LogNode}, []NodeKind{QueueNode}},
	ConsumeEdge:      {[]NodeKind{QueueNode, LogNode}, []NodeKind{""}},
	PushEdge:         {[]NodeKind{QueueNode, LogNode}, []NodeKind{""}},
	ForwardEdge:      {[]NodeKind{QueueNode, LogNode}, []NodeKind{""}},
}

// validate refuses what the ledger cannot judge. The service says itself which settings it does not allow together.
func (n *Network) validate() error {
	for i := range n.Nodes {
		if err := n.validateNode(&n.Nodes[i]); err != nil {
			return fmt.Errorf("%s %q: %w", n.Nodes[i].Kind, n.Nodes[i].Name, err)
		}
	}
	for i := range n.Edges {
		e := &n.Edges[i]
		if err := n.validateEdge(e); err != nil {
			return fmt.Errorf("%s from %q to %q: %w", e.Kind, e.From, e.To, err)
		}
	}
	return shares(n.KeysAway)
}

func (n *Network) validateNode(node *Node) error {
	waysOut, onlyFed := 0, node.Kind == QueueNode
	for _, e := range n.Edges {
		if e.From == node.Name && e.To == "" && e.Kind != SubscriptionEdge {
			waysOut++
		}
		onlyFed = onlyFed && (e.To != node.Name || e.Kind == SubscriptionEdge) && e.DeadLetter != node.Name &&
			(e.From != node.Name || e.DeadLetter == "")
	}
	switch {
	case node.Name == "" || n.node(node.Name) != node:
		return errors.New("the name is empty or taken")
	case !slices.Contains(ends[SendEdge].to, node.Kind):
		return errors.New("there is no such kind of node")
	case waysOut > 1 || waysOut == 0 && node.Kind == QueueNode:
		return fmt.Errorf("it has %d ways out, and needs 1", waysOut)
	case node.DeletedMs > 0 && !onlyFed:
		return errors.New("only a queue that topics alone feed, and that has no dead-letter queue, can be deleted")
	case node.Clear > 0 && (node.Kind == LogNode || node.KeeperMs < 1):
		return errors.New("only the keeper of a queue or a topic clears it")
	case n.leadsTo(node.Name, node.Name, len(n.Nodes)):
		return errors.New("its messages would go round")
	}
	return shares(node.Clear)
}

// leadsTo reports whether messages of one node can come to another along at most so many edges.
func (n *Network) leadsTo(from, to string, edges int) bool {
	return edges > 0 && slices.ContainsFunc(n.Edges, func(e Edge) bool {
		return e.From == from && (e.To == to || e.DeadLetter == to ||
			e.To != "" && n.leadsTo(e.To, to, edges-1) || e.DeadLetter != "" && n.leadsTo(e.DeadLetter, to, edges-1))
	})
}

func (n *Network) validateEdge(e *Edge) error {
	is := func(name string, kinds ...NodeKind) bool {
		node := n.node(name)
		return node != nil && slices.Contains(kinds, node.Kind) || name == "" && slices.Contains(kinds, "")
	}
	grouped := slices.ContainsFunc(n.Edges, func(in Edge) bool { return in.Kind == GroupEdge && in.To == e.From })
	_, filtered := filters[e.Filter]
	switch {
	case !is(e.From, ends[e.Kind].from...) || !is(e.To, ends[e.Kind].to...) || !is(e.DeadLetter, QueueNode, ""):
		return errors.New("no such edge is between such nodes")
	case e.From == "" && e.EveryMs < 1, e.Kind == ScheduleEdge && (e.EveryMs < 2000 || e.EveryMs%1000 != 0):
		return fmt.Errorf("a message cannot come every %d ms", e.EveryMs)
	case e.Largest && e.Kind != SendEdge:
		return errors.New("only a producer sends the largest message")
	case (e.Kind == SourceEdge) != (e.Source != nil):
		return errors.New("an edge from a source, and no other, has a source")
	case e.Typed && (!n.mayType(e) || slices.ContainsFunc(n.Edges, func(o Edge) bool { return o.Typed && o != *e })):
		return errors.New("one edge can be typed: from a source to a queue that is not exact, or to a queue elsewhere")
	case e.Kind == SubscriptionEdge && strings.HasSuffix(e.To, fifoSuffix) && !n.node(e.From).fifo():
		return errors.New("a standard topic cannot feed a FIFO queue")
	case e.Filter != "" && !filtered:
		return fmt.Errorf("the ledger does not know the filter %s", e.Filter)
	case e.Kind == ConsumeEdge && e.Change > 0 && !grouped:
		return errors.New("only a consumer group can go back")
	case e.Poison > 0 && e.DeadLetter == "", e.To == "" && e.DeadLetter != "" && e.MaxReceives < 1:
		return errors.New("poison needs a dead-letter queue, and that needs a number of receives")
	case e.Redrive && (e.DeadLetter == "" || !n.mayRedrive(e)):
		return errors.New("only a subscription that stays, with a dead-letter queue of its own, can get dead letters back")
	case e.Refused+e.Silent > 1:
		return fmt.Errorf("shares add up to %v, must be at most 1", e.Refused+e.Silent)
	case e.Source != nil:
		if err := e.Source.shares(); err != nil {
			return err
		}
	}
	return shares(e.Change, e.Refused, e.Silent, e.Poison, e.Twins, e.Strays)
}
