package rpc

import (
	"fmt"
	"time"
)

// ErrorMessageBytesMax is how much of a RemoteError's message is sent; the rest is truncated.
const ErrorMessageBytesMax = 4096

// Config holds the limits of a Client or a Server. All limits are per connection unless their comment says otherwise.
type Config struct {
	// MaxFrameBytes is the largest frame, header included, that is sent or accepted. Default 16 MiB + 64 KiB: the
	// largest replication batch and room for its header.
	MaxFrameBytes int
	// MaxPendingBytes bounds the write buffer: the frames that wait to be written. A client's call that exceeds it
	// fails with ErrNotSent. A server stops reading requests while the buffer is half full. It closes the connection
	// when its responses overflow the buffer, because the peer is not reading them. Responses of Call.ReplyWhenRoom do
	// not count while they are deferred. Default 64 MiB.
	MaxPendingBytes int

	// JoinWrites makes a connection send each batch of frames in a single Write, copying parts of less than 128 KiB to
	// do so. Use it for connections without vectored writes, such as TLS. Default off.
	JoinWrites bool

	// MaxInFlightPerConnection is how many Handle functions run at once for one connection of a Server. Further
	// requests are left unread (back-pressure on the client's writes), inline ones behind them too. Default 1024.
	MaxInFlightPerConnection int
	// MaxUnanswered is how many calls of one connection a Server holds without a response, inline handlers' included; a
	// call above it is rejected with CodeOverloaded. A Client holds no more calls than that on one connection either,
	// and fails further ones with ErrNotSent. Default 65536.
	MaxUnanswered int
	// MaxConnections is how many connections a Server accepts, and how many addresses a Client keeps connections to.
	// Default 4096.
	MaxConnections int

	// DialTimeout bounds a dial together with the handshake. Default 1 s.
	DialTimeout time.Duration
	// BackoffMin and BackoffMax bound the wait after a failed dial. The wait doubles with each failure, and a random
	// part of up to one half is taken off. Calls in that time fail at once with ErrNotSent. Default 20 ms and 500 ms.
	BackoffMin, BackoffMax time.Duration
	// PingInterval is the longest silence of either end: an end that has written nothing for that long sends a ping. If
	// no byte arrives for SilentPings intervals, the connection counts as dead. Both ends must have the same value.
	// Default 1 s.
	PingInterval time.Duration
	// WriteTimeout is how long one write may be stuck although the peer is alive, rounded up to whole ping intervals.
	// It must exceed the longest time that handlers may run, because a server under back-pressure does not read for
	// that long. Default 30 s.
	WriteTimeout time.Duration
	// IdleTimeout is how long a Client keeps a connection that has no calls. Default 5 min.
	IdleTimeout time.Duration

	// Describe returns the metric labels of a method for a Client: its name and the role of the called hosts. waits
	// marks a long poll, whose timeout does not count as a failure. Default nil: the Client records no metrics.
	Describe func(m Method) (name, peerRole string, waits bool)
}

// SilentPings is how many ping intervals without a byte make a connection dead.
const SilentPings = 3

// DefaultConfig returns the defaults named at the fields of Config.
func DefaultConfig() Config {
	return Config{
		MaxFrameBytes:            16<<20 + 64<<10,
		MaxPendingBytes:          64 << 20,
		MaxInFlightPerConnection: 1024,
		MaxUnanswered:            65536,
		MaxConnections:           4096,
		DialTimeout:              time.Second,
		BackoffMin:               20 * time.Millisecond,
		BackoffMax:               500 * time.Millisecond,
		PingInterval:             time.Second,
		WriteTimeout:             30 * time.Second,
		IdleTimeout:              5 * time.Minute,
	}
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	switch {
	case c.MaxFrameBytes < headerBytes+ErrorMessageBytesMax || c.MaxFrameBytes > 1<<30:
		return fmt.Errorf("rpc: MaxFrameBytes %d is not in [%d, 1 GiB]", c.MaxFrameBytes, headerBytes+ErrorMessageBytesMax)
	case c.MaxPendingBytes < c.MaxFrameBytes:
		return fmt.Errorf("rpc: MaxPendingBytes %d is below MaxFrameBytes %d", c.MaxPendingBytes, c.MaxFrameBytes)
	case c.MaxInFlightPerConnection < 1 || c.MaxUnanswered < 1 || c.MaxConnections < 1:
		return fmt.Errorf("rpc: MaxInFlightPerConnection %d, MaxUnanswered %d, MaxConnections %d must be at least 1",
			c.MaxInFlightPerConnection, c.MaxUnanswered, c.MaxConnections)
	case c.DialTimeout <= 0 || c.PingInterval <= 0 || c.WriteTimeout <= 0 || c.IdleTimeout <= 0:
		return fmt.Errorf("rpc: DialTimeout %s, PingInterval %s, WriteTimeout %s, IdleTimeout %s must be positive",
			c.DialTimeout, c.PingInterval, c.WriteTimeout, c.IdleTimeout)
	case c.BackoffMin <= 0 || c.BackoffMax < c.BackoffMin:
		return fmt.Errorf("rpc: backoff from %s to %s is not a range", c.BackoffMin, c.BackoffMax)
	}
	return nil
}

// ticks returns how many ping intervals d takes, rounded up.
func (c Config) ticks(d time.Duration) int {
	return int((d + c.PingInterval - 1) / c.PingInterval)
}
