package daemon_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

// Containers get a new host name at each start, and no DNS knows it. The second start also has TLS.
func TestOneMachineSurvivesANewHostName(t *testing.T) {
	drill.SkipLong(t)
	if said, err := exec.Command("unshare", "--uts", "hostname", "test").CombinedOutput(); err != nil {
		t.Skipf("a process cannot get a host name of its own here: %v: %s", err, said)
	}
	if !drill.BesideOthers(t) {
		return
	}
	const name = "machine"
	s, admin := newServed(t), drill.FreeAddress(t)
	contexts := " --contexts=" + s.data("contexts")
	start := func(hostName, flags string) {
		command := exec.Command("unshare", append([]string{"--uts", "sh", "-c", `hostname "$0" && exec "$@"`, hostName,
			os.Args[0], "serve", "--alone", "--data=" + s.data(name), "--cluster=:" + s.cluster, "--listen=:" + s.port,
			"--admin=" + admin}, strings.Fields(flags+contexts+drill.SmallJournal)...)...)
		command.Env = append(os.Environ(), drill.ProgramVariable+"=1")
		var err error
		s.running[name], err = procs.Run(command, filepath.Join(s.folder, name+".log"))
		require.NoError(t, err)
		require.NoError(t, s.running[name].Await(drill.Patience, func() error {
			if !strings.Contains(s.said(name), "chasqui is ready") {
				return errors.New("it does not say that it is ready")
			}
			if r, _ := drill.RunStatus(t, "--data", s.data(name)); !r.Healthy || len(r.Hosts) != 1 {
				return errors.New(r.Verdict)
			}
			return nil
		}))
	}
	start("first.invalid", "")
	require.Contains(t, s.said(name), "keyring set-passphrase")
	s.on(name, "key create --root")
	drill.RunCommand(t, "queue create orders"+contexts)
	drill.RunCommand(t, "msg send orders kept"+contexts)
	s.kill(name)

	chain, private := nodetest.Certificate(t, time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0))
	require.NoError(t, os.WriteFile(s.data("cert.pem"), chain, 0o600))
	require.NoError(t, os.WriteFile(s.data("key.pem"), private, 0o600))
	start("second.invalid", "--certificate="+s.data("cert.pem")+" --certificate-key="+s.data("key.pem")+
		" --public-url=https://localhost:"+s.port)
	require.NotContains(t, s.said(name), "new cluster")
	require.Contains(t, s.on(name, "host ls"), "second.invalid:"+s.cluster)
	require.Contains(t, drill.RunCommand(t, "msg receive orders --wait 20s"+contexts), "kept")
	require.Contains(t, drill.RunCommand(t, "console"+contexts), "http://"+admin+"/console/")
}
