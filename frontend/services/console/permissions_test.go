package console

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/auth"
	"chasqui/metadata/catalog"
)

// withPolicy are keys whose users have a policy with one statement.
type withPolicy struct {
	keys
	statement string
}

// Find implements Keys.
func (w withPolicy) Find(context.Context, string, string) (*catalog.Identity, error) {
	text := `{"Version":"2012-10-17","Statement":{` + w.statement + `}}`
	return &catalog.Identity{Policies: map[string]string{"own": text}}, nil
}

func TestAnActionThatDependsOnWhatIsTypedIsOffered(t *testing.T) {
	for statement, want := range map[string][]string{
		`"Effect":"Allow","Action":"sqs:Get*","Resource":"*"`:                  {"CreateQueue", "TagQueue"},
		`"Effect":"Deny","Action":"sqs:*","Resource":"*"`:                      {"CreateQueue", "TagQueue"},
		`"Effect":"Allow","Action":"sqs:*","Resource":"arn:aws:sqs:*:*:bob-*"`: {"TagQueue"},
		`"Effect":"Allow","Action":"sqs:TagQueue","Resource":"*",` +
			`"Condition":{"StringEquals":{"aws:RequestTag/team":"blue"}}`: {"CreateQueue"},
	} {
		f := newFake(time.Now)
		f.permits = func(action, _ string) bool { return action != "TagQueue" }
		c, key := newConsole(t, f, Config{}), auth.NewKey("USER", "s", fakeAccount, "bob")
		c.Keys = withPolicy{keys{"USER": key}, statement}
		b := &browser{t, c, &http.Cookie{Name: cookieName, Value: c.cookieOf(&session{principal: key.Principal()})}}
		var me, queue struct{ Denied []string }
		require.NoError(t, json.Unmarshal(b.get("me").Body.Bytes(), &me))
		require.NoError(t, json.Unmarshal(b.get("queue?name=orders").Body.Bytes(), &queue))
		require.Equal(t, want, slices.Concat(me.Denied, queue.Denied), statement)
	}
}
