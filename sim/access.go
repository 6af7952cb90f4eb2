package sim

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// keyRetry is the pause between two attempts at making the access key.
const keyRetry = 500 * time.Millisecond

// addVIPs has an administrator give the balancers their virtual IPs, unless they have one by their command lines.
func (r *run) addVIPs(env workload.Env) {
	t := &r.scenario.Topology
	if t.VIPs == 0 {
		return
	}
	for _, ip := range vipsOf(t) {
		command := []string{"vip", "add", ip, "--zone=" + edgeZone(t, t.Of(scenario.RoleBalancer)[0])}
		for r.consoles[len(r.consoles)-1].Run(env, command, 0).Code != exitStopped {
			env.Sleep(keyRetry)
		}
	}
}

// makeKey has an administrator make the access key for all clients, with the product's own command. The function that
// it returns says what the key is, as soon as there is one. It is nil if the frontends are not protected.
func (r *run) makeKey(env workload.Env) func() *workload.Key {
	r.addCells(env)
	if !r.scenario.Topology.Protected {
		env.Go("vips", func() { r.addVIPs(env) })
		return nil
	}
	var key *workload.Key
	env.Go("key", func() {
		r.addVIPs(env)
		if key = r.createKey(env, 24*time.Hour); key == nil {
			return
		}
		env.Sleep(keyRetry)
		r.limitQueues(env)
		if r.scenario.Errand != scenario.ErrandKeyring { // which ends sessions
			r.makeRole(env)
		}
	})
	return func() *workload.Key { return key }
}

// limitQueues has an administrator set Topology.QueueRate, and lift the limit when its time is over.
func (r *run) limitQueues(env workload.Env) {
	t := &r.scenario.Topology
	if t.QueueRate == 0 {
		return
	}
	r.throttles = t.QueueRateFor > 0
	if r.setQueueRate(env, t.QueueRate); !r.throttles {
		return
	}
	env.Go("queue-rate", func() {
		for end := env.Now() + t.QueueRateFor; env.Now() < end && !r.healed; {
			env.Sleep(keyRetry)
		}
		r.setQueueRate(env, 0)
		r.throttles = false
	})
}

func (r *run) setQueueRate(env workload.Env, rate int) {
	r.insist(env, "account", "set", "000000000000", fmt.Sprintf("--queue-rate=%d", rate))
}

// createKey types the command that makes an access key, until it succeeds. Keys that expire do not count among the two
// that an owner can have, so any number of attempts is possible. It returns nil if the run has failed.
func (r *run) createKey(env workload.Env, life time.Duration) *workload.Key {
	return r.createKeyOf(env, "--root", life)
}

// createKeyOf is createKey for a user.
func (r *run) createKeyOf(env workload.Env, owner string, life time.Duration) *workload.Key {
	command := []string{"key", "create", owner, "--ttl=" + life.String(), "--output=json",
		"--control=" + rpcs(&r.scenario.Topology, scenario.RoleFrontend)}
	for ; ; env.Sleep(keyRetry) {
		end := r.consoles[len(r.consoles)-1].Run(env, command, 0)
		at := strings.IndexByte(end.Said, '{')
		if end.Code != exitStopped || at < 0 {
			continue
		}
		var made struct{ Key, Secret string }
		if err := json.NewDecoder(strings.NewReader(end.Said[at:])).Decode(&made); err != nil {
			r.world.Fail(fmt.Errorf("an access key was made, but cannot be read: %w", err))
			return nil
		}
		return &workload.Key{ID: made.Key, Secret: made.Secret}
	}
}

// revokedTime is how long a disabled key may still be accepted.
const revokedTime = 10 * time.Second

// useDisabledKey goes on using the key for revokedTime, as a program does that has not heard of its end.
func (r *run) useDisabledKey() {
	for end := r.operator.Now() + revokedTime; r.operator.Now() < end; r.operator.Sleep(keyRetry) {
		workload.Accepts(r.operator, endpoint, r.key())
	}
}

// revokeKey ends the sessions of the role, and disables the access key of the clients when they are done. It looks
// whether the service still takes them.
func (r *run) revokeKey() error {
	if r.key == nil || !r.workload.Drained() {
		return nil
	}
	looked := false
	r.operator.Go("revoke", func() {
		r.revokeSessions()
		for r.consoles[len(r.consoles)-1].Run(r.operator, []string{"key", "disable", r.key().ID}, 0).Code != exitStopped {
			r.operator.Sleep(keyRetry)
		}
		r.useDisabledKey()
		if workload.Accepts(r.operator, endpoint, r.key()) {
			r.reportViolation(outcome.RuleAnswer,
				fmt.Sprintf("a request with an access key was carried out %v after the key had been disabled", revokedTime))
		}
		r.checkRefusedKey()
		looked = true
	})
	return r.world.Run(r.world.Now()+(2+statusTries)*revokedTime+trailTime+2*fetchedWithin, func() bool { return looked })
}

// clientAddresses returns where requests come from. The policies of all queues refuse others, which only protected
// frontends can do. So clients notice if a frontend takes a balancer for them.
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
