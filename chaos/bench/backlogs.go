package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// Backlogs says which backlogs to build. The struct tags are for the flag parser kong.
type Backlogs struct {
	Shapes    []string      `help:"Names of the shapes. Default: all."`
	Factors   []int         `help:"Sizes of each backlog, in multiples of --max-memory." default:"2,20"`
	MaxMemory int           `help:"MiB for messages on each host." default:"16"`
	Defaults  bool          `help:"Start the hosts with their default memory. --max-memory then only sizes the backlogs."`
	Delay     time.Duration `help:"Delay of messages in the largest backlog. It must outlast the sends." default:"90s"`
	Patience  time.Duration `help:"How long a step may make no progress." default:"30s"`
}

// The rules of docs/sizing.md.
const (
	// besideMessages is what a host needs beside 1.5 times the memory that it counts for messages: 128 MiB under load,
	// and at most 256 MiB for the requests and responses of its frontend.
	besideMessages = (128 + 256) << 20
	// overdraft is by how much messages may exceed the limit.
	overdraft = 128 << 20
	// A host may write writesMax times the bytes that enter its queues, and a page for each request.
	writesMax, requestBytes = 6, 4096
	// journalAhead is how many zeros the journal writes ahead of its entries. A smaller backlog may write them on top.
	journalAhead = 128 << 20
	// slowdownMax bounds the CPU time per message in a backlog, relative to the next smaller backlog.
	slowdownMax = 1.5
	// redriveShareMin is the least rate of a redrive, relative to the rate of sends.
	redriveShareMin = 0.25
)

// backlogResult is what one backlog has cost. Bytes are those of the host with the most.
type backlogResult struct {
	usage
	messages, entered, requests int64
	// counted is the peak of the memory that a host has counted for messages, and limit its --max-memory.
	counted, limit int64
	restart        time.Duration
	smallErrors    int64
	remark         string
}

func (r *backlogResult) perMessage() time.Duration {
	return r.processor / time.Duration(max(1, r.messages))
}

// MeasureBacklogs builds and drains each backlog on three new hosts, and writes a table. The error names the rules that
// chasqui has broken. Peers get the shapes that they have, and are not judged.
func MeasureBacklogs(ctx context.Context, o Backlogs, binary string, peers []System, out io.Writer) error {
	chosen, err := o.choose()
	if err != nil {
		return err
	}
	fmt.Fprint(out, "| shape | backlog | messages | peak memory | of messages | written | CPU time per message |",
		" restart | errors of small queues | |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|---|\n")
	var failures []error
	for _, s := range chosen {
		var smaller *backlogResult
		for _, factor := range slices.Sorted(slices.Values(o.Factors)) {
			mib := factor * o.MaxMemory
			row := func(name string, measure func(dir string) (*backlogResult, error)) {
				if ctx.Err() != nil {
					return
				}
				r, err := inNewFolder(measure)
				if err != nil {
					r.remark = "FAILED: " + strings.ReplaceAll(err.Error(), "\n", "; ")
					failures = append(failures, fmt.Errorf("%s, %d MiB: %w", name, mib, err))
				}
				fmt.Fprintf(out, "| %s | %d MiB | %s |\n", name, mib, r)
			}
			row(s.name, func(dir string) (*backlogResult, error) {
				r, err := runBacklog(ctx, o.scaledTo(factor), s, mib<<20, binary, dir)
				if err == nil {
					err, smaller = o.judge(s, r, smaller), r
				}
				return r, err
			})
			for _, peer := range peers {
				if s.ofPeers {
					row(s.name+", "+peer.Name, func(dir string) (*backlogResult, error) {
						return runPeerBacklog(ctx, o, s, mib<<20, peer, dir)
					})
				}
			}
		}
	}
	return errors.Join(append(failures, ctx.Err())...)
}

// delayMin outlasts the sends of a small backlog, and a restart.
const delayMin = 15 * time.Second

// scaledTo shortens the delay for a smaller backlog. The idle processor time during the delay is estimated, and for a
// long delay the error of that estimate would be as large as the whole cost of a few messages.
func (o *Backlogs) scaledTo(factor int) Backlogs {
	scaled := *o
	share := o.Delay * time.Duration(factor) / time.Duration(slices.Max(o.Factors))
	scaled.Delay = min(o.Delay, max(delayMin, share.Truncate(time.Second)))
	return scaled
}

// choose checks the options, and returns their shapes.
func (o *Backlogs) choose() (chosen []*shape, err error) {
	if o.MaxMemory < 1 || len(o.Factors) == 0 || slices.Min(o.Factors) < 1 || min(o.Delay, o.Patience) < time.Second {
		return nil, errors.New("--max-memory and --factors must be at least 1, and --delay and --patience at least 1s")
	}
	var names []string
	for _, s := range shapes {
		if names = append(names, s.name); len(o.Shapes) == 0 || slices.Contains(o.Shapes, s.name) {
			chosen = append(chosen, s)
		}
	}
	for _, name := range o.Shapes {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("--shapes %s: the shapes are %s", name, strings.Join(names, ", "))
		}
	}
	return chosen, nil
}

func inNewFolder(measure func(dir string) (*backlogResult, error)) (*backlogResult, error) {
	dir, err := os.MkdirTemp("", "chasqui-bench-")
	if err != nil {
		return new(backlogResult), err
	}
	r, err := measure(dir)
	return r, errors.Join(err, os.RemoveAll(dir))
}

// judge returns the rules that a result breaks. smaller is the result of the next smaller backlog, or nil.
func (o *Backlogs) judge(s *shape, r, smaller *backlogResult) error {
	var broken []error
	atMost := func(what string, bytes, most int64) {
		if bytes > most {
			broken = append(broken, fmt.Errorf("%s %d MiB, more than %d", what, bytes>>20, most>>20))
		}
	}
	atMost("a host took", r.peak, r.counted*3/2+besideMessages)
	atMost("messages took", r.counted, r.limit+overdraft)
	if s.bodyBytes >= 1<<10 && s.limitedBy != "disk" {
		if r.written <= r.entered/2 {
			broken = append(broken, errors.New("writes are not counted: set TMPDIR to a directory on a disk"))
		}
		most := writesMax*r.entered + requestBytes*r.requests
		if r.entered < journalAhead {
			most += journalAhead
		}
		atMost("a host wrote", r.written, most)
	}
	if smaller != nil && s.limitedBy == "" && float64(r.perMessage()) > slowdownMax*float64(smaller.perMessage()) {
		broken = append(broken, fmt.Errorf("a message took %v, and %v in the smaller backlog", r.perMessage(),
			smaller.perMessage()))
	}
	return errors.Join(broken...)
}

// String returns cells of the table.
func (r *backlogResult) String() string {
	counted, restart, small := "", "", ""
	if r.counted > 0 { // peers do not have these figures
		counted, restart = fmt.Sprint(r.counted>>20, " MiB"), fmt.Sprintf("%.1f s", r.restart.Seconds())
		small = fmt.Sprint(r.smallErrors)
	}
	written := "not counted" // on a small disk, which is a tmpfs
	if r.written > r.entered/2 {
		written = fmt.Sprintf("%.1f ×", float64(r.written)/float64(max(1, r.entered)))
	}
	return fmt.Sprintf("%d | %d MiB | %s | %s | %d µs | %s | %s | %s", r.messages, r.peak>>20, counted, written,
		r.perMessage().Microseconds(), restart, small, r.remark)
}
