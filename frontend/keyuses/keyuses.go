// Package keyuses notes what access keys are used for at one frontend, and reports that to the catalog, from which
// "chasqui key ls" shows it.
//
// A request only updates an entry in memory. Each report is a write to the catalog, so it must be rare even if 10,000
// queues are busy. News is reported within Interval: another key, queue, address or action. That a known use continues
// is reported every RefreshInterval, or as soon as its key is disabled. A frontend that crashes loses what it has not
// reported.
package keyuses

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
	"unique"

	"chasqui/frontend/auth"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// Interval is the time between two looks for entries that are due.
	Interval = 10 * time.Second
	// RefreshInterval is the time between two reports of an entry without news. An unused entry is dropped after it.
	RefreshInterval = 5 * time.Minute
	// entriesMax bounds the entries with details, some 10 MiB. Beyond it, each key gets one for catalog.UnlistedRequests.
	entriesMax = 50_000
	// reportTimeout bounds one report, and lastReportTimeout all reports of a frontend that stops.
	reportTimeout     = 5 * time.Second
	lastReportTimeout = 500 * time.Millisecond
)

// Catalog stores uses. *metadata.Client implements it.
type Catalog interface {
	// NoteKeyUses may be repeated after any error.
	NoteKeyUses(ctx context.Context, uses []catalog.KeyUse) error
}

// Keys knows the access keys. *identities.Set implements it.
type Keys interface {
	// CheckKeyValid returns an error if the key of a principal can no longer be used.
	CheckKeyValid(p auth.Principal) error
}

// Request is a request with a verified access key.
type Request struct {
	Principal auth.Principal
	// Service, Account and Resource are as in catalog.KeyUseID. Service and Action must be constants, and no parts of the
	// request.
	Service, Account, Resource, Action string
	// From is the zero value if the client's address is not known.
	From netip.Addr
}

// Table has the recent uses of keys. Its methods may be called concurrently.
type Table struct {
	host    node.Host
	tasks   *node.Tasks
	catalog Catalog
	keys    Keys

	mu      sync.Mutex // guards the fields below, and the entries
	entries map[entryID]*entry
	reports bool // a task sends them
}

// entryID is catalog.KeyUseID in a form that a request can compute without an allocation.
type entryID struct {
	client   unique.Handle[client]
	resource string
}

// client is what the entries of one application have in common. It may use thousands of queues, so they share it.
type client struct {
	// owner and key are the account and the name of a role, or "" and the ID of an access key.
	owner, key       string
	service, account string
	from             netip.Addr
}

type entry struct {
	principal       unique.Handle[auth.Principal] // of the latest request
	actions         []string
	firstMs, lastMs int64
	// requests counts the requests, and reported those that the catalog knows. hasNews says that it lacks an action.
	requests, reported uint64
	hasNews            bool
	reportedAt         time.Time
}

// New returns an empty Table. The caller must call Close.
func New(host node.Host, to Catalog, keys Keys) *Table {
	return &Table{host: host, tasks: host.Tasks.Group(), catalog: to, keys: keys,
		entries: map[entryID]*entry{}}
}

// Add notes a request.
func (t *Table) Add(r *Request) {
	c := client{key: r.Principal.KeyID(), service: r.Service, account: r.Account, from: r.From}
	if r.Principal.Session() != nil { // each session has another key
		c.owner = r.Principal.Account()
		c.key = r.Principal.User()
	}
	id := entryID{client: unique.Make(c), resource: r.Resource}
	action := r.Action
	nowMs := t.host.Clock.Now().UnixMilli()

	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[id]
	if e == nil && len(t.entries) >= entriesMax {
		id = entryID{client: unique.Make(client{owner: c.owner, key: c.key})}
		action = catalog.UnlistedRequests
		e = t.entries[id]
	}
	if e == nil {
		e = t.addEntry(id, nowMs)
	}
	if !slices.Contains(e.actions, action) {
		e.actions = append(e.actions, action)
		e.hasNews = true
	}
	if e.requests == 0 || e.principal.Value() != r.Principal {
		e.principal = unique.Make(r.Principal)
	}
	e.lastMs = max(e.lastMs, nowMs)
	e.requests++
}

// addEntry adds an entry without requests. The caller holds t.mu.
func (t *Table) addEntry(id entryID, nowMs int64) *entry {
	// The text is a part of a request, which must not stay in memory as long. unique.Make has copied the other texts.
	id.resource = strings.Clone(id.resource)
	e := &entry{firstMs: nowMs}
	t.entries[id] = e
	if !t.reports {
		t.reports = t.tasks.Go("report the uses of keys", t.reportPeriodically)
	}
	return e
}

func (t *Table) reportPeriodically(ctx context.Context) {
	var outage node.Outage
	for node.Wait(ctx, t.host.Clock, Interval) == nil {
		err := t.report(ctx, t.isDue)
		if ctx.Err() == nil {
			outage.Record(t.host, err, "cannot report the uses of access keys; keeping them in memory",
				"the uses of access keys can be reported again")
		}
	}
}

// isDue reports whether an entry with unreported requests is reported now.
func (t *Table) isDue(e *entry) bool {
	return e.hasNews || node.Since(t.host.Clock, e.reportedAt) >= RefreshInterval ||
		t.keys.CheckKeyValid(e.principal.Value()) != nil // an operator may be investigating it
}

// pending is a copy of an entry that is being reported.
type pending struct {
	entry
	original *entry
	use      catalog.KeyUse
	id       entryID
}

// report sends the entries that are due. After an error, the remaining ones stay due.
func (t *Table) report(ctx context.Context, isDue func(*entry) bool) error {
	due := slices.DeleteFunc(t.unreported(), func(p *pending) bool { return !isDue(&p.entry) })
	for _, p := range due {
		p.use = catalog.KeyUse{KeyUseID: p.id.stored(), Actions: p.actions, FirstMs: p.firstMs, LastMs: p.lastMs}
	}
	slices.SortFunc(due, func(a, b *pending) int { return a.use.Compare(b.use.KeyUseID) })
	for batch := range slices.Chunk(due, catalog.NotedUsesMax) {
		if err := t.send(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// unreported returns copies of the entries with unreported requests, and drops those that are no longer used.
func (t *Table) unreported() (all []*pending) {
	now := t.host.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.entries {
		switch {
		case e.requests > e.reported:
			all = append(all, &pending{entry: *e, original: e, id: id})
		case now.Sub(e.reportedAt) >= RefreshInterval:
			delete(t.entries, id)
		}
	}
	return all
}

func (id *entryID) stored() catalog.KeyUseID {
	c := id.client.Value()
	stored := catalog.KeyUseID{Key: c.key, Service: c.service, Account: c.account, Resource: id.resource}
	if c.owner != "" {
		stored.Key = catalog.SessionsKey(c.owner, c.key)
	}
	if c.from.IsValid() {
		stored.Address = c.from.String()
	}
	return stored
}

func (t *Table) send(ctx context.Context, batch []*pending) error {
	uses := make([]catalog.KeyUse, len(batch))
	for i, p := range batch {
		uses[i] = p.use
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := t.catalog.NoteKeyUses(ctx, uses); err != nil {
		return err
	}

	now := t.host.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range batch { // requests may have come meanwhile
		p.original.reported = p.requests
		p.original.hasNews = len(p.original.actions) > len(p.actions)
		p.original.reportedAt = now
	}
	return nil
}

// Close tries to report all that the catalog does not know yet.
func (t *Table) Close() {
	t.tasks.Stop()
	ctx, cancel := context.WithTimeout(context.Background(), lastReportTimeout)
	defer cancel()
	if err := t.report(ctx, func(*entry) bool { return true }); err != nil {
		t.host.Log.Info("the latest uses of access keys at this frontend are not recorded", "error", err)
	}
}
