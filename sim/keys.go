package sim

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Files on the disks of hosts that know one another by their keys.
const (
	hostKeyName = "host-key"
	pinsName    = "pins"
	// knownName has the keys of which a host has learnt since.
	knownName = hostKeyName + ".known"
	// identityName is the file by which a data folder belongs to its host.
	identityName = "identity"
	// ownKeyName is the key of the thief as an operator. He is one too.
	ownKeyName = "own-key"
)

const (
	// ruleStolenKey: a host's key does not authorize actions that are reserved for operators.
	ruleStolenKey = "stolen-key"
	// ruleUsedToken: a token lets one host join, and no second one.
	ruleUsedToken = "used-token"
	// ruleRevokedKey: a key that was revoked opens nothing any more.
	ruleRevokedKey = "revoked-key"
)

// hostKey is the key of a host: the file that holds it, and its fingerprint.
type hostKey struct {
	file        []byte
	fingerprint string
}

// makeHostKey draws the key of a host.
func (r *run) makeHostKey(name string) hostKey {
	seed, random := make([]byte, ed25519.SeedSize), r.world.Stream("host-key/"+name)
	for i := range seed {
		seed[i] = byte(random.Uint32())
	}
	private := ed25519.NewKeyFromSeed(seed)
	file, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		r.world.Fail(fmt.Errorf("encode the key of %s: %w", name, err))
	}
	public, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		r.world.Fail(fmt.Errorf("encode the public key of %s: %w", name, err))
	}
	sum := sha256.Sum256(public)
	return hostKey{pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: file}),
		"SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:])}
}

// thief is the number of the console on which an attacker has the key of a balancer. It comes after those of the
// workload's administrators.
func thief(s *scenario.Scenario) int { return len(s.Workload.Administrators) }

// hostFiles returns the key of a host and the keys of all others, as a person puts them on its disk. The thief has a
// balancer's key, and tells the program that it is an operator's.
func (r *run) hostFiles(p scenario.Host) map[string][]byte {
	if !r.scenario.Topology.Secured || p.Joins() {
		return nil
	}
	t := &r.scenario.Topology
	stolen := t.Of(scenario.RoleBalancer)[0].Name
	steals := p.Role == scenario.RoleConsole && t.Of(scenario.RoleConsole)[thief(r.scenario)] == p
	owner := p.Name
	if steals {
		owner = stolen
	}
	var pins strings.Builder
	for _, other := range t.Hosts() {
		role, address := other.Role, other.RPC()
		if role == scenario.RoleConsole || steals && other.Name == stolen {
			role, address = "operator", "-"
		}
		if role != scenario.RoleClient && role != scenario.RoleApplication && !other.Joins() {
			fmt.Fprintln(&pins, other.Name, role, address, r.makeHostKey(other.Name).fingerprint)
		}
	}
	files := map[string][]byte{hostKeyName: r.makeHostKey(owner).file, pinsName: []byte(pins.String())}
	if steals {
		files[ownKeyName] = r.makeHostKey(p.Name).file
	}
	return files
}

// put writes files to the disk of a host, in the order of their names.
func (r *run) put(d *disk.Disk, host string, files map[string][]byte) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := d.Put(name, files[name]); err != nil {
			r.world.Fail(fmt.Errorf("prepare the disk of %s: %w", host, err))
		}
	}
}

// remove removes a file from the disk of a host, if it is there.
func (r *run) remove(m *member, name string) {
	if !m.has(name) {
		return
	}
	if err := m.files.Remove(name); err != nil {
		r.world.Fail(fmt.Errorf("remove %s from the disk of %s: %w", name, m.spec.Name, err))
	}
}

// wipe gives a host an empty disk. Its key is put there again: the others know the host by it.
func (r *run) wipe(m *member) {
	m.disk.Wipe()
	r.recount(m, outcome.OnDisk)
	r.prepareDisk(m)
}

// prepareDisk puts on an empty disk what a host needs for its start.
func (r *run) prepareDisk(m *member) {
	r.put(m.disk, m.spec.Name, r.hostFiles(m.spec))
	r.put(m.disk, m.spec.Name, r.frontendFiles(m.spec))
}

// keyFlags say how a program proves to others who it is.
func keyFlags(t *scenario.Topology) []string {
	if !t.Secured {
		return []string{"--plain-cluster"}
	}
	return []string{"--host-key=/data/" + hostKeyName, "--pins=/data/" + pinsName}
}

// thiefPause is the time between two attempts of the thief.
const thiefPause = 4 * time.Second

// startStolenKeyClient has an attacker with the key of a balancer try to make an account, again and again. In between
// the attacker invites guests. The last guest comes after the faults have ended.
func (r *run) startStolenKeyClient(env workload.Env) {
	if !r.scenario.Topology.Secured {
		return
	}
	env.Go("thief", func() {
		for attempt := 1; ; attempt++ {
			env.Sleep(thiefPause)
			end := r.consoles[thief(r.scenario)].Run(env, []string{"account", "create", fmt.Sprintf("%012d", attempt)}, 0)
			r.checked[ruleStolenKey]++
			if end.Exited && end.Code == exitStopped {
				r.reportViolation(ruleStolenKey, "the key of a balancer was enough to make an account")
			}
			if attempt%2 == 0 {
				last := env.Now() > r.scenario.FaultyPhase
				if r.host(env, fmt.Sprintf("guest-%d", attempt/2)); last {
					return
				}
			}
		}
	})
}

const (
	// guestPause is the time between two attempts at a command that must succeed in the end.
	guestPause = 500 * time.Millisecond
	// revokedHostTime is how long the key of an operator may be accepted after it was revoked, and lookAgain how much
	// later it must not be accepted again: a metadata host that starts at this moment still has to learn of it.
	revokedHostTime = 8 * time.Second
	lookAgain       = 4 * time.Second
)

// host invites an operator, who joins with his token, and locks him out again.
func (r *run) host(env workload.Env, guest string) {
	console := r.consoles[thief(r.scenario)]
	key := func(name string) []string { return []string{"--host-key=/data/" + name} }
	host := append(key(ownKeyName), "--pins=/data/"+pinsName)
	try := func(keys []string, command ...string) (said string, done bool) {
		end := console.runWith(env, command, keys, 0)
		return end.Said, end.Exited && end.Code == exitStopped
	}
	until := func(keys []string, command ...string) (said string) {
		for {
			said, done := try(keys, command...)
			if done || strings.Contains(said, "nobody here is called") { // only the answer to the last attempt was lost
				return said
			}
			env.Sleep(guestPause)
		}
	}
	said := until(host, "host", "invite", guest, "operator")
	token := "--join=" + strings.TrimSpace(said[strings.LastIndex(said, "chasqui-join."):])
	until(append(key(guest), token), "host", "ls")
	r.checked[ruleUsedToken]++
	if _, done := try(append(key("second-"+guest), token), "host", "ls"); done {
		r.reportViolation(ruleUsedToken, "two operators joined with one token")
	}
	until(host, "host", "revoke", guest)
	env.Sleep(revokedHostTime)
	r.checked[ruleRevokedKey]++
	if _, accepted := try(key(guest), "host", "ls"); accepted {
		env.Sleep(lookAgain)
		if _, accepted := try(key(guest), "host", "ls"); accepted {
			r.reportViolation(ruleRevokedKey, "an operator was served "+(revokedHostTime+lookAgain).String()+
				" after his key had been revoked")
		}
	}
}
