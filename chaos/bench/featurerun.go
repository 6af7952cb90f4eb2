package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"chasqui/chaos/load"
	"chasqui/chaos/procs"
)

const (
	// featureClients send or receive batches of featureBatch messages at the same time.
	featureClients, featureBatch = 16, 10
	// featureStepMax bounds each step of a feature.
	featureStepMax = 2 * time.Minute
	// countInterval is the time between two requests for the number of messages in a queue. Each costs a commit.
	countInterval = 25 * time.Millisecond
	// A measurement begins once the hosts have used less than calmShare of a core for calmPeriod, or after calmWaitMax.
	calmShare   = 0.25
	calmPeriod  = 100 * time.Millisecond
	calmWaitMax = 3 * time.Second
)

var featureBodies = load.Bodies{Bytes: bodyBytes}

// featureRun measures one feature after the other.
type featureRun struct {
	ctx      context.Context
	binary   string
	sdk      SDKClient
	progress io.Writer

	// cluster is in use now, and has its files in dir.
	cluster chasqui
	dir     string
	// feature is being measured with size messages.
	feature string
	size    int
	names   int // how many queues and topics have been named

	plainRates map[plainRate]float64
	results    []featureResult
}

// plainRate names the rate of a baseline.
type plainRate struct {
	baseline baseline
	small    bool
}

// onNewCluster calls do while r.cluster is a new cluster with some flags.
func (r *featureRun) onNewCluster(flags []string, do func() error) (err error) {
	dir, err := os.MkdirTemp("", "chasqui-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cluster, err := startChasqui(procs.MachinesOptions{Binary: r.binary, Dir: dir, Logs: dir, Flags: flags})
	if err != nil {
		return err
	}
	defer cluster.Stop()
	previous, previousDir := r.cluster, r.dir
	defer func() { r.cluster, r.dir = previous, previousDir }()
	r.cluster, r.dir = cluster, dir
	return errors.Join(do(), cluster.Panics())
}

// stopwatch measures one step of a feature.
type stopwatch struct {
	run    *featureRun
	began  time.Time
	before cpuTimes
	err    error
}

// awaitCalm waits until the hosts have finished the background work of earlier steps.
func (r *featureRun) awaitCalm() error {
	for range calmWaitMax / calmPeriod {
		share, err := processorShare(r.cluster.PIDs(), func() error { return pause(r.ctx, calmPeriod) })
		if err != nil || share < calmShare {
			return err
		}
	}
	return nil
}

func (r *featureRun) start() stopwatch {
	before, err := r.readCPUTimes()
	return stopwatch{run: r, began: time.Now(), before: before, err: err}
}

// readCPUTimes counts the commands that have exited as clients too.
func (r *featureRun) readCPUTimes() (times cpuTimes, err error) {
	times.servers, err = processorTime(r.cluster.PIDs())
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var used syscall.Rusage
		err = errors.Join(err, syscall.Getrusage(who, &used))
		times.generator += time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	return times, err
}

// stop records the result of a step, whose name may be empty.
func (w stopwatch) stop(step string, like baseline) error {
	took := time.Since(w.began)
	after, err := w.run.readCPUTimes()
	used := cpuTimes{servers: after.servers - w.before.servers, generator: after.generator - w.before.generator}
	w.run.record(step, like, took, used)
	return errors.Join(w.err, err)
}

// record adds a row to the table. The first result of each kind and size is the baseline of the later ones.
func (r *featureRun) record(step string, like baseline, took time.Duration, used cpuTimes) {
	result := featureResult{name: r.feature, messages: r.size, took: took, used: used, baseline: like}
	if step != "" {
		result.name += ": " + step
	}
	plain := plainRate{baseline: like, small: r.size == smallSize}
	if r.plainRates[plain] == 0 {
		r.plainRates[plain] = result.rate()
	}
	result.ratio = result.rate() / r.plainRates[plain]
	r.results = append(r.results, result)
	fmt.Fprintln(r.progress, strings.Join(result.row(), " | "))
}

// timed measures work as a step.
func (r *featureRun) timed(step string, like baseline, work func() error) error {
	if err := r.awaitCalm(); err != nil {
		return err
	}
	watch := r.start()
	if err := work(); err != nil {
		return err
	}
	return watch.stop(step, like)
}

// connector returns the client with a number.
type connector func(number int) load.Client

func (r *featureRun) plainClients(url string) connector {
	return func(number int) load.Client { return r.cluster.API.Client(url, number, featureBatch, featureBodies) }
}

// send sends exactly so many messages.
func (r *featureRun) send(connect connector, messages int) error {
	var begun atomic.Int64
	return r.runClients(connect, load.Options{Messages: messages}, func(c load.Client) (int, error) {
		if begun.Add(featureBatch) > int64(messages) {
			return 0, pause(r.ctx, time.Millisecond)
		}
		return load.Send(c)
	})
}

// drain measures how long it takes to receive and delete all messages.
func (r *featureRun) drain(connect connector) error {
	return r.consume("drain", likeDrain, connect, load.ReceiveDelete)
}

// flow measures how long it takes to send, receive and delete all messages, with hardly any backlog.
func (r *featureRun) flow(step string, connect connector) error {
	var begun atomic.Int64
	return r.consume(step, likeFlow, connect, func(c load.Client) (int, error) {
		if begun.Add(featureBatch) <= int64(r.size) {
			return roundTrip(c)
		}
		return load.ReceiveDelete(c)
	})
}

// consume measures a step whose requests delete all messages.
func (r *featureRun) consume(step string, like baseline, connect connector,
	request func(load.Client) (int, error)) error {
	if err := r.awaitCalm(); err != nil {
		return err
	}
	watch := r.start()
	var stopErr error
	// The step ends with the last delete, while other clients still wait in long polls.
	options := load.Options{Messages: r.size, Ended: func() { stopErr = watch.stop(step, like) }}
	err := r.runClients(connect, options, request)
	return errors.Join(err, stopErr)
}

// runClients fails unless the requests handle exactly o.Messages messages, without any error.
func (r *featureRun) runClients(connect connector, o load.Options, request func(load.Client) (int, error)) error {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	clients := make([]load.Client, featureClients)
	for i := range clients {
		clients[i] = connect(i)
		defer clients[i].Close()
	}
	o.Duration = featureStepMax
	result := load.Run(ctx, r.feature, o, clients, func(c load.Client) (int, error) {
		messages, err := request(c)
		if err != nil {
			cancel()
		}
		return messages, err
	})
	if result.Err == nil && result.Messages != o.Messages {
		return fmt.Errorf("the clients handled %d messages, not %d", result.Messages, o.Messages)
	}
	return result.Err
}

// call sends one request, which is an object for SQS or a form for SNS, to the host with a number.
func (r *featureRun) call(host int, action string, request any) ([]byte, error) {
	call, hangUp := r.cluster.API.Dial(host)
	defer hangUp()
	if form, isForm := request.(string); isForm {
		return call(action, []byte("Action="+action+"&Version=2010-03-31&"+form))
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	return call(action, body)
}

// newName returns a name that no queue or topic has.
func (r *featureRun) newName(fifo bool) string {
	r.names++
	if fifo {
		return fmt.Sprintf("f%d.fifo", r.names)
	}
	return fmt.Sprintf("f%d", r.names)
}

// newQueue creates a queue, and returns once all hosts serve it.
func (r *featureRun) newQueue(fifo bool, attributes map[string]string) (url string, err error) {
	all := map[string]string{}
	maps.Copy(all, attributes)
	if fifo {
		all["FifoQueue"] = "true"
	}
	if url, err = r.cluster.API.CreateQueue(r.newName(fifo), all); err != nil {
		return "", err
	}
	for host := range machines {
		if _, err := r.count(host, url); err != nil {
			return "", err
		}
	}
	return url, nil
}

// newBacklog returns a new standard queue with r.size messages.
func (r *featureRun) newBacklog() (url string, err error) {
	if url, err = r.newQueue(false, nil); err != nil {
		return "", err
	}
	return url, r.send(r.plainClients(url), r.size)
}

// count returns the number of messages in a queue, visible or not.
func (r *featureRun) count(host int, url string) (total int, err error) {
	names := []string{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"}
	body, err := r.call(host, "GetQueueAttributes", object{"QueueUrl": url, "AttributeNames": names})
	if err != nil {
		return 0, err
	}
	var response struct{ Attributes map[string]string }
	if err := json.Unmarshal(body, &response); err != nil {
		return 0, err
	}
	for _, name := range names {
		count, err := strconv.Atoi(response.Attributes[name])
		if err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		total += count
	}
	return total, nil
}

// awaitCount waits until each of some queues has exactly so many messages.
func (r *featureRun) awaitCount(want int, urls ...string) error {
	ctx, cancel := context.WithTimeout(r.ctx, featureStepMax)
	defer cancel()
	for len(urls) > 0 {
		count, err := r.count(0, urls[0])
		if err != nil {
			return err
		}
		if count == want {
			urls = urls[1:]
		} else if err := pause(ctx, countInterval); err != nil {
			return fmt.Errorf("%s has %d messages, not %d: %w", urls[0], count, want, err)
		}
	}
	return nil
}

// checkAndPurge checks that each queue has so many messages. It removes them, so that they do not affect later steps.
func (r *featureRun) checkAndPurge(want int, urls ...string) error {
	if err := r.awaitCount(want, urls...); err != nil {
		return err
	}
	for _, url := range urls {
		if _, err := r.call(0, "PurgeQueue", object{"QueueUrl": url}); err != nil {
			return err
		}
	}
	return nil
}

// command runs chasqui as a client of the cluster, and returns its output. input may be nil.
func (r *featureRun) command(input io.Reader, words ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.ctx, featureStepMax)
	defer cancel()
	command := exec.CommandContext(ctx, r.binary, words...)
	command.Env = append(os.Environ(),
		"CHASQUI_CONTEXTS="+filepath.Join(r.dir, "operator-contexts"),
		"CHASQUI_ENDPOINT=http://"+r.cluster.API.Endpoints[0],
		"CHASQUI_ACCESS_KEY="+r.cluster.API.Key.ID,
		"CHASQUI_SECRET_KEY="+r.cluster.API.Key.Secret)
	var complaints strings.Builder
	command.Stdin, command.Stderr = input, &complaints
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("chasqui %s: %w: %s", strings.Join(words, " "), err, &complaints)
	}
	return output, nil
}

// timedCommand measures a command as a step.
func (r *featureRun) timedCommand(step string, like baseline, words ...string) error {
	return r.timed(step, like, func() error {
		_, err := r.command(nil, words...)
		return err
	})
}
