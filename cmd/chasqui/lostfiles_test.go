//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/node"
)

func (d *drill) eachFile(pattern string, harm func(name string) error) {
	d.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(d, err)
	require.NotEmpty(d, names, pattern)
	for _, name := range names {
		require.NoError(d, harm(name))
	}
}

func (d *drill) fillKept(messages int) {
	d.run("queue create kept")
	for i := range messages {
		_, err := d.sqs.SendMessage(d.Context(),
			&sqs.SendMessageInput{QueueUrl: drillURL("kept"), MessageBody: aws.String(fmt.Sprint(i))})
		require.NoError(d, err)
	}
}

func (d *drill) requireKept(messages int) {
	d.Helper()
	d.awaitCommand("queue show kept")
	require.Contains(d, d.run("queue show kept -o json"), fmt.Sprintf(`"ApproximateNumberOfMessages": "%d"`, messages))
}

func TestTwoMachinesWriteTheirDeletedJournalsAgain(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.found(3, "")
		d.fillKept(20)
		d.awaitCommand("host may-stop 127.0.0.3")
		d.eachFile("127.0.0.[12]/journal/*.wal", os.Remove)
		time.Sleep(20 * time.Second)
		d.run("host may-stop 127.0.0.3")

		d.stop("127.0.0.3", "127.0.0.2", "127.0.0.1")
		d.restart("127.0.0.1", "")
		d.restart("127.0.0.2", "")
		d.requireKept(20)

		// A host that had no time to write its journal again does not start as if it had never voted.
		d.stop("127.0.0.2")
		d.eachFile("127.0.0.2/journal/*.wal", os.Remove)
		ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(d, d.execute(ctx, d.lines["127.0.0.2"], io.Discard, io.Discard), node.ErrDamaged)
	})
}

func TestASingleMachineWritesItsLostFilesAgain(t *testing.T) {
	empty := func(name string) error { return os.Truncate(name, 0) }
	runDrill(t, "", func(d *drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.start("alone", "serve --alone --data alone --listen 127.0.0.1:9324 --slots 1 --auth off --trailing-bytes 0 "+
			"--snapshot-entries 16"+smallJournal)
		d.startClient()
		d.fillKept(40)
		for _, harm := range []func(){
			func() { d.eachFile("alone/journal/*.wal", empty) },
			func() { d.eachFile("alone/snapshots/*/*.snap", empty) },
			func() {
				for _, name := range []string{"journal", "snapshots", "identity", "level", "boot", "lock", "host-key*"} {
					d.eachFile("alone/"+name, os.RemoveAll)
				}
			},
		} {
			time.Sleep(10 * time.Second)
			harm()
			time.Sleep(30 * time.Second)
			require.NotContains(d, d.said("status"), "files-lost")
			d.restart("alone", "")
			d.requireKept(40)
		}
	})
}

func TestASingleMachineWithAnEmptiedDirectoryStillTakesCommands(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.start("alone", "serve --alone --data alone --listen 127.0.0.1:9324 --slots 1 --auth off"+smallJournal)
		d.startClient()
		d.fillKept(5)
		d.eachFile("alone/*", os.RemoveAll)
		time.Sleep(30 * time.Second)
		require.Contains(d, d.said("status"), "keyring-file-lost")
		d.run("keyring save")
		d.restart("alone", "")
		d.requireKept(5)
	})
}
