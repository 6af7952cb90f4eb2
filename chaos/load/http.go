package load

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"time"

	"chasqui/sim/sign"
)

// connection is one kept-alive HTTP/1.1 connection to an SQS endpoint.
type connection struct {
	address string
	signer  sign.Signer
	tls     *tls.Config // nil for plain HTTP
	conn    net.Conn
	reader  *bufio.Reader
	body    []byte
	out     []byte
}

// requestTimeout bounds one request; a long poll takes longer on its own account.
const requestTimeout = 10 * time.Second

// bodyMax bounds an answer: ten messages of 1 MiB and their JSON.
const bodyMax = 16 << 20

// call sends one action and returns the answer's body, valid until the next call. After an error the connection is
// closed and the next call dials again.
func (c *connection) call(action string, request []byte) ([]byte, error) {
	body, err := c.roundTrip(action, request)
	_, hasResponse := errors.AsType[*statusError](err)
	if err != nil && !hasResponse {
		c.Close()
	}
	return body, err
}

// Close hangs up.
func (c *connection) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// statusError is an answer other than 200.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("HTTP %d: %s", e.status, e.body) }

func (c *connection) roundTrip(action string, request []byte) ([]byte, error) {
	if err := c.send(action, request); err != nil {
		return nil, err
	}
	return c.read()
}

// send writes a request, which must be answered within requestTimeout.
func (c *connection) send(action string, request []byte) error {
	if c.conn == nil {
		conn, err := net.DialTimeout("tcp", c.address, requestTimeout)
		if err != nil {
			return err
		}
		if c.tls != nil {
			conn = tls.Client(conn, c.tls)
		}
		c.conn, c.reader = conn, bufio.NewReaderSize(conn, 64<<10)
	}
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	c.out = append(c.out[:0], "POST / HTTP/1.1\r\nHost: "...)
	c.out = append(c.out, c.address...)
	now := time.Now()
	date := now.UTC().Format(sign.TimeFormat)
	signed := [][2]string{{"host", c.address}, {"x-amz-date", date}, {"x-amz-target", "AmazonSQS." + action}}
	service, kind := "sqs", "application/x-amz-json-1.0"
	if bytes.HasPrefix(request, []byte("Action=")) {
		service, kind, signed = "sns", formType, signed[:2]
	} else if bytes.HasPrefix(request, []byte(sqsVersion)) {
		kind, signed = formType, signed[:2]
	}
	headers := [][2]string{{"Content-Type", kind},
		{"Authorization", c.signer.Authorization(service, signed, request, now)}}
	for _, header := range append(headers, signed[1:]...) {
		c.out = append(append(append(append(c.out, "\r\n"...), header[0]...), ": "...), header[1]...)
	}
	c.out = append(c.out, "\r\nContent-Length: "...)
	c.out = strconv.AppendInt(c.out, int64(len(request)), 10)
	c.out = append(append(c.out, "\r\n\r\n"...), request...)
	_, err := c.conn.Write(c.out)
	return err
}

var errAnswer = errors.New("answer is not HTTP")

func (c *connection) read() ([]byte, error) {
	line, err := c.reader.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return nil, errAnswer
	}
	status, err := strconv.Atoi(string(line[9:12]))
	if err != nil {
		return nil, errAnswer
	}
	length := -1
	for {
		line, err := c.reader.ReadSlice('\n')
		if err != nil {
			return nil, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		if textproto.CanonicalMIMEHeaderKey(string(name)) == "Content-Length" {
			if length, err = strconv.Atoi(string(bytes.TrimSpace(value))); err != nil {
				return nil, errAnswer
			}
		}
	}
	if length < 0 || length > bodyMax {
		return nil, fmt.Errorf("%w: content length %d", errAnswer, length)
	}
	if cap(c.body) < length {
		c.body = make([]byte, length)
	}
	c.body = c.body[:length]
	if _, err := io.ReadFull(c.reader, c.body); err != nil {
		return nil, err
	}
	if status != 200 {
		return nil, &statusError{status: status, body: string(c.body)}
	}
	return c.body, nil
}
