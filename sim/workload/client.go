package workload

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"chasqui/linearizability"
)

// TriesMax is how often a client sends a request at most, including its retries.
const TriesMax = 4

// How long a client waits before a retry, as SDKs do.
const (
	backoffFirst = 100 * time.Millisecond
	backoffMost  = 2 * time.Second
)

// client makes requests for one thread: one at a time, on one connection, each tried again when that may help.
type client struct {
	connection
	// tried is told of each try of a request that got to a server, and whether it was answered with success.
	tried func(action string, succeeded bool)
	// doubts is told when a try that may have been carried out is followed by another. It may be nil.
	doubts func()
	// leaves says that a request is tried again on another connection.
	leaves bool
	// single says that no request is tried again.
	single bool
	// repeated says that a request has been tried again after an attempt with an unknown outcome.
	repeated bool
}

func newClient(env Env, random *rand.Rand, endpoint string) *client {
	return &client{
		connection: connection{env: env, random: random, endpoint: endpoint},
		tried:      func(string, bool) {},
	}
}

// randomNow returns the random numbers of a client that makes few requests. A later client of the same name gets
// others, or it would choose the same machine again and again.
func randomNow(env Env, name string) *rand.Rand { return env.Random(fmt.Sprint(name, "/", env.Now())) }

// reply is what came of a request, all tries together.
type reply struct {
	// outcome is OK if the last try was answered with success. It is Failed only if no try can have had an effect.
	outcome linearizability.Outcome
	// doubtful says that some try but the last may have been carried out, now or later, without us being told.
	doubtful bool
	body     []byte // of the last answer
	id       string // that the service gave the request, with success
	code     string // why it did not succeed: the service's error code, or words of our own
	tries    int    // without those that certainly had no effect and were followed by another
	dials    int
}

// effect is what is known of one try.
type effect int

const (
	none  effect = iota // it was certainly not carried out
	done                // it was
	maybe               // no answer, or an answer that leaves it open
)

// call makes a request. wait is how long the service may let it wait on purpose.
func (c *client) call(action string, body []byte, wait time.Duration) reply {
	e := exchange{action: action, body: body, wait: wait, invocation: c.newInvocation()}
	var r reply
	for {
		e.try++
		r.tries++
		result, again := c.try(e, &r)
		switch {
		case result == done:
			r.outcome = linearizability.OK
			return r
		case again && e.try < TriesMax && !c.single:
			if result == maybe {
				c.repeated = true
				r.doubtful = true
				if c.doubts != nil {
					c.doubts()
				}
			}
			if result == none {
				r.tries--
			}
			if c.leaves {
				c.close()
			}
			c.env.Sleep(c.backoff(e.try))
		case result == none && !r.doubtful:
			r.outcome = linearizability.Failed
			return r
		default:
			r.outcome = linearizability.Unknown
			return r
		}
	}
}

// try makes one try and says whether another may help.
func (c *client) try(e exchange, r *reply) (result effect, again bool) {
	dialled, err := c.open()
	if dialled {
		r.dials++
	}
	if err != nil {
		r.code = err.Error()
		return none, true
	}
	status, body, err := c.do(e)
	// Frontends count a batch of which entries have failed by the first failure.
	c.tried(e.action, err == nil && status == http.StatusOK && !bytes.Contains(body, []byte(`"Failed":[{`)))
	if err != nil {
		r.code = err.Error()
		return maybe, true
	}
	r.body = body
	switch {
	case status >= 200 && status < 300:
		r.code, r.id = "", c.requestID
		return done, false
	case status >= 400 && status < 500:
		r.code = errorCode(status, body)
		if IsOutOfTime(body) { // the next try may reach another frontend
			c.close()
			return none, true
		}
		return none, status == 429 || throttled[r.code]
	case bytes.Contains(body, []byte(notCarriedOut)):
		r.code = errorCode(status, body)
		return none, true
	default:
		r.code = errorCode(status, body)
		return maybe, true
	}
}

// IsOutOfTime reports whether an answer refuses the time of a signature.
func IsOutOfTime(body []byte) bool {
	return bytes.Contains(body, []byte("Signature expired: ")) ||
		bytes.Contains(body, []byte("Signature not yet current: "))
}

// notCarriedOut is in the message of an error of status 503 if the request had no effect.
const notCarriedOut = "not carried out"

// throttled are the error codes of status 4xx that a client is meant to retry.
var throttled = map[string]bool{"RequestThrottled": true, "ThrottlingException": true, "Throttling": true,
	"Throttled": true, "RequestTimeout": true}

// errorCode returns the error code of an answer, or its status if it has none.
func errorCode(status int, body []byte) string {
	if _, code, found := bytes.Cut(body, []byte("<Code>")); found { // SNS answers in XML
		code, _, _ = bytes.Cut(code, []byte("<"))
		return string(code)
	}
	var fault struct {
		Type string `json:"__type"`
	}
	if err := json.Unmarshal(body, &fault); err != nil || fault.Type == "" {
		return fmt.Sprintf("HTTP %d", status)
	}
	return fault.Type[strings.LastIndexByte(fault.Type, '#')+1:]
}

// backoff returns how long to wait after a failed try: exponential, with full jitter.
func (c *client) backoff(try int) time.Duration {
	return time.Duration(c.random.Float64() * float64(min(backoffFirst<<try, backoffMost)))
}

// newInvocation returns a random UUID.
func (c *client) newInvocation() string {
	high, low := c.random.Uint64(), c.random.Uint64()
	return fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x", high>>32, high>>16&0xffff, high&0xfff, low>>48&0x3fff|0x8000,
		low&(1<<48-1))
}
