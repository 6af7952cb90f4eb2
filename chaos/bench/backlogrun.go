package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/chaos/load"
	"chasqui/chaos/procs"
)

const (
	ownAccount, otherAccount = "000000000000", "111122223333"
	// smallInterval is the time between two messages of a small queue, and between two looks at the hosts' memory.
	smallInterval = 250 * time.Millisecond
	// Some messages of a small queue are large enough to wait with the backlog's requests (package bulkhead).
	largeEvery, largeBodyBytes = 4, 20 << 10
)

// backlogRun is one backlog on three hosts. Its first failure ends ctx, and further steps do nothing.
type backlogRun struct {
	Backlogs
	shape    *shape
	ctx      context.Context
	fail     context.CancelCauseFunc
	machines *procs.Machines
	// accounts has the account of the backlog, and another account.
	accounts [2]load.SQS
	ledger   *ledger
	// size is the number of messages in the backlog, and next the number of the next message.
	size, next int
	requests   atomic.Int64

	mu         sync.Mutex // guards the fields below while clients run
	result     backlogResult
	smallError error
}

// runBacklog builds a backlog of so many bytes, kills and restarts all hosts, and drains the backlog.
func runBacklog(ctx context.Context, o Backlogs, s *shape, bytes int, binary, dir string) (*backlogResult, error) {
	r := &backlogRun{Backlogs: o, shape: s, ledger: newLedger(s.bodyBytes), size: bytes / s.bodyBytes}
	r.ctx, r.fail = context.WithCancelCause(ctx)
	defer r.fail(nil)
	if s.limitedBy == "disk" {
		for i := range machines {
			disk := fmt.Sprint(dir, "/127.0.0.", 1+i)
			options := fmt.Sprint("X-mount.mkdir,mode=700,size=", emptyDiskBytes+bytes)
			if output, err := exec.Command("mount", "-t", "tmpfs", "-o", options, "none", disk).CombinedOutput(); err != nil {
				return &r.result, fmt.Errorf("a small disk needs root, or \"unshare -rm\": %w: %s", err, output)
			}
			defer exec.Command("umount", disk).Run() // after a failure, the folder cannot be removed
		}
	}
	flags := []string{"--push-allow=127.0.0.1/32"}
	if !o.Defaults {
		flags = append(flags, fmt.Sprint("--max-memory=", o.MaxMemory))
	}
	var err error
	r.machines, err = procs.StartMachines(procs.MachinesOptions{Binary: binary, Dir: dir, Logs: dir, Flags: flags})
	if err != nil {
		return &r.result, err
	}
	defer r.machines.Stop()
	if err := r.createAccounts(); err != nil {
		return &r.result, err
	}
	r.awaitSmallQueues()
	r.result.limit = r.metric(0, "chasqui_message_memory_limit_bytes")
	r.check(pause(r.ctx, settling))
	idle := r.watch(func() { r.check(pause(r.ctx, idling)) })
	r.requests.Store(0)
	var drain func()
	r.result.add(r.watch(func() { drain = s.build(r) }), idle)
	r.restart()
	r.result.add(r.watch(drain), idle)
	if missing := r.ledger.missing(0); missing > 0 {
		r.fail(fmt.Errorf("%d acknowledged messages have not arrived", missing))
	}
	if r.ctx.Err() != nil && ctx.Err() == nil {
		fmt.Fprint(os.Stderr, r.machines.Describe())
	}
	r.result.messages, r.result.requests = int64(len(r.ledger.acknowledged)), r.requests.Load()
	r.result.entered = r.result.messages * int64(s.bodyBytes*(1+s.moves))
	return &r.result, errors.Join(context.Cause(r.ctx), r.smallError)
}

func (r *backlogRun) check(err error) {
	if err != nil {
		r.fail(err)
	}
}

func (r *backlogRun) createAccounts() error {
	own, err := r.machines.RootKey()
	if err != nil {
		return err
	}
	other, err := r.machines.NewAccount(otherAccount)
	if err != nil {
		return err
	}
	for i, key := range [][2]string{own, other} {
		r.accounts[i] = load.SQS{Endpoints: r.machines.Endpoints(), Key: load.Key{ID: key[0], Secret: key[1]}}
	}
	return nil
}

func (r *backlogRun) smallClient(account, bytes int) load.Client {
	url := r.urlOf([]string{ownAccount, otherAccount}[account], "small")
	return r.accounts[account].Client(url, account, 1, randomBodies(bytes))
}

func (r *backlogRun) urlOf(account, name string) string {
	return "http://" + r.accounts[0].Endpoints[0] + "/" + account + "/" + name
}

// useSmallQueue sends, receives and deletes a message, without any retry.
func (r *backlogRun) useSmallQueue(c load.Client) error {
	r.requests.Add(3)
	if _, err := load.Send(c); err != nil {
		return err
	}
	if n, err := load.ReceiveDelete(c); n == 0 {
		return cmp.Or(err, errors.New("its message has not arrived within a second"))
	}
	return nil
}

func (r *backlogRun) awaitSmallQueues() {
	for i, account := range r.accounts {
		c := r.smallClient(i, bodyBytes)
		r.retry("use a small queue", func() error {
			if _, err := account.CreateQueue("small", nil); err != nil {
				return err
			}
			return r.useSmallQueue(c)
		})
		c.Close()
	}
}

// watch returns the cost of work. Meanwhile it uses the small queues, and looks at the memory of messages.
func (r *backlogRun) watch(work func()) usage {
	ctx, stop := context.WithCancel(r.ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stop()
	for i := range r.accounts {
		watchers.Go(func() {
			usual, large := r.smallClient(i, bodyBytes), r.smallClient(i, largeBodyBytes)
			defer usual.Close()
			defer large.Close()
			for n := 0; pause(ctx, smallInterval) == nil; n++ {
				c := usual
				if n%largeEvery == 0 {
					c = large
				}
				if err := r.useSmallQueue(c); err != nil {
					r.mu.Lock()
					r.result.smallErrors++
					r.smallError = fmt.Errorf("a small queue has failed: %w", err)
					r.mu.Unlock()
				}
			}
		})
	}
	watchers.Go(func() {
		for i := 0; pause(ctx, smallInterval) == nil; i++ {
			r.result.counted = max(r.result.counted, r.metric(i%machines, "chasqui_message_memory_used_bytes"))
		}
	})
	c, err := usageOf(r.machines.PIDs(), work)
	r.check(err)
	return c
}

func (r *backlogRun) metric(machine int, name string) int64 {
	page, err := r.machines.Metrics(r.machines.Names[machine])
	r.check(err)
	value, err := numberAfter(page, name)
	r.check(err)
	return value
}

// restart kills all hosts, and measures the time until they are ready and the small queues work.
func (r *backlogRun) restart() {
	if r.ctx.Err() != nil {
		return
	}
	r.machines.Stop()
	began := time.Now()
	for _, name := range r.machines.Names {
		r.check(r.machines.Start(name))
	}
	for _, name := range r.machines.Names {
		r.check(r.machines.AwaitReady(name))
	}
	r.awaitSmallQueues()
	r.result.restart = time.Since(began)
}
