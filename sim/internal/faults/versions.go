package faults

func (effects) Exchange() effect { return effect{begin: exchange} }

// exchange restarts hosts with the other version. If the fault has a duration, they then return to the first version.
func exchange(in *Injector, a *Active) bool {
	if in.cluster.Versions.Other() == nil {
		return false
	}
	in.cluster.Versions.Exchange(a.Hosts)
	if a.For > 0 {
		in.World.After(a.For, func() {
			if !in.Healed {
				in.cluster.Versions.Exchange(a.Hosts)
			}
		})
	}
	return true
}
