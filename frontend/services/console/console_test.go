package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/auth"
	"chasqui/frontend/peek"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// browser sends requests as a page of the console does, and keeps the cookie.
type browser struct {
	t       *testing.T
	console *Console
	cookie  *http.Cookie
}

func (b *browser) send(r *http.Request) *httptest.ResponseRecorder {
	b.t.Helper()
	if b.cookie != nil {
		r.AddCookie(b.cookie)
	}
	w := httptest.NewRecorder()
	b.console.ServeHTTP(w, r)
	for _, cookie := range w.Result().Cookies() { //nolint:bodyclose // a recorder's needs no close
		b.cookie = cookie
	}
	return w
}

func (b *browser) get(path string) *httptest.ResponseRecorder {
	b.t.Helper()
	return b.send(httptest.NewRequest(http.MethodGet, "http://localhost:9325/console/api/"+path, nil))
}

func newPost(path, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "http://localhost:9325/console/api/"+path, strings.NewReader(body))
	r.Header.Set("Origin", "http://localhost:9325")
	r.Header.Set("Chasqui-Console", "1")
	return r
}

// A client that has not logged in cannot make the process read megabytes.
func TestStrangersSendLittle(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{[]byte("secret")}})}
	large := strings.Repeat("x", loginBytesMax+1)
	login := b.send(newPost("login", large))
	require.Equal(t, http.StatusBadRequest, login.Code)
	require.Contains(t, login.Body.String(), "too large")
	body := strings.NewReader(large)
	request := newPost("SendMessage", "")
	request.Body = io.NopCloser(body)
	require.Equal(t, http.StatusUnauthorized, b.send(request).Code)
	require.Equal(t, len(large), body.Len(), "nothing was read")
}

func TestOnlyPagesOfTheConsoleChangeSomething(t *testing.T) {
	const purge = `{"QueueUrl":"http://127.0.0.1:9324/000000000000/orders"}`
	for _, c := range []struct {
		name   string
		change func(r *http.Request)
		status int
	}{
		{"a page of the console", func(*http.Request) {}, http.StatusOK},
		{"a foreign page", func(r *http.Request) { r.Header.Set("Origin", "http://evil.example") }, http.StatusForbidden},
		{"a page at another port", func(r *http.Request) { r.Header.Set("Origin", "http://localhost:8080") },
			http.StatusForbidden},
		{"no page", func(r *http.Request) { r.Header.Del("Origin") }, http.StatusForbidden},
		{"a form", func(r *http.Request) { r.Header.Del("Chasqui-Console") }, http.StatusForbidden},
		{"a name that leads here", func(r *http.Request) {
			r.Host, r.Header["Origin"] = "evil.example", []string{"http://evil.example"}
		}, http.StatusForbidden},
		{"nobody has typed the name", func(r *http.Request) { r.Header.Del("Chasqui-Confirm") }, http.StatusBadRequest},
		{"another name was typed", func(r *http.Request) { r.Header.Set("Chasqui-Confirm", "ders") }, http.StatusBadRequest},
	} {
		f := newFake(time.Now)
		b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
		r := newPost("PurgeQueue", purge)
		r.Header.Set("Chasqui-Confirm", "orders")
		c.change(r)
		require.Equal(t, c.status, b.send(r).Code, c.name)
		require.Equal(t, c.status == http.StatusOK, len(f.actions) == 1, c.name)
	}
}

func TestPagesHaveStrictHeaders(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true})}
	for _, path := range []string{"", "queues/000000000000/orders", "main.js", "page/template.js"} {
		w := b.send(httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9325/console/"+path, nil))
		require.Equal(t, http.StatusOK, w.Code, path)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'self'", path)
		require.Equal(t, strings.HasSuffix(path, ".js"), strings.HasPrefix(w.Header().Get("Content-Type"), "text/javascript"),
			path)
	}
	foreign := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9325/console/api/queues", nil)
	foreign.Header.Set("Sec-Fetch-Site", "cross-site")
	require.Equal(t, http.StatusForbidden, b.send(foreign).Code)
}

func TestOperatorsLogInByLink(t *testing.T) {
	secret, now := []byte("a secret of 32 bytes that is new"), time.Now()
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{[]byte("newer"), secret}})}
	require.Equal(t, http.StatusUnauthorized, b.get("overview").Code)
	token := func(secret []byte, made time.Time) string {
		link := Link(secret, "http://localhost:9325/", "alice@host", false, made, b.console.host.Random)
		require.True(t, strings.HasPrefix(link, "http://localhost:9325/console/#login="), link)
		_, token, _ := strings.Cut(link, "=")
		return fmt.Sprintf(`{"token":%q}`, token)
	}
	good := token(secret, now)
	for name, body := range map[string]string{
		"of another installation": token([]byte("other"), now), "too old": token(secret, now.Add(-LinkValid)),
		"cut": good[:len(good)-6] + `"}`, "none": "{}", "no JSON": "token",
	} {
		require.GreaterOrEqual(t, b.send(newPost("login", body)).Code, 400, name)
		require.Equal(t, http.StatusUnauthorized, b.get("overview").Code, name)
	}
	require.Equal(t, http.StatusOK, b.send(newPost("login", good)).Code)
	require.True(t, b.cookie.HttpOnly)
	require.Equal(t, http.SameSiteStrictMode, b.cookie.SameSite)
	require.Equal(t, http.StatusOK, b.get("hosts").Code)
	require.Contains(t, b.get("me").Body.String(), "alice@host")

	stolen := *b
	require.Equal(t, http.StatusOK, b.send(newPost("logout", "{}")).Code)
	require.Equal(t, http.StatusUnauthorized, stolen.get("hosts").Code, "a cookie is worth nothing after the logout")
}

// keys are access keys by their ids.
type keys map[string]*auth.Key

// Key implements Keys.
func (k keys) Key(id string) (*auth.Key, error) {
	if key := k[id]; key != nil {
		return key, nil
	}
	return nil, &auth.Error{Kind: auth.UnknownKey}
}

// Find implements Keys. Users with a key may do everything.
func (k keys) Find(_ context.Context, account, user string) (*catalog.Identity, error) {
	for _, key := range k {
		if key.Account() == account && key.User() == user {
			return &catalog.Identity{CreatedMs: 1, Policies: map[string]string{"all": `{"Statement":"<b>*</b>"}`}}, nil
		}
	}
	return nil, nil
}

// Accounts implements Keys.
func (k keys) Accounts() []string {
	var accounts []string
	for _, key := range k {
		accounts = append(accounts, key.Account())
	}
	return accounts
}

func TestCustomersSeeTheirOwnAccount(t *testing.T) {
	f := newFake(time.Now)
	c := newConsole(t, f, Config{})
	known := keys{"ROOT": auth.NewKey("ROOT", "s", "111122223333", ""), "USER": auth.NewKey("USER", "s",
		"111122223333", "bob")}
	c.Keys = known
	b := &browser{t: t, console: c}
	login := func(id, secret string) (status int, answer string) {
		r, body := newPost("login", "{}"), sha256.Sum256([]byte("{}"))
		r.Header.Set("Content-Length", "2") // as it arrives at a server
		err := v4.NewSigner().SignHTTP(context.Background(), aws.Credentials{AccessKeyID: id, SecretAccessKey: secret}, r,
			hex.EncodeToString(body[:]), "sqs", "us-east-1", time.Now())
		require.NoError(t, err)
		w := b.send(r)
		return w.Code, w.Body.String()
	}
	_, answer := login("ROOT", "wrong")
	require.Contains(t, answer, "NotLoggedIn")
	status, answer := login("ROOT", "s")
	require.Equal(t, http.StatusOK, status, answer)

	require.Equal(t, http.StatusForbidden, b.get("hosts").Code)
	var me struct{ Account string }
	require.NoError(t, json.Unmarshal(b.get("me?account=000000000000").Body.Bytes(), &me))
	require.Equal(t, "111122223333", me.Account, "a customer cannot choose another account")
	require.Eventually(t, func() bool { return strings.Contains(b.get("overview").Body.String(), `"history":{`) },
		time.Minute, 10*time.Millisecond)
	for _, path := range []string{"overview", "queue?name=orders"} {
		require.NotContains(t, b.get(path).Body.String(), "backend-", "hosts are the operators' affair")
	}
	f.served = metadata.Served{{Done: 1, Failed: 3}, {Failed: 1}}
	f.felt = health.RequestFailure{Share: health.ShareAll, Cause: "no room"}.Problem(health.SendsFail, "111122223333/q")
	c.looks.forget()
	require.Contains(t, b.get("overview").Body.String(), `"text":"Requests fail"`, "other numbers are of all accounts")
	require.Contains(t, b.get("user?name=bob").Body.String(), "Statement")
	require.Equal(t, http.StatusNotFound, b.get("user?name=eve").Code)

	delete(known, "ROOT")
	require.Equal(t, http.StatusUnauthorized, b.get("queues").Code, "the key was deleted")
}

// TestUsersSeeWhatPoliciesAllow asks for every resource as a user who may see the numbers of one queue, and no
// messages.
func TestUsersSeeWhatPoliciesAllow(t *testing.T) {
	f := newFake(time.Now)
	c := newConsole(t, f, Config{})
	c.Keys = keys{"USER": auth.NewKey("USER", "s", fakeAccount, "bob")}
	owner, err := c.Keys.(keys)["USER"].VerifySecret("s")
	require.NoError(t, err)
	f.permits = func(action, queue string) bool { return action == "GetQueueAttributes" && queue == "orders" }
	b := &browser{t: t, console: c, cookie: &http.Cookie{Name: cookieName, Value: c.cookieOf(&session{principal: owner})}}
	for i := range listMax + 1 { // which sort first, and are not bob's
		name := fmt.Sprint("a", i)
		f.queues[name] = &fakeQueue{record: &catalog.Queue{ID: uint64(5000 + i), Account: fakeAccount, Name: name}}
	}
	var list struct{ Rows []queueView }
	require.NoError(t, json.Unmarshal(b.get("queues").Body.Bytes(), &list))
	require.Len(t, list.Rows, 1)
	require.Equal(t, "orders", list.Rows[0].Name)
	f.events = append(f.events, &catalog.Event{TimeMs: time.Now().UnixMilli(), Name: "PurgeQueue",
		Queue: "orders", Actor: catalog.Actor{Operator: "carol"}})
	seen := b.get("queue?name=orders")
	require.Equal(t, http.StatusOK, seen.Code)
	require.NotContains(t, seen.Body.String(), "carol", "the audit trail is for the account itself")
	for name := range resources {
		if name != "me" && name != "queues" && name != "queue" {
			require.Equal(t, http.StatusForbidden, b.get(name+"?name=orders&id=1").Code, name)
		}
		if name != "me" && name != "queues" {
			require.Equal(t, http.StatusForbidden, b.get(name+"?name=thumbnails&id=1").Code, name)
		}
	}
	require.Equal(t, http.StatusForbidden, b.send(newPost("RestoreQueue", `{"QueueName":"orders"}`)).Code)

	f.permits = nil
	require.Equal(t, http.StatusOK, b.get("messages?name=orders").Code)
}

// The file has the messages as "chasqui export" writes them, and a search finds those that were sent since a time.
func TestMessagesAreSavedAsAFile(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	all := f.queues["orders"].messages
	middle := all[len(all)/2].SentMs
	wanted := 0
	for i := range all {
		if all[i].SentMs >= middle {
			wanted++
		}
	}
	lines := func(path string) (list []peek.Message) {
		answer := b.get(path)
		require.Equal(t, http.StatusOK, answer.Code)
		decoder := json.NewDecoder(answer.Body)
		for decoder.More() {
			var m peek.Message
			require.NoError(t, decoder.Decode(&m))
			list = append(list, m)
		}
		return list
	}
	saved := lines("file?name=orders")
	require.Len(t, saved, len(all))
	require.Equal(t, all[0].Body, []byte(saved[0].Body))
	require.Empty(t, saved[0].ReceiptHandle)
	since := fmt.Sprintf("since=%d", middle)
	require.Len(t, lines("file?name=orders&"+since), wanted)
	require.Greater(t, len(all), wanted)
	require.Less(t, len(lines("file?name=orders&text=order%3D70500&")), 2)
	var found struct{ Messages []messageView }
	require.NoError(t, json.Unmarshal(b.get("messages?name=orders&most=1000&"+since+"&after=300").Body.Bytes(), &found))
	require.NotEmpty(t, found.Messages)
	for _, m := range found.Messages {
		require.GreaterOrEqual(t, m.Sent, middle)
	}
	require.Equal(t, http.StatusBadRequest, b.get("file?name=orders&since=noon").Code)
	f.permits = func(action, _ string) bool { return action == "GetQueueAttributes" }
	owner, err := auth.NewKey("USER", "s", fakeAccount, "bob").VerifySecret("s")
	require.NoError(t, err)
	b.console.config.Open, b.console.Keys = false, keys{"USER": auth.NewKey("USER", "s", fakeAccount, "bob")}
	b.cookie = &http.Cookie{Name: cookieName, Value: b.console.cookieOf(&session{principal: owner})}
	require.Equal(t, http.StatusForbidden, b.get("file?name=orders").Code)
}

func TestALoginHoldsAtEveryFrontend(t *testing.T) {
	secret := []byte("secret")
	known := keys{"USER": auth.NewKey("USER", "s", fakeAccount, "bob")}
	at := func(config Config) *Console {
		c := newConsole(t, newFake(time.Now), config)
		c.Keys = known
		return c
	}
	first, second := at(Config{Secrets: [][]byte{secret}}), at(Config{Secrets: [][]byte{[]byte("newer"), secret}})
	me := func(c *Console, cookie string) int {
		return (&browser{t, c, &http.Cookie{Name: cookieName, Value: cookie}}).get("me").Code
	}
	_, token, _ := strings.Cut(Link(secret, "", "alice", true, time.Now(), first.host.Random), "#login=")
	b := &browser{t: t, console: first}
	require.Equal(t, http.StatusOK, b.send(newPost("login", `{"token":"`+token+`"}`)).Code)
	cookie := b.cookie.Value
	b.console = second
	require.Contains(t, b.get("me").Body.String(), "alice")
	require.Contains(t, b.send(newPost("SendMessage", `{}`)).Body.String(), "ReadOnly")
	require.Equal(t, http.StatusUnauthorized, b.send(newPost("login", `{"token":"`+cookie+`"}`)).Code, "it is no link")
	require.Equal(t, http.StatusUnauthorized, me(first, token), "a link is no cookie")
	require.Equal(t, http.StatusUnauthorized, me(first, "A"+cookie[1:]))
	require.Equal(t, http.StatusUnauthorized, me(at(Config{Secrets: [][]byte{[]byte("other")}}), cookie))
	require.Equal(t, http.StatusUnauthorized,
		me(at(Config{Secrets: [][]byte{secret}, Login: &Login{Operators: []string{"groups=fewer"}}}), cookie))
	ticket, ok := first.ticketOf(&http.Request{Header: http.Header{"Cookie": {cookieName + "=" + cookie}}})
	require.True(t, ok)
	require.True(t, first.Logouts.Ended(ticket.Login, time.Now().Add(sessionKeep)))

	customer := first.cookieOf(&session{principal: known["USER"].Principal()})
	require.Equal(t, http.StatusOK, b.send(newPost("logout", "{}")).Code)
	first.Logouts.Add(second.Logouts.Latest()...) // as heartbeats do
	require.Equal(t, http.StatusUnauthorized, me(first, cookie))
	require.Equal(t, http.StatusOK, me(second, customer))
	known["USER"] = auth.NewKey("USER", "s", fakeAccount, "")
	require.Equal(t, http.StatusUnauthorized, me(second, customer), "the key is somebody else's now")
	delete(known, "USER")
	require.Equal(t, http.StatusUnauthorized, me(second, customer))
}

func TestAReadOnlyLinkChangesNothing(t *testing.T) {
	secret := []byte("secret")
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{secret}})}
	link := Link(secret, "http://localhost", "alice", true, time.Now(), b.console.host.Random)
	_, token, _ := strings.Cut(link, "#login=")
	require.Equal(t, http.StatusOK, b.send(newPost("login", `{"token":"`+token+`"}`)).Code)
	require.Equal(t, http.StatusOK, b.get("hosts").Code)
	for action := range actions {
		require.Contains(t, b.send(newPost(action, `{}`)).Body.String(), "ReadOnly", action)
	}
	require.Contains(t, b.send(newPost("RestoreQueue", `{}`)).Body.String(), "ReadOnly")
	b.cookie = nil
	for _, other := range []string{strings.Replace(token, readOnlyMark, "", 1), token + "."} {
		require.Equal(t, http.StatusUnauthorized, b.send(newPost("login", `{"token":"`+other+`"}`)).Code, "a forged link")
	}
}

// A login that fails is seen by those who run the installation, and by the owner of the access key. What was typed is
// not shown.
func TestRefusedLoginsAreRemembered(t *testing.T) {
	c := newConsole(t, newFake(time.Now), Config{Secrets: [][]byte{[]byte("secret")}})
	key := auth.NewKey("ROOT", "s", "111122223333", "")
	c.Keys = keys{"ROOT": key}
	b := &browser{t: t, console: c}
	for range 3 {
		require.Equal(t, http.StatusUnauthorized, b.send(newPost("login", `{"token":"typed.secret.here"}`)).Code)
	}
	c.attempts.note(attempt{address: "10.0.0.1", key: "ROOT", account: "111122223333", reason: "no"}, time.Now())
	for i := range 2 * attemptsMax {
		c.attempts.note(attempt{address: "10.0.0.2", reason: "flood"}, time.Now())
		require.LessOrEqual(t, len(c.attempts.events("", true)), 3, i)
	}
	all := c.attempts.events("", true)
	require.Equal(t, []string{"Login rejected 3 times", "Login rejected", "Login rejected 400 times"},
		[]string{all[0].What, all[1].What, all[2].What})
	require.NotContains(t, fmt.Sprint(all), "typed")
	own := c.attempts.events("111122223333", false)
	require.Len(t, own, 1)
	require.Equal(t, "ROOT", own[0].Who)
	require.Empty(t, c.attempts.events("000000000000", false))
}

// The queues may take long to count, or a slot may have no leader. What is wrong with the hosts comes at once all the
// same.
func TestCountingHoldsUpNothing(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	slow := make(chan struct{})
	b.console.Queues = slowQueues{f, slow}
	var overview struct {
		Missing  string
		Queues   int
		Problems []problemView
	}
	look := func() {
		t.Helper()
		overview.Queues = 0
		w := b.get("overview")
		require.Equal(t, http.StatusOK, w.Code)
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &overview))
		require.Contains(t, w.Body.String(), "backend-1")
		require.Empty(t, overview.Problems)
	}
	look()
	require.Equal(t, errCounting.Message, overview.Missing)
	close(slow)
	require.Eventually(t, func() bool { look(); return overview.Queues == 10 && overview.Missing == "" },
		time.Minute, 50*time.Millisecond)
}

// Old numbers are not shown as if they were new. That is no error, for customers neither.
func TestOldNumbersAreNotShown(t *testing.T) {
	c, now := newConsole(t, newFake(time.Now), Config{}), time.Now()
	owner, err := auth.NewKey("ROOT", "s", fakeAccount, "").VerifySecret("s")
	require.NoError(t, err)
	old := &numbers{Counted: now.Add(-2 * numbersValid).UnixMilli()}
	c.tallies.keep(fakeAccount+" "+fakeAccount+" ", &tally{found: old, next: now.Add(time.Hour)})
	found, err := c.overview(&pageRequest{r: httptest.NewRequest(http.MethodGet, "/", nil),
		session: &session{principal: owner}, now: now})
	require.NoError(t, err)
	verdict := verdictView{Text: "The queues have not been examined yet"}
	require.Equal(t, &overviewView{Now: now.UnixMilli(), Verdict: verdict,
		Problems: []problemView{}, Missing: errCounting.Message}, found)
}

func TestAnAccountHasItsOwnNumberOfQueues(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true})}
	for path, want := range map[string]int{"overview": 10, "overview?account=" + fakeAccount: 8} { // two were never used
		var overview numbers
		require.NoError(t, json.Unmarshal(b.get(path).Body.Bytes(), &overview))
		require.Equal(t, want, overview.Queues, path)
	}
}

func TestOneMoreAccountCostsTheNumbersOfOneOther(t *testing.T) {
	now, all := time.Now(), tallies{}
	for i := range talliesMax + 1 {
		all.keep(strconv.Itoa(i), &tally{next: now.Add(time.Duration(i%talliesMax) * time.Second)})
	}
	require.Len(t, all.all, talliesMax)
	require.NotContains(t, all.all, "0")
}

// slowQueues answers when ready is closed.
type slowQueues struct {
	Queues
	ready chan struct{}
}

func (s slowQueues) TopQueues(ctx context.Context, slots []uint16, selection partitions.Selection, by queue.Column,
	most int) ([]partitions.QueueStats, queue.Sum, error) {
	<-s.ready
	return s.Queues.TopQueues(ctx, slots, selection, by, most)
}

func TestViewersShareAnswers(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	for i := range 10 {
		require.Equal(t, http.StatusOK, b.get(fmt.Sprintf("queues?filter=or&unknown=%d", i)).Code)
	}
	require.Equal(t, 1, f.asked["statistics"])
	b.send(newPost("TagQueue", `{"QueueUrl":"/000000000000/orders","Tags":{"a":"b"}}`))
	b.get("queues?filter=or")
	require.Equal(t, 2, f.asked["statistics"], "after a change everybody sees it at once")
}

// To ask for a move task writes an entry to a log, so looking must not do it again and again.
func TestEndedTasksAreAskedForOnce(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	task := func() string {
		t.Helper()
		b.console.looks.forget()
		w := b.get("deadletters")
		require.Equal(t, http.StatusOK, w.Code)
		return w.Body.String()
	}
	task()
	require.Zero(t, f.asked["ListMessageMoveTasks"], "there is none")
	b.send(newPost("StartMessageMoveTask", `{"SourceArn":"`+f.arn("orders-dead")+`"}`))
	for i := range 3 {
		require.Contains(t, task(), "RUNNING")
		require.Equal(t, i+1, f.asked["ListMessageMoveTasks"])
	}
	f.queues["orders-dead"].task["Status"] = "COMPLETED"
	for range 3 {
		require.Contains(t, task(), "COMPLETED")
		require.Equal(t, 4, f.asked["ListMessageMoveTasks"])
	}
	for id, ended := range b.console.tasks.all {
		ended.until = ended.until.Add(-taskKeep)
		b.console.tasks.all[id] = ended
	}
	task()
	require.Equal(t, 5, f.asked["ListMessageMoveTasks"], "its last messages may have arrived since")
}

// Dead letters wait longest of all, and have a list of their own.
func TestDeadLettersHideNoQueueThatWaits(t *testing.T) {
	f := newFake(time.Now)
	for i := range 2 * rowsShown {
		source, dead := *f.queues["invoices"].record, *f.queues["orders-dead"].record
		source.Name, dead.Name = fmt.Sprintf("source-%d", i), fmt.Sprintf("source-%d-dead", i)
		source.ID, dead.ID = uint64(100+2*i), uint64(101+2*i)
		source.Attributes.RedrivePolicy = `{"deadLetterTargetArn":"` + f.arn(dead.Name) + `"}`
		f.queues[source.Name] = &fakeQueue{record: &source}
		f.queues[dead.Name] = &fakeQueue{record: &dead, messages: fakeMessages(dead.Name, 1, f.began.Add(-time.Hour))}
	}
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	var overview numbers
	require.NoError(t, json.Unmarshal(b.get("overview").Body.Bytes(), &overview))
	require.Len(t, overview.DeadLetters, rowsShown)
	require.NotEmpty(t, overview.Oldest)
	require.Equal(t, "emails", overview.Oldest[0].Name)
	for name, q := range f.queues {
		if strings.HasSuffix(name, "-dead") {
			q.messages = append(q.messages, fakeMessages(name, 700, f.began)...)
		}
	}
	b.console.tallies = tallies{}
	before := overview.Totals.Visible
	require.NoError(t, json.Unmarshal(b.get("overview").Body.Bytes(), &overview))
	require.InDelta(t, before, overview.Totals.Visible, 500, "dead letters do not wait for consumers")
}

// Customers choose what they ask, so answers must not pile up.
func TestFewAnswersAreKept(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true})}
	kept := &b.console.looks
	for _, path := range []string{"messages?name=orders", "causes?name=orders-dead",
		"message?name=orders&address=" + peek.Address{Seq: 5}.String()} {
		require.Equal(t, http.StatusOK, b.get(path).Code)
		require.Empty(t, kept.all, "bodies of messages")
	}
	for i := range 3 * looksMax {
		require.Equal(t, http.StatusOK, b.get(fmt.Sprintf("queues?filter=%d", i)).Code)
		require.LessOrEqual(t, len(kept.all), looksMax)
	}
	kept.leave(kept.of(lookKey{}, time.Now().Add(time.Minute)))
	require.Len(t, kept.all, 1, "the others are too old")
}

// A new system has a queue that was never used. A list that is null would stop the page.
func TestTheFirstQueueIsShown(t *testing.T) {
	f := newFake(time.Now)
	f.queues = map[string]*fakeQueue{"nightly-reports": f.queues["nightly-reports"]}
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	overview := b.get("overview").Body.String()
	require.Contains(t, overview, `"oldest":[]`)
	require.NotContains(t, overview, "null")
}

// What died last night is not hidden behind what died last week.
func TestTheLatestDeadLettersAreCompared(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true})}
	for name, want := range map[string][]any{"orders": {700, 201, true}, "orders-dead": {37, 1, false}} {
		var answer struct {
			Messages []messageView
			More     bool
		}
		require.NoError(t, json.Unmarshal(b.get("causes?name="+name).Body.Bytes(), &answer))
		first, last := answer.Messages[0].Address, answer.Messages[len(answer.Messages)-1].Address
		require.Equal(t, want, []any{int(first.Seq), int(last.Seq), answer.More})
	}
}

// A stream brings new data each second, and says what is wrong without an end.
func TestStream(t *testing.T) {
	f := newFake(time.Now)
	server := httptest.NewServer(newConsole(t, f, Config{Open: true}))
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+"/console/api/hosts", nil)
	require.NoError(t, err)
	r.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer response.Body.Close()
	var text []byte
	for !bytes.Contains(text, []byte("event: trouble")) {
		part := make([]byte, 64<<10)
		n, err := response.Body.Read(part)
		require.NoError(t, err)
		if text = append(text, part[:n]...); bytes.Contains(text, []byte("\n\n")) {
			f.mu.Lock()
			f.away = true
			f.mu.Unlock()
		}
	}
	require.True(t, bytes.HasPrefix(text, []byte("data: {")))
}

func TestTheNewsSayWhatBecameOfASilentHost(t *testing.T) {
	now := time.Now()
	f := newFake(func() time.Time { return now })
	var w watcher
	look := func(after time.Duration) *installation {
		now = now.Add(after)
		status, err := f.Status(t.Context())
		require.NoError(t, err)
		return w.observe(status, now)
	}
	require.Empty(t, look(0).News)
	f.kill("backend-1", true)
	require.Equal(t,
		"backend-1 is unreachable; slot-0, slot-3, slot-6 still without a leader.", look(1200*time.Millisecond).News)
	require.Equal(t, hostSilent, look(0).Hosts[0].State)
	require.Equal(t, "backend-1 is unreachable; slot-0, slot-3, slot-6 failed over after 2.2 s.", look(time.Second).News)
	f.kill("backend-1", false)
	require.Equal(t, "backend-1 is back after 3.2 s; slot-0, slot-3, slot-6 failed over.", look(time.Second).News)
	require.Empty(t, look(2*newsKeep).News)
	f.kill("metadata-3", true)
	require.Equal(t, "metadata-3 is unreachable.", look(1200*time.Millisecond).News)
	status, err := f.Status(t.Context())
	require.NoError(t, err)
	status.Members = status.Members[:2]
	require.Empty(t, w.observe(status, now).News, "the host was removed")
	require.NotEmpty(t, w.events())
}

// A machine of "chasqui serve" has all roles in one process, and so one life.
func TestAMachineWithAllRolesIsOneHost(t *testing.T) {
	now := time.Now()
	f := newFake(func() time.Time { return now })
	var w watcher
	look := func(after time.Duration, change func(*metadata.Status)) *installation {
		now = now.Add(after)
		status, err := f.Status(t.Context())
		require.NoError(t, err)
		status.Edge, status.Members, status.Backends, status.Slots = status.Edge[:2], status.Members[:1],
			status.Backends[:1], nil
		status.Edge[0].ID, status.Edge[1].ID, status.Members[0].ID, status.Backends[0].Host.ID = "a.example", "a.example",
			"a.example", "a.example"
		change(status)
		return w.observe(status, now)
	}
	for range 3 {
		require.Empty(t, look(time.Second, func(*metadata.Status) {}).News)
	}
	require.Empty(t, w.events())
	silent := func(s *metadata.Status) { s.Backends[0].AgeMs = 1200 }
	require.Equal(t, "a.example is unreachable; catalog still without a leader.", look(time.Second, silent).News)
	require.Equal(t, "a.example is unreachable; catalog still without a leader.", look(time.Second, silent).News)
	require.Contains(t, look(time.Second, func(s *metadata.Status) {
		s.Backends[0].State, s.Edge[0].Draining, s.Edge[0].Connections = catalog.Drained, true, 3
	}).News, "a.example is back")
	require.Len(t, w.events(), 2)
	require.Equal(t, "drained; safe to stop", w.observe(drainedStatus(t, f), now).Hosts[0].Detail)
}

func drainedStatus(t *testing.T, f *fake) *metadata.Status {
	status, err := f.Status(t.Context())
	require.NoError(t, err)
	status.Backends[0].State = catalog.Drained
	return status
}

func TestPresentRates(t *testing.T) {
	var s series
	at := func(second int, sent uint64) sample { return sample{ms: int64(second) * 1000, sent: sent} }
	require.False(t, s.add(at(0, 5)).now().Measured)
	for second := range 1000 {
		s = s.add(at(second, uint64(10*second)))
		require.LessOrEqual(t, len(s.samples), 7)
	}
	require.InDelta(t, 10, s.now().Sent, 0.001)
	s = s.add(at(1010, 1)).add(at(1020, 101))
	require.InDelta(t, 10, s.now().Sent, 0.001, "another queue has the name")
}

// Both ends of a graph fit what hosts know, and a time of which none knows anything is a gap.
func TestGraphsShowWhatHostsRemember(t *testing.T) {
	f := newFake(time.Now)
	c := newConsole(t, f, Config{Open: true})
	began := time.UnixMilli(1_800_000_000_000)
	q := &pageRequest{r: httptest.NewRequest("GET", "/", nil), session: &session{}, values: url.Values{"range": {"10m"}},
		now: began.Add(time.Second)}
	f.past = func(asked *backend.ActivityRequest) (*backend.Activity, error) {
		require.Equal(t, began.Add(10*time.Second-10*time.Minute).UnixMilli(), asked.FromMs)
		past := &backend.Activity{Coverage: make([]time.Duration, asked.Steps),
			Queues: map[uint64]*backend.QueueActivity{7: {Changes: make([]queue.Change, asked.Steps)}}}
		past.Down = map[string][]bool{"backend-1": make([]bool, asked.Steps)}
		for _, step := range []int{50, 51, 55, 56, 57} {
			past.Coverage[step], past.Queues[7].Changes[step] = 10*time.Second, queue.Change{Sent: 30, Received: 10,
				Visible: 20, Messages: 20}
		}
		past.Down["backend-1"][52], past.Down["backend-1"][53], past.Down["backend-1"][54] = true, true, true
		return past, nil
	}
	values := func(line []*float64) (text string) {
		for _, value := range line {
			if value == nil {
				text += "- "
			} else {
				text += fmt.Sprint(*value, " ")
			}
		}
		return text
	}
	g := c.graphOf(q, []uint16{0}, &graphed{queue: 7, visible: 100})
	require.Equal(t, []string{"3 3 - - - 3 3 3 ", "1 1 - - - 1 1 1 ", "20 40 - - - 60 80 100 "},
		[]string{values(g.Sent), values(g.Received), values(g.Visible)})
	require.Equal(t, []mark{{2, began.Add(-70 * time.Second).UnixMilli(), "backend-1 has no history for about 30 s"}},
		g.Marks)

	created := began.Add(-35 * time.Second).UnixMilli() // in step 55
	g = c.graphOf(q, []uint16{0}, &graphed{queue: 7, createdMs: created, visible: 100})
	require.Equal(t, "60 80 100 ", values(g.Visible), "there is no time before the creation")

	f.past = func(asked *backend.ActivityRequest) (*backend.Activity, error) {
		changes, id := []queue.Change{{Sent: 30, Visible: 30}, {Sent: 20, Visible: 29}}, uint64(0)
		if asked.Queues != nil {
			changes, id = []queue.Change{{Visible: 30}, {Sent: 10, Visible: 9}}, asked.Queues[0]
		}
		return &backend.Activity{Coverage: []time.Duration{10 * time.Second, 10 * time.Second},
			Queues: map[uint64]*backend.QueueActivity{id: {Changes: changes}}}, nil
	}
	g = c.graphOf(q, []uint16{0}, &graphed{account: "1", without: []uint64{9}, visible: 25})
	require.Equal(t, []string{"3 1 ", "5 25 "}, []string{values(g.Sent), values(g.Visible)})

	f.past = func(*backend.ActivityRequest) (*backend.Activity, error) {
		changes := []queue.Change{{Sent: 60, Visible: 1}, {Sent: 10, Visible: 1}}
		return &backend.Activity{Coverage: []time.Duration{10 * time.Second, time.Second},
			Queues: map[uint64]*backend.QueueActivity{7: {Changes: changes}}}, nil
	}
	q.values.Set("range", "6h")
	g = c.graphOf(q, []uint16{0}, &graphed{queue: 7, visible: 2})
	require.Equal(t, []string{"6 6.36 ", "1 2 "}, []string{values(g.Sent), values(g.Visible)},
		"a step that has just begun says little")

	f.past = func(*backend.ActivityRequest) (*backend.Activity, error) {
		return nil, errors.New("hosts of an earlier version")
	}
	q.values.Set("range", "1h")
	require.NotEmpty(t, c.graphOf(q, []uint16{0}, &graphed{queue: 7, visible: 100}).Missing)
}

// Customers see that the service changed something, and not who runs it where.
func TestCustomersSeeNoOperatorsInTheActivity(t *testing.T) {
	customer := &session{principal: auth.Owner(fakeAccount)}
	for _, actor := range []catalog.Actor{{Operator: "root@vm", Address: "10.0.0.1", Host: "frontend-1", RequestID: "r"},
		{Operator: "root@vm", Host: "metadata-1"}, {Host: "frontend-1"}} {
		e := &catalog.Event{Name: "CreateUser", Actor: actor}
		require.NotRegexp(t, "vm|10.0|frontend|metadata", fmt.Sprint(eventFor(customer, e)))
		require.Regexp(t, "vm|frontend", fmt.Sprint(eventFor(&session{}, e)))
	}
	e := &catalog.Event{Actor: catalog.Actor{ARN: "arn:aws:iam::1:root", Address: "10.0.0.1", RequestID: "r"}}
	require.Equal(t, eventOf(e), eventFor(customer, e))
}

// A customer sees the notices about its own programs. Only the root of an account sees those of other users.
func TestCustomersSeeTheirOwnNotices(t *testing.T) {
	const annSends, annaSends = "1/user/ann SendMessage q", "1/user/anna SendMessage q"
	seenBy := func(p auth.Principal) (seen []string) {
		d := diagnosis.New(time.Now(), nil)
		d.AddProblems("f", health.Problem{Code: health.DiskFull, Subject: "1/orders"},
			health.Problem{Code: health.DeliveryWaits, Subject: "arn:aws:sns:r:1:t:s", Text: "backend-1 is away"})
		for _, subject := range []string{annSends, annaSends, "2/root SendMessage q"} {
			d.AddProblems("f", health.Problem{Code: health.ClientDenied, Subject: subject, Text: subject})
		}
		d.RestrictTo(customerOf(p))
		for _, f := range d.Findings() {
			seen = append(seen, f.Text)
		}
		return seen
	}
	ann, err := auth.NewKey("ANN", "secret", "1", "ann").VerifySecret("secret")
	require.NoError(t, err)
	require.Equal(t, []string{annSends, "messages are waiting for delivery"}, seenBy(ann))
	require.Equal(t, []string{annSends, annaSends, "messages are waiting for delivery"}, seenBy(auth.Owner("1")))
}

// The page of the playground may run WebAssembly, and the pages of the console may not.
func TestThePlaygroundIsServedIfItWasMade(t *testing.T) {
	b := &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true})}
	require.Contains(t, b.get("me").Body.String(), `"playground":false`)

	made := fstest.MapFS{"index.html": {Data: []byte("break it")}}
	b = &browser{t: t, console: newConsole(t, newFake(time.Now), Config{Open: true, Playground: made})}
	require.Contains(t, b.get("me").Body.String(), `"playground":true`)
	page := b.send(httptest.NewRequest(http.MethodGet, "http://localhost:9325/console/playground/", nil))
	require.Equal(t, "break it", page.Body.String())
	require.Contains(t, page.Header().Get("Content-Security-Policy"), "wasm-unsafe-eval")
	require.NotContains(t, b.get("me").Header().Get("Content-Security-Policy"), "unsafe")
}

// The page of a topic says why a queue gets nothing. The name of a topic must be typed before the topic is deleted.
func TestTopics(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true, Region: "us-east-1"})}
	var list struct{ Rows []topicView }
	require.NoError(t, json.Unmarshal(b.get("topics").Body.Bytes(), &list))
	require.Equal(t, []topicView{
		{Account: fakeAccount, Name: "orders", Subscriptions: 4, Published: 2.011, Waiting: 18},
		{Account: fakeAccount, Name: "payments.fifo", Published: 2.016},
	}, list.Rows)
	var topic struct{ Subscriptions []subscriptionView }
	require.NoError(t, json.Unmarshal(b.get("topic?name=orders").Body.Bytes(), &topic))
	require.Equal(t, []string{"", "the queue does not exist", "", ""}, []string{
		topic.Subscriptions[0].Problem, topic.Subscriptions[1].Problem, topic.Subscriptions[2].Problem,
		topic.Subscriptions[3].Problem,
	})
	b.console.TopicMaySend = func(*catalog.Queue, sns.ARN) bool { return false }
	require.NoError(t, json.Unmarshal(b.get("topic?name=orders&account=1").Body.Bytes(), &topic))
	require.Equal(t, "the queue's policy does not allow the topic to send", topic.Subscriptions[0].Problem)
	require.Equal(t, http.StatusNotFound, b.get("topic?name=none").Code)

	r := newPost("DeleteTopic", "TopicArn=arn:aws:sns:us-east-1:"+fakeAccount+":orders")
	r.Header.Set("Chasqui-Confirm", "rders")
	require.Equal(t, http.StatusBadRequest, b.send(r).Code)
}

func TestTheNameOfAGroupNeedsTheRightToReceive(t *testing.T) {
	for _, mayReceive := range []bool{true, false} {
		f := newFake(time.Now)
		f.stuck = queue.Message{Group: "patient-7", Receive: 9, FirstReceiveMs: 1}
		f.past = func(asked *backend.ActivityRequest) (*backend.Activity, error) {
			return &backend.Activity{Coverage: slices.Repeat([]time.Duration{asked.Step}, asked.Steps),
				Queues: map[uint64]*backend.QueueActivity{f.queues["payments.fifo"].record.ID: {
					Changes: slices.Repeat([]queue.Change{{Received: 9, Deleted: 1}}, asked.Steps)}}}, nil
		}
		f.permits = func(action, _ string) bool { return mayReceive || action == "GetQueueAttributes" }
		c, key := newConsole(t, f, Config{}), auth.NewKey("USER", "s", fakeAccount, "bob")
		c.Keys = keys{"USER": key}
		bob, err := key.VerifySecret("s")
		require.NoError(t, err)
		b := &browser{t: t, console: c, cookie: &http.Cookie{Name: cookieName, Value: c.cookieOf(&session{principal: bob})}}
		for _, path := range []string{"queues", "queue?whole=1&name=payments.fifo"} {
			page := b.get(path).Body.String()
			require.Contains(t, page, "has been blocked")
			require.Equal(t, mayReceive, strings.Contains(page, "patient-7"), path)
		}
	}
}
