// Package export implements "chasqui export", which writes the messages of a backup or of stopped hosts to files, one
// for each queue.
//
// Reading order: command.go (the flags and the steps), backup.go (the messages of a backup), keys.go (the catalog and
// the keys that decrypt messages), replicas.go (which copy of a slot is read), transit.go (the messages of an
// unfinished replay), export.go (the files), salvage.go (the messages that survive in damaged files).
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/keyservices"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// standardOutput is the destination that is no directory.
const standardOutput = "-"

// Command is chasqui export.
type Command struct {
	Source           string            `arg:"" name:"directory" help:"A backup: a directory, or s3://BUCKET/PREFIX. Or the data directory of a stopped backend host, or of a stopped host of chasqui serve."`
	To               string            `arg:"" help:"Output directory. It must be empty, and is created if it does not exist. With --queue, - is the standard output." type:"path"`
	Queue            string            `help:"Export only this queue." placeholder:"NAME"`
	Account          string            `group:"connection" help:"Account of --queue." default:"000000000000"`
	Passphrase       string            `help:"File with the passphrase of the backup, or - for standard input." type:"path" placeholder:"FILE"`
	Also             []string          `help:"Data directory of another stopped host. Each message is written once. May be repeated." type:"path" placeholder:"DIR"`
	Keyring          string            `help:"Keyring of the frontends, which decrypts the messages. Default: the one in the data directory, or for a backup that of the cluster on this machine." type:"path" placeholder:"FILE"`
	Catalog          []string          `help:"Data directory of a stopped metadata host, or a copy of any age. Needed if no metadata host is reachable. May be repeated: with --shards, not every metadata host has all queues." type:"path" placeholder:"DIR"`
	Kms              map[string]string `help:"Keys of key management services, as the frontends had them." mapsep:"," placeholder:"NAME=KEY"`
	KmsToken         string            `help:"File with the token for Vault or OpenBao." placeholder:"FILE" type:"path"`
	Output           string            `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui export --help.
func (*Command) Help() string {
	return `The command writes messages as JSON lines, one file for each queue, which "chasqui msg send --exported"
accepts.

A backup needs its --passphrase or the keyring, and no cluster. Of dated backups, the command reads the newest good one:
append its name to the destination for another. It skips damaged files, and names their queues. Messages that were in
flight are exported as visible. Messages that a topic had not delivered yet are in the file of the subscription or
topic.

For disaster recovery, the command reads stopped hosts. It changes nothing in the directories of the hosts, which may be
on disks that are mounted read-only. The files are complete up to the time in the column UP TO. Messages that other
hosts acknowledged after this time are missing, and messages that consumers deleted after this time may still be in the
files.

If the journal is damaged, the command names the lost writes, and exports the messages of all intact writes, also of those after the damage. It cannot always tell
which of these messages were deleted later, so it keeps them and marks them with "may_be_duplicate": true. A damaged snapshot is replaced by the previous
snapshot and the journal. If they do not reach back far enough, the messages in the snapshot are missing.

If a write with messages is damaged, these messages are missing, so pass the directories of other hosts with --also.
If the writes that created a queue are damaged, its messages are in a file unnamed-queue-ID.jsonl, and queues.yaml may
lack the queue. If the write or the only snapshot with an account's data key is damaged, the account's messages cannot
be decrypted. In that case, pass any older copy of the data directory with --catalog.

The deleted messages that a queue keeps, and the failed deliveries of a subscription, are not exported. The column KEPT
counts them, and the exit code is then 8. To get them back, restore the backup or start the hosts, and run "chasqui msg
replay".

The exit code is 1 if something is damaged or cannot be decrypted. The files then contain what could be recovered.

The messages of hosts are encrypted. Their decryption needs the keyring and the catalog of the metadata hosts.

Unless you pass --queue, or the catalog comes from running hosts, each account also has a file queues.yaml, from which
chasqui queue apply creates the queues.

The file of a log queue has all retained messages, each with the consumer groups that have read it (read_by). The file of a consumer group has the messages
that the group had taken from the log and not deleted. To let the group billing continue where it was, first send the messages that it had read, and skip them:

    jq -c 'select(.read_by | index("billing"))' sales.jsonl | chasqui msg send sales --exported
    chasqui log seek billing --to latest
    jq -c 'select(.read_by | index("billing") | not)' sales.jsonl | chasqui msg send sales --exported

Examples:

    chasqui export /mnt/backups - --queue orders --passphrase passphrase.txt > orders.jsonl
    chasqui export s3://backups/chasqui rescued --keyring /etc/chasqui/keyring
    chasqui export /var/lib/chasqui rescued
    chasqui export /mnt/disk-1/chasqui rescued --also /mnt/disk-2/chasqui
    chasqui export cluster/backend-3 rescued --catalog cluster/metadata-1 --keyring cluster/keyring
    chasqui queue apply -f rescued/000000000000/queues.yaml
    chasqui msg send orders --exported < rescued/000000000000/orders.jsonl`
}

// Validate is called with the command line.
func (c *Command) Validate() error {
	switch {
	case c.To == standardOutput && c.Queue == "":
		return errors.New("the standard output takes the messages of one queue: name it with --queue")
	case c.Passphrase != "" && c.Keyring != "":
		return errors.New("specify only one of --passphrase and --keyring")
	}
	return keyservices.Check(c.Kms)
}

// Run exports messages.
func (c *Command) Run(g *cli.Global) error {
	e := newExporter(queue.Target{Account: c.Account, Name: c.Queue})
	ctx, release := cli.UntilSignal()
	defer release()
	export := exportBackup
	if !commands.IsBackup(ctx, g, c.Source) {
		hosts, err := openHosts(c, g, e)
		defer func() {
			for _, host := range hosts {
				host.Close()
			}
		}()
		if err != nil {
			return err
		}
		export = func(ctx context.Context, c *Command, g *cli.Global, e *exporter) error {
			return exportHosts(ctx, c, g, e, hosts)
		}
	}
	var err error
	e.host, err = openOutput(g, c.To)
	if err != nil {
		return err
	}
	defer e.host.Tasks.Stop()
	if c.To == standardOutput {
		e.stdout = g.Stdout
	}
	e.keyServices, err = keyservices.Open(g, e.host.Network, c.Kms, c.KmsToken)
	if err != nil {
		return err
	}
	e.shown = cli.NewProgress(g, "exported")
	e.closeKeys = func() {}
	defer func() { e.closeKeys() }()
	if err := errors.Join(export(ctx, c, g, e), e.shown.Clear()); err != nil {
		return err
	}
	if c.Queue == "" {
		err = e.declare(ctx)
	} else {
		err = finishQueue(c, g, e)
	}
	if err != nil {
		return err
	}
	return tell(c, g, e)
}

// openOutput returns a host whose disk is the empty output directory. For the standard output it has no disk.
func openOutput(g *cli.Global, to string) (node.Host, error) {
	if to == standardOutput {
		return cli.OpenHost(g, "export", "")
	}
	host, err := cli.OpenHost(g, "export", to)
	if err != nil {
		return host, err
	}
	if names, err := host.Disk.List("."); err != nil || len(names) > 0 {
		host.Tasks.Stop()
		notEmpty := cli.Misused("%s is not empty: choose another directory, so that exports are not mixed", to)
		return host, errors.Join(notEmpty, err)
	}
	return host, nil
}

// openHosts opens the data directories. The caller must close the hosts, also after an error.
func openHosts(c *Command, g *cli.Global, e *exporter) (hosts []*datadir.Stopped, err error) {
	for _, dir := range append([]string{kong.ExpandPath(c.Source)}, c.Also...) {
		host, err := e.open(g, dir)
		if err != nil {
			return hosts, err
		}
		hosts = append(hosts, host)
	}
	if c.Passphrase != "" {
		return hosts, cli.Misused("--passphrase is only for backups, and %s is a data directory", c.Source)
	}
	return hosts, nil
}

// exportHosts writes the messages of stopped hosts.
func exportHosts(ctx context.Context, c *Command, g *cli.Global, e *exporter, hosts []*datadir.Stopped) error {
	closeKeys, err := findKeys(ctx, c, g, hosts, e)
	if err != nil {
		return err
	}
	e.closeKeys = closeKeys
	if err := e.readAll(ctx, hosts); err != nil {
		return err
	}
	if err := e.readLeaderless(ctx, hosts); err != nil {
		return err
	}
	if len(e.files)+len(e.damaged) == 0 && e.catalog == nil && c.Queue == "" {
		return cli.NotFound("%s has no messages: give the data directory of another backend host", c.Source)
	}
	return nil
}

// finishQueue ends the export of --queue. It makes the file of an empty queue, and says where else its messages are.
func finishQueue(c *Command, g *cli.Global, e *exporter) error {
	file := e.files[fileName(c.Account, c.Queue)]
	switch {
	case file == nil && len(e.damaged) > 0:
		return nil
	case file == nil:
		return cli.NotFound("%s has no queue %s of account %s", c.Source, c.Queue, c.Account)
	}
	at := slices.IndexFunc(e.queues, func(q *catalog.Queue) bool { return e.selects(q.Account, q.Name) })
	for _, log := range e.queues {
		if at >= 0 && e.queues[at].IsGroup() && e.queues[at].LogID == log.ID {
			fmt.Fprintf(g.Stderr, "%s is a consumer group: its unread messages are in the export of the log %s\n",
				c.Queue, log.Name)
		}
	}
	return e.writeLines(file, nil)
}

// tell says what was exported, and what is missing. It is no method, because importers of Command would then compile
// the generic types behind exporter again.
func tell(c *Command, g *cli.Global, e *exporter) error {
	files, rows, sealed, duplicates := []*exported{}, [][]string(nil), 0, 0
	kept := 0
	for _, name := range slices.Sorted(maps.Keys(e.files)) {
		file := e.files[name]
		files, sealed = append(files, file), sealed+file.Sealed
		duplicates += file.MayBeDuplicates
		kept += file.Kept
		rows = append(rows, []string{catalog.DisplayName(file.Queue), strconv.Itoa(file.Messages),
			strconv.Itoa(file.Kept), file.UpTo.Format(time.RFC3339), strconv.FormatUint(file.Entry, 10), file.File})
	}
	var incomplete error
	if sealed+len(e.damaged) > 0 {
		incomplete = cli.Reported(cli.ExitFailed)
	} else if kept > 0 {
		incomplete = cli.Reported(cli.ExitIncomplete)
	}
	summary, lack := g.Stdout, "messages may be missing, and other hosts may have them (--also):"
	if e.stdout != nil {
		summary = g.Stderr
	}
	if e.isBackup {
		lack = "messages are missing, and another backup may have them:"
	}
	err := cli.Show(summary, c.Output, map[string]any{"queues": files, "damaged": e.damaged},
		[]string{"QUEUE", "MESSAGES", "KEPT", "UP TO", "LAST ENTRY", "FILE"}, rows)
	if err != nil || c.Output == "json" {
		return cmp.Or(err, incomplete)
	}
	for _, missing := range []struct {
		is   bool
		text string
	}{
		{len(e.damaged) > 0, lack + "\n  " + strings.Join(e.damaged, "\n  ")},
		{duplicates > 0, fmt.Sprintf("%s may have been deleted by consumers already: see the lines with "+
			"\"may_be_duplicate\":true", cli.Count(duplicates, "message"))},
		{kept > 0, fmt.Sprintf("left out %s that queues or subscriptions keep (KEPT). After a restore or a start, "+
			"\"chasqui msg replay\" sends them back", cli.Count(kept, "deleted message"))},
		{sealed > 0, fmt.Sprintf("skipped %s that could not be decrypted: another keyring, catalog or key "+
			"management service (--kms) has the keys", cli.Count(sealed, "message"))},
		{len(e.keyErrors) > 0, "  " + strings.Join(e.keyErrors, "\n  ")},
	} {
		if missing.is {
			if _, err := fmt.Fprintln(g.Stderr, missing.text); err != nil {
				return err
			}
		}
	}
	return incomplete
}
