package chaos

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/filler"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
)

// These tests do what docs/disaster.md says, with the commands that it has.

// operator runs a command as an operator does, and returns all that it prints.
func operator(t *testing.T, c *procs.Cluster, input string, words ...string) (output string, err error) {
	t.Helper()
	command := exec.Command(binary, words...)
	command.Env = append(os.Environ(), "CHASQUI_CONTEXTS="+filepath.Join(c.Dir, "contexts"))
	command.Stdin = strings.NewReader(input)
	printed, err := command.CombinedOutput()
	t.Logf("$ chasqui %s\n%s", strings.Join(words, " "), printed)
	return string(printed), err
}

// done is operator for a command that must succeed.
func done(t *testing.T, c *procs.Cluster, input string, words ...string) string {
	t.Helper()
	output, err := operator(t, c, input, words...)
	require.NoError(t, err)
	return output
}

// exports exports the data folder of a host, and returns the folder with the files.
func exports(t *testing.T, c *procs.Cluster, host string, flags ...string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "rescued")
	done(t, c, "", append([]string{"export", filepath.Join(c.Dir, host), to, "--keyring", filepath.Join(c.Dir, "keyring")},
		flags...)...)
	return to
}

func contents(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

const ordersFile = "000000000000/orders.jsonl"

// TestHostsAreGoneForEver restores a deleted queue, loses one host, and then most copies of the slot.
func TestHostsAreGoneForEver(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t, "--no-restart", "--slots=1")
	done(t, c, "", "queue", "create", "orders")
	done(t, c, "", "msg", "send", "orders", "before")
	done(t, c, "", "queue", "delete", "orders")
	require.Contains(t, done(t, c, "", "queue", "ls", "--deleted"), "orders")
	done(t, c, "", "queue", "restore", "orders")

	fourth := join(t, c, "backend-4")
	killAndWait(t, c, "backend-1")
	eventually(t, "backend-4 has joined, and takes the place of backend-1", func() bool {
		output, err := operator(t, c, "", "host", "remove", "backend-1")
		return err == nil && strings.Contains(output, "backend-1 is removed")
	})

	// backend-2 is away while the other two acknowledge a message.
	killAndWait(t, c, "backend-2")
	eventually(t, "the others acknowledge a message", func() bool {
		_, err := operator(t, c, "", "msg", "send", "orders", "after")
		return err == nil
	})
	killAndWait(t, c, "backend-3")
	require.NoError(t, fourth.End(syscall.SIGKILL))
	runByHand(t, c, "backend-2")

	giveUp := []string{"host", "give-up", "backend-3", "backend-4"}
	refusal := ""
	eventually(t, "it is clear that they are silent", func() bool {
		refusal, _ = operator(t, c, "", giveUp...)
		return strings.Contains(refusal, "--accept-loss backend-3,backend-4")
	})
	require.Contains(t, refusal, "nothing has changed")
	done(t, c, "", append(giveUp, "--accept-loss", "backend-3,backend-4")...)
	eventually(t, "the slot works again", func() bool {
		_, err := operator(t, c, "", "msg", "send", "orders", "later")
		return err == nil
	})
	left := done(t, c, "", "msg", "peek", "orders")
	require.Contains(t, left, "before")
	require.NotContains(t, left, "after")

	// One of the lost hosts turns up. It may not serve, and its messages can be read.
	require.Contains(t, requireRefused(t, c, "backend-3"), "backend-3 was removed from the cluster")
	rescued := exports(t, c, "backend-3")
	require.Contains(t, contents(t, rescued, ordersFile), `"body":"after"`)
	done(t, c, contents(t, rescued, ordersFile), "msg", "send", "orders", "--exported")
	require.Contains(t, done(t, c, "", "msg", "peek", "orders"), "after")

	join(t, c, "backend-5")
	awaitReplicas(t, c, "backend-2:1 backend-5:1")
}

// startMetadata starts metadata hosts by hand, one after the other, and returns what kills them.
func startMetadata(t *testing.T, c *procs.Cluster) (kill func()) {
	t.Helper()
	var started []*procs.Process
	for _, id := range metadataHosts {
		started = append(started, runByHand(t, c, id))
	}
	return func() {
		for _, host := range started {
			require.NoError(t, host.End(syscall.SIGKILL))
		}
	}
}

var metadataHosts = []string{"metadata-1", "metadata-2", "metadata-3"}

// TestTheCatalogIsLost loses the disks of two metadata hosts, and then those of all. The messages go to a new cluster,
// with what an old copy of one of the disks has.
func TestTheCatalogIsLost(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t, "--no-restart")
	done(t, c, "", "queue", "create", "dead")
	done(t, c, "", "queue", "create", "orders", "-a", "VisibilityTimeout=77", "--dlq", "dead", "--max-receives", "5")
	done(t, c, "", "queue", "create", "bills.fifo")
	done(t, c, "", "msg", "send", "orders", "<one>", "--attribute", "colour=blue")
	done(t, c, "", "msg", "send", "bills.fifo", "two", "--group", "g", "--dedup-id", "d")
	killAndWait(t, c, metadataHosts...)
	old := t.TempDir()
	require.NoError(t, os.CopyFS(old, os.DirFS(filepath.Join(c.Dir, "metadata-1"))))
	require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, "metadata-2")))
	require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, "metadata-3")))
	kill := startMetadata(t, c)
	eventually(t, "the catalog of the third is complete", func() bool {
		output, err := operator(t, c, "", "queue", "create", "later")
		return err == nil && strings.Contains(output, "later")
	})
	require.Contains(t, done(t, c, "", "queue", "ls"), "bills.fifo")

	kill()
	for _, id := range metadataHosts {
		require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, id)))
	}
	startMetadata(t, c)
	eventually(t, "no backend host serves a catalog that does not know its queues", func() bool {
		file, err := c.File()
		return err == nil && file.Find("backend-1").PID == 0 && file.Find("backend-2").PID == 0 &&
			file.Find("backend-3").PID == 0
	})
	log, err := c.Log("backend-1")
	require.NoError(t, err)
	require.Contains(t, log, "docs/disaster.md")

	rescued := exports(t, c, "backend-1", "--catalog", old)
	next := startCluster(t)
	done(t, next, "", "queue", "apply", "-f", filepath.Join(rescued, "000000000000", "queues.yaml"))
	settings := done(t, next, "", "queue", "show", "orders")
	require.Contains(t, settings, "77")
	require.Contains(t, settings, "maxReceiveCount")
	done(t, next, contents(t, rescued, ordersFile), "msg", "send", "orders", "--exported")
	done(t, next, contents(t, rescued, "000000000000/bills.fifo.jsonl"), "msg", "send", "bills.fifo", "--exported")
	received := done(t, next, "", "msg", "receive", "orders", "--wait", "20", "-o", "json")
	require.Contains(t, received, `"colour": "blue"`)
	require.Contains(t, received, "one")
	require.Contains(t, done(t, next, "", "msg", "receive", "bills.fifo", "--wait", "20", "-o", "json"),
		`"MessageGroupId": "g"`)
}

// TestMachinesOfServeAreGone exports what the machines of chasqui serve have, each by itself.
func TestMachinesOfServeAreGone(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	m := startMachines(t, t.TempDir())
	endpoint := "--endpoint=http://" + m.Endpoints()[0]
	done(t, m.c, "", "queue", "create", "orders", endpoint)
	done(t, m.c, "", "msg", "send", "orders", "left", endpoint)
	for _, name := range m.Names {
		m.end(name, syscall.SIGKILL)
	}
	found := 0
	for _, name := range m.Names {
		rescued := filepath.Join(t.TempDir(), "rescued")
		done(t, m.c, "", "export", m.Data(name), rescued)
		if messages, err := os.ReadFile(filepath.Join(rescued, ordersFile)); err == nil && strings.Contains(string(messages),
			`"body":"left"`) {
			found++
		}
	}
	require.GreaterOrEqual(t, found, 2, "two of three machines have a message that was acknowledged")
	rescued := filepath.Join(t.TempDir(), "rescued")
	done(t, m.c, "", "export", m.Data(m.Names[0]), rescued, "--also", m.Data(m.Names[1]), "--also", m.Data(m.Names[2]))
	require.Equal(t, 1, strings.Count(contents(t, rescued, ordersFile), "\n"), "together they have it once")
}

// TestJournalsAreDamaged damages the journals of two hosts, each in a message that the third host never had.
func TestJournalsAreDamaged(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t, "--no-restart", "--slots=1")
	done(t, c, "", "queue", "create", "orders")
	done(t, c, "", "msg", "send", "orders", "before")
	killAndWait(t, c, "backend-3")
	journal := func(host string) string { return filepath.Join(c.Dir, host, "journal", "seg-000001.wal") }
	used := func(host string) int { return len(strings.TrimRight(contents(t, journal(host)), "\x00")) }
	damaged := map[string]int{"backend-1": 0, "backend-2": 0}
	bodies := []string{"before", "after"}
	for _, host := range []string{"backend-1", "backend-2"} {
		begin := used(host)
		body := host + filler.Text(50_000)
		bodies = append(bodies, body)
		done(t, c, "", "msg", "send", "orders", body)
		damaged[host] = (begin + used(host)) / 2 // which is in the body
	}
	done(t, c, "", "msg", "send", "orders", "after") // damage to the last frame would look like a torn write
	killAndWait(t, c, "backend-1", "backend-2")
	for host, at := range damaged {
		file, err := os.OpenFile(journal(host), os.O_WRONLY, 0)
		require.NoError(t, err)
		_, err = file.WriteAt([]byte("rot"), int64(at))
		require.NoError(t, errors.Join(err, file.Close()))
		require.Contains(t, requireRefused(t, c, host), "chasqui repair")
	}

	folder := filepath.Join(c.Dir, "backend-1")
	output, err := operator(t, c, "", "repair", folder, folder+".new")
	require.Error(t, err, "its own data is not enough")
	require.Contains(t, output, "is in none of the directories")
	require.Contains(t, output, "the data directories of backend-2, backend-3")
	require.NoDirExists(t, folder+".new")
	done(t, c, "", "repair", folder, folder+".new", "--also", filepath.Join(c.Dir, "backend-2"))
	require.NoError(t, os.Rename(folder, folder+".old"))
	require.NoError(t, os.Rename(folder+".new", folder))
	runByHand(t, c, "backend-1")
	runByHand(t, c, "backend-3")
	var peeked string
	eventually(t, "the slot works again", func() bool {
		peeked, err = operator(t, c, "", "msg", "peek", "orders")
		return err == nil
	})
	for _, body := range bodies {
		require.Contains(t, peeked, body)
	}
	require.NoError(t, os.Rename(filepath.Join(c.Dir, "backend-2"), filepath.Join(c.Dir, "backend-2.old")))
	rejoin(t, c, "backend-2")
}

// TestCertificatesHaveEnded starts a cluster whose certificate has ended, and renews it.
func TestCertificatesHaveEnded(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	dir, now := t.TempDir(), time.Now()
	certificate, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	trusted := x509.NewCertPool()
	show := func(from, to time.Time) {
		cert, private := nodetest.Certificate(t, from, to)
		require.True(t, trusted.AppendCertsFromPEM(cert))
		require.NoError(t, os.WriteFile(key, private, 0o600))
		require.NoError(t, os.WriteFile(certificate, cert, 0o600))
	}
	show(now.Add(-48*time.Hour), now.Add(-time.Hour))
	address := ports.ForTest(t)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	flags := []string{"--certificate", certificate, "--certificate-key", key, "--public-url", "https://localhost:" + port}
	c := startClusterWith(t, procs.Options{Binary: binary, Dir: t.TempDir(), Listen: address, Flags: flags})
	ask := func() error {
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted},
			DisableKeepAlives: true}}
		answer, err := client.Get("https://localhost:" + port + "/healthz")
		if err == nil {
			err = answer.Body.Close()
		}
		return err
	}
	var invalid x509.CertificateInvalidError
	require.ErrorAs(t, ask(), &invalid)
	require.Equal(t, x509.Expired, invalid.Reason)
	eventually(t, "status says so", func() bool { return strings.Contains(command(t, c, "status"), "certificate-ended") })
	show(now.Add(-time.Hour), now.Add(48*time.Hour))
	eventually(t, "clients are served without a restart", func() bool { return ask() == nil })
}

// TestADiskIsFull fills the disk of all hosts with a file, and removes it. It needs the right to mount a file system.
func TestADiskIsFull(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	disk := t.TempDir()
	if output, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=700m", "none", disk).CombinedOutput(); err != nil {
		t.Skipf("no file system can be mounted here: %s", bytes.TrimSpace(output))
	}
	// this process has its folder open
	t.Cleanup(func() { require.NoError(t, exec.Command("umount", "--lazy", disk).Run()) })
	c := startClusterWith(t, procs.Options{Binary: binary, Dir: filepath.Join(disk, "cluster")})
	done(t, c, "", "queue", "create", "orders")
	done(t, c, "", "msg", "send", "orders", "one", "two")

	ballast := filepath.Join(disk, "ballast")
	fill(t, ballast, 40<<20)
	eventually(t, "sends are refused", func() bool {
		output, err := operator(t, c, "", "msg", "send", "orders", "three")
		return err != nil && strings.Contains(output, "is full, so sends are refused")
	})
	eventually(t, "the console says so first", func() bool {
		_, err := operator(t, c, "", "msg", "send", "orders", "three")
		require.Error(t, err)
		return overviewOf(t, c).Verdict.Text == "All sends fail"
	})
	require.Contains(t, command(t, c, "status"), "disk-full")
	require.Contains(t, done(t, c, "", "msg", "receive", "orders", "-n", "2", "--wait", "20", "--delete"), "one",
		"consumers go on")
	require.NoError(t, os.Remove(ballast))
	eventually(t, "sends are taken again", func() bool {
		_, err := operator(t, c, "", "msg", "send", "orders", "four")
		return err == nil
	})
}

// fill makes a file that leaves only so many bytes of its disk free.
func fill(t *testing.T, path string, free int64) {
	t.Helper()
	file, err := os.Create(path)
	require.NoError(t, err)
	defer file.Close()
	disk, block := nodetest.RealHostIn(t, "ballast", filepath.Dir(path)).Disk, make([]byte, 1<<20)
	for left, err := disk.Free(); left > free; left, err = disk.Free() {
		require.NoError(t, err)
		_, err = file.Write(block[:min(int64(len(block)), left-free)])
		if free == 0 && errors.Is(err, syscall.ENOSPC) { // others have written too
			return
		}
		require.NoError(t, err)
	}
}
