package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/services/source"
	"chasqui/metadata/catalog"
)

type moveStartCommand struct {
	Prefix  string `help:"Take over only queues with this name prefix, and their dead-letter queues." placeholder:"PREFIX"`
	From    string `help:"Context of the service that has the queues now." required:"" placeholder:"CONTEXT" complete:"context"`
	KeyFile string `help:"File with the access key that chasqui stores and uses to fetch the messages. The key needs permissions for ReceiveMessage, DeleteMessage and GetQueueAttributes, plus SendMessage for FIFO queues, and should have no others." type:"path" placeholder:"FILE"`
	FIFO    bool   `name:"fifo" help:"Also fetch the messages of FIFO queues. Stop their consumers at the old service first, or the order is lost."`
}

// Help is shown by chasqui move start --help.
func (*moveStartCommand) Help() string {
	return `Missing queues are created with the attributes, policies, tags and dead-letter queues of the old queues.
Queues that already exist here keep their settings. To replace the stored key, run the command again with another
--key-file.

FIFO queues are created too, but their messages are fetched only with --fifo. A policy is not copied if it would deny
the requests of all clients here. In both cases the exit code is 8.

To keep the order of a FIFO queue, chasqui sends small messages of its own (markers) through the old queue. If the old
service is another chasqui, its push queues, log queues and consumer groups cannot accept markers. Messages of its
atMostOnce queues are lost if a frontend crashes just after fetching them. They can also be reordered when frontends
fail over, or when ChasquiSourceKey changes.

Examples:

    chasqui move start --from old --key-file fetch-key
    chasqui move start --from old --key-file fetch-key --prefix team-a- -c new`
}

// Run takes over queues.
func (c *moveStartCommand) Run(g *cli.Global, m *MoveCommand) error {
	old, err := m.Other(g, c.From)
	if err != nil {
		return err
	}
	if old.Endpoint == m.Endpoint {
		return cli.Misused("--from %s: %s is also the destination of the move: select another service with -c",
			c.From, old.Endpoint)
	}
	id, secret, err := storedKey(g, old, c.KeyFile, "ReceiveMessage, DeleteMessage and GetQueueAttributes")
	if err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	exported, err := readQueues(ctx, g, old.Connect(0), c.Prefix)
	if err != nil {
		return err
	}
	if len(exported.exported) == 0 {
		return errors.Join(exported.warn(g), cli.NotFound("%s has no queues whose names begin with %q", old.Endpoint,
			c.Prefix))
	}
	file, err := queuefile.Join([]*queuefile.File{{Queues: exported.exported}})
	if err != nil {
		return err
	}
	here := m.Connect(0)
	queues, err := c.takeOver(ctx, old, here, file.Queues, id+":"+secret)
	if err != nil {
		return err
	}
	var withoutPolicy []string
	for i := range queues {
		q := &queues[i]
		warnings, lacks := q.checkPolicy(&file.Queues[i], strings.HasPrefix(m.Endpoint, "https:"), cli.Clock().Now())
		if lacks {
			withoutPolicy = append(withoutPolicy, q.Name)
		}
		if len(q.fetches) > 0 {
			warnings = append(warnings, risksOf(&file.Queues[i])...)
		}
		for _, text := range warnings {
			exported.warnings[text] = append(exported.warnings[text], q.Name)
		}
	}
	if err := exported.warn(g); err != nil {
		return err
	}
	here.SkipReview() // new queues get the settings of the old ones, and existing queues keep theirs
	carryOut(ctx, here, queues)
	result := applied{Queues: queues}
	err = result.show(ctx, g, m.Output, "fix the errors, and run the command again")
	if err == nil && m.Output != "json" {
		_, err = fmt.Fprintln(g.Stdout, "You can now switch consumers to the new endpoint, and then each producer. "+
			"\"chasqui move\" shows who still sends to the old queues.")
	}
	if err == nil && exported.refused != nil {
		err = cli.Incomplete("queues or tags are missing, because %s denied access to them", old.Endpoint)
	}
	if err == nil && len(withoutPolicy) > 0 {
		err = cli.Incomplete("messages are moving, but the policies of these queues were not copied: %s. "+
			"Correct each policy, and set it with chasqui queue set", someOf(withoutPolicy))
	}
	if fifo := ordered(queues); len(fifo) > 0 && !c.FIFO && ctx.Err() == nil {
		err = errors.Join(err, cli.Incomplete("messages of FIFO queues are fetched only with --fifo: %s. "+
			"Stop their consumers at the old service first, to preserve the order", someOf(fifo)))
	}
	return err
}

const (
	// receivesLeast is the least maxReceiveCount of an old queue that a failure or two do not use up.
	receivesLeast = 3
	// retentionLeast is the least retention of an old queue, in seconds, in which a message can be fetched twice.
	retentionLeast = 300
)

// risksOf returns warnings about an old queue that may lose a message if a frontend dies while it fetches.
func risksOf(old *queuefile.Queue) (warnings []string) {
	if dead := old.DeadLetter; dead != nil && dead.Name != "" && dead.MaxReceives < receivesLeast {
		warnings = append(warnings, fmt.Sprintf("maxReceiveCount is below %d at the old service, where each fetch counts "+
			"as a receive. If a frontend crashes, a message may become a dead letter, and later messages overtake it. "+
			"Raise the value at the old service", receivesLeast))
	}
	if seconds, err := strconv.Atoi(old.Attributes["MessageRetentionPeriod"]); err == nil && seconds < retentionLeast {
		warnings = append(warnings, fmt.Sprintf("MessageRetentionPeriod is below %d seconds at the old service. If a "+
			"frontend crashes, a message may expire before it is fetched again. Raise the value at the old service",
			retentionLeast))
	}
	return warnings
}

// takeOver compares queues of another service with those that are here, and gives each a source. What is wrong with one
// stands in its Error, and does not stop the others.
func (c *moveStartCommand) takeOver(ctx context.Context, from *access.Service, here *access.Connection,
	old []queuefile.Queue, key string) ([]appliedQueue, error) {
	there, queues, names := from.Connect(0), make([]appliedQueue, len(old)), make([]string, len(old))
	for i := range old {
		names[i] = old[i].Name
	}
	err := access.ForEach(ctx, names, func(ctx context.Context, i int) (err error) {
		queues[i], err = c.takeOne(ctx, from, there, here, &old[i], key)
		if cli.ExitCode(err, 0) == cli.ExitUnavailable || errors.Is(err, context.Canceled) {
			return err
		}
		if err != nil {
			queues[i].fail(stateRefused, err)
		}
		return nil
	})
	return queues, err
}

func (c *moveStartCommand) takeOne(ctx context.Context, from *access.Service, there, here *access.Connection,
	old *queuefile.Queue, key string) (q appliedQueue, err error) {
	q.Name = old.Name
	delete(old.Attributes, sourceAttribute) // those of another chasqui
	delete(old.Attributes, sourceRegionAttribute)
	useLocalPartition(old)
	moves := old.Source == "" && (c.FIFO || !strings.HasSuffix(old.Name, fifoEnd))
	if why := source.WhyNoMarkers(old.Attributes); moves && why != "" && strings.HasSuffix(old.Name, fifoEnd) {
		return q, errors.New("the order cannot be preserved, because of the old queue: " + why)
	}
	if moves {
		if old.Attributes[sourceAttribute], err = there.SourceURL(ctx, old.Name); err != nil {
			return q, err
		}
	}
	if q, err = compareOne(ctx, here, old); err != nil {
		return q, err
	}
	if q.State == stateCreate {
		q.delayPolicies()
	} else if err := q.keepSettings(); err != nil {
		return q, err
	}
	if moves {
		url := old.Attributes[sourceAttribute]
		q.fetches = withRegion(map[string]string{sourceKeyAttribute: key}, sourceRegionAttribute, from, url)
		if _, isNew := q.left.Attributes[sourceAttribute]; isNew {
			q.fetches[sourceAttribute] = url
			delete(q.left.Attributes, sourceAttribute)
		}
		if err := q.checkWay(ctx, here, url, from.Region); err != nil {
			return q, err
		}
		if q.State == stateSame { // no command can see whether the queue has this key
			q.State, q.Changes = stateChange, []queuefile.Difference{{What: sourceKeyAttribute, To: "as given"}}
		}
	}
	return q, nil
}

// checkWay returns an error if the queue is on its way back, or fetches from a URL in another region. A region that is
// left from an earlier source is replaced.
func (q *appliedQueue) checkWay(ctx context.Context, here *access.Connection, url, region string) error {
	if q.url == nil {
		return nil
	}
	has, err := here.Attributes(ctx, q.url, types.QueueAttributeNameAll)
	switch stored := cmp.Or(has[sourceRegionAttribute], catalog.RegionIn(url)); {
	case has[pushAttribute] != "" && has[ourPrefix+"PushFormat"] == catalog.PushSQS:
		return fmt.Errorf(`it forwards its messages to a remote queue: set its %s to "" first`, pushAttribute)
	case err != nil || stored == region:
		return err
	case has[sourceAttribute] != "":
		return fmt.Errorf("it has another source, %s in the region %s: end that move first", url, stored)
	}
	q.fetches[sourceRegionAttribute] = region
	return nil
}

// delayPolicies lets a queue be created without its policies, which follow: they may name accounts and users that are
// not here, and the messages move all the same.
func (q *appliedQueue) delayPolicies() {
	for name, value := range q.left.Attributes {
		if strings.HasSuffix(name, "Policy") {
			q.policies.Attributes[name] = value
			delete(q.left.Attributes, name)
		}
	}
}

// keepSettings leaves a queue that was here before as it is. It gets a source, and what an interrupted start may not
// have come to: all but the policies and the dead-letter queue is set in the moment in which a queue is created.
func (q *appliedQueue) keepSettings() error {
	differs, deadLetter := q.Changes, q.left.DeadLetter
	q.State, q.Changes, q.adopted = stateSame, nil, true
	q.left = queuefile.Queue{Name: q.Name, Attributes: map[string]string{}}
	q.policies = queuefile.Queue{Name: q.Name, Attributes: map[string]string{}}
	for _, change := range differs {
		switch {
		case change.What == sourceAttribute && change.From != "":
			return fmt.Errorf("it has another source, %s: end that move first", change.From)
		case change.What == sourceAttribute:
			q.left.Attributes[sourceAttribute] = change.To
		case strings.HasSuffix(change.What, "Policy") && change.From == "":
			q.policies.Attributes[change.What] = change.To
		case change.What == queuefile.DeadLetterQueue && change.From == new(queuefile.DeadLetter).String():
			q.left.DeadLetter = deadLetter
		default:
			continue
		}
		q.State, q.Changes = stateChange, append(q.Changes, change)
	}
	return nil
}

// ordered returns the names of the FIFO queues.
func ordered(queues []appliedQueue) (names []string) {
	for i := range queues {
		if strings.HasSuffix(queues[i].Name, fifoEnd) {
			names = append(names, queues[i].Name)
		}
	}
	return names
}

const fifoEnd = ".fifo"
