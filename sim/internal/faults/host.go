package faults

import (
	"time"

	"chasqui/sim/world"
)

func (effects) Kill() effect { return effect{begin: kill} }

// kill ends programs. Their supervisor restarts them at once.
func kill(in *Injector, a *Active) bool { return crash(a, world.CrashKill) }

func (effects) Power() effect { return effect{begin: powerOff, lift: powerOn} }

// powerOff ends programs and keeps their hosts off until the fault is lifted.
func powerOff(in *Injector, a *Active) bool {
	for _, m := range a.Hosts {
		m.Holds++
		m.LosesAll = a.Arg > 0
	}
	return crash(a, world.CrashPower)
}

func (effects) PowerAll() effect { return effect{begin: powerOffAll, lift: powerOn} }

func powerOffAll(in *Injector, a *Active) bool {
	a.Hosts = in.cluster.Servers()
	return powerOff(in, a)
}

func powerOn(in *Injector, a *Active) { in.cluster.Release(a.Hosts) }

func crash(a *Active, how world.CrashKind) bool {
	hit := false
	for _, m := range a.Hosts {
		hit = hit || m.Host.Running()
		m.Host.Crash(how)
	}
	return hit
}

func (effects) KillAtCall() effect { return crashAtCall(world.CrashKill) }

func (effects) PowerAtCall() effect { return crashAtCall(world.CrashPower) }

func crashAtCall(how world.CrashKind) effect {
	return effect{begin: func(_ *Injector, a *Active) bool {
		for _, m := range a.Hosts {
			m.Host.CrashAtCall(uint64(a.Arg), how)
			m.ScheduledCrash = a.Kind
		}
		return false
	}}
}

func (effects) Stop() effect { return effect{begin: stop, lift: powerOn} }

func stop(in *Injector, a *Active) bool {
	stopped := false
	for _, m := range a.Hosts {
		stopped = in.cluster.Stop(m) || stopped
	}
	return stopped
}

func (effects) Pause() effect {
	return onHosts(func(h *world.Host, a *Active) { h.Pause(a.For) }, nil)
}

func (effects) SlowCPU() effect {
	return onHosts(func(h *world.Host, a *Active) { h.Slow(int(a.Arg)) }, func(h *world.Host) { h.Slow(1) })
}

func (effects) WallJump() effect {
	return onHosts(func(h *world.Host, a *Active) { h.JumpWall(time.Duration(a.Arg) * time.Millisecond) }, nil)
}

func (effects) ClockDrift() effect {
	return onHosts(func(h *world.Host, a *Active) { h.Drift(a.Arg) }, func(h *world.Host) { h.Drift(0) })
}

// onHosts is the effect of a fault that acts at once on each of its hosts. lift may be nil.
func onHosts(begin func(h *world.Host, a *Active), lift func(h *world.Host)) effect {
	e := effect{begin: func(_ *Injector, a *Active) bool {
		for _, m := range a.Hosts {
			begin(m.Host, a)
		}
		return true
	}}
	if lift != nil {
		e.lift = liftOnHosts(lift)
	}
	return e
}

func liftOnHosts(lift func(h *world.Host)) func(*Injector, *Active) {
	return func(_ *Injector, a *Active) {
		for _, m := range a.Hosts {
			lift(m.Host)
		}
	}
}
