//go:build unix

package commands_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

const remote = " --endpoint http://localhost:9324" // which names no cluster

const queuesWithTokens = `
queues:
  alarms: {pushUrl: "http://127.0.0.9:80/hook/TOKEN1?key=TOKEN2"}
  tagged: {tags: {"chasqui:PushUrl": "http://127.0.0.9:80/TOKEN3"}}
topics:
  news:
    subscriptions: {"http://127.0.0.9:80/a?key=TOKEN4": {}, "http://127.0.0.9:80/b?key=TOKEN5": {raw: true}}
users:
  shop: {send: [alarms, tagged]}
  auditor:
    policies:
      read: {Statement: {Effect: Allow, Action: ["sqs:Get*", "sqs:List*", "sns:Get*", "sns:List*"], Resource: "*"}}
`

func TestOnlyAKeyThatMaySetAURLReadsItsToken(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		var called sync.Map
		d.Application("127.0.0.9:80", nil, func(_ http.ResponseWriter, r *http.Request) { called.Store(r.RequestURI, true) })
		awaitCalls := func(uris ...string) {
			time.Sleep(10 * time.Second)
			for _, uri := range uris {
				_, wasCalled := called.LoadAndDelete(uri)
				require.True(d, wasCalled, uri)
			}
		}
		startQuietDev(d, "--auth on --push-allow 127.0.0.9/32")
		d.Write("q.yaml", queuesWithTokens)
		d.Run("queue apply q.yaml")
		d.Run("msg send alarms one")
		d.Run("msg send tagged one")
		awaitCalls("/hook/TOKEN1?key=TOKEN2", "/TOKEN3", "/a?key=TOKEN4", "/b?key=TOKEN5")
		drill.RequireNowhere(d.T, "dev", "TOKEN")

		auditor := remote + keyOf(d, "auditor")
		for _, show := range []string{"queue show alarms", "queue show tagged", "topic show news"} {
			require.Contains(d, d.Run(show+" -o json"), "TOKEN")
			hidden := d.Run(show + " -o json" + auditor)
			require.Contains(d, hidden, "http://127.0.0.9:80/****")
			require.NotRegexp(d, "TOKEN|sealed", hidden)
		}
		require.NotContains(d, d.Said("queue show alarms"+remote+keyOf(d, "shop")), "TOKEN")
		d.Run("queue apply q.yaml --check")
		d.Run("queue create alarms -a ChasquiPushUrl=http://127.0.0.9:80/hook/TOKEN1?key=TOKEN2")
		require.Contains(d, d.Said("queue set alarms -a ChasquiPushUrl=http://127.0.0.9:80/****"), "complete URL")

		var exported bytes.Buffer
		require.NoError(d, d.Execute(d.Context(), "queue export", &exported, io.Discard))
		require.NotRegexp(d, "TOKEN|sealed", exported.String())
		d.Write("exported.yaml", exported.String())
		d.Run("queue apply exported.yaml --check")
		d.Run("queue apply exported.yaml --prune")
		d.Run("queue apply q.yaml --check")
		require.Equal(d, 6, strings.Count(d.Run("queue export --with-tokens"), "TOKEN"))
		require.Contains(d, d.Rejects(8, "queue export --with-tokens"+auditor), "tokens are missing")
		d.Write("elsewhere.yaml", strings.ReplaceAll(exported.String(), "alarms", "copy"))
		require.Contains(d, d.Rejects(1, "queue apply elsewhere.yaml"), "Write the complete URL")
		d.Write("elsewhere.yaml", strings.ReplaceAll(exported.String(), "news", "copy"))
		require.Contains(d, d.Rejects(1, "queue apply elsewhere.yaml"), "Write the complete URL")

		d.Stop("dev")
		d.Run("export dev/backend-1 salvaged --catalog dev/metadata-1 --keyring dev/keyring")
		require.Equal(d, 6, strings.Count(d.Read("salvaged/"+drill.Account+"/queues.yaml"), "TOKEN"))
	})
}

func TestATraceShowsAnArchiveOnlyToAKeyThatCouldReplayIt(t *testing.T) {
	const subscribe = `{Effect: Allow, Action: "sns:Subscribe", Resource: "*"}`
	const receive = `{Effect: Allow, Action: "sqs:ReceiveMessage", Resource: "*"}`
	denyIf := func(condition string) string {
		return subscribe + ", " + receive + `, {Effect: Deny, Action: "sns:Subscribe", Resource: "*", Condition: ` +
			condition + "}"
	}
	users := []struct {
		name, statements string
		reads            bool
	}{
		{"reader", subscribe + ", " + receive, true},
		{"no-servers", denyIf(`{StringEquals: {"sns:Protocol": [http, https]}}`), true},
		{"deployer", subscribe, false},
		{"no-queues", denyIf(`{StringEquals: {"sns:Protocol": sqs}}`), false},
		{"never", denyIf(`{StringLike: {"sns:Endpoint": "*"}}`), false},
	}
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		file := "users:\n"
		for _, user := range users {
			file += "  " + user.name + ": {policies: {p: {Statement: [" + user.statements + "]}}}\n"
		}
		d.Write("users.yaml", file)
		d.Run("queue apply users.yaml")
		d.Run(`topic create pay.fifo -a ContentBasedDeduplication=true -a ArchivePolicy={"MessageRetentionPeriod":30}`)
		d.Run("topic publish pay.fifo salary-4711 --group g")
		for _, user := range users {
			said := d.Said("msg trace pay.fifo salary" + remote + keyOf(d, user.name))
			require.Equal(d, user.reads, strings.Contains(said, "salary-4711"), "%s: %s", user.name, said)
		}
	})
}

func TestCommandsRejectAPolicyOrANameThatWouldNotRestrict(t *testing.T) {
	const deny = `{"Statement":{"Effect":"Deny","Action":"sqs:*","Resource":"arn:aws:sqs:r:444455556666:ledger"}}`
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("deny.json", deny)
		d.Write("deny.yaml", "users: {courier: {policies: {p: "+deny+"}}}")
		d.Write("twin.yaml", "users: {Courier: {disabled: true}}")
		d.Write("twins.yaml", "users: {ann: {}, Ann: {}}")
		d.Run("user create courier")
		d.Run("queue create ledger")
		for command, want := range map[string]string{
			"policy attach courier p -f deny.json": "no account 444455556666",
			"queue apply deny.yaml":                "no account 444455556666",
			"queue apply twin.yaml":                "letter case from that of user courier",
			"queue apply twins.yaml":               "letter case",
			"user create COURIER":                  "letter case",
			`queue set ledger -a Policy={"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:*","Condition":` +
				`{"StringEquals":{"aws:PrincipalAccount":"444455556666"}}}}`: "no account 444455556666",
		} {
			require.Contains(d, d.Rejects(1, command), want)
		}
		d.Run("account create 444455556666")
		d.Run("policy attach courier p -f deny.json")
		require.Contains(d, d.Rejects(1, "policy attach courier P -f deny.json"), "letter case")
	})
}

func TestATraceSaysThatHistoryIsForgotten(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_DATA", drill.MachineA)
		d.Start("serve", drill.FirstLine("--alone --self 127.0.0.1 --snapshot-entries 16"))
		d.AwaitCommand("queue create pay -a ChasquiKeepDeleted=86400")
		old := anID.FindString(d.Run("msg send pay order-1"))
		d.Run("msg receive pay --delete")
		d.Run("msg trace pay order-1")
		for range 60 {
			d.Run("msg send pay other")
		}
		time.Sleep(time.Minute)
		d.Restart("serve", "")
		d.AwaitCommand("msg send pay order-2")

		for _, query := range []string{"order-1", old} {
			require.Contains(d, d.Said("msg trace pay "+query), "not searched: the history until ")
			d.Rejects(cli.ExitIncomplete, "msg trace pay "+query)
		}
		d.Run("msg trace pay order-2")
		d.Run("queue create later")
		d.Rejects(cli.ExitNotFound, "msg trace later "+old)
	})
}
