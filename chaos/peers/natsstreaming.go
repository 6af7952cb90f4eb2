package main

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"chasqui/chaos/bench"
	"chasqui/chaos/load"
)

// natsPrefetch is how many messages a streaming consumer asks for in advance.
const natsPrefetch = 100

// streamingJetStream is JetStream with its fastest kind of consumer: messages arrive before the client asks for them,
// and the server does not confirm acknowledgements. RabbitMQ's consumers have the same contract.
type streamingJetStream struct{ bench.Service }

func startStreamingJetStream(program string, s *servers) (bench.Service, error) {
	service, err := startJetStream(program, s)
	return streamingJetStream{service}, err
}

// Connect implements bench.Service.
func (j streamingJetStream) Connect(queue string, number, batch int, bodies load.Bodies) (load.Client, error) {
	client, err := j.Service.Connect(queue, number, batch, bodies)
	if err != nil {
		return nil, err
	}
	return &streamingClient{natsClient: client.(*natsClient), closed: make(chan struct{})}, nil
}

type streamingClient struct {
	*natsClient
	consuming jetstream.ConsumeContext // nil before the first receive
	received  chan jetstream.Msg
	closed    chan struct{}
}

// Close implements load.Client.
func (c *streamingClient) Close() {
	close(c.closed)
	if c.consuming != nil {
		c.consuming.Stop()
	}
	c.natsClient.Close() // which sends the last acknowledgements
}

// ReceiveDelete implements load.Client.
func (c *streamingClient) ReceiveDelete(arrived func(time.Time)) (int, error) {
	if c.consuming == nil {
		c.received = make(chan jetstream.Msg, c.batch)
		consuming, err := c.consumer.Consume(c.pass, jetstream.PullMaxMessages(natsPrefetch))
		if err != nil {
			return 0, err
		}
		c.consuming = consuming
	}
	return gather(c.received, c.batch, func(message jetstream.Msg) error {
		load.ReadStamp(message.Data(), arrived)
		return message.Ack()
	})
}

func (c *streamingClient) pass(message jetstream.Msg) {
	select {
	case c.received <- message:
	case <-c.closed:
	}
}
