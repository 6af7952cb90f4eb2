package frontendtest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/level"
	"chasqui/node/nodetest/panics"
	"chasqui/node/real"
)

// World is a cluster without network, disks and replicas. It has the real state machines, and applies each command at
// once, under a lock. It is the Catalog and the Backend of its frontends. Each frontend has its own Records.
type World struct {
	// KeepsInMemory turns the spilling of messages off; see backlog.go.
	KeepsInMemory bool

	Host node.Host

	Mu       sync.Mutex // guards the fields below
	Catalog  Catalog
	Slots    [4]Slot
	history  [4]history.Log
	changed  chan struct{} // closed and replaced by every command
	Commands []queue.Command

	// Refuse, if set, is called before every command. If it returns an error, the command fails with it.
	Refuse func(slot uint16, command *queue.Command) error
	// Admit, if set, stands for the caps and shares of backend hosts. It must not change while sends are in flight.
	Admit func(send *queue.Command, admission backend.Admission) error
	// Headless, if set, reports whether the slot of a command has no leader. The command then fails when its search
	// ends. It must not change while commands are in flight.
	Headless func(command *queue.Command) bool
	// BeforeScan, if set, is called before each scan of a partition. If it returns an error, the scan fails with it. It
	// must not change while scans are in flight.
	BeforeScan func(id queue.PartitionID) error
	// Keyring encrypts the messages of all frontends, unless it is nil when they start.
	Keyring *encryption.Keyring
	// Agreed is the level of the installation, 0 for the newest.
	Agreed atomic.Int64
	// Unreachable makes the metadata service fail.
	Unreachable bool
	Unknown     atomic.Bool // only a metadata host that has just started has answered, and not the leader
	// Cooldown is the time in ms before a deleted queue's name is free.
	Cooldown int64
	// Lost has parts of backlogs that no host has whole.
	Lost map[queue.PartitionID][]backend.LostSegment
	// Reported are the consumers that a frontend has reported last of each queue.
	Reported []backend.Consumer

	// SubscriptionsRead counts the records in all lists of subscriptions.
	SubscriptionsRead atomic.Int64
	// Lookups counts the requests that look queues up by name.
	Lookups atomic.Int64
	// Waits counts the long polls at partitions.
	Waits atomic.Int64
	// Mute makes the metadata service leave calls of Refresh without an answer.
	Mute atomic.Bool
	// ReadOnly makes the metadata service fail changes of attributes.
	ReadOnly atomic.Bool
	// Short makes pushers lack what they need for a new connection.
	Short atomic.Bool
	// Lead is how far the clock of the frontends is ahead of the replicated time.
	Lead atomic.Int64
}

// NewWorld returns an empty world that ends with the test. A panic in its log fails the test.
func NewWorld(t testing.TB) *World {
	t.Helper()
	host, err := real.New(real.Options{Name: "test", LogOutput: panics.Watch(func(err error) { t.Error(err) })})
	require.NoError(t, err)
	t.Cleanup(host.Tasks.Stop)
	w := &World{Host: host, Catalog: catalog.New(), changed: make(chan struct{}), Cooldown: 60_000}
	w.Keyring, err = encryption.NewKeyring(host.Random)
	require.NoError(t, err)
	for i := range w.Slots {
		w.Slots[i] = queue.NewState()
		w.Slots[i].SetLevel(level.Newest)
	}
	w.Change(t, &catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "h", Incarnation: 1,
		Address: "h:1"}})
	w.Change(t, &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"h"}, {"h"},
		{"h"}, {"h"}}})
	return w
}

// Change executes a command of the catalog that must succeed.
func (w *World) Change(t testing.TB, command *catalog.Command) {
	t.Helper()
	_, err := w.Apply(command)
	require.NoError(t, err)
}

// NowMs returns the replicated time.
func (w *World) NowMs() int64 {
	return w.Host.Clock.Now().Add(-time.Duration(w.Lead.Load())).UnixMilli()
}

// Pause waits on the world's clock. It returns false if the world ends first.
func (w *World) Pause(d time.Duration) bool {
	return node.Wait(w.Host.Tasks.Context(), w.Host.Clock, d) == nil
}

// SetRefuse sets Refuse while commands may be in flight.
func (w *World) SetRefuse(refuse func(slot uint16, command *queue.Command) error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Refuse = refuse
}

// Billed returns what frontends have counted, as a list of "account queue action requests".
func (w *World) Billed(t *testing.T) (lines []string) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, slot := range w.Slots {
		encoded, _ := slot.UsageNow()
		records, err := queue.DecodeUsage(encoded)
		require.NoError(t, err)
		for _, r := range records {
			if r.Action != "" {
				lines = append(lines, fmt.Sprintf("%s %s/%s %s %d", r.Payer, r.Account, r.Name, r.Action, r.Requests))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// Shown returns the texts of the world's problems of a code, by their subjects.
func (w *World) Shown(code health.Code) map[string]string {
	texts := map[string]string{}
	for _, p := range w.Host.Problems.Problems() {
		if p.Code == code {
			texts[p.Subject] = p.Text
		}
	}
	return texts
}

// Notices returns the problems of a frontend, one in each line. All must be notices.
func (w *World) Notices(t *testing.T) string {
	t.Helper()
	var lines []string
	for _, p := range w.Host.Problems.Problems() {
		require.Equal(t, health.Notice, p.Code.Severity(), p.Code)
		lines = append(lines, fmt.Sprintf("%s %s: %s", p.Code, p.Subject, p.Text))
	}
	return strings.Join(lines, "\n")
}

// Repeat makes a request each second for a while.
func Repeat(d time.Duration, request func()) {
	for range d/time.Second + 1 {
		request()
		time.Sleep(time.Second)
	}
}

// ListenTCP makes a frontend answer on a local port, and returns its URL.
func (w *World) ListenTCP(t testing.TB, s interface {
	Serve(net.Listener) error
	Close()
}) (endpoint string) {
	t.Helper()
	listener, err := w.Host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	w.Host.Tasks.Go("serve", func(context.Context) { served <- s.Serve(listener) })
	t.Cleanup(func() {
		s.Close()
		require.NoError(t, <-served)
	})
	return "http://" + listener.Addr().String()
}
