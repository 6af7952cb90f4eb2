package frontend

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/real"

	"github.com/stretchr/testify/require"
)

const (
	testAccount = "123456789012"
	testRegion  = "us-west-2"
)

// world is a cluster without network, disks and replicas. It has the real state machines, and applies each command at
// once, under a lock. It is the Catalog and the Backend of its frontends. Each frontend has its own Records.
type world struct {
	host node.Host

	mu       sync.Mutex // guards the fields below
	catalog  *catalog.Catalog
	slots    [4]*queue.State
	changed  chan struct{} // closed and replaced by every command
	commands []queue.Command

	// refuse, if set, is called before every command. If it returns an error, the command fails with it.
	refuse func(slot uint16, command *queue.Command) error
	// headless, if set, reports whether the slot of a command has no leader. The command then fails when its search
	// ends. It must not change while commands are in flight.
	headless func(command *queue.Command) bool
	// keyring encrypts the messages of all frontends, unless it is nil when they start.
	keyring *encryption.Keyring
	// agreed is the level of the installation, 0 for the newest.
	agreed atomic.Int64
	// unreachable makes the metadata service fail.
	unreachable bool
	unknown     atomic.Bool // no topology has come yet
	// cooldown is the time in ms before a deleted queue's name is free.
	cooldown int64
	// lost has parts of backlogs that no host has whole.
	lost map[queue.PartitionID][]backend.LostSegment
	// consumers are those that a frontend has reported last of each queue.
	consumers []backend.Consumer

	// mute makes the metadata service leave calls of Refresh without an answer.
	mute atomic.Bool
	// readOnly makes the metadata service fail changes of attributes.
	readOnly atomic.Bool
	// short makes pushers lack what they need for a new connection.
	short atomic.Bool
	// lead is how far the clock of the frontends is ahead of the replicated time.
	lead atomic.Int64
}

var (
	_ Catalog            = (*world)(nil)
	_ partitions.Backend = (*world)(nil)
	_ Records            = (*records)(nil)
)

func newWorld(t testing.TB) *world {
	t.Helper()
	host, err := real.New(real.Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	t.Cleanup(host.Tasks.Stop)
	w := &world{host: host, catalog: catalog.New(), changed: make(chan struct{}), cooldown: 60_000}
	w.catalog.Level = level.Newest
	w.keyring, err = encryption.NewKeyring(host.Random)
	require.NoError(t, err)
	for i := range w.slots {
		w.slots[i] = queue.NewState()
		w.slots[i].Level = level.Newest
	}
	w.change(t, &catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "h", Incarnation: 1,
		Address: "h:1"}})
	w.change(t, &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"h"}, {"h"},
		{"h"}, {"h"}}})
	return w
}

func (w *world) change(t testing.TB, command *catalog.Command) {
	t.Helper()
	_, err := w.apply(command)
	require.NoError(t, err)
}

func (w *world) nowMs() int64 {
	return w.host.Clock.Now().Add(-time.Duration(w.lead.Load())).UnixMilli()
}

// apply executes a command of the catalog.
func (w *world) apply(command *catalog.Command) (*catalog.Queue, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, metadata.ErrUnavailable
	}
	result := w.catalog.Apply(w.nowMs(), [][]byte{command.Encode()})[0].(*catalog.Result)
	switch result.Code {
	case catalog.OK:
		return result.Queue, nil
	case catalog.QueueExists:
		return nil, &metadata.QueueExistsError{Attribute: result.Attribute}
	case catalog.NoSuchQueue:
		return nil, metadata.ErrNoSuchQueue
	case catalog.DeletedRecently:
		return nil, metadata.ErrDeletedRecently
	case catalog.PurgeInProgress:
		return nil, metadata.ErrPurgeInProgress
	case catalog.InvalidAttribute:
		return nil, &metadata.InvalidAttributeError{Attribute: result.Attribute, Reason: result.Detail}
	case catalog.TooManyTags:
		return nil, metadata.ErrTooManyTags
	case catalog.Conflict:
		return nil, metadata.ErrConflict
	case catalog.Protected:
		return nil, metadata.ErrProtected
	case catalog.InUse:
		return nil, fmt.Errorf("%w: %s", metadata.ErrInUse, result.Detail)
	default:
		return nil, errors.New(result.Code.String() + ": " + result.Detail)
	}
}

func (w *world) CreateQueue(ctx context.Context, r metadata.CreateRequest) (*catalog.Queue, error) {
	return w.apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindCreateQueue, Account: r.Account,
		Name: r.Name, CooldownMs: w.cooldown,
		Patch: catalog.Patch{Given: r.Given, Values: r.Attributes}, Tags: r.Tags, ReceiptKey: r.ReceiptKey})
}

func (w *world) SetAttributes(ctx context.Context, r metadata.SetRequest) (*catalog.Queue, error) {
	if w.readOnly.Load() {
		return nil, metadata.ErrUnavailable
	}
	return w.apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindSetAttributes,
		Account: r.Account, Name: r.Name,
		Patch: catalog.Patch{Given: r.Given, Values: r.Attributes}, Tags: r.Tags, RemoveTags: r.RemoveTags,
		IfVersion: r.IfVersion})
}

func (w *world) Delete(ctx context.Context, r metadata.DeleteRequest) (*catalog.Queue, error) {
	return w.apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindDeleteQueue, RequestID: r.RequestID,
		Account: r.Account, Name: r.Name, Deletion: catalog.Deletion{RestoreMs: 3_600_000}})
}

func (w *world) MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return w.apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindMarkPurged, Account: account,
		Name: name, CooldownMs: 60_000})
}

func (w *world) WithdrawPurge(ctx context.Context, record *catalog.Queue) error {
	_, err := w.apply(&catalog.Command{Actor: metadata.ActorOf(ctx), Kind: catalog.KindMarkPurged, Account: record.Account,
		Name: record.Name, IfVersion: record.Version})
	return err
}

func (w *world) GetQueue(_ context.Context, account, name string) (*catalog.Queue, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, metadata.ErrUnavailable
	}
	record, ok := w.catalog.Queue(account, name)
	if !ok {
		return nil, metadata.ErrNoSuchQueue
	}
	return record, nil
}

func (w *world) IdentityChanges(_ context.Context, after uint64) ([]*catalog.Identity, bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, false, metadata.ErrUnavailable
	}
	changed, more := w.catalog.IdentityChanges(after, metadata.ChangesMax)
	return changed, more, nil
}

func (w *world) DataKeys(_ context.Context, account string) ([]*catalog.DataKey, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, metadata.ErrUnavailable
	}
	return w.catalog.DataKeys(account), nil
}

func (w *world) SetDataKey(_ context.Context, key *catalog.DataKey, ifVersion uint64) error {
	_, err := w.apply(&catalog.Command{Kind: catalog.KindSetDataKey, DataKey: *key, IfVersion: ifVersion})
	return err
}

func (w *world) ListQueues(_ context.Context, account, prefix, after string,
	limit int) (names []string, next string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names, next = page(w.catalog.List(account, prefix, after, limit))
	return names, next, nil
}

func (w *world) Subscriptions(_ context.Context, account, topic string) ([]*catalog.Queue, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreachable {
		return nil, metadata.ErrUnavailable
	}
	all, _ := w.catalog.List(account, catalog.SubscriptionRecord(topic, ""), "", metadata.ListLimitMax)
	return all, nil
}

func (w *world) ListSources(_ context.Context, account, deadLetter, after string,
	limit int) (names []string, next string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names, next = page(w.catalog.ListSources(account, deadLetter, after, limit))
	return names, next, nil
}

func page(found []*catalog.Queue, more bool) (names []string, next string) {
	for _, record := range found {
		names = append(names, record.Name)
	}
	if more {
		next = names[len(names)-1]
	}
	return names, next
}

// execute encodes and decodes one command and applies it, as a backend would.
func (w *world) execute(slot uint16, command *queue.Command) (*queue.Result, error) {
	w.mu.Lock()
	refuse := w.refuse
	w.mu.Unlock()
	if refuse != nil {
		if err := refuse(slot, command); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.commands = append(w.commands, *command)
	result := w.slots[slot].Apply(w.nowMs(), [][]byte{command.Encode()})[0].(*queue.Result)
	close(w.changed)
	w.changed = make(chan struct{})
	received, err := queue.DecodeResult(result.Encode())
	return &received, err
}

// move transfers the messages that are set aside and continues move tasks, as the leaders of slots do.
func (w *world) move() error {
	mover := partitions.NewClient(w.host, &records{world: w, cache: make(map[string]*catalog.Queue)}, w)
	for slot := uint16(0); int(slot) < len(w.slots); {
		w.mu.Lock()
		tasks, outgoing := w.slots[slot].Tasks(), w.slots[slot].PendingMoves()
		w.mu.Unlock()
		for _, id := range tasks {
			if _, err := w.execute(slot, &queue.Command{Kind: queue.KindMoveTask, Partition: id,
				MoveTask: &queue.MoveTask{Operation: queue.TaskStep}}); err != nil {
				return err
			}
		}
		if len(outgoing) == 0 {
			slot++
			continue
		}
		n := 1
		for n < len(outgoing) && outgoing[n].Partition == outgoing[0].Partition {
			n++
		}
		through, returned, err := mover.Transfer(context.Background(), outgoing[:n])
		if err != nil {
			return err
		}
		settle := &queue.Command{Kind: queue.KindFinishMoves, Partition: outgoing[0].Partition,
			FinishMoves: &queue.FinishMoves{Through: through, Cancelled: returned}}
		if _, err := w.execute(slot, settle); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) Do(ctx context.Context, call backend.Call, slot uint16, command *queue.Command) (*queue.Result, error) {
	if w.headless != nil && w.headless(command) {
		end := call.LeaderDeadline
		if end.IsZero() {
			end, _ = ctx.Deadline()
		}
		_ = node.Wait(ctx, w.host.Clock, end.Sub(w.host.Clock.Now()))
		return nil, backend.ErrUnavailable
	}
	result, err := w.execute(slot, command)
	if err == nil && command.Kind == queue.KindReceive {
		err = w.move()
	}
	return result, err
}

func (w *world) Wait(ctx context.Context, slot uint16, id queue.PartitionID, version uint64, _ int,
	wait time.Duration) (bool, error) {
	until := w.host.Clock.Now().Add(wait)
	for {
		w.mu.Lock()
		machine, now := w.slots[slot], w.nowMs()
		settings, _ := machine.Settings(id)
		found := machine.Receivable(id, now) || settings.Version != version
		next, timed := machine.NextEvent(id, now)
		changed := w.changed
		w.mu.Unlock()
		left := until.Sub(w.host.Clock.Now())
		if found || left <= 0 {
			return found, nil
		}
		if timed {
			left = min(left, time.Duration(next-now)*time.Millisecond)
		}
		timer := w.host.Clock.NewTimer(left)
		select {
		case <-changed:
		case <-timer.C():
		case <-ctx.Done():
			timer.Stop()
			return false, nil
		}
		timer.Stop()
	}
}

func (w *world) Stats(_ context.Context, slot uint16, id queue.PartitionID) (queue.Stats, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stats, _ := w.slots[slot].Stats(id, w.nowMs())
	return stats, nil
}

func (w *world) List(_ context.Context, slot uint16, query *queue.Query) (*backend.ListResponse, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.slots[slot].List(query)
	list.Sort()
	for list.Step(w.slots[slot], w.nowMs()) {
		continue
	}
	found, more, sum := list.Found()
	return &backend.ListResponse{Found: found, More: more, Sum: sum}, nil
}

func (w *world) ReportConsumers(_ context.Context, report *backend.ConsumersReport) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.consumers = append(slices.DeleteFunc(w.consumers, func(old backend.Consumer) bool {
		return slices.ContainsFunc(report.Found, func(c backend.Consumer) bool { return c.Queue == old.Queue })
	}), report.Found...)
	return nil
}

func (w *world) Bill(ctx context.Context, slot uint16, bill *queue.Bill) error {
	_, err := w.Do(ctx, backend.Call{}, slot, &queue.Command{Kind: queue.KindBill, Bill: bill})
	return err
}

func (w *world) Activity(context.Context, *backend.ActivityRequest) (*backend.Activity, error) {
	return &backend.Activity{}, nil
}

func (w *world) Consumers(_ context.Context, _ uint16, id uint64) ([]backend.Consumer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	other := func(c backend.Consumer) bool { return id != 0 && c.Queue != id }
	return slices.DeleteFunc(slices.Clone(w.consumers), other), nil
}

func (w *world) Peek(_ context.Context, slot uint16, id queue.PartitionID, after uint64,
	most int) ([]queue.Peeked, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := w.slots[slot].Peek(id, after, most, w.nowMs())
	for i := range found {
		found[i].Body = bytes.Clone(found[i].Body) // as it comes over the network
	}
	return found, nil
}

func (w *world) LostSegments(
	_ context.Context, _ uint16, id queue.PartitionID, run uint64,
) (found []backend.LostSegment, err error) {
	for _, lost := range w.lost[id] {
		if lost.Segment == run {
			found = append(found, lost)
		}
	}
	return found, nil
}

func (w *world) Groups(_ context.Context, slot uint16, id queue.PartitionID,
	most int) (found []queue.GroupStats, spentMs int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found, spentMs = w.slots[slot].Groups(id, most, w.nowMs())
	return found, spentMs, nil
}

// kinds returns the kinds of the commands so far, and forgets them.
func (w *world) kinds() []queue.Kind {
	w.mu.Lock()
	defer w.mu.Unlock()
	var kinds []queue.Kind
	for i := range w.commands {
		kinds = append(kinds, w.commands[i].Kind)
	}
	w.commands = nil
	return kinds
}

// records is a cache that keeps its records until they are invalidated.
type records struct {
	world *world
	mu    sync.Mutex // guards cached
	cache map[string]*catalog.Queue
}

func (r *records) Cached(account, name string) (*catalog.Queue, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	record, ok := r.cache[account+"/"+name]
	return record, ok
}

func (r *records) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if record, ok := r.Cached(account, name); ok {
		return record, nil
	}
	record, err := r.world.GetQueue(ctx, account, name)
	if err == nil {
		r.Store(record)
	}
	return record, err
}

func (r *records) Store(record *catalog.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache[record.Account+"/"+record.Name] = record
}

func (r *records) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	record, err := r.world.GetQueue(ctx, account, name)
	if err == nil {
		r.Store(record)
	}
	return record, err
}

func (r *records) Invalidate(account, name string, olderThan uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if record := r.cache[account+"/"+name]; record != nil && record.Version < olderThan {
		delete(r.cache, account+"/"+name)
	}
}

func (r *records) Level() int {
	if r.world.unknown.Load() {
		return 0
	}
	return cmp.Or(int(r.world.agreed.Load()), level.Newest)
}

func (r *records) Slots() []uint16 {
	if r.world.unknown.Load() {
		return nil
	}
	return slotNumbers(len(r.world.slots))
}

// slotNumbers returns the numbers of so many slots.
func slotNumbers(slots int) (all []uint16) {
	for i := range slots {
		all = append(all, uint16(i))
	}
	return all
}

func (r *records) Refresh(ctx context.Context) error {
	if r.world.mute.Load() {
		<-ctx.Done()
		return metadata.ErrUnavailable
	}
	r.world.mu.Lock()
	defer r.world.mu.Unlock()
	if r.world.unreachable {
		return metadata.ErrUnavailable
	}
	return nil
}

// frontend starts a frontend of the world, with its own cache. It has no services.
func (w *world) frontend(t testing.TB, adjust ...func(*Config)) *testServer {
	t.Helper()
	config := DefaultConfig()
	config.Region = testRegion
	for _, f := range adjust {
		f(&config)
	}
	s, err := NewServer(w.host, config, w, &records{world: w, cache: make(map[string]*catalog.Queue)}, w)
	require.NoError(t, err)
	if w.keyring != nil {
		keys := encryption.NewDataKeys(w.host, w, w.keyring, nil)
		t.Cleanup(keys.Close)
		s.EnableEncryption(keys)
	}
	t.Cleanup(s.Close)
	return &testServer{Server: s, t: t}
}

// testServer is a frontend with methods for tests. They call the handler directly, as a client of testAccount.
type testServer struct {
	*Server
	t testing.TB
	// installed is nil unless the frontend has services.
	installed *services.Set
}

// reply is an answer.
type reply struct {
	status int
	header map[string][]string // names as they were set, some not in the canonical form of net/http
	body   []byte
}

const testAuthorization = "AWS4-HMAC-SHA256 Credential=" + testAccount +
	"/20250610/us-west-2/sqs/aws4_request, SignedHeaders=host, Signature=0"

// send sends a request with a body. More header fields are given as name and value.
func (s *testServer) send(action, body string, header ...string) reply {
	s.t.Helper()
	return s.ask(http.MethodPost, "/", strings.NewReader(body), append([]string{"X-Amz-Target", "AmazonSQS." + action},
		header...)...)
}

func (s *testServer) ask(method, path string, body io.Reader, header ...string) reply {
	s.t.Helper()
	r := httptest.NewRequest(method, "http://sqs.test"+path, body)
	r.Header.Set("Authorization", testAuthorization)
	for i := 0; i < len(header); i += 2 {
		if r.Header.Set(header[i], header[i+1]); header[i+1] == "" {
			r.Header.Del(header[i])
		}
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return reply{w.Code, w.Header(), w.Body.Bytes()}
}

// document is a JSON object.
type document = map[string]any

// ok executes an action that must succeed, and returns its answer, or nil if that is empty.
func (s *testServer) ok(action string, request document) document {
	s.t.Helper()
	body, err := json.Marshal(request)
	require.NoError(s.t, err)
	answer := s.send(action, string(body))
	require.Equal(s.t, http.StatusOK, answer.status, "%s: %s", action, answer.body)
	if len(answer.body) == 0 {
		return nil
	}
	var response document
	require.NoError(s.t, json.Unmarshal(answer.body, &response))
	return response
}

// fails carries out an action that must fail and returns "status type: message".
func (s *testServer) fails(action string, request document) string {
	s.t.Helper()
	body, err := json.Marshal(request)
	require.NoError(s.t, err)
	return s.failure(s.send(action, string(body)))
}

// failure describes an error answer. It checks the parts that every such answer must have.
func (s *testServer) failure(answer reply) string {
	s.t.Helper()
	var fault struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	require.NoError(s.t, json.NewDecoder(bytes.NewReader(answer.body)).Decode(&fault), "%s", answer.body)
	namespace, kind, _ := strings.Cut(fault.Type, "#")
	require.Contains(s.t, []string{"com.amazonaws.sqs", "com.amazon.coral.service"}, namespace)
	side := "Sender"
	if answer.status >= 500 {
		side = "Receiver"
	}
	require.True(s.t, strings.HasSuffix(answer.header["x-amzn-query-error"][0], ";"+side))
	require.Len(s.t, answer.header["x-amzn-RequestId"][0], 36)
	return http.StatusText(answer.status) + " " + kind + ": " + fault.Message
}

// create creates a queue and returns its URL.
func (s *testServer) create(name string, attributes ...string) string {
	s.t.Helper()
	given := document{}
	for i := 0; i < len(attributes); i += 2 {
		given[attributes[i]] = attributes[i+1]
	}
	return s.ok("CreateQueue", document{"QueueName": name, "Attributes": given})["QueueUrl"].(string)
}

// receive takes messages and returns them.
func (s *testServer) receive(url string, more ...any) []document {
	s.t.Helper()
	request := document{"QueueUrl": url, "MaxNumberOfMessages": 10}
	for i := 0; i < len(more); i += 2 {
		request[more[i].(string)] = more[i+1]
	}
	var messages []document
	list, _ := s.ok("ReceiveMessage", request)["Messages"].([]any)
	for _, message := range list {
		messages = append(messages, message.(document))
	}
	return messages
}

// bodies returns the bodies of messages.
func bodies(messages []document) []string {
	var list []string
	for _, message := range messages {
		list = append(list, message["Body"].(string))
	}
	return list
}

// pause waits on the world's clock. It returns false if the world ends first.
func pause(w *world, d time.Duration) bool {
	return node.Wait(w.host.Tasks.Context(), w.host.Clock, d) == nil
}
