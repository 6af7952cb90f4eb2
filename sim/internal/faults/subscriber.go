package faults

import "chasqui/sim/scenario"

func (effects) SubscriberDown() effect {
	return effect{begin: takeSubscriberDown, lift: func(in *Injector, a *Active) {
		if in.stillHas(a.Kind) {
			return
		}
		in.Clients.SetSubscribersFail(false)
		for _, m := range in.cluster.OfRole(scenario.RoleApplication) {
			m.Host.RefuseConnections(false)
		}
	}}
}

// takeSubscriberDown lets the application refuse connections like a server that has exited. With an Arg, it responds
// with errors instead, like a proxy in front of such a server.
func takeSubscriberDown(in *Injector, a *Active) bool {
	a.Hosts = in.cluster.OfRole(scenario.RoleApplication)
	if a.Arg > 0 {
		in.Clients.SetSubscribersFail(true)
		return len(a.Hosts) > 0
	}
	for _, m := range a.Hosts {
		m.Host.RefuseConnections(true)
	}
	reset(in, a, false)
	return len(a.Hosts) > 0
}
