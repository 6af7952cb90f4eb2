package workloads

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/workloads/identity"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// In some runs an operator has an administrative task (Scenario.AdminTask): a few commands that change something that
// is in use. After each command, the operator waits until the service behaves as the command has reported.

// ruleAdminTask: each command of a task succeeds, and has its effect, at the latest taskTime after the clients are
// done.
const ruleAdminTask = cluster.RuleCommand

const (
	// taskStart is the earliest start of a task, and taskSpread how much later it may be.
	taskStart, taskSpread = 2 * time.Second, 5 * time.Second
	taskTime              = time.Minute
)

// AdminTask types the commands of a task.
type AdminTask struct {
	harness.Base
	sessions *identity.Sessions

	// latest is the last command that was typed, and waits what the operator waits for. That is "" in the end.
	latest, waits string
}

// Attach puts the files of the task on the console.
func (e *AdminTask) Attach() {
	if e.Scenario.AdminTask != "" {
		maps.Copy(e.Cluster.Files.ForAdmin, e.files())
	}
}

// Start begins the task, unless it is the one that must wait for the end.
func (e *AdminTask) Start() {
	if e.Scenario.AdminTask != "" && e.Scenario.AdminTask != scenario.TaskVIP {
		e.start(taskStart + time.Duration(e.World.Stream("admin-task").Int64N(int64(taskSpread))))
	}
}

func (e *AdminTask) start(after time.Duration) {
	e.waits = "the task has not begun"
	e.Operator.Go("admin-task", func() {
		e.Operator.Sleep(after)
		e.AwaitKey() // the first key makes the account
		map[string]func(){
			scenario.TaskAccount: e.account, scenario.TaskUser: e.user, scenario.TaskKey: e.accessKey,
			scenario.TaskRole: e.role, scenario.TaskKeyring: e.keyring, scenario.TaskRewrap: e.rewrap,
			scenario.TaskPartitions: e.partitions, scenario.TaskVIP: e.vip,
		}[e.Scenario.AdminTask]()
		e.waits = ""
	})
}

// Check waits for the end of the task.
func (e *AdminTask) Check() error {
	if e.waits == "" || !e.Clients.Drained() {
		return nil
	}
	return e.Await(ruleAdminTask, taskTime, func() bool { return e.waits == "" }, func() string {
		return fmt.Sprintf("%v after the clients were done, %s", taskTime, e.waits)
	})
}

// VIPTask is the task that takes an address from clients, and so must come after the other checks.
type VIPTask struct{ harness.Base }

// CheckIdle does the task if all hosts are back.
func (w *VIPTask) CheckIdle() error {
	if w.Scenario.AdminTask != scenario.TaskVIP || !w.Clients.Drained() || len(w.Faults.Active) > 0 {
		return nil
	}
	e := &AdminTask{Base: w.Base}
	e.start(0)
	return e.Check()
}

func (e *AdminTask) console() *cluster.Console { return e.Cluster.Admin() }

// once types a command, and reports whether its work is done.
func (e *AdminTask) once(command ...string) (said string, done bool) {
	e.latest = cluster.CommandName(command)
	e.waits = fmt.Sprintf("%q has not finished", e.latest)
	what, _ := cluster.ChangeOf(command)
	end := e.console().Run(e.Operator, command, 0)
	e.waits = fmt.Sprintf("%q says: %s", e.latest, cluster.LastLine(end.Said))
	return end.Said, what.IsDone(end)
}

// do types a command until its work is done.
func (e *AdminTask) do(command ...string) {
	for _, done := e.once(command...); !done; _, done = e.once(command...) {
		e.Operator.Sleep(cluster.RetryPause)
	}
}

// try is do for as long as hosts fail. It reports whether the work is done.
func (e *AdminTask) try(command ...string) bool {
	for ; !e.Healed; e.Operator.Sleep(cluster.RetryPause) {
		if _, done := e.once(command...); done {
			return true
		}
	}
	return false
}

// await polls until the last command has had the expected effect.
func (e *AdminTask) await(want string, look func() string) {
	e.Checked[ruleAdminTask]++
	for found := look(); found != want; found = look() {
		e.waits = fmt.Sprintf("%q succeeded, but the operator finds %q instead of %q", e.latest, found, want)
		e.Operator.Sleep(cluster.RetryPause)
	}
}

// The files of tasks on the last console, and the identities in them. The names of all have taskMark.
const (
	accountFile, userFile, policyFile = "account.json", "user.json", "policy.json"
	passphraseFile                    = "passphrase"

	taskMark              = "ONDUTY"
	taskAccount           = "222233334444"
	taskKeyID, taskSecret = "AKIA" + taskMark + "0123456789", "the/secret+of=the/operator/with/a/new/key"
	taskPolicy, taskUser  = "list", taskMark + "-program"
)

// files returns what the task needs on the last console.
func (e *AdminTask) files() map[string][]byte {
	keys := fmt.Sprintf(`"keys":[{"id":%q,"secret":%q}]`, taskKeyID, taskSecret)
	return map[string][]byte{
		accountFile: fmt.Appendf(nil, `{"accounts":[{"id":%q,%s}]}`, taskAccount, keys),
		userFile: fmt.Appendf(nil, `{"accounts":[{"id":"000000000000","users":[{"name":%q,%s}]}]}`, taskUser,
			keys),
		policyFile:          []byte(`{"Statement":[{"Effect":"Allow","Action":"sqs:ListQueues","Resource":"*"}]}`),
		cluster.KeyringName: e.Cluster.Files.Keyring(), passphraseFile: []byte("correct horse battery staple\n"),
	}
}

func (e *AdminTask) control() string {
	return "--control=" + cluster.RPCs(&e.Scenario.Topology, scenario.RoleFrontend)
}

// What the service does with a request.
const (
	accepted, denied       = "it is carried out", "AccessDenied"
	unknownKey, expiredKey = "UnrecognizedClientException", "ExpiredTokenException"
)

// use returns a function that sends a request with a key, and reports how the service has answered.
func (e *AdminTask) use(id, secret string) func() string {
	return func() string {
		key := &workload.Key{ID: id, Secret: secret, Unforged: true}
		_, err := workload.Call(e.Operator, "admin-task", cluster.Endpoint, key,
			"ListQueues", struct{}{}, 0)
		if err == nil {
			return accepted
		}
		for _, code := range []string{denied, unknownKey, expiredKey} {
			if errors.Is(err, workload.ErrRefused) && strings.Contains(err.Error(), code) {
				return code
			}
		}
		return err.Error()
	}
}

// awaitGone waits until a list does not have a name.
func (e *AdminTask) awaitGone(name string, list ...string) {
	e.await("no "+name, func() string {
		end := e.console().Run(e.Operator, list, 0)
		if cluster.Succeeded(end) && !strings.Contains(end.Said, name) {
			return "no " + name
		}
		return end.Said
	})
}

func (e *AdminTask) account() {
	request := e.use(taskKeyID, taskSecret)
	e.do("account", "import", "--file=/data/"+accountFile, e.control())
	e.do("account", "set", taskAccount, "--rate=1000") // which leaves room for the operator
	e.await(accepted, request)
	e.do("account", "disable", taskAccount)
	e.await(unknownKey, request)
	e.do("account", "enable", taskAccount)
	e.await(accepted, request)
	e.do("key", "delete", taskKeyID)
	e.await(unknownKey, request)
	e.do("account", "delete", taskAccount)
	e.awaitGone(taskAccount, "account", "ls")
}

func (e *AdminTask) user() {
	request := e.use(taskKeyID, taskSecret)
	e.do("user", "create", taskUser)
	e.do("account", "import", "--file=/data/"+userFile, e.control())
	e.do("policy", "attach", taskUser, taskPolicy, "--file=/data/"+policyFile)
	e.await(accepted, request)
	e.do("user", "disable", taskUser)
	e.await(unknownKey, request)
	e.do("policy", "detach", taskUser, taskPolicy)
	e.do("user", "enable", taskUser)
	e.await(denied, request)
	e.do("key", "delete", taskKeyID)
	e.do("user", "delete", taskUser)
	e.awaitGone(taskUser, "user", "ls")
}

func (e *AdminTask) accessKey() {
	request := e.use(taskKeyID, taskSecret)
	e.do("account", "import", "--file=/data/"+accountFile, e.control())
	e.do("key", "disable", taskKeyID)
	e.await(unknownKey, request)
	e.do("key", "enable", taskKeyID)
	e.await(accepted, request)
	said, done := e.once("key", "rotate", taskKeyID, "--grace=1s", "--output=json", e.control())
	var next struct{ Key, Secret string }
	if _, text, _ := strings.Cut(said, "{"); done && json.NewDecoder(strings.NewReader("{"+text)).Decode(&next) == nil {
		e.await(accepted, e.use(next.Key, next.Secret))
		e.await(expiredKey, request)
	}
}

func (e *AdminTask) role() {
	const refused = "it is refused"
	twoHours := func() string {
		token := e.sessions.Token()
		form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {identity.STSVersion},
			"DurationSeconds": {"7200"},
			"RoleArn":         {identity.RolePrefix + taskUser}, "RoleSessionName": {"run"}, "WebIdentityToken": {token}}
		switch status, body, err := workload.Post(e.Operator, "admin-task", cluster.Endpoint, form.Encode()); status {
		case http.StatusOK:
			return accepted
		case http.StatusForbidden:
			return refused
		default:
			return fmt.Sprintf("%d %s %v", status, body, err)
		}
	}
	e.do("role", "create", taskUser, "--trust="+e.Cluster.Files.IssuerURL(), "--subject=program")
	e.do("role", "set", taskUser, "--max-session=2h")
	e.await(accepted, twoHours)
	e.do("role", "disable", taskUser)
	e.await(refused, twoHours)
	e.do("role", "enable", taskUser)
	e.await(accepted, twoHours)
	e.do("role", "delete", taskUser)
	e.await(refused, twoHours)
}

// keyring replaces the key that protects all messages, as far as the operator comes before the faults end. The rules
// about messages judge it. Earlier backups need the old key.
func (e *AdminTask) keyring() {
	const file = "/data/" + cluster.KeyringName
	hasBackups := e.Scenario.BackupEvery > 0 || e.Scenario.BackupSchedule != nil
	e.copyKeyring()
	if !e.Cluster.Versions.OpensRelease() { // older releases have no passphrases
		e.try("keyring", "set-passphrase", file, "--passphrase=/data/"+passphraseFile, e.control())
	}
	if e.try("keyring", "add", file) && e.handOutKeyring() &&
		e.try("keyring", "rotate", file, e.control()) && e.handOutKeyring() &&
		!hasBackups && e.try("keyring", "forget", file, e.control()) {
		e.handOutKeyring()
	}
}

// copyKeyring exports the keyring, and imports the copy. The result must be the same keyring.
func (e *AdminTask) copyKeyring() {
	const imported, passphrase = "imported", "--passphrase=/data/" + passphraseFile
	e.do("keyring", "export", "/data/"+cluster.KeyringName, "/data/copy", passphrase)
	e.do("keyring", "import", "/data/copy", "/data/"+imported, passphrase)
	e.await(string(e.Cluster.Files.Keyring()), func() string {
		text, _ := e.console().Member.Files.Get(imported) // without the file, it is not the keyring
		return string(text)
	})
}

// handOutKeyring copies the keyring to all frontends and restarts them. That is a fault, so the result is false if
// there are to be none.
func (e *AdminTask) handOutKeyring() bool {
	if e.Healed || len(e.Scenario.Faults) == 0 {
		return false
	}
	e.World.After(0, func() {
		keyring, err := e.console().Member.Files.Get(cluster.KeyringName)
		if err != nil {
			e.World.Fail(err)
		}
		e.Cluster.Files.GiveKeyring(keyring)
		for _, m := range e.Cluster.OfRole(scenario.RoleFrontend) {
			e.Faults.Begin(&scenario.Fault{At: e.World.Now(), Kind: scenario.Kill, On: []string{m.Spec.Name}})
		}
	})
	e.Operator.Sleep(2 * cluster.RestartAfter)
	return true
}

// rewrap has the key service wrap the data keys anew. The ledger judges their messages.
func (e *AdminTask) rewrap() {
	e.Operator.Sleep(taskSpread) // the first messages make the data keys
	e.try("keyring", "rewrap", e.control())
}

// partitions moves a partition of a queue of the network, and adds one. The product refuses that for some queues. The
// ledger judges the messages.
func (e *AdminTask) partitions() {
	random, t := e.World.Stream("admin-task/partitions"), &e.Scenario.Topology
	queues := slices.DeleteFunc(e.Scenario.Workload.Whole().Nodes, func(n workload.Node) bool {
		return n.Kind == workload.TopicNode || n.DeletedMs > 0
	})
	for i := 0; i < 2 && len(queues) > 0 && !e.Healed; i++ {
		name := queues[random.IntN(len(queues))].Name
		e.once("queue", "grow", name, fmt.Sprintf("--slot=%d", random.IntN(t.Slots)))
		e.once("queue", "migrate", name, fmt.Sprintf("--to=%d", random.IntN(t.Slots)), "--wait="+taskSpread.String())
	}
}

func (e *AdminTask) vip() {
	t := &e.Scenario.Topology
	ip := cluster.VIPs(t)[0]
	holders := func() string { return fmt.Sprint(len(e.World.Holders(ip)), " holders") }
	e.do("vip", "remove", ip)
	e.await("0 holders", holders)
	e.do("vip", "add", ip, "--zone="+cluster.EdgeZone(t, t.Of(scenario.RoleBalancer)[0]))
	e.await("1 holders", holders)
}
