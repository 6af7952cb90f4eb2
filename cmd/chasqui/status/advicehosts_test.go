//go:build unix

package status_test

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
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/health"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// The drills of findings about hosts; see drills.

// fill sends messages to a leaderless queue, which keeps them in memory, until the finding appears.
func fill(d *drill.Drill) {
	d.Run("queue create q -a ChasquiReplication=leaderless")
	d.Run("msg send q " + strings.Repeat("x", 600_000))
	d.Repeat("a filler", func(ctx context.Context) {
		_, _ = d.SQS.SendMessage(ctx, // a refusal is expected
			&sqs.SendMessageInput{QueueUrl: drill.URL("q"), MessageBody: aws.String(strings.Repeat("x", 10_000))})
	})
	d.Appears()
	d.Stop("a filler")
}

func memoryShort(d *drill.Drill) {
	d.Roles(1, 1, "--max-memory 1")
	fill(d)
	d.Says("purge")
	d.Run("queue purge q --yes")
	d.Ends()
	fill(d)
	d.Restart("backend-1", d.Says("--max-memory")+" 8")
	d.Ends()
}

func connectionsShort(d *drill.Drill) {
	d.OpenFiles.Store(100)
	d.Dev("")
	d.Run("queue create q")
	d.Consume("q", 16, func(string) bool { return true })
	d.Appears()
	d.Says("Raise the open file limit")
	d.OpenFiles.Store(10_000)
	d.Restart("dev", "")
	d.Ends()
}

func certificateEnds(d *drill.Drill) {
	d.Secure = &tls.Config{RootCAs: x509.NewCertPool()}
	issue := func(daysLeft int) (install func()) {
		end := time.Now().AddDate(0, 0, daysLeft)
		certificate, key := nodetest.Certificate(d, end.AddDate(-1, 0, 0), end)
		d.Secure.RootCAs.AppendCertsFromPEM(certificate)
		return func() {
			d.Write("cert.pem", string(certificate))
			d.Write("key.pem", string(key))
		}
	}
	issue(20)()
	renew := issue(115)
	d.Dev("--certificate cert.pem --certificate-key key.pem --public-url https://localhost:9324")
	d.Appears()
	require.False(d, health.CertificateEnds.Unhealthy())
	d.Says("replace its files")
	renew()
	d.Ends()
}

func keyringWrong(d *drill.Drill) {
	d.Roles(1, 1, "")
	d.Run("queue create q")
	d.Run("msg send q old")
	d.Run("keyring create other")
	d.Restart("frontend-1", "--keyring other")
	d.Appears()
	d.Restart("frontend-1", d.Says("--keyring")+" keyring")
	d.Ends()

	d.Restart("frontend-1", "--keyring other")
	d.Consume("q", 1, func(string) bool { return true })
	d.Appears()
	d.Follow("keyring renew", "other --accept-loss --control 127.0.0.1:9341")
	d.Follow("queue purge", "q --yes")
	d.Follow("queue purge", "steady --yes")
	d.Ends()
}

func keysLost(d *drill.Drill) {
	d.Dev("--auth on")
	old := drill.KeyIn(d.Run("context env"))[0]
	require.NoError(d, os.Remove("dev/keyring"))
	d.Run("keyring create dev/keyring")
	d.Restart("dev", "")
	d.Appears()
	d.Follow("keyring renew", "dev/keyring --accept-loss")
	var made struct{ Key, Secret string }
	printed := d.Follow("key rotate", old+" -o json")
	require.NoError(d, json.Unmarshal([]byte(printed), &made), printed)
	d.Setenv("AWS_ACCESS_KEY_ID", made.Key)
	d.Setenv("AWS_SECRET_ACCESS_KEY", made.Secret)
	d.AwaitCommand(d.Says("queue purge") + " steady --yes")
	d.Stop("a consumer of steady0")
	d.UseSteady([2]string{made.Key, made.Secret})
	d.Ends()
}

func restoreUnfinished(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q")
	d.Run("msg send q " + strings.Repeat("x", 50_000))
	d.Run("backup backup")
	require.NoError(d, os.CopyFS("damaged", os.DirFS("backup")))
	require.NoError(d, filepath.Walk("damaged", func(path string, file os.FileInfo, err error) error {
		if err == nil && file.Size() > 50_000 {
			err = os.Truncate(path, 25_000)
		}
		return err
	}))
	d.Stop("dev")
	require.NoError(d, os.Mkdir("next", 0o700))
	require.NoError(d, os.Rename("dev/keyring", "next/keyring"))
	d.Restart("dev", "--data next")
	d.AwaitCommand("queue ls")
	require.Contains(d, d.Said("restore damaged --early"), "could not be restored")
	d.Appears()
	d.Follow("restore", "backup --early "+d.Says("--again"))
	d.Ends()
}

func hostStopped(name string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Roles(1, 3, "")
		d.Stop(name)
		d.Appears()
		d.Restart(name, "")
		d.Ends()
	}
}

// replaceDisks starts hosts on empty folders. The old folders get the ending .old.
func replaceDisks(d *drill.Drill, flags string, names ...string) {
	d.Run("queue create q")
	d.Run("msg send q kept")
	time.Sleep(drill.Step)
	d.Stop(names...)
	time.Sleep(drill.Step) // a survivor that still leads has lost nothing, so it must step down first
	for _, name := range names {
		require.NoError(d, os.Rename(name, name+".old"))
		d.Restart(name, flags)
	}
}

// diskLost takes the step that the advice for state-mismatch and host-refused names too.
func diskLost(d *drill.Drill) {
	d.Roles(1, 3, "")
	replaceDisks(d, "", "backend-3")
	d.Appears()
	d.Says("A disk is lost")
	d.Restart("backend-3", "--data empty --rejoin")
	d.Ends()
}

func disksLost(d *drill.Drill) {
	d.Roles(1, 3, "")
	replaceDisks(d, "--rejoin", "backend-2", "backend-3")
	d.Appears()
	d.Says("stop these hosts")
	d.Stop("backend-2", "backend-3")
	d.AwaitCommand(d.Says("host give-up") + " backend-2 backend-3 --accept-loss backend-2,backend-3")
	d.Ends()
	require.Contains(d, d.Run("msg receive q"), "kept")
}

func dataSetAside(d *drill.Drill) {
	d.Roles(1, 3, "")
	usual := d.Lines["backend-2"]
	replaceDisks(d, "--rejoin", "backend-2", "backend-3")
	d.Appears()
	d.Stop("backend-2")
	d.Follow("repair", "backend-2.old backend-2.new --also backend-3.old")
	d.Start("backend-2", usual+" --data backend-2.new")
	d.Ends()
	require.Contains(d, d.Run("msg receive q"), "kept")
}

func catalogRewound(d *drill.Drill) {
	d.Roles(3, 1, "")
	replaceDisks(d, "", "metadata-2", "metadata-3")
	d.Appears()
	require.Contains(d, d.Follow("audit", "--queue q"), "CreateQueue")
	d.Ahead.Store(int64(24 * time.Hour))
	d.Ends()
}

func vipInWrongZone(d *drill.Drill) {
	d.Found(3, "--zone east")
	d.Run("vip add 127.0.0.9 --zone west")
	d.Appears()
	d.Follow("vip", "remove 127.0.0.9")
	d.Follow("vip", "add 127.0.0.9 "+strings.ReplaceAll(d.Says(`--zone "east"`), `"`, ""))
	d.Ends()
}

func founderMissing(d *drill.Drill) {
	join := d.Found(2, "")
	d.Appears()
	d.Says(`"chasqui serve" with the same --hosts and --join`)
	d.Machine("127.0.0.3", join)
	d.StartClient()
	d.Ends()
}

// invite follows the advice to invite a machine, and starts the machine with its token.
func invite(d *drill.Drill, name string) {
	d.Machine(name, "--join "+d.Follow("host invite", name+" --role all"))
}

func hostRevoked(d *drill.Drill) {
	const name = "127.0.0.4"
	d.Found(3, "")
	d.Machine(name, "--join "+d.Run("host invite "+name+" --role all"))
	d.AwaitCommand("queue ls --endpoint http://" + name + ":9324")
	revoke := func() {
		d.Stop(name)
		d.Run("host revoke " + name)
		d.Appears()
	}
	revoke()
	invite(d, name)
	d.Ends()
	d.Run("queue ls --endpoint http://" + name + ":9324")
	revoke()
	d.Follow("host remove", name)
	d.Ends()
}

// keyUnknown starts a frontend that knows the keys of the cluster, and whose own key the cluster does not know.
func keyUnknown(d *drill.Drill) {
	d.Dev("")
	_, pins := localcluster.KeyFiles("frontend-1", "dev")
	known, err := os.ReadFile(pins)
	require.NoError(d, err)
	d.Write("pins", string(known)+d.Run("host key key frontend-2 frontend 127.0.0.2:9341")+"\n")
	frontend := "frontend --id frontend-2 --listen 127.0.0.2:9324 --control 127.0.0.2:9341 --auth off " +
		"--keyring dev/keyring --host-key key"
	d.Start("frontend-2", frontend+" --pins pins")
	d.Appears()
	d.Start("frontend-2", frontend+" --join "+d.Follow("host invite", "frontend-2 frontend 127.0.0.2:9341"))
	d.Ends()
	d.Run("queue ls --endpoint http://127.0.0.2:9324")
}

// startCell starts up to most of the machines that "cell add -o json" has printed, with their --cell and --join.
func startCell(d *drill.Drill, printed string, most int) {
	var machines []struct{ Host, Command string }
	require.NoError(d, json.Unmarshal([]byte(printed), &machines), printed)
	for _, m := range machines[:min(most, len(machines))] {
		if _, flags, ok := strings.Cut(m.Command, "--cell"); ok {
			d.Machine(m.Host, "--cell"+flags)
		}
	}
}

const secondCell = "cell-2 127.0.0.4 127.0.0.5 127.0.0.6 -o json"

func cellIncomplete(d *drill.Drill) {
	d.Found(3, "")
	startCell(d, d.Run("cell add "+secondCell), 1)
	d.Appears()
	startCell(d, d.Follow("cell add", secondCell), hosts.Founders)
	d.Ends()
}

// cellsFull has one cell that is short of memory, and one that gets no queues because it is evacuated.
func cellsFull(d *drill.Drill) {
	d.Found(3, "--max-memory 1")
	d.Run("queue create q -a ChasquiReplication=leaderless")
	startCell(d, d.Run("cell add "+secondCell), hosts.Founders)
	d.AwaitCommand("cell evacuate cell-2")
	fill(d)
	startCell(d, d.Follow("cell add", "cell-3 127.0.0.7 127.0.0.8 127.0.0.9 -o json"), hosts.Founders)
	d.Ends()
}

func diskShort(free int64) func(*drill.Drill) {
	return func(d *drill.Drill) {
		const plenty = 1 << 40
		d.Free.Store(plenty)
		d.Roles(1, 1, "")
		d.Run("queue create q")
		d.Run("msg send q kept")
		d.Free.Store(free)
		d.Appears()
		require.Contains(d, d.Run("msg receive q --delete"), "kept", "consumers are not affected")
		said := d.Said("msg send q more")
		require.Equal(d, d.Code == string(health.DiskFull), strings.Contains(said, "sends are refused"), said)
		d.Says("Free up disk space")
		d.Free.Store(plenty)
		d.Ends()
	}
}

// leaderDoubted replaces a host by one that claims to lead the catalog in a term that nobody has seen.
func leaderDoubted(d *drill.Drill) {
	const name = "127.0.0.3"
	d.Found(3, "")
	d.Stop(name)
	host := nodetest.RealHostIn(d.T, name, name)
	d.Network.Connect(&host)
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
	time.Sleep(drill.Step) // the others elect their leaders
	d.Repeat(name, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, drill.Step)
		defer cancel()
		_, _ = client.Call(ctx, "127.0.0.2:9350", replication.MethodAppend, claim) // which is refused
	})
	time.Sleep(time.Minute)
	d.Appears()
	d.Follow("host revoke", strings.Fields(d.Says(`host \S+ claims`))[1])
	d.Ends()
}

// machineRewound restores a VM snapshot of one machine, while the only other machine with the later writes is down.
func machineRewound(d *drill.Drill) {
	const rewound, newest, absent = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	d.Found(3, "")
	d.Run("queue create q")
	time.Sleep(drill.Step)
	synctest.Wait() // no file changes while it is copied
	require.NoError(d, os.CopyFS("snapshot", os.DirFS(rewound)))
	d.Stop(absent)
	d.AwaitCommand("msg send q acknowledged")
	time.Sleep(drill.Step)
	d.Stop(newest, rewound)
	require.NoError(d, os.RemoveAll(rewound))
	require.NoError(d, os.Rename("snapshot", rewound))
	d.Restart(rewound, "")
	d.Restart(absent, "")
	d.AwaitCommand("msg send q later")

	exits(d, newest)
	d.Appears()
	d.Says(newest + " still has the writes")
	require.Regexp(d, "(?s)only copy.*chasqui export.*Only then", d.Said(d.Lines[newest]))
	d.Follow("export", newest+" rescued")
	rescued, err := os.ReadFile("rescued/" + drill.Account + "/q.jsonl")
	require.NoError(d, err)
	require.Contains(d, string(rescued), "acknowledged")
	d.Ahead.Store(int64(25 * time.Hour))
	d.Ends()
}

// exits starts a server again, and waits until it terminates itself.
func exits(d *drill.Drill, name string) {
	d.MayFail.Store(true)
	d.Restart(name, "")
	d.Await(func() error {
		if d.Failures.Load() == 0 {
			return errors.New(name + " continues")
		}
		return nil
	})
	d.Stop(name)
	d.MayFail.Store(false)
}
