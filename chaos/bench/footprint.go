package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Footprint has the options of MeasureFootprint. The struct tags are for the flag parser kong.
type Footprint struct {
	Only   string `help:"Do only the cases whose name contains this, such as \"idle|three hosts\"." default:""`
	Large  bool   `help:"Also build a backlog of 10 GiB, and 100,000 queues."`
	Cgroup string `help:"Also run hosts with 256 MiB each, in new control groups below this directory. It needs root." placeholder:"DIR"`
}

// footprintCase measures hosts with default settings.
type footprintCase struct {
	name  string
	hosts int
	// limited says that each host gets containerBytes.
	limited bool
	steps   func(*footprintRun) error
}

const (
	mib            = 1 << 20
	containerBytes = 256 * mib
	// recoveryTime is how long a host gets to return its memory after a load.
	recoveryTime = 8 * time.Second
	// A request causes a few more writes within settleTime, which record its usage and end its session.
	settleTime = 80 * time.Second
	// idleTime is how long the writes of an idle host are counted. The kernel writes dirty pages every 30 seconds.
	idleTime = time.Minute
)

// messages is a load of one size.
type messages struct{ count, bytes, batch, clients int }

func small(count int) messages { return messages{count: count, bytes: 1 << 10, batch: 10, clients: 16} }
func large(count int) messages { return messages{count: count, bytes: 64 << 10, batch: 1, clients: 16} }

func (o Footprint) cases() []footprintCase {
	all := []footprintCase{
		{name: "one host, idle", hosts: 1, steps: idleHost},
		{name: "one host, 1 GiB of 64 KiB", hosts: 1, steps: backlog(large(16<<10), 128, 2.3)},
		{name: "one host, 500,000 of 1 KiB", hosts: 1, steps: backlog(small(500_000), 128, 2.7)},
		{name: "one host, 16 queues with 20,000 of 1 KiB", hosts: 1, steps: manyBacklogs},
		{name: "one host, 20,000 small queues", hosts: 1, steps: smallQueues(20_000)},
		{name: "one host, 5,000 queues with 100 of 1 KiB", hosts: 1, steps: longerQueues(5000)},
		{name: "three hosts, 50,000 of 1 KiB and 4,000 of 64 KiB", hosts: machines, steps: burstOnThree},
	}
	if o.Large {
		steps := backlog(large(160<<10), 160, 2.3)
		all = append(all,
			footprintCase{name: "one host, 10 GiB of 64 KiB", hosts: 1, steps: steps},
			footprintCase{name: "one host, 100,000 small queues", hosts: 1, steps: smallQueues(100_000)})
	}
	if o.Cgroup != "" {
		all = append(all,
			footprintCase{name: "one container, 300 clients with 1 MiB", hosts: 1, limited: true, steps: crowd},
			footprintCase{name: "three containers, 300 clients with 1 MiB", hosts: machines, limited: true, steps: crowd})
	}
	return slices.DeleteFunc(all, func(c footprintCase) bool { return !Options{Only: o.Only}.chooses(c.name) })
}

func idleHost(r *footprintRun) error {
	if err := errors.Join(r.send("q", small(1)), pause(r.ctx, recoveryTime)); err != nil {
		return err
	}
	r.note("memory", r.sum("status", "VmRSS:")/1024, "MiB", 56)
	if err := pause(r.ctx, settleTime); err != nil {
		return err
	}
	before := r.sum("io", "write_bytes:")
	if err := pause(r.ctx, idleTime); err != nil {
		return err
	}
	r.note("written", (r.sum("io", "write_bytes:")-before)/idleTime.Seconds()/1000, "KB/s", 1)
	return nil
}

// backlog returns the steps that fill a queue, kill the host, and drain the queue.
func backlog(m messages, peakMiB, writesMax float64) func(*footprintRun) error {
	return func(r *footprintRun) error {
		before := r.sum("io", "write_bytes:")
		if err := r.send("q", m); err != nil {
			return err
		}
		r.note("peak memory", r.sum("status", "VmHWM:")/1024, "MiB", peakMiB)
		r.note("written per byte sent", (r.sum("io", "write_bytes:")-before)/float64(m.count*m.bytes), "", writesMax)
		if err := r.restart([]string{"q"}); err != nil {
			return err
		}
		m.count-- // the restart has taken one
		if err := r.drain("q", m); err != nil {
			return err
		}
		r.note("peak memory of the restart and the drain", r.sum("status", "VmHWM:")/1024, "MiB", peakMiB)
		err := pause(r.ctx, recoveryTime)
		r.note("memory 8 s after the drain", r.sum("status", "VmRSS:")/1024, "MiB", 72)
		return err
	}
}

func manyBacklogs(r *footprintRun) error {
	queues := make([]string, 16)
	for i := range queues {
		queues[i] = fmt.Sprint("q", i)
		if err := r.create(queues[i]); err != nil {
			return err
		}
	}
	m := small(20_000)
	m.clients = 2
	failures := make([]error, len(queues))
	var sending sync.WaitGroup
	for i, queue := range queues {
		sending.Go(func() { failures[i] = r.send(queue, m) })
	}
	sending.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	r.note("peak memory", r.sum("status", "VmHWM:")/1024, "MiB", 144)
	return r.restart(queues)
}

func burstOnThree(r *footprintRun) error {
	if err := errors.Join(r.send("small", small(50_000)), r.send("large", large(4000))); err != nil {
		return err
	}
	r.note("memory of all", r.sum("status", "VmRSS:")/1024, "MiB", 330)
	err := pause(r.ctx, recoveryTime)
	r.note("memory of all 8 s later", r.sum("status", "VmRSS:")/1024, "MiB", 220)
	return err
}

// crowd builds a backlog of four times the memory, and drains it. Requests may be throttled, but no host may be killed.
func crowd(r *footprintRun) error {
	m := messages{count: 4 * containerBytes / mib, bytes: mib - 1<<10, batch: 1, clients: 300}
	for _, d := range (work{clients: m.clients}).directions() {
		result, err := r.run("q", m, d.request)
		if err != nil {
			return err
		}
		rejected := float64(result.Errors) / float64(result.Errors+result.Requests)
		r.note(d.name+", rate", result.PerSecond(), "msg/s", 0)
		r.note(d.name+", requests that were rejected", 100*rejected, "%", 0)
	}
	r.note("peak memory of a host", r.most("status", "VmHWM:")/1024, "MiB", containerBytes/mib)
	return nil
}

// MeasureFootprint measures the memory, the writes and the restarts of commands (see [Chasqui]), and writes a table.
// It returns an error if the first command misses a target.
func MeasureFootprint(ctx context.Context, o Footprint, commands []string, out, progress io.Writer) error {
	cases := o.cases()
	if len(cases) == 0 {
		return fmt.Errorf("--only %q: no case has this in its name", o.Only)
	}
	table := [][]string{slices.Concat([]string{""}, commands, []string{"target"})}
	var missed []string
	for _, c := range cases {
		var rows [][]string
		for i, command := range commands {
			fmt.Fprintf(progress, "%s: %s\n", c.name, command)
			results, err := c.measure(ctx, command, o.Cgroup)
			if err != nil && (i == 0 || ctx.Err() != nil) {
				return fmt.Errorf("%s: %w", c.name, err)
			} else if err != nil { // an earlier version need not survive each case
				fmt.Fprintln(progress, " ", err)
			}
			for row, result := range results {
				if i == 0 {
					rows = append(rows, result.row(c.name, len(commands)))
				}
				if i == 0 && result.misses() {
					missed = append(missed, rows[row][0])
				}
				rows[row][1+i] = result.show(result.value)
			}
		}
		table = append(table, rows...)
	}
	if err := writeTable(out, table); err != nil || len(missed) == 0 {
		return err
	}
	return fmt.Errorf("%s misses the targets for:\n  %s", commands[0], strings.Join(missed, "\n  "))
}

// measurement is a value with its target. A target of 0 is none.
type measurement struct {
	name, unit    string
	value, target float64
}

func (m measurement) misses() bool { return m.target > 0 && m.value > m.target }

func (m measurement) show(value float64) string {
	return strings.TrimSpace(cmp.Or(show(rate, value), "0") + " " + m.unit)
}

// row returns the row of the table, without the values of so many commands.
func (m measurement) row(of string, commands int) []string {
	row := make([]string, commands+2)
	row[0] = of + ": " + m.name
	if m.target > 0 {
		row[commands+1] = m.show(m.target)
	}
	return row
}
