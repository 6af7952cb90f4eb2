package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheQueueIsGuessedWhateverTheMessageSays(t *testing.T) {
	for body, want := range map[string]string{
		`{"QueueUrl":"a","MessageBody":"x"}`:                           `:"a"`,
		`{"MessageBody":"{\"QueueUrl\":1} QueueUrl=2","QueueUrl":"a"}`: `:"a"`,
		"MessageBody=QueueUrl%3D1&QueueUrl=a":                          "a",
		"TopicArn=t&Message=x":                                         "t",
		"a webhook":                                                    "",
	} {
		require.Equal(t, want, guessQueue([]byte(body)), body)
	}
}
