//go:build linux

package daemon_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/panics"
)

// served are hosts of "chasqui serve" on loopback addresses of this machine, each a process of its own.
type served struct {
	t             *testing.T
	folder        string
	cluster, port string                    // the ports for other hosts and for clients
	running       map[string]*procs.Process // the latest of each host
	taken         map[string]string         // system.taken
}

func newServed(t *testing.T) *served {
	s := &served{t: t, folder: t.TempDir(), running: map[string]*procs.Process{}, taken: map[string]string{}}
	_, s.cluster, _ = net.SplitHostPort(drill.FreeAddress(t))
	_, s.port, _ = net.SplitHostPort(drill.FreeAddress(t))
	t.Cleanup(func() {
		for name := range s.running {
			s.kill(name)
		}
		assert.NoError(t, panics.CheckFolder(s.folder))
		if t.Failed() {
			for name, host := range s.running {
				t.Logf("%s:\n%s", name, host.Words())
			}
		}
	})
	return s
}

func (s *served) data(name string) string { return filepath.Join(s.folder, name) }

// start starts the same command as on all hosts. Their addresses are all those of this machine, so each must be told
// which it is.
func (s *served) start(name string, args ...string) {
	s.t.Helper()
	command := exec.Command(os.Args[0], append([]string{
		"serve", "--data=" + s.data(name), "--hosts=127.0.0.1,127.0.0.2,127.0.0.3", "--self=" + name,
		"--cluster=:" + s.cluster, "--listen=:" + s.port, "--segment-bytes=4194304", "--slots=2",
	}, args...)...)
	command.Env = append(os.Environ(), drill.ProgramVariable+"=1", "CHASQUI_CONTEXTS="+s.data(name+"-contexts"))
	var err error
	s.running[name], err = procs.Run(command, filepath.Join(s.folder, name+".log"))
	require.NoError(s.t, err)
}

func (s *served) kill(name string) { require.NoError(s.t, s.running[name].End(syscall.SIGKILL)) }

// await waits until a host is ready.
func (s *served) await(name string) {
	s.t.Helper()
	require.NoError(s.t, s.running[name].Await(drill.Patience, func() error {
		if !strings.Contains(s.said(name), "chasqui is ready at http://"+name) {
			return errors.New("it does not say that it is ready")
		}
		return nil
	}))
}

func (s *served) said(name string) string { return s.running[name].Output() }

// system returns the cluster as a client of one host sees it.
func (s *served) system(name string, key [2]string) *drill.System {
	address := net.JoinHostPort(name, s.port)
	return &drill.System{T: s.t, Address: address, Stderr: new(nodetest.Output),
		SQS:   drill.ClientOf(address, key[0], key[1]),
		Taken: s.taken}
}

// on runs a command on the machine of a host.
func (s *served) on(name, command string) string {
	s.t.Helper()
	return strings.TrimSpace(drill.RunCommand(s.t, command+" --data="+s.data(name)))
}

func TestThreeMachinesAreServedByTheSameCommand(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s := newServed(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	const a, b, c, d = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"
	admin := drill.FreeAddress(t)
	old := filepath.Join(t.TempDir(), "keyring")
	drill.RunCommand(t, "keyring create "+old)
	s.start(a, token, "--admin="+admin, "--keyring="+old)
	s.start(b, token)
	require.Eventually(t, func() bool { return strings.Contains(s.said(b), "missing=\""+c) }, drill.Patience,
		20*time.Millisecond)
	r, _ := drill.RunStatus(t, "--data", s.data(b))
	require.Len(t, r.Hosts, 3)
	require.Contains(t, r.Hosts[1].Detail, "waiting for "+c, "status says so too")
	require.Len(t, r.Problems, 1, "what does not work yet is no problem of its own")
	require.Equal(t, health.Founding, r.Problems[0].Code)
	require.Contains(t, r.Problems[0].Text, "waiting for "+c)
	require.NoFileExists(t, filepath.Join(s.data(a), identity.KeyringName),
		"the cluster may exist, and have a later keyring")
	s.start(c, token)
	for _, name := range []string{a, b, c} {
		s.await(name)
	}
	given, err := os.ReadFile(old)
	require.NoError(t, err)
	keyring, err := os.ReadFile(filepath.Join(s.data(c), identity.KeyringName))
	require.NoError(t, err)
	require.Equal(t, string(given), string(keyring), "all have the keyring that the first one was given")
	var made struct{ Key, Secret string }
	require.NoError(t, json.Unmarshal([]byte(s.on(a, "key create --root -o json")), &made))
	key := [2]string{made.Key, made.Secret}
	first, second := s.system(a, key), s.system(b, key)
	require.Eventually(t, func() bool {
		_, err := first.SQS.ListQueues(first.Context(), nil)
		return err == nil
	}, drill.Patience, 50*time.Millisecond, "the frontend learns the key")
	first.Create()
	first.Send("one")
	require.Equal(t, []string{"one"}, second.Receive(1))

	const firstKey = "Create the first access key"
	require.Contains(t, s.said(b), firstKey)
	s.kill(b)
	first.Send("two")
	s.start(b) // without a token
	s.await(b)
	require.NotContains(t, s.said(b), firstKey, "it is said once")
	_, look, _ := strings.Cut(s.said(a), "Web console: "+os.Args[0]+" ")
	look, _, _ = strings.Cut(look, "\n")
	require.Contains(t, drill.RunCommand(t, look), "http://"+admin+"/console/")
	second.Send("three")
	require.Len(t, second.Receive(2), 2)

	// A machine with all roles shows no more than a scrape can bear.
	_, text := drill.Get(t, admin, "/metrics")
	series := len(strings.FieldsFunc(regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(text, ""), func(r rune) bool {
		return r == '\n'
	}))
	t.Logf("%d series", series)
	require.Less(t, series, 1500)

	// One more machine.
	s.start(d, "--join="+s.on(b, "host invite "+d+" --role all"))
	s.await(d)
	fourth := s.system(d, key)
	fourth.Send("four")
	require.Equal(t, []string{"four"}, fourth.Receive(1))
	s.kill(d)
	certificate, certificateKey := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	ends := time.Now().Add(time.Hour)
	chain, private := nodetest.Certificate(t, ends.Add(-24*time.Hour), ends)
	require.NoError(t, os.WriteFile(certificate, chain, 0o600))
	require.NoError(t, os.WriteFile(certificateKey, private, 0o600))
	admin = drill.FreeAddress(t)
	s.start(d, "--certificate="+certificate, "--certificate-key="+certificateKey,
		"--public-url=https://localhost:"+s.port, "--admin="+admin)
	ready := func() bool { return strings.Contains(s.said(d), "chasqui is ready at https://") }
	require.Eventually(t, ready, drill.Patience, 20*time.Millisecond)
	drill.RequireProblem(t, s.data(a), health.CertificateEnds, d)
	_, text = drill.Get(t, admin, "/metrics")
	require.Contains(t, text,
		fmt.Sprintf("chasqui_certificate_expiry_timestamp_seconds{use=\"clients\"} %d\n", ends.Unix()))
	s.kill(d)
	s.start(d)
	s.await(d)

	// All roles of a machine are drained.
	require.Contains(t, s.on(a, "host may-stop "+d+" --wait=2m"), d+" may stop")
	require.Contains(t, s.on(a, "host drain "+d), d+" is safe to stop")
	r, _ = drill.RunStatus(t, "--data", s.data(a))
	require.Contains(t, r.Placement, d+" is drained and safe to stop", "its backend role too")
	s.on(a, "host undrain "+d)
	err = drill.RunLine([]string{"host", "remove", a, "--data", s.data(a)}, io.Discard, io.Discard)
	require.ErrorContains(t, err, "is a metadata host, and only 2 others are responding: first add another metadata host")

	// One of the first three loses its disk.
	first.Send("five")
	s.kill(c)
	require.NoError(t, os.RemoveAll(s.data(c)))
	s.start(c, token)
	require.Eventually(t, func() bool {
		return strings.Contains(s.said(c), "it belongs to a cluster that does not know the key")
	}, drill.Patience, 50*time.Millisecond, "the others do not take it for the one that it was")
	s.kill(c)
	require.NoError(t, os.RemoveAll(s.data(c)))
	s.on(a, "host revoke "+c)
	err = drill.RunLine([]string{"host", "revoke", b, "--data", s.data(a)}, io.Discard, io.Discard)
	require.ErrorContains(t, err, "of the metadata hosts would then be locked out")
	s.start(c, "--join="+s.on(a, "host invite "+c+" --role all"))
	s.await(c)
	require.FileExists(t, filepath.Join(s.data(c), datadir.RejoinFile), "it gave no vote before it had caught up")
	require.Equal(t, []string{"five"}, s.system(c, key).Receive(1))
	require.Eventually(t, func() bool {
		r, _ := drill.RunStatus(t, "--data", s.data(a))
		return r.Healthy && len(r.Hosts) == 4
	}, drill.Patience, 100*time.Millisecond, "all is well")
	s.kill(d)
	require.Contains(t, s.on(a, "host remove "+d), d+" is removed", "its frontend does not answer any more")
}

// TestACellOfMachinesIsAdded starts the commands that "cell add" prints, and replaces a machine that has lost its disk.
// Then it reads the messages of another one that is gone.
func TestACellOfMachinesIsAdded(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	s := newServed(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	first := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	for _, name := range first {
		s.start(name, token)
	}
	for _, name := range first {
		s.await(name)
	}
	const d, e, f = "127.0.0.4", "127.0.0.5", "127.0.0.6"
	var printed []struct{ Host, Command string }
	require.NoError(t, json.Unmarshal([]byte(s.on(first[0], "cell add cell-2 "+d+" "+e+" "+f+" -o json")), &printed))
	flags := map[string][]string{}
	for _, p := range printed {
		words := strings.Fields(p.Command)
		const own = 4 // --cell and --join; start gives the others
		require.Equal(t, "chasqui serve --data /var/lib/chasqui --hosts "+strings.Join(first, ",")+" --cluster :"+s.cluster,
			strings.Join(words[:len(words)-own], " "))
		flags[p.Host] = words[len(words)-own:]
		s.start(p.Host, flags[p.Host]...)
	}
	for _, name := range []string{d, e, f} {
		s.await(name)
	}
	require.Contains(t, s.on(first[0], "cell grow cell-2 --slots 3"), "cell-2 has 3 slots", "ready means founded")
	alive := func() float64 {
		var cells []map[string]any
		require.NoError(t, json.Unmarshal([]byte(s.on(first[0], "cell ls -o json")), &cells))
		if len(cells) < 2 || cells[1]["state"] != "open" {
			return 0
		}
		return cells[1]["backend_hosts_alive"].(float64)
	}
	require.Eventually(t, func() bool { return alive() == 3 }, drill.Patience, 100*time.Millisecond)

	s.kill(e)
	require.NoError(t, os.RemoveAll(s.data(e)))
	s.on(first[0], "host revoke "+e)
	again := flags[e]
	again[len(again)-1] = s.on(first[0], "host invite "+e+" --role all")
	s.start(e, again...)
	s.await(e)
	require.FileExists(t, filepath.Join(s.data(e), datadir.RejoinFile), "its manager gave no vote before it had caught up")
	require.Eventually(t, func() bool {
		r, _ := drill.RunStatus(t, "--data", s.data(first[0]))
		return r.Healthy && len(r.Hosts) == 6 && alive() == 3
	}, drill.Patience, 100*time.Millisecond, "all is well")

	var made struct{ Key, Secret string }
	require.NoError(t, json.Unmarshal([]byte(s.on(first[0], "key create --root -o json")), &made))
	client := s.system(first[0], [2]string{made.Key, made.Secret})
	require.Eventually(t, func() bool {
		_, err := client.SQS.ListQueues(client.Context(), nil)
		return err == nil
	}, drill.Patience, 50*time.Millisecond, "the frontend learns the key")
	client.Create()
	client.Send("one")
	require.Contains(t, s.on(first[0], "queue migrate hello --to 2"), "is in slot 2")
	s.kill(f)
	rescued := filepath.Join(t.TempDir(), "rescued")
	require.NotContains(t, s.on(first[0], "export "+s.data(f)+" "+rescued), "error")
	messages, err := os.ReadFile(filepath.Join(rescued, drill.Account, "hello.jsonl"))
	require.NoError(t, err)
	require.Contains(t, string(messages), `"body":"one"`)
}

func TestServeSaysWhatIsMissing(t *testing.T) {
	serve := func(args ...string) error {
		err := drill.RunLine(append([]string{"serve", "--data=" + t.TempDir(), "--cluster=" + drill.FreeAddress(t)}, args...),
			io.Discard, io.Discard)
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err), "another start does not help: %v", err)
		return err
	}
	require.ErrorContains(t, serve("--hosts=a,b"), "list exactly the first three hosts")
	require.ErrorContains(t, serve("--hosts=a,b,c", "--cell=cell-2"),
		"--cell cell-2: give the cell's name and its first three")
	require.ErrorContains(t, serve("--hosts=a,b,c", "--cell=cell-2=a,d,e", "--self=a"), "a is one of --hosts")
	require.ErrorContains(t, serve("--hosts=127.0.0.1,127.0.0.2,127.0.0.3"),
		"3 of the hosts 127.0.0.1, 127.0.0.2, 127.0.0.3 have an address of this machine: use --self")
	require.ErrorContains(t, serve("--hosts=127.0.0.1,127.0.0.2,127.0.0.3", "--self=127.0.0.1"),
		"create a token with \"chasqui host invite --found\"")
	require.ErrorContains(t, serve("--hosts=127.0.0.1,127.0.0.2,127.0.0.3", "--self=127.0.0.4"),
		"chasqui host invite 127.0.0.4 --role all")
	require.ErrorContains(t, serve("--hosts=127.0.0.1,127.0.0.2,127.0.0.3", "--join=x"), "this is not a token")
	_, port, _ := net.SplitHostPort(drill.FreeAddress(t))
	require.ErrorContains(t, serve("--hosts=a,b,c", "--self=a", "--listen=localhost:"+port),
		"Omit the name (--listen :"+port+"), or give the IP address")
}
