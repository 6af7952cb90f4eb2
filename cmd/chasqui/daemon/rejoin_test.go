package daemon

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

func TestWhichFolderMayReplaceALostOne(t *testing.T) {
	plain, rejoin := &replicaFlags{}, &replicaFlags{Rejoin: true}
	for _, test := range []struct {
		name   string
		holds  []string
		flags  *replicaFlags
		refuse string // "" if the folder may be used
		made   bool   // it replaces a lost one
	}{
		{"empty", nil, plain, "", false},
		{"empty, to rejoin", nil, rejoin, "", true},
		{"used", []string{datadir.Journal, datadir.Snapshots}, plain, "", false},
		{"used, to rejoin", []string{datadir.Journal, datadir.Snapshots}, rejoin, "move away everything", false},
		{"journal alone, to rejoin", []string{datadir.Journal}, rejoin, "move away everything", false},
		{"journal gone", []string{datadir.Snapshots}, plain, "data is damaged or missing", false},
		{"journal gone, to rejoin", []string{datadir.Snapshots}, rejoin, "data is damaged or missing", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			disk := memdisk.New()
			p := processOn(t, disk)
			for _, name := range test.holds {
				require.NoError(t, disk.MakeDir(name))
			}
			ms, err := test.flags.rejoins(p, noLatest)
			if test.refuse != "" {
				require.ErrorContains(t, err, test.refuse)
				require.ErrorContains(t, explainDamage(err, "data", nil), "! -name 'host-key*'", "the keys stay in the folder")
				_, err = datadir.ReadRejoin(disk)
				require.ErrorIs(t, err, fs.ErrNotExist)
				return
			}
			require.NoError(t, err)
			require.Equal(t, test.made, ms > 0)
			if !test.made {
				return
			}
			// The result never changes, with the flag or without it, after a crash and with data.
			p.host.Disk = disk.CrashLosingEverythingUnsynced()
			require.NoError(t, p.host.Disk.MakeDir(datadir.Journal))
			for _, flags := range []*replicaFlags{plain, rejoin} {
				again, err := flags.rejoins(p, noLatest)
				require.NoError(t, err)
				require.Equal(t, ms, again)
			}
		})
	}
}

func TestADamagedRejoinFileIsRefused(t *testing.T) {
	p := processOn(t, memdisk.New())
	for _, content := range []string{"", "0\n", "-5\n", "soon\n", "99999999999999999999\n"} {
		require.NoError(t, identity.WriteFile(p.host.Disk, datadir.RejoinFile, []byte(content)))
		_, err := (&replicaFlags{}).rejoins(p, noLatest)
		require.ErrorContains(t, err, "damaged", content)
	}
}

// processOn returns a process that has just taken a data folder.
func processOn(t *testing.T, disk *memdisk.Disk) *process {
	t.Helper()
	p := &process{host: nodetest.RealHostIn(t, "backend-1", t.TempDir())}
	p.host.Disk = disk
	folder, err := identity.Claim(p.host, "backend", "backend-1", 0)
	require.NoError(t, err)
	p.folder = folder
	return p
}

func TestAFolderThatIsOutOfDateStaysSo(t *testing.T) {
	disk := memdisk.New()
	p := processOn(t, disk)
	require.NoError(t, disk.MakeDir(datadir.Journal))
	require.NoError(t, identity.Retire(disk, "an old copy"))
	number, err := p.folder.Number()
	require.NoError(t, err)
	for _, flags := range []*replicaFlags{{}, {lossFlags: lossFlags{"0123456789abcdef"}}} {
		_, err := flags.rejoins(p, noLatest)
		require.ErrorContains(t, err, "an old copy")
	}

	accept := &replicaFlags{lossFlags: lossFlags{fmt.Sprintf("%016x", number)}}
	made, err := accept.rejoins(p, noLatest)
	require.NoError(t, err)
	require.Positive(t, made, "it replaces the folder that it was")
	renewed, err := p.folder.Number()
	require.NoError(t, err)
	require.NotEqual(t, number, renewed)

	// The same flag does not accept a later loss.
	require.NoError(t, identity.Retire(disk, "lost again"))
	_, err = accept.rejoins(p, noLatest)
	require.ErrorContains(t, err, "lost again")
}

// noLatest says that the cluster knows of no folder.
func noLatest() int64 { return 0 }

// A host once rejoined while its clock was a year ahead. Its next folder must be the later one all the same.
func TestAFolderIsLaterThanTheOneThatItReplaces(t *testing.T) {
	p := processOn(t, memdisk.New())
	ahead := p.host.Clock.Now().AddDate(1, 0, 0).UnixMilli()
	ms, err := (&replicaFlags{Rejoin: true}).rejoins(p, func() int64 { return ahead })
	require.NoError(t, err)
	require.Greater(t, ms, ahead)
}

// The metadata hosts do not know which folders the hosts of a further cell have had.
func TestAManagerAsksTheOthersOfItsCell(t *testing.T) {
	p := processOn(t, memdisk.New())
	key, err := secure.MakeKey(p.host, "key")
	require.NoError(t, err)
	p.control, p.network = "d:1", secure.New(p.host, key, []secure.Pin{
		{Peer: rpc.Peer{Role: metadataHost, ID: "a"}, Address: "a:1", Fingerprint: "SHA256:a"},
	})
	manager := &MetadataCommand{cell: "cell-2", Members: map[string]string{"d": "d:1", "e": "e:1", "f": "f:1"}}
	require.Equal(t, []string{"e:1", "f:1"}, manager.others(&role{process: p})())
}

func TestTheOnlyCopyIsExportedBeforeItIsMoved(t *testing.T) {
	disk := memdisk.New()
	p := processOn(t, disk)
	require.NoError(t, identity.RetireOnlyCopy(disk, "the others have lost entries"))
	require.NoError(t, identity.Retire(disk, "another group has noticed something else"))
	_, err := (&replicaFlags{}).rejoins(p, noLatest)
	require.ErrorIs(t, err, node.ErrDamaged, "no supervisor starts the host again")
	require.Regexp(t, `(?s)only copy.*chasqui export data rescued.*Only then.*--rejoin`, explainDamage(err, "data", nil))
}
