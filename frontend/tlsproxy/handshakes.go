package tlsproxy

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
)

const (
	// handshakesMax bounds the handshakes that are in flight. One more ends the oldest.
	handshakesMax = 1024
	// handshakesEach is how many of them one customer may have.
	handshakesEach = handshakesMax / 16
)

var errHandshakes = errors.New("the client has too many unfinished handshakes")

// handshakes are the connections on which the handshake is in flight. The methods may be called concurrently.
type handshakes struct {
	mu   sync.Mutex // guards open
	open []*handshake
}

type handshake struct {
	conn   net.Conn
	source netip.Prefix
}

// begin notes the beginning of a handshake. The caller must call done at its end.
func (h *handshakes) begin(conn net.Conn, source netip.Prefix) (done func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	each := 0
	for _, other := range h.open {
		if other.source == source {
			each++
		}
	}
	if each >= handshakesEach {
		return nil, errHandshakes
	}
	if len(h.open) >= handshakesMax {
		_ = h.open[0].conn.Close()
		h.open = slices.Delete(h.open, 0, 1)
	}
	begun := &handshake{conn, source}
	h.open = append(h.open, begun)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if i := slices.Index(h.open, begun); i >= 0 {
			h.open = slices.Delete(h.open, i, i+1)
		}
	}, nil
}
