package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"chasqui/node/real"
	"chasqui/node/rpc"
)

// A server that counts words, and a client that asks it. An error of the handler is an answer; a call that no handler
// can have seen is ErrNotSent, so it is safe to retry on another server.
func Example() {
	const countWords rpc.Method = 1

	host, err := real.New(real.Options{Name: "example", LogLevel: slog.LevelError})
	if err != nil {
		panic(err)
	}
	defer host.Tasks.Stop()
	listener, err := host.Network.Listen("127.0.0.1:0")
	if err != nil {
		panic(err)
	}

	server := rpc.NewServer(host, rpc.DefaultConfig())
	server.Handle(countWords, func(c *rpc.Call) {
		words := len(strings.Fields(string(c.Body())))
		if words == 0 {
			c.Fail(&rpc.RemoteError{Code: 100, Message: "nothing to count"})
			return
		}
		c.Reply(fmt.Append(nil, words))
	})
	host.Tasks.Go("serve", func(context.Context) {
		if err := server.Serve(listener); err != nil {
			panic(err)
		}
	})

	client := rpc.NewClient(host, rpc.DefaultConfig())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	answer, err := client.Call(ctx, listener.Addr().String(), countWords, []byte("handed on from runner to runner"))
	fmt.Println(string(answer), err)

	_, err = client.Call(ctx, listener.Addr().String(), countWords, nil)
	var remote *rpc.RemoteError
	fmt.Println(errors.As(err, &remote), remote.Message)

	client.Close()
	server.Close()
	_, err = client.Call(ctx, listener.Addr().String(), countWords, nil)
	fmt.Println(errors.Is(err, rpc.ErrNotSent))

	// Output:
	// 6 <nil>
	// true nothing to count
	// true
}
