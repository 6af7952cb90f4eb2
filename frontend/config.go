package frontend

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"chasqui/frontend/connlimit"
	"chasqui/frontend/proxyheader"
	"chasqui/frontend/webpage"
)

// Config is the configuration of a Server. The zero value is not valid: start from DefaultConfig.
type Config struct {
	// DefaultAccount is an account number of 12 digits. Without authentication, it is the account of every caller whose
	// access key is not itself an account number.
	DefaultAccount string
	// Region is the region of all queues, and appears in their ARNs. Requests may be signed for any region.
	Region string
	// PublicURL is the scheme, host and port with which queue URLs begin, for example "https://sqs.example.org". If
	// it is empty, they begin with the address that the request was sent to.
	PublicURL string

	// TrustedProxies are the addresses of balancers and other TCP proxies. A connection from such an address must begin
	// with a PROXY header, which names the real client. No other connection may have that header.
	TrustedProxies proxyheader.Trusted
	// BehindHTTPProxy says that all requests arrive through an HTTP proxy, which hides the clients' addresses. Policies
	// then cannot test the address, and the limits per address do not apply.
	BehindHTTPProxy bool

	// AllowOrigins are the origins of web pages that may use the service, such as "https://app.example.org".
	AllowOrigins []string
	// AllowHosts are the host names that a request's Host header may have. IP addresses, localhost, names that end in
	// ".localhost" or ".internal", and the host of PublicURL are always allowed. If the list is empty, only browsers are
	// restricted (checkBrowser).
	AllowHosts []string

	// AccessLog says which requests are logged.
	AccessLog AccessLog

	// NoDeleteQueue switches DeleteQueue off, so that only administrators can delete queues.
	NoDeleteQueue bool
	// FIFOQuota throttles FIFO queues at the same number of requests per second as SQS does.
	FIFOQuota bool
	// CreateQueues lets a send create its queue, with default settings, if the caller has no queue of this name.
	CreateQueues bool
	// OnDemand, if it is not nil, lets any request except DeleteQueue create its missing queue from these templates. It
	// imitates ElasticMQ, and has no effect with authentication.
	OnDemand *QueueTemplates
	// SingleAccount puts all callers and queue URLs into DefaultAccount, and accepts more attributes
	// (compat_attributes.go). It also imitates ElasticMQ, and has no effect with authentication.
	SingleAccount bool
	// LongRetention makes 14 days the default retention of new queues, because ElasticMQ keeps messages forever.
	LongRetention bool
	// StandardDeadLetters lets a FIFO queue have a standard dead-letter queue, as the configuration of ElasticMQ does.
	StandardDeadLetters bool

	// RequestTimeout bounds the time from the end of a request's body to its response. A long poll gets its wait time in
	// addition.
	RequestTimeout time.Duration
	// ReadTimeout bounds how long a client may take to send a request's header, and then its body.
	ReadTimeout time.Duration
	// WriteTimeout bounds how long a client may take to read each 64 KiB of a response.
	WriteTimeout time.Duration
	// IdleTimeout is how long an idle connection stays open. Avoid a round number of minutes: many applications send at
	// such intervals, and a request fails if it is sent just when its connection is being closed.
	IdleTimeout time.Duration
	// MaxHeaderBytes bounds a request's header.
	MaxHeaderBytes int
	// MaxHeldBytes bounds the memory that authenticated requests and their responses use at one time. Requests whose
	// signature has not been verified yet have a separate budget of the same size. When a budget is used up, the server
	// closes the connections of slow clients, and of addresses that use more than others. If that is not enough, it
	// rejects all except small requests with status 503.
	MaxHeldBytes int64

	// MaxInFlight bounds the requests that are executed at one time, not counting waiting long polls. Further requests are
	// rejected with status 503. Near the limit, administrative actions and sends are rejected first. While many long polls
	// wait, the effective limit is lower, so that a quarter of MaxConnections is never busy.
	MaxInFlight int
	// MaxLongPolls bounds the waiting long polls. One client address may use three quarters of this limit.
	MaxLongPolls int
	// MaxConnections bounds the open connections. At the limit, the server closes idle connections, and connections from
	// addresses that have more than others.
	MaxConnections int
}

// A partition accepts ARNs of at most queue.NameBytesMax. The ARN of a queue with a dead-letter queue is derived from
// the dead-letter queue's ARN, by replacing the name. So that the derived ARN fits, arnBytesMax limits the ARN of a
// dead-letter queue, and regionBytesMax limits the region in it.
const (
	regionBytesMax = 32
	arnBytesMax    = 160
)

// AnyHost in Config.AllowHosts allows every name.
const AnyHost = webpage.AnyHost

// DefaultConfig returns a valid configuration. It accepts requests for any host name.
func DefaultConfig() Config {
	return Config{
		DefaultAccount: "000000000000",
		Region:         "us-east-1",
		AccessLog:      LogSlow,
		RequestTimeout: 5 * time.Second,
		ReadTimeout:    30 * time.Second,
		WriteTimeout:   30 * time.Second,
		IdleTimeout:    17 * time.Minute,
		MaxHeaderBytes: 256<<10 + 16<<10, // SQS takes messages in URLs of up to 256 KiB
		MaxHeldBytes:   128 << 20,
		MaxInFlight:    8192,
		MaxLongPolls:   16384,
		MaxConnections: 32768,
	}
}

// reservedFiles is the number of file descriptors that are kept for purposes other than client connections.
const reservedFiles = 256

// fitToFileLimit lowers the limits of connections and requests if the process may open only openMax files. An openMax
// of 0 means no limit.
func (c *Config) fitToFileLimit(openMax int) {
	if openMax == 0 || openMax-reservedFiles >= c.MaxConnections {
		return
	}
	c.MaxConnections = max(openMax-reservedFiles, openMax/2) // with a tiny limit, reserve only half of it
	c.MaxInFlight = min(c.MaxInFlight, c.busyMax())
	c.MaxLongPolls = min(c.MaxLongPolls, max(1, c.busyMax()/4*3)) // leave a quarter for other requests
}

// busyMax bounds the busy connections: the sum of the requests in flight and the waiting long polls. A single client
// address may have three quarters of MaxConnections, and busyMax is one less than that. So an address that has reached
// its limit always has an idle connection. The server can close that connection to admit a health check from the same
// address.
func (c *Config) busyMax() int {
	return max(1, int(connlimit.PerSourceLimit(int64(c.MaxConnections)))-1)
}

// Validate returns an error that names the first invalid field.
func (c *Config) Validate() error {
	if !isAccount(c.DefaultAccount) {
		return fmt.Errorf("account %q is not 12 digits", c.DefaultAccount)
	}
	if !validRegion(c.Region) {
		return fmt.Errorf("region %q: give a name of letters, digits and hyphens, such as us-east-1", c.Region)
	}
	if err := ValidateBaseURL("public URL", c.PublicURL); err != nil {
		return err
	}
	for _, origin := range c.AllowOrigins {
		if err := validateOrigin(origin); err != nil {
			return err
		}
	}

	for _, duration := range []struct {
		name  string
		value time.Duration
	}{
		{"request timeout", c.RequestTimeout},
		{"read timeout", c.ReadTimeout},
		{"write timeout", c.WriteTimeout},
		{"idle timeout", c.IdleTimeout},
	} {
		if duration.value <= 0 {
			return fmt.Errorf("%s is %v, must be above 0", duration.name, duration.value)
		}
	}

	if c.MaxHeaderBytes < 1<<10 || c.MaxHeldBytes < 1<<20 || c.MaxInFlight < 1 || c.MaxLongPolls < 1 {
		return fmt.Errorf("limits %d header bytes, %d held bytes, %d in flight, %d long polls: must be at least "+
			"1024, 1048576, 1, 1",
			c.MaxHeaderBytes, c.MaxHeldBytes, c.MaxInFlight, c.MaxLongPolls)
	}
	busyNeeded := max(c.MaxInFlight, c.MaxLongPolls+1) // when all long polls wait, one more request must fit
	if c.busyMax() < busyNeeded {
		return fmt.Errorf("%d connections are too few for %d requests in flight and %d long polls",
			c.MaxConnections, c.MaxInFlight, c.MaxLongPolls)
	}
	return nil
}

// ValidateBaseURL returns an error unless text is empty, or an HTTP or HTTPS URL with only a host and an optional port.
// name is the name of the setting, for the error's text.
func ValidateBaseURL(name, text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if text == "" {
		return nil
	}
	origin := url.URL{Scheme: u.Scheme, Host: u.Host}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	isOnlyOrigin := strings.TrimSuffix(text, "/") == origin.String()
	if !isHTTP || u.Hostname() == "" || !isOnlyOrigin {
		return fmt.Errorf("%s %q: give a scheme, a host and an optional port, such as https://sqs.example.org", name, text)
	}
	return nil
}

// validRegion reports whether text can be the region in an ARN.
func validRegion(text string) bool {
	return text != "" && len(text) <= regionBytesMax && !strings.Contains(text, "_") && onlyBytes(text, isWordByte)
}
