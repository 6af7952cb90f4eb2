package export

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/stoppedslot"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/operator"
	"chasqui/metadata/catalog"
	"chasqui/metadata/server"
)

const (
	// gapsShownMax is how many gaps of one replica are named.
	gapsShownMax = 10
	// unknownAccount is the directory for a queue whose settings are lost, if no key shows its account.
	unknownAccount = "unknown"
)

// describeGaps says what a replica has lost.
func describeGaps(number uint32, read *stoppedslot.Replica) (lines []string) {
	gaps := read.Gaps()
	for _, gap := range gaps[:min(len(gaps), gapsShownMax)] {
		lines = append(lines, fmt.Sprintf("replica %d: %v", number, gap))
	}
	if len(gaps) > gapsShownMax {
		lines = append(lines, fmt.Sprintf("replica %d: the log has %d more gaps", number, len(gaps)-gapsShownMax))
	}
	if read.Index == 0 && read.Last > 0 {
		lines = append(lines, fmt.Sprintf("replica %d: no snapshot with its earlier messages can be read", number))
	}
	for _, id := range read.LostMigrations() {
		lines = append(lines, fmt.Sprintf("replica %d: the messages that partition %v brought from another slot cannot "+
			"be read", number, id))
	}
	return lines
}

// readWithGaps writes the messages of a replica whose log has gaps. It must come after the intact replicas, whose
// copies of a message are not in doubt.
func (e *exporter) readWithGaps(ctx context.Context, one replicaWithGaps) error {
	read := one.Replica
	defer func() { e.mayBeDuplicates = false }()
	e.mayBeDuplicates = true
	for _, id := range read.OpenMigrants() {
		e.damaged = append(e.damaged, fmt.Sprintf("replica %d: only a part of the migrating partition %v is here",
			one.number, id))
	}
	if err := e.readPartitions(ctx, read, 0); err != nil {
		return err
	}
	e.damaged = append(e.damaged, describeUnread(one.number, read)...)
	return read.Salvaged(func(batch *stoppedslot.SalvagedBatch) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		its := &batch.Settings
		if its.Name == "" {
			its = e.settingsOf(ctx, batch.Partition.Queue, batch.Messages[0])
		}
		e.mayBeDuplicates = batch.MayBeDuplicates
		return e.add(ctx, e.file(its, time.UnixMilli(read.NowMs).UTC(), read.Index), its, batch.Messages, nil)
	})
}

// settingsOf returns the account and the name of a queue whose settings a slot has lost. If the catalog has lost them
// too, the name is made from the ID, and the account is the one whose key decrypts the sample.
func (e *exporter) settingsOf(ctx context.Context, id uint64, sample queue.Peeked) *queue.Settings {
	if at := slices.IndexFunc(e.queues, func(q *catalog.Queue) bool { return q.ID == id }); at >= 0 {
		return &queue.Settings{Account: e.queues[at].Account, Name: e.queues[at].Name}
	}
	its := &queue.Settings{Name: fmt.Sprint("unnamed-queue-", id)}
	for _, its.Account = range e.accountsWithKeys() {
		opener, err := e.opener(ctx, its, &sample)
		if err == nil && sample.DataKey != 0 && !operator.DecryptStored(sample, opener).Locked {
			return its
		}
	}
	its.Account = unknownAccount
	return its
}

func (e *exporter) accountsWithKeys() (accounts []string) {
	for _, known := range []*catalog.Catalog{e.catalog, e.salvagedCatalog} {
		if known == nil {
			continue
		}
		keys, _ := known.AllDataKeys("", "", catalog.DataKeysMax)
		for _, key := range keys {
			accounts = append(accounts, key.Account)
		}
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}

// salvageCatalog reads the changes after the gaps in the log of a catalog, if no host has all of it. They have the keys
// and the queues that were created later.
func (e *exporter) salvageCatalog(hosts []*datadir.Stopped) {
	var latest uint64
	for _, host := range hosts {
		found, reached, err := server.SalvageStopped(host.Replicas)
		if err != nil {
			e.damaged = append(e.damaged, "the catalog cannot be read completely: "+err.Error())
		}
		keys, _ := found.AllDataKeys("", "", 1)
		isOfCell := !found.StoresQueues() && len(keys) == 0 && len(hosts) > 1
		if !isOfCell && reached.Last > latest {
			e.salvagedCatalog, latest = found, reached.Last
		}
	}
	e.damaged = append(e.damaged, "the catalog has lost changes, so "+queuesName+" may be incomplete or out of date")
}

// accountKey names a data key as a message knows it.
type accountKey struct {
	account string
	id      uint64
}

// salvagedOpener returns what decrypts with the account's key in the salvaged catalog. A key gets its ID from a
// counter, which the gap has shifted, so the ID is taken from the message. A wrong key cannot corrupt a message,
// because the decryption authenticates it.
func (e *exporter) salvagedOpener(ctx context.Context, want accountKey) *encryption.Decrypter {
	if opener, ok := e.salvagedOpeners[want]; ok {
		return opener
	}
	keys := encryption.NewDataKeys(e.host, foundKeys(func(context.Context, string) (found []*catalog.DataKey, _ error) {
		for _, key := range e.salvagedCatalog.DataKeys(want.account) {
			if renumbered := *key; key.KMS == "" {
				renumbered.ID = want.id
				found = append(found, &renumbered)
			}
		}
		return found, nil
	}), e.keyring, nil)
	defer keys.Close()
	opener, err := keys.Decrypter(ctx, &catalog.Queue{Account: want.account})
	if err != nil {
		opener = new(encryption.Decrypter) // it opens nothing, so the messages are reported as not decrypted
	}
	e.salvagedOpeners[want] = opener
	return opener
}
