//go:build unix

package daemon_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node"
)

func fillKept(d *drill.Drill, messages int) {
	d.Run("queue create kept")
	for i := range messages {
		_, err := d.SQS.SendMessage(d.Context(),
			&sqs.SendMessageInput{QueueUrl: drill.URL("kept"), MessageBody: aws.String(fmt.Sprint(i))})
		require.NoError(d, err)
	}
}

func requireKept(d *drill.Drill, messages int) {
	d.Helper()
	d.AwaitCommand("queue show kept")
	require.Contains(d, d.Run("queue show kept -o json"), fmt.Sprintf(`"ApproximateNumberOfMessages": "%d"`, messages))
}

func TestTwoMachinesWriteTheirDeletedJournalsAgain(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Found(3, "")
		fillKept(d, 20)
		d.AwaitCommand("host may-stop 127.0.0.3")
		d.EachFile("127.0.0.[12]/journal/*.wal", os.Remove)
		time.Sleep(20 * time.Second)
		d.Run("host may-stop 127.0.0.3")

		d.Stop("127.0.0.3", "127.0.0.2", "127.0.0.1")
		d.Restart("127.0.0.1", "")
		d.Restart("127.0.0.2", "")
		requireKept(d, 20)

		// A host that had no time to write its journal again does not start as if it had never voted.
		d.Stop("127.0.0.2")
		d.EachFile("127.0.0.2/journal/*.wal", os.Remove)
		ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(d, d.Execute(ctx, d.Lines["127.0.0.2"], io.Discard, io.Discard), node.ErrDamaged)
	})
}

func TestASingleMachineWritesItsLostFilesAgain(t *testing.T) {
	empty := func(name string) error { return os.Truncate(name, 0) }
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.Start("alone", "serve --alone --data alone --listen 127.0.0.1:9324 --slots 1 --auth off --trailing-bytes 0 "+
			"--snapshot-entries 16"+drill.SmallJournal)
		d.StartClient()
		fillKept(d, 40)
		for _, harm := range []func(){
			func() { d.EachFile("alone/journal/*.wal", empty) },
			func() { d.EachFile("alone/snapshots/*/*.snap", empty) },
			func() {
				for _, name := range []string{"journal", "snapshots", "identity", "level", "boot", "lock", "host-key*"} {
					d.EachFile("alone/"+name, os.RemoveAll)
				}
			},
		} {
			time.Sleep(10 * time.Second)
			harm()
			time.Sleep(30 * time.Second)
			require.NotContains(d, d.Said("status"), "files-lost")
			d.Restart("alone", "")
			requireKept(d, 40)
		}
	})
}

func TestASingleMachineWithAnEmptiedDirectoryStillTakesCommands(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.Start("alone", "serve --alone --data alone --listen 127.0.0.1:9324 --slots 1 --auth off"+drill.SmallJournal)
		d.StartClient()
		fillKept(d, 5)
		d.EachFile("alone/*", os.RemoveAll)
		time.Sleep(30 * time.Second)
		require.Contains(d, d.Said("status"), "keyring-file-lost")
		d.Run("keyring save")
		d.Restart("alone", "")
		requireKept(d, 5)
	})
}
