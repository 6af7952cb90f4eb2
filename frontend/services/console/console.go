package console

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"

	"chasqui/frontend"
	"chasqui/frontend/auth"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/console/page"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/webpage"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/jsonlists"
)

//go:embed files
var embedded embed.FS

// Path is where the console begins. A Console must get all requests below it.
const Path = "/console/"

// Config is the configuration of a Console.
type Config struct {
	// Open lets everybody in without a login. It is for a system that only this machine reaches, and that requires no
	// keys. Requests are then served only under a name of this machine, or any web page could use the console.
	Open bool
	// Remote serves an open console to other machines too, for a system whose API serves everybody. Hosts are the names
	// that browsers may then use, besides those that nobody can register.
	Remote bool
	Hosts  webpage.Hosts
	// NeedsTLS redirects browsers on other machines from plain HTTP to HTTPS at the same address.
	NeedsTLS bool
	// Secrets authenticate login links (see Link) and cookies. The first one signs. Without any there are no links.
	Secrets [][]byte
	// Login is where operators can log in besides, or nil. It needs Secrets.
	Login *Login
	// Account is the account of visitors who have none of their own.
	Account string
	// Region is the region of the queues, and Endpoint the scheme and host with which their URLs begin.
	Region, Endpoint string
	// Playground has the page in which people break a cluster that runs in their browser. Without it there is no link
	// to that.
	Playground fs.FS
}

// API has the actions of SQS and SNS. *frontend.Server is one.
type API interface {
	Visit(r *http.Request, v *frontend.Visitor, name string, body []byte) (status int, answer []byte)
	// Permit returns an error unless policies let a visitor carry out an action on a queue.
	Permit(r *http.Request, v *frontend.Visitor, action string, record *catalog.Queue) error
	// Served says what clients got from this frontend in the last seconds.
	Served() metadata.Served
}

// Cluster knows the hosts, the queues and their changes. *metadata.Client is one.
type Cluster interface {
	Status(ctx context.Context) (*metadata.Status, error)
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	ListSources(ctx context.Context, account, deadLetter, after string, limit int) (names []string, next string, err error)
	RestorableQueues(ctx context.Context, account, prefix string) ([]metadata.DeletedQueue, error)
	RestoreQueue(ctx context.Context, account, name string, queueID uint64) (*catalog.Queue, error)
	Events(ctx context.Context, account string, after metadata.EventCursor) (events []*catalog.Event,
		next metadata.EventCursor, err error)
}

// Records finds the records of queues, which may be some seconds old. *metadata.Cache is one.
type Records interface {
	Queue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Slots returns the numbers of all slots.
	Slots() []uint16
}

// Keys finds access keys. *identities.Set is one.
type Keys interface {
	Key(id string) (*auth.Key, error)
	// Find returns the record of a user, nil if there is none. Error: metadata.ErrUnavailable.
	Find(ctx context.Context, account, user string) (*catalog.Identity, error)
	// Accounts returns all accounts.
	Accounts() []string
}

// LogoutStore keeps the logouts of all frontends. *metadata.LogoutStore is one. Its methods wait for a second at most.
type LogoutStore interface {
	// Sync stores the logouts that this frontend knows, and adds the stored ones to them. It fails if no host responds.
	Sync(ctx context.Context) error
	// CatchUp is Sync if this frontend may have missed logouts, as after its start.
	CatchUp(ctx context.Context)
}

// Sources is everything that a Console shows and acts on.
type Sources struct {
	API      API
	Cluster  Cluster
	Records  Records
	Queues   Queues
	Messages Messages
	Lives    Lives
	// Keys is nil if logins with access keys are disabled.
	Keys Keys
	// TopicMaySend reports whether the policy of a queue lets a topic send. It is nil if policies are not checked.
	TopicMaySend func(to *catalog.Queue, topic sns.ARN) bool
	// Logouts has those of other frontends too. It is nil if there are no others.
	Logouts *metadata.Logouts
	// LogoutStore keeps Logouts through restarts. It is nil if nothing does.
	LogoutStore LogoutStore
	// Exam returns the report of the exam that consumers sit. It is nil but for "chasqui exam".
	Exam func() string
}

// Console answers the requests of browsers. Its methods may be called concurrently.
type Console struct {
	host   node.Host
	config Config
	Sources
	files    fs.FS
	mux      *http.ServeMux
	tickets  [][]byte // their secrets
	looked   looked
	looks    looks
	labels   labels
	memory   memory
	watcher  watcher
	tallies  tallies
	tasks    tasks
	trails   trails
	attempts attempts
	pasts    pasts
	streams  chan struct{} // has a place for each stream that may be open
}

// playgroundPath is where the playground is. Its page is one file, and runs WebAssembly.
const (
	playgroundPath   = Path + "playground/"
	playgroundPolicy = "default-src 'self' 'unsafe-inline' 'wasm-unsafe-eval'; img-src data:; frame-ancestors 'none'; " +
		"base-uri 'none'"
)

// New returns a Console.
func New(host node.Host, config Config, sources Sources) (*Console, error) {
	files, err := fs.Sub(embedded, "files")
	if err != nil {
		return nil, err
	}
	c := &Console{host: host, config: config, Sources: sources, files: files, mux: http.NewServeMux(),
		tickets: ticketSecrets(&config, host.Random), streams: make(chan struct{}, streamsMax)}
	if c.Logouts == nil {
		c.Logouts = new(metadata.Logouts)
	}
	c.mux.HandleFunc("GET "+Path, c.servePage)
	c.mux.Handle("GET "+Path+"page/", http.StripPrefix(Path+"page", http.FileServerFS(page.Files)))
	if config.Playground != nil {
		playground := http.StripPrefix(playgroundPath, http.FileServerFS(config.Playground))
		c.mux.HandleFunc("GET "+playgroundPath, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", playgroundPolicy)
			playground.ServeHTTP(w, r)
		})
	}
	if config.Login != nil {
		c.mux.HandleFunc("GET "+loginPath, c.beginLogin)
		c.mux.HandleFunc("GET "+callbackPath, c.endLogin)
	}
	c.mux.HandleFunc("GET "+Path+"api/{resource}", c.serveResource)
	c.mux.HandleFunc("GET "+Path+"api/file", c.serveFile)
	c.mux.HandleFunc("POST "+Path+"api/{action}", c.serveAction)
	return c, nil
}

// ServeHTTP answers one request.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy",
		"default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("Cache-Control", "no-cache")
	if c.admit(w, r) {
		c.mux.ServeHTTP(w, r)
	}
}

// servePage answers with a file, or with the page that finds out from its address what to show.
func (c *Console) servePage(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, Path)
	if info, err := fs.Stat(c.files, name); err != nil || info.IsDir() {
		name = "index.html"
	}
	http.ServeFileFS(w, r, c.files, name)
}

// refusal is an error that people read.
type refusal struct {
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Error returns the message.
func (r *refusal) Error() string { return r.Message }

var (
	errNotAllowed = &refusal{
		http.StatusForbidden, "NotAllowed", "Only operators of this installation can see this page.",
	}
	errReadOnly   = &refusal{http.StatusForbidden, "ReadOnly", "You logged in with a read-only link."}
	errForeign    = &refusal{http.StatusForbidden, "ForeignPage", "The request does not come from a page of this console."}
	errNoResource = &refusal{http.StatusNotFound, "NotFound",
		"Page not found. If the console was upgraded, reload the page."}
)

// explain returns any error in words for the page.
func explain(err error) *refusal {
	var known *refusal
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, new(peek.Refusal)):
		return &refusal{http.StatusBadRequest, "BadRequest", "The messages cannot be listed: " + err.Error() + "."}
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return &refusal{http.StatusNotFound, "QueueDoesNotExist", "The queue does not exist. It may have been deleted."}
	case errors.Is(err, metadata.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return &refusal{http.StatusServiceUnavailable, "Unavailable",
			"The metadata hosts or the backend hosts are not responding."}
	case errors.Is(err, metadata.ErrUnknownOutcome):
		return &refusal{
			http.StatusServiceUnavailable, "Unknown",
			"There was no response, so the action may or may not have taken effect. Check before you try again.",
		}
	case errors.Is(err, metadata.ErrNotRestorable):
		return &refusal{http.StatusNotFound, "NotRestorable", "The queue can no longer be restored."}
	case errors.Is(err, metadata.ErrNameTaken):
		return &refusal{
			http.StatusConflict, "NameTaken",
			"Another queue has this name now. Delete the other queue first, or keep it.",
		}
	}
	return &refusal{http.StatusInternalServerError, "InternalFailure", err.Error()}
}

// answer writes a value as JSON.
func (c *Console) answer(w http.ResponseWriter, status int, value any) {
	body, err := json.Marshal(jsonlists.Of(value))
	if err != nil {
		c.host.Log.Error("cannot encode a console response as JSON", "error", err)
		status, body = http.StatusInternalServerError, []byte(`{"message":"The console cannot show this."}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the browser is gone
}

func (c *Console) refuse(w http.ResponseWriter, err error) {
	known := explain(err)
	c.answer(w, known.Status, known)
}

// actionBytesMax bounds the body of a request. The largest is a message in JSON, whose characters take up to six bytes.
const actionBytesMax = 7 << 20

// loginBytesMax bounds the size of a request before the login.
const loginBytesMax = 16 << 10

// actions are what the pages can do with the APIs of SQS and SNS. The value says whether the name of the queue or the
// topic must have been typed.
var actions = map[string]bool{
	"CreateQueue": false, "SetQueueAttributes": false, "TagQueue": false, "UntagQueue": false, "SendMessage": false,
	"DeleteMessage": false, "StartMessageMoveTask": false, "CancelMessageMoveTask": false, "PurgeQueue": true,
	"DeleteQueue": true, "CreateTopic": false, "Subscribe": false, "Unsubscribe": false, "Publish": false,
	"SetSubscriptionAttributes": false, "DeleteTopic": true, protocol.TakeAction: false,
}

// serveAction executes an action of a user.
func (c *Console) serveAction(w http.ResponseWriter, r *http.Request) {
	if err := checkOrigin(r); err != nil {
		c.refuse(w, err)
		return
	}
	name, most := r.PathValue("action"), int64(loginBytesMax)
	if name == "logout" { // it needs no session, which cannot be resumed while the access keys are unavailable
		c.logout(w, r)
		return
	}
	var s *session
	if name != "login" {
		var err error
		if s, err = c.sessionOf(r); err != nil {
			c.refuse(w, err)
			return
		}
		most = actionBytesMax
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, most))
	if err != nil {
		c.refuse(w, &refusal{http.StatusBadRequest, "BadRequest", "The request is too large, or was truncated."})
		return
	}
	if name == "login" {
		c.login(w, r, body)
		return
	}
	confirmed, known := actions[name]
	switch {
	case s.readOnly:
		c.refuse(w, errReadOnly)
	case name == "RestoreQueue" && s.principal.User() != "":
		c.refuse(w, errNotForUsers)
	case name == "RestoreQueue":
		c.restore(w, r, s, body)
	case !known:
		c.refuse(w, errNoResource)
	case confirmed && !names(body, r.Header.Get("Chasqui-Confirm")):
		c.refuse(w, &refusal{http.StatusBadRequest, "NotConfirmed", "The name that you typed does not match."})
	default:
		visitor := c.visitor(s, r.URL.Query().Get("account"))
		if asked := c.questionAbout(r, visitor, name, body); asked != nil {
			c.answer(w, asked.Status, asked)
			return
		}
		status, answer := c.API.Visit(r, visitor, name, body)
		c.looks.forget()
		c.labels.forget()
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = w.Write(answer) // an error means that the browser is gone
	}
}

// checkOrigin returns an error unless a page of this console has sent the request. A foreign page can neither add the
// header nor choose its Origin.
func checkOrigin(r *http.Request) error {
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || origin.Host == "" || origin.Host != r.Host || r.Header.Get("Chasqui-Console") == "" {
		return errForeign
	}
	return nil
}

// names reports whether the URL of a request's queue, or the ARN of its topic, ends with a name.
func names(body []byte, name string) bool {
	var request struct{ QueueUrl string } //nolint:revive // the name of SQS
	if json.Unmarshal(body, &request) == nil {
		return name != "" && strings.HasSuffix(request.QueueUrl, "/"+name)
	}
	form, err := url.ParseQuery(string(body))
	return err == nil && name != "" && strings.HasSuffix(form.Get("TopicArn"), ":"+name)
}

// call asks the API of SQS for a visitor, or with a form that of SNS, and reads the answer.
func (c *Console) call(r *http.Request, v *frontend.Visitor, name string, request, answer any) error {
	body, err := json.Marshal(request)
	if form, ok := request.(url.Values); ok {
		body = []byte(form.Encode())
	} else if err != nil {
		return err
	}
	status, text := c.API.Visit(r, v, name, body)
	if status == http.StatusOK {
		return json.Unmarshal(text, answer)
	}
	var fault struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	if err := json.Unmarshal(text, &fault); err != nil {
		return err
	}
	_, code, _ := strings.Cut(fault.Type, "#")
	return &refusal{status, code, fault.Message}
}

// askTimeout bounds how long a page waits for what it shows.
const askTimeout = 5 * time.Second
