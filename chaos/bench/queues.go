package bench

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"chasqui/chaos/load"
	"chasqui/chaos/procs"
)

// ManyQueues says how to measure an installation with many queues.
type ManyQueues struct {
	Binary  string `help:"The chasqui binary." default:"bin/chasqui"`
	Count   int    `help:"Queues that are created." default:"1000000"`
	Used    int    `help:"Queues that get a message, which is then received and deleted." default:"50000"`
	Shards  int    `help:"Shards of the queues' records; 0 for none." default:"8"`
	PassOn  bool   `help:"Metadata hosts pass requests on."`
	Clients int    `help:"Clients at the same time." default:"48"`
}

// queuesSlots is the number of slots of the cluster.
const queuesSlots = 8

// MeasureManyQueues starts a cluster, makes the queues, uses some of them, and writes how long that took and how much
// memory the hosts then have.
func MeasureManyQueues(q ManyQueues, out, progress io.Writer) error {
	if q.Count < 1 || q.Used < 0 || q.Used > q.Count || q.Clients < 1 {
		return errors.New("--count and --clients must be at least 1, and --used at most --count")
	}
	flags := []string{
		fmt.Sprintf("--slots=%d", queuesSlots), fmt.Sprintf("--shards=%d", q.Shards),
		fmt.Sprintf("--pass-on=%t", q.PassOn),
	}
	return withUp(q.Binary, flags, func(c *procs.Cluster, sqs load.SQS) error {
		if err := q.use(sqs, out, progress); err != nil {
			return err
		}
		file, err := c.File()
		if err != nil {
			return err
		}
		for _, p := range file.Processes {
			resident, err := residentBytes([]int{p.PID})
			if err != nil {
				return fmt.Errorf("memory of %s: %w", p.ID, err)
			}
			fmt.Fprintf(out, "%-24s %7d MiB\n", p.ID, resident>>20)
		}
		return nil
	})
}

// use makes the queues, and sends a message through some of them.
func (q *ManyQueues) use(sqs load.SQS, out, progress io.Writer) error {
	url, err := sqs.CreateQueue("many-0", nil)
	if err != nil {
		return err
	}
	queue := func(i int) string { // the used ones are spread over all
		return strconv.Quote(strings.TrimSuffix(url, "0") + strconv.Itoa(i*(q.Count/max(1, q.Used))))
	}
	for _, phase := range []struct {
		name  string
		count int
		do    func(i int, call load.Call) error
	}{
		{"create a queue", q.Count, func(i int, call load.Call) error {
			_, err := call("CreateQueue", fmt.Appendf(nil, `{"QueueName":"many-%d"}`, i))
			return err
		}},
		{"send its first message", q.Used, func(i int, call load.Call) error {
			_, err := call("SendMessage", fmt.Appendf(nil, `{"QueueUrl":%s,"MessageBody":"<%d>"}`, queue(i), i))
			return err
		}},
		{"receive and delete it", q.Used, func(i int, call load.Call) error {
			answer, err := call("ReceiveMessage", fmt.Appendf(nil, `{"QueueUrl":%s}`, queue(i)))
			if err != nil {
				return err
			}
			handles := load.Handles(answer)
			if len(handles) != 1 || !bytes.Contains(answer, fmt.Appendf(nil, "<%d>", i)) {
				return fmt.Errorf("queue %s does not have its message: %.200s", queue(i), answer)
			}
			_, err = call("DeleteMessage", fmt.Appendf(nil, `{"QueueUrl":%s,"ReceiptHandle":%q}`, queue(i), handles[0]))
			return err
		}},
	} {
		r, err := sqs.Each(phase.name, q.Clients, phase.count, func(done int) {
			fmt.Fprintf(progress, "%s: %d\n", phase.name, done)
		}, phase.do)
		fmt.Fprintln(out, r)
		if err != nil {
			return err
		}
	}
	return nil
}
