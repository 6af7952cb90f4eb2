package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Users of an account log in with their own keys, and see the queues that policies let them see. Each resource names
// the right that it takes. Those without one show more than a queue, and are for keys of the account itself.

// anyUser is the right of resources that look for themselves what a user may see.
const anyUser = "*"

// lookedAtMax is about how many names of queues are compared with a user's filter and rights.
const lookedAtMax = 20 * metadata.ListLimitMax

var errNotForUsers = &refusal{http.StatusForbidden, "NotAllowed",
	"Your access key belongs to a user. Only the account's root user and operators can see this page."}

// admits returns an error if the user may not see a resource.
func (c *Console) admits(q *pageRequest, shown *resource) error {
	switch {
	case q.session.principal.User() == "", shown.right == anyUser:
		return nil
	case shown.right == "":
		return errNotForUsers
	}
	record, err := c.recordOf(q)
	if err != nil {
		return err
	}
	return c.permits(q, shown.right, record)
}

func (c *Console) permits(q *pageRequest, action string, record *catalog.Queue) error {
	err := c.API.Permit(q.r, c.visitorOf(q), action, record)
	if err == nil || errors.Is(err, metadata.ErrUnavailable) {
		return err
	}
	return &refusal{http.StatusForbidden, "NotAllowed",
		"You need the permission sqs:" + action + " on the queue " + record.Name + "."}
}

// unlessRefused returns the error of a part of a page. Users may lack the right to it, and then see the rest.
func unlessRefused(q *pageRequest, err error) error {
	if q.session.principal.User() != "" && isForbidden(err) {
		return nil
	}
	return err
}

func isForbidden(err error) bool {
	refused, ok := errors.AsType[*refusal](err)
	return ok && refused.Status == http.StatusForbidden
}

// queuesOfUsers lists the queues that a user may see, and all to others.
func (c *Console) queuesOfUsers(q *pageRequest) (any, error) {
	if q.session.principal.User() == "" {
		return c.queues(q)
	}
	account, filter := q.session.principal.Account(), q.text("filter")
	var records []*catalog.Queue
	more := true
	for after, looked := "", 0; more && len(records) < listMax && looked < lookedAtMax; looked += metadata.ListLimitMax {
		names, next, err := c.Cluster.ListQueues(q.r.Context(), account, "", after, metadata.ListLimitMax)
		if err != nil {
			return nil, err
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, filter) })
		page, err := c.recordsOf(q.r.Context(), account, names)
		if err != nil {
			return nil, err
		}
		for _, record := range page {
			if refused := c.permits(q, "GetQueueAttributes", record); refused == nil {
				records = append(records, record)
			} else if unlessRefused(q, refused) != nil {
				return nil, refused // the policies are not known now
			}
		}
		after, more = next, next != ""
	}
	partly := more && len(records) < listMax
	records, more = records[:min(len(records), listMax)], more && !partly || len(records) > listMax
	rows, ids, used := []queueView{}, []uint64{}, map[uint64]queueView{}
	for _, record := range records {
		ids = append(ids, record.ID)
	}
	if len(ids) > 0 {
		counted, err := c.Queues.AllQueues(q.r.Context(), slotsOf(records...), partitions.Selection{Queues: ids})
		if err != nil {
			return nil, err
		}
		for i := range counted {
			used[counted[i].ID] = c.view(q.now.UnixMilli(), &counted[i])
		}
	}
	for _, record := range records {
		row, ok := used[record.ID]
		if !ok {
			row = queueView{Account: account, Name: record.Name, FIFO: record.FIFO, rates: rates{Measured: true}}
		}
		if q.text("used") == "" || row.messages() > 0 {
			rows = append(rows, row)
		}
	}
	found, err := c.findingsFor(q)
	if err != nil {
		return nil, err
	}
	sortRows(rows, q.text("sort"))
	rows, _ = c.withBadges(q, rows, found, listMax)
	return map[string]any{"now": q.now.UnixMilli(), "rows": rows, "more": more, "partly": partly,
		"most": listMax, "deleted": []deletedView{}}, nil
}
