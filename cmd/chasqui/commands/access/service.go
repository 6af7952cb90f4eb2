package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node/identity"
)

// Service says where the SQS API is and who asks: flags of every command that speaks it.
type Service struct {
	Endpoint     string        `group:"connection" help:"URL of any SQS-compatible service. Default: from the context." env:"CHASQUI_ENDPOINT,AWS_ENDPOINT_URL_SQS,AWS_ENDPOINT_URL" placeholder:"URL"`
	Region       string        `group:"connection" help:"Region for request signing. Default: from the context, or us-east-1." env:"CHASQUI_REGION,AWS_REGION,AWS_DEFAULT_REGION"`
	AccessKey    string        `group:"connection" help:"Access key ID. Default: from the context." env:"CHASQUI_ACCESS_KEY,AWS_ACCESS_KEY_ID"`
	SecretKey    string        `group:"connection" help:"Secret access key. Prefer the environment variable, because flags are visible in process lists." env:"CHASQUI_SECRET_KEY,AWS_SECRET_ACCESS_KEY"`
	SessionToken string        `group:"connection" help:"Session token, for temporary credentials." env:"CHASQUI_SESSION_TOKEN,AWS_SESSION_TOKEN"`
	CA           string        `name:"ca" group:"connection" help:"PEM file with additional CA certificates to trust for the service." env:"CHASQUI_CA,AWS_CA_BUNDLE" type:"path" placeholder:"FILE"`
	Timeout      time.Duration `group:"connection" help:"Timeout for each response. The connection timeout is a fifth of it, but at least 2s." default:"10s"`
	Output       string        `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`

	Transport *http.Transport          `kong:"-"` // nil before trust
	use       func(*cli.Context) error // replaces the context, after AfterApply
	aliases   []string                 // the URLs that the context has for the endpoint
}

const (
	// DefaultEndpoint is where "chasqui dev" and "chasqui up" serve if they are not told otherwise.
	DefaultEndpoint = "http://127.0.0.1:9324"
	DefaultRegion   = "us-east-1"
	// AnyKey is the access key, and its secret, for a service that asks for none.
	AnyKey = "chasqui"
)

// Validate refuses an endpoint that is no URL.
func (s *Service) Validate() error {
	if s.Endpoint == "" {
		return nil
	}
	if err := CheckEndpoint(s.Endpoint); err != nil {
		return fmt.Errorf("--endpoint: %w", err)
	}
	return nil
}

func CheckEndpoint(url string) error {
	if !strings.HasPrefix(url, "http://") && !strings.HasPrefix(url, "https://") {
		return fmt.Errorf("expected a URL such as %s, not %q", DefaultEndpoint, url)
	}
	return nil
}

// AfterApply takes what was left out from the context. A context that is named on the command line wins over variables.
// The context's key is used only for the context's endpoint, and never with half of another key.
func (s *Service) AfterApply(ctx *kong.Context, g *cli.Global) error {
	if cli.OnCommandLine(ctx, "context") {
		for name, value := range map[string]*string{
			"endpoint": &s.Endpoint, "region": &s.Region, "access-key": &s.AccessKey, "secret-key": &s.SecretKey,
			"session-token": &s.SessionToken, "ca": &s.CA,
		} {
			if !cli.OnCommandLine(ctx, name) {
				*value = ""
			}
		}
	}
	context, err := g.FindContext()
	if err != nil {
		return err
	}
	given := *s
	s.use = func(other *cli.Context) error {
		*s = given
		s.Endpoint = other.Endpoint
		return s.complete(g, other)
	}
	return s.complete(g, context)
}

// Other returns the service of a context, for a command that uses two services.
func (s *Service) Other(g *cli.Global, name string) (*Service, error) {
	named := *g
	named.Context = name
	context, err := named.FindContext()
	if err != nil {
		return nil, err
	}
	other := &Service{Timeout: s.Timeout}
	return other, other.complete(g, context)
}

// complete takes what was left out from a context.
func (s *Service) complete(g *cli.Global, context *cli.Context) error {
	if s.Endpoint = cmp.Or(s.Endpoint, context.Endpoint, DefaultEndpoint); s.Endpoint == context.Endpoint {
		s.Region = cmp.Or(s.Region, context.Region)
		// "context env" leaves AnyKey in the shell, and the next system at this endpoint may ask for a real key.
		if context.KeyFile != "" && s.AccessKey == s.SecretKey && (s.AccessKey == "" || s.AccessKey == AnyKey) {
			key, err := ReadKey(g, context.KeyFile)
			if err != nil {
				return err
			}
			s.AccessKey, s.SecretKey, s.SessionToken = key.ID, key.Secret, key.Token // any other token is of another key
		}
	}
	s.Region, s.AccessKey, s.SecretKey = cmp.Or(s.Region, DefaultRegion), cmp.Or(s.AccessKey, AnyKey),
		cmp.Or(s.SecretKey, AnyKey)
	if cli.LeadsTo(s.Endpoint, context.Endpoints()...) {
		s.aliases = context.Endpoints()
	}
	if s.Endpoint != context.Endpoint {
		return s.Trust(g, s.CA)
	}
	if err := s.Trust(g, s.CA, context.CAFile); err != nil {
		return err
	}
	if context.Shortcut != "" {
		s.takeShortcut(context.Shortcut)
	}
	return nil
}

// shortcutWaitMax bounds a connection to this machine itself. The address may be from before a restart.
const shortcutWaitMax = time.Second

// takeShortcut makes connections to the endpoint try an address of this machine first. Requests and the check of the
// certificate keep the endpoint's name. Kubernetes publishes a pod's name up to 30 seconds after the pod is ready.
func (s *Service) takeShortcut(local string) {
	endpoint, err := url.Parse(s.Endpoint)
	if err != nil {
		return // the first request reports it
	}
	dial := s.Transport.DialContext
	s.Transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		if host != endpoint.Hostname() || address == local { // the first is an HTTP proxy
			return dial(ctx, network, address)
		}
		soon, cancel := context.WithTimeout(ctx, shortcutWaitMax)
		defer cancel()
		if conn, err := dial(soon, network, local); err == nil {
			return conn, nil
		}
		return dial(ctx, network, address) // the host may be down, or in another container
	}
}

// Trust makes the certificates in files good enough for the service. An empty name stands for no file.
func (s *Service) Trust(g *cli.Global, files ...string) error {
	s.Transport = newTransport(g)
	s.limitDials()
	files = slices.DeleteFunc(files, func(file string) bool { return file == "" })
	if len(files) == 0 {
		return nil
	}
	trusted, err := x509.SystemCertPool()
	if err != nil {
		trusted = x509.NewCertPool() // this system has none
	}
	for _, file := range files {
		certificates, err := cli.ReadFile(g, file)
		if err != nil {
			return fmt.Errorf("read the CA certificates for the service: %w", err)
		}
		if !trusted.AppendCertsFromPEM(certificates) {
			return fmt.Errorf("%s has no certificate in PEM format", file)
		}
	}
	s.Transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
	return nil
}

// A machine that is off does not refuse connections. So an attempt to connect gets only a share of --timeout, but
// enough time for TCP to repeat a lost packet.
const dialShare, dialTimeoutMin = 5, 2 * time.Second

func (s *Service) limitDials() {
	dial, limit := s.Transport.DialContext, max(dialTimeoutMin, s.Timeout/dialShare)
	s.Transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return dial(ctx, network, address)
	}
}

// Follow makes the cluster that --data names on the command line the service, unless --endpoint names another address
// of it. Otherwise the command would do its work in the cluster of the context.
func (s *Service) Follow(g *cli.Global, selected *kong.Context, flags *cli.ClusterFlags) error {
	if !cli.OnCommandLine(selected, "data") || cli.OnCommandLine(selected, "endpoint") {
		return nil
	}
	context, err := flags.Service(g)
	if err != nil {
		return err
	}
	if key := filepath.Join(flags.Data, identity.RootKeyName); context.KeyFile == "" {
		if _, err := ReadKey(g, key); err == nil { // a cluster with --auth off has none
			context.KeyFile = key
		}
	}
	return s.use(context)
}

// ServedBy reports whether the cluster that flags name is certainly the one behind the service: they were given on the
// command line, or the context has both.
func (s *Service) ServedBy(g *cli.Global, selected *kong.Context, flags *cli.ClusterFlags) bool {
	if cli.OnCommandLine(selected, "data") || cli.OnCommandLine(selected, "metadata") {
		return true
	}
	context, err := g.FindContext()
	return err == nil && context.Endpoint == s.Endpoint && (context.Data != "" && context.Data == flags.Data ||
		len(context.Metadata) > 0 && slices.Equal(context.Metadata, flags.Metadata))
}

// EndpointOfTopics returns where a service has SNS: at the same address as SQS, unless it is AWS.
func EndpointOfTopics(endpoint string) string {
	if strings.Contains(endpoint, ".amazonaws.com") {
		return strings.Replace(endpoint, "://sqs.", "://sns.", 1)
	}
	return endpoint
}
