package msgtrace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// queryBytesMax bounds Request.Query.
	queryBytesMax = 1024
	// copiesMax bounds the copies that one scan of a place returns. A query with more matches is not about one message.
	copiesMax = 20
	// A page begins no further step after pagePatience, or once its bodies have pageBytesMax.
	pagePatience = time.Second / 2
	pageBytesMax = 1 << 20
	// stepTimeout bounds a step, so that a place whose hosts are down becomes a gap before the request times out.
	stepTimeout = 4 * time.Second
)

// Search is one page of a search.
type Search struct {
	Cluster Cluster
	Clock   node.Clock
	// Account is the caller's. The search begins at the records Topic and Queue, one of which may be zero.
	Account      string
	Topic, Queue queue.Target
	Request      *Request

	plan   *plan
	cursor cursor
	page   Page
	bytes  int
	// record is that of the current place, once this page has checked the caller's permissions for it.
	record *catalog.Queue
	// id is the query, if that is searched for as an ID. prefixes begin the IDs of its copies, if it is from Publish.
	id       *protocol.MessageID
	prefixes []queue.ForwardedPrefix
	// isForwarded has the same prefixes as a set.
	isForwarded map[queue.ForwardedPrefix]bool
}

// Run returns the page. The error is a peek.Refusal, metadata.ErrNoSuchQueue if neither the topic nor the queue exists,
// ErrDenied if the caller may read nothing, or that of the catalog.
func (s *Search) Run(ctx context.Context) (*Page, error) {
	began := s.Clock.Now()
	if err := s.prepare(ctx); err != nil {
		return nil, err
	}
	for s.cursor.Place < len(s.plan.places) {
		if err := s.step(ctx); err != nil {
			return nil, err
		}
		if s.cursor.Place == len(s.plan.places) && s.id != nil && !s.cursor.Found {
			s.id = nil
			s.cursor = cursor{AsText: true, Told: s.cursor.Told, ForgottenMs: s.cursor.ForgottenMs}
		}
		if s.cursor.Place < len(s.plan.places) && (node.Since(s.Clock, began) > pagePatience || s.bytes > pageBytesMax) {
			s.cursor.Check = s.cursor.checkOf(s.plan.places)
			var err error
			s.page.Cursor, err = s.cursor.encode()
			return &s.page, err
		}
	}
	s.noteForgottenHistory()
	return &s.page, nil
}

// prepare makes the plan, and finds the position in it.
func (s *Search) prepare(ctx context.Context) (err error) {
	if query := s.Request.Query; strings.TrimSpace(query) == "" || len(query) > queryBytesMax {
		return peek.Refusal(fmt.Sprintf("a search needs a message ID, NAME=VALUE or a text, of at most %d bytes",
			queryBytesMax))
	}
	s.page = Page{Copies: []Copy{}, Events: []Event{}, Gaps: []Gap{}, Searched: []string{}}
	s.plan, err = newPlan(ctx, s.Cluster, s.Account, s.Topic, s.Queue)
	if err != nil {
		return err
	}
	if err := s.plan.authorizeAny(ctx); err != nil {
		return err
	}
	if s.Request.Cursor != "" {
		s.cursor, err = decodeCursor(s.Request.Cursor)
		at, places := s.cursor.Place, s.plan.places
		if err != nil || at < 0 || at >= len(places) || s.cursor.checkOf(places) != s.cursor.Check {
			return errBadCursor
		}
	}
	if id, isID := peek.ParseID(s.Request.Query); isID && !s.cursor.AsText {
		s.id = &id
		s.prefixes, err = s.plan.prefixes(ctx, s.Queue, id)
		s.isForwarded = map[queue.ForwardedPrefix]bool{}
		for _, prefix := range s.prefixes {
			s.isForwarded[prefix] = true
		}
	}
	if s.Request.Cursor == "" {
		s.page.Gaps = append(s.page.Gaps, s.plan.gaps...)
	}
	return err
}

// step does a bounded part of the search, and advances the cursor. A failure at one place is a gap, and no error.
func (s *Search) step(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	at := &s.plan.places[s.cursor.Place]
	if s.record == nil {
		var err error
		s.record, err = s.open(ctx, at)
		if err != nil || s.record == nil {
			s.nextPlace()
			return err
		}
	}

	record := s.record
	switch s.cursor.Stage {
	case stageWaiting:
		if at.failedOf != "" {
			s.nextStage()
			return nil
		}
		if s.cursor.Scan == "" && !s.cursor.AsText {
			s.page.Searched = append(s.page.Searched, at.label)
		}
		return s.scan(ctx, at, record, "")
	case stageDeleted:
		if record.Attributes.KeepDeleted > 0 && (at.isQueue() || at.failedOf != "") {
			return s.scan(ctx, at, record, peek.Deleted)
		}
		s.noteUnkept(at, record)
		s.nextStage()
	case stageHistory:
		if s.id != nil && at.isQueue() {
			s.traceDeparted(ctx, at, record)
		}
		s.nextPlace()
	}
	return nil
}

func (s *Search) nextStage() {
	s.cursor.Stage, s.cursor.Scan, s.cursor.Copies = s.cursor.Stage+1, "", 0
}

func (s *Search) nextPlace() {
	s.record = nil
	s.cursor.Place++
	s.cursor.Stage, s.cursor.Scan, s.cursor.Copies = stageWaiting, "", 0
}

// open returns the current record of a place. It notes a gap and returns nil if the place cannot be searched.
func (s *Search) open(ctx context.Context, at *place) (*catalog.Queue, error) {
	err := s.plan.authorize(ctx, at)
	switch {
	case errors.Is(err, ErrDenied) && at.alias == "":
		s.noteOnce(Gap{Denied, "the messages in", s.plan.hiddenAlias, reasonDenied})
		return nil, nil
	case errors.Is(err, ErrDenied):
		s.noteOnFirstPass(Gap{Denied, "the messages in", at.alias, reasonDenied})
		return nil, nil
	case err != nil:
		return nil, err
	}
	record, err := s.Cluster.GetQueue(ctx, at.Account, at.Name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		s.noteOnFirstPass(Gap{NotStored, "the messages in", at.label, "it does not exist"})
		return nil, nil
	}
	return record, err
}

const reasonDenied = "you may not receive them"

// noteUnkept says what a place that keeps no deleted messages may have had.
func (s *Search) noteUnkept(at *place, record *catalog.Queue) {
	switch {
	case !at.isQueue():
	case record.IsLog():
		s.noteOnFirstPass(Gap{NotStored, "the consumed messages and the consumer groups of", at.label,
			"search a consumer group by its name"})
	default:
		s.noteOnFirstPass(Gap{NotStored, "the deleted messages of", at.label, "ChasquiKeepDeleted is off"})
	}
}

// scan searches one page of the waiting or the deleted messages of a place.
func (s *Search) scan(ctx context.Context, at *place, record *catalog.Queue, state peek.State) error {
	what := "the messages in"
	switch {
	case at.failedOf != "":
		what = "the failed deliveries of"
	case state == peek.Deleted:
		what = "the deleted messages of"
	}
	found, progress, err := s.matches(ctx, at, record, state)
	if errors.As(err, new(peek.Refusal)) {
		return err
	}
	if err != nil {
		s.noteOnce(Gap{Failed, what, at.label, reasonOf(err)})
		s.nextStage()
		return nil
	}
	s.page.Examined += progress.Examined
	s.noteProgress(what, at, &progress)

	for _, m := range found {
		if s.cursor.Copies == copiesMax {
			s.noteOnce(Gap{Limited, "the rest of " + what, at.label,
				fmt.Sprintf("more than %d match. Use a more specific query, or chasqui msg peek", copiesMax)})
			progress.Done = true
			break
		}
		s.cursor.Copies++
		s.addCopy(ctx, at, m)
	}
	s.cursor.Scan = progress.Cursor
	if progress.Done {
		s.nextStage()
	}
	return nil
}

// matches returns the messages of one page of a scan that match the query, and that the caller may see.
func (s *Search) matches(ctx context.Context, at *place, record *catalog.Queue,
	state peek.State) (found []peek.Message, progress peek.Progress, err error) {
	request := peek.Scan{Filter: peek.Filter{State: state, Since: at.since}, Cursor: s.cursor.Scan, Limit: copiesMax + 1}
	byPrefix := s.id != nil && at.isQueue() && len(s.prefixes) > 0
	switch {
	case s.id == nil:
		request.Text = s.Request.Query
	case byPrefix: // a scan selects only by whole IDs, so it lists all, without their bodies
		request.Brief, request.Limit = true, peek.ScanMax
	default:
		request.IDs = []string{s.id.String()}
	}
	page, err := s.Cluster.Scan(ctx, record, &request)
	if err != nil {
		return nil, progress, err
	}

	for _, m := range page.Messages {
		if byPrefix {
			if !s.isCopy(m.Address.ID) {
				continue
			}
			m, err = s.withBody(ctx, record, m, state)
			if err != nil {
				return nil, progress, err
			}
		}
		switch {
		case at.isQueue():
		case m.Locked: // it may not be meant for the subscriber
			page.Locked++
			continue
		case !at.view(&m):
			continue
		}
		found = append(found, m)
	}
	return found, page.Progress, nil
}

// isCopy reports whether a message has the ID of the query, or was forwarded from a published message with that ID.
func (s *Search) isCopy(id protocol.MessageID) bool {
	return id == *s.id || s.isForwarded[queue.ForwardedPrefix(id[:])]
}

// withBody reads a message again, with its body. If the message has left its address meanwhile, it stays as it is.
func (s *Search) withBody(ctx context.Context, record *catalog.Queue, m peek.Message,
	state peek.State) (peek.Message, error) {
	page, err := s.Cluster.Scan(ctx, record, &peek.Scan{Filter: peek.Filter{Address: m.Address, State: state}, Limit: 1})
	if err != nil || len(page.Messages) == 0 {
		return m, err
	}
	return page.Messages[0], nil
}

// noteProgress notes the messages that a scan could not compare.
func (s *Search) noteProgress(what string, at *place, progress *peek.Progress) {
	if progress.Locked > 0 {
		s.noteOnce(Gap{Failed, "some of " + what, at.label, "the frontend has no key to decrypt them"})
	}
	if progress.Incomplete {
		s.noteOnce(Gap{Failed, "some of " + what, at.label, "no reachable host can read them"})
	}
	if until := progress.ErasedUntil; !until.IsZero() {
		s.noteOnce(Gap{NotStored, "some of " + what, at.label,
			"those that were deleted until " + until.Format(time.RFC3339) + " were erased early, for lack of space"})
	}
}

// addCopy adds a message to the page, with its history.
func (s *Search) addCopy(ctx context.Context, at *place, m peek.Message) {
	m.ReceiptHandle = ""
	found := Copy{Place: at.label, Message: m}
	switch {
	case at.isQueue():
		found.Account, found.Queue, found.Status = at.Account, at.Name, statusOf(&m)
		s.trace(ctx, at, m.Address.ID)
	case at.isArchive():
		found.State, found.Status = Archived, Archived
	case at.failedOf != "":
		found.Subscription, found.Status = at.failedOf, "failed and kept: "+m.Failure
	default:
		found.Status = "not delivered yet"
	}
	s.noteSent(m.Sent.UnixMilli())
	s.page.Copies = append(s.page.Copies, found)
	s.bytes += len(m.Body)
	s.cursor.Found = true
}

// statusOf says what has become of a message in a queue.
func statusOf(m *peek.Message) string {
	status := m.State
	switch {
	case m.Purged:
		status = "purged by " + cmp.Or(m.DeletedBy, "an unknown user")
	case peek.State(m.State) == peek.Deleted:
		status = "deleted by " + cmp.Or(m.DeletedBy, "an unknown user")
	case m.Consumer != "":
		status += ", last received by " + m.Consumer
	}
	if m.Replayed {
		status += ", replayed"
	}
	if cause := m.Cause.String(); cause != "" {
		status += ", dead letter: " + cause
	}
	return status
}

// reasonOf says why a place could not be read. The error itself may name hosts, which only operators may know.
func reasonOf(err error) string {
	if errors.Is(err, partitions.ErrRestoring) {
		return "it is being restored from a backup"
	}
	return "its hosts did not respond in time, or could not read it. Try again"
}

// noteOnFirstPass notes a gap that each pass over the places meets once.
func (s *Search) noteOnFirstPass(gap Gap) {
	if !s.cursor.AsText {
		s.page.Gaps = append(s.page.Gaps, gap)
	}
}

// toldMax bounds cursor.Told. Further gaps may be returned twice.
const toldMax = 100

// noteOnce notes a gap unless the search has done so before.
func (s *Search) noteOnce(gap Gap) {
	hash := hashOf(gap.What + gap.Place + gap.Reason)
	if slices.Contains(s.cursor.Told, hash) {
		return
	}
	if len(s.cursor.Told) < toldMax {
		s.cursor.Told = append(s.cursor.Told, hash)
	}
	s.page.Gaps = append(s.page.Gaps, gap)
}

func hashOf(text string) uint32 { return crc32.ChecksumIEEE([]byte(text)) }
