package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"chasqui/chaos/load"
	"chasqui/chaos/procs"
)

const (
	// fillMax bounds the time in which a backlog is built, and the time in which it is drained.
	fillMax = 10 * time.Minute
	// restartMax bounds the wait for a message after a restart, and restartPause is the time between two attempts.
	restartMax, restartPause = 2 * time.Minute, 10 * time.Millisecond
)

// footprintRun is one case with one command.
type footprintRun struct {
	ctx      context.Context
	command  string
	machines *procs.Machines
	sqs      *SQS
	results  []measurement
	// unread is the first error of a read from /proc, which means that a host has died.
	unread error
}

// measure starts hosts, and does the steps. It returns what was measured before an error too.
func (c footprintCase) measure(ctx context.Context, command, cgroups string) (results []measurement, err error) {
	options, err := parseCommand(command)
	if err != nil {
		return nil, err
	}
	if options.Dir, err = os.MkdirTemp("", "chasqui-footprint-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(options.Dir)) }()
	options.Logs = options.Dir
	options.Alone = c.hosts == 1
	if c.limited {
		options.Cgroups = make([]string, c.hosts)
		for i := range options.Cgroups {
			if options.Cgroups[i], err = makeCgroup(cgroups, containerBytes); err != nil {
				return nil, err
			}
			defer func() { err = errors.Join(err, os.Remove(options.Cgroups[i])) }()
		}
	}
	service, err := startChasqui(options)
	if err != nil {
		return nil, err
	}
	defer service.Stop()
	r := &footprintRun{ctx: ctx, command: command, machines: service.Machines, sqs: service.SQS}
	if err := pause(ctx, settling); err != nil {
		return nil, err
	}
	err = c.steps(r)
	return r.results, errors.Join(err, r.unread)
}

// makeCgroup makes a control group with a limit of memory and without swap, in version 1 or 2 of the interface.
func makeCgroup(parent string, bytes int) (string, error) {
	group, err := os.MkdirTemp(parent, "chasqui-")
	if err != nil {
		return "", err
	}
	limit := strconv.Itoa(bytes)
	settings := [][2]string{{"memory.max", limit}, {"memory.swap.max", "0"}}
	if _, err := os.Stat(filepath.Join(group, settings[0][0])); err != nil {
		settings = [][2]string{{"memory.limit_in_bytes", limit}, {"memory.memsw.limit_in_bytes", limit}}
	}
	for i, setting := range settings {
		name := filepath.Join(group, setting[0])
		if _, err := os.Stat(name); i > 0 && errors.Is(err, fs.ErrNotExist) {
			continue // this kernel has no swap
		}
		if err := os.WriteFile(name, []byte(setting[1]), 0); err != nil {
			return "", errors.Join(fmt.Errorf("limit the memory of %s: %w", group, err), os.Remove(group))
		}
	}
	return group, nil
}

func (r *footprintRun) note(name string, value float64, unit string, target float64) {
	r.results = append(r.results, measurement{name: name, value: value, unit: unit, target: target})
}

// read returns a number from a file in /proc for each host.
func (r *footprintRun) read(file, name string) (numbers []float64) {
	for _, pid := range r.machines.PIDs() {
		number, err := procNumber(pid, file, name)
		if err != nil && r.unread == nil {
			r.unread = fmt.Errorf("a host has died: %w", err)
		}
		numbers = append(numbers, float64(number))
	}
	return numbers
}

func (r *footprintRun) sum(file, name string) (sum float64) {
	for _, number := range r.read(file, name) {
		sum += number
	}
	return sum
}

func (r *footprintRun) most(file, name string) float64 { return slices.Max(r.read(file, name)) }

// create creates a queue unless it exists. Only then is it safe for concurrent use.
func (r *footprintRun) create(queue string) error {
	if r.sqs.urls[queue] != "" {
		return nil
	}
	return r.sqs.CreateQueue(queue)
}

// run makes requests until they have handled the messages.
func (r *footprintRun) run(queue string, m messages, request func(load.Client) (int, error)) (load.Result, error) {
	if err := r.create(queue); err != nil {
		return load.Result{}, err
	}
	clients := make([]load.Client, m.clients)
	for i := range clients {
		clients[i] = r.sqs.API.Client(r.sqs.urls[queue], i, m.batch, randomBodies(m.bytes))
		defer clients[i].Close()
	}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	options := load.Options{Messages: m.count, Duration: fillMax}
	result := load.Run(ctx, queue, options, clients, func(c load.Client) (int, error) {
		handled, err := request(c)
		if errors.Is(err, syscall.ECONNREFUSED) {
			cancel()
		}
		return handled, err
	})
	if result.Messages < m.count {
		err := fmt.Errorf("only %d of %d messages were handled", result.Messages, m.count)
		return result, errors.Join(err, result.Err, r.ctx.Err())
	}
	return result, nil
}

func (r *footprintRun) send(queue string, m messages) error {
	result, err := r.run(queue, m, load.Send)
	return errors.Join(err, result.Err)
}

func (r *footprintRun) drain(queue string, m messages) error {
	result, err := r.run(queue, m, load.ReceiveDelete)
	return errors.Join(err, result.Err)
}

// restart kills the only host, and measures the time from its start until each queue has delivered a message.
func (r *footprintRun) restart(queues []string) error {
	name := r.machines.Names[0]
	_ = r.machines.Process(name).End(syscall.SIGKILL) // which returns no error
	began := time.Now()
	if err := r.machines.Start(name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, restartMax)
	defer cancel()
	for _, queue := range queues {
		client := r.sqs.API.Client(r.sqs.urls[queue], 0, 1, randomBodies(1<<10))
		defer client.Close()
		for {
			received, err := load.ReceiveDelete(client)
			if received > 0 {
				break
			}
			if ended := pause(ctx, restartPause); ended != nil {
				return fmt.Errorf("%s delivers no message after the restart: %w", queue, errors.Join(ended, err))
			}
		}
	}
	r.note("from the start after kill -9 to a message", time.Since(began).Seconds(), "s", 1.5)
	r.note("read by that start", r.sum("io", "rchar:")/mib, "MiB", 700)
	return nil
}
