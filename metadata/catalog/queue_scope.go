package catalog

import "chasqui/node/level/feature"

// This file changes the DeduplicationScope of a FIFO queue.
//
// Evidence: in a recording of AWS, a change has no effect in its first seconds. AWS's reference of SetQueueAttributes
// lists the attribute, and allows a change 60 seconds to take effect.
//
// Below feature.ScopeChanges a change was only shown. Such a queue keeps the scope that it uses until the attribute is
// changed again, so that neither an upgrade nor a client that repeats the shown value changes what the queue drops.

// ScopeDelayMs is the time after which a change of the DeduplicationScope takes effect.
const ScopeDelayMs = 60_000

// changeScope sets the scope of next, which is q with changed attributes. It returns a rejection or nil.
func (c *Catalog) changeScope(q, next *Queue) *Result {
	isChanged := next.Attributes.DeduplicationScope != q.Attributes.DeduplicationScope
	if !isChanged || !q.FIFO || c.level < feature.ScopeChanges {
		return nil
	}
	perGroup := next.Attributes.DeduplicationScope == ScopeMessageGroup
	if !perGroup && len(q.Slots) > 1 && !q.IsGroup() { // as in checkNewQueue
		return invalidAttribute("DeduplicationScope", needsGroupScope)
	}

	isPending := c.nowMs < q.DedupScopeFromMs
	perGroupNow := q.DedupPerGroup != isPending
	next.DedupPerGroup = perGroup
	next.DedupScopeFromMs = 0
	if perGroup != perGroupNow {
		next.DedupScopeFromMs = c.nowMs + ScopeDelayMs
	}
	return nil
}

const needsGroupScope = "a FIFO queue with several partitions needs DeduplicationScope messageGroup"
