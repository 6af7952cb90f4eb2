package frontend

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/frontendtest"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// hung is a world of which a part does not answer.
type hung struct {
	*world
	metadata bool
	slots    []uint16 // of the backend
}

func (h *hung) CreateQueue(ctx context.Context, r metadata.CreateRequest) (*catalog.Queue, error) {
	if h.metadata {
		<-ctx.Done()
		return nil, metadata.ErrUnknownOutcome
	}
	return h.world.CreateQueue(ctx, r)
}

func (h *hung) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if h.metadata {
		<-ctx.Done()
		return nil, metadata.ErrUnavailable
	}
	return h.world.GetQueue(ctx, account, name)
}

func (h *hung) Do(ctx context.Context, call backend.Call, slot uint16, command *queue.Command) (*queue.Result, error) {
	if slices.Contains(h.slots, slot) {
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", backend.ErrUnknownOutcome, ctx.Err())
	}
	return h.world.Do(ctx, call, slot, command)
}

func (h *hung) SlotLeader(uint16) (string, bool) { return "h:1", true }

// hungRecords is a cache that asks a hung metadata service.
type hungRecords struct {
	*frontendtest.Records
	hung *hung
}

func (r *hungRecords) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if record, ok := r.Cached(account, name); ok {
		return record, nil
	}
	ctx, cancel := context.WithTimeout(ctx, metadata.DefaultCacheConfig().FetchTimeout)
	defer cancel()
	return r.hung.GetQueue(ctx, account, name)
}

// TestADeadPartTouchesNoOtherCalls floods a frontend with requests that need a part which does not answer. Requests
// that do not need it are answered as fast as ever.
func TestADeadPartTouchesNoOtherCalls(t *testing.T) {
	for name, c := range map[string]struct {
		breaks func(h *hung, dead []*catalog.Queue)
		flood  []string // action and request
	}{
		"the metadata service": {func(h *hung, _ []*catalog.Queue) { h.metadata = true }, []string{
			"SendMessage", `{"QueueUrl":"unknown-%d","MessageBody":"a"}`, "ReceiveMessage", `{"QueueUrl":"unknown-%d"}`,
			"CreateQueue", `{"QueueName":"new-%d"}`, "GetQueueAttributes", `{"QueueUrl":"unknown-%d"}`,
		}},
		"a slot": {func(h *hung, dead []*catalog.Queue) { h.slots = dead[0].Slots }, []string{
			"SendMessage", `{"QueueUrl":"dead-0","MessageBody":"%d"}`, "ReceiveMessage",
			`{"QueueUrl":"dead-0","MaxNumberOfMessages":%d}`,
		}},
		"the slots of a host": {func(h *hung, dead []*catalog.Queue) {
			for _, q := range dead {
				h.slots = append(h.slots, q.Slots...)
			}
		}, []string{
			"SendMessage", `{"QueueUrl":"dead-0","MessageBody":"%d"}`, "SendMessage", `{"QueueUrl":"dead-1","MessageBody":"%d"}`,
			"SendMessage", `{"QueueUrl":"dead-2","MessageBody":"%d"}`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "a slot" {
				t.Skip("each flood has thousands of requests, so -short runs only one")
			}
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.Keyring = nil
				h := &hung{world: w}
				cache := &hungRecords{w.NewRecords(), h}
				slots := bulkhead.NewSlots(w.Host, h, h)
				config := DefaultConfig()
				if testing.Short() {
					config.MaxInFlight /= 4
				}
				s, err := NewServer(w.Host, config, h, cache, slots)
				require.NoError(t, err)
				slots.SetCapacityFunc(s.FreeCapacity)
				defer s.Close()
				server := &testServer{Server: s, Client: &frontendtest.Client{T: t, Handler: s}}
				server.Create("known")
				known, _ := cache.Cached(testAccount, "known")
				var dead []*catalog.Queue
				for i := range 3 {
					server.Create(fmt.Sprint("dead-", i))
					q, _ := cache.Cached(testAccount, fmt.Sprint("dead-", i))
					require.NotEqual(t, q.Slots, known.Slots)
					dead = append(dead, q)
				}
				c.breaks(h, dead)

				var clients sync.WaitGroup
				for i := range 3 * s.config.MaxInFlight {
					of := 2 * (i % (len(c.flood) / 2))
					clients.Go(func() {
						answer := server.Send(c.flood[of], fmt.Sprintf(c.flood[of+1], 1+i%10))
						if answer.Status != http.StatusServiceUnavailable {
							t.Errorf("%s: status %d, want one after which clients try again: %s", c.flood[of], answer.Status, answer.Body)
						}
					})
					if i%100 == 0 {
						synctest.Wait()
						began := time.Now()
						server.OK("SendMessage", document{"QueueUrl": "known", "MessageBody": "a"})
						require.Len(t, server.Receive("known"), 1)
						require.Zero(t, time.Since(began))
						time.Sleep(time.Millisecond)
					}
				}
				clients.Wait()
			})
		})
	}
}
