package server

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// withTLS configures the network of a cluster that all metadata hosts have founded.
func withTLS(t *testing.T) func(*Config) {
	return func(cfg *Config) {
		host := nodetest.RealHost(t)
		key, err := secure.MakeKey(host, "key")
		require.NoError(t, err)
		var pins []secure.Pin
		for i, m := range cfg.Members {
			pins = append(pins, secure.Pin{Peer: rpc.Peer{Role: secure.FounderRoles, ID: m.ID}, Address: m.Address,
				Fingerprint: fmt.Sprintf("SHA256:%d", i)})
		}
		cfg.Network = secure.New(host, key, pins)
	}
}

// TestMostMetadataHostsKeepTheirKeys has three hosts that have founded a cluster. An operator revokes two of them.
func TestMostMetadataHostsKeepTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withTLS(t))
		leader := c.servers[0]
		network := leader.cfg.Network

		client, ctx := c.client(), t.Context()
		require.NoError(t, client.Revoke(ctx, "meta-1", ""))
		require.ErrorIs(t, client.Revoke(ctx, "meta-2", ""), metadata.ErrInUse)
		require.ErrorIs(t, client.Revoke(ctx, "", "SHA256:2"), metadata.ErrInUse)

		invited := rpc.Peer{Role: secure.FounderRoles, ID: "meta-1"}
		token, err := secure.NewToken(c.host.Random, invited, metaAddress(1), network.MetadataPins())
		require.NoError(t, err)
		require.NoError(t, client.Invite(ctx, token, time.Hour))
		require.ErrorIs(t, client.Revoke(ctx, "meta-2", ""), metadata.ErrInUse, "the other has not joined yet")
		joined := leader.admitHost(ctx, secure.Applicant{Peer: invited, Secret: token.Secret, Fingerprint: "SHA256:new"})
		require.Equal(t, secure.Admitted, joined.Verdict, joined.Reason)
		require.NoError(t, client.Revoke(ctx, "meta-2", ""))
	})
}

// TestTheTimeOfTheGroupJudgesACertificate has hosts whose clocks are years behind the time of their group.
func TestTheTimeOfTheGroupJudgesACertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withTLS(t))
		c.servers[1].cfg.Network = c.servers[0].cfg.Network
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		verdict := func(s *Server, validAt time.Time) secure.Verdict {
			own := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: validAt.Add(-time.Hour),
				NotAfter: validAt.Add(time.Hour), URIs: []*url.URL{{Scheme: "spiffe", Host: "test", Path: "/operator/ana"}}}
			raw, err := x509.CreateCertificate(nil, own, own, key.Public(), key)
			require.NoError(t, err)
			own, err = x509.ParseCertificate(raw)
			require.NoError(t, err)
			s.cfg.Authority = &secure.Authority{Domain: "test", Read: func() ([]byte, error) {
				return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}), nil
			}}
			return s.admitHost(t.Context(), secure.Applicant{Peer: rpc.Peer{Role: secure.Operator, ID: "ana"},
				Fingerprint: "SHA256:ana", Certificates: []*x509.Certificate{own}}).Verdict
		}
		require.Equal(t, secure.Declined, verdict(c.servers[0], time.Now()))
		require.Equal(t, secure.Undecided, verdict(c.servers[1], time.Now()))
		require.Equal(t, secure.Admitted, verdict(c.servers[0], time.UnixMilli(fakeNow)))
	})
}

func TestAFollowerNamesTheLeaderToAnApplicant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withTLS(t))
		network, follower := c.servers[0].cfg.Network, c.servers[1]
		token := &secure.Token{Peer: rpc.Peer{Role: secure.BackendHost, ID: "d"}, Address: "d:1", Secret: []byte("1")}
		require.NoError(t, c.client().Invite(t.Context(), token, time.Hour))
		synctest.Wait()
		follower.cfg.Network, follower.cfg.Authority = network, &secure.Authority{}
		for _, a := range []secure.Applicant{{Secret: token.Secret}, {Certificates: []*x509.Certificate{{}}}} {
			a.Peer, a.Fingerprint = token.Peer, "SHA256:d"
			answer := follower.admitHost(t.Context(), a)
			require.Equal(t, secure.Undecided, answer.Verdict)
			require.Equal(t, secure.Known{Pins: network.MetadataPins()[:1]}, answer.Known)
		}
	})
}

// TestARemovedHostIsForgotten has a balancer that was drained and stopped, and a frontend whose key was taken away.
func TestARemovedHostIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, withTLS(t))
		c.ready()
		pin := func(role, id string) secure.Pin {
			return secure.Pin{Peer: rpc.Peer{Role: role, ID: id}, Address: id + ":1", Fingerprint: "SHA256:" + id}
		}
		pins := []secure.Pin{pin(secure.AllRoles, "d.example"), pin(metadata.RoleBalancer, "balancer-1")}
		network := c.servers[0].cfg.Network
		network.SetPins(pins)
		c.tell(0, metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "d.example"})
		c.tell(0, metadata.EdgeInfo{Role: metadata.RoleBalancer, ID: "balancer-1", Draining: true})
		time.Sleep(DeadAfter)
		require.Contains(t, c.seen(), "host-down d.example")
		require.NotContains(t, c.seen(), "host-down balancer-1")
		require.Len(t, c.servers[0].status().Edge, 2)

		network.SetPins([]secure.Pin{pin(metadata.RoleBalancer, "balancer-1")})
		require.NotContains(t, c.seen(), "host-down d.example")
		require.Len(t, c.servers[0].status().Edge, 1)

		require.Contains(t, c.seen(), "host-revoked backend-1", "a host with data stays in the cluster")
		network.SetPins([]secure.Pin{pin(secure.BackendHost, "backend-1")})
		require.NotContains(t, c.seen(), "host-revoked backend-1")
	})
}

func TestTheListOfKeysHasFormerOwnersAndNoKeptSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withTLS(t))
		client, ctx := c.client(), t.Context()
		require.NoError(t, client.Revoke(ctx, "meta-1", ""))
		first := &secure.Token{Peer: rpc.Peer{Role: secure.ManagerRoles, ID: "d"}, Address: "d:1", Secret: []byte("1")}
		second := &secure.Token{Peer: first.Peer, Address: "d:1", Secret: []byte("2")}
		require.NoError(t, client.Invite(ctx, first, time.Hour))
		require.NoError(t, client.Invite(ctx, second, time.Hour, secure.HashSecret(first.Secret)))

		keys, err := client.HostKeys(ctx)
		require.NoError(t, err)
		require.Equal(t, "meta-1", keys.Former[0].ID)
		require.Equal(t, "d", keys.Keys[0].ID)
		require.Empty(t, keys.Keys[0].KeptSecrets)

		joined := c.servers[0].admitHost(ctx, secure.Applicant{Peer: first.Peer, Secret: first.Secret, Fingerprint: "D"})
		require.Equal(t, secure.Admitted, joined.Verdict, joined.Reason)
	})
}

func TestACellThatLacksAManagerIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, withTLS(t))
		c.ready()
		leader := c.servers[0]
		for id, role := range map[string]string{"d": secure.ManagerRoles, "e": secure.AllRoles} {
			token := &secure.Token{Peer: rpc.Peer{Role: role, ID: id}, Address: id + ":1", Secret: []byte(id)}
			require.NoError(t, c.client().Invite(t.Context(), token, time.Hour))
			joined := leader.admitHost(t.Context(), secure.Applicant{Peer: token.Peer, Secret: token.Secret, Fingerprint: id})
			require.Equal(t, secure.Admitted, joined.Verdict, joined.Reason)
		}
		incomplete := func() (hosts []string) {
			for _, p := range leader.findProblems(time.Now()) {
				if p.Code == health.CellIncomplete {
					hosts = append(hosts, p.Subject)
				}
			}
			return hosts
		}
		require.Equal(t, []string{"d"}, incomplete(), "its cell has not begun")
		result, err := leader.propose(t.Context(), &catalog.Command{Kind: catalog.KindRegisterCell, Cell: catalog.Cell{
			ID: "cell-2", InitialSlots: 1, Managers: []replicas.Member{{ID: "d", Address: "d:1"}, {ID: "e", Address: "e:1"}}}})
		require.NoError(t, err)
		require.Equal(t, catalog.OK, result.Code, result.Detail)
		require.Equal(t, []string{"e"}, incomplete(), "its key lacks the role")
	})
}
