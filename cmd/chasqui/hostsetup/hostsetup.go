// Package hostsetup asks a process how it is set up, for "chasqui check". Heartbeats do not carry these facts, because
// no host acts on them.
package hostsetup

import (
	"context"
	"math"
	"time"

	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Method is the RPC method of the question. Its request is empty.
const Method rpc.Method = 121

// textBytesMax bounds each text of a Setup.
const textBytesMax = 512

// Setup is the answer of a process.
type Setup struct {
	ID string
	// Now is the time of the host's clock, and Scraped when /metrics was last read, or the zero time.
	Now, Scraped time.Time
	// OpenFilesMax is the limit of the process, or 0 if it has none.
	OpenFilesMax int
	// MeanSync is the average duration of the journal's syncs since the start, or 0 without a journal.
	MeanSync time.Duration
	// RootKeyFile is true if the data folder has the file with the first access key.
	RootKeyFile bool
	Frontend
}

// Frontend says how a process serves clients. It is empty unless a frontend has started.
type Frontend struct {
	// Endpoint is the URL for clients.
	Endpoint string
	// Plain is a TCP address with plain HTTP, or "". It is a loopback address only if all such addresses are.
	Plain                     string
	NeedsKey, BehindHTTPProxy bool
	HasKeyring                bool
	// Console is how browsers reach the web console.
	Console Transport
}

// Transport says how a service is protected on its way from other machines.
type Transport uint8

// The transports. The numbers are part of the RPC.
const (
	TransportLocal Transport = 1 // the service is disabled, or has a loopback address
	TransportTLS   Transport = 2
	TransportProxy Transport = 3 // plain HTTP, from an HTTP proxy
	TransportPlain Transport = 4
)

// Fields implements msgpack.Record.
func (s *Setup) Fields(f *msgpack.Fields) {
	f.Begin(12)
	f.Cut(&s.ID, textBytesMax)
	f.Time(&s.Now)
	f.Time(&s.Scraped)
	f.Int(&s.OpenFilesMax)
	f.Duration(&s.MeanSync, time.Microsecond)
	f.Bool(&s.RootKeyFile)
	f.Cut(&s.Endpoint, textBytesMax)
	f.Cut(&s.Plain, textBytesMax)
	f.Bool(&s.NeedsKey)
	f.Bool(&s.BehindHTTPProxy)
	f.Bool(&s.HasKeyring)
	f.Number(&s.Console, math.MaxUint8)
}

// Serve makes server answer the question. describe may be called concurrently.
func Serve(server *rpc.Server, describe func() (*Setup, error)) {
	server.Handle(Method, func(call *rpc.Call) {
		setup, err := describe()
		if err != nil {
			call.Fail(err)
			return
		}
		call.Reply(msgpack.EncodeFor(call.CallerLevel(), setup))
	})
}

// Ask asks the process at an RPC address. The caller must be an operator.
func Ask(ctx context.Context, client *rpc.Client, address string) (setup Setup, err error) {
	body, err := client.Call(ctx, address, Method, nil)
	if err != nil {
		return Setup{}, err
	}
	if err := msgpack.Decode(body, &setup); err != nil {
		return Setup{}, rpc.Unreadable(client, err)
	}
	return setup, nil
}
