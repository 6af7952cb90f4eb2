//go:build unix

package commands_test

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

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
)

// TestAProtectedSystem asks for signatures. Its first key is in a file; users get theirs, and what they may do, by
// commands.
func TestAProtectedSystem(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--auth=on")
	data, address := dev.Data, dev.Listen
	s := drill.StartSystem(t, address, dev.RunUntil)
	run := func(command string) string {
		t.Helper()
		return drill.RunCommand(t, command+" --data "+data)
	}
	_, err := drill.ClientOf(address, "test", "test").CreateQueue(s.Context(),
		&sqs.CreateQueueInput{QueueName: aws.String("hello")})
	require.ErrorContains(t, err, "InvalidClientTokenId")
	s.Create() // with the first key

	run("user create ann")
	key := struct{ Key, Secret string }{}
	require.NoError(t, json.Unmarshal([]byte(run("key create ann -o json")), &key))
	ann := drill.ClientOf(address, key.Key, key.Secret)
	send := func() error {
		_, err := ann.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: s.URL(), MessageBody: aws.String("a")})
		return err
	}
	eventually := func(what string, condition func(error) bool) {
		t.Helper()
		require.Eventually(t, func() bool { return condition(send()) }, drill.Patience, 50*time.Millisecond, what)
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
	ann = drill.ClientOf(address, rotated.Key, rotated.Secret)
	require.NoError(t, send(), "the new key is known")
	file = data + "/ann-key"
	done := make(chan string, 1)
	go func() { done <- run("key rotate " + rotated.Key + " --file " + file) }()
	var content []byte
	require.Eventually(t, func() bool {
		content, _ = os.ReadFile(file) // which does not exist at first
		return len(content) > 0
	}, drill.Patience, time.Millisecond)
	next := drill.KeyIn(string(content))
	ann = drill.ClientOf(address, next[0], next[1])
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
	s.Stop()
}

// interruptRotation rotates a key while the output is closed. It then leaves a second key, as a rotation does that is
// killed, and does what the repeated command says.
func interruptRotation(t *testing.T, key, data string) {
	rotate := "key rotate " + key + " -o json --data " + data
	reader, closed := io.Pipe()
	require.NoError(t, reader.Close())
	line := app.CommandLine{Global: cli.Global{Stdout: closed, Stderr: io.Discard}}
	parser, err := app.NewParser(&line, func(int) {})
	require.NoError(t, err)
	command, err := parser.Parse(drill.Words(rotate))
	require.NoError(t, err)
	require.ErrorIs(t, command.Run(&line.Global), io.ErrClosedPipe)
	require.Regexp(t, key+` +active`, drill.RunCommand(t, "key ls --data "+data), "the old key has no end")

	drill.MustRun(t, "key create ann -o json --data "+data)
	step := regexp.MustCompile(`chasqui (key delete \w+)`).FindStringSubmatch(drill.RunCommand(t, rotate))
	require.NotNil(t, step)
	require.NotContains(t, step[1], key)
	require.Contains(t, drill.RunCommand(t, step[1]+" --data "+data), "deleted")
	require.Contains(t, drill.RunCommand(t, rotate), `"secret"`)
}

// TestAKeyringIsRotated replaces the key of a running system, and exports it. Access keys and messages from before stay
// good.
func TestAKeyringIsRotated(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--auth=on")
	file := filepath.Join(dev.Data, identity.KeyringName)
	before, err := os.ReadFile(file)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.Empty(t, before)
	s := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	before, err = os.ReadFile(file)
	require.NoError(t, err)
	s.Create()
	s.Send("first")
	restart := func() {
		s.Stop()
		s = drill.StartSystem(t, dev.Listen, dev.RunUntil)
	}
	drill.RunCommand(t, "keyring add "+file)
	require.ErrorContains(t, drill.Refused(t, "keyring", "rotate", file, "--data", dev.Data), "restart it first")
	restart()
	require.Contains(t, drill.RunCommand(t, "keyring rotate "+file+" --data "+dev.Data), "chasqui keyring forget")
	require.ErrorContains(t, drill.Refused(t, "keyring", "forget", file, "--data", dev.Data), "restart it first")
	restart()
	s.Send("second")
	drill.RunCommand(t, "keyring forget "+file+" --data "+dev.Data)
	restart()
	after, err := os.ReadFile(file)
	require.NoError(t, err)
	oldKey := strings.Fields(string(before))[3]
	require.Regexp(t, `^chasqui keyring 1\n\S+\nretired `+regexp.QuoteMeta(oldKey)+`\n$`, string(after))
	require.ElementsMatch(t, []string{"first", "second"}, s.Receive(2))
	s.Stop()

	passphrase, kept := filepath.Join(dev.Data, "passphrase"), filepath.Join(dev.Data, "copy")
	require.NoError(t, os.WriteFile(passphrase, []byte("correct horse\n"), 0o600))
	drill.RunCommand(t, "keyring export "+file+" "+kept+" --passphrase "+passphrase)
	require.ErrorContains(t, drill.Refused(t, "keyring", "import", kept, file, "--passphrase", passphrase),
		"exists already")
	drill.RunCommand(t, "keyring import "+kept+" "+file+"-2 --passphrase "+passphrase)
	imported, err := os.ReadFile(file + "-2")
	require.NoError(t, err)
	require.Equal(t, after, imported)
}

// TestALostKeyring begins anew with another one.
func TestALostKeyring(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	file := filepath.Join(dev.Data, identity.KeyringName)
	s := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	s.Create()
	s.Send("lost")
	s.Stop()
	require.NoError(t, os.Remove(file))
	err := drill.Refused(t, "dev", "--data="+dev.Data, "--listen="+dev.Listen, "--admin=127.0.0.1:0", "--slots=1")
	require.ErrorContains(t, err, "keyring renew")
	drill.RunCommand(t, "keyring create "+file)
	s = drill.StartSystem(t, dev.Listen, dev.RunUntil)
	require.Contains(t, drill.RunCommand(t, "keyring renew "+file+" --accept-loss --data "+dev.Data),
		"accounts with a new data key: 1")
	s.Send("new")
	require.Equal(t, []string{"new"}, s.Receive(1))
	s.Stop()
}
