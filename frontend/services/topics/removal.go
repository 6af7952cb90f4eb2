package topics

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consequence"
	"chasqui/metadata"
	"chasqui/node/level/feature"
)

// includeCounts adds to the attributes of a topic or a subscription which messages would be deleted with it, if the
// request asks for that.
func (s *Service) includeCounts(ctx context.Context, c *Caller, shown settings, subscriptions []*subscription) error {
	if c.Include != consequence.IncludeCounts {
		return nil
	}
	waiting, err := s.countWaiting(ctx, subscriptions)
	if err != nil {
		return err
	}
	keeps, err := s.keepsFailures(ctx, subscriptions)
	shown[consequence.WaitingAttribute] = strconv.Itoa(waiting)
	shown[consequence.KeptAttribute] = strconv.FormatBool(keeps)
	return err
}

func (s *Service) countWaiting(ctx context.Context, subscriptions []*subscription) (waiting int, err error) {
	for page := range slices.Chunk(subscriptions, queue.PageMax) {
		var selection partitions.Selection
		var slots []uint16
		for _, one := range page {
			selection.Queues = append(selection.Queues, one.record.ID)
			slots = append(slots, one.record.Slots...)
		}
		slices.Sort(slots)
		found, err := s.partitions.AllQueues(ctx, slices.Compact(slots), selection)
		if err != nil {
			return 0, err
		}
		for i := range found {
			waiting += found[i].Visible + found[i].InFlight + found[i].Delayed
		}
	}
	return waiting, nil
}

// keepsFailures reports whether one of the subscriptions keeps a message whose delivery has failed.
func (s *Service) keepsFailures(ctx context.Context, subscriptions []*subscription) (bool, error) {
	query := queue.ScanQuery{Limit: 1, NoBodies: true, States: queue.OnlyDeleted}
	for _, one := range subscriptions {
		if one.record.Attributes.KeepDeleted == 0 {
			continue
		}
		if kept, err := s.partitions.First(ctx, one.record, partitions.Cursor{}, query); err != nil || len(kept) > 0 {
			return len(kept) > 0, err
		}
	}
	return false, nil
}

// removalRoundsMax bounds the calls of changeSettings for one removal. Each change of any subscription conflicts with
// it, and tools such as Terraform remove many at once.
const removalRoundsMax = 40

// errRemembered ends a change that the topic does not need.
var errRemembered = errors.New("the topic already remembers the subscriber")

// rememberRemoval notes in a topic that a subscriber is about to be removed, so that a start with an outdated file does
// not bring it back. It must come before the removal, because the retry of a request finds no subscription afterwards.
func (s *Service) rememberRemoval(ctx context.Context, one *subscription) error {
	if s.records.Level() < feature.RemovedSubscriptions {
		return nil
	}
	endpoint, err := s.plainEndpoint(ctx, one)
	if err != nil {
		return err
	}
	remember := func(present settings) error {
		if consequence.WasRemoved(present[consequence.RemovedAttribute], endpoint) {
			return errRemembered
		}
		present[consequence.RemovedAttribute] = consequence.WithRemoved(present[consequence.RemovedAttribute], endpoint)
		return nil
	}
	ctx = metadata.WithActor(ctx, nil) // the audit trail has the removal itself
	for range removalRoundsMax {
		err = s.changeSettings(ctx, one.arn.OfTopic(), remember)
		if !errors.Is(err, metadata.ErrUnavailable) || ctx.Err() != nil {
			break
		}
	}
	if errors.Is(err, errRemembered) || errors.Is(err, errNoTopic) {
		return nil
	}
	return err
}
