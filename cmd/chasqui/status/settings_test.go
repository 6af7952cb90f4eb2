//go:build unix

package status_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/identity"
)

// TestStatusNamesStoredSettingsThatAreRefusedToday stores policies as an earlier version did, and no client uses them.
func TestStatusNamesStoredSettingsThatAreRefusedToday(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--auth=on")
	s := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	run := func(command string) string { return drill.RunCommand(t, command+" --data "+dev.Data) }
	const deny = `{"Statement":{"Effect":"Deny","Action":"*","Condition":{"Null":{"aws:FederatedProvider":"false"}},`
	const everyPod = `{"Statement":[{"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"StringLike":` +
		`{"kubernetes:sub":["s*"]}},"Effect":"Allow","Principal":{"Federated":"arn:aws:iam::` + drill.Account +
		`:oidc-provider/kubernetes"}}],"Version":"2012-10-17"}`
	line, err := drill.Parse(t, "status", "--data", dev.Data)
	require.NoError(t, err)
	flags := access.AdminFlags{ClusterFlags: line.Status.ClusterFlags}
	quiet := &cli.Global{Stderr: io.Discard}
	require.NoError(t, flags.Administrate(quiet, func(ctx context.Context, a *access.Admin) error {
		for i := range metadata.RecordsMax { // so that the last queue is in a second answer
			_, err := a.Client.CreateQueue(ctx, metadata.CreateRequest{Account: drill.Account, Name: "a" + strconv.Itoa(i)})
			require.NoError(t, err)
		}
		_, err := a.Client.CreateQueue(ctx, metadata.CreateRequest{Account: drill.Account, Name: "hello",
			Given: []string{"Policy"}, Attributes: catalog.Attributes{Policy: deny + `"Principal":"*"}}`}})
		require.NoError(t, err)
		return a.Client.SetIdentity(ctx, &catalog.Identity{
			IdentityID: catalog.IdentityID{Account: drill.Account, User: catalog.RoleUser("pods")}, UniqueID: "CHSR1",
			Trust:    catalog.Trust{Policy: everyPod, MaxSessionMs: catalog.SessionMax.Milliseconds()},
			Policies: map[string]string{"own": deny + `"Resource":"*"}}`}}, 0)
	}))
	named := func(data string) (settings []string) {
		drill.RequireHealthy(t, data)
		r, _ := drill.RunStatus(t, "--data", data, "--timeout", drill.Patience.String())
		require.Empty(t, r.OutdatedNote)
		for _, one := range r.Outdated {
			settings = append(settings, one.Subject+", "+one.Setting)
		}
		return settings
	}
	require.Equal(t, []string{"role pods, trust policy", "role pods, policy own", "queue hello, Policy"}, named(dev.Data))
	require.Contains(t, run("status --timeout "+drill.Patience.String()),
		"queue hello of account "+drill.Account+", Policy: no request has the condition key aws:federatedprovider\n")

	const refused = "a wildcard must not match entire"
	require.Contains(t, run("role create others --trust kubernetes --subject s*"), refused)
	require.Contains(t, run("role set pods --trust kubernetes --subject system:*"), refused)
	for _, change := range []string{"--max-session 2h", "--trust kubernetes --subject s*",
		"--trust kubernetes --subject system:serviceaccount:shop:*"} {
		require.Contains(t, run("role set pods "+change), "changed role pods")
	}
	require.Equal(t, []string{"role pods, policy own", "queue hello, Policy"}, named(dev.Data))

	backup := filepath.Join(t.TempDir(), "backup")
	require.NotContains(t, run("backup "+backup), "error")
	s.Stop()
	other := drill.DevOf(t, "--slots=1", "--auth=on")
	keyring, err := os.ReadFile(filepath.Join(dev.Data, identity.KeyringName))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(other.Data, identity.KeyringName), keyring, 0o600))
	s = drill.StartSystem(t, other.Listen, other.RunUntil)
	require.NotContains(t, drill.RunCommand(t, "restore --early "+backup+" --data "+other.Data), "error")
	require.Equal(t, []string{"queue hello, Policy"}, named(other.Data))
	s.Send("a")
	s.Stop()
}

func TestAStoredTrustPolicyWithADeletedUserCanBeSetAgain(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--auth=on")
	drill.StartSystem(t, dev.Listen, dev.RunUntil)
	run := func(command string) string { return drill.RunCommand(t, command+" --data "+dev.Data) }
	file := filepath.Join(t.TempDir(), "trust.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole",`+
		`"Principal":{"AWS":"arn:aws:iam::`+drill.Account+`:user/ann"}}}`), 0o600))
	stored := func() (trust string) {
		line, err := drill.Parse(t, "status", "--data", dev.Data)
		require.NoError(t, err)
		flags := access.AdminFlags{ClusterFlags: line.Status.ClusterFlags}
		require.NoError(t, flags.Administrate(&cli.Global{Stderr: io.Discard},
			func(ctx context.Context, a *access.Admin) error {
				all, err := metadata.Identities(ctx, a.Client)
				for _, i := range all {
					trust += i.Trust.Policy
				}
				return err
			}))
		return trust
	}
	for _, command := range []string{"user create ann", "role create ops --trust-policy " + file, "user delete ann"} {
		require.NotContains(t, run(command), "error")
	}
	require.Contains(t, run("role create others --trust-policy "+file), "there is no arn:")
	require.Contains(t, run("role set ops --trust-policy "+file), "changed role ops")
	require.Contains(t, stored(), "user/ann#", "a later ann must not be trusted")
}
