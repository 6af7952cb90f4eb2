package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// Backup is a backup whose files have all been read and checked.
type Backup struct {
	*Manifest
	records
	store Store
	// Authentic says that the keyring has signed it.
	Authentic bool
	// damaged has the error of each file with messages that cannot be read, by its name.
	damaged map[string]error
	// sealedWith has the ids of the queues with messages that a data key encrypts, by the id of the key.
	sealedWith map[uint64]map[uint64]bool
	// handed has, by forwarded message, the subscriptions that may have delivered it to their queue without deleting it
	// yet.
	handed map[queue.ForwardedPrefix]*catalog.Queue
	// ahead is how far Captured was in the future when the restore began, because one of the two clocks is wrong. A
	// restore treats such a backup as just made. Otherwise all its messages would be delayed by that much.
	ahead time.Duration
	// bytes has the size of the messages of each queue.
	bytes map[uint64]int64
	// kept counts the deleted messages that each queue keeps.
	kept map[uint64]int
	// arrived is Manifest.Arrived, by partition.
	arrived map[queue.PartitionID]uint64
	// queuesIn has the IDs of the queues with messages in each intact file, by its name. withTransit has the files with
	// messages in transit (transit.go), and transitTargets the IDs of the queues to which these belong.
	queuesIn       map[string]map[uint64]bool
	withTransit    map[string]bool
	transitTargets map[uint64]bool
}

// Open reads all files of a backup. It returns an error only if nothing can be restored. keys returns the keys that may
// have signed it. If keys is nil, the signature is not checked, and the backup cannot be restored.
func Open(ctx context.Context, store Store, report Reporter,
	keys func(ctx context.Context, backup uint64) ([][]byte, error)) (*Backup, error) {
	m, err := ReadManifest(ctx, store)
	if err != nil {
		return nil, err
	}
	b := &Backup{Manifest: m, store: store, damaged: map[string]error{}, sealedWith: map[uint64]map[uint64]bool{},
		handed: map[queue.ForwardedPrefix]*catalog.Queue{}, bytes: map[uint64]int64{},
		arrived: map[queue.PartitionID]uint64{}, queuesIn: map[string]map[uint64]bool{}, withTransit: map[string]bool{},
		transitTargets: map[uint64]bool{}, kept: map[uint64]int{}}
	for _, a := range m.Arrived {
		b.arrived[queue.PartitionID{Queue: a.Queue, Partition: a.Partition}] = a.Number
	}
	var k key
	if keys != nil && m.Signature != "" {
		known, err := keys(ctx, m.ID)
		if err != nil {
			return nil, err
		}
		if k, err = signer(known, m); err != nil {
			return nil, err
		}
		b.Authentic = true
	}
	if err := b.read(ctx, store, &m.Catalog, k); err != nil {
		return nil, err
	}
	if b.onlyPublic && m.Signature == "" {
		return nil, errors.New("the backup was modified: its signature has been removed")
	}
	files := m.messageFiles()
	checked := int64(0)
	for i := range files {
		if err := b.survey(ctx, &files[i], func() {
			checked++
			report.Count("messages checked", checked, m.Messages+m.Kept)
		}); err != nil {
			b.damaged[files[i].Name] = err
		}
	}
	return b, context.Cause(ctx)
}

// survey reads a file with messages, and calls count for each.
func (b *Backup) survey(ctx context.Context, file *File, count func()) error {
	handed, uses := map[queue.ForwardedPrefix]*catalog.Queue{}, map[[2]uint64]bool{}
	err := file.each(ctx, b.store, func(record []byte) error {
		saved, err := readMessage(record)
		if err != nil || b.byID[saved.Partition.Queue] == nil {
			return fmt.Errorf("read %s: %w", file.Name, errDamaged)
		}
		q, m := b.byID[saved.Partition.Queue], &saved.Moved
		uses[[2]uint64{m.DataKey, q.ID}] = true
		if _, id := catalog.ParseTopicRecord(q.Name); id != "" && m.Receives > 0 {
			handed[queue.ForwardedIDPrefix(q.Name, m.MessageID)] = q
		}
		if to, inTransit := b.destination(saved); inTransit {
			b.withTransit[file.Name] = true
			b.transitTargets[to.ID] = true
		}
		if m.Trail.IsDeleted() { // their bytes do not count, because kept messages make way for the others
			b.kept[q.ID]++
		} else {
			b.bytes[q.ID] += int64(len(record))
		}
		count()
		return nil
	})
	if err != nil {
		return err
	}
	maps.Copy(b.handed, handed)
	b.queuesIn[file.Name] = map[uint64]bool{}
	for use := range uses {
		b.queuesIn[file.Name][use[1]] = true
		if b.sealedWith[use[0]] == nil {
			b.sealedWith[use[0]] = map[uint64]bool{}
		}
		b.sealedWith[use[0]][use[1]] = true
	}
	return nil
}

// readMessage reads a record of a file with messages.
func readMessage(record []byte) (*queue.PendingMove, error) {
	saved := &queue.PendingMove{}
	if err := msgpack.Decode(record, saved); err != nil {
		return nil, fmt.Errorf("read a message: %w", err)
	}
	return saved, nil
}

// Failure is a queue, a topic, a subscription or a file that cannot be restored completely.
type Failure struct {
	Name  string `json:"name"`
	Cause string `json:"cause"`
}

// errOrphan is the fault of a record that earlier versions could save.
var errOrphan = errors.New("its topic or log is not in the backup, because it was created or deleted during the backup")

// faults returns the queues that no installation can restore completely, by their ids.
func (b *Backup) faults() map[uint64]error {
	faults, slots := map[uint64]error{}, map[uint16]error{}
	for i := range b.Slots {
		if slot, ok := b.Slots[i].slot(); ok {
			slots[slot] = b.damaged[b.Slots[i].Name]
		}
	}
	for i := range b.Logs {
		if err := b.damaged[b.Logs[i].Name]; err != nil {
			faults[b.Logs[i].Queue] = err
		}
	}
	for _, q := range b.queues {
		topic, id := catalog.ParseTopicRecord(q.Name)
		for _, slot := range q.Slots {
			if slots[slot] != nil && (topic == "" || id != "") { // a topic has no messages in the files of slots
				faults[q.ID] = slots[slot]
			}
		}
		if b.isOrphan(q) {
			faults[q.ID] = errOrphan
		}
	}
	return faults
}

// failures lists the faults of queues by name, followed by the damaged files that no queue's fault mentions.
func (b *Backup) failures(faults map[uint64]error) (list []Failure) {
	named := map[string]bool{}
	for _, q := range b.queues {
		if err := faults[q.ID]; err != nil {
			list, named[err.Error()] = append(list, Failure{shown(q), err.Error()}), true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.damaged)) {
		if cause := b.damaged[name].Error(); !named[cause] {
			list = append(list, Failure{name, cause})
		}
	}
	return list
}

// users returns the ids of the queues that need a data key.
func (b *Backup) users(key *catalog.DataKey) []uint64 {
	return slices.Sorted(maps.Keys(b.sealedWith[key.ID]))
}

// Summary describes the contents of a backup, and the configuration that hosts need to restore it.
type Summary struct {
	Queues        int   `json:"queues"`
	Topics        int   `json:"topics"`
	Subscriptions int   `json:"subscriptions"`
	Messages      int64 `json:"messages"`
	Accounts      int   `json:"accounts"`
	Users         int   `json:"users"`
	Roles         int   `json:"roles"`
	AccessKeys    int   `json:"access_keys"`
	// Keyring says that the frontends need the old keyring. KMS are the keys of key management services, Issuers those
	// whose tokens roles trust, and Servers those that are pushed to or fetched from.
	Keyring bool     `json:"needs_keyring"`
	KMS     []string `json:"needs_kms"`
	Issuers []string `json:"needs_issuers"`
	Servers []string `json:"needs_push_allow"`
	// Logs says that the installation must have no shards.
	Logs     bool      `json:"has_logs"`
	Failures []Failure `json:"failures"`
}

// trusted finds the issuers in the trust policy of a role.
var trusted = regexp.MustCompile(`:oidc-provider\\?/([^"]+)"`)

// issuerOf returns the value of --issuer for a provider, as the JSON of a trust policy has it.
func issuerOf(provider string) string {
	if provider == "kubernetes" {
		return provider
	}
	return "https://" + strings.ReplaceAll(provider, `\/`, "/")
}

// Summary returns what is in the backup. opens returns an error if a data key cannot be decrypted.
func (b *Backup) Summary(opens func(*catalog.DataKey) error) (*Summary, error) {
	s, faults := &Summary{Messages: b.Messages, Keyring: b.Signature != ""}, b.faults()
	for _, q := range b.queues {
		switch topic, id := catalog.ParseTopicRecord(q.Name); {
		case id != "":
			s.Subscriptions++
		case strings.HasPrefix(topic, "."): // no topic can have such a name, and the record has the key that signs messages
		case topic != "":
			s.Topics++
		default:
			s.Queues++
		}
		a := &q.Attributes
		s.Logs = s.Logs || q.IsLog()
		s.KMS, s.Servers = append(s.KMS, a.KmsMasterKeyId), append(s.Servers, server(a.PushUrl), server(a.SourceUrl))
	}
	for _, key := range b.keys {
		if s.Keyring = s.Keyring || key.KMS == ""; len(b.sealedWith[key.ID]) > 0 {
			s.KMS = append(s.KMS, key.KMS)
		}
	}
	for _, i := range b.identities {
		switch {
		case i.Key != "":
			s.AccessKeys++
		case i.Role() != "":
			s.Roles++
		case i.User != "":
			s.Users++
		default:
			s.Accounts++
		}
		for _, found := range trusted.FindAllStringSubmatch(i.Trust.Policy, -1) {
			s.Issuers = append(s.Issuers, issuerOf(found[1]))
		}
	}
	for _, list := range []*[]string{&s.KMS, &s.Issuers, &s.Servers} {
		slices.Sort(*list)
		*list = append([]string{}, slices.DeleteFunc(slices.Compact(*list), func(s string) bool { return s == "" })...)
	}
	locked, err := b.locked(opens)
	maps.Copy(locked, faults)
	s.Failures = append([]Failure{}, b.failures(locked)...)
	s.Failures = append(s.Failures, b.omissions()...)
	return s, err
}

// locked returns the queues with messages that cannot be decrypted, by their ids. The loss of a key without messages is
// ignored. An error means that the keyring is the wrong one.
func (b *Backup) locked(opens func(*catalog.DataKey) error) (locked map[uint64]error, err error) {
	locked = map[uint64]error{}
	fits := b.Authentic
	for _, key := range b.keys {
		users := b.users(key)
		if len(users) == 0 && (fits || key.KMS != "") {
			continue
		}
		failure := opens(key)
		switch {
		case failure == nil:
			fits = fits || key.KMS == ""
			continue
		case key.KMS == "":
			err = cmp.Or(err, fmt.Errorf("%v of the backup cannot be decrypted without the keyring that was in use then "+
				"(chasqui keyring import): %w", key, failure))
		}
		for _, id := range users {
			locked[id] = fmt.Errorf("it has messages that cannot be read until the frontends can use %s in the "+
				"version that was in use when the backup was made: %w",
				cmp.Or(key.KMS, "the keyring"), failure)
		}
	}
	if fits {
		err = nil
	}
	return locked, err
}
