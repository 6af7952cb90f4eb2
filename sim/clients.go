package sim

import (
	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// startClients starts the scenario's producers and consumers on the client hosts. It also starts the simulated servers
// outside the cluster that the workload needs. The options connect package workload, which knows nothing about the
// cluster, to this run.
func (r *run) startClients(hosts []world.Native) error {
	s := r.Scenario
	c := r.Cluster
	options := workload.Options{
		Plan:        s.Workload,
		Recorder:    r.Recorder,
		Endpoint:    cluster.Endpoint,
		Key:         r.Key,
		Hosts:       len(hosts),
		Addresses:   clientAddresses(&s.Topology),
		Env:         func(host int) workload.Env { return hosts[host] },
		Console:     func(administrator int) workload.Console { return c.Consoles[administrator] },
		Application: c.StartApplication,                           // starts a server outside the cluster
		Outside:     func() workload.Env { return c.Application }, // the host of that server
		ClockLeaps:  s.FrontendClockLeaps(),                       // a frontend's clock may be off by over a minute
		ClocksAgree: s.ClockBound() == 0,
		Logs:        s.Offers().Logs,       // the cluster supports log queues
		Splits:      s.Topology.Migrates(), // partitions may be split at any time
		WithRelease: s.Versions != "" && s.Versions != scenario.VersionNext,
		// Disturbed reports whether anything has failed between two given times.
		Disturbed: c.Disturbed,
		// Calm says that nothing has slowed down or disturbed the cluster so far: no fault, no injected delay in Raft's loops
		// (Yields), and no failpoint.
		Calm: func() bool { return r.BeforeFaults() && !s.Yields && len(s.Failpoints) == 0 },
	}
	// A console is where a simulated operator types chasqui commands. Some workloads type "chasqui move" or "chasqui queue
	// webhook". They use a console of their own, the mover, which has the files that those commands read.
	if s.Workload.Network.NeedsMover() {
		options.Mover = c.Consoles[cluster.MoverConsole(s)]
	}
	var err error
	r.Clients, err = workload.Start(options)
	return err
}

// clientAddresses returns the IP addresses of the client hosts. The policy of every queue rejects requests from any
// other address, so the clients notice if a frontend mistakes a load balancer's address for theirs. It returns nil if
// the frontends do not authenticate requests, because they enforce no policies then.
func clientAddresses(t *scenario.Topology) []string {
	if !t.Protected {
		return nil
	}
	var addresses []string
	for _, p := range t.Of(scenario.RoleClient) {
		addresses = append(addresses, p.IP)
	}
	return addresses
}

// scheduleMessage has a client send one of Scenario.Messages at its time.
func (r *run) scheduleMessage(number int) {
	m := r.Scenario.Messages[number]
	r.World.Aside(m.At, func() { r.Clients.SendSingle(number, m.Queue, m.Text) })
}
