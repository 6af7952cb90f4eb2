//go:build !wasip1

package queues

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/cmd/chasqui/queuefile/hocon"
)

type applyCommand struct {
	Path   []string `arg:"" optional:"" name:"file" help:"Files that declare queues, - for the standard input." type:"path"`
	File   []string `help:"The same; may be given several times." short:"f" type:"path" sep:"none" placeholder:"FILE"`
	DryRun bool     `help:"Show what would change, and change nothing."`
}

// Help is shown by chasqui queue apply --help.
func (*applyCommand) Help() string {
	return `Queues that do not exist are created, others are changed where they differ. What the file does not mention stays as it is: nothing
is deleted. So the command can be repeated. A file of queues:

    queues:
      orders:
        visibilityTimeout: 60s
        dlq: {name: orders-dead, maxReceives: 5}
        tags: {team: blue}
      orders-dead:
        messageRetentionPeriod: 14d
      payments.fifo:
        contentBasedDeduplication: true
      sales: {retention: log, retentionPeriod: 30d}
      billing: {log: sales, start: earliest}
    topics:
      news:
        subscriptions:
          orders: {raw: true, filter: {country: [DE, FR]}, deadLetter: orders-dead}

Attributes have the names of the SQS API, or the same with a small first letter. Shorter names are delay, receiveMessageWait,
delivery, deletionProtection, partitions, pushUrl, pushFormat, pushConcurrency, pushTimeout, and those of logs: retention,
retentionPeriod, retentionBytes, log and start. "dlq: none" removes the dead-letter queue. The files of ElasticMQ, GoAWS and local-sns
are read too, and warnings say what SQS and SNS lack.
"chasqui dev" and "chasqui up" do all this at each start with --queues FILE, or with "queues:" in the file of --config.

Examples:

    chasqui queue apply queues.yaml --dry-run
    chasqui queue apply queues.yaml
    chasqui queue apply elasticmq.conf --endpoint http://127.0.0.1:4566`
}

// Run applies a file.
func (c *applyCommand) Run(g *cli.Global, q *Command) error {
	paths := slices.Concat(c.Path, c.File)
	if len(paths) == 0 {
		return cli.Misused("give the file that declares the queues: chasqui queue apply queues.yaml")
	}
	file, err := Read(g, paths...)
	if err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	return apply(ctx, &q.Service, g, file, c.DryRun)
}

// Read reads files that declare queues, and warns of what they ask for in vain.
func Read(g *cli.Global, paths ...string) (*queuefile.File, error) {
	files := make([]*queuefile.File, len(paths))
	for i, path := range paths {
		text, err := cli.ReadText(g, path)
		if err != nil {
			return nil, fmt.Errorf("read the declared queues in %s: %w", path, err)
		}
		read := func(path string) ([]byte, error) { return cli.ReadText(g, path) }
		if files[i], err = queuefile.Read(path, text, hocon.Source{ReadFile: read, LookupEnv: os.LookupEnv}); err != nil {
			return nil, err
		}
	}
	all, err := queuefile.Join(files)
	if err != nil {
		return nil, err
	}
	for _, warning := range all.Warnings {
		if _, err := fmt.Fprintln(g.Stderr, "warning:", cli.Plain(warning)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Apply lets a system on this machine have the queues that a file declares, and shows what it did. local says
// where the system is and has its key. dial connects to it, whatever the address is.
func Apply(ctx context.Context, g *cli.Global, local *cli.Context,
	dial func(ctx context.Context) (net.Conn, error), file *queuefile.File) error {
	s := access.Service{Endpoint: local.Endpoint, Region: local.Region, AccessKey: access.AnyKey, SecretKey: access.AnyKey,
		Timeout: applyTimeout}
	if local.KeyFile != "" {
		key, err := access.ReadKey(g, local.KeyFile)
		if err != nil {
			return err
		}
		s.AccessKey, s.SecretKey, s.SessionToken = key.ID, key.Secret, key.Token
	}
	if err := s.Trust(g, local.CAFile); err != nil {
		return err
	}
	s.Transport.Proxy = nil
	s.Transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
	defer s.Transport.CloseIdleConnections()
	return apply(ctx, &s, g, file, false)
}

// applyTimeout bounds each request of ApplyQueues.
const applyTimeout = 10 * time.Second

// States of a declared queue.
const (
	stateSame    = "as declared"
	stateCreate  = "to create"
	stateChange  = "to change"
	stateCreated = "created"
	stateChanged = "changed"
	stateRefused = "refused" // by the service
	stateUnknown = "unknown" // because no answer came
	stateUntried = "untried" // because no answer came about another queue
)

// appliedQueue is a declared queue and what became of it.
type appliedQueue struct {
	Name    string                 `json:"name"`
	State   string                 `json:"state"`
	Changes []queuefile.Difference `json:"changes,omitempty"`
	Error   string                 `json:"error,omitempty"`

	source   string          // see queuefile.Queue
	left     queuefile.Queue // what differs from the declaration
	policies queuefile.Queue // what a new queue gets when its account is known
	url      *string         // nil while there is no such queue
	// fetches has the attributes with which the queue begins to fetch messages. Dead letters find out where they can move
	// back to when they come, so all queues know their dead-letter queues first.
	fetches map[string]string
}

// applied are the declared queues and topics, and what became of them.
type applied struct {
	Queues []appliedQueue `json:"queues"`
	Topics []appliedQueue `json:"topics,omitempty"`
}

// apply lets a service have declared queues, and shows what it did.
func apply(ctx context.Context, s *access.Service, g *cli.Global, file *queuefile.File, dryRun bool) error {
	c := s.Connect(0)
	queues, err := compare(ctx, c, file.Queues)
	if err != nil {
		return err
	}
	if !dryRun {
		carryOut(ctx, c, queues)
	}
	result := applied{Queues: queues}
	if len(file.Topics) > 0 {
		silent := slices.ContainsFunc(queues, func(q appliedQueue) bool { return q.State == stateUnknown })
		if result.Topics, err = applyTopics(ctx, c, file.Topics, dryRun, silent); err != nil {
			return err
		}
	}
	return result.show(ctx, g, s.Output, "correct the file")
}

// show shows what was done. If not all is as declared, the error has an advice.
func (a *applied) show(ctx context.Context, g *cli.Global, form, advice string) error {
	counts, rows := map[string]int{}, [][]string(nil)
	for i := range a.Queues {
		q := &a.Queues[i]
		if counts[q.State]++; q.State != stateSame {
			rows = append(rows, q.row())
		}
	}
	if len(a.Queues) > 0 || len(a.Topics) == 0 {
		rows = append(rows, []string{summary("queues", counts, len(a.Queues))})
	}
	what := "queues"
	if len(a.Topics) > 0 {
		what = "queues and topics"
		ofTopics := map[string]int{}
		for i := range a.Topics {
			topic := &a.Topics[i]
			ofTopics[topic.State]++
			counts[topic.State]++
			if topic.State != stateSame {
				row := topic.row()
				row[1] = "topic " + row[1]
				rows = append(rows, row)
			}
		}
		rows = append(rows, []string{summary("topics", ofTopics, len(a.Topics))})
	}
	if err := cli.Show(g.Stdout, form, a, nil, rows); err != nil {
		return err
	}
	left, all := counts[stateRefused]+counts[stateUnknown]+counts[stateUntried], len(a.Queues)+len(a.Topics)
	switch {
	case left > 0 && errors.Is(ctx.Err(), context.Canceled):
		return errors.New("interrupted; the same again does only what is left")
	case counts[stateUnknown] > 0:
		return cli.Unavailable("the service did not answer, and %d of %d %s may not be as declared; the same again does "+
			"only what is left", left, all, what)
	case left > 0:
		return fmt.Errorf("%d of %d %s are not as declared: %s", left, all, what, advice)
	}
	return nil
}

// summary says how many queues or topics are in which state.
func summary(what string, counts map[string]int, all int) string {
	if counts[stateSame] == all {
		return fmt.Sprintf("%s: nothing to change, %d as declared", what, all)
	}
	var parts []string
	for _, state := range []string{stateCreate, stateChange, stateCreated, stateChanged, stateRefused, stateUnknown,
		stateUntried, stateSame} {
		if n := counts[state]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	return what + ": " + strings.Join(parts, ", ")
}

// shownMax is how much is shown of a value. Policies are longer.
const shownMax = 60

// row says what is changed about a queue, and what went wrong.
func (q *appliedQueue) row() []string {
	var parts []string
	if q.source != "" {
		parts = append(parts, "the dead-letter queue of "+q.source)
	}
	for _, change := range q.Changes {
		from, to := "", cli.Printable(change.To)
		if change.From != "" {
			from = cli.Printable(change.From) + " -> "
		}
		if len(from+to) > shownMax {
			from, to = "", "as declared"
		}
		parts = append(parts, change.What+" "+from+to)
	}
	row := []string{q.State, q.Name}
	if text := strings.Join(parts, ", "); text != "" {
		row = append(row, text)
	}
	if q.Error != "" {
		row = append(row, q.Error)
	}
	return row
}
