package health

import (
	"fmt"
	"strings"
)

// Details are the facts of a problem that code needs. Most codes have none.
type Details struct {
	// Failure is set for SendsFail and ReceivesFail.
	Failure RequestFailure
	// Hosts is set for ReplicaMissing. It has the IDs of the silent hosts, or that of the host of the only replica.
	Hosts []string
	// Link is set for LinkBroken.
	Link Link
	// Loss is set for MessagesMissing. It must not be changed.
	Loss *Loss
}

// IsZero reports whether there are no details.
func (d Details) IsZero() bool {
	return d.Failure == RequestFailure{} && len(d.Hosts) == 0 && d.Link == Link{} && d.Loss == nil
}

// Share is the fraction of requests that fail. It is coarse, so that several frontends report the same value.
type Share int

// The shares, the smallest first. The numbers are part of the RPC format.
const (
	ShareUnknown Share = iota
	ShareSome
	ShareMost
	ShareAll
)

var shareWords = [...]string{ShareSome: "Some", ShareMost: "Most", ShareAll: "All"}

// RequestFailure has the details of a SendsFail or ReceivesFail problem.
type RequestFailure struct {
	Share Share
	// Cause is a phrase for operators, and may name hosts. It is "" if the cause is unknown or withheld.
	Cause string
}

// Problem returns the problem of a queue. code is SendsFail or ReceivesFail.
func (f RequestFailure) Problem(code Code, queue string) Problem {
	return Problem{Code: code, Subject: queue, Text: f.Text(code), Details: Details{Failure: f}}
}

// Text describes the failure. code is SendsFail or ReceivesFail.
func (f RequestFailure) Text(code Code) string {
	text := "Sends fail"
	if code == ReceivesFail {
		text = "Receives fail"
	}
	if f.Share != ShareUnknown {
		text = shareWords[f.Share] + " " + strings.ToLower(text)
	}
	if f.Cause != "" {
		text += ": " + f.Cause
	}
	return text + "."
}

// SilentReplicas returns the ReplicaMissing problem of a group with total replicas. silent has the IDs of the hosts
// that do not respond to the leader.
func SilentReplicas(group string, total int, silent []string) Problem {
	text := fmt.Sprintf("%d of %d replicas work: %s does not answer the leader", total-len(silent), total,
		strings.Join(silent, " and "))
	return Problem{Code: ReplicaMissing, Subject: group, Text: text, Details: Details{Hosts: silent}}
}

// SoleReplica returns the ReplicaMissing problem of a group whose only replica is on host.
func SoleReplica(group, host string) Problem {
	text := "only " + host + " has a copy; other hosts get one as soon as they are there"
	return Problem{Code: ReplicaMissing, Subject: group, Text: text, Details: Details{Hosts: []string{host}}}
}

// Link is the direction in which calls fail in a LinkBroken problem. Its ends are host IDs.
type Link struct{ From, To string }

// Subject returns the subject of the problem.
func (l Link) Subject() string { return l.From + " to " + l.To }

// Problem returns the LinkBroken problem. address is that of To.
func (l Link) Problem(address, cause string) Problem {
	text := l.To + " runs, but " + l.From + " cannot call it at " + address + ": " + cause
	return Problem{Code: LinkBroken, Subject: l.Subject(), Text: text, Details: Details{Link: l}}
}
