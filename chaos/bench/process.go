package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"
)

// processorTime returns the processor time that processes have taken since they were started.
func processorTime(pids []int) (time.Duration, error) {
	ticks, err := sumOfStat(pids, utimeField, stimeField)
	return time.Duration(ticks) * clockTick, err
}

// residentBytes returns the memory that processes hold.
func residentBytes(pids []int) (int64, error) {
	pages, err := sumOfStat(pids, rssField)
	return pages * int64(os.Getpagesize()), err
}

// processorShare returns how many processors are busy with processes while work goes on.
func processorShare(pids []int, work func() error) (float64, error) {
	began := time.Now()
	before, err := processorTime(pids)
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := processorTime(pids)
	return (after - before).Seconds() / time.Since(began).Seconds(), err
}

// clockTick is the unit of processor times in /proc, the same on all of Linux's architectures.
const clockTick = 10 * time.Millisecond

// The numbers of fields of /proc/PID/stat (proc(5)).
const utimeField, stimeField, rssField = 14, 15, 24

// sumOfStat adds up some fields of /proc/PID/stat of all processes.
func sumOfStat(pids []int, wanted ...int) (sum int64, err error) {
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}
		// The second field, the program's name in parentheses, may hold anything.
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		const first = 3
		for _, field := range wanted {
			if len(fields) <= field-first {
				return 0, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields)+first-1)
			}
			number, err := strconv.ParseInt(string(fields[field-first]), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
			}
			sum += number
		}
	}
	return sum, nil
}

// procNumber returns the number after a name in a file of a process, such as "VmHWM:" in "status".
func procNumber(pid int, file, name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	number, missing := numberAfter(append([]byte("\n"), text...), name)
	return number, errors.Join(err, missing)
}

// usage is what some work has taken of processes.
type usage struct {
	// processor is the sum over all processes.
	took, processor time.Duration
	// written and peak are the most bytes that a process has written to the disk, and has ever had in memory.
	written, peak int64
}

// add adds the cost of work, without the processor time that passes also while the processes are idle.
func (c *usage) add(work, idle usage) {
	c.processor += max(0, work.processor-time.Duration(float64(idle.processor)/float64(idle.took)*float64(work.took)))
	c.took, c.written, c.peak = c.took+work.took, c.written+work.written, max(c.peak, work.peak)
}

// usageOf calls work, and returns its cost.
func usageOf(pids []int, work func()) (c usage, err error) {
	read := func(pid int, file, name string) int64 {
		number, failed := procNumber(pid, file, name)
		err = errors.Join(err, failed)
		return number
	}
	written := map[int]int64{}
	for _, pid := range pids {
		written[pid] = read(pid, "io", "write_bytes:")
	}
	began := time.Now()
	before, beforeErr := processorTime(pids)
	work()
	after, afterErr := processorTime(pids)
	c.took, c.processor = time.Since(began), after-before
	for _, pid := range pids {
		c.written = max(c.written, read(pid, "io", "write_bytes:")-written[pid])
		c.peak = max(c.peak, read(pid, "status", "VmHWM:")<<10)
	}
	return c, errors.Join(err, beforeErr, afterErr)
}

// numberAfter returns the number in the line that begins with a name, and perhaps with the labels of a metric.
func numberAfter(text []byte, name string) (int64, error) {
	found := regexp.MustCompile(`\n` + name + `\S*\s+(\S+)`).FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("no line begins with %s", name)
	}
	number, err := strconv.ParseFloat(string(found[1]), 64)
	return int64(number), err
}
