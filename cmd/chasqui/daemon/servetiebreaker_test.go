//go:build linux

package daemon_test

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// requireRefusedStart checks that serve names a cause, and leaves the files at the top of its data folder as they are.
func requireRefusedStart(t *testing.T, data, flags, cause string) {
	t.Helper()
	changed := func() map[string]time.Time {
		entries, err := os.ReadDir(data)
		require.NoError(t, err)
		times := map[string]time.Time{}
		for _, entry := range entries {
			info, err := entry.Info()
			require.NoError(t, err)
			times[entry.Name()] = info.ModTime()
		}
		return times
	}
	before := changed()
	err := drill.RunLine(append([]string{"serve", "--data=" + data, "--cluster=" + drill.FreeAddress(t)},
		strings.Fields(flags)...),
		io.Discard, io.Discard)
	require.ErrorContains(t, err, cause)
	require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err), err)
	require.Equal(t, before, changed(), cause)
}

const (
	loopbackHosts = "--hosts=127.0.0.1,127.0.0.2,127.0.0.3 "
	asTiebreaker  = loopbackHosts + "--tiebreaker --zone=office "
)

func TestSettingsThatContradictATiebreakerAreRefused(t *testing.T) {
	join := func(role string) string {
		token, err := secure.NewToken(rand.Reader, rpc.Peer{ID: "127.0.0.4", Role: role}, "", nil)
		require.NoError(t, err)
		return "--join=" + token.String()
	}
	for _, test := range [][2]string{
		{"--tiebreaker --alone", "--tiebreaker cannot be used with --alone"},
		{loopbackHosts + "--tiebreaker", "--tiebreaker needs --zone"},
		{asTiebreaker + "--cell=cell-2=d,e,f", "cannot be used with --cell"},
		{asTiebreaker + "--keyring=k", "cannot be used with --keyring"},
		{asTiebreaker + "--certificate=c --certificate-key=k", "cannot be used with --certificate"},
		{asTiebreaker + "--kms-token=k", "cannot be used with --kms-token"},
		{asTiebreaker + "--self=127.0.0.1", "is the first host in --hosts"},
		{asTiebreaker + "--self=127.0.0.4", "host invite 127.0.0.4 --role tiebreaker"},
		{asTiebreaker + join(secure.AllRoles), "the token is not for a tiebreaker"},
		{asTiebreaker + join(secure.FounderRoles), "the token is not for a tiebreaker"},
		{loopbackHosts + join(secure.TiebreakerRoles), "start it with --tiebreaker"},
	} {
		requireRefusedStart(t, t.TempDir(), test[0], test[1])
	}
	data := t.TempDir()
	drill.RunCommand(t, "keyring create "+filepath.Join(data, identity.KeyringName))
	requireRefusedStart(t, data, asTiebreaker+"--self=127.0.0.3", "must not have the keyring")
}

func TestATiebreakerKeepsItsRole(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s := newServed(t)
	const a, b, c = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	startTiebreaker := func(flags ...string) {
		s.start(b, append(flags, "--tiebreaker", "--zone=office")...)
		require.Eventually(t, func() bool { return strings.Contains(s.said(b), "chasqui is ready as a tiebreaker") },
			drill.Patience, 20*time.Millisecond)
	}
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	s.start(a, token, "--zone=east")
	s.start(c, token, "--zone=west")
	startTiebreaker(token)
	s.kill(b)
	requireRefusedStart(t, s.data(b), loopbackHosts, "the cluster knows "+b+" as a tiebreaker")
	startTiebreaker()
	s.await(a)
	s.await(c)
	s.on(b, "host may-stop --wait=2m "+b)
	s.on(b, "backup "+s.data("backup"))
	require.NoFileExists(t, filepath.Join(s.data(b), identity.KeyringName))
	s.kill(c)
	requireRefusedStart(t, s.data(c), asTiebreaker, "the cluster knows "+c+" as a machine that serves clients")
}
