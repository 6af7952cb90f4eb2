package daemon

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// The command that sets damaged data aside leaves only the keys, and a further machine is none of --hosts.
func TestAMachineKnowsItsNameByItsKey(t *testing.T) {
	data := t.TempDir()
	host := nodetest.RealHostIn(t, "d", data)
	key, err := secure.MakeKey(host, identity.KeyName)
	require.NoError(t, err)
	own := secure.Pin{Peer: rpc.Peer{Role: secure.AllRoles, ID: "d"}, Address: "d:9350", Fingerprint: key.Fingerprint}
	store := secure.Store{Disk: host.Disk, Name: identity.KeyName + identity.KnownSuffix}
	require.NoError(t, store.Save(&secure.Known{Version: 1, Pins: []secure.Pin{own}}))
	m := &allRoles{ServeCommand: &ServeCommand{Data: data, Hosts: []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"},
		Cluster: unusedAddress(t), Listen: unusedAddress(t)}, global: &cli.Global{}}
	require.NoError(t, m.identify())
	require.Equal(t, "d", m.id)
}

func TestANewMachineRefusesATokenForOtherRoles(t *testing.T) {
	for _, c := range []struct{ role, cell, says string }{
		{secure.AllRoles, "cell-2=d,e,f", `"chasqui cell add cell-2 d e f" prints`},
		{secure.ManagerRoles, "", "start d with the --cell of the other two"},
		{secure.FounderRoles, "cell-2=e,f,g", "leave --cell out"},
		{secure.ManagerRoles, "cell-2=d,e,f", ""},
		{secure.AllRoles, "cell-2=e,f,g", ""},
	} {
		m := &allRoles{ServeCommand: &ServeCommand{Cell: c.cell}, id: "d", place: -1,
			token: &secure.Token{Peer: rpc.Peer{Role: c.role, ID: "d"}}}
		disk := memdisk.New()
		if err := m.findCell(disk); c.says == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.says)
		}
		require.NoError(t, disk.MakeDir(datadir.Journal))
		require.NoError(t, m.findCell(disk), "a machine that has served starts as before")
	}
}
