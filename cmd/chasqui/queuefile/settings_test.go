package queuefile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// allWarnings returns the warnings that a server with default flags prints.
func allWarnings(file *File) []string {
	defaults := map[string]string{FlagAccount: "000000000000", FlagRegion: "us-east-1"}
	return append(file.Warnings, file.UnusedSettings(defaults)...)
}

func TestNoRegionOrAccountIsDroppedSilently(t *testing.T) {
	for path, text := range map[string]string{
		"1.conf":     "queues.a {}\naws { region = eu-west-1, accountId = 012345678901 }",
		"2.conf":     "queues.a {}\naws { region = eu-west-1, account-id = 012345678901 }",
		"goaws.yaml": "Local:\n  {Region: eu-west-1, AccountId: 012345678901, Queues: [{Name: a}]}",
		"db.json":    "{\"topics\":\n[{\"name\": \"a\", \"arn\": \"arn:aws:sns:eu-west-1:012345678901:a\"}]}",
		"flags.yaml": "{queues: {a: },\n region: eu-west-1, account: 012345678901}",
	} {
		file, err := read(path, text)
		require.NoError(t, err, path)
		warnings := allWarnings(file)
		require.Len(t, warnings, 2, path)
		for _, warning := range warnings {
			require.Regexp(t, "^"+path+", line 2: .* with --(region eu-west-1|account 012345678901)$", warning)
		}
		require.Empty(t, file.UnusedSettings(map[string]string{FlagAccount: "012345678901", FlagRegion: "eu-west-1"}), path)
	}
}

func TestAMistakeHasItsFileAndLine(t *testing.T) {
	for _, c := range []struct{ path, text string }{
		{"a.yaml", "queues:\n  a:\n    delay: soon\n  b: {delay: 1}"},
		{"a.yaml", "queues:\r\n  a:\r\n  a b:\r\n"},
		{"a.yaml", "queues:\n  a:\n  b: {dlq: c.fifo}"},
		{"a.yaml", "topics:\n  a:\n    subscriptions: {q: {row: true}}"},
		{"a.json", "{\"queues\":\n{\"a\":\n{\"delay\": \"soon\"}}}"},
		{"goaws.yaml", "Local:\n  Queues:\n    - Name: a b\n"},
		{"a.conf", "queues {\n a {\n  delay = soon\n }\n b { delay = 1s } }"},
		{"a.conf", "queues.a.delay = 1s\n\nqueues.a.delay = soon"},
		{"a.conf", "queues {\n a {\n  delay = ${MISSING}\n } }"},
		{"a.conf", "base { delay = soon }\nqueues {\n a = ${base} }"},
		{"a.conf", "queues {\n a {}\n \"b c\" { fifo = true } }"},
	} {
		_, err := read(c.path, c.text)
		require.ErrorContains(t, err, c.path+", line 3: ", c.text)
	}
}
