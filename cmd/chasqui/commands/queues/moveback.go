package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/services/source"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// The way back first removes the key of the source. Then nothing more is fetched, and what is sent to a FIFO queue here
// waits. It may be newer than messages at the old queue, so it must go behind these.
//
// The messages that were fetched may be older than those at the old queue, if their producer still sends there. So they
// go back only if no producer uses the old queue. Otherwise consumers take them here first.
//
// Each step follows from what the queues show, so the command can be interrupted and repeated.

type moveBackCommand struct {
	Queue   []string `arg:"" help:"Names or URLs of the queues." complete:"queue"`
	To      string   `help:"Context of the old service." required:"" placeholder:"CONTEXT" complete:"context"`
	KeyFile string   `help:"File with the access key that chasqui stores and uses to send the messages. The key needs permissions for SendMessage and GetQueueAttributes." type:"path" placeholder:"FILE"`
	FIFO    bool     `name:"fifo" help:"Also move the messages of FIFO queues back. Stop their consumers here first, or the order is lost."`
	Force   bool     `help:"Move the messages of FIFO queues back even if their order may be lost."`
}

// Help is shown by chasqui move back --help.
func (*moveBackCommand) Help() string {
	return `Ends the move, and makes each queue forward its messages, including future ones, to the old queue of the same
name. This takes 40 seconds, plus the old queue's delay for a FIFO queue. Then switch the consumers to the old
endpoint, and then the producers. A forwarded message is subject to the delays of both queues, and the command warns
about that.

A FIFO queue moves back in several steps. Run the command while its consumers are still running here, and follow its
instructions. Exit code 8 means that a step remains. Messages that are sent here are held until the last step. Until
then, "chasqui move start" resumes the original move.

Examples:

    chasqui move back orders invoices --to old --key-file fetch-key
    chasqui move back payments.fifo --to old --key-file fetch-key --fifo`
}

// ageMargin covers the rounding of ages and times to seconds, and clocks that differ.
const ageMargin = 5 * time.Second

// returningQueue is a queue that was to go back.
type returningQueue struct {
	Name string `json:"name"`
	// Forwards says that the queue gives its messages to the old one. Left is how many it still has.
	Forwards bool   `json:"forwards"`
	Left     int    `json:"left"`
	Error    string `json:"error,omitempty"`
	err      error
	// DelaySeconds and OldDelaySeconds are the delays of the two queues. A forwarded message waits for both.
	DelaySeconds    int `json:"delay_seconds,omitempty"`
	OldDelaySeconds int `json:"old_delay_seconds,omitempty"`

	url, oldURL string
	unused      bool // this command has found that no producer uses the old queue
	// pushedTo is the push URL that check has accepted.
	pushedTo string
}

// wayBack is one run of the command.
type wayBack struct {
	*moveBackCommand
	clock node.Clock
	old   *access.Service
	// there has the key of the context, and stored the one that chasqui gets.
	here, there, stored *access.Connection
	key                 string
}

// Run lets queues give their messages back.
func (c *moveBackCommand) Run(g *cli.Global, m *MoveCommand) error {
	old, err := m.Other(g, c.To)
	if err != nil {
		return err
	}
	if old.Endpoint == m.Endpoint {
		return cli.Misused("--to %s: %s is also the service that has the queues now: select another with -c",
			c.To, old.Endpoint)
	}
	keyed := *old
	if keyed.AccessKey, keyed.SecretKey, err = storedKey(g, old, c.KeyFile, "SendMessage and GetQueueAttributes"); err !=
		nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	w := &wayBack{moveBackCommand: c, old: old, here: m.Connect(0), there: old.Connect(0), stored: keyed.Connect(0),
		key: keyed.AccessKey + ":" + keyed.SecretKey, clock: cli.Clock()}
	queues := make([]returningQueue, len(c.Queue))
	for i, name := range c.Queue {
		queues[i].Name = name
	}
	for _, step := range []func(context.Context, *returningQueue) error{w.check, w.stopFetch, w.forward} {
		node.NewTasks(ctx).Each("move back", changesAtOnce, func(first int) {
			for i := first; i < len(queues); i += changesAtOnce {
				if q := &queues[i]; q.err == nil {
					q.err = step(ctx, q)
				}
			}
		})
	}
	return showWayBack(g, m.Output, queues)
}

func showWayBack(g *cli.Global, form string, queues []returningQueue) error {
	var rows [][]string
	var first error
	left := 0
	for i := range queues {
		q := &queues[i]
		if q.Forwards = q.err == nil; !q.Forwards {
			first, left, q.Error = cmp.Or(first, q.err), left+1, q.err.Error()
			rows = append(rows, []string{"stays", q.Name, q.Error})
			continue
		}
		next := "Switch consumers to the old endpoint, and then producers"
		if strings.HasSuffix(q.Name, fifoEnd) {
			next = "Start consumers at the old service. Stop each producer, and restart it there once no messages are left here"
		}
		rows = append(rows, []string{"moving back", q.Name, fmt.Sprintf("%s left here. %s",
			cli.Count(q.Left, "message"), next)})
		q.warnOfDelay(g)
	}
	err := cli.Show(g.Stdout, form, map[string]any{"queues": queues}, nil, rows)
	if err == nil && left > 0 {
		err = fmt.Errorf("%d of %d queues are not moving back yet. First error: %w", left, len(queues), first)
	}
	return err
}

// warnOfDelay warns if the old queue delays messages that may have been delayed already.
func (q *returningQueue) warnOfDelay(g *cli.Global) {
	here, old := time.Duration(q.DelaySeconds)*time.Second, time.Duration(q.OldDelaySeconds)*time.Second
	switch {
	case old > 0 && here > 0:
		fmt.Fprintf(g.Stderr, "warning: a message that is sent to %s here is delayed twice: for %s here, and for %s at "+
			"the old queue. To delay it once, run this with the same context: chasqui queue set %[1]s DelaySeconds=0\n",
			q.Name, cli.ShortDuration(here), cli.ShortDuration(old))
	case old > 0:
		fmt.Fprintf(g.Stderr, "warning: the old queue delays each message of %s for %s, even a message that has already "+
			"been delayed\n", q.Name, cli.ShortDuration(old))
	}
}

// shown is what a service shows of a queue.
type shown struct {
	attributes map[string]string
	// unchanged is the time since the last change of an attribute.
	unchanged time.Duration
}

func show(ctx context.Context, c *access.Connection, url string, more ...types.QueueAttributeName) (shown, error) {
	got, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: &url,
		AttributeNames: append(more, types.QueueAttributeNameAll)})
	if err != nil {
		return shown{}, c.Explain(access.QueueName(url), err)
	}
	s := shown{attributes: got.Attributes}
	now, _ := middleware.GetServerTime(got.ResultMetadata)
	s.unchanged = now.Sub(time.Unix(int64(s.number("LastModifiedTimestamp")), 0))
	return s, nil
}

// number returns an attribute, or 0 if the queue does not have it.
func (s shown) number(name string) int {
	n, _ := strconv.Atoi(s.attributes[name])
	return n
}

func (s shown) visible() int  { return s.number("ApproximateNumberOfMessages") }
func (s shown) delayed() int  { return s.number("ApproximateNumberOfMessagesDelayed") }
func (s shown) inFlight() int { return s.number("ApproximateNumberOfMessagesNotVisible") }
func (s shown) all() int      { return s.visible() + s.delayed() + s.inFlight() }

const pushAttribute, ageOfOldestAttribute = ourPrefix + "PushUrl", ourPrefix + "AgeOfOldestMessage"

// both returns what the queue here and the old one show.
func (w *wayBack) both(ctx context.Context, q *returningQueue) (here, old shown, err error) {
	if here, err = show(ctx, w.here, q.url, ageOfOldestAttribute); err != nil {
		return here, old, err
	}
	if old, err = show(ctx, w.stored, q.oldURL); err != nil {
		err = fmt.Errorf("at the old service, using the key from --key-file: %w", err)
	}
	return here, old, err
}

// check finds both queues, and returns an error if messages could not go back. It changes nothing.
func (w *wayBack) check(ctx context.Context, q *returningQueue) error {
	url, err := w.here.QueueMeant(ctx, q.Name)
	if err != nil {
		return err
	}
	q.url, q.Name = *url, access.QueueName(*url)
	if q.oldURL, err = w.there.SourceURL(ctx, q.Name); err != nil {
		return fmt.Errorf("at the old service: %w", err)
	}
	here, old, err := w.both(ctx, q)
	q.pushedTo = here.attributes[pushAttribute]
	pushed := catalog.Attributes{VisibilityTimeout: here.number("VisibilityTimeout")}
	denied := denials(old.attributes[policyAttribute], access.AccountInARN(old.attributes["QueueArn"]), q.Name, true,
		w.clock.Now())
	switch a := here.attributes; {
	case err != nil:
		return err
	case a[pushAttribute] != "" && a[pushAttribute] != q.oldURL:
		return fmt.Errorf(`it pushes its messages elsewhere: set its %s to "" first`, pushAttribute)
	case a[ourPrefix+"Paused"] == "true":
		return errors.New("it is paused, so no messages would be forwarded: run chasqui queue resume")
	case a[ourPrefix+"Delivery"] == catalog.DeliverAtMostOnce:
		return errors.New("it delivers at most once, so each failed send would lose a message: " +
			"let consumers drain it instead")
	case pushed.PushSeconds() < 1:
		return errors.New("its VisibilityTimeout is too short for a send to the old queue: set it to 30 seconds")
	case old.attributes[sourceAttribute] != "" || old.attributes[ourPrefix+"PushFormat"] == catalog.PushSQS &&
		old.attributes[pushAttribute] != "":
		return errors.New("the old queue itself fetches or forwards messages: stop that first")
	case old.attributes[logAttribute] != "":
		return errors.New("the old queue is a consumer group, which gets messages only from its log")
	case slices.ContainsFunc(denied, func(d denial) bool { return d.sends && d.everyone }):
		return errors.New("the policy of the old queue denies all sends: remove this Deny first")
	}
	return nil
}

// stopFetch lets the queue fetch no more messages. A FIFO move that may end does so, and takes its markers along.
func (w *wayBack) stopFetch(ctx context.Context, q *returningQueue) error {
	move, err := lookAtMove(ctx, w.here, q.url)
	if err != nil || move.Source.URL == "" || move.Source.NoKey {
		return err
	}
	if q.unused = strings.HasSuffix(q.Name, fifoEnd) && endMove(ctx, w.clock, w.here, q.url, false).Ended; q.unused {
		return nil
	}
	return move.change(ctx, w.here, map[string]string{sourceKeyAttribute: ""})
}

// forward lets the queue give its messages to the old one, unless they would lose their order.
func (w *wayBack) forward(ctx context.Context, q *returningQueue) error {
	here, old, err := w.both(ctx, q)
	begun := here.attributes[pushAttribute] != ""
	stops := source.StopTime
	if strings.HasSuffix(q.Name, fifoEnd) && here.attributes[sourceAttribute] != "" {
		stops += time.Duration(old.number("DelaySeconds")) * time.Second
	}
	if err == nil && !begun && here.unchanged < stops {
		if err = node.Wait(ctx, w.clock, stops-max(0, here.unchanged)); err == nil {
			here, old, err = w.both(ctx, q)
		}
	}
	if err == nil && !begun && strings.HasSuffix(q.Name, fifoEnd) {
		err = w.checkOrder(q, here, old)
	}
	if err != nil {
		return err
	}
	q.Left = here.all()
	q.DelaySeconds, q.OldDelaySeconds = here.number("DelaySeconds"), old.number("DelaySeconds")
	const regionAttribute = ourPrefix + "PushRegion"
	forwards := map[string]string{sourceAttribute: "", sourceKeyAttribute: "", pushAttribute: q.oldURL,
		ourPrefix + "PushFormat": catalog.PushSQS, ourPrefix + "PushKey": w.key, ourPrefix + "PushSecret": ""}
	if here.attributes[regionAttribute] != "" {
		forwards[regionAttribute] = ""
	}
	return w.here.Change(ctx, q.url, withRegion(forwards, regionAttribute, w.old, q.oldURL),
		access.Unchanged{sourceAttribute: here.attributes[sourceAttribute], pushAttribute: q.pushedTo})
}

// checkOrder returns the step that is left before a FIFO queue that fetches no more can give its messages back.
//
// A fetched message is never delayed. If the move has ended, no message was fetched since the last change of an
// attribute. And no consumer has used the old queue since then, so it has all that was sent there.
func (w *wayBack) checkOrder(q *returningQueue, here, old shown) error {
	noneFetched := here.visible()+here.inFlight() == 0 || here.attributes[sourceAttribute] == "" &&
		time.Duration(here.number(ageOfOldestAttribute))*time.Second+ageMargin <= here.unchanged
	switch {
	case w.Force:
		return nil
	case !noneFetched && old.all() > 0:
		return cli.Incomplete("messages here may be older than those in the old queue. Let the consumers here process " +
			"them, then run the command again")
	case !noneFetched && !q.unused && here.unchanged < quietPeriod:
		return cli.Incomplete("messages here would arrive out of order if a producer still sends to the old queue. "+
			"Let the consumers here process them, or run the command again in %s", cli.ShortDuration(quietPeriod-here.unchanged))
	case !w.FIFO:
		return cli.Incomplete("stop its consumers here, then run the command again with --fifo")
	case here.inFlight() > 0:
		return cli.Incomplete("consumers here have %s in flight. Stop them, and run the command again when these messages "+
			"are deleted or visible", cli.Count(here.inFlight(), "message"))
	}
	return nil
}
