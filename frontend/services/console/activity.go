package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

const (
	// eventsShown is how many changes of an account the page has, and trailsMax for how many accounts they are remembered.
	eventsShown = 500
	trailsMax   = 100
)

type eventView struct {
	ID     string `json:"id"`
	Kind   string `json:"kind"` // "change", "host" or "login"
	At     int64  `json:"at"`
	What   string `json:"what"`
	On     string `json:"on"`
	Who    string `json:"who"`
	From   string `json:"from"`
	Detail string `json:"detail"`
}

// trails remember the audit trail of accounts, so that only new events are asked for. They are safe for concurrent use.
type trails struct {
	mu  sync.Mutex // guards all
	all map[string]*trail
}

// trail is the newest part of an account's audit trail, up to a cursor.
type trail struct {
	events  []*catalog.Event
	through metadata.EventCursor
}

func (t *trails) of(account string) trail {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.all[account]; known != nil {
		return *known
	}
	return trail{}
}

func (t *trails) keep(account string, read trail) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil || len(t.all) >= trailsMax {
		t.all = map[string]*trail{}
	}
	t.all[account] = &read
}

// activity shows who changed what and which logins were refused, and to operators also what happened to the hosts. The
// newest comes first.
func (c *Console) activity(q *pageRequest) (any, error) {
	account := c.visitorOf(q).Account
	events, err := c.trailOf(q.r.Context(), account)
	if err != nil {
		return nil, err
	}
	list := []eventView{}
	for _, e := range events {
		list = append(list, eventFor(q.session, e))
	}
	list = append(list, c.attempts.events(account, q.session.isOperator())...)
	if q.session.isOperator() {
		list = append(list, c.watcher.events()...)
	}
	slices.SortStableFunc(list, func(a, b eventView) int { return cmp.Compare(b.At, a.At) })
	return map[string]any{"now": q.now.UnixMilli(), "events": list}, nil
}

// trailOf returns the newest part of an account's audit trail.
func (c *Console) trailOf(ctx context.Context, account string) ([]*catalog.Event, error) {
	known := c.trails.of(account)
	for more := true; more; {
		events, next, err := c.Cluster.Events(ctx, account, known.through)
		if err != nil {
			return nil, err
		}
		known.through, more = next, len(events) > 0
		known.events = slices.Concat(known.events, events)
		known.events = known.events[max(0, len(known.events)-eventsShown):]
	}
	c.trails.keep(account, known)
	return known.events, nil
}

func eventOf(e *catalog.Event) eventView {
	r := metadata.RecordOf(e)
	var details []string
	values := e.ShownChanges()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		details = append(details, name+" "+values[name])
	}
	who := cmp.Or(r.UserIdentity.UserName, r.UserIdentity.ARN, r.UserIdentity.AccessKeyID)
	if who == "" {
		who = map[string]string{"Service": "chasqui itself"}[r.UserIdentity.Type]
	}
	return eventView{
		ID: strconv.FormatUint(e.Number, 10), Kind: "change", At: e.TimeMs, What: e.Name,
		On: cmp.Or(catalog.DisplayName(e.Queue), e.Key, e.User, e.Account), Who: cmp.Or(who, "not signed"),
		From: r.SourceIPAddress, Detail: strings.Join(details, ", "),
	}
}

// eventFor returns what a session may know of an event. Customers learn no names of operators and hosts.
func eventFor(s *session, e *catalog.Event) eventView {
	view := eventOf(e)
	if s.isOperator() {
		return view
	}
	if e.Actor.Operator != "" {
		view.Who, view.From = "a service operator", ""
	} else if e.Actor.RequestID == "" { // a host made the change
		view.From = ""
	}
	return view
}

// events returns what happened to the hosts while the console was watching.
func (w *watcher) events() []eventView {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []eventView
	for _, h := range w.hostEvents {
		view := eventView{ID: "host-" + strconv.Itoa(h.number), Kind: "host", At: h.at.UnixMilli(), What: h.what, On: h.host,
			Detail: h.detail}
		if last := len(list) - 1; h.group != "" && last >= 0 && list[last].On == h.host && list[last].At == view.At &&
			list[last].Detail == h.detail {
			list[last].What += ", " + h.group // taken over together
			continue
		}
		list = append(list, view)
	}
	return list
}
