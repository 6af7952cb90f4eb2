//go:build unix

package daemon_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

const declaredJobs = `
queues:
  jobs: {visibilityTimeout: 77, dlq: dead}
topics:
  news: {subscriptions: {jobs: {raw: true}}}
`

// aloneWithAdmin is the command line of a single machine with authentication and an admin address.
const aloneWithAdmin = "serve --alone --self 127.0.0.1 --data data --slots 1 --admin 127.0.0.1:9325" +
	drill.SmallJournal

func writeText(d *drill.Drill, name, text string) {
	require.NoError(d, os.WriteFile(name, []byte(text), 0o600))
}

// awaitReadyz returns at the first moment at which a machine reports that it is ready.
func awaitReadyz(d *drill.Drill, machine string) {
	d.Helper()
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		status, body := d.Fetch("http://" + machine + ":9325/readyz")
		if status == http.StatusOK {
			return
		}
		require.Less(d, time.Since(began), drill.AwaitMax, body)
	}
}

func TestServeHasItsDeclaredQueuesWhenItIsReady(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "config.yaml", declaredJobs)
		d.Start("alone", aloneWithAdmin+" --config config.yaml")
		awaitReadyz(d, "127.0.0.1")
		d.AwaitCommand("key create --root --data data")
		require.Contains(d, d.Run("queue show jobs"), "77")
		d.Run("topic publish news hello")
		require.Contains(d, d.Run("msg receive jobs --wait 10s"), "hello", "with authentication, the topic needs a policy")

		d.Run("queue delete jobs")
		d.Restart("alone", "")
		awaitReadyz(d, "127.0.0.1")
		require.Contains(d, d.Run("queue show jobs"), "77", "readiness waits until the name is free")
	})
}

func TestADeclaredPolicyMayNameTheOwnAccountAtTheFirstStart(t *testing.T) {
	const own, unknown = "123456789012", "111122223333"
	const declaration = `
  %s:
    policy:
      Statement: [{Effect: Allow, Principal: {AWS: "arn:aws:iam::%s:root"}, Action: "sqs:SendMessage", Resource: "*"}]`
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "queues.yaml",
			"queues:"+fmt.Sprintf(declaration, "own", own)+fmt.Sprintf(declaration, "foreign", unknown))
		d.Start("machine", aloneWithAdmin+" --queues queues.yaml --account "+own)
		awaitReadyz(d, "127.0.0.1")

		d.Run("key create --root --file key --data data --account " + own)
		key := drill.KeyIn(d.Read("key"))
		asRoot := " --endpoint " + drill.Endpoint + " --access-key " + key[0] + " --secret-key " + key[1]
		require.Contains(d, d.Run("queue show own"+asRoot), "arn:aws:iam::"+own+":root")
		require.NotContains(d, d.Run("queue ls"+asRoot), "foreign")
	})
}

func TestADeclaredQueueThatCannotBeCreatedDoesNotKeepAMachineDown(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "queues.yaml", "queues: {jobs: }")
		d.Start("alone", aloneWithAdmin+" --auth off --cooldown 2m --queues queues.yaml")
		awaitReadyz(d, "127.0.0.1")
		d.AwaitCommand("queue delete jobs")
		d.Restart("alone", "")
		awaitReadyz(d, "127.0.0.1")
		require.Contains(d, d.Logs.String(), "some declared queues are missing")
		d.AwaitCommand("queue show jobs")

		writeText(d, "queues.yaml", "queues: {jobs: {retention: log}}")
		d.Restart("alone", "")
		awaitReadyz(d, "127.0.0.1")
		require.Contains(d, d.Logs.String(), "some queues differ from their declaration")
	})
}

func TestThreeMachinesDeclareQueuesAtOnce(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		machines := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
		d.Setenv("CHASQUI_DATA", machines[0])
		writeText(d, "queues.yaml", declaredJobs)
		join := "--join " + d.Run("host invite --found")
		for _, name := range machines {
			d.Machine(name, join+" --queues queues.yaml --admin "+name+":9325")
		}
		for _, name := range machines {
			awaitReadyz(d, name)
			_, list := d.Fetch("http://" + name + ":9324/?Action=ListQueues")
			require.Contains(d, list, "/jobs<")
		}

		d.Stop(machines...)
		writeText(d, "queues.yaml", "queues: {jobs: {visibilityTimeout: 88}, mails: }")
		d.Restart(machines[0], "")
		time.Sleep(90 * time.Second) // longer than any limit of the declaration
		d.Restart(machines[1], "")
		awaitReadyz(d, machines[0])
		require.Contains(d, d.Run("queue show jobs"), "88")
		d.Run("queue show mails")
		require.NotContains(d, d.Logs.String(), "some queues differ")
		require.NotContains(d, d.Logs.String(), "queues are missing")
	})
}

func TestTheFirstKeyOfThreeMachinesReachesTheDeclaredQueues(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "queues.yaml", declaredJobs)
		flags := "--auth on --account 123456789012 --queues queues.yaml --join " + d.Run("host invite --found")
		d.Machine("127.0.0.2", flags)
		d.Machine("127.0.0.3", flags)
		printed := d.StartAndRead("127.0.0.1", "serve --data 127.0.0.1 --self 127.0.0.1 --listen 127.0.0.1:9324 "+
			"--slots 1 --hosts 127.0.0.1,127.0.0.2,127.0.0.3 "+flags+drill.SmallJournal)
		require.Contains(d, printed, "key create --root --account 123456789012")
	})
}

func TestDeclaredQueuesLeaveANewClusterEmptyForARestore(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "queues.yaml", declaredJobs)
		d.Run("keyring create keyring")
		d.Start("alone", aloneWithAdmin+" --auth off --keyring keyring --queues queues.yaml")
		awaitReadyz(d, "127.0.0.1")
		_, list := d.Fetch(drill.Endpoint + "/?Action=ListQueues")
		require.NotContains(d, list, "jobs")
		require.Contains(d, d.Logs.String(), "a backup must be restored before")
	})
}

// In a container, the manual imports the keyring into the empty volume, and gives no --keyring.
func TestAKeyringInANewDirectoryPostponesTheDeclaredQueues(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "queues.yaml", declaredJobs)
		require.NoError(d, os.Mkdir("data", 0o700))
		d.Run("keyring create data/keyring")
		d.Start("alone", aloneWithAdmin+" --auth off --queues queues.yaml")
		awaitReadyz(d, "127.0.0.1")
		_, list := d.Fetch(drill.Endpoint + "/?Action=ListQueues")
		require.NotContains(d, list, "jobs")

		d.Restart("alone", "")
		awaitReadyz(d, "127.0.0.1")
		_, list = d.Fetch(drill.Endpoint + "/?Action=ListQueues")
		require.Contains(d, list, "jobs")
	})
}

func TestServeChangesNothingIfItsDeclarationIsWrong(t *testing.T) {
	file, data := drill.WriteConfig(t, "queues:\n  jobs:\n    delay: soon\n"), filepath.Join(t.TempDir(), "data")
	for _, flag := range []string{"--queues", "--config"} {
		err := drill.RunLine([]string{"serve", "--alone", "--data", data, flag, file}, io.Discard, io.Discard)
		require.ErrorContains(t, err, file)
		require.ErrorContains(t, err, "line 3: queues: jobs: delay")
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err))
		require.NoDirExists(t, data)
	}
	config := drill.WriteConfig(t, "serve: {alone: true, data: d, queues: "+file+"}")
	require.ErrorContains(t, drill.RunLine([]string{"config", "check", config}, io.Discard, io.Discard), "line 3")
}

func TestASingleRoleWarnsOfDeclaredQueues(t *testing.T) {
	t.Setenv("CHASQUI_QUEUES", "queues.yaml")
	var warnings bytes.Buffer
	require.Error(t, drill.RunLine([]string{"frontend", "--config", drill.WriteConfig(t, declaredJobs)},
		io.Discard, &warnings))
	for _, source := range []string{"CHASQUI_QUEUES", "line 2 of", "line 4 of"} {
		require.Contains(t, warnings.String(), "chasqui frontend does not create the queues and topics in "+source)
	}
}

// declaredAccess has each kind of access that a file can grant to queues and topics.
const declaredAccess = `
queues:
  jobs:
    visibilityTimeout: 77
    policy: {Statement: {Sid: partner, Effect: Allow, Principal: {AWS: "${AWS::AccountId}"}, Action: "sqs:*"}}
  tagged:
    tags: {open: "yes"}
    policy: {Statement: [{Effect: Allow, Principal: {AWS: "${AWS::AccountId}"}, Action: "sqs:*", Resource: "*",
      Condition: {StringEquals: {"aws:ResourceTag/open": "yes"}}}]}
  dead: {redriveAllowPolicy: {redrivePermission: allowAll}}
  barred: {}
topics:
  news:
    policy: {Statement: [{Effect: Allow, Principal: {AWS: "${AWS::AccountId}"}, Action: "sns:Publish", Resource: "*"}]}
    subscriptions: [barred]
`

func TestAStaleFileDoesNotRestoreRevokedAccess(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		restartWith := func(file string) {
			writeText(d, "queues.yaml", file)
			d.Start("alone", aloneWithAdmin+" --queues queues.yaml")
			awaitReadyz(d, "127.0.0.1")
		}
		restartWith("queues: {other: }")
		d.AwaitCommand("key create --root --data data") // creates the account that the policies name
		restartWith(declaredAccess)
		d.Run("queue apply queues.yaml --check")

		d.Run("queue set jobs Policy= VisibilityTimeout=5")
		d.Run("queue set barred Policy= --yes")
		writeText(d, "revoked.yaml", `
queues: {tagged: {tags: {open: "no"}}, dead: {redriveAllowPolicy: {redrivePermission: denyAll}}}
topics:
  news:
    policy: {Statement: {Effect: Allow, Principal: {AWS: "${AWS::AccountId}"}, Action: "sns:Subscribe", Resource: "*"}}
`)
		d.Run("queue apply revoked.yaml")
		revoked := d.Run("queue export")

		restartWith(declaredAccess)
		withDeclaredTimeout := strings.Replace(revoked, "visibilityTimeout: 5s", "visibilityTimeout: 1m17s", 1)
		require.Equal(d, withDeclaredTimeout, d.Run("queue export"))

		d.Run("queue apply queues.yaml")
		require.Contains(d, d.Run("queue export jobs"), "partner")
		restartWith("queues: {jobs: {policy: ''}, other: {tags: {team: blue}}}\ntopics: {news: {subscriptions: [other]}}")
		require.Contains(d, d.Run("queue show other"), "blue", "no policy reads this tag")
		require.NotContains(d, d.Run("queue export jobs"), "partner", "a start may revoke")
		d.Run("topic publish news hello")
		require.Contains(d, d.Run("msg receive other --wait 10s"), "hello", "a start adds subscriptions")
	})
}
