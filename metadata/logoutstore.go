package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/msgpack"
)

// Each metadata host keeps the logouts in a file of its own, and not in the catalog. A logout is never taken back, so
// the union of all copies is correct without consensus. Logins and logouts therefore work while the catalog has no
// quorum.

const (
	// logoutsTimeout bounds the wait for the metadata hosts.
	logoutsTimeout = time.Second
	// catchUpPause is the time after a failed CatchUp in which it does nothing, so that the console stays fast while no
	// metadata host is reachable.
	catchUpPause = 3 * time.Second
)

// LogoutStore exchanges the logouts of a frontend with all metadata hosts. It is safe for concurrent use.
type LogoutStore struct {
	// Known has the logouts that the frontend knows.
	Known Logouts

	host   node.Host
	caller Caller
	hosts  Hosts
	// caughtUp is false if Known may lack logouts that heartbeats will not bring.
	caughtUp atomic.Bool
	// failedAt is when CatchUp has last failed, or nil.
	failedAt atomic.Pointer[time.Time]
}

// NewLogoutStore returns a store that knows no logouts yet.
func NewLogoutStore(host node.Host, caller Caller, hosts Hosts) *LogoutStore {
	return &LogoutStore{host: host, caller: caller, hosts: hosts}
}

// Sync sends the known logouts to all metadata hosts, and adds theirs. A host writes them to its disk before it
// responds. The error is ErrUnavailable if no host has responded.
func (s *LogoutStore) Sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, logoutsTimeout)
	defer cancel()
	request := msgpack.Encode(new(s.Known.All()))
	addresses := s.hosts()
	errs := make([]error, len(addresses))
	s.host.Tasks.Each("exchange logouts", len(addresses), func(i int) { errs[i] = s.exchange(ctx, addresses[i], request) })
	if !slices.Contains(errs, nil) {
		return fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(errs...))
	}
	s.caughtUp.Store(true)
	return nil
}

func (s *LogoutStore) exchange(ctx context.Context, address string, request []byte) error {
	body, err := s.caller.Call(ctx, address, MethodLogouts, request)
	if err != nil {
		return err
	}
	var stored AllLogins
	if err := msgpack.Decode(body, &stored); err != nil {
		return err
	}
	s.Known.Add(stored...)
	return nil
}

// CatchUp calls Sync if the frontend may have missed logouts, as after its start.
func (s *LogoutStore) CatchUp(ctx context.Context) {
	failedAt := s.failedAt.Load()
	if s.caughtUp.Load() || (failedAt != nil && node.Since(s.host.Clock, *failedAt) < catchUpPause) {
		return
	}
	// A client that disconnects must not be able to cause the pause.
	if err := s.Sync(context.WithoutCancel(ctx)); err != nil {
		s.failedAt.Store(new(s.host.Clock.Now()))
		s.host.Log.Debug("cannot read the stored console logouts", "error", err)
	}
}

// TakeLatest adds the logouts in the response to a heartbeat.
func (s *LogoutStore) TakeLatest(latest Logins) {
	if s.Known.Add(latest...) && len(latest) == loginsMax { // further new ones may not have fitted
		s.caughtUp.Store(false)
	}
}
