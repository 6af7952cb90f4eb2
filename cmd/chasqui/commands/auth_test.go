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

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
)

// TestAProtectedSystem asks for signatures. Its first key is in a file; users get theirs, and what they may do, by
// commands.
func TestAProtectedSystem(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const data = drill.DevData
		s := d.StartDev("--auth on")
		run := func(command string) string {
			d.Helper()
			return d.Transcript(command + " --data " + data)
		}
		_, err := d.Client([2]string{"test", "test"}).CreateQueue(s.Context(),
			&sqs.CreateQueueInput{QueueName: aws.String("hello")})
		require.ErrorContains(d, err, "InvalidClientTokenId")
		s.Create() // with the first key

		run("user create ann")
		key := struct{ Key, Secret string }{}
		require.NoError(d, json.Unmarshal([]byte(run("key create ann -o json")), &key))
		ann := d.Client([2]string{key.Key, key.Secret})
		send := func() error {
			_, err := ann.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: s.URL(), MessageBody: aws.String("a")})
			return err
		}
		eventually := func(what string, condition func(error) bool) {
			d.Helper()
			require.Eventually(d, func() bool { return condition(send()) }, drill.Patience, 50*time.Millisecond, what)
		}
		require.ErrorContains(d, send(), "AccessDenied", "the key is known, and may do nothing")
		file := data + "/policy.json"
		require.NoError(d,
			os.WriteFile(file,
				[]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*:hello"}}`),
				0o600))
		run("policy attach ann send -f " + file)
		eventually("the policy allows it", func(err error) bool { return err == nil })
		rotated := struct{ Key, Secret string }{}
		require.NoError(d, json.Unmarshal([]byte(run("key rotate "+key.Key+" -o json")), &rotated))
		require.NoError(d, send(), "the old key can still be used")
		ann = d.Client([2]string{rotated.Key, rotated.Secret})
		require.NoError(d, send(), "the new key is known")
		file = data + "/ann-key"
		done := make(chan string, 1)
		go func() { done <- run("key rotate " + rotated.Key + " --file " + file) }()
		var content []byte
		require.Eventually(d, func() bool {
			content, _ = os.ReadFile(file) // which does not exist at first
			return len(content) > 0
		}, drill.Patience, time.Millisecond)
		next := drill.KeyIn(string(content))
		ann = d.Client(next)
		require.NoError(d, send(), "a program that reads the file again is not refused")
		<-done
		run("user disable ann")
		eventually("a disabled user's key is worthless", func(err error) bool { return err != nil })

		trail := struct{ Records []struct{ EventName string } }{}
		require.NoError(d, json.Unmarshal([]byte(run("audit --since 1h --until 2100-01-01T00:00:00Z -o json")), &trail))
		var names []string
		for _, record := range trail.Records {
			names = append(names, record.EventName)
		}
		require.Equal(d, []string{"CreateAccount", "CreateAccessKey", "CreateDataKey", "CreateQueue", "CreateUser",
			"CreateAccessKey", "PutUserPolicy",
			"CreateAccessKey", "UpdateAccessKey", "CreateAccessKey", "UpdateAccessKey", "UpdateUser"}, names)
		require.Regexp(d, `root \(CHSQ\w+\) +127.0.0.1 +CreateQueue +queue hello`, run("audit --by root --queue hello"))
		require.NotContains(d, run("audit --by ann"), "CreateQueue")
		interruptRotation(d, next[0], data)
		s.Stop()
	})
}

// interruptRotation rotates a key while the output is closed. It then leaves a second key, as a rotation does that is
// killed, and does what the repeated command says.
func interruptRotation(d *drill.Drill, key, data string) {
	rotate := "key rotate " + key + " -o json --data " + data
	reader, closed := io.Pipe()
	require.NoError(d, reader.Close())
	require.ErrorIs(d, d.Execute(d.Context(), rotate, closed, io.Discard), io.ErrClosedPipe)
	require.Regexp(d, key+` +active`, d.Transcript("key ls --data "+data), "the old key has no end")

	d.MustRun("key create ann -o json --data " + data)
	step := regexp.MustCompile(`chasqui (key delete \w+)`).FindStringSubmatch(d.Transcript(rotate))
	require.NotNil(d, step)
	require.NotContains(d, step[1], key)
	require.Contains(d, d.Transcript(step[1]+" --data "+data), "deleted")
	require.Contains(d, d.Transcript(rotate), `"secret"`)
}

// TestAKeyringIsRotated replaces the key of a running system, and exports it. Access keys and messages from before stay
// good.
func TestAKeyringIsRotated(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		file := filepath.Join(drill.DevData, identity.KeyringName)
		before, err := os.ReadFile(file)
		require.ErrorIs(d, err, fs.ErrNotExist)
		require.Empty(d, before)
		s := d.StartDev("--auth on")
		before, err = os.ReadFile(file)
		require.NoError(d, err)
		s.Create()
		s.Send("first")
		restart := func() {
			s.Stop()
			s = d.StartDev("--auth on")
		}
		d.Transcript("keyring add " + file)
		require.Contains(d, d.Rejects(cli.ExitFailed, "keyring rotate "+file+" --data "+drill.DevData), "restart it first")
		restart()
		require.Contains(d, d.Transcript("keyring rotate "+file+" --data "+drill.DevData), "chasqui keyring forget")
		require.Contains(d, d.Rejects(cli.ExitFailed, "keyring forget "+file+" --data "+drill.DevData), "restart it first")
		restart()
		s.Send("second")
		d.Transcript("keyring forget " + file + " --data " + drill.DevData)
		restart()
		after, err := os.ReadFile(file)
		require.NoError(d, err)
		oldKey := strings.Fields(string(before))[3]
		require.Regexp(d, `^chasqui keyring 1\n\S+\nretired `+regexp.QuoteMeta(oldKey)+`\n$`, string(after))
		require.ElementsMatch(d, []string{"first", "second"}, s.Receive(2))
		s.Stop()

		passphrase, kept := filepath.Join(drill.DevData, "passphrase"), filepath.Join(drill.DevData, "copy")
		require.NoError(d, os.WriteFile(passphrase, []byte("correct horse\n"), 0o600))
		d.Transcript("keyring export " + file + " " + kept + " --passphrase " + passphrase)
		require.Contains(d, d.Rejects(cli.ExitFailed, "keyring import "+kept+" "+file+" --passphrase "+passphrase),
			"exists already")
		d.Transcript("keyring import " + kept + " " + file + "-2 --passphrase " + passphrase)
		imported, err := os.ReadFile(file + "-2")
		require.NoError(d, err)
		require.Equal(d, after, imported)
	})
}

// TestALostKeyring begins anew with another one.
func TestALostKeyring(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		file := filepath.Join(drill.DevData, identity.KeyringName)
		s := d.StartDev("")
		s.Create()
		s.Send("lost")
		s.Stop()
		require.NoError(d, os.Remove(file))
		_, err := d.Fails("dev --slots 1 --data " + drill.DevData)
		require.ErrorContains(d, err, "keyring renew")
		d.Transcript("keyring create " + file)
		s = d.StartDev("")
		require.Contains(d, d.Transcript("keyring renew "+file+" --accept-loss --data "+drill.DevData),
			"accounts with a new data key: 1")
		s.Send("new")
		require.Equal(d, []string{"new"}, s.Receive(1))
		s.Stop()
	})
}
