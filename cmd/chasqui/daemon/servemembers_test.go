//go:build linux

package daemon_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
	"chasqui/cmd/chasqui/status"
)

// untilMetadataHosts waits until exactly these hosts vote on the catalog, and all is well.
func (s *served) untilMetadataHosts(asked string, want ...string) {
	s.t.Helper()
	var is status.Report
	require.Eventually(s.t, func() bool {
		is, _ = drill.RunStatus(s.t, "--data", s.data(asked))
		var names []string
		for _, m := range is.Metadata {
			names = append(names, m.ID)
		}
		return slices.Equal(names, want) && is.Healthy
	}, drill.Patience, 200*time.Millisecond, "the metadata hosts are %v", want)
}

// A machine of the first three is gone, with its disk, its name and its address. Another one takes its place, and then
// the others can lose any one machine again. No flag of theirs changes. In the end there are five metadata hosts.
func TestTheFirstMachinesAreReplaced(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s := newServed(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	const a, b, c, d, e = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"
	anyone := [2]string{"any", "key"}
	for _, name := range []string{a, b, c} {
		s.start(name, token, "--auth=off", "--allow-anyone")
	}
	for _, name := range []string{a, b, c} {
		s.await(name)
	}
	join := func(asked, name string) {
		s.start(name, "--join="+s.on(asked, "host invite "+name+" --role metadata+all"), "--auth=off", "--allow-anyone")
		s.await(name)
	}
	first := s.system(a, anyone)
	first.Create()
	first.Send("one")

	s.kill(a)
	require.NoError(t, os.RemoveAll(s.data(a)))
	join(b, d)
	require.Contains(t, s.on(c, "host remove "+a), a+" is removed")
	s.untilMetadataHosts(c, b, c, d)
	s.kill(b)
	fourth := s.system(d, anyone)
	require.Equal(t, []string{"one"}, fourth.Receive(1))
	fourth.Create() // which needs most metadata hosts
	s.start(b, "--auth=off", "--allow-anyone")
	s.await(b)

	// Another of the first machines loses its disk only. It cannot ask all that founded the cluster with it.
	s.kill(b)
	require.NoError(t, os.RemoveAll(s.data(b)))
	s.on(c, "host revoke "+b)
	require.Contains(t, s.on(c, "cell add cell-2 x y z"), "only 2 metadata hosts are known", "they need three names")
	join(c, b)
	s.untilMetadataHosts(c, b, c, d)

	join(d, a) // the name is free again
	join(a, e)
	s.untilMetadataHosts(e, a, b, c, d, e)
	s.kill(b)
	s.kill(c)
	s.system(e, anyone).Create() // three of five are enough

	s.kill(d)
	rescued := filepath.Join(t.TempDir(), "rescued")
	drill.RunCommand(t, "export "+s.data(d)+" "+rescued)
	require.FileExists(t, filepath.Join(rescued, drill.Account, "queues.yaml"), "its folder has the catalog")
}

// A metadata host that joined later gets a repaired data folder while another one is gone. The repaired host has the
// replica that it had before, so the two that are left agree again.
func TestAMetadataHostThatHasJoinedIsRepaired(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s := newServed(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	const a, b, c, d = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"
	for _, name := range []string{a, b, c} {
		s.start(name, token, "--auth=off", "--allow-anyone")
	}
	for _, name := range []string{a, b, c} {
		s.await(name)
	}
	s.kill(a)
	s.start(d, "--join="+s.on(b, "host invite "+d+" --role metadata+all"), "--auth=off", "--allow-anyone")
	s.await(d)
	require.Contains(t, s.on(c, "host remove "+a), a+" is removed")
	for _, name := range []string{b, c, d} {
		s.kill(name)
	}
	repaired := s.data(d) + ".new"
	drill.RunCommand(t, "repair "+s.data(d)+" "+repaired+" --also "+s.data(b)+" --also "+s.data(c))
	require.NoError(t, os.Rename(s.data(d), s.data(d)+".old"))
	require.NoError(t, os.Rename(repaired, s.data(d)))
	for _, name := range []string{c, d} {
		s.start(name, "--auth=off", "--allow-anyone")
	}
	for _, name := range []string{c, d} {
		s.await(name)
	}
}

// founded returns three machines that are ready, and a function that adds a further one.
func founded(t *testing.T) (s *served, join func(name, role string)) {
	s = newServed(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	first := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	for _, name := range first {
		s.start(name, token, "--auth=off", "--allow-anyone")
	}
	for _, name := range first {
		s.await(name)
	}
	return s, func(name, role string) {
		s.start(name, "--join="+s.on(first[0], "host invite "+name+" --role "+role), "--auth=off", "--allow-anyone")
		s.await(name)
	}
}

// With votes for the lost machine and for its replacement, the two that are left would have two of four.
func TestAReplacementThatDiesStopsNothing(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s, join := founded(t)
	const a, b, c, d, e = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"
	s.kill(c)
	join(d, "metadata+all")
	require.Eventually(t, func() bool {
		r, _ := drill.RunStatus(t, "--data", s.data(a))
		return strings.Contains(strings.Join(r.Placement, "\n"), "or is removed (chasqui host remove "+c+")")
	}, drill.Patience, 200*time.Millisecond, "status says what the vote waits for")
	s.kill(d)
	client := s.system(a, [2]string{"any", "key"})
	client.Create()
	client.Send("one")

	join(e, "metadata+all")
	for _, name := range []string{d, c, d, c} {
		require.Contains(t, s.on(a, "host remove "+name), name+" is removed")
	}
	s.untilMetadataHosts(a, a, b, e)
	s.kill(b)
	require.Equal(t, []string{"one"}, client.Receive(1))
}

// The same commands as for a founder bring back a further machine, and one of five metadata hosts.
func TestMachinesThatAreNoFoundersLoseTheirDisks(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s, join := founded(t)
	const a, b, c, d, e, f = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5", "127.0.0.6"
	join(d, "metadata+all")
	join(e, "metadata+all")
	join(f, "all")
	lose := func(name string, voters int) {
		s.kill(name)
		require.NoError(t, os.RemoveAll(s.data(name)))
		require.Contains(t, s.on(a, "host revoke "+name), "revoked "+name)
		s.untilVoters(a, voters)
		join(name, "all")
	}
	lose(f, 5)
	lose(d, 4)
	s.untilMetadataHosts(a, a, b, c, d, e)
	s.untilVoters(a, 5)

	// A founder gets another key, and keeps its disk.
	s.kill(c)
	s.on(a, "host revoke "+c)
	s.untilVoters(a, 4)
	join(c, "all")
	s.untilVoters(a, 5)
	s.untilMetadataHosts(a, a, b, c, d, e)
}

// untilVoters waits until so many hosts vote on the catalog.
func (s *served) untilVoters(asked string, want int) {
	s.t.Helper()
	admin, err := access.Open(&cli.Global{}, &cli.ClusterFlags{Data: s.data(asked)})
	require.NoError(s.t, err)
	defer admin.Close()
	require.Eventually(s.t, func() bool {
		is, err := admin.Client.Status(s.t.Context())
		return err == nil && len(is.CatalogVoters()) == want
	}, drill.Patience, 200*time.Millisecond, "%d hosts vote", want)
}
