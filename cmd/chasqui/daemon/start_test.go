package daemon_test

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/wal"
)

// roleOn returns a command line of a role that has a data folder.
func roleOn(role, id, data, listen string) []string {
	args := []string{role, "--id=" + id, "--data=" + data, "--listen=" + listen}
	if role == "metadata" {
		return append(args, "--members="+id+"="+listen)
	}
	return append(args, "--metadata=127.0.0.1:1")
}

func TestAnAddressInUse(t *testing.T) {
	taken, err := nodetest.RealHost(t).Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	address := taken.Addr().String()
	for _, c := range []struct {
		args []string
		flag string
	}{
		{roleOn("backend", "b", t.TempDir(), address), "--listen"},
		{roleOn("metadata", "m", t.TempDir(), address), "--listen"},
		{[]string{"metadata", "--id=m", "--data=" + t.TempDir(), "--members=m=" + address}, "--members"},
		{[]string{"frontend", "--auth=off", "--id=f", "--metadata=127.0.0.1:1", "--listen=" + address}, "--listen"},
		{[]string{"frontend", "--auth=off", "--id=f", "--metadata=127.0.0.1:1", "--listen=127.0.0.1:0",
			"--control=" + address}, "--control"},
		{[]string{"balancer", "--id=l", "--frontends=127.0.0.1:1", "--vip=127.0.0.1:0", "--primary", "--control=" + address},
			"--control"},
		{[]string{"up", "--data=" + t.TempDir(), "--listen=" + address}, "--listen"},
		{append(roleOn("backend", "b", t.TempDir(), "127.0.0.1:0"), "--admin="+address), "--admin"},
		{append(roleOn("backend", "b", t.TempDir(), "127.0.0.1:0"), "--pprof="+address), "--pprof"},
		{[]string{"dev", "--data=" + t.TempDir(), "--listen=127.0.0.1:0", "--admin=" + address}, "--admin"},
		{[]string{"up", "--data=" + t.TempDir(), "--listen=" + drill.FreeAddress(t), "--admin=" + address}, "--admin"},
	} {
		err := drill.Refused(t, c.args...)
		require.ErrorIs(t, err, node.ErrAddressInUse)
		require.ErrorContains(t, err, address)
		require.ErrorContains(t, err, c.flag)
	}
}

func TestADataFolderOfSomebodyElse(t *testing.T) {
	data := t.TempDir()
	host := nodetest.RealHostIn(t, "owner", data)
	owner, err := identity.Claim(host, "backend", "b-1", 0)
	require.NoError(t, err)
	err = drill.Refused(t, roleOn("backend", "b-1", data, "127.0.0.1:0")...)
	require.ErrorIs(t, err, node.ErrLocked)
	require.ErrorContains(t, err, data+" is in use by another process")
	require.NoError(t, owner.Close())

	require.ErrorContains(t, drill.Refused(t, roleOn("backend", "b-2", data, "127.0.0.1:0")...),
		`this data directory was created by "chasqui backend" for host "b-1", not for "b-2". Start it as that host, or`)
	require.ErrorContains(t, drill.Refused(t, roleOn("metadata", "b-1", data, "127.0.0.1:0")...),
		`created by "chasqui backend" for host "b-1", and "chasqui metadata" cannot use it`)
	for _, command := range []string{"up", "dev"} {
		err := drill.Refused(t, command, "--data="+data, "--listen="+drill.FreeAddress(t), "--admin=127.0.0.1:0")
		require.ErrorContains(t, err, `created by "chasqui backend" for host "b-1", and "chasqui `+command+`" cannot use it`)
	}

	require.NoError(t, os.WriteFile(filepath.Join(data, "identity"), []byte("{}"), 0o600))
	require.ErrorIs(t, drill.Refused(t, roleOn("backend", "b-1", data, "127.0.0.1:0")...), identity.ErrCorrupt)
	require.NoError(t, os.Remove(filepath.Join(data, "identity")))
	require.NoError(t, os.WriteFile(filepath.Join(data, "thesis.txt"), nil, 0o600))
	err = drill.Refused(t, roleOn("backend", "b-1", data, "127.0.0.1:0")...)
	require.ErrorIs(t, err, identity.ErrNoIdentity)
	require.ErrorContains(t, err, "thesis.txt")
	require.NotErrorIs(t, err, node.ErrDamaged, "nobody should be told to move a folder away that is not ours")

	require.NoError(t, os.Mkdir(filepath.Join(data, datadir.Journal), 0o700))
	require.ErrorIs(t, drill.Refused(t, roleOn("backend", "b-1", data, "127.0.0.1:0")...), node.ErrDamaged)
}

func TestQuote(t *testing.T) {
	for argument, quoted := range map[string]string{
		"--data=/var/lib/a-1": "--data=/var/lib/a-1", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$HOME": "'$HOME'",
	} {
		require.Equal(t, quoted, cli.Quote(argument))
	}
}

func TestADataFolderThatCannotBeWrittenTo(t *testing.T) {
	t.Run("for a user", func(t *testing.T) {
		if os.Geteuid() == 0 {
			t.Skip("root may write everywhere")
		}
		data := t.TempDir()
		require.NoError(t, os.Chmod(data, 0o500))
		for _, folder := range []string{data, filepath.Join(data, "below")} {
			require.ErrorContains(t, drill.Refused(t, roleOn("backend", "b", folder, "127.0.0.1:0")...),
				folder+" is not writable")
		}
	})
	t.Run("for anybody", func(t *testing.T) {
		disk := memdisk.New()
		disk.SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpCreate {
				return fs.ErrPermission
			}
			return nil
		})
		host := nodetest.RealHost(t)
		host.Disk = disk
		_, err := datadir.Claim(host, "backend", "b", "/data", 0)
		require.ErrorIs(t, err, fs.ErrPermission)
		require.ErrorContains(t, err, "data directory /data is not writable")
	})
	t.Run("a file in its place", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		require.ErrorContains(t, drill.Refused(t, roleOn("backend", "b", file, "127.0.0.1:0")...), file)
	})
}

// A new host starts only with the free space that it asks for.
func TestADiskWithoutRoom(t *testing.T) {
	const needs = 200 << 20
	disk := memdisk.New()
	host := nodetest.RealHost(t)
	host.Disk = disk
	disk.SetCapacity(needs - 1)
	_, err := datadir.Claim(host, "backend", "b", "/data", needs)
	require.ErrorIs(t, err, node.ErrDiskFull)
	require.ErrorContains(t, err, "data directory /data")
	disk.SetCapacity(needs)
	folder, err := datadir.Claim(host, "backend", "b", "/data", needs)
	require.NoError(t, err)
	require.NoError(t, folder.Close())

	// The command line asks for that room: no disk has this much.
	data := t.TempDir()
	for _, role := range []string{"backend", "metadata"} {
		require.ErrorIs(t, drill.Refused(t, append(roleOn(role, "b", data, "127.0.0.1:0"),
			"--segment-bytes=1152921504606842880")...), node.ErrDiskFull)
	}
	names, err := os.ReadDir(data)
	require.NoError(t, err)
	for _, name := range names {
		require.Equal(t, "lock", name.Name(), "the folder was taken all the same")
	}
}

func TestADamagedJournal(t *testing.T) {
	for _, role := range []string{"backend", "metadata"} {
		t.Run(role, func(t *testing.T) {
			data := t.TempDir()
			host := nodetest.RealHostIn(t, "b", data)
			folder, err := identity.Claim(host, role, "b", 0)
			require.NoError(t, err)
			journal, err := wal.Open(host, datadir.Journal, wal.DefaultConfig())
			require.NoError(t, err)
			for index := range uint64(10) {
				require.NoError(t,
					journal.Group(0).Append([]wal.Entry{{Index: index + 1, Term: 1, Data: bytes.Repeat([]byte("message"), 700)}}))
			}
			require.NoError(t, journal.Close())
			require.NoError(t, folder.Close())

			segments, err := filepath.Glob(filepath.Join(data, datadir.Journal, "*[0-9]*"))
			require.NoError(t, err)
			require.NotEmpty(t, segments)
			content, err := os.ReadFile(segments[0])
			require.NoError(t, err)
			content[bytes.Index(content, []byte("message"))] ^= 1
			require.NoError(t, os.WriteFile(segments[0], content, 0o600))

			refusal := drill.Refused(t, roleOn(role, "b", data, "127.0.0.1:0")...)
			var corruption *wal.CorruptionError
			require.ErrorAs(t, refusal, &corruption)
			require.ErrorContains(t, refusal, filepath.Base(segments[0]))
			require.ErrorContains(t, refusal, "nothing was truncated")
			require.ErrorContains(t, refusal, " && "+cli.Quote(os.Args[0]))
			require.ErrorContains(t, refusal, " --rejoin")
			after, err := os.ReadFile(segments[0])
			require.NoError(t, err)
			require.Equal(t, content, after, "evidence was destroyed")

			// What it prints works, also where a disk is mounted on the folder.
			keys := []string{identity.KeyName, identity.KeyringName, identity.PinsName, identity.RootKeyName}
			for _, name := range keys {
				require.NoError(t, os.WriteFile(filepath.Join(data, name), []byte("key"), 0o600))
			}
			_, printed, _ := strings.Cut(refusal.Error(), "\n\n")
			command, _, _ := strings.Cut(printed, " && "+cli.Quote(os.Args[0]))
			output, err := exec.Command("sh", "-c", command).CombinedOutput()
			require.NoError(t, err, "%s: %s", command, output)
			left, err := os.ReadDir(data)
			require.NoError(t, err)
			require.Len(t, left, 1+len(keys), "%v", left)
			moved, err := filepath.Glob(filepath.Join(data, identity.DamagedPrefix+"*", datadir.Journal,
				filepath.Base(segments[0])))
			require.NoError(t, err)
			require.Len(t, moved, 1)
			folder, err = identity.Claim(host, role, "b", 0)
			require.NoError(t, err)
			require.NoError(t, folder.Close())
		})
	}
}

func TestSettingsThatCannotBe(t *testing.T) {
	for _, c := range []struct {
		args []string
		says string
	}{
		{append(roleOn("backend", "b", t.TempDir(), "127.0.0.1:0"), "--segment-bytes=5"), "segment size 5"},
		{roleOn("backend", "b b", t.TempDir(), "127.0.0.1:0"), `"b b"`},
		{roleOn("backend", "b", t.TempDir(), "nonsense"), "listen on nonsense (--listen)"},
		{append(roleOn("metadata", "m", t.TempDir(), "127.0.0.1:0"), "--slots=100000"), "Slots"},
		{append(roleOn("metadata", "m", t.TempDir(), "127.0.0.1:0"), "--replicas=0"), "Replicas"},
		{[]string{"dev", "--data=" + t.TempDir(), "--listen=127.0.0.1:0", "--slots=0"}, "--slots 0"},
		{[]string{"up", "--data=" + t.TempDir(), "--listen=" + drill.FreeAddress(t), "--backends=0"}, "--backends 0"},
		{[]string{"frontend", "--auth=off", "--id=f", "--metadata=127.0.0.1:1", "--listen=127.0.0.1:0", "--account=12"},
			"12 digits"},
		{[]string{"frontend", "--auth=off", "--id=f", "--metadata=127.0.0.1:1", "--listen=127.0.0.1:0", "--public-url=sqs"},
			"public URL"},
		{[]string{"balancer", "--id=l", "--frontends=", "--vip=127.0.0.1:0", "--primary", "--control=127.0.0.1:0"},
			"frontends"},
		{[]string{"frontend", "--id=f", "--metadata=127.0.0.1:1", "--keyring=" + t.TempDir() + "/keyring"},
			"there is no such file"},
		{[]string{"tls", "--id=t", "--frontend=unix:f", "--certificate=missing", "--certificate-key=missing"},
			"no such file"},
	} {
		err := drill.Refused(t, c.args...)
		require.ErrorContains(t, err, c.says)
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err), "another start does not help: %v", err)
	}
}
