//go:build unix

package main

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
)

const keyringNotCopied = "keyring-not-copied"

// emptyMachine replaces the single machine, and all its files, by a new one.
func (d *drill) emptyMachine(flags string) {
	d.stop("alone")
	require.NoError(d, os.RemoveAll("data"))
	d.Setenv("CHASQUI_DATA", "data")
	d.start("alone", "serve --alone --self 127.0.0.1 --listen 127.0.0.1:9324 --slots 1 --data data "+flags+smallJournal)
	d.awaitCommand("status")
}

// rotateKey takes the three steps of a rotation on the single machine.
func (d *drill) rotateKey() {
	for _, step := range []string{"add", "rotate", "forget"} {
		d.run("keyring " + step + " data/keyring")
		d.restart("alone", "")
		d.awaitCommand("queue ls")
	}
}

// hasFinding reports whether status has a finding, once the hosts have had time to notice it.
func (d *drill) hasFinding(code string) bool {
	time.Sleep(drillStep)
	return strings.Contains(d.run("status"), code)
}

func TestThePassphraseAloneRestoresAfterTwoRotations(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.write("words", "correct horse\n")
		d.write("saved-on-windows", "\ufeffcorrect horse\r\n\r\n")
		d.write("wrong", "battery staple\n")
		d.emptyMachine("--auth on --backup-to backups")
		d.run("key create --root")
		d.awaitCommand("queue create orders")
		application := d.client(keyIn(d.run("context env")))
		d.run("msg send orders first")
		d.goodBackups("backups", 1)
		require.True(d, d.hasFinding(keyringNotCopied))

		d.run("keyring set-passphrase data/keyring --passphrase words")
		beforeRotations := d.goodBackups("backups", 2)[1] // which does not wait for the next period
		require.False(d, d.hasFinding(keyringNotCopied))
		d.rotateKey()
		d.rotateKey()
		lines, _ := d.check("")
		require.Equal(d, "fine", lines["keyring"].Result)
		require.NotRegexp(d, "backup-lost|backup-fails|keyring", d.run("status"))
		d.run("msg send orders second")
		require.Contains(d, d.run("backup backups --keep 7"), "needs only the passphrase")
		for line := range strings.Lines(d.read("data/keyring")) {
			manifest := d.read(d.goodBackups("backups", 3)[2] + "/manifest.json")
			require.NotContains(d, manifest, strings.TrimSpace(strings.TrimPrefix(line, "retired ")))
		}

		d.write("queues.yaml", "queues: {declared: {}}") // which would keep the backup out, if it were created
		d.emptyMachine("--auth on --backup-to backups --queues queues.yaml")
		require.Contains(d, d.said("restore backups --take-over"), "needs its --passphrase")
		for _, flag := range []string{"--take-over", "--check"} {
			require.Contains(d, d.said("restore backups --passphrase wrong "+flag), "the passphrase is wrong")
		}
		require.NotContains(d, d.run("status"), "restore-unfinished")
		require.Regexp(d, "signature +valid", d.run("restore backups --check --passphrase words"))
		require.Contains(d, d.run("restore backups --take-over --passphrase saved-on-windows"), "restored 2 messages")
		require.Contains(d, d.run("restore backups --again --passphrase words"), "restored 2 messages")
		got, err := application.ReceiveMessage(d.Context(),
			&sqs.ReceiveMessageInput{QueueUrl: drillURL("orders"), MaxNumberOfMessages: 10})
		require.NoError(d, err, "the application keeps its access key")
		require.Len(d, got.Messages, 2)
		require.ElementsMatch(d, []string{"first", "second"}, []string{*got.Messages[0].Body, *got.Messages[1].Body})

		d.run("backup of-the-successor")
		require.Regexp(d, "signature +valid", d.run("restore of-the-successor --check --passphrase words"))

		d.emptyMachine("--auth on")
		d.run("restore " + beforeRotations + " --take-over --passphrase words")
		require.Contains(d, d.run("msg receive orders"), "first")
	})
}

func TestOnlyAReaderOfTheKeyringSetsThePassphrase(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.found(3, "")
		d.write("words", "correct horse")
		d.write("other-words", "battery staple")
		d.run("keyring create other")
		require.Contains(d, d.said("keyring set-passphrase other --passphrase words"), "not the current keyring")
		require.Contains(d, d.run("backup without"), "no passphrase is set")
		require.Contains(d, d.said("restore without --check --passphrase words"), "has no backup that was made with a")

		const set = "keyring set-passphrase 127.0.0.2/keyring --passphrase "
		d.run(set + "words")
		require.True(d, d.hasFinding("made before the passphrase was set"))
		require.Contains(d, d.run(set+"words"), "already set")
		require.Contains(d, d.said(set+"other-words"), "--replace")
		d.stop("127.0.0.2")
		time.Sleep(time.Minute)
		d.run("backup backups --keep 2")
		d.run("keyring import backups imported --passphrase words")
		require.Equal(d, d.read("127.0.0.1/keyring"), d.read("imported"))

		d.run("keyring set-passphrase 127.0.0.3/keyring --passphrase other-words --replace")
		d.run("backup backups --keep 2")
		d.run("restore backups --check --passphrase other-words")
		require.Contains(d, d.said("restore backups --check --passphrase words"), "the passphrase is wrong",
			"the old passphrase must not bring back older data")
		d.run("restore " + d.goodBackups("backups", 2)[0] + " --check --passphrase words")
	})
}

func passphraseMissing(d *drill) {
	d.dev("")
	d.write("words", "correct horse")
	d.run("backup first")
	d.appears()
	d.follow("keyring set-passphrase", "dev/keyring --passphrase words")
	d.run("backup second")
	d.ends()
}

func TestWithoutAPassphraseEachActiveKeyMustBeExported(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		const export = "keyring export data/keyring copy --passphrase words"
		d.write("words", "correct horse")
		d.emptyMachine("--auth on")
		d.run("key create --root")
		d.awaitCommand("queue create orders")
		d.run("msg send orders kept")
		require.False(d, d.hasFinding(keyringNotCopied), "the cluster makes no backups")
		d.run("backup backups --keep 7")
		require.True(d, d.hasFinding(keyringNotCopied))
		require.Contains(d, d.run("keyring export data/keyring data/copy --passphrase words"), "would be lost with")
		require.Contains(d, d.said("keyring export data/keyring data/keyring --passphrase words"), "would replace")
		require.True(d, d.hasFinding(keyringNotCopied))
		d.run(export)
		require.False(d, d.hasFinding(keyringNotCopied))
		for range 2 {
			d.rotateKey()
			require.True(d, d.hasFinding(keyringNotCopied))
			d.run(export)
			require.False(d, d.hasFinding(keyringNotCopied))
		}
		d.run("restore backups --check --signed-with data/keyring")
		d.stop("alone")
		require.Contains(d, d.run(export), "has not recorded the export")

		// The backup needs a key that is retired, and the new frontend must not depend on it.
		d.run("keyring import copy old-keyring --passphrase words")
		d.emptyMachine("--auth on --keyring old-keyring")
		require.NoError(d, os.Rename("data/keyring", "data/moved"))
		require.Contains(d, d.said("restore backups --take-over"), "needs a retired key")
		require.NoError(d, os.Rename("data/moved", "data/keyring"))
		d.run("restore backups --take-over")
		inUse, _, _ := strings.Cut(d.read("data/keyring"), "retired")
		d.write("data/keyring", inUse)
		d.restart("alone", "")
		d.awaitCommand("queue ls")
		require.Contains(d, d.run("msg receive orders"), "kept")
	})
}

func TestBelowItsLevelNoPassphraseIsSetOrAskedFor(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.write("words", "correct horse")
		d.aloneWithBackups("data", "--found-level 12 --hold-level")
		d.run("backup saved")
		require.False(d, d.hasFinding(keyringNotCopied))
		require.Contains(d, d.said("keyring set-passphrase data/keyring --passphrase words"), "level 13")
		for _, step := range []string{"add", "rotate"} {
			d.run("keyring " + step + " data/keyring")
			d.restart("alone", "")
			d.awaitCommand("queue ls")
		}
		require.Contains(d, d.said("keyring forget data/keyring"), "no key was retired")
		require.NotContains(d, d.read("data/keyring"), "retired", "the earlier release could not read the file")
	})
}

func TestAnAdoptionKeepsThePassphrase(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.write("words", "correct horse")
		d.start("alone", "dev --data data --slots 1")
		d.awaitCommand("queue create orders")
		d.run("keyring set-passphrase data/keyring --passphrase words")
		d.aloneWithBackups("data", "--adopt-dev")
		require.Contains(d, d.run("backup saved"), "needs only the passphrase")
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
		dev := devOf(t, "--slots=1")
		defer start(t, dev.Listen, dev.RunUntil).stop()
		t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
		t.Setenv("CHASQUI_DATA", dev.Data)
		said := ""
		for _, command := range commands {
			said = mustRun(t, strings.ReplaceAll(command, "DATA", dev.Data))
		}
		return said
	}
	onEmptyMachine("keyring set-passphrase DATA/keyring --passphrase "+words, "queue create q", "msg send q hello",
		"backup s3://backups/shop --keep 2")
	require.Contains(t, onEmptyMachine("restore s3://backups/shop --passphrase "+words, "msg receive q"), "hello")
	mustRun(t, fmt.Sprintf("keyring import s3://backups/shop %s/keyring --passphrase %s", t.TempDir(), words))
}

func TestNoBackupGoesIntoADataDirectory(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.emptyMachine("--auth off")
		require.NoError(d, os.Mkdir("other", 0o700))
		require.NoError(d, os.Symlink("data", "link"))
		require.NoError(d, os.Symlink("../data/journal", "other/deep"))
		require.NoError(d, os.Symlink("data/new", "dangling"))
		for _, place := range []string{"data", "data/new", "./other/../data/new/", "link/new", "other/deep/new",
			filepath.Join(d.folder, "data/new")} {
			for _, flags := range []string{"", " --keep 1", " --data link", " --metadata 127.0.0.1:9350"} {
				require.Contains(d, d.said("backup "+place+flags), "would be lost with the data directory", place+flags)
			}
		}
		require.Contains(d, d.said("backup dangling"), "cannot be stored")
		require.NoDirExists(d, "data/new")
		d.run("backup data-backup")
	})
}
