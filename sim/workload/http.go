package workload

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/sim/sign"
)

// Limits of one try.
const (
	dialTimeout   = 2 * time.Second
	answerTimeout = 7 * time.Second // a frontend gives up after 5 s; a long poll adds its wait
	answerMax     = 16 << 20        // ten messages of 1 MiB and their JSON, in bytes
)

// When a connection is not used again, and addresses are looked up again.
const (
	idleMax     = 30 * time.Second // servers close connections that are idle for longer
	lookupMax   = 5 * time.Second
	leaveChance = 0.01 // a connection is left for another at any request, so that balancers see new ones
)

// connection is a kept-alive HTTP/1.1 connection to the endpoint, dialled when it is needed.
type connection struct {
	env      Env
	random   *rand.Rand
	endpoint string       // name, which is also the Host of requests
	key      *Key         // that signs requests; nil if they only look signed
	signer   *sign.Signer // made with the first request
	// form is the service of the next request if that is a form, as for SNS and STS.
	form string
	// webhook is the next request, if it has no signature and only says what to post and where.
	webhook *webhook
	// link is the path and the query of the next request, if that is a GET without a signature.
	link string
	// unsigned says that the only request is a form without a signature.
	unsigned bool

	addresses  []string
	lookedUpAt time.Duration
	tried      []string // the addresses that have failed since the last successful dial

	conn   net.Conn // nil if there is none
	reader *bufio.Reader
	usedAt time.Duration
	out    []byte
	// requestID is the id that the service gave the latest request that it answered.
	requestID string
}

// exchange is one try of a request.
type exchange struct {
	action     string
	body       []byte
	invocation string // the same for all tries of a request
	forged     bool   // signed with a wrong secret
	try        int    // from 1
	wait       time.Duration
}

// open makes sure that there is a connection. dialled says that it is a new one.
func (c *connection) open() (dialled bool, err error) {
	if c.conn != nil && (c.env.Now()-c.usedAt > idleMax || c.random.Float64() < leaveChance) {
		c.close()
	}
	if c.conn != nil {
		return false, nil
	}
	if now := c.env.Now(); c.addresses == nil || now-c.lookedUpAt > lookupMax {
		addresses, err := c.env.Lookup(c.endpoint)
		if err != nil {
			return false, fmt.Errorf("look up %s: %w", c.endpoint, err)
		}
		if len(addresses) == 0 {
			return false, fmt.Errorf("look up %s: no addresses", c.endpoint)
		}
		c.addresses, c.lookedUpAt = addresses, now
	}
	address := c.nextAddress()
	conn, err := c.env.Dial(address, dialTimeout)
	if err != nil {
		c.addresses, c.tried = nil, append(c.tried, address)
		return true, fmt.Errorf("dial %s: %w", address, err)
	}
	c.conn, c.reader, c.tried = conn, bufio.NewReader(conn), nil
	return true, nil
}

// nextAddress draws an address. Like an SDK, a client tries all records of a name before it repeats a failed address.
func (c *connection) nextAddress() string {
	left := slices.DeleteFunc(slices.Clone(c.addresses), func(a string) bool { return slices.Contains(c.tried, a) })
	if len(left) == 0 {
		left, c.tried = c.addresses, nil
	}
	return left[c.random.IntN(len(left))]
}

// close drops the connection. What its closing says does not matter: nothing more is expected of it.
func (c *connection) close() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn, c.reader = nil, nil
	}
}

// do sends a request on the open connection and reads the answer. After an error the connection is closed, and
// it is not known whether the request was carried out.
func (c *connection) do(e exchange) (status int, body []byte, err error) {
	status, body, keep, err := c.roundTrip(e)
	if err != nil || !keep {
		c.close()
	}
	c.usedAt = c.env.Now()
	return status, body, err
}

func (c *connection) roundTrip(e exchange) (status int, body []byte, keep bool, err error) {
	if err := c.conn.SetDeadline(c.env.Time().Add(answerTimeout + e.wait)); err != nil {
		return 0, nil, false, fmt.Errorf("set deadline: %w", err)
	}
	c.out = append(c.appendHeader(c.out[:0], e), e.body...)
	if _, err := c.conn.Write(c.out); err != nil {
		return 0, nil, false, fmt.Errorf("send request: %w", err)
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, nil, false, fmt.Errorf("read response: %w", err)
	}
	body, err = io.ReadAll(io.LimitReader(response.Body, answerMax+1))
	if err != nil {
		return 0, nil, false, fmt.Errorf("read response: %w", err)
	}
	if len(body) > answerMax {
		return 0, nil, false, fmt.Errorf("read response: longer than %d bytes", answerMax)
	}
	c.requestID = response.Header.Get("X-Amzn-Requestid")
	return response.StatusCode, body, !response.Close, nil
}

// The clients' identity: an access key as AWS shows them in examples, and a region.
const (
	accessKey = "AKIAIOSFODNN7EXAMPLE"
	region    = "us-east-1"
	// account is the one that the service takes callers for whose access key does not tell.
	account = "000000000000"
)

// appendHeader appends the header of a request, as an SDK writes it.
func (c *connection) appendHeader(b []byte, e exchange) []byte {
	if c.webhook != nil {
		return c.webhook.appendHeader(b, c.endpoint, e, c.env.Time())
	}
	if c.unsigned {
		return fmt.Appendf(b, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Type: application/x-www-form-urlencoded\r\n"+
			"Content-Length: %d\r\nConnection: close\r\n\r\n", c.endpoint, len(e.body))
	}
	if c.link != "" {
		b = fmt.Appendf(b, "GET %s HTTP/1.1\r\nHost: %s\r\n", c.link, c.endpoint)
		if strings.HasPrefix(c.link, "/?") { // somebody clicks on it in a web page
			b = append(b, "Sec-Fetch-Site: cross-site\r\n"...)
		}
		return append(b, "\r\n"...)
	}
	now := c.env.Time().UTC()
	b = append(b, "POST / HTTP/1.1\r\nHost: "...)
	b = append(b, c.endpoint...)
	b = append(b, "\r\nUser-Agent: aws-sdk-go-v2/1.47.7 os/linux lang/go#1.26 api/sqs#1.52.10\r\nContent-Length: "...)
	b = strconv.AppendInt(b, int64(len(e.body)), 10)
	b = append(b, "\r\nAmz-Sdk-Invocation-Id: "...)
	b = append(b, e.invocation...)
	b = append(b, "\r\nAmz-Sdk-Request: "...)
	b = append(b, e.attempt()...)
	b = append(b, "\r\nAuthorization: "...)
	if c.key != nil {
		b = append(b, c.sign(e, now)...)
	} else {
		b = c.appendForm(b, now)
	}
	b = append(b, "\r\nContent-Type: "...)
	b = append(b, c.contentType()...)
	b = append(b, "\r\nX-Amz-Date: "...)
	b = now.AppendFormat(b, "20060102T150405Z")
	if c.key != nil && c.key.Token != "" {
		b = append(b, "\r\nX-Amz-Security-Token: "...)
		b = append(b, c.key.Token...)
	}
	if c.form == "" {
		b = append(b, "\r\nX-Amz-Target: "+targetPrefix...)
		b = append(b, e.action...)
	}
	return append(b, "\r\nAccept-Encoding: identity\r\n\r\n"...)
}

const targetPrefix = "AmazonSQS."

func (c *connection) contentType() string {
	if c.form != "" {
		return "application/x-www-form-urlencoded; charset=utf-8"
	}
	return "application/x-amz-json-1.0"
}

// service is the name of the service in signatures.
func (c *connection) service() string { return cmp.Or(c.form, "sqs") }

// attempt is what an SDK says of a try.
func (e *exchange) attempt() string { return fmt.Sprintf("attempt=%d; max=%d", e.try, TriesMax) }

// appendForm appends what has the form of a signature.
func (c *connection) appendForm(b []byte, now time.Time) []byte {
	b = append(b, "AWS4-HMAC-SHA256 Credential="+accessKey+"/"...)
	b = now.AppendFormat(b, "20060102")
	b = append(b, "/"+region+"/"+c.service()+"/aws4_request, SignedHeaders=amz-sdk-invocation-id;amz-sdk-request;"+
		"content-length;content-type;host;x-amz-date"...)
	if c.form == "" {
		b = append(b, ";x-amz-target"...)
	}
	b = append(b, ", Signature="...)
	for range 4 {
		b = fmt.Appendf(b, "%016x", c.random.Uint64())
	}
	return b
}
