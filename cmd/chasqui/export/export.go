package export

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend"
	"chasqui/frontend/consequence"
	"chasqui/frontend/encryption"
	"chasqui/frontend/peek"
	"chasqui/frontend/services/operator"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// queuesName is the file that declares the queues of an account.
const queuesName = "queues.yaml"

// exported says what a file has.
type exported struct {
	Account  string `json:"account"`
	Queue    string `json:"queue"`
	Messages int    `json:"messages"`
	// MayBeDuplicates is how many of the messages are marked as possible duplicates.
	MayBeDuplicates int `json:"may_be_duplicates"`
	// Sealed is how many messages could not be opened. They are not in the file.
	Sealed int `json:"sealed"`
	// Kept is how many deleted messages the queue keeps. They are not in the file either.
	Kept int `json:"kept"`
	// UpTo is the time up to which all copies are complete that the messages are from, and Entry the last log entry of the
	// earliest.
	UpTo time.Time `json:"up_to"`
	// Entry is 0 for a queue without a leader.
	Entry uint64 `json:"last_entry"`
	File  string `json:"file,omitempty"`
}

// exporter is one run of the command.
type exporter struct {
	host      node.Host // whose disk is the folder for the files
	shown     *cli.Progress
	keys      *encryption.DataKeys
	closeKeys func()
	keyring   *encryption.Keyring              // nil if there is none
	openers   map[string]*encryption.Decrypter // by account
	catalog   *catalog.Catalog                 // nil if it was not read from a folder
	queues    []*catalog.Queue                 // of that catalog, also those in shards
	placed    map[placedReplica]uint16         // the slots of the replicas that the hosts should have
	files     map[string]*exported             // by name
	written   map[writtenMessage]bool          // the messages that were read
	numbers   map[queue.Target]uint32          // of queues
	slots     map[queue.PartitionID]int        // in which of the slots a partition was found
	kept      map[queue.PartitionID]int        // how many deleted messages each partition keeps
	damaged   []string                         // what is damaged or missing

	// found has the queues of which a slot has a partition. It and inTransit are for transit.go.
	found     map[queue.Target]bool
	inTransit []replayInTransit

	only   queue.Target // the queue of --queue; without a name, all queues are exported
	stdout io.Writer    // gets the messages instead of files, unless it is nil
	count  int          // of the messages that were read
	// isBackup says that each message is read once, so written stays empty.
	isBackup bool

	keyServices map[string]encryption.KMS
	asked       map[accountKey]bool // the data keys that were missing
	keyErrors   []string            // why key management services have not provided them

	// The remaining fields are for damaged logs; see salvage.go.
	withGaps        []replicaWithGaps
	mayBeDuplicates bool             // applies to the messages that are being added
	salvagedCatalog *catalog.Catalog // nil unless the catalog has gaps; its IDs may be wrong
	salvagedOpeners map[accountKey]*encryption.Decrypter
}

// newExporter returns an exporter for one queue, or for all if only has no name.
func newExporter(only queue.Target) *exporter {
	return &exporter{
		openers: map[string]*encryption.Decrypter{}, files: map[string]*exported{}, written: map[writtenMessage]bool{},
		numbers: map[queue.Target]uint32{}, slots: map[queue.PartitionID]int{}, placed: map[placedReplica]uint16{},
		salvagedOpeners: map[accountKey]*encryption.Decrypter{}, asked: map[accountKey]bool{},
		only: only, found: map[queue.Target]bool{},
		kept: map[queue.PartitionID]int{},
	}
}

// writtenMessage names a message that was read. queue is the number of the queue in exporter.numbers from which it
// came, if it is in a dead-letter queue. So a message that was on its way there is written once, and one that several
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

// selects reports whether the messages of a queue are exported.
func (e *exporter) selects(account, name string) bool {
	return e.only.Name == "" || e.only == queue.Target{Account: account, Name: name}
}

// open opens the data folder of a host that does not run, and notes what is wrong with it.
func (e *exporter) open(g *cli.Global, folder string) (*datadir.Stopped, error) {
	host, err := datadir.OpenStopped(g, folder)
	if err == nil && host.Replicas.Damage != nil {
		e.damaged = append(e.damaged, fmt.Sprintf("the journal in %s is damaged, so the latest changes may be missing: %s",
			folder, strings.ReplaceAll(host.Replicas.Damage.Error(), "\n", "; ")))
	}
	return host, err
}

// declare writes the files that declare the queues and topics of each account, as far as the catalog was read from
// folders.
func (e *exporter) declare(ctx context.Context) error {
	type account struct {
		queues []queuefile.Queue
		topics []queuefile.Topic
	}
	accounts := map[string]*account{}
	queues := e.queues
	if e.salvagedCatalog != nil && e.salvagedCatalog.Ring() == nil {
		queues = e.salvagedCatalog.AllQueues()
	}
	for _, q := range queues { // a topic comes before its subscriptions
		its := accounts[q.Account]
		if its == nil {
			its = new(account)
			accounts[q.Account] = its
		}
		topic, subscription := catalog.ParseTopicRecord(q.Name)
		if topic == "" {
			opened := *q
			opened.Attributes.PushUrl = e.plainURL(ctx, q, q.Attributes.PushUrl)
			opened.Tags = maps.Clone(q.Tags)
			if catalog.IsRedactedURL(q.Tags[catalog.PushURLTag]) {
				opened.Tags[catalog.PushURLTag] = e.plainURL(ctx, q, cmp.Or(q.Attributes.PushUrl, q.SuspendedURLs.PushUrl))
			}
			declared, _ := queuefile.Describe(q.Name, q.Account, frontend.DeclaredAttributes(&opened), opened.Tags)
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
			delete(set, consequence.RemovedAttribute) // which no client can set
			for name, value := range set {
				declared.Describe(name, value, q.Account)
			}
			if policy := frontend.DeclaredAttributes(q)["Policy"]; policy != "" {
				declared.Describe("Policy", policy, q.Account)
			}
			its.topics = append(its.topics, declared)
		case at >= 0:
			set["Endpoint"] = e.plainURL(ctx, q, set["Endpoint"])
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

// plainURL decrypts the URL of a push or a subscriber. Without its key, the result has only the server, and
// "chasqui queue apply" asks for the rest.
func (e *exporter) plainURL(ctx context.Context, record *catalog.Queue, stored string) string {
	address, err := e.keys.DecryptURL(ctx, record, stored)
	if err != nil {
		return catalog.RedactURL(stored)
	}
	return address
}

// file returns what is said of a queue's file. upTo and entry say how far the copy is complete from which messages will
// be added.
func (e *exporter) file(its *queue.Settings, upTo time.Time, entry uint64) *exported {
	name := fileName(its.Account, its.Name)
	file := e.files[name]
	if file == nil {
		file = &exported{Account: its.Account, Queue: its.Name, UpTo: upTo, Entry: entry}
		if e.selects(its.Account, its.Name) {
			e.files[name] = file
		}
	}
	if upTo.Before(file.UpTo) {
		file.UpTo, file.Entry = upTo, entry
	}
	return file
}

// noteKept counts the kept messages of a partition, which may be read from several copies.
func (e *exporter) noteKept(file *exported, id queue.PartitionID, messages int) {
	if more := messages - e.kept[id]; more > 0 {
		file.Kept += more
		e.kept[id] = messages
	}
}

// nameBytesMax is the longest name of a file that file systems accept.
const nameBytesMax = 255

// fileName returns the name of a queue's file. The names of topics and subscriptions may be too long for one. A hash
// then takes the place of their end.
func fileName(account, queue string) string {
	name := queue + ".jsonl"
	if len(name) > nameBytesMax {
		end := fmt.Sprintf("~%016x.jsonl", xxhash.Sum64String(queue))
		name = queue[:nameBytesMax-len(end)] + end
	}
	return path.Join(account, name)
}

// numberOf returns the number of a queue, or of the one from which a message has come.
func (e *exporter) numberOf(its *queue.Settings, sourceARN string) uint32 {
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
	// MayBeDuplicate says that a consumer may have deleted the message, and that damage makes this impossible to tell.
	MayBeDuplicate bool `json:"may_be_duplicate,omitempty"`
}

// add adds messages to the file of their queue. readBy returns ReadBy of one of them. It is nil if they are not from a
// log.
func (e *exporter) add(ctx context.Context, file *exported, its *queue.Settings, found []queue.Peeked,
	readBy func(i int) []string) error {
	if !e.selects(its.Account, its.Name) {
		return nil
	}
	var lines bytes.Buffer
	for i := range found {
		if e.isRepeated(its, &found[i]) {
			continue
		}
		e.count++
		opener, err := e.opener(ctx, its, &found[i])
		if err != nil {
			return err
		}
		message := exportedMessage{Message: operator.DecryptStored(found[i], opener), MayBeDuplicate: e.mayBeDuplicates}
		if message.Locked {
			file.Sealed++
			continue
		}
		file.Messages++
		if message.MayBeDuplicate {
			file.MayBeDuplicates++
		}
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
	return e.writeLines(file, lines.Bytes())
}

// isRepeated reports whether a message was read before, from another copy.
func (e *exporter) isRepeated(its *queue.Settings, m *queue.Peeked) bool {
	if e.isBackup {
		return false
	}
	known := writtenMessage{e.numberOf(its, m.SourceARN), m.MessageID}
	wasRead := e.written[known]
	e.written[known] = true
	return wasRead
}

// writeLines adds lines to the file of a queue, or to the standard output.
func (e *exporter) writeLines(file *exported, lines []byte) error {
	if e.stdout != nil {
		_, err := e.stdout.Write(lines)
		return err
	}
	if err := e.shown.Show(e.count, 0); err != nil {
		return err
	}
	file.File = fileName(file.Account, file.Queue)
	return e.write(file.File, lines)
}

// write adds to a file, which it makes if there is none.
func (e *exporter) write(name string, text []byte) (err error) {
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
