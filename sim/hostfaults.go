package sim

import (
	"time"

	"chasqui/sim/world"
)

// kill ends programs. Their supervisor restarts them at once.
func kill(_ *run, a *activeFault) bool { return crash(a, world.CrashKill) }

// powerOff ends programs and keeps their hosts off until the fault is lifted.
func powerOff(_ *run, a *activeFault) bool {
	for _, m := range a.on {
		m.held++
		m.losesAll = a.Arg > 0
	}
	return crash(a, world.CrashPower)
}

func powerOffAll(r *run, a *activeFault) bool {
	a.on = r.servers()
	return powerOff(r, a)
}

func powerOn(r *run, a *activeFault) {
	for _, m := range a.on {
		if m.held > 0 {
			m.held--
		}
		r.bootAfter(m, 0)
	}
}

func crash(a *activeFault, how world.CrashKind) bool {
	hit := false
	for _, m := range a.on {
		hit = hit || m.host.Running()
		m.host.Crash(how)
	}
	return hit
}

func killAtCall(_ *run, a *activeFault) bool { return crashAtCall(a, world.CrashKill) }

func powerOffAtCall(_ *run, a *activeFault) bool { return crashAtCall(a, world.CrashPower) }

func crashAtCall(a *activeFault, how world.CrashKind) bool {
	for _, m := range a.on {
		m.host.CrashAtCall(uint64(a.Arg), how)
		m.scheduledCrash = a.Kind
	}
	return false
}

func stop(r *run, a *activeFault) bool {
	stopped := false
	for _, m := range a.on {
		m.held++
		m.stopRequested, m.stopRequestedAt = m.host.Stop(), r.world.Now()
		stopped = stopped || m.stopRequested
	}
	return stopped
}

func pause(_ *run, a *activeFault) bool {
	for _, m := range a.on {
		m.host.Pause(a.For)
	}
	return true
}

func resume(_ *run, a *activeFault) {
	for _, m := range a.on {
		m.host.Resume()
	}
}

func slowDown(_ *run, a *activeFault) bool {
	for _, m := range a.on {
		m.host.Slow(int(a.Arg))
	}
	return true
}

func speedUp(_ *run, a *activeFault) {
	for _, m := range a.on {
		m.host.Slow(1)
	}
}

func jumpWall(_ *run, a *activeFault) bool {
	for _, m := range a.on {
		m.host.JumpWall(time.Duration(a.Arg) * time.Millisecond)
	}
	return true
}

func drift(_ *run, a *activeFault) bool {
	for _, m := range a.on {
		m.host.Drift(a.Arg)
	}
	return true
}

func endDrift(_ *run, a *activeFault) {
	for _, m := range a.on {
		m.host.Drift(0)
	}
}
