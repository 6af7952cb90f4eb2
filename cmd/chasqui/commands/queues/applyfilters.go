package queues

import (
	"context"
	"fmt"
	"slices"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
)

// filterChange gives a subscription another filter.
type filterChange struct {
	present  *topics.Subscription
	from, to queuefile.Subscription
	carryOut func() error
}

// changesScope reports whether one of the two filters is about attributes, and the other about bodies.
func (f *filterChange) changesScope() bool {
	return f.from.Filter != "" && f.to.Filter != "" && f.from.OfBody != f.to.OfBody
}

// takesFrom reports whether the subscriber gets the filter that another subscriber loses.
func (f *filterChange) takesFrom(other *filterChange) bool {
	return queuefile.Same(f.to.Filter, other.from.Filter) &&
		(f.to.OfBody == other.from.OfBody || !queuefile.Same(f.from.Filter, f.to.Filter))
}

// changeFilters changes filters of one topic. Each subscriber first gets the messages of its old and its new filter.
// AWS cannot join all filters. Such subscribers change while the others have both filters.
func changeFilters(ctx context.Context, c *access.Connection, changes []filterChange, dryRun bool) (err error) {
	var narrow, wide []*filterChange
	for _, ofScope := range []bool{true, false} { // so a refusal comes before any change
		for i := range changes {
			f := &changes[i]
			if f.changesScope() != ofScope {
				continue
			}
			joined := dryRun || len(changes) == 1 || f.from.Filter == ""
			if !joined {
				if joined, err = f.present.Widen(ctx, c, &f.to); err != nil {
					return err
				}
			}
			switch at := slices.IndexFunc(narrow, f.takesFrom); {
			case joined:
				wide = append(wide, f)
			case ofScope && at >= 0:
				return fmt.Errorf("%s takes over the filter of %s while both switch between filter and filterBody, so messages "+
					"would briefly reach neither: first apply the file without a filter for %[1]s",
					f.to.Subscriber, narrow[at].to.Subscriber)
			default:
				narrow = append(narrow, f)
			}
		}
	}
	for _, f := range slices.Concat(narrow, wide) {
		if err := f.carryOut(); err != nil {
			return err
		}
	}
	return nil
}
