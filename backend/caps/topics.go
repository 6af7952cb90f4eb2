package caps

import (
	"fmt"

	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/bytesize"
)

// backlogFactor is how many times what remains of its account's cap a subscription or a FIFO topic may hold. The caps
// of queues do not apply to them, so a forgotten subscriber would otherwise stop all queues of the account.
const backlogFactor = 9

// CheckBacklog returns why a partition of a subscription or of a FIFO topic must not grow, or "" if it may. It must
// follow Check, which counts the partition.
func (k *Keeper) CheckBacklog(p queue.Stored) string {
	caps := k.caps.Load().accounts[p.Account]
	if caps == nil || caps.Bytes == 0 || p.Deleted || !catalog.BelongsToTopic(p.Name) {
		return ""
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	account := max(p.Bytes, k.total(metadata.Holder{Account: p.Account, Name: metadata.WholeAccount}))
	// The subscriptions of a FIFO topic are in its slots, and take messages out of its log.
	held := p.Bytes + k.subscribed[metadata.Holder{Account: p.Account, Name: p.Name}]
	if held/backlogFactor < caps.Bytes-account {
		return ""
	}
	return fmt.Sprintf("undelivered messages have filled their share of the account's cap of %v",
		bytesize.Size(caps.Bytes))
}

// addToTopic counts bytes of a partition for its topic, if it belongs to a subscription.
func addToTopic(sums metadata.Stored, p *queue.Stored, bytes int64) {
	if topic, id := catalog.ParseTopicRecord(p.Name); id != "" {
		sums[metadata.Holder{Account: p.Account, Name: catalog.TopicRecord(topic)}] += bytes
	}
}
