package daemon

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/keyservices"
	"chasqui/frontend"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sts"
	"chasqui/frontend/services/topics"
	"chasqui/metadata/catalog"
	"chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/level"
)

// apiFlags are what clients notice of the SQS API: flags of frontend, and of dev and up for the frontends they run.
type apiFlags struct {
	Auth          string   `help:"on: requests need an access key and a policy that allows them. off: any key is accepted. Default: on, but off for dev on a loopback address." enum:"on,off," default:"" placeholder:"on|off"`
	AllowAnyone   bool     `help:"Allow --auth off on an address that other machines can reach. They can then read, send and delete all messages."`
	Account       string   `help:"Account (12 digits) of callers whose access key is not an account number." default:"000000000000"`
	Region        string   `help:"Region of all queues. Requests may be signed for any region." default:"us-east-1"`
	PublicURL     string   `help:"Base of queue URLs, such as https://sqs.example.org. Default: the address that a request was sent to." placeholder:"URL"`
	AllowOrigin   []string `help:"Origins of web pages that may call the API. Other origins are rejected." placeholder:"URL"`
	AllowHost     []string `help:"Host names to accept in requests, besides IP addresses, localhost and the host of --public-url; * accepts any. Default: none for dev and up on a loopback address; otherwise any, except in requests from browsers without a login or signature." placeholder:"NAME"`
	NoDeleteQueue bool     `help:"Reject DeleteQueue, so that only operators can delete queues (chasqui queue delete --admin). Also reject DeleteTopic while the topic has subscriptions."`
	FifoQuota     bool     `help:"Throttle each FIFO queue to 300 sends and 300 receives per second, as SQS does."`
	CreateQueues  bool     `help:"Create a missing queue, with default settings, when a message is sent to it."`

	AccessLog string `help:"Which requests to log: off, errors, slow (errors, and requests that take over a second, excluding the wait of long polls), or all." enum:"off,errors,slow,all" default:"slow"`

	Kms      map[string]string `help:"Encryption keys of queues, by KmsMasterKeyId: an AWS KMS ARN, or a HashiCorp Vault or OpenBao URL, such as https://vault:8200/v1/transit/keys/orders. Default: the keyring for all names." mapsep:"," placeholder:"NAME=KEY"`
	KmsToken string            `help:"File with the token for Vault or OpenBao. It is read for each request." placeholder:"FILE" type:"path"`

	PushAllow []string `help:"Servers to which queues may push messages: IP ranges such as 10.1.0.0/16, or public for the internet. Default: none." placeholder:"RANGE|public"`

	TopicSignatures string `help:"Scheme and host from which subscribers fetch the certificate that signs topic messages; off: messages are not signed. Default: the address that a message was published to." placeholder:"URL|off"`

	issuerFlags   `embed:""`
	PlainSessions bool `help:"Issue the temporary credentials of roles over plain HTTP too."`

	BehindHTTPProxy bool `name:"behind-http-proxy" help:"All requests come through an HTTP proxy. Policies and limits then see no client addresses, and temporary credentials are issued over plain HTTP, as with --plain-sessions."`
}

// configure puts the flags into a frontend's configuration.
func (f *apiFlags) configure(cfg *frontend.Config) {
	cfg.DefaultAccount, cfg.Region, cfg.PublicURL = f.Account, f.Region, f.PublicURL
	cfg.AllowOrigins, cfg.AllowHosts, cfg.BehindHTTPProxy = f.AllowOrigin, f.AllowHost, f.BehindHTTPProxy
	cfg.AccessLog = frontend.AccessLog(f.AccessLog)
	cfg.NoDeleteQueue, cfg.CreateQueues, cfg.FIFOQuota = f.NoDeleteQueue, f.CreateQueues, f.FifoQuota
}

// servicesConfig returns what the flags say about the services of a frontend.
func (f *apiFlags) servicesConfig() services.Config {
	return services.Config{
		Push: len(f.PushAllow) > 0, TopicSignatures: f.TopicSignatures, NoDeleteTopic: f.NoDeleteQueue,
		STS: sts.Config{PlainSessions: f.PlainSessions || f.BehindHTTPProxy},
	}
}

// Validate is called with the command line. "up" would notice only by frontends that do not start.
func (f *apiFlags) Validate() error {
	cfg := frontend.DefaultConfig()
	f.configure(&cfg)
	if err := keyservices.Check(f.Kms); err != nil {
		return err
	}
	if _, err := push.ParseTargets(f.PushAllow); err != nil {
		return fmt.Errorf("--push-allow: %w", err)
	}
	if err := f.issuerFlags.check(); err != nil {
		return err
	}
	if err := cfg.Validate(); err != nil || f.TopicSignatures == topics.NoSignatures {
		return err
	}
	return frontend.ValidateBaseURL("URL of topic signatures", f.TopicSignatures)
}

// endpoint returns the URL that clients use for a system that listens on an address, with or without TLS.
func (f *apiFlags) endpoint(listen string, encrypted bool) string {
	if f.PublicURL != "" {
		return strings.TrimSuffix(f.PublicURL, "/")
	}
	return cli.Endpoint(listen, encrypted)
}

// firstKeyTimeout bounds the making of an installation's first access key.
const firstKeyTimeout = 10 * time.Second

// provideKey makes the access key for the root of the account at the first start of a system that asks for signatures.
func (f *apiFlags) provideKey(ctx context.Context, host node.Host, g *cli.Global, data string) {
	if f.Auth != "on" {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, firstKeyTimeout)
	defer cancel()
	if err := accounts.FirstRootKey(bounded, g, data, f.Account); err != nil {
		host.Log.Warn("there is no access key yet; create one with \"chasqui key create --root\"", "error", err)
	}
}

// localContext says how commands on this machine reach a system: the URL that clients use, a file with certificates
// that it may show, where its pages for operators are, and its data folder.
func (f *apiFlags) localContext(endpoint, authority, admin, data string) *cli.Context {
	local := &cli.Context{Endpoint: endpoint, Region: f.Region, CAFile: authority, Data: data}
	local.Admin = cli.LocalAddress(admin)
	if f.Auth == "on" {
		local.KeyFile = filepath.Join(data, identity.RootKeyName)
	}
	return local
}

// shownConsole returns how to get to the web console. A link that logs a user in is for a person, and must not be in
// a log.
func (f *apiFlags) shownConsole(g *cli.Global, host node.Host, admin string, hasTLS bool,
	keyring *encryption.Keyring) string {
	if admin == "" || (f.Auth != "on" && cli.IsLoopback(admin)) {
		return consoleURL(admin, hasTLS)
	}
	if g.OnTerminal() {
		return ConsoleLink(host, admin, hasTLS, keyring, false)
	}
	return consoleCommand()
}

func consoleCommand() string { return os.Args[0] + " console" }

// printEndpoint shows how to talk to a system that listens on an address, and writes it into a context, so that
// commands on this machine find the system and its key by themselves. pages is the result of shownConsole.
func (f *apiFlags) printEndpoint(host node.Host, g *cli.Global, listen string, local *cli.Context, pages string) error {
	keys := "Any access key is accepted, because only this machine can reach this address."
	if f.AllowAnyone {
		keys = "Any access key is accepted. EVERY CLIENT THAT CAN REACH THIS ADDRESS CAN READ AND DELETE EVERYTHING."
	}
	if f.Auth == "on" {
		keys = "Requests must be signed. The first access key, which has all permissions, is in " + local.KeyFile +
			". With --auth off, any key is accepted."
	}
	saved, err := saveContext(host, g, local)
	if err != nil {
		host.Log.Warn("commands on this machine cannot find this server automatically: give them --endpoint, "+
			"--data and an access key", "error", err)
	}
	if pages == consoleCommand() {
		pages += saved.option
	}
	more := ""
	if host, port, err := net.SplitHostPort(listen); err == nil && cli.IsEveryAddress(host) && f.PublicURL == "" {
		scheme, _, _ := strings.Cut(local.Endpoint, ":")
		more = "For clients on other machines, add --public-url, such as " + scheme + "://THIS-MACHINE:" + port + ".\n"
	}
	if pages != "" {
		pages = "Web console: " + pages + "\n"
	}
	_, err = fmt.Fprintf(g.Stdout, `
chasqui is ready at %[1]s
%[9]s%[6]s
  %[5]s queue create hello%[2]s
  %[5]s msg send hello "hello, world"%[2]s
  %[5]s msg receive hello --delete%[2]s

For the AWS CLI and the AWS SDKs:

  eval "$(%[5]s context env%[2]s)"
  aws --endpoint-url $AWS_ENDPOINT_URL_SQS sqs list-queues

%[3]s
%[4]sCtrl-C stops the server. To start afresh, delete %[7]s afterwards.
%[8]s`, local.Endpoint, saved.option, keys, more, os.Args[0], pages, local.Data, f.containerAdvice(listen), saved.note)
	return err
}

// guardLoopback lets an installation that only this machine reaches be known by the usual names only. A web page could
// have another that leads here.
func (f *apiFlags) guardLoopback(listen string) {
	if len(f.AllowHost) == 0 && cli.IsLoopback(listen) {
		f.AllowHost = []string{"localhost"}
	}
}

// chooseAuth sets --auth to a default if it was left out. What serves without keys must not be open to other machines
// by mistake.
func (f *apiFlags) chooseAuth(listen, otherwise string) error {
	f.Auth = cmp.Or(f.Auth, otherwise)
	if f.Auth == "off" && !f.AllowAnyone && !cli.IsLoopback(listen) {
		return fmt.Errorf("--listen %s: other machines can reach this address, and could read and delete every message "+
			"without an access key: add --auth on, or --allow-anyone if that is what you want", listen)
	}
	return nil
}

// catalogFlags are the times that the metadata hosts keep: flags of metadata, and of dev, up and serve for the metadata
// hosts they run.
type catalogFlags struct {
	Cooldown      time.Duration `help:"How long until a deleted queue's name can be reused, or a purged queue can be purged again." default:"60s"`
	RestoreWindow time.Duration `help:"How long a deleted queue can be restored; its messages use space for an hour longer. 0s: deletions are final." default:"24h"`
	ReplaceAfter  time.Duration `help:"How long a backend host may be unreachable before other hosts permanently take over its replicas." default:"5m"`
	RaiseAfter    time.Duration `help:"How long all hosts must run a new version before the level (the cluster's protocol version) is raised. Until then you can roll back." default:"10m"`
	Shards        int           `help:"Number of catalog shards, each on three metadata hosts; 0: every metadata host stores all queues. Fixed when the cluster is created." default:"0"`
	PassOn        bool          `help:"Metadata hosts forward each request to the host that can serve it, so other hosts need to reach only one of them."`
	FoundLevel    int           `help:"Level of a new cluster, for tests of upgrades." hidden:""`
	MigrateEvery  time.Duration `help:"Interval of random migrations of partitions, for tests." hidden:""`
	HoldLevel     bool          `help:"Do not raise the level, so that you can roll back to the previous version at any time."`
}

// Validate is called with the command line. "up" would notice only by metadata hosts that do not start.
func (f *catalogFlags) Validate() error {
	if f.Cooldown < 0 || f.Cooldown > catalog.TombstoneKeep {
		return fmt.Errorf("--cooldown %v: must be between 0s and %v", f.Cooldown, catalog.TombstoneKeep)
	}
	if f.RestoreWindow < 0 || f.RestoreWindow > catalog.RestoreMax {
		return fmt.Errorf("--restore-window %v: must be between 0s and %v", f.RestoreWindow, catalog.RestoreMax)
	}
	if f.ReplaceAfter < server.DeadAfter {
		return fmt.Errorf("--replace-after %v: must be at least %v, the time needed to detect that a host is down",
			f.ReplaceAfter,
			server.DeadAfter)
	}
	if f.RaiseAfter < 0 {
		return fmt.Errorf("--raise-after %v: must not be negative", f.RaiseAfter)
	}
	if levels := level.Supported(); f.FoundLevel != 0 && (f.FoundLevel < levels.Oldest || f.FoundLevel > levels.Newest) {
		return fmt.Errorf("--found-level %d: must be between %d and %d", f.FoundLevel, levels.Oldest, levels.Newest)
	}
	if f.Shards < 0 || f.Shards > catalog.ShardsMax {
		return fmt.Errorf("--shards %d: must be between 0 and %d", f.Shards, catalog.ShardsMax)
	}
	return nil
}
