package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"chasqui/node/level/feature"
)

// checkSource returns the Result that refuses the next attributes of a queue because of its source, or nil. A source
// that the queue had before stays.
func (c *Catalog) checkSource(q *Queue, next *Attributes) *Result {
	refuse := func(name, reason string) *Result {
		return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
	}
	before := &q.Attributes
	switch {
	case c.Level < feature.SourceOptions:
		return nil
	case next.SourceUrl == "" && next.SourceLook != "":
		return refuse("SourceLook", "the queue has no source")
	case next.SourceUrl == "":
		return nil
	case next.FifoQueue && before.SourceUrl != "" && before.DelaySeconds != 0 && next.DelaySeconds != before.DelaySeconds:
		return refuse("DelaySeconds", "the delayed messages of a FIFO queue cannot get another delay while it has a "+
			"source: end the move first")
	case next.sameSource(before):
		return nil
	case next.fetchesOnce() && max(next.Partitions, len(q.Slots)) > 1:
		return refuse(attributeNameSourceURL, repeatsUnseen)
	}
	var refusal *Result
	c.pushed.AscendGreaterOrEqual(&Queue{Account: q.Account}, func(other *Queue) bool {
		if other.Account == q.Account && next.sameSource(&other.Attributes) {
			refusal = refuse(attributeNameSourceURL, fmt.Sprintf(sharedSource, other.Name))
		}
		return refusal == nil && other.Account == q.Account
	})
	return refusal
}

// NewSourceValidator returns a function that is given each stored queue, and says why its source would be refused
// today.
func NewSourceValidator() func(*Queue) error {
	fetching := map[[3]string]string{}
	return func(q *Queue) error {
		a := &q.Attributes
		source := [3]string{q.Account, a.sourceURL(), a.sourceRegion()}
		switch other, shared := fetching[source]; {
		case a.SourceUrl == "":
			return nil
		case shared:
			return fmt.Errorf(sharedSource, other)
		}
		if fetching[source] = q.Name; a.fetchesOnce() && len(q.Slots) > 1 {
			return errors.New(repeatsUnseen)
		}
		return nil
	}
}

const (
	repeatsUnseen = "a queue that delivers exactly once needs a single partition to recognise a message that was sent " +
		"to the source too"
	sharedSource = "queue %s has the same source, and each would get only a part of the messages"
)

func (a *Attributes) sameSource(other *Attributes) bool {
	return a.sourceURL() == other.sourceURL() && a.sourceRegion() == other.sourceRegion()
}

func (a *Attributes) sourceURL() string    { return strings.TrimRight(a.SourceUrl, "/") }
func (a *Attributes) sourceRegion() string { return cmp.Or(a.SourceRegion, RegionIn(a.SourceUrl)) }

// regionPattern matches the part of a host name that names an AWS region.
var regionPattern = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-[0-9]$`)

// RegionIn returns the region for which requests to a queue's URL are signed if no other is given.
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

// fetchesOnce reports whether the queue deduplicates, and has a source. Fetched messages go to the first partition, and
// a repeat of one goes to the partition of its deduplication ID.
func (a *Attributes) fetchesOnce() bool { return a.SourceUrl != "" && a.Delivery == DeliverExactlyOnce }
