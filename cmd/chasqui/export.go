//go:build !wasip1

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/leaderless"
	"chasqui/backend/queue"
	"chasqui/backend/server"
	"chasqui/backend/slot"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend"
	"chasqui/frontend/peek"
	"chasqui/frontend/seal"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

type exportCommand struct {
	Folder           string   `arg:"" help:"Data folder of a backend host, or of a host of chasqui serve. The host must not run." type:"path"`
	To               string   `arg:"" help:"Folder for the files. It must be empty, and is made if it does not exist." type:"path"`
	Also             []string `help:"Data folder of another stopped host. Each message is written once. May be repeated." type:"path" placeholder:"DIR"`
	Keyring          string   `help:"Keyring of the frontends, which decrypts the messages. Default: the one in the data folder." type:"path" placeholder:"FILE"`
	Catalog          []string `help:"Data folder of a stopped metadata host, or a copy of one, however old. It is needed if no metadata host answers. May be repeated: with --shards, not every metadata host has all queues." type:"path" placeholder:"DIR"`
	Output           string   `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui export --help.
func (*exportCommand) Help() string {
	return `For disaster recovery: the command writes all messages of stopped hosts to files, one for each queue. It changes nothing in the folders of the hosts, which may be
on disks that are mounted read-only. If something is damaged, it reads the rest, and names the missing parts. Messages that other hosts acknowledged after
the time in the column UP TO are missing too. Messages that consumers deleted after this time are still in the files.

The messages are encrypted. Their decryption needs the keyring and the catalog of the metadata hosts.

If the catalog is read from a folder, each account also has a file queues.yaml, from which chasqui queue apply makes the queues.

The file of a log has all retained messages, each with the consumer groups that have read it (read_by). The file of a consumer group has the messages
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

// queuesName is the file that declares the queues of an account.
const queuesName = "queues.yaml"

// exported says what a file has.
type exported struct {
	Account  string `json:"account"`
	Queue    string `json:"queue"`
	Messages int    `json:"messages"`
	// Sealed is how many messages could not be opened. They are not in the file.
	Sealed int `json:"sealed"`
	// UpTo is the time up to which all copies are complete that the messages are from, and Entry the last log entry of the
	// earliest.
	UpTo time.Time `json:"up_to"`
	// Entry is 0 for a queue without a leader.
	Entry uint64 `json:"last_entry"`
	File  string `json:"file,omitempty"`
	// LeftOut is always empty. Earlier versions said here why a queue had no file.
	LeftOut string `json:"left_out,omitempty"`
}

// export is one run of the command.
type export struct {
	host    node.Host // whose disk is the folder for the files
	shown   *cli.Progress
	keys    *seal.DataKeys
	sealed  bool                      // there is no keyring
	openers map[string]*seal.Opener   // by account
	catalog *catalog.Catalog          // nil if it was not read from a folder
	queues  []*catalog.Queue          // of that catalog, also those in shards
	placed  map[placedReplica]uint16  // the slots of the replicas that the hosts should have
	files   map[string]*exported      // by name
	written map[writtenMessage]bool   // the messages that were read
	numbers map[queue.Target]uint32   // of queues
	slots   map[queue.PartitionID]int // in which of the slots a partition was found
	damaged []string                  // what is damaged or missing
}

// writtenMessage names a message that was read. queue is the number of the queue in export.numbers from which it came,
// if it is in a dead-letter queue. So a message that was on its way there is written once, and one that several
// consumer groups have is written for each.
type writtenMessage struct {
	queue uint32
	id    [16]byte
}

// placedReplica is a replica as the catalog knows it.
type placedReplica struct {
	host   string
	number uint32
}

// open opens the data folder of a host that does not run, and notes what is wrong with it.
func (e *export) open(g *cli.Global, folder string) (*datadir.Stopped, error) {
	host, err := datadir.OpenStopped(g, folder)
	if err == nil && host.Replicas.Damage != nil {
		e.damaged = append(e.damaged, fmt.Sprintf("the journal in %s is damaged, so the latest changes may be missing: %s",
			folder, strings.ReplaceAll(host.Replicas.Damage.Error(), "\n", "; ")))
	}
	return host, err
}

// Run exports messages.
func (c *exportCommand) Run(g *cli.Global) error {
	e := &export{
		openers: map[string]*seal.Opener{}, files: map[string]*exported{}, written: map[writtenMessage]bool{},
		numbers: map[queue.Target]uint32{}, slots: map[queue.PartitionID]int{}, placed: map[placedReplica]uint16{},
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
		return errors.Join(cli.Misused("%s is not empty: name another folder, so that no messages are mixed", c.To), err)
	}
	e.host = to
	if e.shown, err = cli.NewProgress(g, "exported"); err != nil {
		return err
	}
	defer e.shown.Stop()
	ctx, release := cli.UntilSignal()
	defer release()
	closeKeys, err := c.findKeys(ctx, g, hosts, e)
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
		return cli.NotFound("%s has no messages: give the data folder of another backend host", c.Folder)
	}
	if err := e.declare(); err != nil {
		return err
	}
	return c.tell(g, e)
}

// declare writes the files that declare the queues and topics of each account, as far as the catalog was read from
// folders.
func (e *export) declare() error {
	type account struct {
		queues []queuefile.Queue
		topics []queuefile.Topic
	}
	accounts := map[string]*account{}
	for _, q := range e.queues { // a topic comes before its subscriptions
		its := accounts[q.Account]
		if its == nil {
			its = new(account)
			accounts[q.Account] = its
		}
		topic, subscription := catalog.ParseTopicRecord(q.Name)
		if topic == "" {
			declared, _ := queuefile.Describe(q.Name, q.Account, frontend.Declared(q), q.Tags)
			its.queues = append(its.queues, declared)
			continue
		}
		var set map[string]string
		if json.Unmarshal([]byte(q.Attributes.Topic), &set) != nil {
			continue // the key that signs messages
		}
		at := slices.IndexFunc(its.topics, func(t queuefile.Topic) bool { return t.Name == topic })
		switch {
		case subscription == "":
			declared := queuefile.Topic{Name: topic, Attributes: map[string]string{}, Tags: q.Tags}
			for name, value := range set {
				declared.Describe(name, value, q.Account)
			}
			if policy := frontend.Declared(q)["Policy"]; policy != "" {
				declared.Describe("Policy", policy, q.Account)
			}
			its.topics = append(its.topics, declared)
		case at >= 0:
			its.topics[at].Subscriptions = append(its.topics[at].Subscriptions, queuefile.DescribeSubscription(set, q.Account))
		}
	}
	for account, its := range accounts {
		text, err := json.MarshalIndent(queuefile.Content(its.queues, its.topics), "", "  ") // which is YAML too
		if err == nil {
			err = e.write(path.Join(account, queuesName), text)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replica is one copy of a slot.
type replica struct {
	*datadir.Stopped
	number uint32
}

// slotCopies returns the copies of each slot. Only the catalog knows to which slot a replica belongs that was added
// later. If it does not know one any more, because another took its place, the replica's number has copies of its own.
// Those come last, and the one with the latest entry first: if two are of one slot, it has the most.
func (e *export) slotCopies(hosts []*datadir.Stopped) (slots [][]replica) {
	known, others := map[uint16][]replica{}, map[uint32][]replica{}
	for _, host := range hosts {
		owner, _ := identity.Owner(host.Disk) // without an owner its replicas are among the others
		for _, number := range host.Replicas.Numbers() {
			if slot, ok := e.placed[placedReplica{owner.ID, number}]; ok {
				known[slot] = append(known[slot], replica{host, number})
			} else if server.IsSlot(number) {
				others[number] = append(others[number], replica{host, number})
			}
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(known)) {
		slots = append(slots, known[slot])
	}
	return append(slots, slices.SortedFunc(maps.Values(others), func(a, b []replica) int {
		latestA, latestB := latestOf(a), latestOf(b)
		return cmp.Or(slices.Compare(latestB[:], latestA[:]), cmp.Compare(b[0].number, a[0].number))
	})...)
}

// latestOf returns the term and the index of the last entry that any of some copies has.
func latestOf(copies []replica) (latest [2]uint64) {
	for _, one := range copies {
		if its := one.Replicas.Latest(one.number); slices.Compare(its[:], latest[:]) > 0 {
			latest = its
		}
	}
	return latest
}

// readAll writes the messages of all slots. Partitions that were on their way to another slot come last, because that
// slot may have them too.
func (e *export) readAll(ctx context.Context, hosts []*datadir.Stopped) error {
	var moving []*slot.Stopped
	for i, copies := range e.slotCopies(hosts) {
		found, err := e.readSlot(ctx, i+1, copies)
		if err != nil {
			return err
		}
		moving = append(moving, found...)
	}
	var incomplete []queue.PartitionID
	for _, read := range moving {
		incomplete = append(incomplete, read.OpenMigrants()...)
		if err := e.readPartitions(ctx, read, 0); err != nil { // which is no slot's number here
			return err
		}
	}
	for _, id := range incomplete {
		if _, ok := e.slots[id]; !ok {
			e.damaged = append(e.damaged,
				fmt.Sprintf("partition %v was on its way to another slot, and only a part of it is here", id))
		}
	}
	return nil
}

// readSlot writes the messages of one slot, and returns the copies that have partitions on their way to other slots.
// The copy that has come furthest is enough if it is whole, or if the logs of all copies are together. Otherwise the
// others may have what it lacks.
func (e *export) readSlot(ctx context.Context, slotNumber int, copies []replica) (moving []*slot.Stopped, err error) {
	slices.SortStableFunc(copies, func(a, b replica) int {
		latestA, latestB := a.Replicas.Latest(a.number), b.Replicas.Latest(b.number)
		return slices.Compare(latestB[:], latestA[:])
	})
	var damaged []string
	last := uint64(0)
	for _, one := range copies {
		last = max(last, one.Replicas.Latest(one.number)[1])
		read, err := slot.ReadStopped(one.Host, one.Replicas, one.number, othersOf(copies, one)...)
		if err != nil {
			damaged = append(damaged, err.Error())
			continue
		}
		last = max(last, read.Last)
		if err := e.readPartitions(ctx, read, slotNumber); err != nil {
			return nil, err
		}
		if read.HasMigrants() {
			moving = append(moving, read)
		}
		if read.Index < read.Last {
			damaged = append(damaged, fmt.Sprintf("replica %d: log entries %d to %d are damaged or missing", one.number,
				read.Index+1, read.Last))
		}
		if read.Unread > 0 {
			damaged = append(damaged, fmt.Sprintf("replica %d: %d parts of long backlogs are damaged or missing",
				one.number, read.Unread))
		}
		if read.Index == read.Last && read.Unread == 0 {
			if read.Index == last {
				damaged = nil // this copy has what the others lack
			}
			break
		}
	}
	e.damaged = append(e.damaged, damaged...)
	return moving, nil
}

// othersOf returns the other copies of a slot if any journal is damaged.
func othersOf(copies []replica, one replica) (others []replication.Copy) {
	if !slices.ContainsFunc(copies, func(r replica) bool { return r.Replicas.Damage != nil }) {
		return nil
	}
	for _, other := range copies {
		if other != one {
			others = append(others, replication.Copy{Stopped: other.Replicas, Number: other.number})
		}
	}
	return others
}

// readPartitions writes the messages of all partitions of a replica that were not read from another one.
func (e *export) readPartitions(ctx context.Context, read *slot.Stopped, slotNumber int) error {
	settings := read.Queues()
	for _, id := range slices.SortedFunc(maps.Keys(settings), queue.PartitionID.Compare) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		its := settings[id]
		if from, ok := e.slots[id]; ok && from != slotNumber || its.Name == "" {
			continue
		}
		e.slots[id] = slotNumber
		file := e.file(&its, time.UnixMilli(read.NowMs).UTC(), read.Index)
		var err error
		if its.Log.Queue == id.Queue {
			err = read.Log(id, func(found []queue.Peeked, passed [][]uint64) error {
				return e.add(ctx, file, &its, found, func(i int) (readBy []string) {
					for _, reader := range passed[i] {
						if reader != id.Queue {
							readBy = append(readBy, settings[queue.PartitionID{Queue: reader, Partition: id.Partition}].Name)
						}
					}
					return readBy
				})
			})
		}
		if err == nil {
			err = read.Messages(id, func(found []queue.Peeked) error { return e.add(ctx, file, &its, found, nil) })
		}
		if err != nil {
			return fmt.Errorf("queue %s: %w", its.Name, err)
		}
	}
	return nil
}

// readLeaderless writes the messages of queues without a leader. All hosts together know which of them were deleted.
func (e *export) readLeaderless(ctx context.Context, hosts []*datadir.Stopped) error {
	logs := map[uint32][]*wal.Group{} // by slot
	for _, host := range hosts {
		for number, log := range host.Replicas.Beside() {
			logs[number] = append(logs[number], log)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(logs)) {
		read, damage := leaderless.ReadStopped(logs[number])
		if damage != nil {
			e.damaged = append(e.damaged, strings.ReplaceAll(damage.Error(), "\n", "; "))
		}
		if err := read.Each(func(its *queue.Settings, found []queue.Peeked) error {
			return e.add(ctx, e.file(its, read.UpTo, 0), its, found, nil)
		}); err != nil {
			return err
		}
	}
	return nil
}

// file returns what is said of a queue's file. upTo and entry say how far the copy is complete from which messages will
// be added.
func (e *export) file(its *queue.Settings, upTo time.Time, entry uint64) *exported {
	name := path.Join(its.Account, its.Name+".jsonl")
	file := e.files[name]
	if file == nil {
		file = &exported{Account: its.Account, Queue: its.Name, UpTo: upTo, Entry: entry}
		e.files[name] = file
	}
	if upTo.Before(file.UpTo) {
		file.UpTo, file.Entry = upTo, entry
	}
	return file
}

// numberOf returns the number of a queue, or of the one from which a message has come.
func (e *export) numberOf(its *queue.Settings, sourceARN string) uint32 {
	from, ok := queue.ParseARN(sourceARN)
	if !ok {
		from = queue.Target{Account: its.Account, Name: its.Name}
	}
	if e.numbers[from] == 0 {
		e.numbers[from] = uint32(len(e.numbers)) + 1
	}
	return e.numbers[from]
}

// exportedMessage is a line of a file.
type exportedMessage struct {
	peek.Message
	// ReadBy are the consumer groups that have passed a message of a log.
	ReadBy []string `json:"read_by,omitempty"`
}

// add adds messages to the file of their queue. readBy returns ReadBy of one of them. It is nil if they are not from a
// log.
func (e *export) add(ctx context.Context, file *exported, its *queue.Settings, found []queue.Peeked,
	readBy func(i int) []string) error {
	var lines bytes.Buffer
	for i := range found {
		known := writtenMessage{e.numberOf(its, found[i].SourceARN), found[i].MessageID}
		if e.written[known] {
			continue
		}
		e.written[known] = true
		opener, err := e.opener(ctx, its, &found[i])
		if err != nil {
			return err
		}
		message := exportedMessage{Message: frontend.Stored(found[i], opener)}
		if message.Locked {
			file.Sealed++
			continue
		}
		file.Messages++
		if readBy != nil {
			message.ReadBy = readBy(i)
		}
		if err := json.NewEncoder(&lines).Encode(&message); err != nil {
			return err
		}
	}
	if lines.Len() == 0 {
		return nil
	}
	if err := e.shown.Show(len(e.written), 0); err != nil {
		return err
	}
	file.File = path.Join(file.Account, file.Queue+".jsonl")
	return e.write(file.File, lines.Bytes())
}

// write adds to a file, which it makes if there is none.
func (e *export) write(name string, text []byte) (err error) {
	disk := e.host.Disk
	if err := disk.MakeDir(path.Dir(name)); err != nil {
		return err
	}
	file, err := disk.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		if file, err = disk.Create(name); err == nil {
			defer func() { err = errors.Join(err, disk.SyncDir(path.Dir(name)), disk.SyncDir(".")) }()
		}
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return err
	}
	if _, err := file.WriteAt(text, size); err != nil {
		return err
	}
	return file.Sync()
}

// tell says what was exported, and what is missing.
func (c *exportCommand) tell(g *cli.Global, e *export) error {
	files, rows, sealed := []*exported{}, [][]string(nil), 0
	for _, name := range slices.Sorted(maps.Keys(e.files)) {
		file := e.files[name]
		files, sealed = append(files, file), sealed+file.Sealed
		rows = append(rows, []string{catalog.ShownName(file.Queue), strconv.Itoa(file.Messages),
			file.UpTo.Format(time.RFC3339), strconv.FormatUint(file.Entry, 10), file.File})
	}
	var incomplete error
	if sealed+len(e.damaged) > 0 {
		incomplete = exitCode(cli.ExitFailed)
	}
	err := cli.Show(g.Stdout, c.Output, map[string]any{"queues": files, "damaged": e.damaged,
		"leaderless_left_out": false}, []string{"QUEUE", "MESSAGES", "UP TO", "LAST ENTRY", "FILE"}, rows)
	if err != nil || c.Output == "json" {
		return cmp.Or(err, incomplete)
	}
	for _, missing := range []struct {
		is   bool
		text string
	}{
		{len(e.damaged) > 0, "messages may be missing, and other hosts may have them (--also):\n  " +
			strings.Join(e.damaged, "\n  ")},
		{sealed > 0, fmt.Sprintf("%d messages could not be decrypted and were skipped: another keyring, catalog or key "+
			"management service has their keys", sealed)},
	} {
		if missing.is {
			if _, err := fmt.Fprintln(g.Stderr, missing.text); err != nil {
				return err
			}
		}
	}
	return incomplete
}
