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

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/cmd/chasqui/queuefile/hocon"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

type applyCommand struct {
	Path   []string `arg:"" optional:"" name:"file" help:"Files that declare queues, or - for standard input." type:"path"`
	File   []string `help:"File that declares queues, as an alternative to the argument. Can be repeated." short:"f" type:"path" sep:"none" placeholder:"FILE"`
	DryRun bool     `help:"Show what would change, without changing anything."`
	Check  bool     `help:"Like --dry-run, but exit with 9 if anything differs from the file, or is undeclared."`
	Prune  bool     `help:"Remove the undeclared subscriptions of declared topics, and the undeclared policies of declared users and roles."`
	Yes    bool     `help:"Do not ask for confirmation if a change may lose messages."`

	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui queue apply --help.
func (*applyCommand) Help() string {
	return `Creates the queues, topics, users and roles that do not exist, and updates those that differ from the file.
Anything that the file does not mention is left unchanged, and nothing is removed without --prune, so the command is
safe to repeat. An example file:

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
    users:
      shop: {send: [orders], consume: [payments.fifo], publish: [news]}
    roles:
      billing: {trust: kubernetes, subjects: ["system:serviceaccount:shop:billing"], consume: [billing]}

Attributes use their names from the SQS API, optionally with a lowercase first letter. These short names also work:
delay, receiveMessageWait, delivery, deletionProtection, partitions, pushUrl, pushFormat, pushBatchSize,
pushConcurrency and pushTimeout, and for log queues retention, retentionPeriod, retentionBytes, log and start.
"dlq: none" detaches the dead-letter queue. A new dead-letter queue keeps messages for 14 days, unless the file sets its
retention.

Users and roles also take policies (IAM documents by name), tags and disabled, and roles take maxSession, and
trustPolicy instead of trust and subjects. Like "chasqui user create", they need the metadata hosts, from the context,
--data or --metadata. They belong to the account of the access key.

If a change may lose messages, the command asks for confirmation on a terminal before it changes anything. Otherwise it
requires --yes. Such changes are those for which "chasqui queue set" asks, a shorter archive of a topic, and the removal
of a subscription that has undelivered messages.

The command also reads the configuration files of ElasticMQ, GoAWS and local-sns, and warns about settings that SQS and
SNS do not have.

"chasqui serve", "dev" and "up" apply the queues and topics at each start, from --queues FILE or from "queues:" in the
--config file. They never apply users or roles, or a change that could lose messages or restore revoked access.

Passwords and webhook secrets cannot be compared, so each run sets them without reporting a change.

A change of filters can shift messages from one subscriber to another. On AWS, make such a shift in a separate run in
two cases: if both subscribers switch between filter and filterBody, or if their old and new filters are too complex to
be combined with $or.

Examples:

    chasqui queue apply queues.yaml --dry-run
    chasqui queue apply queues.yaml
    chasqui queue apply team-a.yaml team-b.yaml --prune
    chasqui queue apply queues.yaml --check
    chasqui queue apply elasticmq.conf --endpoint http://127.0.0.1:4566`
}

// Run applies a file.
func (c *applyCommand) Run(g *cli.Global, selected *kong.Context, q *Command) error {
	paths := slices.Concat(c.Path, c.File)
	if len(paths) == 0 {
		return cli.Misused("specify the file that declares the queues: chasqui queue apply queues.yaml")
	}
	file, err := Read(g, paths...)
	if err != nil {
		return err
	}
	if err := q.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	assumed := map[string]string{queuefile.FlagAccount: usualAccount, queuefile.FlagRegion: q.Region}
	if err := Warn(g, file, assumed); err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here, also at a question: nothing has been changed
	mode := applyMode{dryRun: c.DryRun || c.Check, prune: c.Prune, failsOnDrift: c.Check}
	var identities *identityPlan
	if len(file.Identities) > 0 {
		admin, account, err := openForIdentities(ctx, g, q.Connect(0), &c.ClusterFlags)
		if err != nil {
			return err
		}
		defer admin.Close()
		identities, err = compareIdentities(ctx, g, admin, account, file, c.Prune)
		if err != nil {
			return err
		}
	}
	p, err := prepare(ctx, &q.Service, file, mode)
	if err != nil {
		return err
	}
	p.identities = identities
	if mode.dryRun {
		err = p.warnOfLosses(ctx, g)
	} else {
		err = p.connection.Confirm(ctx, g, q.Output, c.Yes, p.changes()...)
	}
	if err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	return p.apply(ctx, g, q.Output, mode)
}

// usualAccount is the account of a server that was given none.
const usualAccount = "000000000000"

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
		if err := files[i].CheckOtherSections(g.CheckSetting); err != nil {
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
	connect func(*http.Transport), file *queuefile.File, start *Start) error {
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
	err := start.apply(ctx, &s, &buffered, file)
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

// plan is how a service differs from a file.
type plan struct {
	connection *access.Connection
	file       *queuefile.File
	queues     []appliedQueue
	hasQueue   map[string]bool // by the names of queues
	topics     []appliedQueue
	identities *identityPlan // nil if none are applied
}

// applyMode has the flags that say what is done with a plan.
type applyMode struct {
	dryRun, prune, failsOnDrift bool
	start                       *Start // nil unless a server is starting
}

// prepare compares a service with a file, and changes nothing.
func prepare(ctx context.Context, s *access.Service, file *queuefile.File, mode applyMode) (p *plan, err error) {
	c := s.Connect(0)
	file = &queuefile.File{Queues: slices.Clone(file.Queues), Topics: queuefile.JoinTopics(file.Topics)}
	if err := revealURLs(ctx, c, file); err != nil {
		return nil, err
	}
	file.MarkDeadLetterQueues()
	p = &plan{connection: c, file: file}
	p.queues, err = compareWithGrants(ctx, c, file.Queues, file.Topics)
	if err != nil {
		return nil, err
	}
	if err := mode.start.reviewQueues(ctx, p.queues); err != nil {
		return nil, err
	}
	return p, p.compareTopics(ctx, mode)
}

// changes returns all changes of the plan that may have consequences.
func (p *plan) changes() (all []consequence.Change) {
	for i := range p.queues {
		if q := &p.queues[i]; q.State == stateCreate || q.State == stateChange {
			all = append(all, q.request())
		}
	}
	for i := range p.topics {
		if t := &p.topics[i]; t.Error == "" {
			all = append(all, t.planned...)
		}
	}
	return all
}

// warnOfLosses prints what the command would ask about without --dry-run.
func (p *plan) warnOfLosses(ctx context.Context, g *cli.Global) error {
	found, err := access.Consequences(ctx, p.connection.Facts(), p.changes())
	for _, text := range consequence.Questions(found) {
		fmt.Fprintln(g.Stderr, "warning:", cli.Plain(text))
	}
	return err
}

// apply lets the service have the declared queues, and shows what it did.
func (p *plan) apply(ctx context.Context, g *cli.Global, output string, mode applyMode) (err error) {
	c, file, queues, dryRun := p.connection, p.file, p.queues, mode.dryRun
	result := applied{Queues: queues, Topics: p.topics}
	if p.identities != nil { // first, because the policy of a queue or a topic cannot name a missing user
		p.identities.apply(ctx, &result, dryRun)
		defer p.identities.adviseOnKeys(g, &result)
		if !dryRun {
			p.identities.awaitFrontends(ctx, file)
		}
	}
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
	if !dryRun {
		if err := p.applyTopics(ctx, mode); err != nil {
			return err
		}
	}
	printWarnings(g, result.Topics)
	if slices.ContainsFunc(result.Topics, func(t appliedQueue) bool { return t.State == stateChanged }) {
		err = dropGrants(ctx, c, file, queues)
	}
	err = cmp.Or(result.show(ctx, g, output, "correct the file"), err, noticePolicies(g, file, &result))
	if err == nil && mode.failsOnDrift && result.hasDrift() {
		return cli.Drift("the service differs from the file")
	}
	return err
}

func printWarnings(g *cli.Global, about []appliedQueue) {
	for i := range about {
		for _, warning := range about[i].warnings {
			fmt.Fprintln(g.Stderr, "warning:", cli.Plain(warning))
		}
	}
}
