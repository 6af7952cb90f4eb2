package console

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/consequence"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

const (
	// foreignTopicsMax bounds the topics of other accounts that are searched for subscriptions of a queue.
	foreignTopicsMax = 10
	// flowStep and flowSteps give the time over which the rates between queues are measured.
	flowStep, flowSteps = 10 * time.Second, 6
)

// flowOfQueue returns the picture of a queue.
func (c *Console) flowOfQueue(q *pageRequest, record *catalog.Queue, found *findings, view *detailView) *flow {
	return c.draw(q, record, found,
		func(d *drawing) error { return d.addPrograms(view.Concern) },
		func(d *drawing) error { return d.addDeadLetters(view.Sources) },
		(*drawing).addLog, (*drawing).addTopics)
}

// addPrograms adds senders, webhooks, the source, consumers and pushes.
func (d *drawing) addPrograms(concern *diagnosis.Concern) error {
	all, err := d.c.Queues.Consumers(d.q.r.Context(), d.record)
	if err != nil {
		return err
	}
	a := &d.record.Attributes
	source := edge{Kind: "source", Name: serverOf(a.SourceUrl), PerSecond: new(0.0)}
	push := edge{Kind: "push", Name: serverOf(a.PushUrl), PerSecond: new(0.0),
		Problem: d.problem(health.DeliveryFails, health.DeliveryWaits, health.PushStopped)}
	consumers := edge{Kind: "programs", Name: "Consumers", PerSecond: new(0.0),
		Problem: d.refusal(func(bool) bool { return true }, "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility")}
	var senders []backend.Consumer
	hasConsumers := consumers.Problem != ""
	for _, one := range all {
		rate, pusher := perSecond(one.Recent.Received, one.Recent.Over), one.Key+one.Address == "" && a.PushUrl != ""
		switch {
		case one.Source != nil && one.Key == "":
			*source.PerSecond, source.Problem = rate, one.Source.Trouble
		case one.Source != nil: // it sends to the source
		case one.Sends:
			senders = append(senders, one)
		case pusher && a.Delivery == catalog.DeliverAtMostOnce:
			*push.PerSecond += rate
		case pusher:
			*push.PerSecond += perSecond(one.Recent.Deleted, one.Recent.Over)
		default:
			*consumers.PerSecond += rate
			hasConsumers = true
		}
	}
	d.addSenders("Senders", "SendMessage", senders)
	if a.SourceUrl != "" {
		source.Problem = cmp.Or(d.problem(health.SourceFails), source.Problem)
		d.In = append(d.In, source)
	}
	stalled := d.problem(health.ReceivesFail, health.MessagesLocked)
	if a.Paused {
		stalled = "the queue is paused"
	} else if stalled == "" && concern != nil && concern.IsAboutConsumers() {
		stalled = "the queue is " + concern.Label()
	}
	if hasConsumers || stalled != "" && a.PushUrl == "" {
		consumers.Problem = cmp.Or(consumers.Problem, stalled)
		d.Out = append(d.Out, consumers)
	}
	if a.PushUrl != "" {
		push.Problem = cmp.Or(push.Problem, stalled)
		d.Out = append(d.Out, push)
	}
	return nil
}

// addDeadLetters adds the dead-letter queue, and the queues whose dead letters come here.
func (d *drawing) addDeadLetters(sources []string) error {
	deadLetters := func(c *queue.Change) uint64 { return c.DeadLetters }
	var errs []error
	if to, ok := queue.ParseARN(consequence.DeadLetterARN(d.record.Attributes.RedrivePolicy)); ok {
		errs = append(errs, d.addQueue(&d.Out, "dead-letter queue", to.Name, deadLetters))
	}
	for _, name := range sources[:min(len(sources), edgesMax+1)] {
		errs = append(errs, d.addQueue(&d.In, "dead letters of queue", name, deadLetters))
	}
	return cmp.Or(errs...)
}

// addLog adds the log of a consumer group, or the groups of a log.
func (d *drawing) addLog() error {
	sent := func(c *queue.Change) uint64 { return c.Sent }
	if d.record.IsGroup() {
		return d.addQueue(&d.In, "log", d.record.Attributes.Log, sent)
	}
	if d.record.Attributes.Retention != catalog.RetainLog {
		return nil
	}
	groups, err := d.naming(d.record.Account, "")
	for _, group := range groups {
		if refused := d.c.permits(d.q, "GetQueueAttributes", group); refused != nil {
			err = cmp.Or(err, unlessRefused(d.q, refused))
		} else if len(d.Out) <= edgesMax {
			err = cmp.Or(err, d.addQueue(&d.Out, "consumer group", group.Name, sent))
		}
	}
	return err
}

// addQueue adds another queue of the account to a side. The queue that the messages leave has counted them. A user
// without rights to the other queue gets neither its link nor its numbers.
func (d *drawing) addQueue(side *[]edge, kind, name string, counted func(*queue.Change) uint64) error {
	*side = append(*side, edge{Kind: kind, Name: name})
	e := &(*side)[len(*side)-1]
	other, err := d.c.Records.Queue(d.q.r.Context(), d.record.Account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		e.Problem = "the queue does not exist"
		return nil
	} else if err != nil {
		return err
	}
	if refused := d.c.permits(d.q, "GetQueueAttributes", other); refused != nil {
		return unlessRefused(d.q, refused)
	}
	e.Page = "queues/" + other.Account + "/" + name
	from, to := other, d.record
	if side == &d.Out {
		from, to = to, from
	}
	e.Problem = firstText(d.found.of(to.Account, to.Name), func(f *diagnosis.Finding) bool {
		return f.Code == health.SendsFail
	})
	step := flowStep.Milliseconds()
	past, err := d.c.pastOf(d.q.r.Context(), &backend.ActivityRequest{Slots: slotsOf(from), Queues: []uint64{from.ID},
		FromMs: (d.q.now.UnixMilli()/step + 1 - flowSteps) * step, Step: flowStep, Steps: flowSteps})
	if err != nil {
		return err
	}
	messages, over := uint64(0), time.Duration(0)
	for i, watched := range past.Coverage {
		if of := past.Queues[from.ID]; of != nil && i < len(of.Changes) {
			messages, over = messages+counted(&of.Changes[i]), over+watched
		}
	}
	e.PerSecond = new(perSecond(messages, over))
	return nil
}

// topicInPolicy finds the account and the name of a topic, or the start of its name.
var topicInPolicy = regexp.MustCompile(`arn:aws:sns:[^:"]*:(\d{12}):([\w.-]*)`)

// addTopics adds the subscriptions that deliver to the queue, or give it their dead letters. It searches the topics of
// the account, and other topics that the queue's policy names.
func (d *drawing) addTopics() error {
	if d.q.session.principal.User() != "" {
		d.note("Only the account's root user and operators can see topics.")
		return nil
	}
	prefix := catalog.SubscriptionRecord("", "")
	records, err := d.naming(d.record.Account, prefix)
	foreign := slices.DeleteFunc(topicInPolicy.FindAllStringSubmatch(d.record.Attributes.Policy, -1),
		func(arn []string) bool { return arn[1] == d.record.Account })
	for _, arn := range foreign[:min(len(foreign), foreignTopicsMax)] {
		more, failed := d.naming(arn[1], prefix+arn[2])
		records, err = append(records, more...), cmp.Or(err, failed)
	}
	slices.SortFunc(records, func(a, b *catalog.Queue) int { return cmp.Compare(a.ID, b.ID) })
	records = slices.CompactFunc(records, func(a, b *catalog.Queue) bool { return a.ID == b.ID })
	views, failed := d.c.subscriptions(d.q, records[:min(len(records), subscriptionsMax)], d.found)
	for i := range views {
		name, _ := catalog.ParseTopicRecord(records[i].Name)
		e := d.edgeTo("topic", "topics", queue.Target{Account: records[i].Account, Name: name})
		if to, _ := queue.ParseARN(views[i].Endpoint); to == d.target() {
			d.In = append(d.In, views[i].along(e))
		}
		if to, _ := queue.ParseARN(views[i].DeadLetter); to == d.target() {
			e.Kind, e.PerSecond = "dead letters of topic", views[i].deadLetterRate
			d.In = append(d.In, e)
		}
	}
	return cmp.Or(err, failed)
}

func (d *drawing) target() queue.Target {
	return queue.Target{Account: d.record.Account, Name: d.record.Name}
}

// naming returns the records with a prefix that have the queue as a neighbour.
func (d *drawing) naming(account, prefix string) ([]*catalog.Queue, error) {
	var wanted []string
	partly, err := d.c.eachLabel(d.q.r.Context(), account, prefix, func(name string, one *label) {
		if one.neighbour == d.target() || one.deadLetter == d.target() {
			wanted = append(wanted, name)
		}
	})
	if err != nil {
		return nil, err
	}
	if partly {
		d.note("There are too many queues or subscriptions to search them all.")
	}
	return d.c.recordsOf(d.q.r.Context(), account, wanted)
}
