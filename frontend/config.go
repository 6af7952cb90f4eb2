package frontend

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"chasqui/frontend/connlimit"
	"chasqui/frontend/proxyheader"
)

// Config is the configuration of a Server. The zero value is not valid: start from DefaultConfig.
type Config struct {
	// DefaultAccount is the account, 12 digits, of callers whose access key is not itself an account number.
	DefaultAccount string
	// Region is the region of all queues, and appears in their ARNs. Requests may be signed for any region.
	Region string
	// PublicURL is the scheme, host and port with which queue URLs begin, for example "https://sqs.example.org". If
	// it is empty, they begin with the address that the request was sent to.
	PublicURL string

	// TrustedProxies are the addresses of balancers and other proxies that begin each connection with a PROXY header. They
	// must, and no other client may.
	TrustedProxies proxyheader.Trusted
	// BehindHTTPProxy says that an HTTP proxy sends all requests. So the addresses of clients are not known. Policies
	// cannot test them, and no limit is for one address.
	BehindHTTPProxy bool

	// AllowOrigins are the origins of web pages that may use the service, such as "https://app.example.org".
	AllowOrigins []string
	// AllowHosts are the host names that requests may be sent to. Addresses, localhost and the host of PublicURL are
	// always allowed. If the list is empty or has AnyHost, every name is allowed.
	AllowHosts []string

	// AccessLog says which requests are logged.
	AccessLog AccessLog

	// NoDeleteQueue switches DeleteQueue off, so that only administrators can delete queues.
	NoDeleteQueue bool
	// FIFOQuota makes FIFO queues accept no more requests in a second than in SQS.
	FIFOQuota bool
	// CreateQueues lets a send create its queue, with default settings, if the caller has no queue of this name.
	CreateQueues bool
	// OnDemand, unless it is nil, lets any request but DeleteQueue create its queue. SingleAccount puts all callers and
	// queue URLs into DefaultAccount. Both imitate ElasticMQ, and have no effect with authentication.
	OnDemand      *QueueTemplates
	SingleAccount bool

	// RequestTimeout bounds the time from the end of a request's body to its answer. A long poll may take longer by
	// its wait.
	RequestTimeout time.Duration
	// ReadTimeout bounds how long a client may take to send a request's header, and then its body.
	ReadTimeout time.Duration
	// WriteTimeout bounds how long a client may take for each 64 KiB of an answer.
	WriteTimeout time.Duration
	// IdleTimeout is how long an unused connection is kept. Programs often repeat their work after a round number of
	// minutes. Such a period would be a bad value, because a request fails if it is sent just when its connection is
	// closed.
	IdleTimeout time.Duration
	// MaxHeaderBytes bounds a request's header.
	MaxHeaderBytes int
	// MaxHeldBytes bounds the bytes of requests and answers that are in memory at one time. Requests whose signature
	// could not be checked yet have as much room of their own. When there is none left, slow clients are dropped, and
	// so are clients at addresses that have more than others. Then all but small requests are refused with 503.
	MaxHeldBytes int64

	// MaxInFlight bounds the requests that are answered at one time, not counting long polls that wait. More requests
	// are refused with 503. When the limit is near, sends and administration are refused first. While many long polls
	// wait, it is lower, so that a quarter of the connections is always idle.
	MaxInFlight int
	// MaxLongPolls bounds the long polls that wait. One client address may have three quarters of them.
	MaxLongPolls int
	// MaxConnections bounds open connections. When there are too many, idle ones are closed, and those of addresses that
	// have more than others.
	MaxConnections int
}

// regionBytesMax and arnBytesMax bound the ARNs that are stored. Partitions store an ARN that is made from that of a
// dead-letter queue and the name of its source, and refuse one longer than queue.NameBytesMax.
const (
	regionBytesMax = 32
	arnBytesMax    = 160
)

// AnyHost in Config.AllowHosts allows every name.
const AnyHost = "*"

// DefaultConfig returns the configuration of a server that answers for any host name.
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

// keptFiles is the number of file descriptors that clients' connections leave for everything else.
const keptFiles = 256

// fit lowers the limits if the host may open only openMax files. 0 means that it has no limit.
func (c *Config) fit(openMax int) {
	if openMax == 0 || openMax-keptFiles >= c.MaxConnections {
		return
	}
	c.MaxConnections = max(openMax-keptFiles, openMax/2)
	c.MaxInFlight = min(c.MaxInFlight, c.busyMax())
	c.MaxLongPolls = min(c.MaxLongPolls, max(1, c.busyMax()/4*3))
}

// busyMax bounds the requests in flight and the long polls that wait, together. At least a quarter of the connections
// is idle, so one can always be closed for a health check.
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
	if busy := max(c.MaxInFlight, c.MaxLongPolls+1); c.busyMax() < busy {
		return fmt.Errorf("%d connections are too few for %d requests in flight and %d long polls",
			c.MaxConnections, c.MaxInFlight, c.MaxLongPolls)
	}
	return nil
}

// ValidateBaseURL returns an error if a setting is given and is no beginning of URLs of this service.
func ValidateBaseURL(name, text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	origin := url.URL{Scheme: u.Scheme, Host: u.Host}
	if text != "" && (u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		strings.TrimSuffix(text, "/") != origin.String()) {
		return fmt.Errorf("%s %q: give a scheme, a host and perhaps a port, such as https://sqs.example.org", name, text)
	}
	return nil
}

// PublicHost returns the host of PublicURL in lower case and without its port, "" if there is no PublicURL.
func (c *Config) PublicHost() string {
	u, err := url.Parse(c.PublicURL)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}

// validRegion reports whether text can be the region in an ARN.
func validRegion(text string) bool {
	return text != "" && len(text) <= regionBytesMax && !strings.Contains(text, "_") && onlyBytes(text, isWordByte)
}
