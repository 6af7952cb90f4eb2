package frontend

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
)

// This file reads the body of a request. A large body passes two turnstiles, which are fair queues that limit the bytes
// in progress. It passes s.uploadTurnstile before it is read, which bounds memory. It passes s.cpuTurnstile after it is
// read, which bounds CPU time.
//
// While a body arrives, its bytes count against the server's memory budget. If the budget is used up, the server may
// evict (close) the connection.

// readBody reads a request's body. It then makes a large request wait for its turn to use the CPU, so that verifying
// and encrypting large messages does not starve small requests.
func (s *Server) readBody(c *caller, r *http.Request) ([]byte, error) {
	if r.ContentLength > protocol.BodyBytesMax {
		return nil, errBodyTooLarge
	}
	size := int(r.ContentLength)
	if size < 0 { // a chunked body, whose length is not known before its end
		size = protocol.BodyBytesMax + 1 // one more byte shows that the body is too large
	}
	conn := connectionOf(r)
	if s.awaitUpload(c, r, conn) != nil {
		return nil, apierror.ErrOverloaded
	}

	pieces, bytesRead, err := s.buffers.read(r.Body, size)
	wasEvicted := !conn.markRequestRead()
	readFailed := err != nil && !errors.Is(err, io.EOF)
	switch {
	case wasEvicted:
		return nil, apierror.ErrOverloaded
	case bytesRead > protocol.BodyBytesMax:
		return nil, errBodyTooLarge
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, errBodyTooSlow
	case readFailed || bytesRead < int(r.ContentLength):
		return nil, errBodyUnreadable
	}
	body := s.buffers.join(pieces)

	// The turnstile shares its turns fairly among addresses, then among access keys, and then among queues.
	fairnessKeys := func() (address, keyID, target string) {
		return c.address(), c.claimedKeyID, r.URL.Path + guessQueue(body)
	}
	if s.cpuTurnstile.Pass(r.Context(), bytesRead, fairnessKeys) != nil {
		return nil, apierror.ErrOverloaded
	}
	return body, nil
}

// uploadBytesMin is the size from which a body is left in the kernel's socket buffer until there is memory for all of
// it.
const uploadBytesMin = 128 << 10

// awaitUpload blocks until a large body may be read. If hundreds of such bodies were read at once, their first halves
// would use up the memory budget (Config.MaxHeldBytes), and all would be dropped before any is complete. A slow client
// soon loses its turn.
func (s *Server) awaitUpload(c *caller, r *http.Request, conn *connection) error {
	if r.ContentLength < uploadBytesMin {
		return nil
	}
	resume := conn.suspendReading() // the client must not count as slow while the server makes it wait
	defer resume()
	fairnessKeys := func() (address, keyID, target string) { return c.address(), c.claimedKeyID, r.URL.Path }
	return s.uploadTurnstile.Pass(r.Context(), int(r.ContentLength), fairnessKeys)
}

// guessedBytesMax bounds the result of guessQueue. It exceeds the length of a queue URL.
const guessedBytesMax = 512

// guessQueue returns the text after the first QueueUrl or TopicArn in a body, without parsing the body. The turnstile
// uses it to tell queues apart. A wrong guess only changes the order among the requests of one sender.
func guessQueue(body []byte) string {
	for _, name := range []string{`"QueueUrl"`, "QueueUrl=", "TopicArn="} {
		if _, rest, ok := bytes.Cut(body, []byte(name)); ok {
			rest = rest[:min(len(rest), guessedBytesMax)]
			if end := bytes.IndexAny(rest, ",&}"); end >= 0 {
				rest = rest[:end]
			}
			return string(rest)
		}
	}
	return ""
}
