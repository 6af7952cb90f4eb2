package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// A source is a queue at another SQS service, from which a queue fetches messages while its users move to chasqui
// (docs/moving.md). The attribute SourceUrl names it. This file has the rules about sources that depend on the
// catalog's state: above all, two queues of an account must not share a source.

// checkSource checks the rules about sources when the queue q is to get the attributes in next. It returns a rejection
// or nil. For a new queue, q has only Account.
func (c *Catalog) checkSource(q *Queue, next *Attributes) *Result {
	before := &q.Attributes
	changesExistingDelay := before.DelaySeconds != 0 && next.DelaySeconds != before.DelaySeconds
	// A new queue has no Slots yet. In an existing one, they include the partitions that were added after its creation.
	partitions := max(next.Partitions, len(q.Slots))
	switch {
	case c.old.uncheckedSources:
		return nil
	case next.SourceUrl == "" && next.SourceLook != "": // SourceLook starts a check whether the source is empty
		return invalidAttribute("SourceLook", "the queue has no source")
	case next.SourceUrl == "":
		return nil
	case next.FifoQueue && before.SourceUrl != "" && changesExistingDelay:
		return invalidAttribute("DelaySeconds", "the delayed messages of a FIFO queue cannot get another delay while it "+
			"has a source: end the move first")
	case next.sameSource(before): // a source that the queue already has is not checked again
		return nil
	case next.deduplicatesWithSource() && partitions > 1:
		return invalidAttribute(attributeNameSourceURL, reasonNeedsOnePartition)
	}

	// Look for a queue of the account with the same source.
	var rejection *Result
	c.pushOrSourceQueues.AscendGreaterOrEqual(&Queue{Account: q.Account}, func(other *Queue) bool {
		if other.Account != q.Account {
			return false
		}
		if next.sameSource(&other.Attributes) {
			rejection = invalidAttribute(attributeNameSourceURL, fmt.Sprintf(reasonSharedSource, other.Name))
		}
		return rejection == nil
	})
	return rejection
}

// NewSourceValidator returns a function that checks the source of a stored queue. The function returns an error for a
// source that an earlier release accepted, but that would be rejected now. Call it once for each stored queue. It
// remembers the sources that it has seen, and is not safe for concurrent use.
func NewSourceValidator() func(*Queue) error {
	type source struct{ account, url, region string }
	queueOf := map[source]string{}
	return func(q *Queue) error {
		a := &q.Attributes
		if a.SourceUrl == "" {
			return nil
		}
		key := source{account: q.Account, url: a.sourceURL(), region: a.sourceRegion()}
		if other, shared := queueOf[key]; shared {
			return fmt.Errorf(reasonSharedSource, other)
		}
		queueOf[key] = q.Name
		if a.deduplicatesWithSource() && len(q.Slots) > 1 {
			return errors.New(reasonNeedsOnePartition)
		}
		return nil
	}
}

const (
	reasonNeedsOnePartition = "a queue that delivers exactly once needs a single partition to recognise a message " +
		"that was sent to the source too"
	reasonSharedSource = "queue %s has the same source, and each would get only a part of the messages"
)

func (a *Attributes) sameSource(other *Attributes) bool {
	return a.sourceURL() == other.sourceURL() && a.sourceRegion() == other.sourceRegion()
}

func (a *Attributes) sourceURL() string    { return strings.TrimRight(a.SourceUrl, "/") }
func (a *Attributes) sourceRegion() string { return cmp.Or(a.SourceRegion, RegionIn(a.SourceUrl)) }

// regionPattern matches the part of a host name that names an AWS region.
var regionPattern = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-[0-9]$`)

// RegionIn returns the AWS region in the host name of a queue's URL, or us-east-1 if there is none. Requests to the
// queue are signed for this region, unless another one is configured.
func RegionIn(queue string) string {
	region := "us-east-1"
	if u, err := url.Parse(queue); err == nil {
		for part := range strings.SplitSeq(u.Hostname(), ".") {
			if regionPattern.MatchString(part) {
				region = part
			}
		}
	}
	return region
}

// deduplicatesWithSource reports whether the queue delivers exactly once, and has a source. Such a queue needs a single
// partition. Fetched messages go to the first partition, but a duplicate that is sent directly would go to the
// partition of its deduplication ID, and would not be recognised there.
func (a *Attributes) deduplicatesWithSource() bool {
	return a.SourceUrl != "" && a.Delivery == DeliverExactlyOnce
}
