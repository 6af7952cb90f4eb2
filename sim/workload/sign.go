package workload

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/sign"
)

// Key is an access key of the service.
type Key struct {
	ID, Secret string
	// Token belongs to a key that is valid for a time. It may be empty.
	Token string
	// Region is the one that requests are signed for; empty is us-east-1.
	Region string
	// Unforged says that no request has a wrong signature.
	Unforged bool
}

// forgedChance is the share of answered requests after which an attacker sends the same one, with the id of the access
// key and a signature made with a wrong secret. The service must refuse it.
const forgedChance = 0.02

// sign returns the Authorization header of a request.
func (c *connection) sign(e exchange, now time.Time) string {
	headers := [][2]string{
		{"amz-sdk-invocation-id", e.invocation}, {"amz-sdk-request", e.attempt()},
		{"content-length", strconv.Itoa(len(e.body))}, {"content-type", c.contentType()}, {"host", c.endpoint},
		{"x-amz-date", now.Format(sign.TimeFormat)},
	}
	if c.key.Token != "" {
		headers = append(headers, [2]string{"x-amz-security-token", c.key.Token})
	}
	if c.form == "" {
		headers = append(headers, [2]string{"x-amz-target", targetPrefix + e.action})
	}
	if c.signer == nil {
		c.signer = &sign.Signer{ID: c.key.ID, Secret: c.key.Secret, Region: cmp.Or(c.key.Region, region)}
	}
	signer := c.signer
	if e.forged {
		signer = &sign.Signer{ID: signer.ID, Secret: signer.Secret + "?", Region: signer.Region}
	}
	return signer.Authorization(c.service(), headers, e.body, now)
}

// forge sends a request with a wrong signature now and then. It reports whether the service carried it out.
func (c *client) forge(action string, body []byte, wait time.Duration) bool {
	if c.key == nil || c.key.Unforged || c.random.Float64() >= forgedChance {
		return false
	}
	result, _ := c.try(exchange{action: action, body: body, wait: wait, invocation: c.newInvocation(), try: 1,
		forged: true}, new(reply))
	return result == done
}

// Accepts reports whether the service carries out a request that is signed with a key.
func Accepts(env Env, endpoint string, key *Key) bool {
	_, err := Call(env, "accepts", endpoint, key, "ListQueues", struct{}{}, 0)
	return err == nil
}

// ErrRefused says that the service has answered, and has not carried the request out.
var ErrRefused = errors.New("refused")

// ErrUnknown says that the request may have been carried out, or not.
var ErrUnknown = errors.New("no response says whether the request was executed")

// Call carries out an action on a connection of its own, as an SDK does, and returns the answer. name selects its
// stream of random numbers. wait is how long the service may let it wait on purpose.
func Call(env Env, name, endpoint string, key *Key, action string, request any, wait time.Duration) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode a request: %w", err)
	}
	return newClient(env, randomNow(env, name), endpoint).once(key, action, body, wait)
}

// Call is like the function Call, but Requests and EpisodeMessages count the request. So it may send and receive
// messages before checkers compare the cluster's counts with those of the clients.
//
// repeated is true if an earlier attempt of the request may have had an effect.
func (r *Run) Call(env Env, name, endpoint string, key *Key, action string, request any) (response []byte,
	repeated bool, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, false, fmt.Errorf("encode a request: %w", err)
	}
	c := newClient(env, randomNow(env, name), endpoint)
	c.tried = r.triedUnrecorded
	response, err = c.once(key, action, body, 0)
	return response, c.repeated, err
}

// CallSTS is Call for an action of STS.
func CallSTS(env Env, name, endpoint string, key *Key, form url.Values) ([]byte, error) {
	c := newClient(env, randomNow(env, name), endpoint)
	c.form = "sts"
	return c.once(key, form.Get("Action"), []byte(form.Encode()), 0)
}

// Post sends a form without a signature on a connection of its own, and returns the status and the body of the answer.
// name selects its stream of random numbers. After an error it is not known whether the request was carried out.
func Post(env Env, name, endpoint, form string) (status int, body []byte, err error) {
	c := &connection{env: env, random: randomNow(env, name), endpoint: endpoint, unsigned: true}
	defer c.close()
	if _, err := c.open(); err != nil {
		return 0, nil, err
	}
	return c.do(exchange{body: []byte(form)})
}

// once makes the only request of a client.
func (c *client) once(key *Key, action string, body []byte, wait time.Duration) ([]byte, error) {
	c.key = key
	defer c.close()
	r := c.call(action, body, wait)
	switch {
	case r.outcome == linearizability.OK:
	case r.outcome == linearizability.Failed && r.body != nil:
		return nil, fmt.Errorf("%s: %w: %s %s", action, ErrRefused, r.code, bytes.TrimSpace(r.body))
	case r.outcome == linearizability.Failed:
		return nil, fmt.Errorf("%s: %s", action, r.code)
	default:
		return nil, fmt.Errorf("%s: %w: %s %s", action, ErrUnknown, r.code, r.body)
	}
	return r.body, nil
}
