package source

import (
	"context"
	"strings"
	"sync/atomic"

	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/metrics"
)

// Attributes of queues whose rules this package knows.
const (
	attributePrefix  = "ChasquiSource"
	urlAttribute     = attributePrefix + "Url"
	keyAttribute     = attributePrefix + "Key"
	pushKeyAttribute = "ChasquiPushKey"
)

// listedMax is how many names one question to the catalog asks for.
const listedMax = 1000

// Service connects the queues of a frontend with queues elsewhere. It is the push.Sink for these. Its methods may be
// called concurrently.
type Service struct {
	frontend *extension.Frontend
	queues   extension.Queues
	allowed  bool
	// fetched counts messages of sources, and requests what was asked there.
	fetched  atomic.Uint64
	requests metrics.By[atomic.Uint64]
}

// New returns a Service. Unless connections to the outside are allowed, no queue can get a source.
func New(f *extension.Frontend, allowed bool) *Service {
	return &Service{frontend: f, queues: f.Queues("chasqui, which fetches the messages"), allowed: allowed}
}

// Extension returns what sources add to a frontend.
func (s *Service) Extension() extension.Service {
	return extension.Service{DescribeSource: s.describe, Attributes: extension.Attributes{
		Prefix: attributePrefix, Actions: []string{"SendMessage"},
		Parsers: map[string]extension.Parser{
			"SourceUrl": parseURL,
			"SourceKey": func(a *catalog.Attributes, text string) error { return parseKey(&a.SourceKey, keyAttribute, text) },
			"PushKey":   func(a *catalog.Attributes, text string) error { return parseKey(&a.PushKey, pushKeyAttribute, text) },
		},
		Prepare: func(_ context.Context, _, _ string, values *catalog.Attributes) error {
			if values.SourceUrl != "" && !s.allowed {
				return apierror.InvalidAttribute(urlAttribute, push.SwitchedOff)
			}
			return nil
		},
	}}
}

func parseURL(a *catalog.Attributes, text string) error {
	text = strings.TrimSpace(text)
	if reason := CheckURL(text); text != "" && reason != "" {
		return apierror.InvalidAttribute(urlAttribute, reason)
	}
	a.SourceUrl = text
	return nil
}

// parseKey checks the access key for a queue elsewhere.
func parseKey(to *string, attribute, text string) error {
	if text == "" { // takes the key away
		return nil
	}
	key, reason := ParseKey(text)
	if reason != "" {
		return apierror.InvalidAttribute(attribute, reason)
	}
	*to = key.String()
	return nil
}

// Fetch is push.Workers.Fetch.
func (s *Service) Fetch(ctx context.Context, name metadata.QueueKey, through *push.Egress, duty *push.Duty) {
	s.fetcherOf(name, through).Run(ctx, duty)
}

func (s *Service) fetcherOf(name metadata.QueueKey, through *push.Egress) *Fetcher {
	return &Fetcher{Host: s.frontend.Host, Records: s.frontend.Records, service: s, Queue: name, Egress: through}
}

// Metrics adds the numbers of sources to a page.
func (s *Service) Metrics(page *metrics.Page) {
	page.Add("chasqui_fetched_messages_total", float64(s.fetched.Load()))
	page.AddCounters("chasqui_source_requests_total", &s.requests)
}

// keyOf returns the access key for the source of a queue; the zero Key if it has none.
func (s *Service) keyOf(ctx context.Context, record *catalog.Queue) (Key, error) {
	if record.Attributes.SourceKey == "" {
		return Key{}, nil
	}
	text, err := s.frontend.Keys().DecryptSetting(ctx, record, "SourceKey")
	if err != nil {
		return Key{}, s.ownFault("the access key for the source cannot be decrypted", err)
	}
	key, _ := ParseKey(text) // it was checked when it was set
	return key, nil
}
