package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend"
	"chasqui/frontend/consequence"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// sourcesMax is how many queues with a dead-letter queue are looked at.
const sourcesMax = 1000

const (
	// deadLettersShown is how many dead-letter queues the page has: those with the most messages.
	deadLettersShown = 100
	// tasksMax bounds the move tasks that are remembered.
	tasksMax = 1000
	// taskKeep is how long the answer about an ended task is good. Its last messages may still be on their way.
	taskKeep = time.Minute
)

// deadLetterView is a dead-letter queue.
type deadLetterView struct {
	queueView
	Sources []string  `json:"sources"`
	Task    *taskView `json:"task"`
	Denied  []string  `json:"denied"` // see deniedOn

	record  *catalog.Queue
	counted *partitions.QueueStats // nil if its partitions do not know it yet
}

// taskView is the latest way back of the messages of a dead-letter queue.
type taskView struct {
	Handle  string `json:"handle"`
	Status  string `json:"status"`
	Moved   int64  `json:"moved"`
	ToMove  int64  `json:"toMove"`
	Rate    int64  `json:"rate"`
	Failure string `json:"failure"`
	Started int64  `json:"started"` // which tells tasks apart, because only a running one has a handle
}

// deadLetters lists the dead-letter queues of an account.
func (c *Console) deadLetters(q *pageRequest) (any, error) {
	rows, partly, err := c.deadLetterQueues(q)
	if err != nil {
		return nil, err
	}
	visitor, all := c.visitorOf(q), len(rows)
	rows = rows[:min(all, deadLettersShown)]
	for i := range rows {
		if rows[i].Task, err = c.latestTask(q, visitor, rows[i].counted); err != nil {
			return nil, err
		}
		if rows[i].Denied, err = c.deniedOn(q, rows[i].record); err != nil {
			return nil, err
		}
	}
	return map[string]any{"now": q.now.UnixMilli(), "rows": rows, "all": all, "partly": partly}, nil
}

// deadLetterQueues finds the dead-letter queues by the settings of the queues and subscriptions that have one. It
// also reports whether there were too many of these to search them all.
func (c *Console) deadLetterQueues(q *pageRequest) ([]deadLetterView, bool, error) {
	account, ctx := c.visitorOf(q).Account, q.r.Context()
	names, next, err := c.Cluster.ListSources(ctx, account, "", "", sourcesMax)
	if err != nil {
		return nil, false, err
	}
	records, err := c.recordsOf(ctx, account, names)
	if err != nil {
		return nil, false, err
	}
	sources := map[string][]string{}
	for _, record := range records {
		arn := consequence.DeadLetterARN(record.Attributes.RedrivePolicy)
		if arn != "" { // otherwise it was removed meanwhile
			target := arn[strings.LastIndexByte(arn, ':')+1:]
			sources[target] = append(sources[target], record.Name)
		}
	}
	partly, err := c.eachLabel(ctx, account, catalog.SubscriptionRecord("", ""), func(name string, one *label) {
		if to := one.deadLetter; to.Account == account {
			topic, _ := catalog.ParseTopicRecord(name)
			sources[to.Name] = slices.Compact(append(sources[to.Name], "topic "+topic))
		}
	})
	if err != nil {
		return nil, false, err
	}
	partly = partly || next != ""
	if records, err = c.recordsOf(ctx, account, slices.Sorted(maps.Keys(sources))); err != nil {
		return nil, false, err
	}
	var ids []uint64
	rows := map[uint64]*deadLetterView{}
	for _, record := range records {
		ids = append(ids, record.ID)
		rows[record.ID] = &deadLetterView{queueView: queueView{Account: account, Name: record.Name, FIFO: record.FIFO},
			Sources: sources[record.Name], record: record}
	}
	if len(ids) == 0 {
		return []deadLetterView{}, partly, nil
	}
	found, err := c.Queues.AllQueues(ctx, slotsOf(records...), partitions.Selection{Queues: ids})
	if err != nil {
		return nil, false, err
	}
	for i := range found {
		if row := rows[found[i].ID]; row != nil {
			row.queueView = c.view(q.now.UnixMilli(), &found[i])
			row.counted = &found[i]
		}
	}
	list := make([]deadLetterView, len(ids))
	for i, id := range ids {
		list[i] = *rows[id]
	}
	slices.SortStableFunc(list, func(a, b deadLetterView) int { return cmp.Compare(b.messages(), a.messages()) })
	return list, partly, nil
}

// recordsAtOnce is how many records are asked for at a time. The cache of the frontend has none of them after its
// start.
const recordsAtOnce = 16

// recordsOf returns the records of some queues in the same order, without those that are gone.
func (c *Console) recordsOf(ctx context.Context, account string, names []string) ([]*catalog.Queue, error) {
	records, errs := make([]*catalog.Queue, len(names)), make([]error, len(names))
	readers := min(recordsAtOnce, len(names))
	done := make(chan struct{}, readers)
	tasks := c.host.Tasks.Group()
	defer tasks.Stop()
	for first := range readers {
		tasks.Go("read records of queues", func(context.Context) {
			defer func() { done <- struct{}{} }()
			for i := first; i < len(names); i += readers {
				if records[i], errs[i] = c.Records.Queue(ctx, account, names[i]); errs[i] != nil &&
					!errors.Is(errs[i], metadata.ErrNoSuchQueue) {
					return
				}
			}
		})
	}
	for range readers {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	for _, err := range errs {
		if err != nil && !errors.Is(err, metadata.ErrNoSuchQueue) {
			return nil, err
		}
	}
	return slices.DeleteFunc(records, func(record *catalog.Queue) bool { return record == nil }), nil
}

// tasks remember the move tasks that have ended for a while, by the ids of their queues. To ask for a task writes an
// entry to the log of a slot, and people may look for days. They are safe for concurrent use.
type tasks struct {
	mu  sync.Mutex // guards all
	all map[uint64]endedTask
}

type endedTask struct {
	startedMs int64
	until     time.Time
	view      *taskView
}

func (t *tasks) of(counted *partitions.QueueStats, now time.Time) *taskView {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.all[counted.ID]; known.startedMs == counted.TaskMs && now.Before(known.until) {
		return known.view
	}
	return nil
}

func (t *tasks) keep(counted *partitions.QueueStats, view *taskView, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil || len(t.all) >= tasksMax {
		t.all = map[uint64]endedTask{}
	}
	t.all[counted.ID] = endedTask{counted.TaskMs, now.Add(taskKeep), view}
}

// latestTask returns the latest move task of a dead-letter queue, or nil.
func (c *Console) latestTask(q *pageRequest, v *frontend.Visitor, counted *partitions.QueueStats) (*taskView, error) {
	if counted == nil || counted.TaskMs == 0 {
		return nil, nil
	}
	if known := c.tasks.of(counted, q.now); known != nil && !counted.TaskRuns {
		return known, nil
	}
	view, err := c.askForTask(q, v, "arn:aws:sqs:"+c.config.Region+":"+v.Account+":"+counted.Name)
	if err == nil && view != nil && !counted.TaskRuns {
		c.tasks.keep(counted, view, q.now)
	}
	return view, err
}

func (c *Console) askForTask(q *pageRequest, v *frontend.Visitor, arn string) (*taskView, error) {
	var answer struct {
		Results []struct {
			TaskHandle                        string
			Status                            string
			ApproximateNumberOfMessagesMoved  int64
			ApproximateNumberOfMessagesToMove int64
			MaxNumberOfMessagesPerSecond      int64
			FailureReason                     string
			StartedTimestamp                  int64
		}
	}
	if err := c.call(q.r, v, "ListMessageMoveTasks", map[string]any{"SourceArn": arn, "MaxResults": 1},
		&answer); err != nil {
		return nil, err
	}
	if len(answer.Results) == 0 {
		return nil, nil
	}
	t := &answer.Results[0]
	return &taskView{t.TaskHandle, t.Status, t.ApproximateNumberOfMessagesMoved, t.ApproximateNumberOfMessagesToMove,
		t.MaxNumberOfMessagesPerSecond, t.FailureReason, t.StartedTimestamp}, nil
}
