package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/scenario"
)

// Endpoint is the name of the cluster for clients, and vipPort the port of the floating addresses behind it.
const (
	Endpoint = "sqs.chasqui.test"
	vipPort  = 9324
)

// drainWait is how long a frontend that is told to stop goes on, so that balancers notice.
const drainWait = "4s"

// ReplaceAfter is how long a backend host must be silent before its replicas are replaced. In production that is five
// minutes.
const ReplaceAfter = 10 * time.Second

// VIPs returns the floating addresses that clients connect to. If there is one, it is on the command lines of the
// balancers, unless an administrator gives it to them.
func VIPs(t *scenario.Topology) (ips []string) {
	for i := range max(1, t.VIPs) {
		ips = append(ips, fmt.Sprintf("10.0.9.%d", 9-i))
	}
	return ips
}

// VIPAddress is where clients connect to a floating address.
func VIPAddress(ip string) string { return fmt.Sprintf("%s:%d", ip, vipPort) }

// EdgeZone is the --zone of a host at the edge.
func EdgeZone(t *scenario.Topology, p scenario.Host) string {
	switch {
	case !t.Zoned:
		return ""
	case p.Role == scenario.RoleBalancer && t.VIPs > 0: // balancers share the virtual IPs of their zone
		return "zone-1"
	}
	return fmt.Sprintf("zone-%d", p.Zone+1)
}

// Balancers check less often than by default. Their checks cause a quarter of an idle cluster's wake-ups, and a
// simulated wake-up costs a hundred times as much as a real wake-up.
const (
	checkInterval = "1s"
	pingInterval  = "500ms"
)

// digestInterval is how often replicas compare their states.
const digestInterval = "2s"

// commandLine returns the arguments of a host's program.
func commandLine(t *scenario.Topology, p scenario.Host, rejoin bool) []string {
	args := []string{"chasqui", p.Role, "--id=" + p.Name, "--admin=" + p.Admin()}
	switch p.Role {
	case scenario.RoleMetadata, scenario.RoleManager:
		var members []string
		for _, m := range t.InCell(p.Role, p.Cell) {
			if !m.Spare {
				members = append(members, m.Name+"="+m.RPC())
			}
		}
		args = append(args, "--listen="+p.RPC(), "--members="+strings.Join(members, ","),
			fmt.Sprintf("--expect-backends=%d",
				len(slices.DeleteFunc(t.InCell(scenario.RoleBackend, p.Cell), func(h scenario.Host) bool {
					return h.Spare
				}))), fmt.Sprintf("--slots=%d", t.Slots))
		args = append(args, "--replace-after="+ReplaceAfter.String())
		args = append(args, replicaArgs(t)...)
		if p.Role == scenario.RoleManager {
			args = append(args, "--cell="+scenario.CellName(p.Cell), "--metadata="+RPCs(t, scenario.RoleMetadata))
			break
		}
		args = append(args, catalogArgs(t)...)
		if t.Shards > 0 {
			var zones []string
			for _, m := range t.Of(p.Role) {
				zones = append(zones, fmt.Sprintf("%s=%d", m.Name, m.Zone))
			}
			args = append(args, "--member-zones="+strings.Join(zones, ","))
		}
	case scenario.RoleBackend:
		args = append(args, "--listen="+p.RPC(), "--metadata="+RPCs(t, scenario.RoleMetadata),
			fmt.Sprintf("--zone=zone-%d", p.Zone+1), "--apply-log")
		if p.Cell > 0 {
			args = append(args, "--managers="+addresses(t.InCell(scenario.RoleManager, p.Cell)))
		}
		args = append(args, replicaArgs(t)...)
	case scenario.RoleFrontend:
		var balancers []string
		for _, b := range t.Of(scenario.RoleBalancer) {
			balancers = append(balancers, b.IP)
		}
		args = append(args, "--listen="+p.HTTP(), "--control="+p.RPC(), "--metadata="+RPCs(t, scenario.RoleMetadata),
			"--drain-wait="+drainWait,
			"--trusted-proxies="+strings.Join(balancers, ","), "--zone="+EdgeZone(t, p))
		if t.Protected {
			args = append(args, "--auth=on", "--keyring=/data/"+KeyringName)
		} else {
			args = append(args, "--auth=off", "--allow-anyone")
		}
	case scenario.RoleBalancer:
		// Balancers must find the other frontends by themselves.
		args = append(args, "--control="+p.RPC(), "--metadata="+RPCs(t, scenario.RoleMetadata),
			"--frontends="+t.Of(scenario.RoleFrontend)[0].HTTP(),
			"--check-interval="+checkInterval, "--ping-interval="+pingInterval, "--zone="+EdgeZone(t, p))
		if t.VIPs > 0 {
			args = append(args, "--data=/data")
			break
		}
		priority := "--primary"
		if p.Name != t.Of(scenario.RoleBalancer)[0].Name {
			priority = "--secondary"
		}
		args = append(args, "--vip="+VIPAddress(VIPs(t)[0]), priority)
		for _, other := range t.Of(scenario.RoleBalancer) {
			if other.Name != p.Name {
				args = append(args, "--peer="+other.RPC())
			}
		}
	}
	if !p.Joins() {
		args = append(args, keyFlags(t)...)
	}
	if rejoin {
		args = append(args, "--rejoin")
	}
	return args
}

// catalogArgs are flags that only metadata hosts have.
func catalogArgs(t *scenario.Topology) (args []string) {
	if t.MigrateEvery > 0 {
		args = append(args, "--migrate-every="+t.MigrateEvery.String())
	}
	if t.Shards > 0 {
		args = append(args, fmt.Sprintf("--shards=%d", t.Shards))
	}
	if t.Replicas > 0 {
		args = append(args, fmt.Sprintf("--replicas=%d", t.Replicas))
	}
	if t.PassOn {
		args = append(args, "--pass-on")
	}
	if t.CooldownSeconds > 0 {
		args = append(args, fmt.Sprintf("--cooldown=%ds", t.CooldownSeconds))
	}
	return args
}

// replicaArgs are the flags that metadata and backend hosts have in common.
func replicaArgs(t *scenario.Topology) []string {
	args := []string{"--data=/data", fmt.Sprintf("--segment-bytes=%d", t.SegmentBytes),
		"--digest-interval=" + digestInterval}
	if t.SnapshotEntries > 0 {
		args = append(args, fmt.Sprintf("--snapshot-entries=%d", t.SnapshotEntries))
	}
	if t.TrailingBytes > 0 {
		args = append(args, fmt.Sprintf("--trailing-bytes=%d", t.TrailingBytes))
	}
	return args
}

// RPCs returns the internal addresses of the hosts with a role, as the value of a flag.
func RPCs(t *scenario.Topology, role string) string { return addresses(t.Of(role)) }

// addresses returns the internal addresses of hosts, as the value of a flag.
func addresses(hosts []scenario.Host) string {
	var all []string
	for _, p := range hosts {
		if !p.Spare {
			all = append(all, p.RPC())
		}
	}
	return strings.Join(all, ",")
}
