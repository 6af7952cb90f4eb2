package sns

import (
	"cmp"
	"math"
	"time"
)

// RetryPolicy says when a delivery is tried again. Retries have four phases: without delay, with the minimum delay,
// with a delay that grows from the minimum to the maximum, and with the maximum delay. Delays are in seconds.
//
// The last four members may be left open. Whole fills them.
type RetryPolicy struct {
	MinDelayTarget     *int   `json:"minDelayTarget"`
	MaxDelayTarget     *int   `json:"maxDelayTarget"`
	NumRetries         *int   `json:"numRetries"`
	NumMaxDelayRetries *int   `json:"numMaxDelayRetries,omitempty"`
	NumNoDelayRetries  *int   `json:"numNoDelayRetries,omitempty"`
	NumMinDelayRetries *int   `json:"numMinDelayRetries,omitempty"`
	BackoffFunction    string `json:"backoffFunction,omitempty"`
}

// Whole returns a policy that leaves nothing open, or nil for nil.
func (p *RetryPolicy) Whole() *RetryPolicy {
	if p == nil {
		return nil
	}
	whole := *p
	for _, count := range []**int{&whole.NumMaxDelayRetries, &whole.NumNoDelayRetries, &whole.NumMinDelayRetries} {
		*count = cmp.Or(*count, new(0))
	}
	whole.BackoffFunction = cmp.Or(p.BackoffFunction, "linear")
	return &whole
}

// Limits of a retry policy (SNS developer guide, "Message delivery retries").
const (
	retriesMax      = 100
	retrySecondsMax = 3600
)

func defaultRetries() *RetryPolicy {
	return (&RetryPolicy{MinDelayTarget: new(20), MaxDelayTarget: new(20), NumRetries: new(3)}).Whole()
}

// backoffFunctions return the part of the way from the minimum to the maximum delay, for a retry from 0 to last. The
// documentation of AWS has a graph, but no formulas.
var backoffFunctions = map[string]func(retry, last, growth float64) float64{
	"linear": func(retry, last, _ float64) float64 { return retry / last },
	// The steps grow by the same amount.
	"arithmetic": func(retry, last, _ float64) float64 { return retry * (retry + 1) / (last * (last + 1)) },
	// The delays grow by the same factor.
	"geometric": func(retry, last, growth float64) float64 {
		if growth == 1 {
			return 0
		}
		return (math.Pow(growth, retry/last) - 1) / (growth - 1)
	},
	// The steps double.
	"exponential": func(retry, last, _ float64) float64 { return (math.Exp2(retry) - 1) / (math.Exp2(last) - 1) },
}

// Wait returns the time before a retry of a whole policy. The first has the number 1. It returns false if there are no
// more. The caller adds jitter.
func (p *RetryPolicy) Wait(retry int) (time.Duration, bool) {
	if retry > *p.NumRetries {
		return 0, false
	}
	least, most := float64(*p.MinDelayTarget), float64(*p.MaxDelayTarget)
	retry -= 1 + *p.NumNoDelayRetries
	growing := *p.NumRetries - *p.NumNoDelayRetries - *p.NumMinDelayRetries - *p.NumMaxDelayRetries
	seconds := least
	switch {
	case retry < 0:
		seconds = 0
	case retry < *p.NumMinDelayRetries:
	case retry >= *p.NumMinDelayRetries+growing:
		seconds = most
	case growing > 1:
		part := backoffFunctions[p.BackoffFunction](float64(retry-*p.NumMinDelayRetries), float64(growing-1), most/least)
		seconds += (most - least) * part
	}
	return time.Duration(seconds * float64(time.Second)), true
}

// check returns an error in the words of AWS. name is the policy's name.
func (p *RetryPolicy) check(name string) error {
	if p == nil {
		return nil
	}
	for _, member := range []struct {
		name  string
		value *int
	}{{"numRetries", p.NumRetries}, {"minDelayTarget", p.MinDelayTarget}, {"maxDelayTarget", p.MaxDelayTarget}} {
		if member.value == nil {
			return refuse("%s.%s must be specified", name, member.name)
		}
	}
	p = p.Whole()
	if backoffFunctions[p.BackoffFunction] == nil {
		return refuse(
			"Invalid JSON member value [%s.backoffFunction]: the value [%s] is not a valid backoff function", name,
			p.BackoffFunction,
		)
	}
	for _, member := range []struct {
		name               string
		value, least, most int
	}{
		{"minDelayTarget", *p.MinDelayTarget, 1, retrySecondsMax},
		{"maxDelayTarget", *p.MaxDelayTarget, *p.MinDelayTarget, retrySecondsMax},
		{"numNoDelayRetries", *p.NumNoDelayRetries, 0, retriesMax},
		{"numMinDelayRetries", *p.NumMinDelayRetries, 0, retriesMax},
		{"numMaxDelayRetries", *p.NumMaxDelayRetries, 0, retriesMax},
		{"numRetries", *p.NumRetries, *p.NumNoDelayRetries + *p.NumMinDelayRetries + *p.NumMaxDelayRetries, retriesMax},
	} {
		if member.value < member.least {
			return refuse("%s.%s must be greater than or equal to %d", name, member.name, member.least)
		}
		if member.value > member.most {
			return refuse("%s.%s must be less than or equal to %d", name, member.name, member.most)
		}
	}
	var total time.Duration
	for retry := 1; retry <= *p.NumRetries; retry++ {
		wait, _ := p.Wait(retry)
		total += wait
	}
	if total > retrySecondsMax*time.Second {
		return refuse("%s: Total policy retry time cannot be greater than %d seconds", name, retrySecondsMax)
	}
	return nil
}
