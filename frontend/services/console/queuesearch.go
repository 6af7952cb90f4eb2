package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

const (
	// searchedQueues is in how many names one search looks, in steps of metadata.ListLimitMax. Of more queues, those
	// are found whose names begin with the text.
	searchedQueues = 20_000
	// taggedQueues is how many queues are asked for their tags.
	taggedQueues = 4000
	// labelKeep is how long what is known of a queue is good.
	labelKeep = time.Minute
)

// label is what a search knows of a queue.
type label struct {
	id    uint64
	slots []uint16
	fifo  bool
	tags  string // each as NAME=VALUE in a line, in small letters
	until time.Time
	// neighbour is the queue of a subscription, or the log of a consumer group. Only a subscription has a deadLetter.
	neighbour, deadLetter queue.Target
}

// labels remember queues that were searched, because an open page repeats its search. The
// frontend's cache of records is for clients. They are safe for concurrent use.
type labels struct {
	mu  sync.Mutex // guards all
	all map[metadata.QueueKey]*label
}

// forget makes the next search ask again, because something has been changed.
func (l *labels) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
}

// labelsOf returns what is known of queues, without those that are gone.
func (c *Console) labelsOf(ctx context.Context, keys []metadata.QueueKey) (map[metadata.QueueKey]*label, error) {
	now, known, missing := c.host.Clock.Now(), map[metadata.QueueKey]*label{}, map[string][]string{}
	c.labels.mu.Lock()
	for _, key := range keys {
		if one := c.labels.all[key]; one != nil && now.Before(one.until) {
			known[key] = one
		} else {
			missing[key.Account] = append(missing[key.Account], key.Name)
		}
	}
	c.labels.mu.Unlock()
	for _, account := range slices.Sorted(maps.Keys(missing)) { // the simulator needs requests in a fixed order
		slices.Sort(missing[account])
		records, err := c.recordsOf(ctx, account, missing[account])
		if err != nil {
			return nil, err
		}
		for _, record := range records {
			known[metadata.QueueKey{Account: account, Name: record.Name}] = labelOf(record, now.Add(labelKeep))
		}
	}
	c.labels.mu.Lock()
	defer c.labels.mu.Unlock()
	if c.labels.all == nil || len(c.labels.all)+len(known) > 2*taggedQueues {
		c.labels.all = map[metadata.QueueKey]*label{}
	}
	maps.Copy(c.labels.all, known)
	return known, nil
}

func labelOf(record *catalog.Queue, until time.Time) *label {
	var tags strings.Builder
	for key, value := range record.Tags {
		tags.WriteString(strings.ToLower(key+"="+shownTag(key, value)) + "\n")
	}
	one := &label{id: record.ID, slots: record.Slots, fifo: record.FIFO, tags: tags.String(), until: until}
	if s, err := subscriptionOf(record); err == nil { // a queue has no such settings
		one.neighbour, _ = queue.ParseARN(s.Endpoint)
		one.deadLetter, _ = queue.ParseARN(s.DeadLetter)
	} else if record.IsGroup() {
		one.neighbour = queue.Target{Account: record.Account, Name: record.Attributes.Log}
	}
	return one
}

// eachLabel visits the records with a prefix in order. partly says that there are more than taggedQueues.
func (c *Console) eachLabel(ctx context.Context, account, prefix string,
	visit func(name string, one *label)) (partly bool, err error) {
	for after, searched := "", 0; searched < taggedQueues; searched += metadata.ListLimitMax {
		names, next, err := c.Cluster.ListQueues(ctx, account, prefix, after, metadata.ListLimitMax)
		if err != nil {
			return false, err
		}
		keys := make([]metadata.QueueKey, len(names))
		for i, name := range names {
			keys[i] = metadata.QueueKey{Account: account, Name: name}
		}
		known, err := c.labelsOf(ctx, keys)
		if err != nil {
			return false, err
		}
		for _, key := range keys {
			if one := known[key]; one != nil {
				visit(key.Name, one)
			}
		}
		if after = next; after == "" {
			return false, nil
		}
	}
	return true, nil
}

// search lists the queues that have a text in their name, or in a tag as NAME=VALUE, and says whether not all queues
// were searched.
func (c *Console) search(
	q *pageRequest, account, text, column string, most int,
) (rows []queueView, partly bool, err error) {
	text = strings.ToLower(text)
	byTag := strings.Contains(text, "=")
	keys, partly, err := c.keysWith(
		q.r.Context(),
		account,
		func(name string) bool { return byTag || strings.Contains(strings.ToLower(name), text) },
	)
	if err != nil {
		return nil, false, err
	}
	known, err := c.labelsOf(q.r.Context(), keys)
	if err != nil {
		return nil, false, err
	}
	if byTag {
		maps.DeleteFunc(known, func(_ metadata.QueueKey, one *label) bool { return !strings.Contains(one.tags, text) })
	}
	if rows, err = c.rowsOf(q, known); err != nil {
		return nil, false, err
	}
	if partly && !byTag {
		first, _, err := c.list(q, account, text, column, most)
		if err != nil {
			return nil, false, err
		}
		rows = append(rows, first...)
	}
	seen := map[metadata.QueueKey]bool{}
	rows = slices.DeleteFunc(rows, func(v queueView) bool {
		key := metadata.QueueKey{Account: v.Account, Name: v.Name}
		before := seen[key]
		seen[key] = true
		return before
	})
	sortRows(rows, column)
	return rows, partly, nil
}

// rowsOf counts the messages of queues.
func (c *Console) rowsOf(q *pageRequest, known map[metadata.QueueKey]*label) ([]queueView, error) {
	if len(known) == 0 {
		return nil, nil
	}
	var ids []uint64
	var slots []uint16
	for _, one := range known {
		ids, slots = append(ids, one.id), append(slots, one.slots...)
	}
	slices.Sort(ids)
	slices.Sort(slots)
	found, err := c.Queues.AllQueues(q.r.Context(), slices.Compact(slots), partitions.Selection{Queues: ids})
	if err != nil {
		return nil, err
	}
	rows, unused := c.rows(q.now.UnixMilli(), found), maps.Clone(known)
	for i := range rows {
		delete(unused, metadata.QueueKey{Account: rows[i].Account, Name: rows[i].Name})
	}
	for key, one := range unused {
		rows = append(rows, queueView{Account: key.Account, Name: key.Name, FIFO: one.fifo})
	}
	return rows, nil
}

// keysWith returns the queues of an account, or of all, whose names are wanted, and whether it did not look at all.
func (c *Console) keysWith(
	ctx context.Context, account string, wanted func(name string) bool,
) (keys []metadata.QueueKey, partly bool, err error) {
	accounts := []string{account}
	if account == "" {
		accounts = c.accounts()
	}
	asked := 0
	for _, account := range accounts {
		for after, first := "", true; first || after != ""; first = false {
			if asked++; asked > searchedQueues/metadata.ListLimitMax {
				return keys, true, nil
			}
			var names []string
			if names, after, err = c.Cluster.ListQueues(ctx, account, "", after, metadata.ListLimitMax); err != nil {
				return nil, false, err
			}
			for _, name := range names {
				if !wanted(name) {
					continue
				}
				if len(keys) == taggedQueues {
					return keys, true, nil
				}
				keys = append(keys, metadata.QueueKey{Account: account, Name: name})
			}
		}
	}
	return keys, false, nil
}

// notEmpty lists the queues that have messages, and says whether there may be more.
func (c *Console) notEmpty(q *pageRequest, account, column string) (rows []queueView, more bool, err error) {
	first, total, err := c.Queues.TopQueues(
		q.r.Context(), c.Records.Slots(), partitions.Selection{Account: account}, queue.ByAge, listMax,
	)
	if err != nil {
		return nil, false, err
	}
	rows = slices.DeleteFunc(c.rows(q.now.UnixMilli(), first), func(v queueView) bool { return v.messages() == 0 })
	sortRows(rows, column)
	return rows, len(rows) == listMax && total.Queues > listMax, nil
}

// sortRows sorts queues as the slots do: by name, or the highest first.
func sortRows(rows []queueView, column string) {
	weight := func(v *queueView) float64 {
		switch column {
		case "visible":
			return float64(v.Visible)
		case "inFlight":
			return float64(v.InFlight)
		case "delayed":
			return float64(v.Delayed)
		case "bytes":
			return float64(v.Bytes)
		case "sent":
			return v.Sent
		case "received":
			return v.Received
		case "oldest":
			if v.Oldest > 0 {
				return 1 / float64(v.Oldest)
			}
		}
		return 0
	}
	slices.SortStableFunc(rows, func(a, b queueView) int {
		return cmp.Or(
			cmp.Compare(weight(&b), weight(&a)), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Account, b.Account),
		)
	})
}
