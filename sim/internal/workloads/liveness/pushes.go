package liveness

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Under the staying faults one more frontend may lose its way to the application (scenario.Scenario.CutPusher). The
// application takes every message, and the queues allow only one attempt. So each message must arrive.

const (
	// resumesWithin is the time in which docs/push.md promises that a background duty moves.
	resumesWithin = time.Minute
	// pushedQueuesMax bounds how many queues are made until each frontend pushes one.
	pushedQueuesMax = 8
	// A pushed message has pushedBytes, and a link that loses large packets passes smallPacketBytes.
	pushedBytes, smallPacketBytes = 2000, 1000
	deadQueue                     = "probe-dead"
)

// pushes has the queues that are pushed during the ending, and their application. A nil *pushes judges nothing.
type pushes struct {
	*Liveness
	application *cluster.Member
	names       []string
	// pushers has the IP address from which each message has come, by the first word of the message.
	pushers map[string]string
}

// preparePushes starts the application, and makes the queues. Their frontends then have open connections.
func (l *Liveness) preparePushes() (*pushes, error) {
	if !l.Scenario.CutsPusher() {
		return nil, nil
	}
	p := &pushes{Liveness: l, application: l.Cluster.OfRole(scenario.RoleApplication)[0], pushers: map[string]string{}}
	address, through, until := p.application.Spec.IP+":81", l.frontends()[0], l.Operator.Now()+preparedWithin
	var err error
	if l.inWorld(func() { err = l.Cluster.Application.Listen(address, p.serve) }); err != nil {
		return nil, err
	}
	err = p.insist(through, until, func(c *workload.Probe) error { return c.Create(deadQueue) })
	idle := func(m *cluster.Member) bool { return !p.hasPushed(m) }
	for err == nil && len(p.names) < pushedQueuesMax && slices.ContainsFunc(l.frontends(), idle) {
		queue := fmt.Sprint("probe-pushed-", len(p.names))
		p.names = append(p.names, queue)
		err = p.insist(through, until, func(c *workload.Probe) error {
			return c.CreatePushed(queue, "http://"+address, deadQueue)
		})
		if err == nil {
			err = p.deliver(through, until, "first", queue)
		}
	}
	return p, err
}

func (p *pushes) hasPushed(m *cluster.Member) bool {
	return slices.Contains(slices.Collect(maps.Values(p.pushers)), m.Spec.IP)
}

// serve answers the requests of one connection with the status 200.
func (p *pushes) serve(conn net.Conn) {
	defer conn.Close()
	for reader := bufio.NewReader(conn); ; {
		request, err := http.ReadRequest(reader)
		if err != nil {
			return
		}
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return
		}
		word, _, _ := strings.Cut(string(body), " ")
		p.pushers[word], _, _ = strings.Cut(conn.RemoteAddr().String(), ":")
		if _, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"); err != nil {
			return
		}
	}
}

// insist repeats a request until it succeeds, or until a time.
func (p *pushes) insist(through *cluster.Member, until time.Duration, request func(*workload.Probe) error) error {
	client := workload.NewProbe(p.Operator, "pushes", cluster.Endpoint, through.Spec.HTTP(), p.key)
	defer client.Close()
	for {
		if err := request(client); err == nil || p.Operator.Now() > until {
			return err
		}
		p.Operator.Sleep(busyPause)
	}
}

// deliver sends a message to each queue, and waits until the application has them all.
func (p *pushes) deliver(through *cluster.Member, until time.Duration, round string, queues ...string) error {
	for _, queue := range queues {
		body := round + queue + " " + strings.Repeat("x", pushedBytes)
		if err := p.insist(through, until, func(c *workload.Probe) error { return c.Send(queue, body) }); err != nil {
			return err
		}
	}
	for _, queue := range queues {
		for p.pushers[round+queue] == "" {
			if p.Operator.Sleep(busyPause); p.Operator.Now() > until {
				return fmt.Errorf("the %s message of %s is not pushed in time", round, queue)
			}
		}
	}
	return nil
}

// start cuts a frontend off from the application, and sends messages. The result waits for them, and heals the cut.
func (p *pushes) start() (await func()) {
	if p == nil {
		return func() {}
	}
	faults, groups := stayingFaults(p.plan.Staying), slices.Collect(maps.Values(p.groups))
	able := slices.DeleteFunc(p.frontends(), func(m *cluster.Member) bool {
		return !faults.healthy(m) || !faults.linked(m, p.application) ||
			slices.ContainsFunc(groups, func(group []*cluster.Member) bool { return !faults.mustServe(m, group) })
	})
	if len(able) == 0 {
		p.Excuse(outcome.NoAblePusher, p.Operator.Now(), p.Operator.Now()+resumesWithin, false)
		return func() {}
	}
	heal, done := func() {}, false
	if at := slices.IndexFunc(able, p.hasPushed); at >= 0 && len(able) > 1 {
		p.inWorld(func() { heal = p.cut(able[at]) })
	}
	p.Operator.Go("pushes", func() {
		err := p.deliver(able[0], p.Operator.Now()+resumesWithin, "second", p.names...)
		p.holds(outcome.RuleDutiesMove, faults.explain(err))
		done = true
	})
	return func() {
		for !done {
			p.Operator.Sleep(busyPause)
		}
		p.inWorld(heal)
	}
}

func (p *pushes) cut(m *cluster.Member) (heal func()) {
	victim := []*cluster.Member{m}
	if p.Scenario.CutPusher == scenario.Cut {
		p.Cluster.Tell(victim, "operator", m.Spec.Name+" no longer reaches the application")
		return p.Faults.Separate(victim, []*cluster.Member{p.application})
	}
	p.Cluster.Tell(victim, "operator", "large packets from "+m.Spec.Name+" no longer reach the application")
	p.World.Limit(m.Host, p.application.Host, smallPacketBytes)
	return func() { p.World.Limit(m.Host, p.application.Host, 0) }
}

// end switches the pushes off, because later finales do not expect them.
func (p *pushes) end() {
	if p == nil || len(p.Result.Violations) > 0 {
		return
	}
	var errs []error
	until := p.Operator.Now() + preparedWithin
	for _, queue := range p.names {
		errs = append(errs, p.insist(p.frontends()[0], until, func(c *workload.Probe) error { return c.EndPush(queue) }))
	}
	p.holds(outcome.RuleServes, errors.Join(errs...))
}
