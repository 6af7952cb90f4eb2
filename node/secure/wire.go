package secure

import (
	"bufio"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

const (
	// wireReadBytes is how many encrypted bytes are read at once, and wireWriteBytes how many bytes are encrypted for one
	// write.
	wireReadBytes, wireWriteBytes = 64 << 10, 128 << 10
	// tlsRecordBytes is the most plaintext that one record has.
	tlsRecordBytes = 16 << 10
)

// wire buffers the connection under TLS, which would otherwise read each record with two system calls, and write it
// with one that wakes the peer.
type wire struct {
	net.Conn
	reader *bufio.Reader
	// more says that another record follows at once.
	more atomic.Bool
	// held has the records that are not yet written, or is nil. It needs no lock, because TLS serializes its writes.
	held *[]byte
}

// heldBuffers spares idle connections a buffer of their own.
var heldBuffers = sync.Pool{New: func() any { return new([]byte) }}

func newWire(raw net.Conn) *wire {
	return &wire{Conn: raw, reader: bufio.NewReaderSize(raw, wireReadBytes)}
}

// Read reads encrypted bytes.
func (w *wire) Read(p []byte) (int, error) { return w.reader.Read(p) }

// Write holds a record back if more follow. Otherwise it writes all records.
func (w *wire) Write(record []byte) (int, error) {
	more := w.more.Load()
	if w.held == nil {
		if !more {
			return w.Conn.Write(record)
		}
		w.held = heldBuffers.Get().(*[]byte)
	}
	if *w.held = append(*w.held, record...); more {
		return len(record), nil
	}
	n, err := w.Conn.Write(*w.held)
	unwritten := len(*w.held) - n
	*w.held = (*w.held)[:0]
	heldBuffers.Put(w.held)
	w.held = nil
	return max(0, len(record)-unwritten), err
}

// tlsStream is TLS on a wire.
type tlsStream struct {
	*tls.Conn
	writing sync.Mutex
}

// Write sends the records of each wireWriteBytes together. After an error the peer may have got more than n bytes.
func (s *tlsStream) Write(p []byte) (n int, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	w := s.NetConn().(*wire)
	for n < len(p) {
		piece := p[n:min(len(p), n+wireWriteBytes)]
		last := (len(piece) - 1) / tlsRecordBytes * tlsRecordBytes
		if last > 0 {
			w.more.Store(true)
			_, err = s.Conn.Write(piece[:last])
			w.more.Store(false)
		}
		if err == nil {
			_, err = s.Conn.Write(piece[last:])
		}
		if err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}
