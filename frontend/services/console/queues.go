package console

import (
	"encoding/json"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"

	"chasqui/backend/partitions"
	"chasqui/frontend"
	"chasqui/frontend/peek"
	"chasqui/frontend/precondition"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

const (
	// listMax is the largest number of queues that a page shows.
	listMax = 2000
	// deletedMax is how many deleted queues it offers to restore.
	deletedMax = 50
)

type deletedView struct {
	ID      string `json:"id"` // numbers of JavaScript are too small for it
	Account string `json:"account"`
	Name    string `json:"name"`
	Deleted int64  `json:"deleted"`
	Until   int64  `json:"until"`
}

// queues lists queues: those that filter finds by their names and tags, or that have messages, or that need
// attention, sorted by a column, at most so many.
func (c *Console) queues(q *pageRequest) (any, error) {
	most, err := strconv.Atoi(q.text("most"))
	if err != nil || most < 1 {
		most = 100
	}
	most = min(most, listMax)
	found, err := c.findingsFor(q)
	if err != nil {
		return nil, err
	}
	var rows []queueView
	more, partly, filter, used := false, false, q.text("filter"), q.text("used") != ""
	switch {
	case filter != "":
		rows, partly, err = c.search(q, c.scope(q), filter, q.text("sort"), most)
	case q.text("attention") != "":
		rows, err = c.suspects(q, c.scope(q), found)
		sortRows(rows, q.text("sort"))
	case used && q.text("sort") != "bytes":
		rows, more, err = c.notEmpty(q, c.scope(q), q.text("sort"))
	default:
		rows, more, err = c.list(q, c.scope(q), "", q.text("sort"), most)
	}
	if err != nil {
		return nil, err
	}
	if used {
		rows = slices.DeleteFunc(rows, func(v queueView) bool { return v.messages() == 0 })
	}
	rows, cut := c.withBadges(q, rows, found, most)
	more = more || cut
	c.addSparks(q, rows)
	account := c.visitorOf(q).Account
	restorable, err := c.Cluster.RestorableQueues(q.r.Context(), account, q.text("filter"))
	if err != nil {
		return nil, err
	}
	deleted := []deletedView{}
	for _, d := range restorable[:min(len(restorable), deletedMax)] {
		deleted = append(deleted, deletedView{strconv.FormatUint(d.ID, 10), account, d.Name, d.Deleted.UnixMilli(),
			d.Until.UnixMilli()})
	}
	return map[string]any{"now": q.now.UnixMilli(), "rows": rows, "more": more, "partly": partly, "most": listMax,
		"deleted": deleted}, nil
}

// withBadges returns the first rows that a request wants, and whether there are more.
func (c *Console) withBadges(q *pageRequest, rows []queueView, found *findings, most int) ([]queueView, bool) {
	if q.text("attention") == "" {
		c.addBadges(q, rows[:min(len(rows), most)], found)
	} else {
		c.addBadges(q, rows, found)
		rows = slices.DeleteFunc(rows, func(v queueView) bool { return len(v.Badges) == 0 })
	}
	return rows[:min(len(rows), most)], len(rows) > most
}

// groupsShown is how many message groups the page of a queue has.
const groupsShown = 10

// groupView is a message group: one of a FIFO queue that waits for a message, or a tenant of a standard queue.
type groupView struct {
	Name     string `json:"name"`
	Waiting  int    `json:"waiting"`
	InFlight int    `json:"inFlight"`
	// Message is the address of the message that the group waits for, without its ID, and Until when it can be
	// received again. Both are missing for a tenant.
	Message  string `json:"message"`
	Until    int64  `json:"until"`
	Receives uint32 `json:"receives"`
	// Share is the tenant's part of the consumers' time, from 0 to 1. Noisy says that quieter ones are served first.
	Share float64 `json:"share"`
	Noisy bool    `json:"noisy"`
}

// groupsOf returns the message groups that a person should know of.
func (c *Console) groupsOf(q *pageRequest, record *catalog.Queue) ([]groupView, error) {
	found, spentMs, err := c.Queues.Groups(q.r.Context(), record, groupsShown)
	if err != nil {
		return nil, err
	}
	groups := []groupView{}
	for i := range found {
		g := &found[i]
		view := groupView{Name: g.Group, Waiting: g.Waiting, InFlight: g.InFlight, Until: g.BlockedUntilMs,
			Receives: g.Receives, Noisy: g.Noisy}
		if g.Blocker != 0 {
			view.Message = peek.Address{Partition: g.Partition, Seq: g.Blocker}.String()
		}
		if spentMs > 0 {
			view.Share = min(1, float64(g.SpentMs)/float64(spentMs))
		}
		groups = append(groups, view)
	}
	return groups, nil
}

type detailView struct {
	queueView
	Concern    *diagnosis.Concern `json:"concern"`   // why a person should look at it; nil if it does well
	Expired    uint64             `json:"expired"`   // messages that no consumer received in time
	ExpiredAt  int64              `json:"expiredAt"` // when the latest did
	Busy       []groupView        `json:"busy"`
	Now        int64              `json:"now"`
	History    graph              `json:"history"`
	URL        string             `json:"url"`
	Created    int64              `json:"created"`
	Attributes map[string]string  `json:"attributes"`
	Limits     map[string]int     `json:"limits"`  // of attributes that are numbers
	Digests    map[string]string  `json:"digests"` // of attributes, for precondition.Header
	Tags       map[string]string  `json:"tags"`
	Sources    []string           `json:"sources"`
	Task       *taskView          `json:"task"`
	Denied     []string           `json:"denied"` // see deniedOn
	// The fields below are there if the parameter whole is set.
	Settings []settingView `json:"settings"`
	Problems []problemView `json:"problems"`
	Flow     *flow         `json:"flow"`
}

// shownTag returns the value of a tag without the token of a push.
func shownTag(key, value string) string {
	if setting := catalog.TaggedSetting(key); setting != nil && setting.API() == "ChasquiPushUrl" {
		return withoutToken(value)
	}
	return value
}

// queue shows one queue with its settings, as the SQS API tells them.
func (c *Console) queue(q *pageRequest) (any, error) {
	visitor, name := c.visitorOf(q), q.text("name")
	url := map[string]any{"QueueUrl": queueURL(visitor, name)}
	view := &detailView{Now: q.now.UnixMilli(), URL: queueURL(visitor, name), Sources: []string{},
		Limits: map[string]int{}}
	shown := []string{"All", "ChasquiConsumers"} // "All" leaves out what SQS does not have
	for _, f := range catalog.Settings() {
		shown, view.Limits[f.API()] = append(shown, f.API()), f.Max
	}
	if q.text("whole") != "" {
		shown = append(shown, "ChasquiBalance", "ChasquiStoredBytesCap", "ChasquiAccountStoredBytes",
			"ChasquiAccountStoredBytesCap")
	}
	if q.text("origins") != "" { // too costly for each second
		shown = append(shown, "ChasquiDeadLetterOrigins", "ChasquiRedriveTargets")
	}
	var attributes struct{ Attributes map[string]string }
	if err := c.call(q.r, visitor, "GetQueueAttributes", map[string]any{"QueueUrl": view.URL,
		"AttributeNames": shown}, &attributes); err != nil {
		return nil, err
	}
	view.Attributes, view.Digests = attributes.Attributes, map[string]string{}
	for _, name := range []string{"Policy", "RedrivePolicy"} { // dialogs change parts of them
		view.Digests[name] = precondition.Digest(view.Attributes[name])
	}
	if address := view.Attributes["ChasquiPushUrl"]; address != "" { // no dialog saves this attribute
		view.Attributes["ChasquiPushUrl"] = withoutToken(address)
	}
	if seconds, err := strconv.ParseInt(view.Attributes["CreatedTimestamp"], 10, 64); err == nil {
		view.Created = seconds * 1000
	}
	var tags struct{ Tags map[string]string }
	if err := unlessRefused(q, c.call(q.r, visitor, "ListQueueTags", url, &tags)); err != nil {
		return nil, err
	}
	if view.Tags = tags.Tags; view.Tags == nil {
		view.Tags = map[string]string{}
	}
	for key, value := range view.Tags { // the dialog saves only the tags that the user has changed
		view.Tags[key] = shownTag(key, value)
	}
	var sources struct {
		QueueURLs []string `json:"queueUrls"`
	}
	if err := unlessRefused(q, c.call(q.r, visitor, "ListDeadLetterSourceQueues", url, &sources)); err != nil {
		return nil, err
	}
	for _, source := range sources.QueueURLs {
		view.Sources = append(view.Sources, path.Base(source))
	}
	record, err := c.Records.Queue(q.r.Context(), visitor.Account, name)
	if err != nil {
		return nil, err
	}
	found, err := c.Queues.AllQueues(q.r.Context(), slotsOf(record), partitions.Selection{Queues: []uint64{record.ID}})
	if err != nil {
		return nil, err
	}
	if view.Denied, err = c.deniedOn(q, record); err != nil {
		return nil, err
	}
	// until the first message comes
	counts := partitions.QueueStats{Account: visitor.Account, Name: name, FIFO: record.FIFO}
	if len(found) > 0 {
		counts = found[0]
	}
	if c.permits(q, "ListMessageMoveTasks", record) == nil {
		if view.Task, err = c.latestTask(q, visitor, &counts); err != nil {
			return nil, err
		}
	}
	view.queueView, view.Expired, view.ExpiredAt = c.view(view.Now, &counts), counts.Missed, counts.ExpiredMs
	trends, _ := partitions.QueueTrends(q.r.Context(), c.Queues, slotsOf(record), view.Now, found) // as for the overview
	if concerns := diagnosis.Concerns(view.Now, trends); len(concerns) > 0 {
		view.Concern = new(c.concernFor(q, concerns[0]))
	}
	view.History = c.graphOf(q, c.Records.Slots(), &graphed{
		queue: record.ID, createdMs: view.Created, visible: counts.Visible,
	})
	if q.text("whole") != "" {
		found, err := c.findingsFor(q)
		if err != nil {
			return nil, err
		}
		view.Settings, view.Problems = settingsOf(record, view.Attributes), findingViews(found.of(record.Account, name))
		view.Flow = c.flowOfQueue(q, record, found, view)
	}
	if q.session.principal.User() == "" { // the audit trail is for the account itself
		if err := c.markChanges(q, name, &view.History); err != nil {
			return nil, err
		}
	} else if err := c.permits(q, "ReceiveMessage", record); err != nil { // which message groups there are
		return view, unlessRefused(q, err)
	}
	view.Busy, err = c.groupsOf(q, record)
	return view, err
}

// slotsOf returns the slots in which queues have partitions. Others may not answer.
func slotsOf(records ...*catalog.Queue) (slots []uint16) {
	for _, record := range records {
		slots = append(slots, record.Slots...)
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

func queueURL(v *frontend.Visitor, name string) string { return v.Base + "/" + v.Account + "/" + name }

// addressOf returns the address of the sender, without the port.
func addressOf(r *http.Request) string {
	address, _, _ := net.SplitHostPort(r.RemoteAddr) // which a server always sets
	return address
}

// restore brings a deleted queue back. The SQS API has no such action.
func (c *Console) restore(w http.ResponseWriter, r *http.Request, s *session, body []byte) {
	var request struct{ QueueName, ID string }
	if err := json.Unmarshal(body, &request); err != nil {
		c.refuse(w, &refusal{http.StatusBadRequest, "BadRequest", "The request is not JSON."})
		return
	}
	id, err := strconv.ParseUint(request.ID, 10, 64)
	if err != nil {
		c.refuse(w, &refusal{http.StatusBadRequest, "BadRequest", "The request does not specify a queue."})
		return
	}
	visitor := c.visitor(s, r.URL.Query().Get("account"))
	var random [16]byte
	_, _ = c.host.Random.Read(random[:]) // which never fails
	ctx := metadata.WithActor(r.Context(), &catalog.Actor{
		ARN: s.principal.ARN(), KeyID: s.principal.KeyID(), Operator: s.operator, Address: addressOf(r),
		Action: "RestoreQueue", RequestID: protocol.NewMessageID(random).String(),
	})
	record, err := c.Cluster.RestoreQueue(ctx, visitor.Account, request.QueueName, id)
	if err == nil {
		err = c.Queues.Configure(ctx, record)
	}
	if err != nil {
		c.refuse(w, err)
		return
	}
	c.looks.forget()
	c.answer(w, http.StatusOK, struct{}{})
}
