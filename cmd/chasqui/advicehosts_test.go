//go:build unix

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/node/health"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// The drills of findings about hosts; see drills.

// fill sends messages to a leaderless queue, which keeps them in memory, until the finding appears.
func (d *drill) fill() {
	d.run("queue create q -a ChasquiReplication=leaderless")
	d.run("msg send q " + strings.Repeat("x", 600_000))
	d.repeat("a filler", func(ctx context.Context) {
		_, _ = d.sqs.SendMessage(ctx, // a refusal is expected
			&sqs.SendMessageInput{QueueUrl: drillURL("q"), MessageBody: aws.String(strings.Repeat("x", 10_000))})
	})
	d.appears()
	d.stop("a filler")
}

func memoryShort(d *drill) {
	d.roles(1, 1, "--max-memory 1")
	d.fill()
	d.says("purge")
	d.run("queue purge q --yes")
	d.ends()
	d.fill()
	d.restart("backend-1", d.says("--max-memory")+" 8")
	d.ends()
}

func connectionsShort(d *drill) {
	d.openFiles.Store(100)
	d.dev("")
	d.run("queue create q")
	d.consume("q", 16, func(string) bool { return true })
	d.appears()
	d.says("Raise the open file limit")
	d.openFiles.Store(10_000)
	d.restart("dev", "")
	d.ends()
}

func certificateEnds(d *drill) {
	d.secure = &tls.Config{RootCAs: x509.NewCertPool()}
	issue := func(daysLeft int) (install func()) {
		end := time.Now().AddDate(0, 0, daysLeft)
		certificate, key := nodetest.Certificate(d, end.AddDate(-1, 0, 0), end)
		d.secure.RootCAs.AppendCertsFromPEM(certificate)
		return func() {
			d.write("cert.pem", string(certificate))
			d.write("key.pem", string(key))
		}
	}
	issue(20)()
	renew := issue(115)
	d.dev("--certificate cert.pem --certificate-key key.pem --public-url https://localhost:9324")
	d.appears()
	require.False(d, health.CertificateEnds.Unhealthy())
	d.says("replace its files")
	renew()
	d.ends()
}

func keyringWrong(d *drill) {
	d.roles(1, 1, "")
	d.run("queue create q")
	d.run("msg send q old")
	d.run("keyring create other")
	d.restart("frontend-1", "--keyring other")
	d.appears()
	d.restart("frontend-1", d.says("--keyring")+" keyring")
	d.ends()

	d.restart("frontend-1", "--keyring other")
	d.consume("q", 1, func(string) bool { return true })
	d.appears()
	d.follow("keyring renew", "other --accept-loss --control 127.0.0.1:9341")
	d.follow("queue purge", "q --yes")
	d.follow("queue purge", "steady --yes")
	d.ends()
}

func keysLost(d *drill) {
	d.dev("--auth on")
	old := keyIn(d.run("context env"))[0]
	require.NoError(d, os.Remove("dev/keyring"))
	d.run("keyring create dev/keyring")
	d.restart("dev", "")
	d.appears()
	d.follow("keyring renew", "dev/keyring --accept-loss")
	var made struct{ Key, Secret string }
	printed := d.follow("key rotate", old+" -o json")
	require.NoError(d, json.Unmarshal([]byte(printed), &made), printed)
	d.Setenv("AWS_ACCESS_KEY_ID", made.Key)
	d.Setenv("AWS_SECRET_ACCESS_KEY", made.Secret)
	d.awaitCommand(d.says("queue purge") + " steady --yes")
	d.stop("a consumer of steady0")
	d.useSteady([2]string{made.Key, made.Secret})
	d.ends()
}

func restoreUnfinished(d *drill) {
	d.dev("")
	d.run("queue create q")
	d.run("msg send q " + strings.Repeat("x", 50_000))
	d.run("backup backup")
	require.NoError(d, os.CopyFS("damaged", os.DirFS("backup")))
	require.NoError(d, filepath.Walk("damaged", func(path string, file os.FileInfo, err error) error {
		if err == nil && file.Size() > 50_000 {
			err = os.Truncate(path, 25_000)
		}
		return err
	}))
	d.stop("dev")
	require.NoError(d, os.Mkdir("next", 0o700))
	require.NoError(d, os.Rename("dev/keyring", "next/keyring"))
	d.restart("dev", "--data next")
	d.awaitCommand("queue ls")
	require.Contains(d, d.said("restore damaged --early"), "could not be restored")
	d.appears()
	d.follow("restore", "backup --early "+d.says("--again"))
	d.ends()
}

func hostStopped(name string) func(*drill) {
	return func(d *drill) {
		d.roles(1, 3, "")
		d.stop(name)
		d.appears()
		d.restart(name, "")
		d.ends()
	}
}

// replaceDisks starts hosts on empty folders. The old folders get the ending .old.
func (d *drill) replaceDisks(flags string, names ...string) {
	d.run("queue create q")
	d.run("msg send q kept")
	time.Sleep(drillStep)
	d.stop(names...)
	time.Sleep(drillStep) // a survivor that still leads has lost nothing, so it must step down first
	for _, name := range names {
		require.NoError(d, os.Rename(name, name+".old"))
		d.restart(name, flags)
	}
}

// diskLost takes the step that the advice for state-mismatch and host-refused names too.
func diskLost(d *drill) {
	d.roles(1, 3, "")
	d.replaceDisks("", "backend-3")
	d.appears()
	d.says("A disk is lost")
	d.restart("backend-3", "--data empty --rejoin")
	d.ends()
}

func disksLost(d *drill) {
	d.roles(1, 3, "")
	d.replaceDisks("--rejoin", "backend-2", "backend-3")
	d.appears()
	d.says("stop these hosts")
	d.stop("backend-2", "backend-3")
	d.awaitCommand(d.says("host give-up") + " backend-2 backend-3 --accept-loss backend-2,backend-3")
	d.ends()
	require.Contains(d, d.run("msg receive q"), "kept")
}

func dataSetAside(d *drill) {
	d.roles(1, 3, "")
	usual := d.lines["backend-2"]
	d.replaceDisks("--rejoin", "backend-2", "backend-3")
	d.appears()
	d.stop("backend-2")
	d.follow("repair", "backend-2.old backend-2.new --also backend-3.old")
	d.start("backend-2", usual+" --data backend-2.new")
	d.ends()
	require.Contains(d, d.run("msg receive q"), "kept")
}

func catalogRewound(d *drill) {
	d.roles(3, 1, "")
	d.replaceDisks("", "metadata-2", "metadata-3")
	d.appears()
	require.Contains(d, d.follow("audit", "--queue q"), "CreateQueue")
	d.ahead.Store(int64(24 * time.Hour))
	d.ends()
}

func vipInWrongZone(d *drill) {
	d.found(3, "--zone east")
	d.run("vip add 127.0.0.9 --zone west")
	d.appears()
	d.follow("vip", "remove 127.0.0.9")
	d.follow("vip", "add 127.0.0.9 "+strings.ReplaceAll(d.says(`--zone "east"`), `"`, ""))
	d.ends()
}

func founderMissing(d *drill) {
	join := d.found(2, "")
	d.appears()
	d.says(`"chasqui serve" with the same --hosts and --join`)
	d.machine("127.0.0.3", join)
	d.startClient()
	d.ends()
}

// invite follows the advice to invite a machine, and starts the machine with its token.
func (d *drill) invite(name string) {
	d.machine(name, "--join "+d.follow("host invite", name+" --role all"))
}

func hostRevoked(d *drill) {
	const name = "127.0.0.4"
	d.found(3, "")
	d.machine(name, "--join "+d.run("host invite "+name+" --role all"))
	d.awaitCommand("queue ls --endpoint http://" + name + ":9324")
	revoke := func() {
		d.stop(name)
		d.run("host revoke " + name)
		d.appears()
	}
	revoke()
	d.invite(name)
	d.ends()
	d.run("queue ls --endpoint http://" + name + ":9324")
	revoke()
	d.follow("host remove", name)
	d.ends()
}

// keyUnknown starts a frontend that knows the keys of the cluster, and whose own key the cluster does not know.
func keyUnknown(d *drill) {
	d.dev("")
	_, pins := localcluster.KeyFiles("frontend-1", "dev")
	known, err := os.ReadFile(pins)
	require.NoError(d, err)
	d.write("pins", string(known)+d.run("host key key frontend-2 frontend 127.0.0.2:9341")+"\n")
	frontend := "frontend --id frontend-2 --listen 127.0.0.2:9324 --control 127.0.0.2:9341 --auth off " +
		"--keyring dev/keyring --host-key key"
	d.start("frontend-2", frontend+" --pins pins")
	d.appears()
	d.start("frontend-2", frontend+" --join "+d.follow("host invite", "frontend-2 frontend 127.0.0.2:9341"))
	d.ends()
	d.run("queue ls --endpoint http://127.0.0.2:9324")
}

// startCell starts up to most of the machines that "cell add -o json" has printed, with their --cell and --join.
func (d *drill) startCell(printed string, most int) {
	var machines []struct{ Host, Command string }
	require.NoError(d, json.Unmarshal([]byte(printed), &machines), printed)
	for _, m := range machines[:min(most, len(machines))] {
		if _, flags, ok := strings.Cut(m.Command, "--cell"); ok {
			d.machine(m.Host, "--cell"+flags)
		}
	}
}

const secondCell = "cell-2 127.0.0.4 127.0.0.5 127.0.0.6 -o json"

func cellIncomplete(d *drill) {
	d.found(3, "")
	d.startCell(d.run("cell add "+secondCell), 1)
	d.appears()
	d.startCell(d.follow("cell add", secondCell), hosts.Founders)
	d.ends()
}

// cellsFull has one cell that is short of memory, and one that gets no queues because it is evacuated.
func cellsFull(d *drill) {
	d.found(3, "--max-memory 1")
	d.run("queue create q -a ChasquiReplication=leaderless")
	d.startCell(d.run("cell add "+secondCell), hosts.Founders)
	d.awaitCommand("cell evacuate cell-2")
	d.fill()
	d.startCell(d.follow("cell add", "cell-3 127.0.0.7 127.0.0.8 127.0.0.9 -o json"), hosts.Founders)
	d.ends()
}

func diskShort(free int64) func(*drill) {
	return func(d *drill) {
		const plenty = 1 << 40
		d.free.Store(plenty)
		d.roles(1, 1, "")
		d.run("queue create q")
		d.run("msg send q kept")
		d.free.Store(free)
		d.appears()
		require.Contains(d, d.run("msg receive q --delete"), "kept", "consumers are not affected")
		said := d.said("msg send q more")
		require.Equal(d, d.code == string(health.DiskFull), strings.Contains(said, "sends are refused"), said)
		d.says("Free up disk space")
		d.free.Store(plenty)
		d.ends()
	}
}

// leaderDoubted replaces a host by one that claims to lead the catalog in a term that nobody has seen.
func leaderDoubted(d *drill) {
	const name = "127.0.0.3"
	d.found(3, "")
	d.stop(name)
	host := nodetest.RealHostIn(d.T, name, name)
	d.network.Connect(&host)
	network, err := secure.Resume(host, secure.Pin{})
	require.NoError(d, err)
	host.Network = network
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()

	var claim []byte // an append without entries, as package replication encodes it
	const group, version, size, far = uint32(0), uint32(3), uint32(len(name)), 1 << 40
	termToAcknowledged := []uint64{far, 0, 0, 0, far}
	for _, field := range []any{group, version, size, []byte(name), size, []byte(name), termToAcknowledged, uint32(0)} {
		claim, err = binary.Append(claim, binary.LittleEndian, field)
		require.NoError(d, err)
	}
	time.Sleep(drillStep) // the others elect their leaders
	d.repeat(name, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, drillStep)
		defer cancel()
		_, _ = client.Call(ctx, "127.0.0.2:9350", replication.MethodAppend, claim) // which is refused
	})
	time.Sleep(time.Minute)
	d.appears()
	d.follow("host revoke", strings.Fields(d.says(`host \S+ claims`))[1])
	d.ends()
}

// machineRewound restores a VM snapshot of one machine, while the only other machine with the later writes is down.
func machineRewound(d *drill) {
	const rewound, newest, absent = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	d.found(3, "")
	d.run("queue create q")
	time.Sleep(drillStep)
	synctest.Wait() // no file changes while it is copied
	require.NoError(d, os.CopyFS("snapshot", os.DirFS(rewound)))
	d.stop(absent)
	d.awaitCommand("msg send q acknowledged")
	time.Sleep(drillStep)
	d.stop(newest, rewound)
	require.NoError(d, os.RemoveAll(rewound))
	require.NoError(d, os.Rename("snapshot", rewound))
	d.restart(rewound, "")
	d.restart(absent, "")
	d.awaitCommand("msg send q later")

	d.exits(newest)
	d.appears()
	d.says(newest + " still has the writes")
	require.Regexp(d, "(?s)only copy.*chasqui export.*Only then", d.said(d.lines[newest]))
	d.follow("export", newest+" rescued")
	rescued, err := os.ReadFile("rescued/" + account + "/q.jsonl")
	require.NoError(d, err)
	require.Contains(d, string(rescued), "acknowledged")
	d.ahead.Store(int64(25 * time.Hour))
	d.ends()
}

// exits starts a server again, and waits until it terminates itself.
func (d *drill) exits(name string) {
	d.mayFail.Store(true)
	d.restart(name, "")
	d.await(func() error {
		if d.failures.Load() == 0 {
			return errors.New(name + " continues")
		}
		return nil
	})
	d.stop(name)
	d.mayFail.Store(false)
}
