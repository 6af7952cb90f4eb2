package caps

import (
	"fmt"

	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/bytesize"
	"chasqui/node/health"
)

const (
	// nearShare is the used part of a cap from which operators get a notice.
	nearShare = 0.8
	// largeShare is the part of an account's cap from which a queue or a subscription is named as a cause.
	largeShare = 0.2
)

// Of returns the caps that apply to a queue.
func (k *Keeper) Of(account, name string) queue.Caps {
	caps := k.caps.Load().accounts[account]
	if caps == nil {
		return queue.Caps{}
	}
	found := queue.Caps{QueueBytes: caps.OfQueue(name), AccountBytes: caps.Bytes}
	if caps.Bytes > 0 {
		k.mu.Lock()
		defer k.mu.Unlock()
		found.AccountStoredBytes = k.total(metadata.Holder{Account: account})
	}
	return found
}

// DisplayName returns the name of a queue for people, and whether the queue belongs to a topic.
func DisplayName(record string) (name string, ofTopic bool) {
	return catalog.DisplayName(record), catalog.BelongsToTopic(record)
}

// noteNear tells operators of the queues and accounts that will soon reach their caps, and of the queues and
// subscriptions that fill such an account. The caller holds k.mu.
func (k *Keeper) noteNear(caps *knownCaps, measured map[uint16][]queue.Stored) {
	stored := metadata.Stored{}
	for _, partitions := range measured {
		for _, p := range partitions {
			if !p.Deleted && p.Name != "" {
				stored[metadata.Holder{Account: p.Account, Name: p.Name}] += p.Bytes
			}
		}
	}
	for h := range k.here {
		if h.Name != metadata.AllTopics {
			stored[h] = k.total(h)
		}
	}
	for h, bytes := range stored {
		if k.nearText(caps, h, bytes) == "" {
			delete(stored, h)
		}
	}
	for _, h := range stored.Largest(noticesMax) {
		subject := h.Account + "/" + catalog.DisplayName(h.Name)
		if h.Name == metadata.WholeAccount {
			subject += "*"
		}
		k.host.Problems.NoteFor(noticeKeep+k.countPause, health.CapNear, subject, k.nearText(caps, h, stored[h]))
	}
}

// nearText returns the notice about a holder that stores some bytes, or "" if it needs none.
func (k *Keeper) nearText(caps *knownCaps, h metadata.Holder, bytes int64) string {
	uses := func(share float64, used, most int64) bool { return most > 0 && float64(used) >= share*float64(most) }
	account := metadata.Holder{Account: h.Account}
	most, whose := caps.of(h), "its"
	if !uses(nearShare, bytes, most) || bytes >= most { // noteFull has the second case
		most, whose = caps.of(account), "its account's"
		if h == account || !uses(largeShare, bytes, most) || !uses(nearShare, k.total(account), most) {
			return ""
		}
	}
	name := "the queue"
	if h == account {
		name = "the account"
	} else if catalog.BelongsToTopic(h.Name) {
		name = catalog.DisplayName(h.Name)
	}
	return fmt.Sprintf("%s stores %d %% of %s cap of %v", name, int(100*float64(bytes)/float64(most)), whose,
		bytesize.Size(most))
}
