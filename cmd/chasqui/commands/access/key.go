package access

import (
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
)

// KeyFileBytesMax bounds a file with an access key.
const KeyFileBytesMax = 64 << 10

// Key is an access key with its secret. The secret cannot be shown later.
type Key struct {
	ID      string     `json:"key"`
	Secret  string     `json:"secret"`
	Account string     `json:"account"`
	User    string     `json:"user,omitempty"`
	Expires *time.Time `json:"expires,omitempty"`
	// Token is the session token of a temporary key.
	Token string `json:"-"`
}

// Lines returns the key in the form in which files have it, and a shell takes it.
func (k *Key) Lines() string {
	return "export AWS_ACCESS_KEY_ID=" + ShellWord(k.ID) + "\nexport AWS_SECRET_ACCESS_KEY=" + ShellWord(k.Secret)
}

// ShellLines are Lines for the shell of a user, which may have variables that turn SDKs to another service, or give
// them half of another key. Each line is an export, because scripts make arguments of env of them.
func (k *Key) ShellLines() string {
	return k.Lines() + "\nexport AWS_SESSION_TOKEN=" + ShellWord(k.Token) + " " + strings.Join(OwnEndpoint, " ")
}

// OtherKeys are variables by which an SDK takes another key than that of AWS_ACCESS_KEY_ID, or half of another.
var OtherKeys = []string{"AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_DEFAULT_PROFILE"}

// OwnEndpoint are variables for SDKs that obey AWS_ENDPOINT_URL_SQS whatever the user's ~/.aws/config says. Otherwise
// requests could go to AWS.
var OwnEndpoint = []string{
	"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false", "AWS_USE_FIPS_ENDPOINT=false", "AWS_USE_DUALSTACK_ENDPOINT=false",
}

// ShellWord returns a text so that a shell takes it for one word.
func ShellWord(text string) string {
	if text == "" {
		return text
	}
	return cli.Quote(text)
}
