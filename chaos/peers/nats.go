package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"chasqui/chaos/bench"
	"chasqui/chaos/load"
)

// natsConfig is for one of three servers, which sync a message before they acknowledge it.
const natsConfig = `
server_name: "server-%d"
listen: "%s"
jetstream { store_dir: "%s", sync_interval: always }
cluster { name: peers, listen: "%s", routes: [ %s ] }
`

// jetStream is a cluster of NATS with streams of three replicas.
type jetStream struct {
	*servers
	addresses  []string
	connection *nats.Conn // that makes the streams
	admin      jetstream.JetStream
}

func startJetStream(program string, s *servers) (bench.Service, error) {
	free, err := addresses(2 * hosts)
	if err != nil {
		return nil, err
	}
	j := &jetStream{servers: s, addresses: free[:hosts]}
	routes := free[hosts:]
	s.internal = routes
	for i := range hosts {
		config := filepath.Join(s.dir, fmt.Sprintf("server-%d.conf", i))
		text := fmt.Sprintf(natsConfig, i, j.addresses[i], filepath.Join(s.dir, fmt.Sprint(i)), routes[i],
			`"nats://`+strings.Join(routes, `", "nats://`)+`"`)
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		if err := s.start(nil, program, "-c", config); err != nil {
			return nil, err
		}
	}
	err = s.awaitReady(func() (err error) {
		j.connection, err = nats.Connect(j.addresses[0])
		return err
	})
	if err != nil {
		return nil, err
	}
	if j.admin, err = jetstream.New(j.connection); err != nil {
		return nil, err
	}
	return j, s.awaitReady(func() error { return j.CreateQueue("ready") })
}

// Stop implements bench.Service.
func (j *jetStream) Stop() {
	j.connection.Close()
	j.servers.Stop()
}

// CreateQueue implements bench.Service. All clients of a queue share a consumer.
func (j *jetStream) CreateQueue(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	stream, err := j.admin.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: name, Subjects: []string{name}, Retention: jetstream.WorkQueuePolicy, Replicas: hosts,
	})
	if err != nil {
		return err
	}
	_, err = stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: name, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1,
	})
	return err
}

// Folder implements bench.Recoverer.
func (j *jetStream) Folder() string { return filepath.Join(j.dir, fmt.Sprint(hosts-1)) }

// LoseDisk implements bench.Recoverer.
func (j *jetStream) LoseDisk() error { return os.RemoveAll(j.Folder()) }

// CheckWhole implements bench.Recoverer.
func (j *jetStream) CheckWhole(queue string) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	stream, err := j.admin.Stream(ctx, queue)
	if err != nil {
		return err
	}
	for _, replica := range stream.CachedInfo().Cluster.Replicas {
		if !replica.Current || replica.Lag > 0 {
			return fmt.Errorf("%s is behind", replica.Name)
		}
	}
	return nil
}

// Connect implements bench.Service.
func (j *jetStream) Connect(queue string, number, batch int, bodies load.Bodies) (load.Client, error) {
	connection, err := nats.Connect(j.addresses[number%hosts])
	if err != nil {
		return nil, err
	}
	c := &natsClient{connection: connection, queue: queue, batch: batch, bodies: bodies.Source(number)}
	c.sending = make([][]byte, batch)
	if c.stream, err = jetstream.New(connection); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	c.consumer, err = c.stream.Consumer(ctx, queue, queue)
	return c, err
}

type natsClient struct {
	connection *nats.Conn
	stream     jetstream.JetStream
	consumer   jetstream.Consumer
	queue      string
	batch      int
	bodies     *load.Source
	sending    [][]byte // the bodies of the latest batch, whose memory the next one reuses
	kept       []jetstream.Msg
}

func (c *natsClient) Close() {
	for _, message := range c.kept {
		_ = message.Nak() // otherwise it returns after its timeout
	}
	c.connection.Close()
}

// Keep implements bench.Keeper.
func (c *natsClient) Keep() (int, error) {
	received, err := c.consumer.Fetch(c.batch, jetstream.FetchMaxWait(receiveWait))
	if err != nil {
		return 0, err
	}
	before := len(c.kept)
	for message := range received.Messages() {
		c.kept = append(c.kept, message)
	}
	return len(c.kept) - before, received.Error()
}

// Send implements load.Client.
func (c *natsClient) Send(due time.Time) (int, error) {
	var sent []jetstream.PubAckFuture
	for i := range c.batch {
		c.sending[i] = c.bodies.Append(c.sending[i][:0], due)
		one, err := c.stream.PublishAsync(c.queue, c.sending[i])
		if err != nil {
			return 0, err
		}
		sent = append(sent, one)
	}
	timeout := time.After(requestTimeout)
	for _, one := range sent {
		select {
		case <-one.Ok():
		case err := <-one.Err():
			return 0, err
		case <-timeout:
			return 0, context.DeadlineExceeded
		}
	}
	return c.batch, nil
}

// ReceiveDelete implements load.Client. The server confirms each acknowledgement, as SQS does a delete.
func (c *natsClient) ReceiveDelete(arrived func(time.Time)) (int, error) {
	received, err := c.consumer.Fetch(c.batch, jetstream.FetchMaxWait(receiveWait))
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	acknowledged := make(chan error, c.batch)
	count := 0
	for message := range received.Messages() {
		count++
		load.ReadStamp(message.Data(), arrived)
		go func() { acknowledged <- message.DoubleAck(ctx) }()
	}
	err = received.Error()
	for range count {
		err = errors.Join(err, <-acknowledged)
	}
	if err != nil {
		return 0, err
	}
	return count, nil
}
