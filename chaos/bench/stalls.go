package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"chasqui/chaos/load"
)

// Two probes run beside a steady load, and tell the stalls of a system from those of the machine. One probe only wakes
// up, and the other syncs a block on the same disk.

const (
	// stallMin is the time from which a send counts as stalled.
	stallMin = 20 * time.Millisecond
	// probeEvery is the time between two requests of a probe.
	probeEvery = 10 * time.Millisecond
	// stallsShown bounds the list of a turn.
	stallsShown = 50
)

// stall is a period with slow requests.
type stall struct {
	from, to time.Time
	slowest  time.Duration
}

// stalls records the requests that take longer than min.
type stalls struct {
	min  time.Duration
	mu   sync.Mutex // guards slow while requests run
	slow []stall
}

// watched is a client whose slow sends are recorded.
type watched struct {
	load.Client
	send   func(due time.Time) (int, error)
	stalls *stalls
}

func (w watched) Send(due time.Time) (int, error) {
	messages, err := w.send(due)
	if took := time.Since(due); took > w.stalls.min {
		w.stalls.mu.Lock()
		defer w.stalls.mu.Unlock()
		w.stalls.slow = append(w.stalls.slow, stall{due, due.Add(took), took})
	}
	return messages, err
}

// merged joins the requests that overlap.
func (s *stalls) merged() (all []stall) {
	slices.SortFunc(s.slow, func(a, b stall) int { return a.from.Compare(b.from) })
	for _, next := range s.slow {
		if len(all) == 0 || next.from.After(all[len(all)-1].to) {
			all = append(all, next)
		} else if last := &all[len(all)-1]; next.to.After(last.to) {
			last.to, last.slowest = next.to, max(last.slowest, next.slowest)
		}
	}
	return all
}

// during returns the time of the slowest request in a period.
func (s *stalls) during(period stall) (slowest time.Duration) {
	for _, request := range s.slow {
		if request.from.Before(period.to) && request.to.After(period.from) {
			slowest = max(slowest, request.slowest)
		}
	}
	return slowest
}

// withProbes runs a load beside the probes, and writes a line for each stall. It returns the times of the syncs.
func withProbes(ctx context.Context, duration time.Duration, senders []load.Client, progress io.Writer,
	run func(senders []load.Client)) (synced load.Result, err error) {
	path := filepath.Join(os.TempDir(), fmt.Sprint("chasqui-probe-", os.Getpid()))
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_DSYNC, 0o600)
	if err != nil {
		return synced, err
	}
	block := make([]byte, 4096)
	sends, wakeUps, syncs := &stalls{min: stallMin}, new(stalls), new(stalls)
	probe := func(record *stalls, do func() error) load.Result {
		client := watched{send: func(time.Time) (int, error) { return 0, do() }, stalls: record}
		result, _ := load.Steady(ctx, probeEvery, duration, []load.Client{client}, nil)
		return result
	}
	var probes sync.WaitGroup
	probes.Go(func() { probe(wakeUps, func() error { return nil }) })
	probes.Go(func() {
		synced = probe(syncs, func() error {
			_, err := file.WriteAt(block, 0)
			return err
		})
	})
	var clients []load.Client
	for _, sender := range senders {
		clients = append(clients, watched{sender, sender.Send, sends})
	}
	began := time.Now()
	run(clients)
	probes.Wait()
	all := sends.merged()
	for i, s := range all[:min(len(all), stallsShown)] {
		fmt.Fprintf(progress, "  stall %d of %d after %.2f s, at %s: a send took %d ms, a sync %d ms, a wake-up %d ms\n",
			1+i, len(all), s.from.Sub(began).Seconds(), s.from.Format("15:04:05.000"), s.slowest.Milliseconds(),
			syncs.during(s).Milliseconds(), wakeUps.during(s).Milliseconds())
	}
	return synced, errors.Join(synced.Err, file.Close(), os.Remove(file.Name()))
}
