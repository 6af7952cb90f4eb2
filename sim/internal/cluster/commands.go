package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// RuleCommand: an operator's command succeeds in the end, and has its effect.
const RuleCommand = "command-works"

// RetryPause is the pause between two attempts at a command or a request.
const RetryPause = 500 * time.Millisecond

// KeyLifeMax is the lifetime of an access key that outlasts all sleeps of a run.
const KeyLifeMax = 4000 * 24 * time.Hour

// RemovePatience is how long an operator waits for the removal of a host.
const RemovePatience = 2 * time.Minute

// AddVIPs has an administrator give the balancers their virtual IPs, unless their command lines have the address.
func (c *Cluster) AddVIPs(env workload.Env) {
	t := &c.Scenario.Topology
	if t.VIPs == 0 {
		return
	}
	for _, ip := range VIPs(t) {
		command := []string{"vip", "add", ip, "--zone=" + EdgeZone(t, t.Of(scenario.RoleBalancer)[0])}
		for c.Admin().Run(env, command, 0).Code != ExitStopped {
			env.Sleep(RetryPause)
		}
	}
}

// SetQueueRate limits the requests per second of each queue. 0 lifts the limit.
func (c *Cluster) SetQueueRate(env workload.Env, rate int) {
	c.retryUntilDone(env, "account", "set", "000000000000", fmt.Sprintf("--queue-rate=%d", rate))
}

// CreateKey types the command that makes an access key, until it succeeds. Keys that expire do not count among the two
// that an owner can have, so any number of attempts is possible. It returns nil if the run has failed.
func (c *Cluster) CreateKey(env workload.Env, life time.Duration) *workload.Key {
	return c.CreateKeyOf(env, "--root", life)
}

// CreateKeyOf is CreateKey for a user.
func (c *Cluster) CreateKeyOf(env workload.Env, owner string, life time.Duration, flags ...string) *workload.Key {
	command := []string{"key", "create", owner, "--ttl=" + life.String(), "--output=json",
		"--control=" + RPCs(&c.Scenario.Topology, scenario.RoleFrontend)}
	for ; ; env.Sleep(RetryPause) {
		end := c.Admin().Run(env, append(command, flags...), 0)
		at := strings.IndexByte(end.Said, '{')
		if end.Code != ExitStopped || at < 0 {
			continue
		}
		var made struct{ Key, Secret string }
		if err := json.NewDecoder(strings.NewReader(end.Said[at:])).Decode(&made); err != nil {
			c.World.Fail(fmt.Errorf("an access key was made, but cannot be read: %w", err))
			return nil
		}
		return &workload.Key{ID: made.Key, Secret: made.Secret}
	}
}

// AccountKey returns a key with all rights in an account.
func (c *Cluster) AccountKey(env workload.Env, account string) *workload.Key {
	if !c.Scenario.Topology.Protected {
		return &workload.Key{ID: account} // without signatures, the ID of a key names the account
	}
	return c.CreateKeyOf(env, "--root", time.Hour, "--account="+account)
}

// retryUntilDone repeats a command on the last console until it succeeds, and returns its output.
func (c *Cluster) retryUntilDone(env workload.Env, command ...string) (said string) {
	for ; ; env.Sleep(RetryPause) {
		if end := c.Admin().Run(env, command, 0); Succeeded(end) {
			return end.Said
		}
	}
}

// RemoveAsAdvised removes the lost hosts that a failed command has named with that advice.
func (c *Cluster) RemoveAsAdvised(con *Console, end workload.Ending) {
	said := LastLine(end.Said)
	for _, m := range c.Servers() {
		named := strings.Contains(said, m.Spec.Name+" ") || strings.Contains(said, m.Spec.Name+":")
		if m.Presence == Removed && named && strings.Contains(said, "chasqui host remove") {
			con.Run(c.Operator, []string{"host", "remove", m.Spec.Name, "--wait=1s"}, RemovePatience)
		}
	}
}

// FixedKey wraps a fixed key, which may be nil, for workload.Options.Key.
func FixedKey(key *workload.Key) func() *workload.Key {
	if key == nil {
		return nil
	}
	return func() *workload.Key { return key }
}
