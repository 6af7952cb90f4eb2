package bench

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// costsOf calls work, and returns for each service what one of its messages has cost, and its rate.
func costsOf(services []Service, events []string, work func() ([]served, error)) ([]figures, error) {
	var stops []func() (figures, error)
	var err error
	for _, service := range services {
		stop, failed := startMeter(service, events)
		if err = failed; err != nil {
			break
		}
		stops = append(stops, stop)
	}
	var done []served
	if err == nil {
		if done, err = work(); err == nil && slices.ContainsFunc(done, func(s served) bool { return s.messages == 0 }) {
			err = errors.New("no message was acknowledged")
		}
	}
	costs := make([]figures, len(stops))
	for i, stop := range stops {
		total, failed := stop()
		if err = errors.Join(err, failed); err == nil {
			for column := range total {
				costs[i][column] = total[column] / float64(done[i].messages)
			}
			if done[i].took > 0 {
				costs[i][rate] = float64(done[i].messages) / done[i].took.Seconds()
			}
		}
	}
	return costs, err
}

// startMeter counts what the servers of a service use until stop is called.
func startMeter(service Service, events []string) (stop func() (figures, error), err error) {
	first, firstErr := allocationsOf(service)
	second, secondErr := allocationsOf(service) // the difference is what the question itself allocates
	before, err := totalsOf(service.PIDs())
	if err := errors.Join(firstErr, secondErr, err); err != nil {
		return nil, err
	}
	stopPerf, err := startPerf(service.PIDs(), events)
	return func() (figures, error) {
		after, afterErr := totalsOf(service.PIDs())
		f, perfErr := stopPerf()
		last, err := allocationsOf(service)
		for i := range f {
			f[i] += after[i] - before[i] + last[i] - second[i] - (second[i] - first[i])
		}
		return f, errors.Join(afterErr, perfErr, err)
	}, err
}

// totalsOf returns the processor time of processes, and the bytes that they have written to the disk.
func totalsOf(pids []int) (f figures, err error) {
	used, err := processorTime(pids)
	f[processor] = used.Seconds()
	for _, pid := range pids {
		number, failed := procNumber(pid, "io", "write_bytes:")
		f[written], err = f[written]+float64(number), errors.Join(err, failed)
	}
	return f, err
}

// allocationsOf returns what the servers of chasqui have allocated. Every release tells that in its heap profile.
func allocationsOf(service Service) (f figures, err error) {
	c, ok := service.(chasqui)
	if !ok {
		return f, nil
	}
	for _, name := range c.Names {
		profile, getErr := c.Get(name, "/debug/pprof/heap?debug=1")
		objects, objectsErr := numberAfter(profile, "# Mallocs =")
		size, sizeErr := numberAfter(profile, "# TotalAlloc =")
		f[allocations], f[allocated] = f[allocations]+float64(objects), f[allocated]+float64(size)
		err = errors.Join(err, getErr, objectsErr, sizeErr)
	}
	return f, err
}

// perfEvents has the column of each event of perf(1).
var perfEvents = map[string]int{"instructions": instructions, "raw_syscalls:sys_enter": systemCalls,
	"syscalls:sys_enter_fsync": syncs, "syscalls:sys_enter_fdatasync": syncs}

// countableEvents returns the events that perf can count on this machine, and names the others.
func countableEvents(progress io.Writer) (events []string) {
	for _, event := range slices.Sorted(maps.Keys(perfEvents)) {
		output, err := exec.Command("perf", "stat", "-x,", "-e", event, "true").CombinedOutput()
		if err != nil || bytes.Contains(output, []byte("<not ")) {
			fmt.Fprintf(progress, "without %s: \"perf stat -e %[1]s true\" does not count it\n", event)
		} else {
			events = append(events, event)
		}
	}
	return events
}

// startPerf counts events of processes until stop is called.
func startPerf(pids []int, events []string) (stop func() (figures, error), err error) {
	if len(pids) == 0 || len(events) == 0 {
		return func() (figures, error) { return figures{}, nil }, nil
	}
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(pids), "[]"), " ", ",")
	// perf counts while its command runs. This command says that it has begun, and ends with its input.
	perf := exec.Command("perf", "stat", "-x,", "-e", strings.Join(events, ","), "-p", list, "sh", "-c", "echo; cat")
	var report strings.Builder
	perf.Stderr = &report
	input, inputErr := perf.StdinPipe()
	output, outputErr := perf.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, perf.Start()); err != nil {
		return nil, err
	}
	_, beginErr := output.Read(make([]byte, 1))
	return func() (figures, error) {
		if err := errors.Join(beginErr, input.Close(), perf.Wait()); err != nil {
			return figures{}, fmt.Errorf("perf: %w: %s", err, &report)
		}
		return parsePerf(report.String())
	}, nil
}

// parsePerf reads lines of "perf stat -x,", which begin with a count, its unit and the event.
func parsePerf(report string) (f figures, err error) {
	for line := range strings.Lines(report) {
		if fields := strings.Split(line, ","); len(fields) > 2 {
			if column, known := perfEvents[strings.TrimSuffix(fields[2], ":u")]; known {
				count, parseErr := strconv.ParseFloat(fields[0], 64)
				f[column], err = f[column]+count, errors.Join(err, parseErr)
			}
		}
	}
	return f, err
}
