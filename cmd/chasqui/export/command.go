// Package export implements "chasqui export", which writes the messages of stopped hosts to files, one for each queue.
//
// Reading order: command.go (the flags and the steps), keys.go (the catalog and the keys that decrypt messages),
// replicas.go (which copy of a slot is read), export.go (the files), salvage.go (the messages that survive in damaged
// files).
package export

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
)

// Command is chasqui export.
type Command struct {
	Folder           string   `arg:"" name:"directory" help:"Data directory of a backend host, or of a host of chasqui serve. The host must be stopped." type:"path"`
	To               string   `arg:"" help:"Output directory. It must be empty, and is created if it does not exist." type:"path"`
	Also             []string `help:"Data directory of another stopped host. Each message is written once. May be repeated." type:"path" placeholder:"DIR"`
	Keyring          string   `help:"Keyring of the frontends, which decrypts the messages. Default: the one in the data directory." type:"path" placeholder:"FILE"`
	Catalog          []string `help:"Data directory of a stopped metadata host, or a copy of any age. Needed if no metadata host is reachable. May be repeated: with --shards, not every metadata host has all queues." type:"path" placeholder:"DIR"`
	Output           string   `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui export --help.
func (*Command) Help() string {
	return `For disaster recovery: the command writes all messages of stopped hosts to files, one for each queue. It changes nothing in the directories of the hosts, which may be
on disks that are mounted read-only. The files are complete up to the time in the column UP TO. Messages that other hosts acknowledged after
this time are missing, and messages that consumers deleted after this time may still be in the files.

If the journal is damaged, the command names the lost writes, and exports the messages of all intact writes, also of those after the damage. It cannot always tell
which of these messages were deleted later, so it keeps them and marks them with "may_be_duplicate": true. A damaged snapshot is replaced by the previous
snapshot and the journal. If they do not reach back far enough, the messages in the snapshot are missing.

If a write with messages is damaged, these messages are missing, so pass the directories of other hosts with --also.
If the writes that created a queue are damaged, its messages are in a file unnamed-queue-ID.jsonl, and queues.yaml may
lack the queue. If the write or the only snapshot with an account's data key is damaged, the account's messages cannot
be decrypted. In that case, pass any older copy of the data directory with --catalog.

The exit code is 1 if something is damaged or cannot be decrypted. The files then contain what could be recovered.

The messages are encrypted. Their decryption needs the keyring and the catalog of the metadata hosts.

If the catalog is read from a directory, each account also has a file queues.yaml, from which chasqui queue apply creates the queues.

The file of a log queue has all retained messages, each with the consumer groups that have read it (read_by). The file of a consumer group has the messages
that the group had taken from the log and not deleted. To let the group billing continue where it was, first send the messages that it had read, and skip them:

    jq -c 'select(.read_by | index("billing"))' sales.jsonl | chasqui msg send sales --exported
    chasqui log seek billing --to latest
    jq -c 'select(.read_by | index("billing") | not)' sales.jsonl | chasqui msg send sales --exported

Examples:

    chasqui export /var/lib/chasqui rescued
    chasqui export /mnt/disk-1/chasqui rescued --also /mnt/disk-2/chasqui
    chasqui export cluster/backend-3 rescued --catalog cluster/metadata-1 --keyring cluster/keyring
    chasqui queue apply -f rescued/000000000000/queues.yaml
    chasqui msg send orders --exported < rescued/000000000000/orders.jsonl`
}

// Run exports messages.
func (c *Command) Run(g *cli.Global) error {
	e := &exporter{
		openers: map[string]*encryption.Decrypter{}, files: map[string]*exported{}, written: map[writtenMessage]bool{},
		numbers: map[queue.Target]uint32{}, slots: map[queue.PartitionID]int{}, placed: map[placedReplica]uint16{},
		salvagedOpeners: map[salvagedKey]*encryption.Decrypter{},
	}
	var hosts []*datadir.Stopped
	for _, folder := range append([]string{c.Folder}, c.Also...) {
		host, err := e.open(g, folder)
		if err != nil {
			return err
		}
		defer host.Close()
		hosts = append(hosts, host)
	}
	to, err := cli.OpenHost(g, "export", c.To)
	if err != nil {
		return err
	}
	defer to.Tasks.Stop()
	if names, err := to.Disk.List("."); err != nil || len(names) > 0 {
		return errors.Join(cli.Misused("%s is not empty: choose another directory, so that exports are not mixed", c.To), err)
	}
	e.host = to
	if e.shown, err = cli.NewProgress(g, "exported"); err != nil {
		return err
	}
	defer e.shown.Stop()
	ctx, release := cli.UntilSignal()
	defer release()
	closeKeys, err := findKeys(ctx, c, g, hosts, e)
	if err != nil {
		return err
	}
	defer closeKeys()
	if err := e.readAll(ctx, hosts); err != nil {
		return err
	}
	if err := errors.Join(e.readLeaderless(ctx, hosts), e.shown.Clear()); err != nil {
		return err
	}
	if len(e.files)+len(e.damaged) == 0 && e.catalog == nil {
		return cli.NotFound("%s has no messages: give the data directory of another backend host", c.Folder)
	}
	if err := e.declare(); err != nil {
		return err
	}
	return tell(c, g, e)
}

// tell says what was exported, and what is missing. It is no method, because importers of Command would then compile
// the generic types behind exporter again.
func tell(c *Command, g *cli.Global, e *exporter) error {
	files, rows, sealed, duplicates := []*exported{}, [][]string(nil), 0, 0
	for _, name := range slices.Sorted(maps.Keys(e.files)) {
		file := e.files[name]
		files, sealed = append(files, file), sealed+file.Sealed
		duplicates += file.MayBeDuplicates
		rows = append(rows, []string{catalog.DisplayName(file.Queue), strconv.Itoa(file.Messages),
			file.UpTo.Format(time.RFC3339), strconv.FormatUint(file.Entry, 10), file.File})
	}
	var incomplete error
	if sealed+len(e.damaged) > 0 {
		incomplete = cli.Reported(cli.ExitFailed)
	}
	err := cli.Show(g.Stdout, c.Output, map[string]any{"queues": files, "damaged": e.damaged},
		[]string{"QUEUE", "MESSAGES", "UP TO", "LAST ENTRY", "FILE"}, rows)
	if err != nil || c.Output == "json" {
		return cmp.Or(err, incomplete)
	}
	for _, missing := range []struct {
		is   bool
		text string
	}{
		{len(e.damaged) > 0, "messages may be missing, and other hosts may have them (--also):\n  " +
			strings.Join(e.damaged, "\n  ")},
		{duplicates > 0, fmt.Sprintf("%s may have been deleted by consumers already: see the lines with "+
			"\"may_be_duplicate\":true", cli.Count(duplicates, "message"))},
		{sealed > 0, fmt.Sprintf("skipped %s that could not be decrypted: another keyring, catalog or key "+
			"management service has the keys", cli.Count(sealed, "message"))},
	} {
		if missing.is {
			if _, err := fmt.Fprintln(g.Stderr, missing.text); err != nil {
				return err
			}
		}
	}
	return incomplete
}
