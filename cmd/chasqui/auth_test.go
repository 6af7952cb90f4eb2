//go:build unix

package main

import (
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
)

// TestAProtectedSystem asks for signatures. Its first key is in a file; users get theirs, and what they may do, by
// commands.
func TestAProtectedSystem(t *testing.T) {
	if !besideOthers(t) {
		return
	}
	dev := devOf(t, "--slots=1", "--auth=on")
	data, address := dev.Data, dev.Listen
	s := start(t, address, dev.RunUntil)
	run := func(command string) string {
		t.Helper()
		return runCommand(t, command+" --data "+data)
	}
	_, err := clientOf(address, "test", "test").CreateQueue(s.context(),
		&sqs.CreateQueueInput{QueueName: aws.String("hello")})
	require.ErrorContains(t, err, "InvalidClientTokenId")
	s.create() // with the first key

	run("user create ann")
	key := struct{ Key, Secret string }{}
	require.NoError(t, json.Unmarshal([]byte(run("key create ann -o json")), &key))
	ann := clientOf(address, key.Key, key.Secret)
	send := func() error {
		_, err := ann.SendMessage(s.context(), &sqs.SendMessageInput{QueueUrl: s.url(), MessageBody: aws.String("a")})
		return err
	}
	eventually := func(what string, condition func(error) bool) {
		t.Helper()
		require.Eventually(t, func() bool { return condition(send()) }, patience, 50*time.Millisecond, what)
	}
	require.ErrorContains(t, send(), "AccessDenied", "the key is known, and may do nothing")
	file := data + "/policy.json"
	require.NoError(t,
		os.WriteFile(file,
			[]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*:hello"}}`),
			0o600))
	run("policy attach ann send -f " + file)
	eventually("the policy allows it", func(err error) bool { return err == nil })
	rotated := struct{ Key, Secret string }{}
	require.NoError(t, json.Unmarshal([]byte(run("key rotate "+key.Key+" -o json")), &rotated))
	require.NoError(t, send(), "the old key can still be used")
	ann = clientOf(address, rotated.Key, rotated.Secret)
	require.NoError(t, send(), "the new key is known")
	file = data + "/ann-key"
	done := make(chan string, 1)
	go func() { done <- run("key rotate " + rotated.Key + " --file " + file) }()
	var content []byte
	require.Eventually(t, func() bool {
		content, _ = os.ReadFile(file) // which does not exist at first
		return len(content) > 0
	}, patience, time.Millisecond)
	next := keyIn(string(content))
	ann = clientOf(address, next[0], next[1])
	require.NoError(t, send(), "a program that reads the file again is not refused")
	<-done
	run("user disable ann")
	eventually("a disabled user's key is worthless", func(err error) bool { return err != nil })

	trail := struct{ Records []struct{ EventName string } }{}
	require.NoError(t, json.Unmarshal([]byte(run("audit --since 1h --until 2100-01-01T00:00:00Z -o json")), &trail))
	var names []string
	for _, record := range trail.Records {
		names = append(names, record.EventName)
	}
	require.Equal(t, []string{"CreateAccount", "CreateAccessKey", "CreateDataKey", "CreateQueue", "CreateUser",
		"CreateAccessKey", "PutUserPolicy",
		"CreateAccessKey", "UpdateAccessKey", "CreateAccessKey", "UpdateAccessKey", "UpdateUser"}, names)
	require.Regexp(t, `root \(CHSQ\w+\) +127.0.0.1 +CreateQueue +queue hello`, run("audit --by root --queue hello"))
	require.NotContains(t, run("audit --by ann"), "CreateQueue")
	interruptRotation(t, next[0], data)
	s.stop()
}

// interruptRotation rotates a key while the output is closed. It then leaves a second key, as a rotation does that is
// killed, and does what the repeated command says.
func interruptRotation(t *testing.T, key, data string) {
	rotate := "key rotate " + key + " -o json --data " + data
	reader, closed := io.Pipe()
	require.NoError(t, reader.Close())
	line := commandLine{Global: cli.Global{Stdout: closed, Stderr: io.Discard}}
	parser, err := newParser(&line, func(int) {})
	require.NoError(t, err)
	command, err := parser.Parse(words(rotate))
	require.NoError(t, err)
	require.ErrorIs(t, command.Run(&line.Global), io.ErrClosedPipe)
	require.Regexp(t, key+` +active`, runCommand(t, "key ls --data "+data), "the old key has no end")

	mustRun(t, "key create ann -o json --data "+data)
	step := regexp.MustCompile(`chasqui (key delete \w+)`).FindStringSubmatch(runCommand(t, rotate))
	require.NotNil(t, step)
	require.NotContains(t, step[1], key)
	require.Contains(t, runCommand(t, step[1]+" --data "+data), "deleted")
	require.Contains(t, runCommand(t, rotate), `"secret"`)
}

// TestAKeyringIsRotated replaces the key of a running system, and exports it. Access keys and messages from before stay
// good.
func TestAKeyringIsRotated(t *testing.T) {
	if !besideOthers(t) {
		return
	}
	dev := devOf(t, "--slots=1", "--auth=on")
	file := filepath.Join(dev.Data, keyringFile)
	before, err := os.ReadFile(file)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.Empty(t, before)
	s := start(t, dev.Listen, dev.RunUntil)
	before, err = os.ReadFile(file)
	require.NoError(t, err)
	s.create()
	s.send("first")
	restart := func() {
		s.stop()
		s = start(t, dev.Listen, dev.RunUntil)
	}
	runCommand(t, "keyring add "+file)
	require.ErrorContains(t, refused(t, "keyring", "rotate", file, "--data", dev.Data), "restart it first")
	restart()
	require.Contains(t, runCommand(t, "keyring rotate "+file+" --data "+dev.Data), "chasqui keyring forget")
	require.ErrorContains(t, refused(t, "keyring", "forget", file, "--data", dev.Data), "restart it first")
	restart()
	s.send("second")
	runCommand(t, "keyring forget "+file+" --data "+dev.Data)
	restart()
	after, err := os.ReadFile(file)
	require.NoError(t, err)
	oldKey := strings.Fields(string(before))[3]
	require.Regexp(t, `^chasqui keyring 1\n\S+\nretired `+regexp.QuoteMeta(oldKey)+`\n$`, string(after))
	require.ElementsMatch(t, []string{"first", "second"}, s.receive(2))
	s.stop()

	passphrase, kept := filepath.Join(dev.Data, "passphrase"), filepath.Join(dev.Data, "copy")
	require.NoError(t, os.WriteFile(passphrase, []byte("correct horse\n"), 0o600))
	runCommand(t, "keyring export "+file+" "+kept+" --passphrase "+passphrase)
	require.ErrorContains(t, refused(t, "keyring", "import", kept, file, "--passphrase", passphrase), "exists already")
	runCommand(t, "keyring import "+kept+" "+file+"-2 --passphrase "+passphrase)
	imported, err := os.ReadFile(file + "-2")
	require.NoError(t, err)
	require.Equal(t, after, imported)
}

// TestALostKeyring begins anew with another one.
func TestALostKeyring(t *testing.T) {
	dev := devOf(t, "--slots=1")
	file := filepath.Join(dev.Data, keyringFile)
	s := start(t, dev.Listen, dev.RunUntil)
	s.create()
	s.send("lost")
	s.stop()
	require.NoError(t, os.Remove(file))
	err := refused(t, "dev", "--data="+dev.Data, "--listen="+dev.Listen, "--admin=127.0.0.1:0", "--slots=1")
	require.ErrorContains(t, err, "keyring renew")
	runCommand(t, "keyring create "+file)
	s = start(t, dev.Listen, dev.RunUntil)
	require.Contains(t, runCommand(t, "keyring renew "+file+" --accept-loss --data "+dev.Data),
		"accounts with a new data key: 1")
	s.send("new")
	require.Equal(t, []string{"new"}, s.receive(1))
	s.stop()
}
