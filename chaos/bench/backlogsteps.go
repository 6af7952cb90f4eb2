package bench

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/chaos/load"
)

// This file has what the clients of a backlog do.

const (
	// retryPause is the least time after a failed request. Clients back off, as SDKs do.
	retryPause = 200 * time.Millisecond
	// refusedAfter is how long a queue refuses sends before it counts as full.
	refusedAfter = 3 * time.Second
	// keptSeconds is a visibility timeout that outlasts a run.
	keptSeconds = 3600
)

type object = map[string]any

// retry calls try until it succeeds. It fails the run if that takes too long.
func (r *backlogRun) retry(what string, try func() error) {
	for began := time.Now(); r.ctx.Err() == nil; time.Sleep(retryPause + rand.N(1+time.Since(began)/4)) {
		if err := try(); err == nil {
			return
		} else if time.Since(began) > r.Patience {
			r.fail(fmt.Errorf("%s: %w", what, err))
		}
	}
}

// each lets the clients call do with 0, 1, 2 and so on. A client stops when do returns false.
func (r *backlogRun) each(do func(i int, call load.Call) bool) {
	var clients sync.WaitGroup
	var next atomic.Int64
	for number := range r.shape.clientCount() {
		clients.Go(func() {
			call, hangUp := r.accounts[0].Dial(number)
			defer hangUp()
			counted := func(action string, request []byte) ([]byte, error) {
				answer, err := call(action, request)
				if err == nil && strings.HasSuffix(action, "Batch") && bytes.Contains(answer, []byte(`"Failed":[{`)) {
					err = fmt.Errorf("entries have failed: %.300s", answer)
				}
				if err == nil {
					r.requests.Add(1)
				}
				return answer, err
			}
			for r.ctx.Err() == nil && do(int(next.Add(1))-1, counted) {
			}
		})
	}
	clients.Wait()
}

// ask sends a request until it succeeds. A request is an object for SQS, or a form for SNS.
func (r *backlogRun) ask(call load.Call, action string, request any) (answer []byte) {
	if call == nil {
		var hangUp func()
		call, hangUp = r.accounts[0].Dial(0)
		defer hangUp()
	}
	body, err := json.Marshal(request)
	if form, ok := request.(string); ok {
		body = []byte("Action=" + action + "&Version=2010-03-31&" + form)
	}
	r.check(err)
	r.retry(action, func() error {
		answer, err = call(action, body)
		return err
	})
	return answer
}

// create makes the queues of the shape, and returns their URLs.
func (r *backlogRun) create(name string, attributes object) (urls []string) {
	for i := range r.shape.queueCount(r.MaxMemory) {
		urls = append(urls, r.urlOf(ownAccount, fmt.Sprint(i, name)))
	}
	r.each(func(i int, call load.Call) bool {
		if i < len(urls) {
			r.ask(call, "CreateQueue", object{"QueueName": fmt.Sprint(i, name), "Attributes": attributes})
		}
		return i < len(urls)
	})
	return urls
}

// send spreads count messages over queues and over so many new message groups, which may be 0.
func (r *backlogRun) send(urls []string, count, groups int) {
	start, batch := r.next, r.shape.batch()
	r.next += count
	r.each(func(i int, call load.Call) (sent bool) {
		first, url := start+i*batch, urls[i%len(urls)]
		end := min(first+batch, r.next)
		if first >= end {
			return false
		}
		request := fmt.Appendf(make([]byte, 0, batch*(r.shape.bodyBytes+256)), `{"QueueUrl":%q,"Entries":[`, url)
		for number := first; number < end; number++ {
			request = fmt.Appendf(request, `{"Id":"%d",`, number)
			if groups > 0 {
				request = fmt.Appendf(request, `"MessageGroupId":"%d",`, start+number%groups)
			}
			if strings.HasSuffix(url, ".fifo") {
				request = fmt.Appendf(request, `"MessageDeduplicationId":"%036d",`, number)
			}
			request = append(r.ledger.appendBody(append(request, `"MessageBody":"`...), number), `"},`...)
		}
		request = append(request[:len(request)-1], "]}"...)
		began := time.Now()
		r.retry("send", func() error {
			_, err := call("SendMessageBatch", request)
			if sent = err == nil; sent {
				r.ledger.acknowledge(first, end-first)
			} else if by := r.shape.limitedBy; by != "" && time.Since(began) > refusedAfter &&
				strings.Contains(err.Error(), by) {
				return nil
			}
			return err
		})
		return sent
	})
}

// receive receives once, checks the bodies, and returns the entries of a batch with the receipt handles.
func (r *backlogRun) receive(call load.Call, url string, visibilitySeconds int) (entries []object) {
	answer := r.ask(call, "ReceiveMessage", object{"QueueUrl": url, "MaxNumberOfMessages": 10,
		"WaitTimeSeconds": 1 / r.shape.queueCount(r.MaxMemory), "VisibilityTimeout": visibilitySeconds})
	for _, rest := range bytes.Split(answer, []byte(`"Body":"`))[1:] {
		body, _, _ := bytes.Cut(rest, []byte(`"`))
		r.check(r.ledger.arrive(body))
	}
	for i, handle := range load.Handles(answer) {
		entries = append(entries, object{"Id": strconv.Itoa(i), "ReceiptHandle": handle})
	}
	return entries
}

// until lets the clients call do until left returns 0. It fails the run if the result of left stops changing.
func (r *backlogRun) until(what string, left func() int, do func(i int, call load.Call)) {
	var mu sync.Mutex // guards last and changed
	last, changed := 0, time.Now()
	r.each(func(i int, call load.Call) bool {
		mu.Lock()
		now := left()
		if now != last {
			last, changed = now, time.Now()
		} else if now > 0 && time.Since(changed) > r.Patience {
			r.fail(fmt.Errorf("%s: %d messages are left for %v", what, now, r.Patience))
		}
		mu.Unlock()
		if now > 0 {
			do(i, call)
		}
		return now > 0
	})
}

func (r *backlogRun) missing() int { return r.ledger.missing(0) }

// consume receives and deletes until the messages from a number on have arrived.
func (r *backlogRun) consume(urls []string, from int) {
	r.until("consume", func() int { return r.ledger.missing(from) }, func(i int, call load.Call) {
		url := urls[i%len(urls)]
		if entries := r.receive(call, url, int(r.Patience.Seconds()*2/3)); len(entries) > 0 {
			r.ask(call, "DeleteMessageBatch", object{"QueueUrl": url, "Entries": entries})
		}
	})
}

// drainer returns a function that consumes all messages.
func (r *backlogRun) drainer(urls []string) func() { return func() { r.consume(urls, 0) } }

// hold receives every message, deletes none, and returns the batches.
func (r *backlogRun) hold(url string, visibilitySeconds int) (held [][]object) {
	r.until("receive without deleting", r.missing, func(_ int, call load.Call) {
		if entries := r.receive(call, url, visibilitySeconds); len(entries) > 0 {
			r.mu.Lock()
			defer r.mu.Unlock()
			held = append(held, entries)
		}
	})
	r.ledger.expectAgain()
	return held
}

// release makes received messages visible.
func (r *backlogRun) release(url string, held ...[]object) {
	r.each(func(i int, call load.Call) bool {
		if i < len(held) {
			for _, entry := range held[i] {
				entry["VisibilityTimeout"] = 0
			}
			r.ask(call, "ChangeMessageVisibilityBatch", object{"QueueUrl": url, "Entries": held[i]})
		}
		return i < len(held)
	})
}

// awaitMoves lets the clients call do until a queue has the whole backlog.
func (r *backlogRun) awaitMoves(what, url string, do func(int, load.Call)) {
	const visible = "ApproximateNumberOfMessages"
	var asked time.Time
	var answer struct{ Attributes map[string]json.Number }
	r.until(what, func() int {
		if time.Since(asked) >= retryPause/4 {
			text := r.ask(nil, "GetQueueAttributes", object{"QueueUrl": url, "AttributeNames": []string{visible}})
			r.check(json.Unmarshal(text, &answer))
			asked = time.Now()
		}
		arrived, err := answer.Attributes[visible].Int64()
		r.check(err)
		return r.size - int(arrived)
	}, do)
}

// standBy is the work of a client that only waits.
func standBy(int, load.Call) { time.Sleep(retryPause / 4) }

// delay calls hide, which delays all messages. It returns a function that waits for the delay, and then calls drain.
func (r *backlogRun) delay(hide, drain func()) func() {
	due := time.Now().Add(r.Delay)
	if hide(); time.Now().After(due) {
		r.fail(errors.New("the first messages were due before the last were delayed: raise --delay"))
	}
	return func() {
		r.check(pause(r.ctx, time.Until(due)))
		drain()
	}
}

func (r *backlogRun) delaySeconds() string { return strconv.Itoa(int(r.Delay.Seconds())) }

func (s *shape) batch() int       { return min(10, 1<<20/s.bodyBytes) }
func (s *shape) clientCount() int { return cmp.Or(s.clients, 8) }

func (s *shape) queueCount(memoryMiB int) int { return max(1, s.queues*memoryMiB/64) }
