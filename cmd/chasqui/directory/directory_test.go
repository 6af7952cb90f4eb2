package directory

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/balancer"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// fixedTopology is a metadata service that always gives the same answer, or none if it is nil.
type fixedTopology metadata.Topology

func (f *fixedTopology) Topology(context.Context) (*metadata.Topology, error) {
	if f == nil {
		return nil, metadata.ErrUnavailable
	}
	return (*metadata.Topology)(f), nil
}

// namedPeer is a balancer that is known by its address only.
type namedPeer string

func (namedPeer) Ping(context.Context, balancer.State) (balancer.State, error) {
	return balancer.State{}, errors.New("no answer")
}

func reachNamed(address string) balancer.Peer { return namedPeer(address) }

func nobodyKnows(context.Context, string) (*catalog.VIPs, error) { return nil, errors.New("no answer") }

func TestBalancersBelieveFrontendsOnlyAboutTheirOwnHost(t *testing.T) {
	host := nodetest.RealHost(t)
	key, err := secure.MakeKey(host, "key")
	require.NoError(t, err)
	var pins []secure.Pin
	for id, address := range map[string]string{"a": "10.0.0.1:9350", "b": "10.0.0.2:9350", "local": "127.0.0.1:9350"} {
		pins = append(pins, secure.Pin{Peer: rpc.Peer{Role: metadata.RoleFrontend, ID: id}, Address: address,
			Fingerprint: key.Fingerprint})
	}
	topology := &fixedTopology{}
	for _, f := range []struct{ id, address string }{
		{"a", "10.0.0.1:9340"}, {"b", "10.0.0.9:9340"}, {"b", "unix:/run/other"}, {"local", "unix:/run/given"},
		{"silent", ""}, {"gone", "10.0.0.3:9340"}, {"gone too", "10.0.0.1:9340"},
	} {
		topology.Edge = append(topology.Edge, metadata.EdgeView{
			EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: f.id, Address: f.address, Zone: "z", Connections: 7},
			AgeMs:    5,
		})
	}
	topology.Edge = append(topology.Edge, metadata.EdgeView{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleBalancer,
		ID: "other", Address: "10.0.0.4:9324"}})
	d := &Directory{host: host, client: topology, reach: reachNamed, given: []string{"unix:/run/given"},
		pins: secure.New(host, key, pins)}
	known, err := d.List(t.Context())
	require.NoError(t, err)
	heard := balancer.Frontend{Silent: 5 * time.Millisecond, Zone: "z", Connections: 7}
	require.Equal(t, map[string]balancer.Frontend{"10.0.0.1:9340": heard, "unix:/run/given": heard,
		"10.0.0.3:9340": {Silent: balancer.LockedOut}}, known.Frontends)

	d.own = "10.0.0.1:9340"
	known, err = d.List(t.Context())
	require.NoError(t, err)
	want := map[string]balancer.Frontend{"unix:/run/given": heard, "10.0.0.3:9340": {Silent: balancer.LockedOut}}
	require.Equal(t, want, known.Frontends)

	d.own = ""
	_, err = d.List(t.Context())
	require.NoError(t, err)
	d.client = &fixedTopology{Edge: topology.Edge[3:4]}
	known, err = d.List(t.Context())
	require.NoError(t, err)
	require.Len(t, known.Frontends, 1, "a restart of the metadata host locks no frontend out")
	d.pins.SetPins(slices.DeleteFunc(slices.Clone(pins), func(p secure.Pin) bool { return p.ID == "a" }))
	known, err = d.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, balancer.LockedOut, known.Frontends["10.0.0.1:9340"].Silent, "but the removal of its host does")

	d.client, d.pins = topology, nil
	known, err = d.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]balancer.Frontend{"10.0.0.1:9340": heard, "10.0.0.9:9340": heard, "10.0.0.3:9340": heard,
		"unix:/run/given": heard}, known.Frontends)

	d.own, d.client = "10.0.0.1:9340", &fixedTopology{Edge: topology.Edge[:2]}
	known, err = d.List(t.Context())
	require.NoError(t, err)
	require.Equal(
		t, map[string]balancer.Frontend{"unix:/run/given": heard, "10.0.0.9:9340": heard}, known.Frontends,
		"each frontend is there once",
	)
}

func TestABalancerStartsWithWhatAnEarlierProcessKnew(t *testing.T) {
	host := nodetest.RealHost(t)
	start := func(topology *fixedTopology) *Directory {
		d := &Directory{host: host, id: "b1", client: topology, reach: reachNamed, other: nobodyKnows}
		d.begin()
		return d
	}
	none, err := start(nil).List(t.Context())
	require.ErrorIs(t, err, metadata.ErrUnavailable)
	require.Nil(t, none)

	const first, second, third = "10.0.0.7:9324", "10.0.0.8:9324", "10.0.0.9:9324"
	topology := &fixedTopology{
		Edge: metadata.EdgeViews{
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "f", Address: "f:1", Zone: "z"}},
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleBalancer, ID: "b2", Control: "b2:1"}},
		},
		VIPs: catalog.VIPs{Version: 7, List: []catalog.VIP{
			{Address: first, Primary: "b1", Secondary: "b2"}, {Address: second, Primary: "b2", Secondary: "b3"},
			{Address: third, Primary: "b3", Secondary: "b1"},
		}},
	}
	vips := []balancer.VIP{
		{Name: first, Address: first, Priority: balancer.Primary, Peer: namedPeer("b2:1"), PeerID: "b2"},
		// which has not been heard yet
		{Name: third, Address: third, Priority: balancer.Secondary, Peer: namedPeer("b3"), PeerID: "b3"},
	}
	d := start(topology)
	listing, err := d.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, vips, listing.VIPs)

	// A metadata host that has just started knows no balancer and no frontend, and perhaps an old list of virtual IPs.
	d.client = &fixedTopology{VIPs: catalog.VIPs{Version: 6}}
	listing, err = d.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, vips, listing.VIPs)
	d.client = (*fixedTopology)(nil)
	listing, err = d.List(t.Context())
	require.Error(t, err)
	require.Equal(t, &balancer.Listing{VIPs: vips}, listing, "the balancer goes on with the frontends that it has")

	listing, err = start(nil).List(t.Context())
	require.Error(t, err)
	require.Equal(t, &balancer.Listing{Frontends: map[string]balancer.Frontend{"f:1": {Zone: "z"}}, VIPs: vips}, listing)

	// An earlier version has kept the address that other hosts use for the frontend of this one.
	d = start(nil)
	d.given, d.own = []string{"unix:/run/given"}, "f:1"
	listing, err = d.List(t.Context())
	require.Error(t, err)
	require.Equal(t, map[string]balancer.Frontend{"unix:/run/given": {Zone: "z"}}, listing.Frontends)

	// An address that is taken away stays away.
	topology.VIPs = catalog.VIPs{Version: 8}
	_, err = start(topology).List(t.Context())
	require.NoError(t, err)
	listing, err = start(nil).List(t.Context())
	require.Error(t, err)
	require.Empty(t, listing.VIPs)
}

// A balancer reaches clients, frontends and other balancers, but no metadata host. These give one of its addresses to
// others.
func TestABalancerThatIsCutOffGivesUpWhatOthersHave(t *testing.T) {
	const taken, own = "10.0.0.7:9324", "10.0.0.8:9324"
	list := func(version uint64, pairs ...string) *catalog.VIPs {
		return &catalog.VIPs{Version: version, List: []catalog.VIP{
			{Address: taken, Primary: pairs[0], Secondary: pairs[1]}, {Address: own, Primary: pairs[2], Secondary: pairs[3]},
		}}
	}
	topology := &fixedTopology{VIPs: *list(7, "b1", "b2", "b1", "b3")}
	for _, id := range []string{"b1", "b2", "b3", "b4"} {
		topology.Edge = append(topology.Edge, metadata.EdgeView{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleBalancer,
			ID: id, Control: id + ":1"}})
	}
	others := map[string]*catalog.VIPs{}
	d := &Directory{host: nodetest.RealHost(t), id: "b1", client: topology, reach: reachNamed,
		other: func(_ context.Context, address string) (*catalog.VIPs, error) {
			if others[address] == nil {
				return nil, errors.New("no answer")
			}
			return others[address], nil
		}}
	addresses := func() (all []string) {
		listing, _ := d.List(t.Context())
		for _, vip := range listing.VIPs {
			all = append(all, vip.Address)
		}
		return all
	}
	require.Equal(t, []string{taken, own}, addresses())
	require.Equal(t, uint64(7), d.latest.Load().Version)
	d.client = (*fixedTopology)(nil)
	require.Equal(t, []string{taken, own}, addresses())
	others["b2:1"] = list(6, "b2", "b3", "b2", "b3")
	require.Equal(t, []string{taken, own}, addresses(), "b2 is cut off too, and has been for longer")
	others["b4:1"] = list(8, "b3", "b4", "b3", "b1")
	require.Equal(t, []string{own}, addresses())
	d.client = topology
	require.Equal(t, []string{taken, own}, addresses(), "the metadata hosts have the last word")
}
