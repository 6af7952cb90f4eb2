package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The lines of a text that describe the cluster.

// counts returns the numbers that a line such as "backends 5" can set.
func (t *Topology) counts() map[string]*int {
	return map[string]*int{
		"machines": &t.Metadata, "backends": &t.Backends, "metadata": &t.Metadata, "frontends": &t.Frontends,
		"balancers": &t.Balancers, "clients": &t.Clients, "spares": &t.Spares, "zones": &t.Zones, "slots": &t.Slots,
		"replicas": &t.Replicas,
	}
}

func (r *textReader) readCount(words []string) error {
	t, name := &r.Topology, words[0]
	n, err := strconv.Atoi(words[len(words)-1])
	if err != nil || len(words) != 2 || n < 1 && name != "spares" {
		return fmt.Errorf(`%q needs one number, 1 or higher, as in "%s 3"`, name, name)
	}
	if t.Together && slices.Contains([]string{"backends", "metadata", "frontends", "balancers", "replicas"}, name) {
		return fmt.Errorf("%q needs hosts with single roles, but these machines have all roles", name)
	}
	if name == "machines" && n != 3 {
		return errors.New(`a cluster starts with 3 machines. For a fourth, write "spares 1" and "5s host-added serve-4"`)
	}
	*t.counts()[name], t.Together = n, t.Together || name == "machines"
	if name == "balancers" && (n > 2 || t.VIPs > 0) {
		t.VIPs = n
	}
	if name == "backends" && n < t.ReplicaCount() {
		t.Replicas = n
	}
	return r.once(name)
}

func (r *textReader) readSeed(words []string) (err error) {
	if r.Seed, err = strconv.ParseUint(words[len(words)-1], 10, 64); err != nil || len(words) != 2 {
		return errors.New(`"seed" needs one number, as in "seed 7"`)
	}
	return r.once("seed")
}

// readZone reads "zone 2 HOST...".
func (r *textReader) readZone(words []string) error {
	if len(words) < 3 {
		return errors.New(`"zone" needs a number and hosts, as in "zone 1 backend-1 backend-2"`)
	}
	zone, err := r.zoneOf(words[1])
	if err != nil {
		return err
	}
	for _, host := range words[2:] {
		if err := r.once("the zone of " + host); err != nil {
			return err
		}
		r.Topology.Placed = strings.TrimSpace(fmt.Sprintf("%s %s=%d", r.Topology.Placed, host, zone))
	}
	return nil
}

const zonePrefix = "zone-"

// zoneOf reads "zone-1" or "1" as zone 0.
func (r *textReader) zoneOf(name string) (int, error) {
	n, err := strconv.Atoi(strings.TrimPrefix(name, zonePrefix))
	if err != nil || n < 1 || n > r.Topology.Zones {
		return 0, fmt.Errorf("unknown zone %q; the zones are zone-1 to zone-%d", name, r.Topology.Zones)
	}
	return n - 1, nil
}

// expandZones replaces the names of zones with the names of their servers, or of all their hosts.
func (r *textReader) expandZones(names []string, onlyServers bool) (hosts []string, err error) {
	for _, name := range names {
		if !strings.HasPrefix(name, zonePrefix) {
			hosts = append(hosts, name)
			continue
		}
		zone, err := r.zoneOf(name)
		if err != nil {
			return nil, err
		}
		meant := func(h Host) bool { return h.Zone == zone && (h.Serves() || !onlyServers) }
		found := namesWhere(r.Topology.Hosts(), meant)
		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no hosts", name)
		}
		hosts = append(hosts, found...)
	}
	return hosts, nil
}

// readDistance reads "distance TIME [HOST...] [from HOST...]".
func (r *textReader) readDistance(words []string) (err error) {
	var d Distance
	if d.OneWay, err = time.ParseDuration(words[min(1, len(words)-1)]); err != nil {
		return errors.New(`"distance" needs a time first, with its unit, as in "distance 40ms zone-1 from zone-2"`)
	}
	if t := &r.Topology; t.VIPs == 0 && !t.Together {
		t.Zoned = true // as in docs/data-centers.md, so that balancers prefer the frontends that are near
	}
	if d.On = words[2:]; len(d.On) == 0 {
		if r.Network.Far = d.OneWay; r.Topology.Zones == 1 {
			return errors.New("a distance without hosts applies between zones, but there is only one zone")
		}
		return errors.Join(d.validate(nil), r.once("the distance between all zones"))
	}
	if at := slices.Index(d.On, "from"); at == 0 || at == len(d.On)-1 {
		return errors.New(`"from" needs hosts or zones on both sides`)
	} else if at > 0 {
		d.On, d.And = d.On[:at], d.On[at+1:]
	}
	if d.On, err = r.expandZones(d.On, false); err == nil {
		d.And, err = r.expandZones(d.And, false)
	}
	r.Distances = append(r.Distances, d)
	return err
}
