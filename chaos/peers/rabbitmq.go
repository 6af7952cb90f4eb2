package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"chasqui/chaos/bench"
	"chasqui/chaos/load"
)

// rabbitMQ is a cluster of three nodes with quorum queues.
type rabbitMQ struct {
	*servers
	addresses []string
}

func startRabbitMQ(program string, s *servers) (bench.Service, error) {
	free, err := addresses(2*hosts + 1)
	if err != nil {
		return nil, err
	}
	port := func(number int) string {
		_, port, _ := net.SplitHostPort(free[number]) // which has one
		return port
	}
	// The port mapper helps the nodes to find each other. If they started it, it would outlive them.
	environment := []string{"HOME=" + s.dir, "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + port(2*hosts)}
	if err := s.start(environment, "epmd"); err != nil {
		return nil, err
	}
	s.internal = free[hosts : 2*hosts]
	r := &rabbitMQ{servers: s, addresses: free[:hosts]}
	text := "cluster_formation.peer_discovery_backend = classic_config\n"
	for i := range hosts {
		data := filepath.Join(s.dir, rabbitNode(i))
		config := data + ".conf" // without later nodes, for which RabbitMQ 4 would wait
		text += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, rabbitNode(i))
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		err := s.start(append(environment,
			"RUNNING_UNDER_SYSTEMD=true",     // so that the node replaces the script
			"RABBITMQ_SCHEDULER_BIND_TYPE=u", // because the nodes share processors
			"RABBITMQ_NODENAME="+rabbitNode(i), "RABBITMQ_CONFIG_FILE="+config, "RABBITMQ_PID_FILE="+data+".pid",
			"RABBITMQ_MNESIA_BASE="+data, "RABBITMQ_LOG_BASE="+data, "RABBITMQ_ENABLED_PLUGINS_FILE="+data+".plugins",
			"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT="+port(i), "RABBITMQ_DIST_PORT="+port(hosts+i),
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
		), program)
		if err != nil {
			return nil, err
		}
		// Each node joins those before it.
		if err := r.awaitNode(i); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *rabbitMQ) awaitNode(number int) error {
	return r.awaitReady(func() error {
		connection, err := r.dial(number)
		if err != nil {
			return err
		}
		return connection.Close()
	})
}

// tool runs a tool of RabbitMQ against the first node.
func (r *rabbitMQ) tool(name string, words ...string) ([]byte, error) {
	c := exec.Command(filepath.Join(filepath.Dir(r.command[0]), name), append(words, "-q", "-n", rabbitNode(0))...)
	c.Env = append(os.Environ(), r.environment...)
	output, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s%s", c, err, output, exit.Stderr)
	}
	return output, err
}

// Folder implements bench.Recoverer.
func (r *rabbitMQ) Folder() string { return filepath.Join(r.dir, rabbitNode(hosts-1)) }

// LoseDisk implements bench.Recoverer. The cluster must forget a node before the node returns empty.
func (r *rabbitMQ) LoseDisk() error {
	_, err := r.tool("rabbitmqctl", "forget_cluster_node", rabbitNode(hosts-1))
	return errors.Join(err, os.RemoveAll(r.Folder()))
}

// Return implements bench.Recoverer.
func (r *rabbitMQ) Return(lostDisk bool) error {
	if err := errors.Join(r.servers.Return(lostDisk), r.awaitNode(hosts-1)); err != nil {
		return err
	}
	_, err := r.tool("rabbitmq-queues", "grow", rabbitNode(hosts-1), "all")
	return err
}

// CheckWhole implements bench.Recoverer. A new member becomes a voter when it has caught up.
func (r *rabbitMQ) CheckWhole(queue string) error {
	status, err := r.tool("rabbitmq-queues", "quorum_status", queue, "--formatter", "json")
	if err == nil && bytes.Count(status, []byte(`"voter"`)) < hosts {
		err = fmt.Errorf("a member does not vote yet: %s", status)
	}
	return err
}

func rabbitNode(number int) string { return fmt.Sprintf("peer%d@localhost", number) }

func (r *rabbitMQ) dial(number int) (*amqp.Connection, error) {
	return amqp.Dial("amqp://guest:guest@" + r.addresses[number%hosts])
}

// CreateQueue implements bench.Service.
func (r *rabbitMQ) CreateQueue(name string) error {
	connection, err := r.dial(0)
	if err != nil {
		return err
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	_, err = channel.QueueDeclare(name, true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum})
	return err
}

// Connect implements bench.Service.
func (r *rabbitMQ) Connect(queue string, number, batch int, bodies load.Bodies) (load.Client, error) {
	connection, err := r.dial(number)
	if err != nil {
		return nil, err
	}
	c := &rabbitClient{connection: connection, queue: queue, batch: batch, bodies: bodies.Source(number)}
	if c.channel, err = connection.Channel(); err != nil {
		return nil, err
	}
	return c, errors.Join(c.channel.Confirm(false), c.channel.Qos(batch, 0, false))
}

type rabbitClient struct {
	connection *amqp.Connection
	channel    *amqp.Channel
	queue      string
	batch      int
	bodies     *load.Source
	body       []byte               // the latest one, whose memory the next one reuses
	received   <-chan amqp.Delivery // nil before the first receive
}

// Close implements load.Client.
func (c *rabbitClient) Close() { _ = c.connection.Close() } // nothing is under way

// Send implements load.Client.
func (c *rabbitClient) Send(due time.Time) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var sent []*amqp.DeferredConfirmation
	for range c.batch {
		c.body = c.bodies.Append(c.body[:0], due)
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: c.body}
		one, err := c.channel.PublishWithDeferredConfirmWithContext(ctx, "", c.queue, false, false, message)
		if err != nil {
			return 0, err
		}
		sent = append(sent, one)
	}
	for _, one := range sent {
		if stored, err := one.WaitContext(ctx); err != nil || !stored {
			return 0, errors.Join(errors.New("a message was not confirmed"), err)
		}
	}
	return c.batch, nil
}

// Keep implements bench.Keeper.
func (c *rabbitClient) Keep() (count int, err error) {
	if c.received == nil {
		if err := c.channel.Qos(math.MaxUint16, 0, false); err != nil {
			return 0, err
		}
		if c.received, err = c.channel.Consume(c.queue, "", false, false, false, false, nil); err != nil {
			return 0, err
		}
	}
	select {
	case _, open := <-c.received:
		if !open {
			return 0, amqp.ErrClosed
		}
		return 1, nil
	case <-time.After(receiveWait):
		return 0, nil
	}
}

// ReceiveDelete implements load.Client. RabbitMQ does not confirm acknowledgements.
func (c *rabbitClient) ReceiveDelete(arrived func(time.Time)) (count int, err error) {
	if c.received == nil {
		if c.received, err = c.channel.Consume(c.queue, "", false, false, false, false, nil); err != nil {
			return 0, err
		}
	}
	var last amqp.Delivery
	count, err = gather(c.received, c.batch, func(one amqp.Delivery) error {
		load.ReadStamp(one.Body, arrived)
		last = one
		return nil
	})
	if count == 0 {
		return 0, err
	}
	return count, last.Ack(true) // and those before it
}
