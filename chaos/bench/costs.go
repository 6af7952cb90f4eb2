package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/chaos/load"
)

// The speed of a shared machine changes by a third within seconds, which hides small differences between two programs.
// Here the programs alternate some twenty times a second, or work at the same time, so each change affects all of them.

// fixedLoad is a number of requests that is the same for all systems.
type fixedLoad struct {
	name           string
	clients, batch int
	// bodyBytes is 0 for the usual size.
	bodyBytes int
	// requests is how many requests each client makes in a turn.
	requests int
	// every is the time between two sends of a steady load, which all systems get at the same time.
	every time.Duration
}

var fixedLoads = []fixedLoad{
	{name: "batches of 10, 16 clients", clients: 16, batch: 10, requests: 8},
	{name: "batches of 10, 128 clients", clients: 128, batch: 10, requests: 2},
	{name: "one by one, 64 clients", clients: 64, batch: 1, requests: 6},
	{name: "one by one, one client", clients: 1, batch: 1, requests: 50},
	{name: "64 KiB, one by one, 16 clients", clients: 16, batch: 1, requests: 3, bodyBytes: 64 << 10},
	{name: "steady, 200 batches of 10 per second", clients: 12, batch: 10, every: time.Second / 200},
}

const (
	// turns is how many turns a system has in each direction of a round.
	turns = 14 * machines
	// steadySends is the number of sends in a round of a steady load.
	steadySends = 1000
)

// served is what one system has done in a step.
type served struct {
	messages int
	took     time.Duration // all its turns; 0 under a steady load
}

// step gives work to the clients of all systems.
type step struct {
	name string
	do   func(ctx context.Context, clients [][]load.Client) ([]served, error)
}

func (l fixedLoad) measure(ctx context.Context, r *runner, rounds int) (phases []phase, err error) {
	steps := []step{l.inTurns("send", load.Send), l.inTurns("receive and delete", load.ReceiveDelete)}
	if l.every > 0 {
		steps = []step{{"send, receive and delete", l.steady}}
	}
	for _, s := range steps {
		phases = append(phases, phase{name: s.name + ", costs of " + l.name, of: make([][]figures, len(r.services))})
	}
	events := countableEvents(r.progress)
	for round := 0; round <= rounds && err == nil; round++ {
		fmt.Fprintf(r.progress, "%s, round %d of %d\n", l.name, round, rounds)
		err = l.onNewQueue(r, round, func(clients [][]load.Client) error {
			for i, s := range steps {
				costs, err := costsOf(r.services, events, func() ([]served, error) { return s.do(ctx, clients) })
				if err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				if round == 0 { // it lets heaps and journals grow
					continue
				}
				for system, cost := range costs {
					phases[i].of[system] = append(phases[i].of[system], cost)
				}
			}
			return nil
		})
	}
	return phases, err
}

// onNewQueue calls do with the clients of each system. Each round has its own queue, because a queue that is busy for a
// minute gets another partition, which changes its costs.
func (l fixedLoad) onNewQueue(r *runner, round int, do func(clients [][]load.Client) error) error {
	queue := fmt.Sprintf("costs-%d-%d-%d", l.clients, l.batch, round)
	clients := make([][]load.Client, len(r.services))
	for i, service := range r.services {
		if err := service.CreateQueue(queue); err != nil {
			return err
		}
		// Each client has a connection to each machine, so it does not matter which machine leads the queue.
		for number := range l.clients * machines {
			client, err := service.Connect(queue, number, l.batch, load.Bodies{Bytes: cmp.Or(l.bodyBytes, bodyBytes)})
			if err != nil {
				return err
			}
			defer client.Close()
			clients[i] = append(clients[i], client)
		}
	}
	return do(clients)
}

func (l fixedLoad) inTurns(name string, request func(load.Client) (int, error)) step {
	return step{name, func(ctx context.Context, clients [][]load.Client) (done []served, err error) {
		done = make([]served, len(clients))
		var mu sync.Mutex // guards done and err
		for turn := 0; turn < turns*len(clients) && err == nil && ctx.Err() == nil; turn++ {
			system, shift, began := turn%len(clients), turn/len(clients), time.Now()
			var working sync.WaitGroup
			for number := range l.clients {
				working.Go(func() {
					for range l.requests {
						n, failed := request(clients[system][number*machines+(number+shift)%machines])
						mu.Lock()
						if done[system].messages += n; failed != nil {
							err = failed
						}
						mu.Unlock()
					}
				})
			}
			working.Wait()
			done[system].took += time.Since(began)
		}
		return done, errors.Join(err, ctx.Err())
	}}
}

func (l fixedLoad) steady(ctx context.Context, clients [][]load.Client) ([]served, error) {
	done, failures := make([]served, len(clients)), make([]error, len(clients))
	var working sync.WaitGroup
	for system, own := range clients {
		working.Go(func() {
			time.Sleep(l.every * time.Duration(system) / time.Duration(len(clients)))
			sent, received := load.Steady(ctx, l.every, steadySends*l.every, own[l.clients:], own[:l.clients])
			done[system].messages, failures[system] = received.Messages, errors.Join(sent.Err, received.Err)
		})
	}
	working.Wait()
	return done, errors.Join(append(failures, ctx.Err())...)
}
