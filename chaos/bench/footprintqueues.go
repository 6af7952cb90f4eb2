package bench

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chasqui/chaos/load"
	"chasqui/node/filler"
)

// This file has the cases of "make footprint" in which a host has very many queues.

const (
	// queueClients is how many clients create, fill and visit the queues.
	queueClients = 128
	// A host may use baseMiB, and queueKiB for each queue.
	baseMiB, queueKiB = 128, 10
	// quietTime lets the frontend's statistics of the clients become quiet. collectionTime is the longest time between two
	// garbage collections of Go, so an idle period of that length includes one.
	quietTime      = 2 * time.Minute
	collectionTime = 2 * time.Minute
	// Two hosts are compared in busyTurns turns each, in which busyMessages are sent, received and deleted.
	// That spans about five collections beside 100,000 queues.
	busyTurns, busyMessages = 40, 2500
)

// smallQueues returns the steps that measure a host beside so many queues with three messages of 1 KiB.
func smallQueues(queues int) func(*footprintRun) error {
	return func(r *footprintRun) error {
		urls, err := r.fillQueues(queues, 3, 1)
		if err != nil {
			return err
		}
		if err := pause(r.ctx, quietTime); err != nil {
			return err
		}
		share, err := processorShare(r.machines.PIDs(), func() error { return pause(r.ctx, collectionTime) })
		if err != nil {
			return err
		}
		r.note("CPU time of the idle host", 100*share, "%", 2)
		r.note("memory of the idle host", r.sum("status", "VmRSS:")/1024, "MiB", memoryBeside(queues))
		if err := r.compareBusyQueue(); err != nil {
			return err
		}
		return r.visitQueues(urls)
	}
}

// longerQueues returns the steps that measure a host beside so many queues with 100 messages of 1 KiB.
func longerQueues(queues int) func(*footprintRun) error {
	return func(r *footprintRun) error {
		urls, err := r.fillQueues(queues, 10, 10)
		if err != nil {
			return err
		}
		return r.visitQueues(urls)
	}
}

// memoryBeside returns the target in MiB for a host with so many queues.
func memoryBeside(queues int) float64 { return baseMiB + float64(queues*queueKiB)/1024 }

// fillQueues creates queues, sends so many batches of messages of 1 KiB to each, and returns their quoted URLs.
func (r *footprintRun) fillQueues(queues, batchSize, batches int) ([]string, error) {
	entries := make([]string, batchSize)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"Id":"%d","MessageBody":"%s"}`, i, filler.Text(1<<10))
	}
	batch := strings.Join(entries, ",")
	if err := r.create("q"); err != nil {
		return nil, err
	}
	urls := make([]string, queues)
	_, err := r.sqs.API.Each("fill queues", queueClients, queues, func(int) {}, func(i int, call load.Call) error {
		urls[i] = strconv.Quote(fmt.Sprint(r.sqs.urls["q"], i))
		_, err := call("CreateQueue", fmt.Appendf(nil, `{"QueueName":"q%d"}`, i))
		for sent := 0; sent < batches && err == nil; sent++ {
			_, err = call("SendMessageBatch", fmt.Appendf(nil, `{"QueueUrl":%s,"Entries":[%s]}`, urls[i], batch))
		}
		return err
	})
	r.note("peak memory", r.sum("status", "VmHWM:")/1024, "MiB", memoryBeside(queues))
	return urls, err
}

// visitQueues receives one message from each queue with a short poll, and leaves it in flight.
func (r *footprintRun) visitQueues(urls []string) error {
	result, err := r.sqs.API.Each("visit", queueClients, len(urls), func(int) {}, func(i int, call load.Call) error {
		response, err := call("ReceiveMessage", fmt.Appendf(nil, `{"QueueUrl":%s,"VisibilityTimeout":3600}`, urls[i]))
		if err != nil || len(load.Handles(response)) > 0 {
			return err
		}
		// Receives that have timed out may have taken all messages.
		response, err = call("GetQueueAttributes",
			fmt.Appendf(nil, `{"QueueUrl":%s,"AttributeNames":["ApproximateNumberOfMessages"]}`, urls[i]))
		if err != nil || bytes.Contains(response, []byte(`"ApproximateNumberOfMessages":"0"`)) {
			return err
		}
		return fmt.Errorf("%s delivers no message, although it has some: %s", urls[i], response)
	})
	r.note("receives that failed or were empty", float64(result.Errors), "", 0)
	r.note("peak memory with a receive from each", r.sum("status", "VmHWM:")/1024, "MiB", memoryBeside(len(urls)))
	err = errors.Join(err, pause(r.ctx, recoveryTime))
	r.note("memory 8 s later", r.sum("status", "VmRSS:")/1024, "MiB", memoryBeside(len(urls)))
	return err
}

// compareBusyQueue starts a second host with only one queue, and compares the CPU time of the same requests. The hosts
// take turns, so that other work on the machine affects both alike.
func (r *footprintRun) compareBusyQueue() error {
	reference := footprintCase{hosts: 1, steps: func(alone *footprintRun) error {
		hosts := [...]*footprintRun{r, alone}
		var used [len(hosts)]time.Duration
		for turn := range busyTurns * len(hosts) {
			host := hosts[turn%len(hosts)]
			before, errBefore := processorTime(host.machines.PIDs())
			_, errRun := host.run("busy", messages{count: busyMessages, bytes: 1 << 10, batch: 1, clients: 16}, roundTrip)
			after, errAfter := processorTime(host.machines.PIDs())
			if err := errors.Join(errBefore, errRun, errAfter); err != nil {
				return err
			}
			used[turn%len(hosts)] += after - before
		}
		r.note("CPU time of a request, relative to one queue", 100*used[0].Seconds()/used[1].Seconds(), "%", 120)
		return nil
	}}
	_, err := reference.measure(r.ctx, r.command, "")
	return err
}

// roundTrip sends a message, and receives and deletes one.
func roundTrip(c load.Client) (int, error) {
	if _, err := load.Send(c); err != nil {
		return 0, err
	}
	return load.ReceiveDelete(c)
}
