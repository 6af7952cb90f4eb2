// Package services installs the services that are built on the message queue. Each service is a package below this one,
// and uses the frontend only through package extension:
//
//	topics    the API of SNS; sns has the form of its requests, and filter its filter policies
//	push      the loop that delivers messages to HTTP servers (httpsink), remote queues and subscribers
//	source    fetches messages from remote SQS queues, and forwards messages to them
//	webhook   stores incoming webhooks as messages
//	sts       issues temporary credentials for roles; webtoken verifies OpenID Connect tokens
//	operator  lists, deletes, moves and traces messages without receiving them
//	exam      tests consumers by injecting faults that SQS permits, such as duplicates
//	console   the web console, which has its own address and calls the frontend like a client
package services

import (
	"net"
	"net/http"
	"net/url"
	"strings"

	"chasqui/frontend/extension"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/intercept"
	"chasqui/frontend/services/operator"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/push/httpsink"
	"chasqui/frontend/services/source"
	"chasqui/frontend/services/sts"
	"chasqui/frontend/services/topics"
	"chasqui/frontend/services/webhook"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/metrics"
)

// Config says how the services work.
type Config struct {
	// Push says that frontends may connect to servers outside. Otherwise no queue can be pushed or have a source, and no
	// HTTP server can subscribe to a topic.
	Push bool
	// TopicSignatures says how SNS messages are signed (topics.Config.Signatures).
	TopicSignatures string
	// NoDeleteTopic says that only operators can delete a topic that has subscriptions.
	NoDeleteTopic bool
	// STS says who gets sessions of roles.
	STS sts.Config
	// Caps has the storage caps of queues, which moves by operators respect. It is nil if they are unknown.
	Caps operator.Caps
	// Exam is nil except under "chasqui exam".
	Exam *exam.Exam
	// ConsoleURL is the address of the web console. A browser that opens the address of the API is led there. If it is
	// empty, the browser gets the error of the API.
	ConsoleURL string
}

// Set has the services of one frontend.
type Set struct {
	Topics   *topics.Service
	Operator *operator.Service
	sources  *source.Service
	frontend *extension.Frontend
}

// Install adds all services to a frontend that has not had a request yet.
func Install(f *extension.Frontend, config Config, subscriptions topics.Subscriptions) *Set {
	ofTopics := topics.Config{Push: config.Push, Signatures: config.TopicSignatures, NoDelete: config.NoDeleteTopic}
	s := &Set{
		Topics:   topics.New(f, ofTopics, subscriptions),
		sources:  source.New(f, config.Push),
		frontend: f,
	}
	topicHooks := s.Topics.Extension()
	ofOperator := operator.Config{Topics: s.Topics, Subscriptions: topicHooks.MoveTargets, Caps: config.Caps}
	s.Operator = operator.New(f, ofOperator)

	// The order decides which API gets a request that fits both, and which of two errors a client sees.
	f.Register(sts.New(f, config.STS).Extension())
	f.Register(topicHooks)
	f.Register(s.Operator.Extension())
	f.Register(push.Extension(config.Push))
	f.Register(s.sources.Extension())
	f.Register(webhook.New(f, s.Topics).Extension())
	if config.ConsoleURL != "" {
		f.Register(extension.Service{AnyOriginRoute: redirectBrowsers(config.ConsoleURL)})
	}
	if config.Exam != nil {
		f.Register(intercept.Extension(f, config.Exam))
	}
	return s
}

// StartWorkers begins to push messages, to fetch them from sources, and to deliver topics' messages to subscribers. The
// work ends when the Pusher is closed.
func (s *Set) StartWorkers(host node.Host, config push.Config, queues push.Catalog,
	records push.Records) *push.Pusher {
	poster := httpsink.Poster{Clock: host.Clock, Keys: s.frontend.Keys}
	body, lambda := &httpsink.Body{Poster: poster}, &httpsink.Lambda{Poster: poster, Region: config.Region}
	sinkOf := func(record *catalog.Queue) push.Sink {
		switch record.Attributes.PushFormat {
		case catalog.PushLambda:
			return lambda
		case catalog.PushSQS:
			return s.sources
		case catalog.PushTopic:
			return s.Topics
		}
		return body
	}
	workers := push.Workers{SinkOf: sinkOf, Fetch: s.sources.Fetch, Subscriptions: s.Topics}
	return push.New(host, config, queues, records, s.frontend, workers)
}

// Metrics adds the numbers of the services to a page.
func (s *Set) Metrics(page *metrics.Page) {
	s.sources.Metrics(page)
	s.Topics.Metrics(page)
}

// redirectBrowsers sends a browser to another URL if it opens the address of the API, also by a link on another site.
func redirectBrowsers(to string) extension.Route {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || r.URL.Path != "/" || r.URL.RawQuery != "" ||
			!strings.Contains(r.Header.Get("Accept"), "text/html") {
			return false
		}
		http.Redirect(w, r, withKnownHost(to, r.Host), http.StatusSeeOther)
		return true
	}
}

// withKnownHost replaces an unspecified host in a URL, such as [::], by the host that a browser has just reached.
func withKnownHost(to, reached string) string {
	target, err := url.Parse(to)
	if err != nil {
		return to
	}
	if host := target.Hostname(); host != "" && !net.ParseIP(host).IsUnspecified() {
		return to
	}
	target.Host = net.JoinHostPort((&url.URL{Host: reached}).Hostname(), target.Port())
	return target.String()
}
