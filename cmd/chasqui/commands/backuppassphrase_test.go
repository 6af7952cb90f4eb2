//go:build unix

package commands_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

const keyringNotCopied = "keyring-not-copied"

// emptyMachine replaces the single machine, and all its files, by a new one.
func emptyMachine(d *drill.Drill, flags string) {
	d.Stop("alone")
	require.NoError(d, os.RemoveAll("data"))
	d.Setenv("CHASQUI_DATA", "data")
	d.Start("alone",
		"serve --alone --self 127.0.0.1 --listen 127.0.0.1:9324 --slots 1 --data data "+flags+drill.SmallJournal)
	d.AwaitCommand("status")
}

// rotateKey takes the three steps of a rotation on the single machine.
func rotateKey(d *drill.Drill) {
	for _, step := range []string{"add", "rotate", "forget"} {
		d.Run("keyring " + step + " data/keyring")
		d.Restart("alone", "")
		d.AwaitCommand("queue ls")
	}
}

// hasFinding reports whether status has a finding, once the hosts have had time to notice it.
func hasFinding(d *drill.Drill, code string) bool {
	time.Sleep(drill.Step)
	return strings.Contains(d.Run("status"), code)
}

func TestThePassphraseAloneRestoresAfterTwoRotations(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("words", "correct horse\n")
		d.Write("saved-on-windows", "\ufeffcorrect horse\r\n\r\n")
		d.Write("wrong", "battery staple\n")
		emptyMachine(d, "--auth on --backup-to backups")
		d.Run("key create --root")
		d.AwaitCommand("queue create orders")
		application := d.Client(drill.KeyIn(d.Run("context env")))
		d.Run("msg send orders first")
		d.GoodBackups("backups", 1)
		require.True(d, hasFinding(d, keyringNotCopied))

		d.Run("keyring set-passphrase data/keyring --passphrase words")
		beforeRotations := d.GoodBackups("backups", 2)[1] // which does not wait for the next period
		require.False(d, hasFinding(d, keyringNotCopied))
		rotateKey(d)
		rotateKey(d)
		lines, _ := d.Check("")
		require.Equal(d, "fine", lines["keyring"].Result)
		require.NotRegexp(d, "backup-lost|backup-fails|keyring", d.Run("status"))
		d.Run("msg send orders second")
		require.Contains(d, d.Run("backup backups --keep 7"), "needs only the passphrase")
		for line := range strings.Lines(d.Read("data/keyring")) {
			manifest := d.Read(d.GoodBackups("backups", 3)[2] + "/manifest.json")
			require.NotContains(d, manifest, strings.TrimSpace(strings.TrimPrefix(line, "retired ")))
		}

		d.Write("queues.yaml", "queues: {declared: {}}") // which would keep the backup out, if it were created
		emptyMachine(d, "--auth on --backup-to backups --queues queues.yaml")
		require.Contains(d, d.Said("restore backups --take-over"), "needs its --passphrase")
		for _, flag := range []string{"--take-over", "--check"} {
			require.Contains(d, d.Said("restore backups --passphrase wrong "+flag), "the passphrase is wrong")
		}
		require.NotContains(d, d.Run("status"), "restore-unfinished")
		require.Regexp(d, "signature +valid", d.Run("restore backups --check --passphrase words"))
		require.Contains(d, d.Run("restore backups --take-over --passphrase saved-on-windows"), "restored 2 messages")
		require.Contains(d, d.Run("restore backups --again --passphrase words"), "restored 2 messages")
		got, err := application.ReceiveMessage(d.Context(),
			&sqs.ReceiveMessageInput{QueueUrl: drill.URL("orders"), MaxNumberOfMessages: 10})
		require.NoError(d, err, "the application keeps its access key")
		require.Len(d, got.Messages, 2)
		require.ElementsMatch(d, []string{"first", "second"}, []string{*got.Messages[0].Body, *got.Messages[1].Body})
		if testing.Short() {
			return
		}

		d.Run("backup of-the-successor")
		require.Regexp(d, "signature +valid", d.Run("restore of-the-successor --check --passphrase words"))

		emptyMachine(d, "--auth on")
		d.Run("restore " + beforeRotations + " --take-over --passphrase words")
		require.Contains(d, d.Run("msg receive orders"), "first")
	})
}

func TestOnlyAReaderOfTheKeyringSetsThePassphrase(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Found(3, "")
		d.Write("words", "correct horse")
		d.Write("other-words", "battery staple")
		d.Run("keyring create other")
		require.Contains(d, d.Said("keyring set-passphrase other --passphrase words"), "not the current keyring")
		require.Contains(d, d.Run("backup without"), "no passphrase is set")
		require.Contains(d, d.Said("restore without --check --passphrase words"), "has no backup that was made with a")

		const set = "keyring set-passphrase 127.0.0.2/keyring --passphrase "
		d.Run(set + "words")
		require.True(d, hasFinding(d, "made before the passphrase was set"))
		require.Contains(d, d.Run(set+"words"), "already set")
		require.Contains(d, d.Said(set+"other-words"), "--replace")
		d.Stop("127.0.0.2")
		time.Sleep(time.Minute)
		d.Run("backup backups --keep 2")
		d.Run("keyring import backups imported --passphrase words")
		require.Equal(d, d.Read("127.0.0.1/keyring"), d.Read("imported"))
		if testing.Short() {
			return
		}

		d.Run("keyring set-passphrase 127.0.0.3/keyring --passphrase other-words --replace")
		d.Run("backup backups --keep 2")
		d.Run("restore backups --check --passphrase other-words")
		require.Contains(d, d.Said("restore backups --check --passphrase words"), "the passphrase is wrong",
			"the old passphrase must not bring back older data")
		d.Run("restore " + d.GoodBackups("backups", 2)[0] + " --check --passphrase words")
	})
}

func TestWithoutAPassphraseEachActiveKeyMustBeExported(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const export = "keyring export data/keyring copy --passphrase words"
		d.Write("words", "correct horse")
		emptyMachine(d, "--auth on")
		d.Run("key create --root")
		d.AwaitCommand("queue create orders")
		d.Run("msg send orders kept")
		require.False(d, hasFinding(d, keyringNotCopied), "the cluster makes no backups")
		d.Run("backup backups --keep 7")
		require.True(d, hasFinding(d, keyringNotCopied))
		require.Contains(d, d.Run("keyring export data/keyring data/copy --passphrase words"), "would be lost with")
		require.Contains(d, d.Said("keyring export data/keyring data/keyring --passphrase words"), "would replace")
		require.True(d, hasFinding(d, keyringNotCopied))
		d.Run(export)
		require.False(d, hasFinding(d, keyringNotCopied))
		rotations := 2
		if testing.Short() {
			rotations = 1
		}
		for range rotations {
			rotateKey(d)
			require.True(d, hasFinding(d, keyringNotCopied))
			d.Run(export)
			require.False(d, hasFinding(d, keyringNotCopied))
		}
		d.Run("restore backups --check --signed-with data/keyring")
		d.Stop("alone")
		require.Contains(d, d.Run(export), "has not recorded the export")

		// The backup needs a key that is retired, and the new frontend must not depend on it.
		d.Run("keyring import copy old-keyring --passphrase words")
		emptyMachine(d, "--auth on --keyring old-keyring")
		require.NoError(d, os.Rename("data/keyring", "data/moved"))
		require.Contains(d, d.Said("restore backups --take-over"), "needs a retired key")
		require.NoError(d, os.Rename("data/moved", "data/keyring"))
		d.Run("restore backups --take-over")
		inUse, _, _ := strings.Cut(d.Read("data/keyring"), "retired")
		d.Write("data/keyring", inUse)
		d.Restart("alone", "")
		d.AwaitCommand("queue ls")
		require.Contains(d, d.Run("msg receive orders"), "kept")
	})
}

func TestAnAdoptionKeepsThePassphrase(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("words", "correct horse")
		d.Start("alone", "dev --data data --slots 1")
		d.AwaitCommand("queue create orders")
		d.Run("keyring set-passphrase data/keyring --passphrase words")
		d.AloneWithBackups("data", "--adopt-dev")
		require.Contains(d, d.Run("backup saved"), "needs only the passphrase")
	})
}

func TestThePassphraseAloneRestoresFromABucket(t *testing.T) {
	objects := s3mem.New()
	require.NoError(t, objects.CreateBucket("backups"))
	server := httptest.NewServer(gofakes3.New(objects).Server())
	defer server.Close()
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": server.URL, "AWS_REGION": "us-east-1",
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true"} {
		t.Setenv(name, value)
	}
	words := filepath.Join(t.TempDir(), "words")
	require.NoError(t, os.WriteFile(words, []byte("correct horse"), 0o600))
	onEmptyMachine := func(commands ...string) string {
		dev := drill.DevOf(t, "--slots=1")
		defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
		t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
		t.Setenv("CHASQUI_DATA", dev.Data)
		said := ""
		for _, command := range commands {
			said = drill.MustRun(t, strings.ReplaceAll(command, "DATA", dev.Data))
		}
		return said
	}
	onEmptyMachine("keyring set-passphrase DATA/keyring --passphrase "+words, "queue create q", "msg send q hello",
		"backup s3://backups/shop --keep 2")
	require.Contains(t, onEmptyMachine("restore s3://backups/shop --passphrase "+words, "msg receive q"), "hello")
	require.Contains(t, drill.MustRun(t, "export s3://backups/shop - --queue q --passphrase "+words), `"body":"hello"`)
	drill.MustRun(t, fmt.Sprintf("keyring import s3://backups/shop %s/keyring --passphrase %s", t.TempDir(), words))
}

func TestNoBackupGoesIntoADataDirectory(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		emptyMachine(d, "--auth off")
		require.NoError(d, os.Mkdir("other", 0o700))
		require.NoError(d, os.Symlink("data", "link"))
		require.NoError(d, os.Symlink("../data/journal", "other/deep"))
		require.NoError(d, os.Symlink("data/new", "dangling"))
		for _, place := range []string{"data", "data/new", "./other/../data/new/", "link/new", "other/deep/new",
			filepath.Join(d.Folder, "data/new")} {
			for _, flags := range []string{"", " --keep 1", " --data link", " --metadata 127.0.0.1:9350"} {
				require.Contains(d, d.Said("backup "+place+flags), "would be lost with the data directory", place+flags)
			}
		}
		require.Contains(d, d.Said("backup dangling"), "cannot be stored")
		require.NoDirExists(d, "data/new")
		d.Run("backup data-backup")
	})
}
