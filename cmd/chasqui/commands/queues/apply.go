package queues

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/cmd/chasqui/queuefile/hocon"
	"chasqui/metadata/catalog"
)

type applyCommand struct {
	Path   []string `arg:"" optional:"" name:"file" help:"Files that declare queues, or - for standard input." type:"path"`
	File   []string `help:"File that declares queues, as an alternative to the argument. Can be repeated." short:"f" type:"path" sep:"none" placeholder:"FILE"`
	DryRun bool     `help:"Show what would change, without changing anything."`
	Yes    bool     `help:"Do not ask for confirmation if a shorter retention may delete messages."`
}

// Help is shown by chasqui queue apply --help.
func (*applyCommand) Help() string {
	return `Creates the queues that do not exist, and updates existing queues where they differ from the file. Anything
that the file does not mention is left unchanged, and nothing is deleted, so the command is safe to repeat. An example
file:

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

Attributes use their names from the SQS API, optionally with a lowercase first letter. These short names also work:
delay, receiveMessageWait, delivery, deletionProtection, partitions, pushUrl, pushFormat, pushBatchSize,
pushConcurrency and pushTimeout, and for log queues retention, retentionPeriod, retentionBytes, log and start.
"dlq: none" detaches the dead-letter queue. A new dead-letter queue keeps messages for 14 days, unless the file sets its
retention.

If a shorter retention may delete messages now or within an hour, the command asks for confirmation on a terminal.
Otherwise it requires --yes.

The command also reads the configuration files of ElasticMQ, GoAWS and local-sns, and warns about settings that SQS and
SNS do not have.

"chasqui serve", "dev" and "up" apply the same declarations at each start, from --queues FILE or from "queues:" in the
--config file.

Passwords and webhook secrets cannot be compared, so each run sets them without reporting a change.

A change of filters can shift messages from one subscriber to another. On AWS, make such a shift in a separate run in
two cases: if both subscribers switch between filter and filterBody, or if their old and new filters are too complex to
be combined with $or.

Examples:

    chasqui queue apply queues.yaml --dry-run
    chasqui queue apply queues.yaml
    chasqui queue apply elasticmq.conf --endpoint http://127.0.0.1:4566`
}

// Run applies a file.
func (c *applyCommand) Run(g *cli.Global, q *Command) error {
	paths := slices.Concat(c.Path, c.File)
	if len(paths) == 0 {
		return cli.Misused("specify the file that declares the queues: chasqui queue apply queues.yaml")
	}
	file, err := Read(g, paths...)
	if err != nil {
		return err
	}
	assumed := map[string]string{queuefile.FlagAccount: "000000000000", queuefile.FlagRegion: q.Region}
	if err := Warn(g, file, assumed); err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here, also at a question: nothing has been changed
	if c.DryRun {
		return apply(ctx, &q.Service, g, file, true)
	}
	policy := askAboutLoss
	if c.Yes {
		policy = acceptLoss
	}
	p, err := prepare(ctx, &q.Service, g, file, policy)
	if err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	return p.apply(ctx, g, q.Output, false)
}

// Read reads files that declare queues.
func Read(g *cli.Global, paths ...string) (*queuefile.File, error) {
	files := make([]*queuefile.File, len(paths))
	for i, path := range paths {
		text, err := cli.ReadText(g, path)
		if err != nil {
			return nil, fmt.Errorf("read the declared queues in %s: %w", path, err)
		}
		if files[i], err = queuefile.Read(path, text, Source(g)); err != nil {
			return nil, err
		}
	}
	all, err := queuefile.Join(files)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(paths, " and "), err)
	}
	return all, nil
}

// Source returns the files and variables to which a file that declares queues can refer.
func Source(g *cli.Global) hocon.Source {
	read := func(path string) ([]byte, error) { return cli.ReadText(g, path) }
	return hocon.Source{ReadFile: read, LookupEnv: os.LookupEnv}
}

// Warn prints what a file asks for and does not get from a server with the given flags.
func Warn(g *cli.Global, file *queuefile.File, flags map[string]string) error {
	for _, warning := range slices.Concat(file.Warnings, file.UnusedSettings(flags)) {
		if _, err := fmt.Fprintln(g.Stderr, "warning:", cli.Plain(warning)); err != nil {
			return err
		}
	}
	return nil
}

// Apply lets a system on this machine have the queues that a file declares, and shows what it did. local says
// where the system is and has its key. connect makes a transport reach it, whatever the address is.
func Apply(ctx context.Context, g *cli.Global, local *cli.Context,
	connect func(*http.Transport), file *queuefile.File) error {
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
	connect(s.Transport)
	defer s.Transport.CloseIdleConnections()

	// The output becomes part of a server's log, which must not have the tokens in the URLs of subscribers.
	var stdout, stderr strings.Builder
	buffered := *g
	buffered.Stdout, buffered.Stderr = &stdout, &stderr
	err := apply(ctx, &s, &buffered, file, false)
	for line := range strings.Lines(stderr.String()) {
		fmt.Fprint(g.Stderr, catalog.RedactURLs(line))
	}
	for line := range strings.Lines(stdout.String()) {
		fmt.Fprint(g.Stdout, catalog.RedactURLs(line))
	}
	if err != nil {
		return redactedError{err}
	}
	return nil
}

// redactedError is an error without the tokens in its URLs.
type redactedError struct{ cause error }

func (e redactedError) Error() string { return catalog.RedactURLs(e.cause.Error()) }
func (e redactedError) Unwrap() error { return e.cause }

// applyTimeout bounds each request that applies declared queues.
const applyTimeout = 10 * time.Second

// apply lets a service have declared queues without asking anybody, and shows what it did.
func apply(ctx context.Context, s *access.Service, g *cli.Global, file *queuefile.File, dryRun bool) error {
	policy := avoidLoss
	if dryRun {
		policy = warnOfLoss
	}
	p, err := prepare(ctx, s, g, file, policy)
	if err != nil {
		return err
	}
	return p.apply(ctx, g, s.Output, dryRun)
}

// plan is how a service differs from a file.
type plan struct {
	connection *access.Connection
	file       *queuefile.File
	queues     []appliedQueue
}

// prepare compares a service with a file, and changes nothing.
func prepare(ctx context.Context, s *access.Service, g *cli.Global, file *queuefile.File,
	policy lossPolicy) (*plan, error) {
	c := s.Connect(0)
	file = &queuefile.File{Queues: slices.Clone(file.Queues), Topics: queuefile.JoinTopics(file.Topics)}
	file.MarkDeadLetterQueues()
	queues, err := compareWithGrants(ctx, c, file.Queues, file.Topics)
	if err != nil {
		return nil, err
	}
	return &plan{c, file, queues}, guardRetention(ctx, g, s, c, queues, policy)
}

// apply lets the service have the declared queues, and shows what it did.
func (p *plan) apply(ctx context.Context, g *cli.Global, output string, dryRun bool) (err error) {
	c, file, queues := p.connection, p.file, p.queues
	printWarnings(g, queues)
	if !dryRun {
		carryOut(ctx, c, queues)
	}
	for _, q := range queues {
		changesRetention := q.State == stateChanged && q.left.Attributes[access.RetentionAttribute] != ""
		if !dryRun && q.Error == "" && (q.left.DeadLetter != nil || changesRetention) {
			warnOfShortRetention(ctx, g, c, *q.url)
		}
		if !dryRun && q.Error == "" && changesRetention {
			warnSources(ctx, g, c, *q.url)
		}
	}
	result := applied{Queues: queues}
	if len(file.Topics) > 0 {
		silent := slices.ContainsFunc(queues, func(q appliedQueue) bool { return q.State == stateUnknown })
		if result.Topics, err = applyTopics(ctx, c, file.Topics, dryRun, silent); err != nil {
			return err
		}
		printWarnings(g, result.Topics)
	}
	if slices.ContainsFunc(result.Topics, func(t appliedQueue) bool { return t.State == stateChanged }) {
		err = dropGrants(ctx, c, file, queues)
	}
	return cmp.Or(result.show(ctx, g, output, "correct the file"), err, noticePolicies(g, file, &result))
}

func printWarnings(g *cli.Global, about []appliedQueue) {
	for i := range about {
		for _, warning := range about[i].warnings {
			fmt.Fprintln(g.Stderr, "warning:", cli.Plain(warning))
		}
	}
}
