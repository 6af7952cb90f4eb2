package sns

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"reflect"
	"strings"
)

// DeliveryPolicy is the delivery policy of an HTTP subscription. What it leaves open comes from its topic.
type DeliveryPolicy struct {
	HealthyRetryPolicy *RetryPolicy    `json:"healthyRetryPolicy"`
	SicklyRetryPolicy  *RetryPolicy    `json:"sicklyRetryPolicy"` // has no effect
	ThrottlePolicy     *ThrottlePolicy `json:"throttlePolicy"`
	RequestPolicy      *RequestPolicy  `json:"requestPolicy"`
	Guaranteed         bool            `json:"guaranteed"` // has no effect
}

// ThrottlePolicy limits how many messages an endpoint gets.
type ThrottlePolicy struct {
	MaxReceivesPerSecond int `json:"maxReceivesPerSecond"`
}

// RequestPolicy says how messages are sent.
type RequestPolicy struct {
	HeaderContentType string `json:"headerContentType"`
}

// TopicDeliveryPolicy has the defaults for the HTTP subscriptions of a topic.
type TopicDeliveryPolicy struct {
	HTTP struct {
		DefaultHealthyRetryPolicy    *RetryPolicy    `json:"defaultHealthyRetryPolicy,omitempty"`
		DefaultSicklyRetryPolicy     *RetryPolicy    `json:"defaultSicklyRetryPolicy,omitempty"`
		DisableSubscriptionOverrides bool            `json:"disableSubscriptionOverrides"`
		DefaultThrottlePolicy        *ThrottlePolicy `json:"defaultThrottlePolicy,omitempty"`
		DefaultRequestPolicy         *RequestPolicy  `json:"defaultRequestPolicy,omitempty"`
	} `json:"http"`
}

// String returns the policy as AWS shows it.
func (p *DeliveryPolicy) String() string { return showJSON(p) }

// String returns the policy as AWS shows it.
func (p *TopicDeliveryPolicy) String() string { return showJSON(p) }

// WholePolicy returns the text of a valid policy, of a topic or a subscription, with all members of its retry policies.
func WholePolicy(text string) string {
	if p, err := ParseTopicDeliveryPolicy(text); err == nil {
		p.HTTP.DefaultHealthyRetryPolicy = p.HTTP.DefaultHealthyRetryPolicy.Whole()
		return p.String()
	}
	p, err := ParseDeliveryPolicy(text, true)
	if err != nil {
		return text
	}
	p.HealthyRetryPolicy, p.SicklyRetryPolicy = p.HealthyRetryPolicy.Whole(), p.SicklyRetryPolicy.Whole()
	return p.String()
}

// ParseTopicDeliveryPolicy reads the attribute DeliveryPolicy of a topic. An error's text is what AWS says behind
// "Invalid parameter: ", here and below.
func ParseTopicDeliveryPolicy(text string) (*TopicDeliveryPolicy, error) {
	p := new(TopicDeliveryPolicy)
	if err := parsePolicy(text, p); err != nil {
		return nil, err
	}
	h := &p.HTTP
	if h.DefaultRequestPolicy != nil && !plainOrJSON(h.DefaultRequestPolicy.HeaderContentType) {
		return nil, refuse(
			"http.defaultRequestPolicy: Content-Type set at the Topic DeliveryPolicy level can only be " +
				"application/json or text/plain.",
		)
	}
	if err := cmp.Or(
		h.DefaultHealthyRetryPolicy.check("http.defaultHealthyRetryPolicy"),
		h.DefaultSicklyRetryPolicy.check("http.defaultSicklyRetryPolicy"),
		h.DefaultThrottlePolicy.check("http.defaultThrottlePolicy"),
	); err != nil {
		return nil, err
	}
	h.DefaultSicklyRetryPolicy = nil // as AWS does
	return p, nil
}

// ParseDeliveryPolicy reads the attribute DeliveryPolicy of a subscription. raw says that it has RawMessageDelivery.
func ParseDeliveryPolicy(text string, raw bool) (*DeliveryPolicy, error) {
	p := new(DeliveryPolicy)
	if err := parsePolicy(text, p); err != nil {
		return nil, err
	}
	if !raw && p.RequestPolicy != nil && !plainOrJSON(p.RequestPolicy.HeaderContentType) {
		return nil, refuse("requestPolicy: If RawMessageDelivery is disabled the Content-Type can only be set to " +
			"application/json or text/plain.")
	}
	if err := cmp.Or(
		p.HealthyRetryPolicy.check("healthyRetryPolicy"), p.SicklyRetryPolicy.check("sicklyRetryPolicy"),
		p.ThrottlePolicy.check("throttlePolicy"),
	); err != nil {
		return nil, err
	}
	return p, nil
}

// Effective returns what applies to a subscription. Its own policy and that of its topic are nil if they were not set.
func Effective(topic *TopicDeliveryPolicy, own *DeliveryPolicy) *DeliveryPolicy {
	defaults := EffectiveForTopic(topic).HTTP
	if own == nil || defaults.DisableSubscriptionOverrides {
		own = new(DeliveryPolicy)
	}
	return &DeliveryPolicy{
		HealthyRetryPolicy: cmp.Or(own.HealthyRetryPolicy.Whole(), defaults.DefaultHealthyRetryPolicy),
		ThrottlePolicy:     cmp.Or(own.ThrottlePolicy, defaults.DefaultThrottlePolicy),
		RequestPolicy:      cmp.Or(own.RequestPolicy, defaults.DefaultRequestPolicy),
	}
}

// EffectiveForTopic returns what applies to subscriptions without a policy of their own. The topic's policy is nil if
// none was set.
func EffectiveForTopic(own *TopicDeliveryPolicy) *TopicDeliveryPolicy {
	effective := new(TopicDeliveryPolicy)
	if own != nil {
		*effective = *own
	}
	h := &effective.HTTP
	h.DefaultHealthyRetryPolicy = cmp.Or(h.DefaultHealthyRetryPolicy.Whole(), defaultRetries())
	h.DefaultRequestPolicy = cmp.Or(h.DefaultRequestPolicy, &RequestPolicy{"text/plain; charset=UTF-8"})
	return effective
}

func refuse(format string, args ...any) error { return fmt.Errorf("DeliveryPolicy: "+format, args...) }

// parsePolicy reads JSON into a policy. Members that it does not have are errors.
func parsePolicy(text string, into any) error {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if err == nil {
		if _, err = decoder.Token(); errors.Is(err, io.EOF) {
			return nil
		}
		return refuse("Invalid JSON: there is extra text after the policy")
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		expected := cmp.Or(map[reflect.Kind]string{
			reflect.Int: "integer", reflect.String: "string", reflect.Bool: "boolean",
		}[mismatch.Type.Kind()], "object")
		return refuse("%s type mismatch, expecting %s, received a %s", cmp.Or(mismatch.Field, "the policy"), expected,
			mismatch.Value)
	}
	// encoding/json has no error type for an unknown field.
	if name, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
		return refuse("Unexpected JSON member: %s", strings.Trim(name, `"`))
	}
	return refuse("Invalid JSON: %v", err)
}

func showJSON(policy any) string {
	var text bytes.Buffer
	if err := json.NewEncoder(&text).Encode(policy); err != nil {
		panic(fmt.Sprintf("sns: a policy has a type that JSON does not know: %v", err))
	}
	return strings.TrimSpace(text.String())
}

func (p *ThrottlePolicy) check(name string) error {
	if p != nil && p.MaxReceivesPerSecond < 1 {
		return refuse("%s.maxReceivesPerSecond must be >= 1", name)
	}
	return nil
}

// plainOrJSON reports whether an endpoint may get an envelope with this Content-Type.
func plainOrJSON(contentType string) bool {
	kind, _, err := mime.ParseMediaType(contentType)
	return err == nil && (kind == "text/plain" || kind == "application/json")
}
